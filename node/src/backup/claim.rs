//! The claim that gives a backup one writer.
//!
//! The backup and each data directory hold the id of a claim, and a node writes only while both are equal. The nodes of a
//! domain share the id. A copied directory and a restore have a new one.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use bailiwick_base::durable::{self, FileAccess};
use bailiwick_core::ids::{GroupId, UnixMillis};
use bailiwick_proto::store::{BackupClaim, LocalClaim};
use prost::Message as _;

use super::reader::format_time;
use super::{BackupError, BackupRound, BackupStore, BackupWriter};

/// A file of the data directory.
const CLAIM_FILE: &str = "backup-claim";
/// The claim in force. A backup without this object has the claim 0.
pub(super) const CLAIM_OBJECT: &str = "writer/claim";
/// The last sign of life of a writer that a restore has replaced.
const PROTEST_OBJECT: &str = "writer/protest";
/// A protest counts for this many rounds.
const PROTEST_ROUNDS: u32 = 4;

/// Returns the time at which a directory was made. A rename keeps it, and a copy does not.
fn read_birth_ns(dir: &Path) -> Option<u64> {
    let born = fs::metadata(dir).ok()?.created().ok()?;
    u64::try_from(born.duration_since(UNIX_EPOCH).ok()?.as_nanos()).ok()
}

fn read_local(data_dir: &Path) -> Result<Option<LocalClaim>, BackupError> {
    let path = data_dir.join(CLAIM_FILE);
    match fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(BackupError::io("read", &path)(error)),
        Ok(bytes) => {
            LocalClaim::decode(&bytes[..]).map(Some).map_err(BackupError::io("decode", &path))
        }
    }
}

pub(super) fn write_local(data_dir: &Path, claim: LocalClaim) -> Result<(), BackupError> {
    let bytes = LocalClaim { dir_birth_ns: read_birth_ns(data_dir), ..claim }.encode_to_vec();
    let path = data_dir.join(CLAIM_FILE);
    durable::replace_file(&path, FileAccess::Private, &bytes)
        .map_err(BackupError::io("write", &path))
}

/// Returns whether a data directory is a copy that has not noted this yet.
pub fn is_new_copy(data_dir: &Path) -> bool {
    let stored = read_local(data_dir).ok().flatten().and_then(|claim| claim.dir_birth_ns);
    stored.zip(read_birth_ns(data_dir)).is_some_and(|(stored, own)| stored != own)
}

/// Keeps a copied data directory from writing to the backup of its original.
///
/// # Errors
/// [`BackupError`] if the directory can't be written.
pub fn mark_as_copy(data_dir: &Path) -> Result<(), BackupError> {
    let is_trial = is_trial(data_dir);
    let claim = LocalClaim { id: rand::random(), is_trial, is_copy: true, ..Default::default() };
    write_local(data_dir, claim)
}

/// Returns `trial` or `copy` if a data directory is not that of the real cluster.
pub fn find_copy_kind(data_dir: &Path) -> Option<&'static str> {
    let claim = read_local(data_dir).ok()??;
    if claim.is_trial {
        return Some("trial");
    }
    (claim.is_copy || is_new_copy(data_dir)).then_some("copy")
}

/// Notes that a copy without a backup has the real data, as after a move to another disk.
pub(crate) fn mark_as_original(data_dir: &Path, id: u64) -> Result<(), BackupError> {
    write_local(data_dir, LocalClaim { id, ..LocalClaim::default() })
}

/// Returns whether `serve --restore --trial` has filled a data directory.
pub fn is_trial(data_dir: &Path) -> bool {
    matches!(read_local(data_dir), Ok(Some(LocalClaim { is_trial: true, .. })))
}

impl BackupStore {
    pub(super) async fn read_claim(&self, name: &str) -> Result<BackupClaim, BackupError> {
        let bytes = self.find(name).await?.unwrap_or_default();
        BackupClaim::decode(&bytes[..]).map_err(|_| BackupError::damaged(name, "is no claim"))
    }

    /// Returns the warning for the new writer while the former one lives.
    pub(super) async fn find_conflict(
        &self,
        claim: &BackupClaim,
        now: UnixMillis,
        interval: Duration,
    ) -> Result<Option<String>, BackupError> {
        if claim.former_id.is_none() {
            return Ok(None);
        }
        let protest = self.read_claim(PROTEST_OBJECT).await?;
        let is_recent =
            Duration::from_millis(now.0.abs_diff(protest.at_ms)) < interval * PROTEST_ROUNDS;
        Ok((is_recent && Some(protest.id) == claim.former_id)
            .then(|| describe_conflict(claim, &protest)))
    }
}

fn describe_conflict(claim: &BackupClaim, former: &BackupClaim) -> String {
    format!(
        "the backup has two writers: a restore has given it to {} at {}, and {} still runs. \
         Run `bailiwick backup take-over` for the one that has the real data",
        claim.holder,
        format_time(UnixMillis(claim.at_ms)),
        former.holder
    )
}

impl BackupWriter {
    fn data_dir(&self) -> &Path {
        &self.parts.machine.config.data_dir
    }

    fn build_claim(&self, id: u64, former_id: Option<u64>) -> BackupClaim {
        let config = &self.parts.machine.config;
        let address = config.advertise_edge.as_ref().map(|address| format!("{address}, "));
        let holder = format!(
            "{} ({}{})",
            self.parts.context.identity.name,
            address.unwrap_or_default(),
            config.data_dir.display()
        );
        BackupClaim { id, at_ms: self.now().0, holder, former_id }
    }

    /// Returns this node's claim. A node without one joins the claim in force.
    fn open_local_claim(&self, in_force: &BackupClaim) -> Result<LocalClaim, BackupError> {
        let _turn = self.claim_file.lock();
        if is_new_copy(self.data_dir()) {
            mark_as_copy(self.data_dir())?;
        }
        if let Some(own) = read_local(self.data_dir())? {
            return Ok(own);
        }
        let own = LocalClaim { id: in_force.id, ..LocalClaim::default() };
        write_local(self.data_dir(), own).map(|()| own)
    }

    async fn assert_claim(
        &self,
        id: u64,
        former_id: Option<u64>,
    ) -> Result<BackupClaim, BackupError> {
        let claim = self.build_claim(id, former_id);
        let Err(error) = self.store.put(CLAIM_OBJECT, claim.encode_to_vec()).await else {
            return Ok(claim);
        };

        // Another round or node of this domain may have been faster.
        let in_force = self.store.read_claim(CLAIM_OBJECT).await?;
        if in_force.id == id { Ok(in_force) } else { Err(error) }
    }

    /// Describes the backup's writer if that is another one. The second result tells whether it has just written.
    pub(crate) async fn find_rival(&self) -> Result<Option<(String, bool)>, BackupError> {
        let claim = self.store.read_claim(CLAIM_OBJECT).await?;
        if self.open_local_claim(&claim)?.id == claim.id {
            return Ok(None);
        }
        let last_write = self.store.read_last_write().await?;
        let written_ms = last_write.map_or(0, |at| at.0).max(claim.at_ms);
        if written_ms == 0 {
            return Ok(None);
        }
        let silence = Duration::from_millis(self.now().0.abs_diff(written_ms));
        let holder = if claim.holder.is_empty() { "the original" } else { &claim.holder };
        let text = format!("{holder}, which last wrote at {}", format_time(UnixMillis(written_ms)));
        Ok(Some((text, silence < self.settings.interval * PROTEST_ROUNDS)))
    }

    fn store_claim(&self, own: LocalClaim) -> Result<(), BackupError> {
        let _turn = self.claim_file.lock();
        write_local(self.data_dir(), LocalClaim { takes_over: false, ..own })
    }

    /// Asserts the claim of a restore before the first round. A node that joins meanwhile would adopt the former claim.
    pub(super) async fn claim_after_restore(&self) {
        if matches!(read_local(self.data_dir()), Ok(Some(LocalClaim { takes_over: true, .. }))) {
            // The first round tries again, and reports a failure.
            let _ = self.require_claim(BackupRound::Timed).await;
        }
    }

    /// Returns the claim under which this node may write.
    ///
    /// # Errors
    /// [`BackupError::NotWriter`] if the backup is another's.
    pub(super) async fn require_claim(
        &self,
        round: BackupRound,
    ) -> Result<BackupClaim, BackupError> {
        let claim = match self.store.read_claim(CLAIM_OBJECT).await {
            Err(error @ BackupError::Damaged { .. }) => {
                return Err(BackupError::other(format!(
                    "{error}: run `bailiwick backup take-over`"
                )));
            }
            claim => claim?,
        };
        let own = self.open_local_claim(&claim)?;
        if own.id == claim.id {
            if own.takes_over {
                self.store_claim(own)?;
            }
            return Ok(claim);
        }
        if own.takes_over {
            let claim = self.assert_claim(own.id, Some(claim.id)).await?;
            self.store_claim(own)?;
            return Ok(claim);
        }
        if claim.former_id == Some(own.id) {
            let protest = self.build_claim(own.id, None);
            self.store.put(PROTEST_OBJECT, protest.encode_to_vec()).await?;
            return Err(BackupError::NotWriter(describe_conflict(&claim, &protest)));
        }
        let folders = self.store.list("").await?;
        if claim.at_ms == 0 && folders.iter().all(|name| name.parse::<GroupId>().is_err()) {
            // This fails for a backup that has only vanished.
            self.open_manifest(&GroupId::Control, round).await?;
            return self.assert_claim(own.id, None).await;
        }
        let holder = if claim.holder.is_empty() { "the original" } else { &claim.holder };
        Err(BackupError::NotWriter(format!(
            "this data directory is a copy, or was replaced, so the backup in {} stays with {holder}. \
             Name another place, or run `bailiwick backup take-over` if this one has the real data",
            self.settings.place
        )))
    }

    /// Makes this node a writer under the claim `id`, whoever was the writer before.
    pub(crate) async fn take_over(&self, id: u64) -> Result<(), BackupError> {
        if is_trial(self.data_dir()) {
            return Err(BackupError::other(
                "a trial takes no backup over: restore again, without --trial",
            ));
        }
        let cluster_id = self.parts.control.view().cluster_id;
        let control = self.store.read_manifest_or_spare(&GroupId::Control.to_string()).await?;
        if control.is_some_and(|manifest| manifest.cluster_id != cluster_id) {
            return Err(BackupError::other_cluster());
        }
        self.assert_claim(id, None).await?;
        self.store_claim(LocalClaim { id, ..LocalClaim::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renamed_directory_keeps_its_claim_and_a_copy_gets_another() {
        let root = tempfile::tempdir().unwrap();
        let [first, renamed, copy] = ["a", "b", "c"].map(|name| root.path().join(name));
        fs::create_dir(&first).unwrap();
        write_local(&first, LocalClaim { id: 7, takes_over: true, ..Default::default() }).unwrap();
        fs::rename(&first, &renamed).unwrap();
        assert!(!is_new_copy(&renamed));

        let mut copied = read_local(&renamed).unwrap().unwrap();
        let Some(birth_ns) = copied.dir_birth_ns else { return };
        // The clock of a file system may not have moved yet.
        copied.dir_birth_ns = Some(birth_ns - 1);
        fs::create_dir(&copy).unwrap();
        fs::write(copy.join(CLAIM_FILE), copied.encode_to_vec()).unwrap();
        assert!(is_new_copy(&copy));
        mark_as_copy(&copy).unwrap();
        let marked = read_local(&copy).unwrap().unwrap();
        assert!(marked.id != 7 && !marked.takes_over && !is_new_copy(&copy));
        assert_eq!([&renamed, &copy].map(|dir| find_copy_kind(dir)), [None, Some("copy")]);
        mark_as_original(&copy, 8).unwrap();
        assert_eq!(find_copy_kind(&copy), None);
    }
}
