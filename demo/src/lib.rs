//! `bailiwick dev`: a whole cluster on one machine, with a shop and the data sets that fill it.

pub mod data;
pub mod dev;
