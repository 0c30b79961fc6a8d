//! The simulation: whole clusters in one thread, with a paused clock. The same seed gives the same run, byte for
//! byte.

pub mod checks;
pub mod client;
pub mod clients;
pub mod cluster;
pub mod command;
pub mod entropy;
pub mod faults;
pub mod history;
pub mod node;
pub mod observe;
pub mod router;
pub mod run;
mod scale;
pub mod scenario;
pub mod seeds;
pub mod shop;
pub mod shop_host;
pub mod staff;
pub mod tap;
pub mod trace;
mod travelers;
pub mod twins;
pub mod wire;

/// A simulation could not run. A broken promise is not an error but a finding.
#[derive(Debug, thiserror::Error)]
pub enum SimError {
    /// A file operation failed.
    #[error("the system refused: {0}")]
    Io(#[from] std::io::Error),
    /// A part of the cluster could not be created.
    #[error("{0}")]
    Component(String),
    /// A node's previous run still holds its data directory.
    #[error("{0}")]
    DataDirInUse(String),
    /// A node has found damage in its log or its store.
    #[error("{0}")]
    DamagedDisk(String),
}

impl SimError {
    /// Converts the error of a part of the cluster.
    pub fn from_error(error: impl std::fmt::Display) -> Self {
        Self::Component(error.to_string())
    }
}
