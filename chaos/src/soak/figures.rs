//! The costs of each day, and the bounds on their growth.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, fs, io};

use bailiwick_node_users::schema::UsersRecordKind;

use super::server::{BACKUP_DAYS, ShiftedServer};

/// From this day on, each day deletes as much as it adds, in the node and in the backup.
pub(super) const SETTLED_DAY: u32 = 3;
/// The bound on an event's CPU time against day 1, the only day that no midnight and no expiry precede.
const CPU_RATIO_MAX: f64 = 1.5;
/// The bounds against the settled day. What never expires has grown by a factor of 1.67 on day 5.
const BYTES_BOUND: GrowthBound = GrowthBound { ratio_max: 1.3, slack: 1 << 20 };
const RECORDS_BOUND: GrowthBound = GrowthBound { ratio_max: 1.1, slack: 100 };
/// The decision log is kept for 180 days, and no policy pack can shorten that.
const LASTING_FOLDERS: [&str; 2] = ["data/decisions", "backup/eu/decisions"];
/// A node keeps the served model, two earlier ones, and perhaps one that waits after its review. So these folders
/// grow in large steps, and their bound is a multiple of day 1, which has one model.
const MODEL_FOLDERS: [&str; 2] = ["data/models", "backup/eu/models"];
const MODELS_BOUND: GrowthBound = GrowthBound { ratio_max: 4.5, slack: 0 };
/// The hashes of orders stay for a week, and the other kinds at least as long as the decision log.
const LASTING_RECORDS: [UsersRecordKind; 5] = [
    UsersRecordKind::OrderHash,
    UsersRecordKind::Tombstone,
    UsersRecordKind::Erasure,
    UsersRecordKind::LogHead,
    UsersRecordKind::Census,
];
const SHARD_PREFIX: &str = "users-";

#[derive(Clone, Copy)]
struct GrowthBound {
    ratio_max: f64,
    /// Small amounts vary by chance, so they may grow by this much beyond the ratio.
    slack: u64,
}

/// The costs of one day, and the sizes after its daily jobs.
pub(super) struct DayFigures {
    pub(super) day: u32,
    /// The CPU time during the day's traffic, divided by its events.
    pub(super) event_cpu_us: f64,
    /// The CPU time of expiry, rewrite, training and backup.
    pub(super) jobs_cpu: Duration,
    pub(super) memory_bytes: u64,
    pub(super) peak_memory_bytes: u64,
    pub(super) slowest_withdrawal: Duration,
    pub(super) folder_bytes: BTreeMap<String, u64>,
    pub(super) records: BTreeMap<UsersRecordKind, u64>,
}

impl DayFigures {
    pub(super) const HEADER: &str = "day  CPU per event  CPU of jobs       memory         peak         disk       backup  slowest withdrawal";

    /// Compares this day with the `earlier` ones.
    pub(super) fn find_violations(&self, earlier: &[Self]) -> Vec<String> {
        let mut violations = Vec::new();
        let Some(first) = earlier.first() else { return violations };
        if self.event_cpu_us > first.event_cpu_us * CPU_RATIO_MAX {
            violations.push(format!(
                "an event takes {:.0} µs, and took {:.0} µs on day 1",
                self.event_cpu_us, first.event_cpu_us
            ));
        }

        let Some(settled) = earlier.iter().find(|figures| figures.day == SETTLED_DAY) else {
            return violations;
        };
        let memory = |day: &Self| day.memory_bytes;
        violations.extend(self.check_growth("the bytes in memory", settled, BYTES_BOUND, memory));
        for folder in self.folder_bytes.keys() {
            let what = format!("the bytes in {folder}");
            let bytes = |day: &Self| day.folder_bytes.get(folder).copied().unwrap_or(0);
            if MODEL_FOLDERS.contains(&folder.as_str()) {
                violations.extend(self.check_growth(&what, first, MODELS_BOUND, bytes));
            } else if !LASTING_FOLDERS.contains(&folder.as_str()) {
                violations.extend(self.check_growth(&what, settled, BYTES_BOUND, bytes));
            }
        }
        for kind in self.records.keys().filter(|kind| !LASTING_RECORDS.contains(kind)) {
            let what = format!("the {kind:?} records");
            let count = |day: &Self| day.records.get(kind).copied().unwrap_or(0);
            violations.extend(self.check_growth(&what, settled, RECORDS_BOUND, count));
        }
        violations
    }

    fn check_growth(
        &self,
        what: &str,
        baseline: &Self,
        bound: GrowthBound,
        measure: impl Fn(&Self) -> u64,
    ) -> Option<String> {
        let before = measure(baseline);
        let now = measure(self);
        let has_grown = now.saturating_sub(bound.slack) as f64 > before as f64 * bound.ratio_max;
        has_grown.then(|| format!("{what} grew from {before} on day {} to {now}", baseline.day))
    }

    fn sum_bytes(&self, prefix: &str) -> u64 {
        let folders = self.folder_bytes.iter().filter(|(folder, _)| folder.starts_with(prefix));
        folders.map(|(_, bytes)| bytes).sum()
    }
}

impl fmt::Display for DayFigures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { day, event_cpu_us, jobs_cpu, .. } = self;
        write!(f, "{day:3}{event_cpu_us:12.0} µs{:11.1} s", jobs_cpu.as_secs_f64())?;
        let disk = self.sum_bytes("data/");
        let backup = self.sum_bytes("backup/");
        for bytes in [self.memory_bytes, self.peak_memory_bytes, disk, backup] {
            write!(f, "{:9} MiB", bytes >> 20)?;
        }
        write!(f, "{:17} ms", self.slowest_withdrawal.as_millis())
    }
}

/// Returns a line for each day, and then one with all days for each folder and each kind of record.
pub(super) fn format_tables(days: &[DayFigures]) -> Vec<String> {
    let mut lines = vec![DayFigures::HEADER.to_owned()];
    lines.extend(days.iter().map(DayFigures::to_string));

    let folders: BTreeSet<_> = days.iter().flat_map(|day| day.folder_bytes.keys()).collect();
    for folder in folders {
        let kib = days.iter().map(|day| day.folder_bytes.get(folder).map_or(0, |it| it >> 10));
        lines.push(format_series(&format!("KiB in {folder}"), kib));
    }
    let kinds: BTreeSet<_> = days.iter().flat_map(|day| day.records.keys()).collect();
    for kind in kinds {
        let counts = days.iter().map(|day| day.records.get(kind).copied().unwrap_or(0));
        lines.push(format_series(&format!("{kind:?} records"), counts));
    }
    lines
}

fn format_series(name: &str, values: impl Iterator<Item = u64>) -> String {
    let values: Vec<_> = values.map(|value| format!("{value:10}")).collect();
    format!("{name:30}{}", values.concat())
}

/// Returns the bytes in each folder of the node and of the backup. The backups of all user shards count as one.
pub(super) fn measure_folders(server: &ShiftedServer) -> io::Result<BTreeMap<String, u64>> {
    let mut folders = BTreeMap::new();
    for parent in ["data", "backup/eu"] {
        for path in list_folder(&server.root().join(parent))? {
            let name = match read_file_name(&path) {
                _ if !path.is_dir() => "*",
                name if name.starts_with(SHARD_PREFIX) => "users-*",
                name => name,
            };
            *folders.entry(format!("{parent}/{name}")).or_default() += sum_file_bytes(&path)?;
        }
    }
    Ok(folders)
}

fn sum_file_bytes(path: &Path) -> io::Result<u64> {
    let bytes = if path.is_dir() {
        list_folder(path).and_then(|paths| paths.iter().map(|path| sum_file_bytes(path)).sum())
    } else {
        path.metadata().map(|file| file.len())
    };
    match bytes {
        // The node goes on working, and has just deleted it.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        bytes => bytes,
    }
}

/// Counts the records in the newest snapshots of the user shards.
pub(super) fn count_records(server: &ShiftedServer) -> io::Result<BTreeMap<UsersRecordKind, u64>> {
    let mut counts = BTreeMap::new();
    for shard in list_shards(&server.root().join("data/snapshots"))? {
        let files = list_folder(&shard)?.into_iter();
        let newest = files.filter(|file| read_file_name(file).ends_with(".snap")).max();
        let unreadable = || io::Error::other(format!("{} has no sound snapshot", shard.display()));
        let snapshot = fs::read(newest.ok_or_else(unreadable)?)?;
        add_records(&snapshot, &mut counts).ok_or_else(unreadable)?;
    }
    Ok(counts)
}

/// Counts the records of a file in the format of [`bailiwick_raft::snapshot`]. Returns `None` for any other file.
fn add_records(snapshot: &[u8], counts: &mut BTreeMap<UsersRecordKind, u64>) -> Option<()> {
    let mut rest = snapshot.strip_prefix(b"BWSNAP01")?;
    let header_bytes = take_length(&mut rest)?;
    rest = rest.get(header_bytes..)?;
    while let key_bytes @ 1.. = take_length(&mut rest)? {
        let value_bytes = take_length(&mut rest)?;
        *counts.entry(UsersRecordKind::from_key(rest)?).or_default() += 1;
        rest = rest.get(key_bytes + value_bytes..)?;
    }
    Some(())
}

fn take_length(bytes: &mut &[u8]) -> Option<usize> {
    let (length, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    u32::from_le_bytes(*length).try_into().ok()
}

/// Checks that the backup of each user shard has a chain of this day, and none that should have expired.
pub(super) fn check_backup(server: &ShiftedServer, day: u32) -> io::Result<Vec<String>> {
    let today = server.find_midnight(day).0;
    let oldest_kept = server.find_midnight(day - BACKUP_DAYS).0;
    let mut violations = Vec::new();
    for shard in list_shards(&server.root().join("backup/eu"))? {
        // A chain's folder is named by the time at which it began, and its first index.
        let began_ms: Vec<i64> = list_folder(&shard)?
            .iter()
            .filter_map(|chain| read_file_name(chain).split_once('-')?.0.parse().ok())
            .collect();
        let name = read_file_name(&shard);
        if began_ms.iter().all(|began| *began < today) {
            violations.push(format!("the backup of {name} has no snapshot of this day"));
        }
        if began_ms.iter().any(|began| *began < oldest_kept) {
            violations.push(format!("the backup of {name} keeps an expired snapshot"));
        }
    }
    Ok(violations)
}

fn list_shards(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut shards = list_folder(dir)?;
    shards.retain(|path| read_file_name(path).starts_with(SHARD_PREFIX));
    if shards.is_empty() {
        return Err(io::Error::other(format!("{} has no user shard", dir.display())));
    }
    Ok(shards)
}

fn list_folder(dir: &Path) -> io::Result<Vec<PathBuf>> {
    fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect()
}

fn read_file_name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build_steady_day(day: u32) -> DayFigures {
        DayFigures {
            day,
            event_cpu_us: 200.0,
            jobs_cpu: Duration::ZERO,
            memory_bytes: 500 << 20,
            peak_memory_bytes: 600 << 20,
            slowest_withdrawal: Duration::ZERO,
            folder_bytes: [
                ("data/snapshots".to_owned(), 50 << 20),
                ("data/decisions".to_owned(), u64::from(day) << 25),
            ]
            .into(),
            records: [
                (UsersRecordKind::Basket, 8000),
                (UsersRecordKind::Tombstone, 1000 * u64::from(day)),
            ]
            .into(),
        }
    }

    #[test]
    fn each_growth_is_a_violation_unless_its_data_is_kept_on_purpose() {
        let earlier = [1, 2, 3, 4].map(build_steady_day);
        let mut last = build_steady_day(5);
        assert_eq!(last.find_violations(&earlier), [""; 0]);

        last.event_cpu_us = 310.0;
        last.memory_bytes = 700 << 20;
        last.folder_bytes.insert("data/snapshots".to_owned(), 70 << 20);
        last.folder_bytes.insert("data/trainings".to_owned(), 2 << 20);
        last.records.insert(UsersRecordKind::Basket, 9000);
        assert_eq!(last.find_violations(&earlier).len(), 5);
    }
}
