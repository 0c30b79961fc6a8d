//! The files of the keys that replace `receipt.key` and the cluster's secret.

use std::collections::BTreeMap;
use std::path::PathBuf;

use bailiwick_base::secret::{self, FileError};
use bailiwick_core::ids::DomainId;
use bailiwick_proto::edge::LaterReceiptKey;
use prost::Message as _;

use super::keys::{PLAIN_ENDING, list_numbers, read_secret, receipt_public_key};
use super::{KeyFolder, SealError, SecretKey};

impl KeyFolder {
    fn receipt_path(&self, number: u32) -> PathBuf {
        self.dir.join(format!("receipt-{number}.{PLAIN_ENDING}"))
    }

    /// Reads the later receipt keys, the newest last.
    ///
    /// # Errors
    /// [`SealError`] if a file can't be read, or is no such key.
    pub fn read_receipt_keys(&self) -> Result<Vec<LaterReceiptKey>, SealError> {
        let read = |number| {
            let path = self.receipt_path(number);
            let key = LaterReceiptKey::decode(secret::read(&path)?.expose()).ok();
            let key =
                key.filter(|key| key.number == number && SecretKey::from_slice(&key.seed).is_ok());
            let remedy = "copy it from another node of the domain";
            Ok(key.ok_or_else(|| FileError::content(&path, "it is not that receipt key", remedy))?)
        };
        list_numbers(&self.dir, "receipt", PLAIN_ENDING)?.into_iter().map(read).collect()
    }

    /// Stores a later receipt key, unless the folder has it.
    ///
    /// # Errors
    /// [`SealError`], also if the folder has another key with that number. No key is ever overwritten.
    pub fn add_receipt_key(&self, new: &LaterReceiptKey) -> Result<(), SealError> {
        let path = self.receipt_path(new.number);
        match self.read_receipt_keys()?.iter().find(|known| known.number == new.number) {
            Some(known) if known.seed == new.seed => Ok(()),
            Some(_) => {
                let remedy = "copy it into the operator's folder, and run the command again";
                Err(FileError::content(&path, "it holds another key", remedy).into())
            }
            None => {
                let public = receipt_public_key(&SecretKey::from_slice(&new.seed)?)?;
                secret::replace_public_file(&path.with_extension("pub"), &public)?;
                Ok(secret::replace(&path, &new.encode_to_vec())?)
            }
        }
    }

    /// Reads the secrets of the cluster that another domain has brought, by their numbers.
    ///
    /// # Errors
    /// [`SealError`] if a file can't be read.
    pub fn read_cluster_secrets(
        &self,
        from: &DomainId,
    ) -> Result<BTreeMap<u32, SecretKey>, SealError> {
        let numbers =
            list_numbers(&self.dir, &format!("cluster-{from}"), PLAIN_ENDING)?.into_iter();
        numbers.map(|number| Ok((number, read_secret(&self.secret_path(from, number))?))).collect()
    }

    /// Stores such a secret.
    ///
    /// # Errors
    /// [`SealError`] if the file can't be written.
    pub fn add_cluster_secret(
        &self,
        from: &DomainId,
        number: u32,
        key: &SecretKey,
    ) -> Result<(), SealError> {
        Ok(secret::replace(&self.secret_path(from, number), key.expose_secret())?)
    }

    fn secret_path(&self, from: &DomainId, number: u32) -> PathBuf {
        self.dir.join(format!("cluster-{from}-{number}.{PLAIN_ENDING}"))
    }
}
