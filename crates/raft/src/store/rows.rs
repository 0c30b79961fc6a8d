//! The rows of the applied state, and the checks of their keys and values.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::limits::VALUE_BYTES_MAX;
use bytes::Bytes;

/// The most bytes that a key may have.
pub const KEY_BYTES_MAX: usize = 1024;

/// The first byte of the keys that belong to the store itself.
pub const RESERVED_KEY_BYTE: u8 = 0;

/// The row that holds a group's applied position, membership and hash, written with every batch.
pub(crate) const STATE_KEY: &[u8] = &[RESERVED_KEY_BYTE];

/// The first key that a group may use.
pub(crate) const FIRST_KEY: &[u8] = &[RESERVED_KEY_BYTE + 1];

/// One row.
#[derive(Clone, PartialEq, Eq)]
pub struct KeyValue {
    pub key: Bytes,
    pub value: Bytes,
}

impl std::fmt::Debug for KeyValue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "KeyValue([redacted], {} and {} bytes)", self.key.len(), self.value.len())
    }
}

/// The reason why a row is refused. It is the same on every replica, so it may decide a command's outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RowError {
    /// The key has no bytes.
    #[error("a key is empty")]
    KeyEmpty,
    /// The key belongs to the store itself.
    #[error("a key begins with the reserved byte 0")]
    KeyReserved,
    #[error("a key has {len} bytes, at most {KEY_BYTES_MAX} are allowed")]
    KeyTooLong {
        /// Bytes found.
        len: usize,
    },
    #[error("a value has {len} bytes, at most {VALUE_BYTES_MAX} are allowed")]
    ValueTooLong {
        /// Bytes found.
        len: usize,
    },
}

impl RowError {
    /// Returns the error class, which is always [`ErrorKind::Invalid`].
    pub fn kind(&self) -> ErrorKind {
        ErrorKind::Invalid
    }
}

/// Checks a key.
pub(crate) fn check_key(key: &[u8]) -> Result<(), RowError> {
    match key.first() {
        None => Err(RowError::KeyEmpty),
        Some(&RESERVED_KEY_BYTE) => Err(RowError::KeyReserved),
        Some(_) if key.len() > KEY_BYTES_MAX => Err(RowError::KeyTooLong { len: key.len() }),
        Some(_) => Ok(()),
    }
}

/// Checks a key and its value.
pub(crate) fn check_row(key: &[u8], value: &[u8]) -> Result<(), RowError> {
    check_key(key)?;
    if value.len() > VALUE_BYTES_MAX {
        return Err(RowError::ValueTooLong { len: value.len() });
    }
    Ok(())
}

/// Returns the first key after every key that begins with `prefix`, or `None` if there is no such key.
pub fn first_key_after_prefix(prefix: &[u8]) -> Option<Vec<u8>> {
    let keep = prefix.iter().rposition(|b| *b != u8::MAX)?;
    let mut end = prefix.get(..=keep)?.to_vec();
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    Some(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_ends_before_its_successor() {
        assert_eq!(first_key_after_prefix(b"ab"), Some(b"ac".to_vec()));
        assert_eq!(first_key_after_prefix(&[1, 0xff]), Some(vec![2]));
        assert_eq!(first_key_after_prefix(&[0xff, 0xff]), None);
        assert_eq!(first_key_after_prefix(b""), None);
    }

    #[test]
    fn a_group_cannot_write_the_state_row() {
        assert_eq!(check_row(STATE_KEY, b""), Err(RowError::KeyReserved));
        assert_eq!(check_row(FIRST_KEY, b""), Ok(()));
        assert_eq!(
            check_row(b"k", &vec![0; VALUE_BYTES_MAX + 1]),
            Err(RowError::ValueTooLong { len: VALUE_BYTES_MAX + 1 })
        );
    }
}
