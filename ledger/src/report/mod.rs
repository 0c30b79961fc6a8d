//! The ledger in the messages of the public interface.

mod log;
mod status;
