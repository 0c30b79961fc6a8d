//! The adapters for openraft: its log, its state machine, its configuration, and the encodings of its messages.

pub mod config;
pub mod log_storage;
pub mod membership_guard;
pub mod message_target;
mod rpc_codec;
pub mod snapshot_builder;
pub mod state_machine;

pub use rpc_codec::VoteCall;

/// The handle of one group's Raft.
pub type Raft = openraft::Raft<crate::types::TypeConfig, state_machine::GroupStateMachine>;

#[cfg(test)]
mod tests;
