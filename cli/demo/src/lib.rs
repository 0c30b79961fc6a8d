//! `bailiwick dev`: a whole cluster on one machine, with a shop and the data sets that fill it.
//!
//! | module | job |
//! |---|---|
//! | `dev` | `plan` lays out domains, nodes and ports, `runtime` starts them, and `load` fills them |
//! | `dev::shop` | the shop: the requests of its pages, and its buttons |
//! | `data` | the made-up posters, and MovieLens |

pub mod data;
pub mod dev;
