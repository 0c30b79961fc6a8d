//! The file with a person's private key: Ed25519, as PKCS #8 in PEM. `openssl genpkey -algorithm ed25519` makes one too.

use std::path::{Path, PathBuf};

use bailiwick_base::secret::{self, FileError};
use bailiwick_ledger::SigningKey;
use rcgen::KeyPair;

/// The bytes before the seed in version 1 of PKCS #8 (RFC 8410). rcgen would make version 2, which Chromium can't import.
const PKCS8_V1_PREFIX: [u8; 16] = [
    0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
];

/// The reason why a key file can't be used.
#[derive(Debug, thiserror::Error)]
pub enum KeyFileError {
    /// The file can't be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// The new key can't be encoded.
    #[error("no key can be made: {0}")]
    Generation(#[from] rcgen::Error),
    /// The file has another content.
    #[error("{} holds no private Ed25519 key; `bailiwick policy key new` makes one", .0.display())]
    NotAKey(PathBuf),
}

/// Makes a key in a new file that only its owner can read.
///
/// # Errors
/// [`KeyFileError`], also if the file exists.
pub fn create_key(file: &Path) -> Result<SigningKey, KeyFileError> {
    let seed: [u8; 32] = rand::random();
    let pair = KeyPair::try_from([PKCS8_V1_PREFIX.as_slice(), seed.as_slice()].concat())?;
    secret::create(file, pair.serialize_pem().as_bytes())?;
    read_key(file)
}

/// Reads a key.
///
/// # Errors
/// [`KeyFileError`], also if others may read the file.
pub fn read_key(file: &Path) -> Result<SigningKey, KeyFileError> {
    let pair = KeyPair::from_pem(&String::from_utf8_lossy(secret::read(file)?.expose()));
    let key = pair.ok().and_then(|pair| SigningKey::from_pkcs8(pair.serialized_der()));
    key.ok_or_else(|| KeyFileError::NotAKey(file.to_owned()))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::os::unix::fs::MetadataExt as _;

    use super::*;

    #[test]
    fn a_key_is_private_and_never_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("ada.key");
        let key = create_key(&file).unwrap().public_key();
        assert_eq!(file.metadata().unwrap().mode() & 0o777, 0o600);
        assert!(create_key(&file).is_err());
        assert_eq!(read_key(&file).unwrap().public_key(), key);
        std::fs::write(&file, key.to_string()).unwrap();
        assert_matches!(read_key(&file).err(), Some(KeyFileError::NotAKey(_)));
    }

    #[test]
    fn a_key_has_the_form_that_browsers_import_and_may_follow_a_note() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("ada.key");
        let key = create_key(&file).unwrap().public_key();
        let text = std::fs::read_to_string(&file).unwrap();
        assert!(text.lines().nth(1).unwrap().starts_with("MC4CAQAwBQYDK2VwBCIEI"));

        std::fs::write(&file, format!("Owner: ada\n{text}")).unwrap();
        assert_eq!(read_key(&file).unwrap().public_key(), key);
    }
}
