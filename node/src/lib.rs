//! A Bailiwick node. It joins its users, its ranking and its cluster, three crates that do not know one another. Here
//! are the services for routers and peers, the learning between domains, the upkeep and the start.

pub mod backup;
pub mod blob_transfer;
mod components;
pub mod config;
pub mod domain_order;
pub mod environment;
pub mod index_sync;
mod join;
pub mod keys;
pub mod learning;
pub mod machine;
mod metrics;
pub mod operations;
pub mod service;
pub mod shards;
pub mod start;
pub mod upkeep;
