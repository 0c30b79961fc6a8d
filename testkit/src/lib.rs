//! The tools that tests and simulations of several crates share. The product does not contain them.

pub mod data_sets;
pub mod disk;
pub mod network;
pub mod replica;
