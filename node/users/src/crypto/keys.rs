//! The key files. A key is written once, only its owner can read it, and it never stands beside the data.
//!
//! ```text
//! keys_dir/epoch-<n>.key   key-encryption key of epoch n; the highest one that all nodes have wraps new data keys
//! keys_dir/epoch-<n>.vault the same, wrapped by Vault
//! keys_dir/row.key         the domain's secret: row keys, slots, revisions
//! keys_dir/receipt.key     Ed25519 seed of the key that signs receipts
//! keys_dir/receipt.pub     its public key, which every node needs
//! keys_dir/receipt-<n>.key a later seed, with the root's signature of its public key
//! keys_dir/receipt-<n>.pub that public key, for those who check a receipt
//! cluster.key              the cluster's first secret: revisions of the catalog, pages, ids of lists
//! keys_dir/cluster-<domain>-<n>.key  a later one, which came with a receipt key of another domain
//! ```

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use bailiwick_base::durable::{self, FileAccess};
use ring::rand::SystemRandom;
use ring::signature::KeyPair as _;
use zeroize::Zeroizing;

use super::domain::DomainSecret;
use super::epochs::KekRing;
use super::error::SealError;
use super::secret::{EntropySource, SecretKey, random_bytes};

pub(super) const ROW_KEY_FILE: &str = "row.key";
pub(super) const RECEIPT_KEY_FILE: &str = "receipt.key";
const RECEIPT_PUBLIC_KEY_FILE: &str = "receipt.pub";
const FIRST_EPOCH: u32 = 1;

/// The keys of one domain, read from its keys directory.
#[derive(Debug)]
pub struct DomainKeys {
    /// The key-encryption keys, which wrap data keys.
    pub kek_ring: KekRing,
    /// The secret behind row keys, slots and revisions.
    pub domain_secret: DomainSecret,
    /// The seed of the key that signs receipts.
    pub receipt_seed: SecretKey,
}

/// Creates a domain's keys in `dir` (mode 700, files 600), and returns the public key of its receipts.
///
/// # Errors
/// [`SealError::Io`], also when a key exists already. A key is never overwritten.
pub fn create_domain_keys(dir: &Path) -> Result<[u8; 32], SealError> {
    create_with_receipt_seed(dir, &SecretKey::generate()?)
}

/// Like [`create_domain_keys`], with the seed of a receipt key that was made elsewhere.
pub fn create_with_receipt_seed(dir: &Path, seed: &SecretKey) -> Result<[u8; 32], SealError> {
    durable::create_private_dir(dir).map_err(SealError::io("create", dir))?;
    let entropy = SystemRandom::new();
    let public = receipt_public_key(seed)?;
    write_new_key(
        &dir.join(epoch_file_name(FIRST_EPOCH, PLAIN_ENDING)),
        &random_bytes::<32>(&entropy)?,
    )?;
    write_new_key(&dir.join(ROW_KEY_FILE), &random_bytes::<32>(&entropy)?)?;
    write_new_key(&dir.join(RECEIPT_KEY_FILE), seed.expose_secret())?;
    write_new_key(&dir.join(RECEIPT_PUBLIC_KEY_FILE), &public)?;
    Ok(public)
}

/// Creates the cluster's secret in `file`.
pub fn create_cluster_secret(file: &Path) -> Result<(), SealError> {
    write_new_key(file, &random_bytes::<32>(&SystemRandom::new())?)
}

/// Reads a domain's keys.
///
/// # Errors
/// [`SealError`] when `dir` lies inside `data_dir`, or when a key is missing, of the wrong size, or readable by
/// others.
pub fn open_domain_keys(dir: &Path, data_dir: &Path) -> Result<DomainKeys, SealError> {
    open_with_epochs(dir, data_dir, &read_plain_epochs(dir)?, Box::new(SystemRandom::new()))
}

/// Like [`open_domain_keys`], with epoch keys that the caller has read. Nonces for wrapping come from `entropy`.
pub fn open_with_epochs(
    dir: &Path,
    data_dir: &Path,
    epochs: &BTreeMap<u32, SecretKey>,
    entropy: Box<dyn EntropySource>,
) -> Result<DomainKeys, SealError> {
    check_outside_data_dir(dir, data_dir)?;
    Ok(DomainKeys {
        kek_ring: KekRing::new(epochs, entropy)
            .ok_or_else(|| SealError::NoEpoch { dir: dir.to_owned() })?,
        domain_secret: DomainSecret::new(&read_secret(&dir.join(ROW_KEY_FILE))?),
        receipt_seed: read_secret(&dir.join(RECEIPT_KEY_FILE))?,
    })
}

/// Reads the cluster's secret.
pub fn open_cluster_secret(file: &Path, data_dir: &Path) -> Result<SecretKey, SealError> {
    check_outside_data_dir(file, data_dir)?;
    read_secret(file)
}

/// Returns the public half of a receipt key.
pub fn receipt_public_key(seed: &SecretKey) -> Result<[u8; 32], SealError> {
    let bad = || SealError::PrimitiveFailed { what: "take a signing key" };
    let pair = ring::signature::Ed25519KeyPair::from_seed_unchecked(seed.expose_secret())
        .map_err(|_| bad())?;
    pair.public_key().as_ref().try_into().map_err(|_| bad())
}

/// The ending of an epoch's file that holds the key itself.
pub(super) const PLAIN_ENDING: &str = "key";

pub(super) fn epoch_file_name(epoch: u32, ending: &str) -> String {
    format!("epoch-{epoch}.{ending}")
}

/// Returns the epochs that have a file with this ending.
pub(super) fn list_epochs(dir: &Path, ending: &str) -> Result<Vec<u32>, SealError> {
    list_numbers(dir, "epoch", ending)
}

/// Returns each number from 1 on that has a file `<stem>-<number>.<ending>`.
pub(super) fn list_numbers(dir: &Path, stem: &str, ending: &str) -> Result<Vec<u32>, SealError> {
    let mut numbers = Vec::new();
    for entry in fs::read_dir(dir).map_err(SealError::io("list", dir))? {
        let name = entry.map_err(SealError::io("list", dir))?.file_name();
        let Some(name) = name.to_str() else { continue };
        let digits =
            name.strip_prefix(stem).and_then(|rest| rest.strip_prefix('-')?.split('.').next());
        let number =
            digits.and_then(|digits| digits.parse::<u32>().ok()).filter(|number| *number > 0);
        // Each number has one spelling: `epoch-01.key` is not epoch 1.
        numbers.extend(number.filter(|number| name == format!("{stem}-{number}.{ending}")));
    }
    numbers.sort_unstable();
    Ok(numbers)
}

pub(super) fn read_plain_epochs(dir: &Path) -> Result<BTreeMap<u32, SecretKey>, SealError> {
    let read = |epoch| Ok((epoch, read_secret(&dir.join(epoch_file_name(epoch, PLAIN_ENDING)))?));
    list_epochs(dir, PLAIN_ENDING)?.into_iter().map(read).collect()
}

/// Refuses keys inside the data directory. Symbolic links are followed first, so that no link brings the keys back
/// beside the data. A data directory that does not exist yet holds nothing.
fn check_outside_data_dir(keys: &Path, data: &Path) -> Result<(), SealError> {
    let keys = keys.canonicalize().map_err(SealError::io("find", keys))?;
    match data.canonicalize() {
        Ok(data) if keys.starts_with(&data) => Err(SealError::KeysInsideData { keys, data }),
        _ => Ok(()),
    }
}

pub(super) fn read_secret(path: &Path) -> Result<SecretKey, SealError> {
    let file = File::open(path).map_err(SealError::io("open", path))?;
    let mode =
        file.metadata().map_err(SealError::io("inspect", path))?.permissions().mode() & 0o777;
    if mode & 0o077 != 0 {
        return Err(SealError::InsecureFileMode { path: path.to_owned(), mode });
    }
    let mut bytes = Zeroizing::new(Vec::with_capacity(64));
    let taken = file.take(64).read_to_end(&mut bytes);
    let found = taken.map_err(SealError::io("read", path))?;
    let key = bytes.as_slice().try_into();
    key.map(SecretKey::new).map_err(|_| SealError::WrongKeyLength { path: path.to_owned(), found })
}

fn write_new_key(path: &Path, bytes: &[u8; 32]) -> Result<(), SealError> {
    durable::create_file(path, FileAccess::Private, bytes).map_err(SealError::io("create", path))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::epochs::KeyRing as _;
    use super::*;

    struct Dirs {
        root: tempfile::TempDir,
    }

    impl Dirs {
        fn new() -> Self {
            let root = tempfile::tempdir().unwrap();
            create_domain_keys(&root.path().join("keys")).unwrap();
            fs::create_dir(root.path().join("data")).unwrap();
            Self { root }
        }

        fn key(&self, name: &str) -> std::path::PathBuf {
            self.root.path().join("keys").join(name)
        }

        fn open(&self) -> Result<DomainKeys, SealError> {
            open_domain_keys(&self.root.path().join("keys"), &self.root.path().join("data"))
        }
    }

    /// Does `harm` to a good keys directory, opens it and checks the result.
    fn check(harm: fn(&Dirs), expected: &str) {
        let dirs = Dirs::new();
        harm(&dirs);
        let found = dirs.open().map(|keys| keys.kek_ring.current_epoch().to_string());
        let found = found.unwrap_or_else(|error| error.to_string());
        assert!(found.contains(expected), "{found}");
    }

    #[test]
    fn a_keys_directory_and_what_may_be_wrong_with_it() {
        check(|_| (), "1");
        check(|d| write_new_key(&d.key("epoch-12.key"), &[1; 32]).unwrap(), "12");
        check(|d| write_new_key(&d.key("epoch-012.key"), &[1; 32]).unwrap(), "1");
        check(|d| fs::remove_file(d.key("epoch-1.key")).unwrap(), "holds no epoch");
        check(|d| fs::remove_file(d.key("row.key")).unwrap(), "row.key");
        check(|d| fs::write(d.key("row.key"), [1; 31]).unwrap(), "31 bytes");
        check(
            |d| fs::set_permissions(d.key("row.key"), fs::Permissions::from_mode(0o640)).unwrap(),
            "mode 640",
        );
    }

    #[test]
    fn keys_beside_the_data_are_refused_through_a_link_too() {
        let dirs = Dirs::new();
        let root = dirs.root.path();
        let inside = dirs.root.path().join("data/keys");
        create_domain_keys(&inside).unwrap();
        let link = root.join("link");
        std::os::unix::fs::symlink(&inside, &link).unwrap();
        for keys in [&inside, &link] {
            let error = open_domain_keys(keys, &root.join("data")).unwrap_err();
            assert_matches!(error, SealError::KeysInsideData { .. });
        }
    }

    #[test]
    fn a_key_is_never_written_over() {
        let dirs = Dirs::new();
        let before = fs::read(dirs.key("row.key")).unwrap();
        assert!(create_domain_keys(&dirs.root.path().join("keys")).is_err());
        assert_eq!(fs::read(dirs.key("row.key")).unwrap(), before);
        assert_eq!(fs::metadata(dirs.key("row.key")).unwrap().permissions().mode() & 0o777, 0o600);
    }
}
