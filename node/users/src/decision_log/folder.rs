//! The folder of the decision log: the names of its files, whose they are, and when they expire.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use bailiwick_base::durable::{self, FileAccess};
use bailiwick_core::ids::{NodeName, UnixMillis};
use bailiwick_core::time::DAY_MS;
use bailiwick_raft::types::RaftId;
use jiff::civil::Date;

/// The folder's name in the data directory.
pub const DECISIONS_DIR: &str = "decisions";
/// The file that names the members who have written a log.
pub const MEMBERS_FILE: &str = "members";
const ENDING: &str = "batches";
pub(super) const INDEX_EXTENSION: &str = "index";

/// The name of a file of records, of its torn end or of its index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogFileName {
    /// The days that its records are kept. Releases 0.1 and 0.2 named none.
    pub log_days: Option<u32>,
    /// The time of its first record; for those releases the start of that day.
    pub began: UnixMillis,
}

impl LogFileName {
    /// Reads the last part of a path.
    pub(crate) fn parse(path: &str) -> Option<Self> {
        let mut parts = path.rsplit('/').next()?.split('.');
        let day = parts.next()?.parse::<Date>().ok()?;
        let number = parts.next()?.parse::<i64>().ok()?;
        let midnight = UnixMillis(
            day.to_zoned_datetime(jiff::tz::TimeZone::UTC).ok()?.timestamp().as_millisecond(),
        );
        let log_days = parts.next()?.parse().ok();
        Some(Self { log_days, began: midnight.plus_ms(log_days.map_or(0, |_| number)) })
    }

    /// Does the same for a file of records, and returns `None` for a torn end or an index.
    pub fn parse_records(path: &str) -> Option<Self> {
        if path.ends_with(ENDING) || path.ends_with(".log") { Self::parse(path) } else { None }
    }

    pub(super) fn path_in(self, dir: &Path) -> PathBuf {
        let day = self.began.utc_date().unwrap_or_default();
        let days = self.log_days.unwrap_or_default();
        dir.join(format!("{day}.{:08}.{days}.{ENDING}", self.began.0.rem_euclid(DAY_MS)))
    }

    /// Returns the end of the file's day. No record in it is later.
    pub fn day_end(self) -> UnixMillis {
        self.began.plus_ms(DAY_MS - self.began.0.rem_euclid(DAY_MS))
    }
}

/// The time by which files expire.
#[derive(Debug, Clone, Copy)]
pub struct LogExpiry {
    /// The time against which the files are judged.
    pub now: UnixMillis,
    /// The days for files that name none.
    pub log_days_max: u32,
}

impl LogExpiry {
    /// Returns the time at which a file's records expire.
    pub fn find_end(self, name: LogFileName) -> UnixMillis {
        name.day_end().plus_ms(i64::from(name.log_days.unwrap_or(self.log_days_max)) * DAY_MS)
    }

    /// Returns whether the file at a path has expired.
    pub fn has_expired(self, path: &str) -> bool {
        LogFileName::parse(path).is_some_and(|name| self.find_end(name) <= self.now)
    }
}

/// Lists the files of a folder by their names, without the folders in it. Indexes are left out, also half-written
/// ones: a backup and a handover copy only files that never change but by growing.
pub fn list_files(dir: &Path) -> io::Result<BTreeMap<String, PathBuf>> {
    let mut files = list_files_and_indexes(dir)?;
    files.retain(|name, _| !name.split('.').any(|part| part == INDEX_EXTENSION));
    Ok(files)
}

fn list_files_and_indexes(dir: &Path) -> io::Result<BTreeMap<String, PathBuf>> {
    let paths =
        fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    let files = paths.into_iter().filter(|path| path.is_file());
    Ok(files.filter_map(|path| Some((path.file_name()?.to_str()?.to_owned(), path))).collect())
}

/// Lists the files of records in a folder, the oldest of each series first.
pub fn list_record_files(dir: &Path) -> io::Result<Vec<(LogFileName, PathBuf)>> {
    let files = list_files(dir)?.into_iter();
    let mut found: Vec<_> =
        files.filter_map(|(name, path)| Some((LogFileName::parse_records(&name)?, path))).collect();
    found.sort();
    Ok(found)
}

/// Lists the node's own log, and those that it has taken over. Each is named by its first member.
pub fn list_logs(dir: &Path) -> io::Result<BTreeMap<String, PathBuf>> {
    let inner =
        fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    let logs = inner.into_iter().filter(|path| path.is_dir()).chain([dir.to_owned()]);
    // A copy that was cut off has no members yet.
    Ok(logs.filter_map(|log| Some((read_members(&log).into_iter().next()?, log))).collect())
}

/// Returns the length of each file of all logs, by `<log>/<file>`.
pub fn measure_files(dir: &Path) -> io::Result<BTreeMap<String, u64>> {
    let mut lengths = BTreeMap::new();
    for (log, folder) in list_logs(dir)? {
        for (name, path) in list_files(&folder)? {
            lengths.insert(format!("{log}/{name}"), path.metadata()?.len());
        }
    }
    Ok(lengths)
}

fn read_members(log: &Path) -> Vec<String> {
    fs::read_to_string(log.join(MEMBERS_FILE))
        .unwrap_or_default()
        .lines()
        .map(str::to_owned)
        .collect()
}

/// Returns the Raft ids of the members whose decisions a log has.
pub(super) fn read_member_ids(log: &Path) -> impl Iterator<Item = RaftId> {
    read_members(log).into_iter().filter_map(|member| member.rsplit('.').next()?.parse().ok())
}

/// Notes that this member writes to the log. A node that rejoins as a new member keeps its log.
pub fn add_member(dir: &Path, name: &NodeName, raft_id: RaftId) -> io::Result<()> {
    let members = read_members(dir);
    let own = format!("{name}.{raft_id}");
    if members.contains(&own) {
        return Ok(());
    }
    let lines: String = members.iter().chain([&own]).map(|member| format!("{member}\n")).collect();
    durable::replace_file(&dir.join(MEMBERS_FILE), FileAccess::Public, lines.as_bytes())
}

/// Deletes the files that have expired, and their indexes.
pub fn remove_expired(dir: &Path, expiry: LogExpiry) -> io::Result<()> {
    for log in list_logs(dir)?.values() {
        let files = list_files_and_indexes(log)?;
        files
            .iter()
            .filter(|(name, _)| expiry.has_expired(name))
            .try_for_each(|(_, path)| fs::remove_file(path))?;
    }
    Ok(())
}

/// Returns the place of a file that a peer or a backup names as `<log>/<file>`. `None` if it would be outside `dir`.
pub fn safe_join(dir: &Path, name: &str) -> Option<PathBuf> {
    let is_plain = |part: &str| !part.is_empty() && !part.starts_with('.');
    (name.split('/').count() <= 2 && name.split('/').all(is_plain)).then(|| dir.join(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_expires_when_its_last_record_has_been_kept_long_enough() {
        let expired = |name, day: i64| {
            LogExpiry { now: UnixMillis(day * DAY_MS), log_days_max: 365 }.has_expired(name)
        };
        for (name, last_day) in [
            ("1970-01-02.00000007.180.batches", 181),
            ("eu-1.7/1970-01-02.00000007.180.torn-55", 181),
            ("1970-01-02.000003.log", 366),
        ] {
            assert_eq!(
                [expired(name, last_day), expired(name, last_day + 1)],
                [false, true],
                "{name}"
            );
        }
        assert!(!expired(MEMBERS_FILE, 99_999));
    }

    #[test]
    fn a_name_cannot_leave_the_folder() {
        let names = ["eu-1.7/members", "../meta", "/etc/passwd", "a/../b", "a/b/c"];
        assert_eq!(
            names.map(|name| safe_join(Path::new("d"), name).is_some()),
            [true, false, false, false, false]
        );
    }
}
