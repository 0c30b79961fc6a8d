//! The sealed objects of one domain's backup. A file is cut into objects, so that no upload is ever half there.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bailiwick_core::ids::{DomainId, GroupId};
use bailiwick_node_users::crypto::{DataKey, DomainSecret, SealContext};
use bailiwick_proto::store::{BackupManifest, Sealed};
use bailiwick_raft::store::blocking::BlockingExecutor;
use bailiwick_raft::store::data_dir::remove_tree;
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::path::Path as ObjectPath;
use object_store::{ObjectStore, ObjectStoreExt as _};
use prost::Message;
use ring::rand::SystemRandom;

use super::bucket_state::BucketState;
use super::claim::CLAIM_OBJECT;
use super::place::OpenedPlace;
use super::{BackupError, BackupPlace};
use crate::join::join_all;

/// The plain bytes of an object that is a part of a file.
pub(super) const PART_BYTES: u64 = 4 << 20;
/// The folder with the second copy of a group's manifest.
pub(super) const SPARE_DIR: &str = "spare";
/// The objects that a restore fetches at once. A busy group writes 2,880 a day.
pub(super) const FETCHED_OBJECTS_MAX: usize = 16;
const FORMAT: u32 = 1;

/// Reads and writes the objects of one domain.
#[derive(Debug, Clone)]
pub(crate) struct BackupStore {
    /// The place, or the reason why it can't be opened.
    objects: Result<Arc<dyn ObjectStore>, String>,
    /// The path of the domain's objects.
    root: String,
    /// The same as a folder, if the backup is in one.
    folder: Option<PathBuf>,
    key: DataKey,
    /// Each object begins with this. It tells a wrong key from damage.
    key_check: [u8; 16],
    state: Arc<BucketState>,
}

fn seal_context(name: &str) -> SealContext {
    SealContext::new(&GroupId::Control, "backup", name.as_bytes())
}

/// Runs work on files and ciphers in the background.
pub(super) async fn run_blocking<T: Send + 'static, E: std::fmt::Display + Send + 'static>(
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, BackupError> {
    BlockingExecutor::Pool
        .call_in_background(work)
        .await
        .map_err(BackupError::other)?
        .map_err(BackupError::other)
}

/// Returns the names and lengths of a file's objects, with their offsets.
fn list_parts(name: &str, length: u64) -> Vec<(String, u64, usize)> {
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
    /// Opens the place, and calls nothing yet. If that fails, each later call tells why, and the node still serves.
    pub(crate) fn open(place: &BackupPlace, domain: &DomainId, secret: &DomainSecret) -> Self {
        let (objects, root, folder) = match place.open_objects(domain) {
            Ok(OpenedPlace { objects, root, folder }) => (Ok(objects), root, folder),
            Err(error) => (Err(error.to_string()), domain.to_string(), None),
        };
        let key = secret.backup_key().clone();
        let key_check = key.keyed_hash("check", &[]);
        Self { objects, root, folder, key_check, key, state: Arc::default() }
    }

    fn objects(&self) -> Result<&dyn ObjectStore, BackupError> {
        self.objects.as_deref().map_err(|why| BackupError::Closed(why.clone()))
    }

    fn locate(&self, name: &str) -> Result<ObjectPath, BackupError> {
        ObjectPath::parse(format!("{}/{name}", self.root)).map_err(BackupError::refused)
    }

    pub(super) async fn put(&self, name: &str, plain: Vec<u8>) -> Result<(), BackupError> {
        let key = self.key.clone();
        let context = seal_context(name);
        let sealed =
            run_blocking(move || key.seal_body(&SystemRandom::new(), &context, &plain)).await?;
        let object = [&self.key_check[..], &sealed.nonce, &sealed.sealed].concat();
        let path = self.locate(name)?;
        let written = if self.is_guarded(name) {
            self.state.replace_manifest(self.objects()?, &path, object.into()).await?
        } else {
            self.objects()?.put(&path, object.into()).await.map_err(BackupError::refused)?
        };
        self.state.note_write(&written);
        Ok(())
    }

    /// Returns whether an object is written under a condition. No round reads a spare, so none knows its tag.
    fn is_guarded(&self, name: &str) -> bool {
        let folder = name.strip_suffix("/manifest");
        let is_manifest = folder.is_some_and(|folder| !folder.ends_with(SPARE_DIR));
        self.folder.is_none() && (is_manifest || name == CLAIM_OBJECT)
    }

    /// Returns whether the bucket has lately refused all conditional writes.
    pub(super) fn lacks_conditions(&self) -> bool {
        self.state.lacks_conditions()
    }

    /// Returns whether the bucket has named a version of the last object.
    pub(super) fn keeps_versions(&self) -> bool {
        self.state.keeps_versions.load(Ordering::Relaxed)
    }

    pub(super) async fn find(&self, name: &str) -> Result<Option<Vec<u8>>, BackupError> {
        let path = self.locate(name)?;
        let found = self.objects()?.get(&path).await;
        if self.is_guarded(name) {
            self.state.note_tag(&path, found.as_ref().ok().and_then(|it| it.meta.e_tag.clone()));
        }
        let object = match found {
            Err(object_store::Error::NotFound { .. }) => {
                // Of two restores at once, only one may make the first claim.
                if name == CLAIM_OBJECT {
                    self.state.note_absence(&path);
                }
                return Ok(None);
            }
            found => {
                found.map_err(BackupError::refused)?.bytes().await.map_err(BackupError::refused)?
            }
        };
        let damaged = || BackupError::damaged(name, "is cut or changed");
        let (check, rest) = object.split_first_chunk().ok_or_else(damaged)?;
        let (nonce, sealed) = rest.split_at_checked(ring::aead::NONCE_LEN).ok_or_else(damaged)?;
        let key = self.key.clone();
        let context = seal_context(name);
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
    async fn get_part(&self, name: &str, length: usize) -> Result<Vec<u8>, BackupError> {
        let mut part = self.get(name).await?;
        part.truncate(length);
        Some(part)
            .filter(|part| part.len() == length)
            .ok_or_else(|| BackupError::damaged(name, "is too short"))
    }

    /// Reads a file, several objects at once, and hands them to `take` in their order.
    pub(super) async fn read_file(
        &self,
        name: &str,
        length: u64,
        mut take: impl FnMut(&[u8]) -> Result<(), BackupError> + Send,
    ) -> Result<(), BackupError> {
        for parts in list_parts(name, length).chunks(FETCHED_OBJECTS_MAX) {
            let calls: Vec<_> =
                parts.iter().map(|(part, _, bytes)| self.get_part(part, *bytes)).collect();
            join_all(calls).await.into_iter().try_for_each(|part| take(&part?))?;
        }
        Ok(())
    }

    /// Writes the objects that hold a file's bytes from `from` up to `length`, and reads each one back.
    pub(super) async fn put_file(
        &self,
        name: &str,
        file: &Arc<File>,
        from: u64,
        length: u64,
    ) -> Result<(), BackupError> {
        self.state.undeleted.lock().remove(name);
        for (part, offset, bytes) in
            list_parts(name, length).into_iter().skip((from / PART_BYTES) as usize)
        {
            let file = Arc::clone(file);
            let mut plain = vec![0; bytes];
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
    pub(super) async fn read_manifest_or_spare(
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
        let found = self
            .objects()?
            .list_with_delimiter(Some(&self.locate(folder)?))
            .await
            .map_err(BackupError::refused)?;
        let paths =
            found.common_prefixes.iter().chain(found.objects.iter().map(|object| &object.location));
        Ok(paths.filter_map(|path| Some(path.filename()?.to_owned())).collect())
    }

    /// Returns whether a listed folder has objects. MinIO also lists one that has only deleted versions.
    pub(super) async fn has_objects(&self, name: &str) -> Result<bool, BackupError> {
        if self.folder.is_some() {
            return Ok(true);
        }
        let first = self.objects()?.list(Some(&self.locate(name)?)).try_next().await;
        Ok(first.map_err(BackupError::refused)?.is_some())
    }

    /// Deletes a folder, or notes why not. The backup is whole either way. Returns whether the folder is gone.
    pub(super) async fn discard_folder(&self, name: &str) -> bool {
        let deleted = self.delete_folder(name).await;
        match &deleted {
            Ok(()) => self.state.undeleted.lock().remove(name),
            Err(error) => self.state.undeleted.lock().insert(name.to_owned(), error.to_string()),
        };
        deleted.is_ok()
    }

    /// Deletes what earlier rounds could not, up to the first failure.
    pub(super) async fn retry_deletions(&self) {
        let names: Vec<_> = self.state.undeleted.lock().keys().cloned().collect();
        for name in names {
            if !self.discard_folder(&name).await {
                return;
            }
        }
    }

    /// Writes an object to a bucket, and deletes it. Else a key that may not delete would show only after a week.
    pub(super) async fn try_deletion(&self, node: &str) -> Result<(), BackupError> {
        if self.folder.is_none() {
            self.put(&format!("trial/{node}/object"), Vec::new()).await?;
            self.discard_folder(&format!("trial/{node}")).await;
        }
        Ok(())
    }

    /// Returns the warning for the operator while a deletion fails.
    pub(super) fn describe_undeleted(&self) -> Option<String> {
        self.state.undeleted.lock().values().next().map(|error| {
            format!(
                "the backup can't delete what expires, so erasures don't end. Let its key delete, or set AWS_DISABLE_BULK_DELETE=true ({error})"
            )
        })
    }

    async fn delete_folder(&self, name: &str) -> Result<(), BackupError> {
        // No list shows what a killed process has half written to a folder.
        if let Some(path) = self.folder.as_ref().map(|folder| folder.join(name)) {
            return run_blocking(move || remove_tree(&path)).await;
        }
        let paths =
            self.objects()?.list(Some(&self.locate(name)?)).map_ok(|object| object.location);
        self.objects()?
            .delete_stream(paths.boxed())
            .try_collect::<Vec<_>>()
            .await
            .map(drop)
            .map_err(BackupError::refused)
    }
}
