//! The checks that keep a node of one domain from speaking for another.
//!
//! Raft trusts its members, and the global groups have members in all domains. So there are two lines of defence:
//!
//! - [`MessageGate`] looks at a message before Raft sees it. It may use local knowledge, such as `trust.toml`. For Raft
//!   a refused message is a lost one, so replicas can't come to differ.
//! - The ledger and [`crate::proofs`] judge a command when it is applied, by the log alone.

mod domain_keys;
mod gate;
mod log_order;
mod sender;

pub use domain_keys::{brings_no_false_key, is_domain_key};
pub use gate::MessageGate;
