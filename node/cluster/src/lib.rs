//! A node's cluster: its Raft groups and their members, the `control` state, and the law that is in force.
//!
//! The crate knows neither users nor items. Their groups are state machines that it replicates.
//!
//! | module | job |
//! |---|---|
//! | `replication` | one `group` and its `reads`, the `heartbeat`, and what a slow or lonely leader does |
//! | `replication::membership` | founds groups, and adds, moves and removes their members |
//! | `peer_rpc` | Raft's messages, `incoming` and `outgoing` |
//! | `authority`, `proofs` | the `gate` before Raft, and the signatures that it checks |
//! | `control` | the state machine of the group `control`: the ledger, and the state of learning |
//! | `policy` | the packs in force, and the lease on each domain's law |

pub mod authority;
pub mod control;
pub mod peer_rpc;
pub mod policy;
pub mod proofs;
pub mod replication;
