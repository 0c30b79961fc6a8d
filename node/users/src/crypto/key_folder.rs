//! The keys directory of a node, as keys come into it and go on to new nodes.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use bailiwick_base::{durable, secret};
use bailiwick_proto::edge::{EpochKey, NodeSecrets};

use super::keys::{
    PLAIN_ENDING, RECEIPT_KEY_FILE, ROW_KEY_FILE, epoch_file_name, list_epochs, read_plain_epochs,
    read_secret,
};
use super::{SealError, SecretKey, VaultTransit};

/// The ending of an epoch's file that holds Vault's ciphertext.
const WRAPPED_ENDING: &str = "vault";

/// The files of a domain's keys, and the Vault that wraps its epoch keys.
#[derive(Debug, Clone)]
pub struct KeyFolder {
    /// The keys directory.
    pub dir: PathBuf,
    /// The file with the cluster's secret.
    pub cluster_key: PathBuf,
    /// Without a Vault, epoch keys stand in their files as they are.
    pub vault: Option<VaultTransit>,
}

impl SecretKey {
    /// Takes a key that came in a message.
    ///
    /// # Errors
    /// [`SealError::Malformed`] unless it has 32 bytes.
    pub fn from_slice(bytes: &[u8]) -> Result<Self, SealError> {
        bytes.try_into().map(Self::new).map_err(|_| SealError::Malformed { what: "a key" })
    }
}

impl KeyFolder {
    /// Reads the keys of all epochs.
    ///
    /// # Errors
    /// [`SealError`] if a file can't be read, or Vault does not open it.
    pub async fn read_epochs(&self) -> Result<BTreeMap<u32, SecretKey>, SealError> {
        let mut keys = read_plain_epochs(&self.dir)?;
        for epoch in list_epochs(&self.dir, WRAPPED_ENDING)? {
            let path = self.dir.join(epoch_file_name(epoch, WRAPPED_ENDING));
            let unset = || SealError::Vault(format!("{} needs the table [vault]", path.display()));
            let wrapped = fs::read_to_string(&path).map_err(SealError::io("read", &path))?;
            keys.insert(
                epoch,
                self.vault.as_ref().ok_or_else(unset)?.unwrap_key(wrapped.trim()).await?,
            );
        }
        Ok(keys)
    }

    /// Stores the key of an epoch, unless the folder has it.
    ///
    /// # Errors
    /// [`SealError::WrongEpochKey`] if the folder has another key for the epoch. No key is ever overwritten.
    pub async fn add_epoch(&self, epoch: u32, key: &SecretKey) -> Result<(), SealError> {
        match self.read_epochs().await?.get(&epoch) {
            Some(known) if known.expose_secret() == key.expose_secret() => Ok(()),
            Some(_) => Err(SealError::WrongEpochKey { epoch }),
            None => self.write_epoch(epoch, key).await,
        }
    }

    /// Draws and stores the key of the next epoch.
    pub async fn create_epoch(&self) -> Result<u32, SealError> {
        let epoch = self.read_epochs().await?.keys().next_back().map_or(1, |newest| newest + 1);
        self.write_epoch(epoch, &SecretKey::generate()?).await.map(|()| epoch)
    }

    async fn write_epoch(&self, epoch: u32, key: &SecretKey) -> Result<(), SealError> {
        let path = |ending| self.dir.join(epoch_file_name(epoch, ending));
        Ok(match &self.vault {
            Some(vault) => {
                secret::replace(&path(WRAPPED_ENDING), vault.wrap_key(key).await?.as_bytes())
            }
            None => secret::replace(&path(PLAIN_ENDING), key.expose_secret()),
        }?)
    }

    /// Wraps every epoch key under the newest version of Vault's key, and removes the plain ones. Returns their number.
    ///
    /// # Errors
    /// [`SealError`]. A plain file goes only after its wrapped form is on disk.
    pub async fn wrap_epochs(&self) -> Result<usize, SealError> {
        self.vault
            .as_ref()
            .ok_or_else(|| SealError::Vault("the configuration has no table [vault]".into()))?;
        let keys = self.read_epochs().await?;
        for (epoch, key) in &keys {
            self.write_epoch(*epoch, key).await?;
            let path = self.dir.join(epoch_file_name(*epoch, PLAIN_ENDING));
            if path.exists() {
                fs::remove_file(&path).map_err(SealError::io("remove", &path))?;
            }
        }
        Ok(keys.len())
    }

    /// Reads all secrets that a new node of the domain needs.
    pub async fn export_secrets(&self) -> Result<NodeSecrets, SealError> {
        let read = |path: PathBuf| read_secret(&path).map(|key| key.expose_secret().to_vec());
        let epochs = self.read_epochs().await?.into_iter();
        Ok(NodeSecrets {
            epochs: epochs
                .map(|(epoch, key)| EpochKey { epoch, key: key.expose_secret().to_vec() })
                .collect(),
            row_key: read(self.dir.join(ROW_KEY_FILE))?,
            receipt_key: read(self.dir.join(RECEIPT_KEY_FILE))?,
            cluster_key: read(self.cluster_key.clone())?,
            later_receipt_keys: self.read_receipt_keys()?,
        })
    }

    /// Stores the secrets that are not here yet.
    pub async fn import_secrets(&self, secrets: &NodeSecrets) -> Result<(), SealError> {
        durable::create_private_dir(&self.dir).map_err(SealError::io("create", &self.dir))?;
        for (path, key) in [
            (self.dir.join(ROW_KEY_FILE), &secrets.row_key),
            (self.dir.join(RECEIPT_KEY_FILE), &secrets.receipt_key),
            (self.cluster_key.clone(), &secrets.cluster_key),
        ] {
            if !path.exists() {
                secret::replace(&path, SecretKey::from_slice(key)?.expose_secret())?;
            }
        }
        for EpochKey { epoch, key } in &secrets.epochs {
            self.add_epoch(*epoch, &SecretKey::from_slice(key)?).await?;
        }
        secrets.later_receipt_keys.iter().try_for_each(|key| self.add_receipt_key(key))
    }
}
