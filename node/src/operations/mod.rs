//! The running of a node: what operators ask of it, how machines join it, and how it takes new keys.

mod closing;
mod edges;
mod enrollment;
mod issuer;
mod key_epochs;
mod operator;
mod receipt_keys;
mod storage;

pub use operator::OperatorService;

pub(crate) use edges::list_domain_edges;
pub(crate) use key_epochs::{agree_on_epoch, follow_key_files};
