//! The applied state of a node. A group's state is its snapshot, and over it sled with the rows changed since.
//!
//! ```text
//! state/<group>/<first index>/   sled: the live layer, and a frozen one while a snapshot is built
//! snapshots/<group>/             the sorted file that serves all other rows
//! ```
//! sled holds only what can be rebuilt. A start checks each layer against its own hash. It deletes one that fails, and
//! the log is applied again.

pub mod blocking;
pub mod checked_file;
pub mod data_dir;
mod deleted_runs;
mod engine;
pub mod error;
pub mod group;
mod layer;
mod layer_stack;
pub mod log_reserve;
pub mod machine;
pub mod open;
pub mod priority;
pub mod reader;
pub mod rows;
pub mod set_hash;
pub mod state;
pub mod view;

pub use data_dir::DataDir;
pub use error::StoreError;
pub use group::GroupStore;
pub use open::{StateStore, StoreOptions};
pub use reader::StateReader;
