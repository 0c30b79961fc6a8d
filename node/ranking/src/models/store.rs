//! The models on a node's disk, named by their hashes, and the model that the node serves.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read as _;
use std::path::Path;
use std::sync::Arc;

use bailiwick_core::hash::sha256_of;
use bailiwick_core::limits;
use bailiwick_proto::store::{ModelManifest, ModelOrigin};
use bailiwick_raft::store::StoreError;
use parking_lot::Mutex;

use super::{ModelFile, ServedModel};
use crate::blobs::{BlobId, BlobStore};

/// Locked while a model is read. A file and its parts need several times the model's memory, so nodes of one process
/// read in turn.
static READ_LOCK: Mutex<()> = Mutex::new(());

/// Models in memory: the served one, and the one before, so that a rollback takes effect at once.
#[derive(Default)]
struct LoadedModels {
    served: Option<Arc<ServedModel>>,
    previous: Option<Arc<ServedModel>>,
}

/// The models of a node.
pub struct ModelStore {
    blob_store: Arc<BlobStore>,
    card_store: Arc<BlobStore>,
    loaded: Mutex<LoadedModels>,
    /// The run of each file that `control` does not name yet, by hash.
    expected_files: Mutex<BTreeMap<Vec<u8>, Vec<u8>>>,
}

/// The blob of a model. A hash of the wrong length is an error.
pub fn model_blob_id(manifest: &ModelManifest) -> Result<BlobId, StoreError> {
    BlobId::from_parts(&manifest.sha256, manifest.length).ok_or_else(|| StoreError::Damaged {
        what: "a model's manifest".to_owned(),
        why: "its hash has not 32 bytes".to_owned(),
    })
}

impl ModelStore {
    /// Opens the models in a folder, and creates the folder if needed.
    pub fn open(path: &Path) -> Result<Self, StoreError> {
        Ok(Self {
            blob_store: Arc::new(BlobStore::open(path, "model")?),
            card_store: Arc::new(BlobStore::open(path, "card")?),
            loaded: Mutex::default(),
            expected_files: Mutex::default(),
        })
    }

    /// The model files.
    pub fn blob_store(&self) -> &Arc<BlobStore> {
        &self.blob_store
    }

    /// Stores a file under its hash, durably. Blocks on the disk.
    ///
    /// # Errors
    /// [`StoreError`]. It is [`StoreError::Damaged`] if the bytes do not match `sha256`.
    pub fn put(&self, sha256: &[u8], bytes: &[u8]) -> Result<(), StoreError> {
        let damaged = |why: String| {
            let what = self.blob_store.blob_path(sha256).display().to_string();
            StoreError::Damaged { what, why }
        };
        ModelFile::decode(bytes).map_err(|error| damaged(error.to_string()))?;
        let length = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        let content = BlobId::from_parts(sha256, length);
        let content = content.ok_or_else(|| damaged("its hash has not 32 bytes".to_owned()))?;
        let mut arrival = self.blob_store.open_writer(content)?;
        arrival.write(bytes)?;
        arrival.finish()
    }

    /// Reads a model. A file that does not match the manifest is removed, so that it is fetched again. `None` if
    /// there is no file. Blocks on the disk.
    pub fn read(&self, manifest: &ModelManifest) -> Result<Option<ModelFile>, StoreError> {
        let _turn = READ_LOCK.lock();
        let Some(bytes) = self.read_verified(manifest)? else { return Ok(None) };
        match ModelFile::decode(&bytes) {
            Ok(model) => Ok(Some(model)),
            Err(_) => self.remove_corrupt(manifest),
        }
    }

    /// Returns whether the whole file that the manifest names is on disk. Any other file in its place is removed.
    /// Blocks on the disk.
    pub fn has_model(&self, manifest: &ModelManifest) -> Result<bool, StoreError> {
        Ok(self.read_verified(manifest)?.is_some())
    }

    fn read_verified(&self, manifest: &ModelManifest) -> Result<Option<Vec<u8>>, StoreError> {
        let path = self.blob_store.blob_path(&manifest.sha256);
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(StoreError::io("read", &path)(error)),
        };
        let whole = u64::try_from(bytes.len()).is_ok_and(|length| length == manifest.length)
            && sha256_of(&bytes) == manifest.sha256.as_slice();
        if whole { Ok(Some(bytes)) } else { self.remove_corrupt(manifest) }
    }

    fn remove_corrupt<T>(&self, manifest: &ModelManifest) -> Result<Option<T>, StoreError> {
        let path = self.blob_store.blob_path(&manifest.sha256);
        tracing::error!(path = %path.display(), "a model's file is torn: fetched again");
        self.blob_store.remove(&manifest.sha256)?;
        Ok(None)
    }

    /// The cards of the models.
    pub fn card_store(&self) -> &Arc<BlobStore> {
        &self.card_store
    }

    /// Reads the origin of a model's file. `None` if the file is missing or torn. Blocks on the disk.
    pub fn read_origin(&self, sha256: &[u8]) -> Option<ModelOrigin> {
        let file = fs::File::open(self.blob_store.blob_path(sha256)).ok()?;
        let mut head = Vec::new();
        // The terms also stand in a row, so they are no longer than one.
        file.take(limits::VALUE_BYTES_MAX as u64).read_to_end(&mut head).ok()?;
        ModelFile::decode_origin(&head).ok()
    }

    /// Keeps a model or a card that is about to be written, while its run is under way.
    pub fn expect_file(&self, run: &[u8], sha256: &[u8]) {
        self.expected_files.lock().insert(sha256.to_vec(), run.to_vec());
    }

    /// Removes other models from disk and memory. `list_used` returns the models to keep, and the run under way. No
    /// new file is expected between its call and the removal. Blocks on the disk.
    pub fn remove_unused(
        &self,
        list_used: impl FnOnce() -> (Vec<ModelManifest>, Option<Vec<u8>>),
    ) -> Result<(), StoreError> {
        let mut expected = self.expected_files.lock();
        let (manifests, current_run) = list_used();
        expected.retain(|_, run| Some(&*run) == current_run.as_ref());
        let named = manifests.iter().flat_map(|manifest| [&manifest.sha256, &manifest.card_sha256]);
        let kept: Vec<&[u8]> = named.chain(expected.keys()).map(Vec::as_slice).collect();
        self.loaded.lock().previous.take_if(|model| !kept.contains(&model.sha256()));
        self.blob_store.retain_blobs(kept.iter().copied())?;
        self.card_store.retain_blobs(kept)
    }

    /// The hash of the served model.
    pub fn served_hash(&self) -> Option<Vec<u8>> {
        self.loaded.lock().served.as_ref().map(|model| model.sha256().to_vec())
    }

    pub fn served_model(&self) -> Option<Arc<ServedModel>> {
        self.loaded.lock().served.clone()
    }

    /// Serves another model, or none. The one before stays in memory for a rollback.
    pub fn set_served(&self, model: Option<Arc<ServedModel>>) {
        let mut loaded = self.loaded.lock();
        let was = std::mem::replace(&mut loaded.served, model);
        if was.is_some() {
            loaded.previous = was;
        }
    }

    /// The previous model, if it has this hash.
    pub fn previous_model(&self, sha256: &[u8]) -> Option<Arc<ServedModel>> {
        self.loaded.lock().previous.clone().filter(|model| model.sha256() == sha256)
    }
}
