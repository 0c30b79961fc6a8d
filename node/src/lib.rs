//! A Bailiwick node: it stores data in Raft groups, ranks items and serves routers and other nodes.

pub mod authority;
pub mod backup;
pub mod blob_transfer;
pub mod cluster;
mod components;
pub mod config;
pub mod control;
pub mod domain_order;
pub mod environment;
pub mod index_sync;
pub mod learning;
pub mod machine;
mod metrics;
pub mod operations;
pub mod peer_rpc;
pub(crate) mod policy;
pub mod proofs;
pub mod service;
pub mod shards;
pub mod start;
pub mod upkeep;
