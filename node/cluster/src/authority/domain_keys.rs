//! The check that a key is a domain's own: `trust.toml` has it, or has a root that vouches for it.

use bailiwick_ledger::{DomainKey, describe_later_key, read_stated_key};
use bailiwick_net::TrustBundle;
use bailiwick_proto::store::DomainStatement;

/// Returns whether the bytes of a [`DomainKey`] are a key that the domain has had, or may get.
pub fn is_domain_key(bundle: &TrustBundle, domain: &str, key: &[u8]) -> bool {
    let trust = bundle.domains.iter().find(|(name, _)| name.as_str() == domain);
    let (Some((_, trust)), Ok(key)) = (trust, DomainKey::from_bytes(key)) else { return false };
    match key {
        DomainKey::First(first) => trust.receipt_key == first.0,
        DomainKey::Later(later) => {
            let description = describe_later_key(domain, later.number, &later.key);
            trust.has_vouched(&description, &later.root_signature)
        }
    }
}

/// Returns false for a statement that gives its domain a key which is not the domain's.
pub fn brings_no_false_key(bundle: &TrustBundle, statement: &DomainStatement) -> bool {
    read_stated_key(statement).is_none_or(|key| is_domain_key(bundle, &statement.domain, &key))
}
