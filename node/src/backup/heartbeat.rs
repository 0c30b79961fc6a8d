//! Keeps an idle domain from calling its bucket for each group in each round, since a provider bills each call.
//!
//! A group whose log is completely in the backup skips its rounds. The node instead writes one heartbeat for all such
//! groups, which says that they had no further entry at that time. A restore reads it to tell how recent the backup is.
//! A missing heartbeat loses no data: the backup only looks older than it is.

use std::collections::BTreeMap;
use std::time::Duration;

use bailiwick_core::ids::{GroupId, UnixMillis};
use bailiwick_core::time::DAY_MS;
use bailiwick_node_cluster::replication::RaftGroup;
use bailiwick_proto::store::{BackupHeartbeat, BackupManifest};
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use super::{BackupError, BackupPlace, BackupStore, BackupWriter};
use crate::join::join_all;

/// The folder with one heartbeat for each node.
const HEARTBEATS_DIR: &str = "heartbeats";
/// An idle group still reads its manifest after this many rounds, to notice if it has vanished.
const SKIPPED_ROUNDS_MAX: u32 = 60;
/// The time that a group has to confirm that it is idle. A stopping node waits for it.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(1);

/// A group whose last round has left nothing to copy.
#[derive(Debug, Clone, Copy)]
pub(super) struct IdleGroup {
    claim_id: u64,
    last_index: u64,
    /// The end of the last rewrite before that round. The next one calls for a new chain.
    rewritten_at: Option<UnixMillis>,
    checked_at: UnixMillis,
    next_check_at: UnixMillis,
}

impl BackupWriter {
    /// A folder gets every round, because its calls cost nothing and notice at once when its disk is unmounted.
    pub(super) fn skips_idle_rounds(&self, group: &RaftGroup) -> bool {
        matches!(self.settings.place, BackupPlace::Bucket(..))
            && group.reader().log_version() >= LogVersion::BACKUP_HEARTBEATS
    }

    /// Lets a group skip its next rounds for as long as `manifest` covers its whole log.
    pub(super) fn note_if_idle(
        &self,
        group: &RaftGroup,
        manifest: &BackupManifest,
        rewritten_at: Option<UnixMillis>,
    ) {
        if !self.skips_idle_rounds(group) {
            return;
        }
        let Some(chain) = manifest.chains.last() else { return };

        let checked_at = self.now();
        let pause = self.settings.interval * SKIPPED_ROUNDS_MAX;
        let mut next_check_at = checked_at.plus_ms(pause.as_millis() as i64);
        // Erasures wait for the oldest chain to expire, which it does when the second one is old enough.
        if let Some(second) = manifest.chains.get(1) {
            let kept_ms = i64::from(self.settings.kept_days) * DAY_MS;
            next_check_at = next_check_at.min(UnixMillis(second.began_ms + kept_ms));
        }

        let idle = IdleGroup {
            claim_id: manifest.claim_id,
            last_index: chain.last_index,
            rewritten_at,
            checked_at,
            next_check_at,
        };
        self.idle_groups.lock().insert(group.id().clone(), idle);
    }

    /// Returns the group's last round, if another one would find nothing to do.
    pub(super) fn find_idle(&self, group: &RaftGroup) -> Option<IdleGroup> {
        let idle = *self.idle_groups.lock().get(group.id())?;
        let is_unchanged = group.reader().applied_state().applied_index() == idle.last_index
            && self.parts.machine.upkeep.last_rewrite() == idle.rewritten_at;
        let is_recent = (idle.checked_at..idle.next_check_at).contains(&self.now());

        (is_unchanged && is_recent).then_some(idle)
    }

    /// Asks the group's quorum whether it is idle, since this replica may lag. Otherwise its rounds resume.
    async fn confirm_idle(&self, group: &RaftGroup, claim_id: u64) -> Option<(GroupId, u64)> {
        self.find_idle(group)?;
        let barrier = group.read_barrier(BARRIER_TIMEOUT).await;

        match self.find_idle(group) {
            Some(idle) if barrier.is_ok() && idle.claim_id == claim_id => {
                Some((group.id().clone(), idle.last_index))
            }
            _ => {
                self.idle_groups.lock().remove(group.id());
                None
            }
        }
    }

    /// Records in the backup that the idle groups are still complete.
    pub(super) async fn write_heartbeat(&self, claim_id: u64) -> Result<(), BackupError> {
        let now = self.now();
        let groups: Vec<_> = self.parts.groups.iter_served().collect();
        let checks = groups.iter().map(|group| self.confirm_idle(group, claim_id));
        let idle: BTreeMap<_, _> = join_all(checks).await.into_iter().flatten().collect();

        // Only a group's writer vouches for it, so that the recovery point rests on the same clock as the manifest.
        let mut heartbeat =
            BackupHeartbeat { at_ms: now.0, claim_id, ..BackupHeartbeat::default() };
        for group in groups.iter().filter(|group| self.is_writer_of(group)) {
            if let Some(&last_index) = idle.get(group.id()) {
                heartbeat.last_indexes.insert(group.id().to_string(), last_index);
            }
        }
        if !heartbeat.last_indexes.is_empty() {
            let name = format!("{HEARTBEATS_DIR}/{}", self.parts.context.identity.name);
            self.store.put(&name, heartbeat.encode_to_vec()).await?;
        }

        for (group, state) in self.parts.machine.upkeep.backups.lock().iter_mut() {
            if idle.contains_key(group) {
                state.written_at = state.written_at.max(Some(now));
            }
        }
        Ok(())
    }
}

/// Returns whether a heartbeat speaks of exactly the log that `manifest` names.
fn confirms_manifest(
    heartbeat: &BackupHeartbeat,
    group: &GroupId,
    manifest: &BackupManifest,
) -> bool {
    let Some(chain) = manifest.chains.last() else { return false };
    heartbeat.claim_id == manifest.claim_id
        && heartbeat.last_indexes.get(&group.to_string()) == Some(&chain.last_index)
}

impl BackupStore {
    /// Returns the latest time at which a group had no entry beyond those of `manifest`.
    pub(super) async fn read_recovery_time(
        &self,
        group: &GroupId,
        manifest: &BackupManifest,
    ) -> Result<UnixMillis, BackupError> {
        let mut at_ms = manifest.at_ms;

        for node in self.list(HEARTBEATS_DIR).await? {
            let bytes = match self.get(&format!("{HEARTBEATS_DIR}/{node}")).await {
                Ok(bytes) => bytes,
                Err(BackupError::Damaged { .. } | BackupError::WrongKey(_)) => continue,
                Err(error) => return Err(error),
            };
            if let Ok(heartbeat) = BackupHeartbeat::decode(&bytes[..])
                && confirms_manifest(&heartbeat, group, manifest)
            {
                at_ms = at_ms.max(heartbeat.at_ms);
            }
        }

        Ok(UnixMillis(at_ms))
    }

    /// Returns the last time at which a node of the domain has written the backup, if any has.
    pub(super) async fn read_last_write(&self) -> Result<Option<UnixMillis>, BackupError> {
        let control = GroupId::Control;
        match self.read_manifest_or_spare(&control.to_string()).await? {
            Some(manifest) => Ok(Some(self.read_recovery_time(&control, &manifest).await?)),
            None => Ok(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_proto::store::BackupChain;

    use super::*;

    #[test]
    fn a_heartbeat_confirms_no_older_manifest_and_none_of_another_writer() {
        let group = GroupId::Control;
        let heartbeat = BackupHeartbeat {
            at_ms: 1,
            claim_id: 7,
            last_indexes: [(group.to_string(), 40)].into(),
        };
        let manifest = |claim_id, last_index| BackupManifest {
            claim_id,
            chains: vec![BackupChain { last_index, ..BackupChain::default() }],
            ..BackupManifest::default()
        };

        assert!(confirms_manifest(&heartbeat, &group, &manifest(7, 40)));
        assert!(!confirms_manifest(&heartbeat, &group, &manifest(7, 39)));
        assert!(!confirms_manifest(&heartbeat, &group, &manifest(8, 40)));
        assert!(!confirms_manifest(&heartbeat, &"users-eu-0".parse().unwrap(), &manifest(7, 40)));
    }
}
