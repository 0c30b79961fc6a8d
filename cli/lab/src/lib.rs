//! The laboratory: `bailiwick eval`, and the benchmarks that need no cluster. No node or router runs this code.
//!
//! | module | job |
//! |---|---|
//! | `eval` | quality and fairness on a data set, with `sweeps` over the settings |
//! | `eval::replay` | a history in time, and a shop's orders, each beside its baselines |
//! | `split` | the data sets, split into training items and test items |
//! | `bench` | the benchmarks of the index, of building lists, and of ranking |

pub mod bench;
pub mod eval;
mod memory;
pub mod split;
