//! Opens and tries the folder or the bucket of a backup. That needs no key of the domain.

use std::path::PathBuf;
use std::sync::Arc;

use bailiwick_core::ids::{DomainId, GroupId};
use object_store::local::LocalFileSystem;
use object_store::path::Path as ObjectPath;
use object_store::{ObjectStore, ObjectStoreExt as _, PutPayload};

use super::{BackupError, BackupPlace, s3};

pub(super) struct OpenedPlace {
    pub(super) objects: Arc<dyn ObjectStore>,
    /// The path of the domain's objects.
    pub(super) root: String,
    pub(super) folder: Option<PathBuf>,
}

impl BackupPlace {
    pub(super) fn open_objects(&self, domain: &DomainId) -> Result<OpenedPlace, BackupError> {
        Ok(match self {
            Self::Folder(path) => {
                let folder = std::path::absolute(path).map_err(BackupError::refused)?;
                let folder = folder.canonicalize().unwrap_or(folder).join(domain.as_str());
                let root = ObjectPath::from_absolute_path(&folder).map_err(BackupError::refused)?;
                OpenedPlace {
                    objects: Arc::new(LocalFileSystem::new().with_fsync(true)),
                    root: root.to_string(),
                    folder: Some(folder),
                }
            }
            Self::Bucket(bucket, prefix) => OpenedPlace {
                objects: Arc::new(s3::open_bucket(bucket)?),
                root: format!("{prefix}/{domain}"),
                folder: None,
            },
        })
    }

    /// Returns whether some cluster has backed up a domain of this name here.
    ///
    /// # Errors
    /// [`BackupError::Refused`], here and below.
    pub async fn has_backup(&self, domain: &DomainId) -> Result<bool, BackupError> {
        let OpenedPlace { objects, root, .. } = self.open_objects(domain)?;
        let control = ObjectPath::parse(format!("{root}/{}", GroupId::Control))
            .map_err(BackupError::refused)?;
        let found = objects.list_with_delimiter(Some(&control)).await;
        Ok(!found.map_err(BackupError::refused)?.objects.is_empty())
    }

    /// Writes an object, and deletes it.
    pub async fn try_writing(&self, domain: &DomainId) -> Result<(), BackupError> {
        let OpenedPlace { objects, root, .. } = self.open_objects(domain)?;
        let path =
            ObjectPath::parse(format!("{root}/first-trial")).map_err(BackupError::refused)?;
        objects
            .put(&path, PutPayload::from_static(b"trial"))
            .await
            .map_err(BackupError::refused)?;
        objects.delete(&path).await.map_err(BackupError::refused)
    }
}
