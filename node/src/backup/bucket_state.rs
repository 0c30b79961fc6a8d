//! The habits of a backup's place, as a store has found them. Providers differ in conditions, versions and deletions.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use object_store::path::Path as ObjectPath;
use object_store::{
    ObjectStore, ObjectStoreExt as _, PutMode, PutPayload, PutResult, UpdateVersion,
};
use parking_lot::Mutex;

use super::BackupError;

#[derive(Debug, Default)]
pub(super) struct BucketState {
    /// The tag that each manifest had when this node last read or wrote it.
    tags: Mutex<BTreeMap<ObjectPath, String>>,
    lacks_conditions: AtomicBool,
    pub(super) keeps_versions: AtomicBool,
    /// The folders that could not be deleted, each with the reason.
    pub(super) undeleted: Mutex<BTreeMap<String, String>>,
}

/// A provider that compresses an answer marks its tag as weak.
fn strip_weak_mark(tag: String) -> String {
    tag.strip_prefix("W/").map(str::to_owned).unwrap_or(tag)
}

impl BucketState {
    pub(super) fn note_tag(&self, path: &ObjectPath, tag: Option<String>) {
        match tag {
            Some(tag) => self.tags.lock().insert(path.clone(), strip_weak_mark(tag)),
            None => self.tags.lock().remove(path),
        };
    }

    pub(super) fn note_write(&self, written: &PutResult) {
        let has_version = written.version.as_ref().is_some_and(|version| version != "null");
        self.keeps_versions.store(has_version, Ordering::Relaxed);
    }

    /// Replaces a manifest, unless another node has done so since this one read it. A former leader's late write could
    /// forget a chain.
    pub(super) async fn replace_manifest(
        &self,
        objects: &dyn ObjectStore,
        path: &ObjectPath,
        object: PutPayload,
    ) -> Result<PutResult, BackupError> {
        let tag = self.tags.lock().remove(path);
        let tag = if self.lacks_conditions.load(Ordering::Relaxed) { None } else { tag };
        if let Some(tag) = &tag {
            let mode = PutMode::Update(UpdateVersion { e_tag: Some(tag.clone()), version: None });
            if let Ok(written) = objects.put_opts(path, object.clone(), mode.into()).await {
                self.note_tag(path, written.e_tag.clone());
                return Ok(written);
            }
            // Each provider refuses a condition that it lacks in its own way.
            let stored = objects.head(path).await.map_err(BackupError::refused)?.e_tag;
            if stored.map(strip_weak_mark).as_ref() != Some(tag) {
                return Err(BackupError::other(format!(
                    "another node has written {path}: try again"
                )));
            }
        }
        let written = objects.put(path, object).await.map_err(BackupError::refused)?;
        self.lacks_conditions.fetch_or(tag.is_some(), Ordering::Relaxed);
        self.note_tag(path, written.e_tag.clone());
        Ok(written)
    }
}

#[cfg(test)]
mod tests {
    use object_store::local::LocalFileSystem;
    use object_store::memory::InMemory;

    use super::*;

    #[tokio::test]
    async fn a_former_leader_does_not_replace_a_newer_manifest() {
        let bucket = InMemory::new();
        let path = ObjectPath::from("control/manifest");
        let [former, next] = [(); 2].map(|()| BucketState::default());
        former.replace_manifest(&bucket, &path, "first".into()).await.unwrap();
        next.replace_manifest(&bucket, &path, "newer".into()).await.unwrap();
        let refusal = former.replace_manifest(&bucket, &path, "late".into()).await.unwrap_err();
        assert!(refusal.to_string().contains("another node"), "{refusal}");
        assert_eq!(bucket.get(&path).await.unwrap().bytes().await.unwrap(), "newer");
    }

    #[tokio::test]
    async fn a_place_without_conditions_still_takes_each_manifest() {
        let folder = tempfile::tempdir().unwrap();
        let state = BucketState::default();
        let place = LocalFileSystem::new_with_prefix(folder.path()).unwrap();
        let path = ObjectPath::from("manifest");
        for text in ["first", "second", "third"] {
            state.replace_manifest(&place, &path, text.into()).await.unwrap();
            assert_eq!(place.get(&path).await.unwrap().bytes().await.unwrap(), text);
        }
    }
}
