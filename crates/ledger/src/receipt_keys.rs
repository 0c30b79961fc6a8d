//! The receipt keys of a domain: the first one, which `trust.toml` has, and those that replace it after a theft.
//!
//! The ledger can't check that the domain's root vouches for a later key, since it reads no file. Each node does so
//! before it takes such a statement or proof.

use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_proto::store::machine_change::Change;
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::store::{DomainStatement, MachineChange, StatementBody, VouchedKey};
use prost::Message as _;

use crate::refusal::require;
use crate::signing::keys::hash_parts;
use crate::{Ledger, LedgerRefusal, PublicKey};

/// A public receipt key, as proofs and statements carry it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DomainKey {
    /// The key with which the domain has joined.
    First(PublicKey),
    /// A key that replaces an earlier one.
    Later(VouchedKey),
}

impl DomainKey {
    /// Reads the bytes of [`DomainKey::to_bytes`].
    ///
    /// # Errors
    /// [`LedgerRefusal::Invalid`] if they are no key.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, LedgerRefusal> {
        PublicKey::from_slice(bytes).map(Self::First).or_else(|refusal| {
            let later = VouchedKey::decode(bytes).ok().filter(|key| key.number > 0);
            later.map(Self::Later).ok_or(refusal)
        })
    }

    /// Returns the key as a proof and a group's row hold it.
    pub fn to_bytes(&self) -> Vec<u8> {
        match self {
            Self::First(key) => key.0.into(),
            Self::Later(key) => key.encode_to_vec(),
        }
    }

    /// Returns the key's number, which counts from 0.
    pub fn number(&self) -> u32 {
        match self {
            Self::First(_) => 0,
            Self::Later(key) => key.number,
        }
    }

    /// Returns the key itself.
    ///
    /// # Errors
    /// [`LedgerRefusal::Invalid`] if it has the wrong length.
    pub fn public_key(&self) -> Result<PublicKey, LedgerRefusal> {
        match self {
            Self::First(key) => Ok(*key),
            Self::Later(later) => PublicKey::from_slice(&later.key),
        }
    }
}

/// Returns the bytes that a domain's root signs for a later key.
pub fn describe_later_key(domain: &str, number: u32, key: &[u8]) -> [u8; 32] {
    hash_parts(&[domain.as_bytes(), &number.to_be_bytes(), key])
}

/// Returns the key that a statement brings, in the form of [`DomainKey::to_bytes`]. Most statements bring none.
pub fn read_stated_key(statement: &DomainStatement) -> Option<Vec<u8>> {
    match StatementBody::decode(statement.body.as_slice()).ok()?.content? {
        Content::Join(key) => Some(key),
        Content::Machine(MachineChange { change: Some(Change::ReplaceKey(key)) }) => {
            Some(key.encode_to_vec())
        }
        _ => None,
    }
}

/// A domain's change to a later key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyChange {
    pub domain: DomainId,
    /// The number of the new key.
    pub number: u32,
    /// The new key.
    pub key: PublicKey,
    /// The time by the domain's clocks.
    pub at: UnixMillis,
}

impl Ledger {
    pub(crate) fn check_later_key(
        &self,
        domain: &DomainId,
        new: &VouchedKey,
    ) -> Result<(), LedgerRefusal> {
        let key = PublicKey::from_slice(&new.key)?;
        let number = self.key_number(domain);
        require(self.domain_key(domain) != Some(key), LedgerRefusal::AlreadyStated)?;
        let message =
            format!("domain {domain} has key {number}; run `bailiwick cluster new-keys` again");
        require(new.number > number, LedgerRefusal::Conflict(message))
    }

    /// Returns the changes of all domains.
    pub fn key_changes(&self) -> &[KeyChange] {
        &self.key_changes
    }

    /// Returns a domain's changes, the newest last.
    pub fn list_key_changes(&self, domain: &DomainId) -> impl Iterator<Item = &KeyChange> {
        self.key_changes.iter().filter(move |change| change.domain == *domain)
    }

    /// Returns the key with which a domain's nodes sign.
    pub fn domain_key(&self, domain: &DomainId) -> Option<PublicKey> {
        self.list_domain_keys(domain).last()
    }

    /// Returns that key's number.
    pub fn key_number(&self, domain: &DomainId) -> u32 {
        self.list_key_changes(domain).last().map_or(0, |change| change.number)
    }

    /// Returns all keys that a domain has had, the newest last.
    pub(crate) fn list_domain_keys(&self, domain: &DomainId) -> impl Iterator<Item = PublicKey> {
        let later = self.list_key_changes(domain).map(|change| change.key);
        self.first_keys.get(domain).copied().into_iter().chain(later)
    }
}
