//! Mirrors the models and the decision logs. Their files only grow, so a length tells what is new.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::store::BackupManifest;

use super::{BackupError, BackupStore};
use crate::decision_log::folder::{DECISIONS_DIR, LogExpiry, list_files, list_logs};

pub(super) const MODELS_DIR: &str = "models";

impl BackupStore {
    /// Without a `data_dir`, it only makes sure that there is a manifest.
    pub(super) async fn copy_models(
        &self,
        data_dir: Option<&PathBuf>,
        now: UnixMillis,
        is_full: bool,
    ) -> Result<(), BackupError> {
        let Some(data_dir) = data_dir else { return self.open_mirror(MODELS_DIR).await.map(drop) };
        let mut files = list_files(&data_dir.join(MODELS_DIR)).map_err(BackupError::other)?;
        files.retain(|name, _| name.ends_with(".model") || name.ends_with(".card"));
        self.copy_folder(MODELS_DIR, files, now, is_full).await
    }

    pub(super) async fn copy_decisions(
        &self,
        data_dir: &Path,
        now: UnixMillis,
        is_full: bool,
    ) -> Result<(), BackupError> {
        for (log, dir) in list_logs(&data_dir.join(DECISIONS_DIR)).map_err(BackupError::other)? {
            self.copy_folder(
                &format!("{DECISIONS_DIR}/{log}"),
                list_files(&dir).map_err(BackupError::other)?,
                now,
                is_full,
            )
            .await?;
        }
        Ok(())
    }

    /// Deletes the expired files of all logs, also of nodes that are gone.
    pub(super) async fn expire_decisions(&self, expiry: LogExpiry) -> Result<(), BackupError> {
        for folder in self.list_decision_logs().await? {
            let known = self.get_manifest(&folder).await?;
            let mut kept = known.clone();
            kept.files.retain(|name, _| !expiry.has_expired(name));
            self.replace_files(&folder, &known, &kept).await?;
        }
        Ok(())
    }

    pub(super) async fn list_decision_logs(&self) -> Result<Vec<String>, BackupError> {
        Ok(self
            .list(DECISIONS_DIR)
            .await?
            .iter()
            .map(|log| format!("{DECISIONS_DIR}/{log}"))
            .collect())
    }

    /// Reads the manifest of a folder, or writes an empty one. The node still has the files that a lost one named.
    async fn open_mirror(&self, folder: &str) -> Result<BackupManifest, BackupError> {
        match self.find_manifest(folder).await {
            Ok(None) | Err(BackupError::Damaged { .. }) => self
                .put_manifest(folder, &BackupManifest::default())
                .await
                .map(|()| BackupManifest::default()),
            found => found.map(Option::unwrap_or_default),
        }
    }

    async fn copy_folder(
        &self,
        folder: &str,
        files: BTreeMap<String, PathBuf>,
        now: UnixMillis,
        is_full: bool,
    ) -> Result<(), BackupError> {
        let mut mirrored = BackupManifest { at_ms: now.0, ..BackupManifest::default() };
        let known = self.open_mirror(folder).await?;
        for (name, path) in files {
            // It may have expired meanwhile.
            let Ok((length, file)) =
                File::open(path).and_then(|file| Ok((file.metadata()?.len(), file)))
            else {
                continue;
            };
            let copied = known.files.get(&name).copied().filter(|_| !is_full);
            if copied != Some(length) {
                self.put_file(
                    &format!("{folder}/{name}"),
                    &Arc::new(file),
                    copied.unwrap_or(0).min(length),
                    length,
                )
                .await?;
            }
            mirrored.files.insert(name, length);
        }
        self.replace_files(folder, &known, &mirrored).await
    }

    async fn replace_files(
        &self,
        folder: &str,
        old: &BackupManifest,
        new: &BackupManifest,
    ) -> Result<(), BackupError> {
        if old.files != new.files {
            self.put_manifest(folder, new).await?;
        }
        for name in old.files.keys() {
            if !new.files.contains_key(name) {
                self.delete_folder(&format!("{folder}/{name}")).await?;
            }
        }
        Ok(())
    }
}
