//! The data key of one user (or of one day's salt), and encryption with it.

use std::sync::{Arc, OnceLock};

use bailiwick_core::ids::GroupId;
use bailiwick_proto::store::Sealed;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use zeroize::Zeroizing;

use super::error::SealError;
use super::secret::{EntropySource, SecretKey, length_prefix, random_bytes};

/// The context of a sealed value, which the cipher binds to it as associated data. If the value is moved to another
/// group, user or kind of record, it can't be opened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SealContext(Vec<u8>);

impl SealContext {
    /// Creates a context from the group, the kind of the value, and the key that the value stands under.
    pub fn new(group: &GroupId, what: &str, key: &[u8]) -> Self {
        let group = group.to_string();
        let mut out = Vec::with_capacity(group.len() + what.len() + key.len() + 24);
        for part in [group.as_bytes(), what.as_bytes(), key] {
            out.extend(length_prefix(part));
            out.extend_from_slice(part);
        }
        Self(out)
    }

    /// Returns the context of the record under `key`, whose first byte is its kind.
    pub fn for_row(group: &GroupId, key: &[u8]) -> Self {
        Self::new(group, "row", key)
    }
}

/// The moment at which a record was written: the log index, and the record's place among the writes of that command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RowNonce {
    /// The command's index in the log.
    pub log_index: u64,
    /// The write's number inside the command.
    pub write_number: u32,
}

/// A data key. Sub-keys keep its uses apart: bodies in the log, records, and keyed hashes.
#[derive(Debug, Clone)]
pub struct DataKey {
    secret: SecretKey,
    /// The key of the hashes, if this data key has replaced another. Hashes name records and logged decisions, so they stay.
    inherited: Option<SecretKey>,
    sub_keys: Arc<SubKeys>,
}

/// The sub-keys that many records use in turn. Deriving one takes longer than sealing a record.
#[derive(Debug, Default)]
struct SubKeys {
    rows: OnceLock<SecretKey>,
    nonces: OnceLock<SecretKey>,
    hashes: OnceLock<SecretKey>,
}

impl DataKey {
    /// Generates a new key.
    ///
    /// # Errors
    /// [`SealError::PrimitiveFailed`] when the entropy source fails.
    pub fn generate(entropy: &dyn EntropySource) -> Result<Self, SealError> {
        random_bytes(entropy).map(|bytes| Self::from_secret(SecretKey::new(bytes)))
    }

    /// Takes a secret as the key.
    pub fn from_secret(secret: SecretKey) -> Self {
        Self { secret, inherited: None, sub_keys: Arc::default() }
    }

    /// Generates a key that seals differently, and makes the same hashes as this one.
    pub(crate) fn generate_successor(
        &self,
        entropy: &dyn EntropySource,
    ) -> Result<Self, SealError> {
        Ok(Self { inherited: Some(self.derive_hash_key().clone()), ..Self::generate(entropy)? })
    }

    /// Returns whether both keys make the same hashes.
    pub(crate) fn is_related(&self, other: &Self) -> bool {
        self.keyed_hash("relation", &[]) == other.keyed_hash("relation", &[])
    }

    /// Derives the key of a day's baskets from the day's salt. It outlives the salt, and can't make the salt's hashes.
    pub(crate) fn derive_basket_key(&self) -> Self {
        Self::from_secret(self.secret.derive_key("baskets"))
    }

    fn derive_hash_key(&self) -> &SecretKey {
        let derive_own = || self.sub_keys.hashes.get_or_init(|| self.secret.derive_key("ids"));
        self.inherited.as_ref().unwrap_or_else(derive_own)
    }

    fn derive_row_key(&self) -> &SecretKey {
        self.sub_keys.rows.get_or_init(|| self.secret.derive_key("row"))
    }

    /// Returns the bytes that an epoch key wraps.
    pub(super) fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        let inherited = self.inherited.as_ref().map_or(&[][..], |key| key.expose_secret());
        Zeroizing::new([self.secret.expose_secret(), inherited].concat())
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Result<Self, SealError> {
        let malformed = || SealError::Malformed { what: "a data key" };
        let (secret, rest) = bytes.split_first_chunk().ok_or_else(malformed)?;
        let inherited = (!rest.is_empty()).then(|| SecretKey::from_slice(rest)).transpose()?;
        Ok(Self { inherited, ..Self::from_secret(SecretKey::new(*secret)) })
    }

    /// Seals a body for the log or the buffer. The proposer draws a random nonce of 96 bits. A user may have 2^32
    /// bodies before a repeat is likelier than 2^-32.
    pub fn seal_body(
        &self,
        entropy: &dyn EntropySource,
        context: &SealContext,
        plain: &[u8],
    ) -> Result<Sealed, SealError> {
        seal_bytes(&self.secret.derive_key("log"), random_bytes(entropy)?, context, plain)
    }

    /// Opens a body.
    pub fn open_body(&self, context: &SealContext, sealed: &Sealed) -> Result<Vec<u8>, SealError> {
        open_bytes(&self.secret.derive_key("log"), context, sealed, "a body")
    }

    /// Seals a record while a command is applied, with the same bytes on every replica.
    ///
    /// The nonce is a keyed hash of log index, write number, context and content. Index and number alone are unique
    /// only within one incarnation of a group, where each index is applied once. But a key may meet the same index
    /// again in a later incarnation: a buffered command carries the key, or the user moves between groups. A counter
    /// would then repeat with other content, which breaks the cipher.
    ///
    /// This nonce repeats only if all of its inputs repeat. The sealed bytes are then the same too, and reveal
    /// nothing new. An accidental repeat has a probability of 2^-96 for each pair, as with random nonces.
    pub fn seal_record(
        &self,
        record_nonce: RowNonce,
        context: &SealContext,
        plain: &[u8],
    ) -> Result<Sealed, SealError> {
        let index = record_nonce.log_index.to_be_bytes();
        let number = record_nonce.write_number.to_be_bytes();
        let nonce_key = self.sub_keys.nonces.get_or_init(|| self.secret.derive_key("row nonce"));
        let mac = nonce_key.compute_mac(&[&index, &number, &context.0, plain]);
        let mut nonce = [0; NONCE_LEN];
        for (to, from) in nonce.iter_mut().zip(mac) {
            *to = from;
        }
        seal_bytes(self.derive_row_key(), nonce, context, plain)
    }

    /// Opens a record.
    pub fn open_record(
        &self,
        context: &SealContext,
        sealed: &Sealed,
    ) -> Result<Vec<u8>, SealError> {
        open_bytes(self.derive_row_key(), context, sealed, "a row")
    }

    /// Returns a keyed hash that names an object of the user in a row key. Without the data key, it can't be computed
    /// again.
    pub fn keyed_hash(&self, what: &str, parts: &[&[u8]]) -> [u8; 16] {
        let parts: Vec<&[u8]> =
            std::iter::once(what.as_bytes()).chain(parts.iter().copied()).collect();
        self.derive_hash_key().compute_mac_128(&parts)
    }
}

fn secret_to_aead_key(key: &SecretKey) -> Result<LessSafeKey, SealError> {
    UnboundKey::new(&CHACHA20_POLY1305, key.expose_secret())
        .map(LessSafeKey::new)
        .map_err(|_| SealError::PrimitiveFailed { what: "take a key" })
}

/// Seals `plain` with ChaCha20-Poly1305 (RFC 8439). This cipher runs in constant time without help of the processor.
pub(super) fn seal_bytes(
    key: &SecretKey,
    nonce: [u8; NONCE_LEN],
    context: &SealContext,
    plain: &[u8],
) -> Result<Sealed, SealError> {
    let mut sealed = plain.to_vec();
    secret_to_aead_key(key)?
        .seal_in_place_append_tag(
            Nonce::assume_unique_for_key(nonce),
            Aad::from(context.0.as_slice()),
            &mut sealed,
        )
        .map_err(|_| SealError::PrimitiveFailed { what: "seal" })?;
    Ok(Sealed { nonce: nonce.to_vec(), sealed })
}

/// Opens the output of [`seal_bytes`] for the same context.
pub(super) fn open_bytes(
    key: &SecretKey,
    context: &SealContext,
    sealed: &Sealed,
    what: &'static str,
) -> Result<Vec<u8>, SealError> {
    let unopened = || SealError::DecryptionFailed { what };
    let nonce = Nonce::try_assume_unique_for_key(&sealed.nonce).map_err(|_| unopened())?;
    let mut plain = sealed.sealed.clone();
    let length = secret_to_aead_key(key)?
        .open_in_place(nonce, Aad::from(context.0.as_slice()), &mut plain)
        .map_err(|_| unopened())?
        .len();
    plain.truncate(length);
    Ok(plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(text: &str) -> GroupId {
        text.parse().unwrap()
    }

    fn sealed_record(key: &DataKey) -> Sealed {
        let nonce = RowNonce { log_index: 7, write_number: 0 };
        key.seal_record(
            nonce,
            &SealContext::for_row(&group("users-eu-0"), b"palice"),
            b"likes jazz",
        )
        .unwrap()
    }

    /// Tries to open a record with `key`, `at_group` and `at_key`. It was sealed for the key `palice` of `users-eu-0`.
    fn check(key: u8, at_group: &str, at_key: &[u8], opens: bool) {
        let sealed = sealed_record(&DataKey::from_secret(SecretKey::new([1; 32])));
        let found = DataKey::from_secret(SecretKey::new([key; 32]))
            .open_record(&SealContext::for_row(&group(at_group), at_key), &sealed);
        assert_eq!(found.is_ok(), opens, "{key} {at_group} {at_key:?}");
    }

    #[test]
    fn a_row_opens_only_where_it_was_sealed() {
        check(1, "users-eu-0", b"palice", true);
        check(2, "users-eu-0", b"palice", false);
        check(1, "users-eu-1", b"palice", false);
        check(1, "users-eu-0", b"pbob", false);
        check(1, "users-eu-0", b"calice", false);
    }

    #[test]
    fn a_row_is_the_same_on_every_replica_and_another_at_every_moment() {
        let key = DataKey::from_secret(SecretKey::new([1; 32]));
        assert_eq!(sealed_record(&key), sealed_record(&key));
        let context = SealContext::for_row(&group("users-eu-0"), b"palice");
        let at = |log_index, write_number| {
            key.seal_record(RowNonce { log_index, write_number }, &context, b"likes jazz").unwrap()
        };
        assert_ne!(at(7, 0), at(7, 1));
        assert_ne!(at(7, 0), at(8, 0));
    }

    #[test]
    fn a_counter_that_repeats_does_not_repeat_the_nonce() {
        let key = DataKey::from_secret(SecretKey::new([1; 32]));
        let context = SealContext::for_row(&group("users-eu-0"), b"palice");
        let nonce = RowNonce { log_index: 7, write_number: 0 };
        let one = key.seal_record(nonce, &context, b"likes jazz").unwrap();
        let other = key.seal_record(nonce, &context, b"likes rock").unwrap();
        assert_ne!(one.nonce, other.nonce);
    }

    #[test]
    fn a_row_is_not_a_body() {
        let key = DataKey::from_secret(SecretKey::new([1; 32]));
        let context = SealContext::for_row(&group("users-eu-0"), b"palice");
        assert!(key.open_body(&context, &sealed_record(&key)).is_err());
    }
}
