//! The domain's secret. It decides under which keys the users' records stand, and into which slots users fall.

use std::fmt;

use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::{DomainId, Issuer, Subject, UnixMillis, UserSlot};
use ring::digest::{SHA256, digest};

use super::data_key::DataKey;
use super::secret::{SecretKey, length_prefix};

/// The only tenant of today. It is part of every key, so that a second one needs no migration.
pub(crate) const DEFAULT_TENANT: u32 = 0;
const TENANT_BYTES: [u8; 4] = DEFAULT_TENANT.to_be_bytes();

/// A person: an id and its home domain. The German `1` and the Texan `1` are two people.
#[derive(Clone, Copy)]
pub struct PersonId<'a> {
    pub issuer: &'a Issuer,
    pub subject: &'a Subject,
    pub home: &'a DomainId,
}

/// The key of a user's records. It is a keyed hash, which reveals nothing without the domain's secret.
///
/// Storage takes nothing else, and only a [`PersonId`] makes one:
/// ```
/// # use bailiwick_core::ids::{DomainId, Issuer, Subject};
/// # use bailiwick_node_users::crypto::{DomainSecret, PersonId};
/// # use bailiwick_node_users::read::{RecordReader, has_records};
/// fn open(secret: &DomainSecret, rows: &RecordReader, person: PersonId<'_>, here: &DomainId) {
///     let _ = has_records(rows, &secret.user_key(person, here));
/// }
/// ```
/// An id alone opens no records, and makes no key:
/// ```compile_fail,E0308
/// # use bailiwick_core::ids::Subject;
/// # use bailiwick_node_users::read::{RecordReader, has_records};
/// fn open(rows: &RecordReader, subject: &Subject) {
///     let _ = has_records(rows, subject);
/// }
/// ```
/// ```compile_fail,E0063
/// # use bailiwick_core::ids::{DomainId, Issuer, Subject};
/// # use bailiwick_node_users::crypto::{DomainSecret, PersonId};
/// fn open(secret: &DomainSecret, issuer: &Issuer, subject: &Subject, here: &DomainId) {
///     let _ = secret.user_key(PersonId { issuer, subject }, here);
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UserKey([u8; 32]);

impl UserKey {
    /// Takes bytes that [`DomainSecret::user_key`] made, as a record or command carries them.
    pub fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl fmt::Debug for UserKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("UserKey([redacted])")
    }
}

/// The digest that stands for a user in a receipt: SHA-256 of tenant, issuer and subject.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct UserDigest([u8; 32]);

impl UserDigest {
    /// Computes the digest of a user.
    pub fn from_identity(issuer: &Issuer, subject: &Subject) -> Self {
        let mut text = Vec::new();
        for part in identity_parts(issuer, subject) {
            text.extend(length_prefix(part));
            text.extend_from_slice(part);
        }
        let mut out = [0; 32];
        for (to, from) in out.iter_mut().zip(digest(&SHA256, &text).as_ref()) {
            *to = *from;
        }
        Self(out)
    }

    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl fmt::Debug for UserDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("UserDigest([redacted])")
    }
}

fn identity_parts<'a>(issuer: &'a Issuer, subject: &'a Subject) -> [&'a [u8]; 3] {
    [&TENANT_BYTES, issuer.as_str().as_bytes(), subject.as_str().as_bytes()]
}

/// The secret of a domain (`row.key`). The domain's nodes and routers hold it, and it never leaves the domain.
#[derive(Debug, Clone)]
pub struct DomainSecret {
    row_key: SecretKey,
    slot_key: SecretKey,
    revision_key: SecretKey,
    erasure_key: SecretKey,
    backup_key: DataKey,
    name_key: DataKey,
    pub(crate) counter_key: DataKey,
    order_key: SecretKey,
}

impl DomainSecret {
    /// Derives one key for each purpose.
    pub fn new(secret: &SecretKey) -> Self {
        Self {
            row_key: secret.derive_key("row keys"),
            slot_key: secret.derive_key("slots"),
            revision_key: secret.derive_key("revisions"),
            erasure_key: secret.derive_key("erasure receipts"),
            backup_key: DataKey::from_secret(secret.derive_key("backups")),
            name_key: DataKey::from_secret(secret.derive_key("names")),
            counter_key: DataKey::from_secret(secret.derive_key("counters")),
            order_key: secret.derive_key("orders"),
        }
    }

    /// Returns the key of a person's records in the domain `here`. For a resident it is HMAC-SHA256 over tenant, issuer and
    /// subject, each with its length. A visitor's slice stands under a key that also has their home.
    pub fn user_key(&self, person: PersonId<'_>, here: &DomainId) -> UserKey {
        let key = UserKey(self.row_key.compute_mac(&identity_parts(person.issuer, person.subject)));
        if person.home == here { key } else { self.slice_key(&key, person.home) }
    }

    /// Returns the key of the slice of a visitor from `home`, by that of the resident with the same id.
    pub fn slice_key(&self, resident: &UserKey, home: &DomainId) -> UserKey {
        self.stand_in_key(resident, home.as_str().as_bytes())
    }

    /// Returns a key that belongs to a user and a purpose, and is no resident's.
    pub fn stand_in_key(&self, user: &UserKey, purpose: &[u8]) -> UserKey {
        UserKey(sha256_of(&self.name_key.keyed_hash("stand-in", &[&user.0, purpose])))
    }

    /// Returns the slot that a user falls into. Slots have a key of their own, so that they reveal nothing of row
    /// keys.
    pub fn slot_of(&self, user_key: &UserKey) -> UserSlot {
        UserSlot::from_hash(&self.slot_key.compute_mac(&[&user_key.0]))
    }

    /// Returns the id of the receipt for an erasure request. All nodes of the domain compute the same id, so a
    /// repeated request counts once. Without the domain's secret, the id can't be guessed.
    pub fn erasure_receipt_id(&self, user_key: &UserKey, asked: UnixMillis) -> [u8; 16] {
        let mac = self.erasure_key.compute_mac(&[&user_key.0, &asked.0.to_be_bytes()]);
        mac.first_chunk().copied().unwrap_or_default()
    }

    /// Returns the deduplication hash of an order's line: the `repeat`th one with this item, from 0.
    pub fn order_line(&self, order: &str, item: &str, repeat: u32) -> [u8; 16] {
        self.order_key.compute_mac_128(&[
            order.as_bytes(),
            &[0],
            item.as_bytes(),
            &[0],
            &repeat.to_be_bytes(),
        ])
    }

    /// Returns the hash by which the revenue has a sale once.
    pub fn hash_sale(&self, sale: &[u8]) -> [u8; 16] {
        self.order_key.compute_mac_128(&[b"\0sale", sale])
    }

    /// Returns the key that stands for the unknown buyer of an order. It chooses a group, and no record stands under it.
    pub fn unknown_buyer_key(&self, order: &str) -> UserKey {
        UserKey(self.order_key.compute_mac(&[b"buyer", order.as_bytes()]))
    }

    /// Returns the key under which a request waits until staff find its user.
    pub fn unknown_requester_key(&self, reference: &str) -> UserKey {
        UserKey(self.erasure_key.compute_mac(&[b"requester", reference.as_bytes()]))
    }

    /// Returns the id of a case about a user. The same `parts` give the same id, so a repeated request counts once.
    pub fn case_id(&self, user_key: &UserKey, parts: &[&[u8]]) -> [u8; 16] {
        self.erasure_key.compute_mac_128(&[&[b"case", &user_key.0[..]], parts].concat())
    }

    /// Returns the key that seals the domain's backups.
    pub fn backup_key(&self) -> &DataKey {
        &self.backup_key
    }

    /// Returns the key that seals the ids of merged users.
    pub fn name_key(&self) -> &DataKey {
        &self.name_key
    }

    /// Returns the key that authenticates revisions of this domain's groups.
    pub fn revision_key(&self) -> &SecretKey {
        &self.revision_key
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn key(secret: u8, issuer: &str, subject: &str) -> UserKey {
        key_from(secret, issuer, subject, "eu")
    }

    fn key_from(secret: u8, issuer: &str, subject: &str, home: &str) -> UserKey {
        let person = PersonId {
            issuer: &issuer.parse().unwrap(),
            subject: &subject.parse().unwrap(),
            home: &home.parse().unwrap(),
        };
        DomainSecret::new(&SecretKey::new([secret; 32])).user_key(person, &"eu".parse().unwrap())
    }

    #[test]
    fn every_part_of_a_person_counts_and_none_flows_into_the_next() {
        let keys = BTreeSet::from([
            key(1, "issuer", "alice"),
            key(1, "issuera", "lice"),
            key(1, "other", "alice"),
            key(2, "issuer", "alice"),
            key_from(1, "issuer", "alice", "us"),
            key_from(1, "issuer", "alice", "in"),
        ]);
        assert_eq!(keys.len(), 6);
        assert_eq!(key(1, "issuer", "alice"), key(1, "issuer", "alice"));
    }

    /// Stored records and receipts depend on these bytes.
    #[test]
    fn a_user_s_key_and_digest_never_change() {
        let digest =
            UserDigest::from_identity(&"issuer".parse().unwrap(), &"alice".parse().unwrap());
        assert_eq!(
            data_encoding::HEXLOWER.encode(&key(1, "issuer", "alice").0),
            "df7f4dc99e354ed116873fda1941b67103ed9263903406e050922c1f7feac229"
        );
        assert_eq!(
            data_encoding::HEXLOWER.encode(digest.as_bytes()),
            "bb7d160d80c01957cbc3f3f2a1c8722fd8a967244992c2e1a63e8fe76956f798"
        );
    }

    #[test]
    fn people_spread_over_slots() {
        let secret = DomainSecret::new(&SecretKey::new([1; 32]));
        let slots: BTreeSet<_> =
            (0..1000).map(|n| secret.slot_of(&key(1, "issuer", &format!("p{n}")))).collect();
        // 1000 draws from 4096 slots hit 4096 * (1 - e^(-1000/4096)), about 887, different ones.
        assert!((840..=930).contains(&slots.len()), "{}", slots.len());
    }
}
