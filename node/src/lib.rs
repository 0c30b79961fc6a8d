//! A Bailiwick node. It joins its users, its ranking and its cluster, three crates that do not know one another. Here
//! are the services for routers and peers, the learning between domains, the upkeep and the start.
//!
//! | module | job |
//! |---|---|
//! | `service` | the calls of routers and peers. `recommend` answers lists, and `events` records events |
//! | `service::user` | a user's context and choices; beside it `erasure`, `export` and `moving` |
//! | `service::outbox` | delivers what must reach another id or domain |
//! | `service::desk` | staff's calls about a user; beside it `audit`, `report` and `law` |
//! | `shards` | any node's way to any user: its own replica, a forwarded call, or fetched rows |
//! | `learning` | a run's `coordinator` and `participant`, the `release` of its model, and the building of `lists` |
//! | `domain_order` | a domain's own sequence of its law |
//! | `index_sync`, `blob_transfer` | the rebuilding of the index, and files between nodes |
//! | `upkeep`, `backup` | expiry and the daily rewrite; the backup, its S3 options, and the restore |
//! | `operations`, `keys`, `machine` | an operator's calls; replaceable keys; the disk and its free space |
//! | `config`, `metrics` | all settings with their defaults, and all metrics |
//! | `start`, `environment` | the start and the stop in order, and the parts of a machine that a simulation replaces |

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
