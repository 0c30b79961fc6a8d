//! The sealed objects of one domain's backup. A file is cut into objects, so that no upload is ever half there.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::sync::Arc;

use bailiwick_core::ids::{DomainId, GroupId};
use bailiwick_proto::store::{BackupManifest, Sealed};
use bailiwick_raft::store::blocking::BlockingExecutor;
use bailiwick_raft::store::data_dir::remove_tree;
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::local::LocalFileSystem;
use object_store::path::Path as ObjectPath;
use object_store::{ObjectStore, ObjectStoreExt as _};
use prost::Message;
use ring::rand::SystemRandom;

use super::{BackupError, BackupPlace, s3};
use crate::crypto::{DataKey, DomainSecret, SealContext};

/// The plain bytes of an object that is a part of a file.
pub(super) const PART_BYTES: u64 = 4 << 20;
/// The folder with the second copy of a group's manifest.
pub(super) const SPARE_DIR: &str = "spare";
const FORMAT: u32 = 1;

/// Reads and writes the objects of one domain.
#[derive(Debug, Clone)]
pub(crate) struct BackupStore {
    objects: Arc<dyn ObjectStore>,
    /// The path of the domain's objects.
    root: String,
    /// The same as a folder, if the backup is in one.
    folder: Option<PathBuf>,
    key: DataKey,
    /// Each object begins with this. It tells a wrong key from damage.
    key_check: [u8; 16],
}

fn refused(error: impl std::fmt::Display) -> BackupError {
    BackupError::Refused(error.to_string().split_whitespace().collect::<Vec<_>>().join(" "))
}

fn seal_context(name: &str) -> SealContext {
    SealContext::new(&GroupId::Control, "backup", name.as_bytes())
}

pub(super) async fn run_blocking<T: Send + 'static, E: std::fmt::Display + Send + 'static>(
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, BackupError> {
    BlockingExecutor::Pool.call(work).await.map_err(BackupError::other)?.map_err(BackupError::other)
}

/// Returns the names and lengths of a file's objects, with their offsets.
pub(super) fn list_parts(name: &str, length: u64) -> Vec<(String, u64, usize)> {
    let part = |number: u64| {
        (
            format!("{name}/{number:06}"),
            number * PART_BYTES,
            (length - number * PART_BYTES).min(PART_BYTES) as usize,
        )
    };
    (0..length.div_ceil(PART_BYTES)).map(part).collect()
}

impl BackupStore {
    /// Opens the place, and calls nothing yet.
    pub(crate) fn open(
        place: &BackupPlace,
        domain: &DomainId,
        secret: &DomainSecret,
    ) -> Result<Self, BackupError> {
        let (objects, root, folder): (Arc<dyn ObjectStore>, _, _) = match place {
            BackupPlace::Folder(path) => {
                let folder = std::path::absolute(path).map_err(refused)?;
                let folder = folder.canonicalize().unwrap_or(folder).join(domain.as_str());
                let root = ObjectPath::from_absolute_path(&folder).map_err(refused)?.to_string();
                (Arc::new(LocalFileSystem::new().with_fsync(true)), root, Some(folder))
            }
            BackupPlace::Bucket(bucket, prefix) => {
                (Arc::new(s3::open_bucket(bucket)?), format!("{prefix}/{domain}"), None)
            }
        };
        let key = secret.backup_key().clone();
        Ok(Self { objects, root, folder, key_check: key.keyed_hash("check", &[]), key })
    }

    fn locate(&self, name: &str) -> Result<ObjectPath, BackupError> {
        ObjectPath::parse(format!("{}/{name}", self.root)).map_err(refused)
    }

    pub(super) async fn put(&self, name: &str, plain: Vec<u8>) -> Result<(), BackupError> {
        let (key, context) = (self.key.clone(), seal_context(name));
        let sealed =
            run_blocking(move || key.seal_body(&SystemRandom::new(), &context, &plain)).await?;
        let object = [&self.key_check[..], &sealed.nonce, &sealed.sealed].concat();
        self.objects.put(&self.locate(name)?, object.into()).await.map(drop).map_err(refused)
    }

    async fn find(&self, name: &str) -> Result<Option<Vec<u8>>, BackupError> {
        let object = match self.objects.get(&self.locate(name)?).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            found => found.map_err(refused)?.bytes().await.map_err(refused)?,
        };
        let damaged = || BackupError::damaged(name, "is cut or changed");
        let (check, rest) = object.split_first_chunk().ok_or_else(damaged)?;
        let (nonce, sealed) = rest.split_at_checked(ring::aead::NONCE_LEN).ok_or_else(damaged)?;
        let (key, context) = (self.key.clone(), seal_context(name));
        let sealed = Sealed { nonce: nonce.into(), sealed: sealed.into() };
        match (
            run_blocking(move || key.open_body(&context, &sealed)).await,
            *check == self.key_check,
        ) {
            (Ok(plain), true) => Ok(Some(plain)),
            (Err(_), false) => Err(BackupError::WrongKey(name.to_owned())),
            _ => Err(damaged()),
        }
    }

    pub(super) async fn get(&self, name: &str) -> Result<Vec<u8>, BackupError> {
        self.find(name).await?.ok_or_else(|| BackupError::damaged(name, "is missing"))
    }

    /// Reads one object of a file. That of a growing file may be longer than its manifest says.
    pub(super) async fn get_part(&self, name: &str, length: usize) -> Result<Vec<u8>, BackupError> {
        let mut part = self.get(name).await?;
        part.truncate(length);
        Some(part)
            .filter(|part| part.len() == length)
            .ok_or_else(|| BackupError::damaged(name, "is too short"))
    }

    /// Writes the objects that hold a file's bytes from `from` up to `length`, and reads each one back.
    pub(super) async fn put_file(
        &self,
        name: &str,
        file: &Arc<File>,
        from: u64,
        length: u64,
    ) -> Result<(), BackupError> {
        for (part, offset, bytes) in
            list_parts(name, length).into_iter().skip((from / PART_BYTES) as usize)
        {
            let (file, mut plain) = (Arc::clone(file), vec![0; bytes]);
            self.put(
                &part,
                run_blocking(move || file.read_exact_at(&mut plain, offset).map(|()| plain))
                    .await?,
            )
            .await?;
            self.get_part(&part, bytes).await?;
        }
        Ok(())
    }

    pub(super) async fn find_manifest(
        &self,
        folder: &str,
    ) -> Result<Option<BackupManifest>, BackupError> {
        let Some(bytes) = self.find(&format!("{folder}/manifest")).await? else { return Ok(None) };
        let manifest =
            BackupManifest::decode(&bytes[..]).ok().filter(|manifest| manifest.format == FORMAT);
        manifest.map(Some).ok_or_else(|| BackupError::damaged(folder, "is of a newer release"))
    }

    pub(super) async fn get_manifest(&self, folder: &str) -> Result<BackupManifest, BackupError> {
        self.find_manifest(folder)
            .await?
            .ok_or_else(|| BackupError::damaged(&format!("{folder}/manifest"), "is missing"))
    }

    pub(super) async fn put_manifest(
        &self,
        folder: &str,
        manifest: &BackupManifest,
    ) -> Result<(), BackupError> {
        self.put(
            &format!("{folder}/manifest"),
            BackupManifest { format: FORMAT, ..manifest.clone() }.encode_to_vec(),
        )
        .await
    }

    /// Reads a group's manifest, or else its spare. All chains depend on it.
    pub(super) async fn find_either_manifest(
        &self,
        group: &str,
    ) -> Result<Option<BackupManifest>, BackupError> {
        match self.find_manifest(group).await {
            lost @ (Ok(None) | Err(BackupError::Damaged { .. })) => self
                .find_manifest(&format!("{group}/{SPARE_DIR}"))
                .await?
                .map_or(lost, |spare| Ok(Some(spare))),
            found => found,
        }
    }

    pub(super) async fn put_both_manifests(
        &self,
        group: &str,
        manifest: &BackupManifest,
    ) -> Result<(), BackupError> {
        self.put_manifest(&format!("{group}/{SPARE_DIR}"), manifest).await?;
        self.put_manifest(group, manifest).await
    }

    /// Lists the names of the folders and objects right in a folder.
    pub(super) async fn list(&self, folder: &str) -> Result<Vec<String>, BackupError> {
        let found =
            self.objects.list_with_delimiter(Some(&self.locate(folder)?)).await.map_err(refused)?;
        let paths =
            found.common_prefixes.iter().chain(found.objects.iter().map(|object| &object.location));
        Ok(paths.filter_map(|path| Some(path.filename()?.to_owned())).collect())
    }

    pub(super) async fn delete_folder(&self, name: &str) -> Result<(), BackupError> {
        // No list shows what a killed process has half written to a folder.
        if let Some(path) = self.folder.as_ref().map(|folder| folder.join(name)) {
            return run_blocking(move || remove_tree(&path)).await;
        }
        let paths = self.objects.list(Some(&self.locate(name)?)).map_ok(|object| object.location);
        self.objects
            .delete_stream(paths.boxed())
            .try_collect::<Vec<_>>()
            .await
            .map(drop)
            .map_err(refused)
    }
}
