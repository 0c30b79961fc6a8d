//! The ledger in the messages of the public interface.

pub(crate) mod guarantees;
mod log;
mod status;
