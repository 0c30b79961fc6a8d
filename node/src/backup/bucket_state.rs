//! The habits of a backup's place, as a store has found them. Providers differ in conditions, versions and deletions.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use object_store::path::Path as ObjectPath;
use object_store::{
    ObjectStore, ObjectStoreExt as _, PutMode, PutPayload, PutResult, UpdateVersion,
};
use parking_lot::Mutex;

use super::BackupError;

/// A write goes without its condition after this many refusals in a row, between which the bucket has answered.
const CONDITION_ATTEMPTS: usize = 3;
/// Conditions are tried again after this time.
const RETRIAL_PAUSE: Duration = Duration::from_secs(3600);

#[derive(Debug, Default)]
pub(super) struct BucketState {
    /// The tag that each manifest had when this node last read or wrote it. `None` if it was absent.
    tags: Mutex<BTreeMap<ObjectPath, Option<String>>>,
    conditions_refused_at: Mutex<Option<Instant>>,
    pub(super) keeps_versions: AtomicBool,
    /// The folders that could not be deleted, each with the reason.
    pub(super) undeleted: Mutex<BTreeMap<String, String>>,
}

/// A provider that compresses an answer marks its tag as weak.
fn strip_weak_mark(tag: String) -> String {
    tag.strip_prefix("W/").map(str::to_owned).unwrap_or(tag)
}

async fn read_tag(
    objects: &dyn ObjectStore,
    path: &ObjectPath,
) -> Result<Option<String>, BackupError> {
    match objects.head(path).await {
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        found => Ok(found.map_err(BackupError::refused)?.e_tag.map(strip_weak_mark)),
    }
}

impl BucketState {
    pub(super) fn note_tag(&self, path: &ObjectPath, tag: Option<String>) {
        match tag {
            Some(tag) => self.tags.lock().insert(path.clone(), Some(strip_weak_mark(tag))),
            None => self.tags.lock().remove(path),
        };
    }

    pub(super) fn note_absence(&self, path: &ObjectPath) {
        self.tags.lock().insert(path.clone(), None);
    }

    pub(super) fn note_write(&self, written: &PutResult) {
        let has_version = written.version.as_ref().is_some_and(|version| version != "null");
        self.keeps_versions.store(has_version, Ordering::Relaxed);
    }

    pub(super) fn lacks_conditions(&self) -> bool {
        self.conditions_refused_at.lock().is_some()
    }

    /// Replaces a manifest or the claim, unless another node has done so since this one read it. A former leader's late
    /// write could forget a chain.
    pub(super) async fn replace_manifest(
        &self,
        objects: &dyn ObjectStore,
        path: &ObjectPath,
        object: PutPayload,
    ) -> Result<PutResult, BackupError> {
        let known = self.tags.lock().remove(path);
        let refused_at = *self.conditions_refused_at.lock();
        let known = known.filter(|_| refused_at.is_none_or(|at| at.elapsed() > RETRIAL_PAUSE));
        if let Some(tag) = &known {
            let mode = match tag.clone() {
                None => PutMode::Create,
                e_tag => PutMode::Update(UpdateVersion { e_tag, version: None }),
            };
            // Each provider refuses a condition that it lacks in its own way. Only the repetition tells that from an outage.
            for _ in 0..CONDITION_ATTEMPTS {
                if let Ok(written) =
                    objects.put_opts(path, object.clone(), mode.clone().into()).await
                {
                    *self.conditions_refused_at.lock() = None;
                    self.note_tag(path, written.e_tag.clone());
                    return Ok(written);
                }
                if read_tag(objects, path).await? != *tag {
                    return Err(BackupError::other(format!(
                        "another node has written {path}: try again"
                    )));
                }
            }
        }
        let written = objects.put(path, object).await.map_err(BackupError::refused)?;
        if known.is_some() {
            tracing::warn!(
                "the backup's bucket refuses conditional writes, so they are off for an hour"
            );
            *self.conditions_refused_at.lock() = Some(Instant::now());
        }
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
        assert!(state.lacks_conditions());
    }

    #[tokio::test]
    async fn of_two_first_claims_one_is_refused() {
        let bucket = InMemory::new();
        let path = ObjectPath::from("writer/claim");
        let [first, second] = [(); 2].map(|()| BucketState::default());
        first.note_absence(&path);
        second.note_absence(&path);
        first.replace_manifest(&bucket, &path, "first".into()).await.unwrap();
        second.replace_manifest(&bucket, &path, "second".into()).await.unwrap_err();
        assert!(!second.lacks_conditions());
        assert_eq!(bucket.get(&path).await.unwrap().bytes().await.unwrap(), "first");
    }
}
