//! The tools that tests and simulations of several crates share. The product does not contain them.
//!
//! | module | job |
//! |---|---|
//! | `network`, `disk` | a simulated network and disk, with faults from a seed |
//! | `replica` | one replica on a real store, without Raft |
//! | `data_sets` | finds the public data sets |

pub mod data_sets;
pub mod disk;
pub mod network;
pub mod replica;
