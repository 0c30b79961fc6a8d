//! The proofs of commands about items and models, and the counts of what a node refuses its peers.
//!
//! A group's state keeps the key of each domain, from the first command that the domain signed there. No replica takes
//! such a command into its log unless `trust.toml` vouches for the key. The first command under a later key ends the
//! earlier ones.

mod catalog;
mod refusals;

use bailiwick_core::ids::{DomainId, GroupId};
use bailiwick_ledger::{DomainKey, LedgerRefusal, ProvenBytes};
use bailiwick_raft::store::machine::{CommandPosition, StateView};
use bailiwick_raft::types::LogVersion;

pub use catalog::{CatalogRules, ProofCheckingMachine};
pub use refusals::{RefusalCounters, RefusalKind};

/// The function that names a group's row for a domain's key. For an empty name, it gives the prefix of all such rows.
pub type DomainKeyRecord = fn(&str) -> Vec<u8>;

/// Returns the part of a command that may be applied, and the domain that signed it.
pub(crate) fn open_proven_command<'a>(
    group: &GroupId,
    at: CommandPosition,
    bytes: &'a [u8],
    key_record: DomainKeyRecord,
    view: &mut StateView<'_>,
) -> Result<(&'a [u8], Option<DomainId>), LedgerRefusal> {
    // A leader writes the memberships, so it could lower the log's version. Proofs stay needed after the first one.
    if at.log_version < LogVersion::LEDGER && view.scan_prefix(&key_record(""), None, 1).is_empty()
    {
        return Ok((bytes, None));
    }
    let ProvenBytes { command, domain, key } = ProvenBytes::verify(group, bytes)?;
    let row_key = key_record(domain.as_str());
    let is_domain_key = match view.get(&row_key).map(|known| DomainKey::from_bytes(&known)) {
        Some(Err(_)) => false,
        Some(Ok(known)) if known.number() > key.number() => return Err(LedgerRefusal::OtherKey),
        Some(Ok(known)) if known.number() == key.number() => known.public_key() == key.public_key(),
        Some(Ok(_)) | None => view.put(&row_key, key.to_bytes()).is_ok(),
    };
    is_domain_key.then_some((command, Some(domain))).ok_or(LedgerRefusal::WrongSignature)
}
