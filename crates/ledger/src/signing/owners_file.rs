//! `owners.toml`, beside `trust.toml`: the first keys of each domain's staff.
//!
//! ```toml
//! [[domains.eu.keys]]
//! person = "ada"
//! key = "…"
//! roles = ["author", "approver", "keys"]
//! ```
//! A node states the part of its own domain, once. From then on the ledger counts, and the file does not.
//! A part may have only `hosts`. The first keys can then follow later.

use std::collections::BTreeMap;

use bailiwick_core::ids::{DomainId, Jurisdiction};
use bailiwick_proto::store::{FirstKey, FirstStaff};
use serde::{Deserialize, Serialize};

use super::statement::KeyGrant;
use crate::LedgerRefusal;
use crate::changes::LOOSENING_WAIT_SECONDS;
use crate::staff::DomainStaff;

/// The file's name.
pub const OWNERS_FILE: &str = "owners.toml";

/// The file's content.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OwnersFile {
    /// The part of each domain.
    #[serde(default)]
    pub domains: BTreeMap<DomainId, DomainOwners>,
}

/// One domain's part.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DomainOwners {
    /// The places that the domain claims, besides those whose people live in it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub places: Vec<Jurisdiction>,
    /// The packs that the domain hosts from its start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<Jurisdiction>,
    /// The wait of a loosening in a trial cluster, instead of 24 hours. The status warns of it.
    pub trial_wait_seconds: Option<u32>,
    /// The first keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<KeyGrant>,
}

/// Returns whether the statement hosts places, and leaves the domain without staff.
pub fn has_only_hosts(first: &FirstStaff) -> bool {
    first.keys.is_empty() && first.places.is_empty() && !first.hosts.is_empty()
}

impl OwnersFile {
    /// Reads and checks the file's text.
    ///
    /// # Errors
    /// [`LedgerRefusal`] with the place of the error.
    pub fn parse(text: &str) -> Result<Self, LedgerRefusal> {
        let file: Self = toml::from_str(text).map_err(|e| LedgerRefusal::invalid("domains", e))?;
        for (domain, owners) in &file.domains {
            let first = owners.to_statement();
            if has_only_hosts(&first) {
                continue;
            }
            let staff = DomainStaff::from_first_keys(&first);
            staff.map_err(|e| LedgerRefusal::invalid("domains", format!("{domain}: {e}")))?;
        }
        Ok(file)
    }
}

impl DomainOwners {
    /// Returns the form that the ledger keeps.
    pub fn to_statement(&self) -> FirstStaff {
        let first_key = |grant: &KeyGrant| FirstKey {
            key: grant.key.to_string(),
            person: grant.person.clone(),
            roles: grant.roles.iter().map(|role| role.as_str().to_owned()).collect(),
        };
        FirstStaff {
            keys: self.keys.iter().map(first_key).collect(),
            places: self.places.iter().map(ToString::to_string).collect(),
            hosts: self.hosts.iter().map(ToString::to_string).collect(),
            wait_seconds: self.trial_wait_seconds.unwrap_or(LOOSENING_WAIT_SECONDS),
        }
    }
}
