//! Tells the operator up to which time a restore has brought back users' privacy choices. Later ones must be sent again.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use bailiwick_base::durable::{self, FileAccess};
use bailiwick_core::ids::{DomainId, GroupId, UnixMillis};
use bailiwick_ledger::Ledger;
use bailiwick_proto::store::BackupManifest;

use super::reader::format_time;

/// A folder of the data directory. For each group, it has the time that the restore has reached.
pub(super) const MARKS_DIR: &str = "restored-until";

/// Reads the time that the restore of this node has reached. After skipped damage, the backup claims a later one.
pub(super) fn read_mark(data_dir: &Path, group: &GroupId) -> Option<UnixMillis> {
    let text = fs::read_to_string(data_dir.join(MARKS_DIR).join(group.to_string())).ok()?;
    text.parse().ok().map(UnixMillis)
}

/// The reach of one group's restored log.
#[derive(Clone, Copy)]
pub(super) struct GroupReach {
    /// The time before which nothing is missing.
    whole_until: UnixMillis,
    /// The end of the log. It is later if a restored node has continued the backup.
    end: UnixMillis,
}

impl GroupReach {
    /// Nobody knows whether the choices that an earlier restore lost were sent again, so its mark still counts.
    pub(super) fn new(manifest: &BackupManifest, end: UnixMillis) -> Self {
        let marks = manifest.chains.iter().filter_map(|chain| chain.restored_until_ms);
        Self { whole_until: UnixMillis(marks.fold(end.0, i64::min)), end }
    }
}

/// The times up to which the restored logs are whole.
#[derive(Default)]
pub(super) struct RecoveryPoint {
    /// `control` is missing if the ledger comes from other domains.
    groups: BTreeMap<GroupId, GroupReach>,
}

impl RecoveryPoint {
    pub(super) fn note_group(&mut self, group: &GroupId, reach: GroupReach) {
        self.groups.insert(group.clone(), reach);
    }

    pub(super) fn save_marks(&self, data_dir: &Path) -> io::Result<()> {
        let dir = data_dir.join(MARKS_DIR);
        durable::create_private_dir(&dir)?;

        for (group, reach) in &self.groups {
            let path = dir.join(group.to_string());
            durable::replace_file(&path, FileAccess::Private, reach.end.0.to_string().as_bytes())?;
        }
        Ok(())
    }

    /// Returns the lines that tell the operator what to repeat.
    pub(super) fn describe(&self, domain: &DomainId, ledger: &Ledger) -> Vec<String> {
        self.describe_users(domain).into_iter().chain(self.describe_ledger(ledger)).collect()
    }

    fn describe_users(&self, domain: &DomainId) -> Option<String> {
        let shards = self.groups.iter().filter(|(group, _)| group.pinned_to().is_some());
        let whole_until = shards.clone().map(|(_, reach)| reach.whole_until).min()?;
        let end = shards.map(|(_, reach)| reach.end).min()?;

        let mut line = format!(
            "In {domain}, erasures, withdrawals and blocks are back up to {}. Send the later ones again.",
            format_time(whole_until)
        );
        if whole_until < end {
            line += &format!(
                " An earlier restore ended there. What the domain took between that restore and {} is back too.",
                format_time(end)
            );
        }
        Some(line)
    }

    fn describe_ledger(&self, ledger: &Ledger) -> Option<String> {
        let reach = self.groups.get(&GroupId::Control)?;

        let keys: Vec<_> = ledger
            .domains()
            .keys()
            .flat_map(|domain| ledger.list_server_keys(domain))
            .filter(|key| !key.is_revoked)
            .map(|key| format!("{} of {}", key.name, key.domain))
            .collect();
        let keys = if keys.is_empty() { "none".to_owned() } else { keys.join(", ") };

        Some(format!(
            "Revocations, suspensions and policies are back up to {}. Repeat the later ones. API keys in force: {keys}.",
            format_time(reach.whole_until)
        ))
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_proto::store::BackupChain;

    use super::*;

    #[test]
    fn a_second_restore_names_the_mark_of_the_first() {
        let domain = "eu".parse().unwrap();
        let group = "users-eu-0".parse().unwrap();
        let data_dir = tempfile::tempdir().unwrap();
        let restore = |manifest: &BackupManifest, end_ms| {
            let mut point = RecoveryPoint::default();
            point.note_group(&group, GroupReach::new(manifest, UnixMillis(end_ms)));
            point.save_marks(data_dir.path()).unwrap();
            point.describe_users(&domain).unwrap()
        };
        let mut manifest = BackupManifest::default();
        let first = restore(&manifest, 10_000);
        assert!(first.ends_with("00:00:10Z. Send the later ones again."), "{first}");

        let restored_until_ms = read_mark(data_dir.path(), &group).map(|mark| mark.0);
        manifest.chains.push(BackupChain { restored_until_ms, ..BackupChain::default() });
        let second = restore(&manifest, 50_000);
        assert!(second.starts_with(&first) && second.contains("00:00:50Z is back too"), "{second}");
    }
}
