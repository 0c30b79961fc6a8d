//! The storage under a node's Raft groups: write-ahead log, applied state, snapshots and openraft's adapters.
//!
//! The log is the truth. The applied state in sled can be rebuilt from a snapshot and the log.
//!
//! | module | job |
//! |---|---|
//! | `wal` | the log that all groups share: segments, records, syncs, replay and cleaning |
//! | `store` | the applied state: sled over the last snapshot. `priority` lets work give way to requests |
//! | `snapshot` | the files of snapshots |
//! | `adapter` | openraft's log, state machine, timers and messages |
//! | `types` | ids, members, and `log_version`, which says what a log may hold |

pub mod adapter;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
pub mod snapshot;
pub mod store;
pub mod types;
pub mod wal;
