//! The ledger in the messages of the public interface.

mod changes;
pub(crate) mod guarantees;
mod log;
mod status;
