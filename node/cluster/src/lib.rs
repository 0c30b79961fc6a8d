//! A node's cluster: its Raft groups and their members, the `control` state, and the law that is in force.
//!
//! The crate knows neither users nor items. Their groups are state machines that it replicates.

pub mod authority;
pub mod control;
pub mod peer_rpc;
pub mod policy;
pub mod proofs;
pub mod replication;
