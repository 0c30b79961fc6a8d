//! The running of a node: what operators ask of it, how machines join it, and what it finds wrong with itself.

mod enrollment;
mod issuer;
mod key_epochs;
mod machine;
mod operator;
mod problems;
mod upgrade;
mod warm_up;

pub use issuer::ISSUER_DIR;
pub use machine::{DiskSpace, LocalMachine, check_files};
pub use operator::OperatorService;
pub use problems::{NodeProblem, Severity};
pub use upgrade::UpgradeHold;

pub(crate) use key_epochs::{agree_on_epoch, follow_key_files};
