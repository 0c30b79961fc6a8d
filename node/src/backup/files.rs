//! Mirrors the models and the decision logs. Their files only grow, so a length tells what is new.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bailiwick_core::ids::{NodeName, UnixMillis};
use bailiwick_node_users::decision_log::folder::{DECISIONS_DIR, LogExpiry, list_files, list_logs};
use bailiwick_proto::store::BackupManifest;

use super::store::PART_BYTES;
use super::{BackupError, BackupRound, BackupStore};

pub(super) const MODELS_DIR: &str = "models";
/// An object can't be appended to. A shorter last part is sent again in each round.
const RESENT_BYTES_MAX: u64 = 64 << 10;
/// A longer one waits until it has grown by this share, or for the next of these times.
const GROWTH_DIVISOR: u64 = 4;
const RESEND_INTERVAL_MS: i64 = 10 * 60 * 1000;

/// Returns whether a file's new bytes can wait, since they are few beside those that would be sent again.
fn can_wait(copied: u64, length: u64, copied_ms: i64, now: UnixMillis) -> bool {
    let resent = copied % PART_BYTES;
    resent > RESENT_BYTES_MAX
        && (copied..copied + resent / GROWTH_DIVISOR).contains(&length)
        && copied_ms / RESEND_INTERVAL_MS == now.0 / RESEND_INTERVAL_MS
}

/// Returns whether a name is that of a log, such as `eu-west-1.42`. File managers leave others in a shared folder.
fn is_log_name(name: &str) -> bool {
    let parts = name.rsplit_once('.');
    parts.is_some_and(|(node, id)| node.parse::<NodeName>().is_ok() && id.parse::<u64>().is_ok())
}

impl BackupStore {
    /// Without a `data_dir`, it only makes sure that there is a manifest.
    pub(super) async fn copy_models(
        &self,
        data_dir: Option<&PathBuf>,
        now: UnixMillis,
        round: BackupRound,
    ) -> Result<(), BackupError> {
        let Some(data_dir) = data_dir else { return self.open_mirror(MODELS_DIR).await.map(drop) };
        let mut files = list_files(&data_dir.join(MODELS_DIR)).map_err(BackupError::other)?;
        files.retain(|name, _| name.ends_with(".model") || name.ends_with(".card"));
        self.copy_folder(MODELS_DIR, files, now, round).await
    }

    pub(super) async fn copy_decisions(
        &self,
        data_dir: &Path,
        now: UnixMillis,
        round: BackupRound,
    ) -> Result<(), BackupError> {
        for (log, dir) in list_logs(&data_dir.join(DECISIONS_DIR)).map_err(BackupError::other)? {
            self.copy_folder(
                &format!("{DECISIONS_DIR}/{log}"),
                list_files(&dir).map_err(BackupError::other)?,
                now,
                round,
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
            // No manifest names the files whose deletion failed before a restart.
            for name in self.list(&folder).await? {
                if expiry.has_expired(&name) {
                    self.discard_folder(&format!("{folder}/{name}")).await;
                }
            }
        }
        Ok(())
    }

    pub(super) async fn list_decision_logs(&self) -> Result<Vec<String>, BackupError> {
        Ok(self
            .list(DECISIONS_DIR)
            .await?
            .iter()
            .filter(|log| is_log_name(log))
            .map(|log| format!("{DECISIONS_DIR}/{log}"))
            .collect())
    }

    /// Returns the length of each file of a decision log. A log that was never copied has none.
    pub(crate) async fn measure_decision_log(
        &self,
        log: &str,
    ) -> Result<BTreeMap<String, u64>, BackupError> {
        let folder = format!("{DECISIONS_DIR}/{log}");
        if self.list(&folder).await?.is_empty() {
            return Ok(BTreeMap::new());
        }
        Ok(self.get_manifest(&folder).await?.files.into_iter().collect())
    }

    pub(crate) async fn read_decision_file(
        &self,
        log: &str,
        name: &str,
        length: u64,
    ) -> Result<Vec<u8>, BackupError> {
        let mut bytes = Vec::new();
        let append = |part: &[u8]| {
            bytes.extend_from_slice(part);
            Ok(())
        };
        self.read_file(&format!("{DECISIONS_DIR}/{log}/{name}"), length, append).await?;
        Ok(bytes)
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
        round: BackupRound,
    ) -> Result<(), BackupError> {
        let mut mirrored = BackupManifest { at_ms: now.0, ..BackupManifest::default() };
        let known = self.open_mirror(folder).await?;
        // A new file continues the chain of an earlier one, whose end must not be missing then.
        let may_wait =
            round == BackupRound::Timed && files.keys().all(|name| known.files.contains_key(name));
        for (name, path) in files {
            // It may have expired meanwhile.
            let Ok((length, file)) =
                File::open(path).and_then(|file| Ok((file.metadata()?.len(), file)))
            else {
                continue;
            };
            let copied =
                if round == BackupRound::Full { None } else { known.files.get(&name).copied() };
            let length = copied
                .filter(|copied| may_wait && can_wait(*copied, length, known.at_ms, now))
                .unwrap_or(length);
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
                self.discard_folder(&format!("{folder}/{name}")).await;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_new_decisions_do_not_send_a_long_part_in_each_round() {
        let copied = PART_BYTES + (1 << 20);
        let now = UnixMillis(30_000);
        assert!(can_wait(copied, copied + 159, 0, now));
        assert!(!can_wait(copied, copied + 159, 0, now.plus_ms(RESEND_INTERVAL_MS)));
        assert!(!can_wait(copied, copied + (1 << 19), 0, now));
        assert!(!can_wait(PART_BYTES + 900, PART_BYTES + 901, 0, now));
    }

    #[test]
    fn the_leavings_of_file_managers_are_no_logs() {
        assert!(is_log_name("eu-west-1.8271"));
        for name in
            [".DS_Store", "@eaDir", "Thumbs.db", "._eu-west-1.8271", "eu-west-1.8271 (copy)"]
        {
            assert!(!is_log_name(name), "{name}");
        }
    }
}
