//! The applied state of a node: one sled `Db` for the node, and one tree for each group.
//!
//! sled holds only what can be rebuilt. Each time it is opened, it is checked against its own hash and the last
//! checkpoint. If a check fails, the database is moved aside, and rebuilt from snapshot and log.

pub mod blocking;
pub mod checked_file;
pub mod checkpoint;
pub mod data_dir;
mod engine;
pub mod error;
pub mod group;
pub mod log_reserve;
pub mod machine;
pub mod open;
mod patch;
pub mod reader;
pub mod rows;
pub mod scan;
pub mod set_hash;
pub mod state;
pub mod view;

pub use data_dir::DataDir;
pub use error::StoreError;
pub use group::GroupStore;
pub use open::{StateStore, StoreOptions, StoreRecovery};
pub use reader::StateReader;
