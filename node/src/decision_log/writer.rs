//! The writer of the decision log. It appends records to the newest file, and starts new files.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use bailiwick_base::durable;
use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::store::DecisionRecord;
use tokio::sync::mpsc;

use super::QUEUE_RECORDS_MAX;
use super::chain::{self, ChainError, ChainHash, ChainTail, FILE_HEADER, encode_frame, next_hash};

/// The size at which a new file begins. A start reads only the newest file.
const ROTATION_BYTES: u64 = 64 << 20;
/// The pause after a sync. Records of the next requests gather meanwhile. A sync for each of them would keep the disk
/// busy, and the Raft log would wait for it.
const SYNC_PAUSE: Duration = Duration::from_millis(20);

/// Appends records to the newest file.
#[derive(Debug)]
pub struct DecisionLogWriter {
    dir: PathBuf,
    last_hash: ChainHash,
    /// The day and the number of the newest file.
    newest_file: Option<LogFileName>,
    open_file: Option<(File, u64)>,
    /// All written records are on disk.
    synced: bool,
}

/// The file name `<UTC day>.<number>`. Names sort in the order of writing.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct LogFileName {
    day: String,
    number: u32,
}

impl LogFileName {
    fn from_path(path: &Path) -> Option<Self> {
        let (day, number) = path.file_name()?.to_str()?.strip_suffix(".log")?.split_once('.')?;
        Some(Self { day: day.to_owned(), number: number.parse().ok()? })
    }

    fn path_in(&self, dir: &Path) -> PathBuf {
        dir.join(format!("{}.{:06}.log", self.day, self.number))
    }

    /// Returns the name of the next file, for a record of `day`.
    fn next_file(&self, day: String) -> Self {
        if day > self.day {
            Self { day, number: 0 }
        } else {
            Self { day: self.day.clone(), number: self.number + 1 }
        }
    }
}

impl DecisionLogWriter {
    pub(super) fn open(dir: &Path) -> Result<Self, ChainError> {
        let failed = ChainError::io(dir);
        durable::create_dir(dir).map_err(&failed)?;
        // An earlier process may have been killed before the names of its files were durable.
        durable::sync_dir(dir).map_err(&failed)?;
        let mut writer = Self {
            dir: dir.to_owned(),
            last_hash: ChainHash::default(),
            newest_file: None,
            open_file: None,
            synced: true,
        };
        let mut names = list_log_files(dir).map_err(&failed)?;
        while let Some(name) = names.pop() {
            let path = name.path_in(dir);
            let Some(tail) = chain::read_tail(&path)? else {
                // The file was cut before its first sync, so it had no record.
                fs::remove_file(&path).map_err(ChainError::io(&path))?;
                continue;
            };
            let file = truncate_torn_tail(&path, &tail).map_err(ChainError::io(&path))?;
            writer.open_file = Some((file, u64::try_from(tail.valid_len).unwrap_or(u64::MAX)));
            (writer.last_hash, writer.newest_file) = (tail.hash, Some(name));
            break;
        }
        Ok(writer)
    }

    /// Writes records until the last sender is gone. Then everything is written and synced.
    pub(super) fn run(mut self, mut records: mpsc::Receiver<DecisionRecord>) -> io::Result<()> {
        let mut batch = Vec::new();
        while records.blocking_recv_many(&mut batch, QUEUE_RECORDS_MAX) > 0 {
            for record in batch.drain(..) {
                self.append(&record)?;
            }
            self.open_file.as_ref().map_or(Ok(()), |(file, _)| file.sync_data())?;
            self.synced = true;
            if !records.is_closed() {
                thread::sleep(SYNC_PAUSE);
            }
        }
        Ok(())
    }

    pub(super) fn append(&mut self, record: &DecisionRecord) -> io::Result<()> {
        let day =
            UnixMillis(record.at_ms).utc_date().map(|day| day.to_string()).unwrap_or_default();
        let full = self.open_file.as_ref().is_none_or(|(_, bytes)| *bytes >= ROTATION_BYTES);
        if full || self.newest_file.as_ref().is_none_or(|newest| day > newest.day) {
            self.start_file(day)?;
        }
        let frame = encode_frame(record, std::mem::take(&mut self.synced));
        self.last_hash = next_hash(&self.last_hash, &frame);
        let bytes = [frame.as_slice(), &self.last_hash].concat();
        if let Some((file, length)) = self.open_file.as_mut() {
            file.write_all(&bytes)?;
            *length += u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        }
        Ok(())
    }

    fn start_file(&mut self, day: String) -> io::Result<()> {
        if let Some((file, _)) = self.open_file.take() {
            // The old file must be on disk before a later one.
            file.sync_data()?;
        }
        let name = match &self.newest_file {
            Some(newest) => newest.next_file(day),
            None => LogFileName { day, number: 0 },
        };
        let path = name.path_in(&self.dir);
        let mut file = OpenOptions::new().append(true).create_new(true).mode(0o600).open(&path)?;
        let header = [FILE_HEADER, &self.last_hash].concat();
        file.write_all(&header)?;
        file.sync_all()?;
        durable::sync_dir(&self.dir)?;
        self.open_file = Some((file, u64::try_from(header.len()).unwrap_or(u64::MAX)));
        self.newest_file = Some(name);
        self.synced = true;
        Ok(())
    }
}

fn list_log_files(dir: &Path) -> io::Result<Vec<LogFileName>> {
    let paths = fs::read_dir(dir)?.map(|entry| entry.map(|entry| entry.path()));
    let paths: Vec<PathBuf> = paths.collect::<io::Result<_>>()?;
    let mut names: Vec<LogFileName> =
        paths.iter().filter_map(|path| LogFileName::from_path(path)).collect();
    names.sort();
    Ok(names)
}

/// Opens a file at the end of its chain. A torn end is kept in a file beside it, so that operators can inspect
/// it.
fn truncate_torn_tail(path: &Path, tail: &ChainTail) -> io::Result<File> {
    let file = OpenOptions::new().append(true).open(path)?;
    if !tail.torn_bytes.is_empty() {
        tracing::warn!(
            file = %path.display(), offset = tail.valid_len, bytes = tail.torn_bytes.len(),
            "the end of the decision log was cut short; it is set aside"
        );
        let aside = path.with_extension(format!("torn-{}", tail.valid_len));
        let mut torn =
            OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(aside)?;
        torn.write_all(&tail.torn_bytes)?;
        torn.sync_all()?;
        file.set_len(u64::try_from(tail.valid_len).unwrap_or(u64::MAX))?;
    }
    // After a crash without a power cut, the last batch may still be in memory only. After a failed sync, the system
    // takes such bytes for written, and another sync does nothing. So they are written again.
    let unproven_from = tail.valid_len.saturating_sub(tail.unproven_bytes.len());
    let unproven_from = u64::try_from(unproven_from).unwrap_or(u64::MAX);
    // On Linux, a file that is open for appending ignores the offset.
    let rewritten = OpenOptions::new().write(true).open(path)?;
    rewritten.write_all_at(&tail.unproven_bytes, unproven_from)?;
    rewritten.sync_all()?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use bailiwick_core::time::DAY_MS;
    use std::time::{Instant, SystemTime};

    use bailiwick_core::limits;
    use bailiwick_proto::store::ExploredItem;
    use proptest::prelude::*;

    use super::super::FORMAT;
    use super::*;

    fn record(n: i64) -> DecisionRecord {
        DecisionRecord {
            format: FORMAT,
            at_ms: n * 1000,
            variant: "editorial".into(),
            ..Default::default()
        }
    }

    /// Writes the records as one batch.
    fn write(dir: &Path, range: std::ops::Range<i64>) {
        let (queue, records) = mpsc::channel(QUEUE_RECORDS_MAX);
        range.for_each(|n| queue.try_send(record(n)).unwrap());
        drop(queue);
        DecisionLogWriter::open(dir).unwrap().run(records).unwrap();
    }

    fn first(dir: &Path) -> PathBuf {
        dir.join("1970-01-01.000000.log")
    }

    fn kept(path: &Path) -> Vec<i64> {
        chain::read_records(path).unwrap().iter().map(|record| record.at_ms / 1000).collect()
    }

    #[test]
    fn the_chain_goes_on_over_a_restart_and_a_cut() {
        let dir = tempfile::tempdir().unwrap();
        write(dir.path(), 0..5);
        let path = first(dir.path());
        let whole = fs::metadata(&path).unwrap().len();
        File::options().write(true).open(&path).unwrap().set_len(whole - 3).unwrap();
        write(dir.path(), 10..12);
        assert_eq!(kept(&path), [0, 1, 2, 3, 10, 11]);
    }

    /// Returns how many records note that everything before them was synced.
    fn count_syncs(path: &Path) -> usize {
        let bytes = fs::read(path).unwrap();
        let mut rest = &bytes[FILE_HEADER.len() + size_of::<ChainHash>()..];
        let mut syncs = 0;
        while let Some((length, after)) = rest.split_first_chunk::<4>() {
            let length = u32::from_le_bytes(*length);
            syncs += usize::from(length >> 31 == 1);
            rest = &after[(length & (u32::MAX >> 1)) as usize + size_of::<ChainHash>()..];
        }
        syncs
    }

    #[test]
    fn records_that_trickle_in_share_their_syncs() {
        let dir = tempfile::tempdir().unwrap();
        let (queue, records) = mpsc::channel(QUEUE_RECORDS_MAX);
        let writer = DecisionLogWriter::open(dir.path()).unwrap();
        let began = Instant::now();
        let writing = thread::spawn(move || writer.run(records));
        for n in 0..100 {
            queue.try_send(record(n)).unwrap();
            thread::sleep(Duration::from_millis(1));
        }
        let syncs_max = began.elapsed().as_millis() / SYNC_PAUSE.as_millis() + 2;
        drop(queue);
        writing.join().unwrap().unwrap();
        let path = first(dir.path());
        assert_eq!(kept(&path).len(), 100);
        assert!(count_syncs(&path) <= syncs_max as usize, "{} syncs", count_syncs(&path));
    }

    /// A sync after a failed one does nothing for the bytes of the failed one. So a start writes them again.
    #[test]
    fn what_no_record_proves_to_be_on_disk_is_written_again() {
        let dir = tempfile::tempdir().unwrap();
        let path = first(dir.path());
        write(dir.path(), 0..2);
        write(dir.path(), 2..5);
        let whole = fs::read(&path).unwrap();
        let tail = chain::read_tail(&path).unwrap().unwrap();
        assert!(whole.ends_with(&tail.unproven_bytes) && tail.unproven_bytes.len() < whole.len());
        let written_at = || fs::metadata(&path).unwrap().modified().unwrap();
        let past = SystemTime::UNIX_EPOCH;
        File::options().write(true).open(&path).unwrap().set_modified(past).unwrap();
        assert_eq!(written_at(), past);
        drop(DecisionLogWriter::open(dir.path()).unwrap());
        assert_ne!(written_at(), past);
        assert_eq!(fs::read(&path).unwrap(), whole);
    }

    /// A slate of the greatest length, all of it drawn, with ids of the greatest length.
    #[test]
    fn the_longest_record_is_read_again() {
        let dir = tempfile::tempdir().unwrap();
        let explored = (1..=limits::SLATE_ITEMS_MAX).map(|place| ExploredItem {
            item: "x".repeat(limits::ITEM_ID_BYTES_MAX),
            place,
            propensity: 0.5,
        });
        let longest = DecisionRecord { explored: explored.collect(), ..record(0) };
        DecisionLogWriter::open(dir.path()).unwrap().append(&longest).unwrap();
        write(dir.path(), 1..2);
        assert_eq!(kept(&first(dir.path())), [0, 1]);
    }

    #[test]
    fn a_day_has_its_own_file_that_follows_from_the_one_before() {
        let dir = tempfile::tempdir().unwrap();
        write(dir.path(), 0..2);
        let next = DAY_MS / 1000;
        write(dir.path(), next..next + 1);
        let before = chain::read_tail(&first(dir.path())).unwrap().unwrap().hash;
        let second = dir.path().join("1970-01-02.000000.log");
        assert!(fs::read(&second).unwrap()[FILE_HEADER.len()..].starts_with(&before));
        assert_eq!(kept(&second), [next]);
        // If a clock is set back, records go to the newest file.
        write(dir.path(), 3..4);
        assert_eq!(kept(&second), [next, 3]);
    }

    #[test]
    fn a_file_whose_beginning_was_not_synced_is_begun_anew() {
        let dir = tempfile::tempdir().unwrap();
        write(dir.path(), 0..3);
        for torn in [vec![], vec![0; 700], FILE_HEADER[..9].to_vec()] {
            fs::write(dir.path().join("1970-01-02.000000.log"), torn).unwrap();
            write(dir.path(), 3..4);
            assert!(!dir.path().join("1970-01-02.000000.log").exists());
        }
        assert_eq!(kept(&first(dir.path())), [0, 1, 2, 3, 3, 3]);
        fs::write(dir.path().join("1970-01-02.000000.log"), b"bailiwick decisions 9\n").unwrap();
        let refused = DecisionLogWriter::open(dir.path()).err().unwrap();
        assert!(refused.to_string().contains("not a decision log of version 1"), "{refused}");
    }

    #[test]
    fn a_changed_record_breaks_the_chain() {
        let dir = tempfile::tempdir().unwrap();
        write(dir.path(), 0..3);
        write(dir.path(), 3..5);
        let path = first(dir.path());
        let whole = fs::read(&path).unwrap();
        let at = FILE_HEADER.len() + size_of::<ChainHash>();
        for offset in [at, at + 4 + 2, at + 40] {
            let mut bytes = whole.clone();
            bytes[offset] ^= 1;
            fs::write(&path, bytes).unwrap();
            for error in
                [chain::read_records(&path).err(), DecisionLogWriter::open(dir.path()).err()]
            {
                assert!(matches!(error, Some(ChainError::BrokenChain { .. })), "{offset}");
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]
        /// A power cut keeps any pages of the last batch, and leaves zeros in place of the others.
        #[test]
        fn whatever_a_cut_leaves_of_the_last_batch_the_log_opens(
            from in 0_usize..700, zeros in 0_usize..700, cut in 0_usize..700,
        ) {
            let dir = tempfile::tempdir().unwrap();
            write(dir.path(), 0..3);
            let path = first(dir.path());
            let synced = fs::metadata(&path).unwrap().len() as usize;
            write(dir.path(), 3..10);
            let mut bytes = fs::read(&path).unwrap();
            bytes.truncate(bytes.len().saturating_sub(cut).max(synced));
            let from = (synced + from).min(bytes.len());
            bytes[from..].iter_mut().take(zeros).for_each(|byte| *byte = 0);
            fs::write(&path, bytes).unwrap();
            write(dir.path(), 20..21);
            let kept = kept(&path);
            prop_assert!(kept.starts_with(&[0, 1, 2]) && kept.ends_with(&[20]), "{:?}", kept);
        }
    }
}
