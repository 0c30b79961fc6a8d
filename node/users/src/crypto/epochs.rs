//! The key-encryption keys, which wrap data keys. There is one for each epoch.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};

use bailiwick_proto::store::{Sealed, WrappedKey};
use parking_lot::RwLock;

use super::data_key::{DataKey, SealContext, open_bytes, seal_bytes};
use super::error::SealError;
use super::secret::{EntropySource, SecretKey, random_bytes};

/// Wraps and unwraps data keys. A key-management service would implement this trait.
///
/// A remote service must cache its answers for as long as they are valid. Keys are unwrapped while commands are
/// applied, and that must not wait for the network.
pub trait KeyRing: Send + Sync {
    /// Returns the epoch whose key wraps new data keys.
    fn current_epoch(&self) -> u32;

    /// Returns the oldest epoch that this node has a key for.
    fn oldest_epoch(&self) -> u32;

    /// Wraps a data key under the current epoch, for one context.
    fn wrap_key(&self, key: &DataKey, context: &SealContext) -> Result<WrappedKey, SealError>;

    /// Unwraps a data key that was wrapped for this context.
    ///
    /// # Errors
    /// [`SealError::UnknownEpoch`] or [`SealError::WrongEpochKey`] when this node lacks the key.
    /// [`SealError::DecryptionFailed`] when the wrapped key belongs to another context or is damaged.
    fn unwrap_key(&self, wrapped: &WrappedKey, context: &SealContext)
    -> Result<DataKey, SealError>;

    /// Wraps a data key for another context. Its epoch stays, so a key that is due for renewal stays due.
    fn rewrap_key(
        &self,
        wrapped: &WrappedKey,
        from: &SealContext,
        to: &SealContext,
    ) -> Result<WrappedKey, SealError>;
}

/// The key-encryption keys of this node by epoch, held in memory. It may get further ones while the node runs.
pub struct KekRing {
    epochs: RwLock<BTreeMap<u32, EpochKek>>,
    current_epoch: AtomicU32,
    entropy: Box<dyn EntropySource>,
}

#[derive(Clone)]
struct EpochKek {
    wrapping_key: SecretKey,
    check_value: [u8; 16],
}

impl EpochKek {
    fn derive(epoch: u32, key: &SecretKey) -> Self {
        let check_value = key.derive_key("epoch check").compute_mac_128(&[&epoch.to_be_bytes()]);
        Self { wrapping_key: key.derive_key("epoch wrapping"), check_value }
    }
}

impl std::fmt::Debug for KekRing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("KekRing")
            .field("epochs", &self.epochs.read().keys())
            .finish_non_exhaustive()
    }
}

impl KekRing {
    /// Creates a ring of these keys by epoch, from 1 on. It wraps under the newest. Returns `None` without a key.
    pub fn new(keys: &BTreeMap<u32, SecretKey>, entropy: Box<dyn EntropySource>) -> Option<Self> {
        let newest = *keys.keys().next_back().filter(|epoch| **epoch > 0)?;
        let epochs = keys.iter().map(|(epoch, key)| (*epoch, EpochKek::derive(*epoch, key)));
        Some(Self { epochs: RwLock::new(epochs.collect()), current_epoch: newest.into(), entropy })
    }

    /// Adds the key of an epoch, without wrapping under it yet.
    ///
    /// # Errors
    /// [`SealError::WrongEpochKey`] if the ring has another key for the epoch.
    pub fn add_epoch(&self, epoch: u32, key: &SecretKey) -> Result<(), SealError> {
        let new = EpochKek::derive(epoch, key);
        let mut epochs = self.epochs.write();
        let is_same =
            epochs.entry(epoch).or_insert_with(|| new.clone()).check_value == new.check_value;
        is_same.ok_or(SealError::WrongEpochKey { epoch })
    }

    /// Wraps under `epoch` from now on.
    pub fn use_epoch(&self, epoch: u32) {
        self.current_epoch.store(epoch, Ordering::Relaxed);
    }

    /// Returns the newest epoch that this node has a key for.
    pub fn newest_epoch(&self) -> u32 {
        self.epochs.read().keys().next_back().copied().unwrap_or_default()
    }

    /// Returns a value for each epoch by which two nodes see whether they have the same key.
    pub fn check_values(&self) -> BTreeMap<u32, Vec<u8>> {
        self.epochs.read().iter().map(|(epoch, key)| (*epoch, key.check_value.to_vec())).collect()
    }

    fn wrap_under_epoch(
        &self,
        number: u32,
        key: &DataKey,
        context: &SealContext,
    ) -> Result<WrappedKey, SealError> {
        let epoch = self.require_epoch(number)?;
        let nonce = random_bytes(self.entropy.as_ref())?;
        let sealed = seal_bytes(&epoch.wrapping_key, nonce, context, &key.to_bytes())?;
        Ok(WrappedKey {
            epoch: number,
            nonce: sealed.nonce,
            sealed: sealed.sealed,
            check: epoch.check_value.to_vec(),
        })
    }

    fn require_epoch(&self, epoch: u32) -> Result<EpochKek, SealError> {
        let found = self.epochs.read().get(&epoch).cloned();
        found.ok_or_else(|| SealError::UnknownEpoch { epoch, newest: self.newest_epoch() })
    }
}

impl KeyRing for KekRing {
    fn current_epoch(&self) -> u32 {
        self.current_epoch.load(Ordering::Relaxed)
    }

    fn oldest_epoch(&self) -> u32 {
        self.epochs.read().keys().next().copied().unwrap_or_default()
    }

    fn wrap_key(&self, key: &DataKey, context: &SealContext) -> Result<WrappedKey, SealError> {
        self.wrap_under_epoch(self.current_epoch(), key, context)
    }

    fn rewrap_key(
        &self,
        wrapped: &WrappedKey,
        from: &SealContext,
        to: &SealContext,
    ) -> Result<WrappedKey, SealError> {
        self.wrap_under_epoch(wrapped.epoch, &self.unwrap_key(wrapped, from)?, to)
    }

    fn unwrap_key(
        &self,
        wrapped: &WrappedKey,
        context: &SealContext,
    ) -> Result<DataKey, SealError> {
        let epoch = self.require_epoch(wrapped.epoch)?;
        if wrapped.check != epoch.check_value {
            return Err(SealError::WrongEpochKey { epoch: wrapped.epoch });
        }
        let sealed = Sealed { nonce: wrapped.nonce.clone(), sealed: wrapped.sealed.clone() };
        let plain = zeroize::Zeroizing::new(open_bytes(
            &epoch.wrapping_key,
            context,
            &sealed,
            "a data key",
        )?);
        DataKey::from_bytes(&plain)
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::SeededBytes;

    use super::*;

    fn ring_of(keys: &[(u32, u8)]) -> KekRing {
        let keys = keys.iter().map(|(epoch, byte)| (*epoch, SecretKey::new([*byte; 32]))).collect();
        KekRing::new(&keys, Box::new(SeededBytes::next_stream())).unwrap()
    }

    fn place(key: &[u8]) -> SealContext {
        SealContext::for_row(&"users-eu-0".parse().unwrap(), key)
    }

    /// Unwraps with the ring of `keys` a data key that epoch 1 (key bytes 1) wrapped for alice, and checks the
    /// result.
    fn check(keys: &[(u32, u8)], person: &[u8], expected: &str) {
        let data_key = DataKey::generate(&SeededBytes::next_stream()).unwrap();
        let wrapped = ring_of(&[(1, 1)]).wrap_key(&data_key, &place(b"alice")).unwrap();
        let found = match ring_of(keys).unwrap_key(&wrapped, &place(person)) {
            Ok(key) => format!("same {}", key.to_bytes() == data_key.to_bytes()),
            Err(error) => error.to_string(),
        };
        assert!(found.contains(expected), "{found}");
    }

    #[test]
    fn a_wrapped_key_opens_with_its_epoch_and_for_its_person() {
        check(&[(1, 1)], b"alice", "same true");
        check(&[(1, 1), (2, 2)], b"alice", "same true");
        check(&[(1, 1)], b"bob", "can't be opened");
        check(&[(2, 2)], b"alice", "no key for epoch 1");
        check(&[(1, 9)], b"alice", "wrong key file");
    }

    #[test]
    fn new_wrappings_are_made_under_the_highest_epoch() {
        let ring = ring_of(&[(3, 3), (1, 1)]);
        let key = DataKey::generate(&SeededBytes::next_stream()).unwrap();
        assert_eq!(ring.wrap_key(&key, &place(b"alice")).unwrap().epoch, 3);
        assert!(KekRing::new(&BTreeMap::new(), Box::new(SeededBytes::next_stream())).is_none());
    }
}
