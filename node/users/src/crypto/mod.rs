//! Keys and encryption. No disk of this node holds personal data in plain text.
//!
//! ```text
//! epoch key (file or KMS, off the data disk) ── wraps ──> data key (one per user) ── derives ──> log, row, ids
//! row.key (one per domain, never leaves it)  ── derives ─> row keys, slots, revisions
//! ```
//! Erasing a user drops the wrapped data key. Destroying an epoch key locks every data key that it wrapped.

mod data_key;
mod domain;
mod epochs;
mod error;
mod key_folder;
pub mod keys;
mod later_keys;
mod secret;
mod vault;

pub use data_key::{DataKey, RowNonce, SealContext};
pub(crate) use domain::DEFAULT_TENANT;
pub use domain::{DomainSecret, PersonId, UserDigest, UserKey};
pub use epochs::{KekRing, KeyRing};
pub use error::SealError;
pub use key_folder::KeyFolder;
pub use secret::{EntropySource, SecretKey};
pub use vault::VaultTransit;
