//! The keys of one domain's staff.

use std::collections::BTreeMap;

use bailiwick_proto::store::FirstStaff;

use crate::refusal::require;
use crate::{KeyGrant, LedgerRefusal, PublicKey, StaffRole};

const HANDLE_BYTES_MAX: usize = 64;

#[derive(Debug, Clone)]
pub(crate) struct StaffKey {
    pub(crate) grant: KeyGrant,
    pub(crate) added_by: Option<String>,
    pub(crate) is_revoked: bool,
    /// The key that may replace this one.
    pub(crate) recovery_key: Option<PublicKey>,
}

#[derive(Debug, Clone)]
pub(crate) struct DomainStaff {
    pub(crate) keys: BTreeMap<PublicKey, StaffKey>,
    pub(crate) wait_seconds: u32,
}

impl DomainStaff {
    pub(crate) fn from_first_keys(first: &FirstStaff) -> Result<Self, LedgerRefusal> {
        let mut staff = Self { keys: BTreeMap::new(), wait_seconds: first.wait_seconds };
        for key in &first.keys {
            let roles = key.roles.iter().map(|role| role.parse()).collect::<Result<_, _>>()?;
            let grant = KeyGrant { person: key.person.clone(), key: key.key.parse()?, roles };
            staff.check_new_key(&grant)?;
            staff.add_key(grant, None);
        }
        let message = "give one key the role `keys`, or no key can ever be replaced";
        require(staff.key_managers().next().is_some(), LedgerRefusal::invalid("roles", message))?;
        Ok(staff)
    }

    /// Returns the rights of a key that may sign.
    pub(crate) fn find_signer(&self, key: &PublicKey) -> Result<&KeyGrant, LedgerRefusal> {
        let found = self.keys.get(key).ok_or(LedgerRefusal::UnknownKey)?;
        require(!found.is_revoked, LedgerRefusal::RevokedKey).map(|()| &found.grant)
    }

    pub(crate) fn check_new_key(&self, grant: &KeyGrant) -> Result<(), LedgerRefusal> {
        // Handles that look alike would let one person pass for two.
        let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "._-@".contains(c);
        let is_handle = (1..=HANDLE_BYTES_MAX).contains(&grant.person.len())
            && grant.person.chars().all(is_plain);
        let message = format!("a handle has 1 to {HANDLE_BYTES_MAX} of a-z, 0-9 and ._-@");
        require(is_handle, LedgerRefusal::invalid("person", message))?;
        let message = "the key was added before; make a new one";
        require(!self.keys.contains_key(&grant.key), LedgerRefusal::Conflict(message.into()))
    }

    pub(crate) fn add_key(&mut self, grant: KeyGrant, added_by: Option<String>) {
        self.keys
            .insert(grant.key, StaffKey { grant, added_by, is_revoked: false, recovery_key: None });
    }

    /// Returns the rights of the valid key that a recovery key may replace.
    pub(crate) fn find_recoverable(
        &self,
        recovery: &PublicKey,
    ) -> Result<&KeyGrant, LedgerRefusal> {
        let guarded = || self.keys.values().filter(|key| key.recovery_key == Some(*recovery));
        match guarded().find(|key| !key.is_revoked) {
            Some(key) => Ok(&key.grant),
            None if guarded().next().is_some() => Err(LedgerRefusal::RevokedKey),
            None => Err(LedgerRefusal::invalid(
                "key",
                "this is no recovery key of the domain; choose the newest file, or ask a colleague with the role `keys`",
            )),
        }
    }

    pub(crate) fn check_recovery_key(&self, recovery: &PublicKey) -> Result<(), LedgerRefusal> {
        let is_used = self.keys.contains_key(recovery)
            || self.keys.values().any(|key| key.recovery_key == Some(*recovery));
        let message = "the key was added before; make a new one";
        require(!is_used, LedgerRefusal::Conflict(message.into()))
    }

    /// Returns whether the right to add keys would survive the loss of all keys in use.
    pub(crate) fn has_recoverable_manager(&self) -> bool {
        let mut managers = self.key_managers().filter_map(|key| self.keys.get(key));
        managers.any(|key| key.recovery_key.is_some())
    }

    pub(crate) fn check_revocation(&self, key: &PublicKey) -> Result<(), LedgerRefusal> {
        self.find_signer(key).map_err(|_| LedgerRefusal::NotFound("valid key"))?;
        let message = "this is the last key with the role `keys`; add another one first";
        require(
            self.key_managers().any(|other| other != key),
            LedgerRefusal::Conflict(message.into()),
        )
    }

    fn key_managers(&self) -> impl Iterator<Item = &PublicKey> {
        let valid = self.keys.values().filter(|key| !key.is_revoked).map(|key| &key.grant);
        valid.filter(|grant| grant.roles.contains(&StaffRole::Keys)).map(|grant| &grant.key)
    }
}

impl KeyGrant {
    pub(crate) fn require_role(&self, role: StaffRole) -> Result<(), LedgerRefusal> {
        require(self.roles.contains(&role), LedgerRefusal::MissingRole(role))
    }
}
