//! A node's ranking: the catalog, the models and lists that it serves, and the way from a decided request to a slate.
//!
//! The crate knows neither stored users nor other nodes. A user's history is an argument.
//!
//! | module | job |
//! |---|---|
//! | `recommend` | `plan` picks the sources of a request, `filters` drops seen and blocked items, `reasons` explains |
//! | `recommend::source_table` | each source's name, weight and reason |
//! | `recommend::sources` | the sources with fixed weights: popular, rising, alike, bought before, followed, queried |
//! | `recommend::fit` | the sources that follow a history, by lists and by vectors |
//! | `recommend::blend_learning` | the weights that a domain learns from its own data |
//! | `catalog` | the replicated items, their copy in memory, their filters as bitmaps, and the index as a file |
//! | `models` | a model's file, and the model and lists in service |
//! | `blobs` | files that are named by their hash |

pub mod blobs;
pub mod catalog;
pub mod models;
pub mod recommend;
