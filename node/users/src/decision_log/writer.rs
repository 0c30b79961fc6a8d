//! The writer of the decision log. It appends batches to the newest file of each series, and starts new files.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use bailiwick_base::durable;
use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::store::DecisionRecord;
use tokio::sync::{mpsc, watch};

use super::QUEUE_RECORDS_MAX;
use super::batch::BatchEncoder;
use super::chain::{ChainError, ChainPrefix, FILE_HEADER, HASH_BYTES, encode_frame};
use super::folder::{LogFileName, list_record_files};

/// The size at which a new file begins. A start reads only the newest file of each series.
const ROTATION_BYTES: usize = 16 << 20;
/// The pause after a sync. Records of the next requests gather meanwhile. A sync for each of them would keep the disk
/// busy, and the Raft log would wait for it.
const SYNC_PAUSE: Duration = Duration::from_millis(20);

/// A record that waits for the disk.
#[derive(Debug)]
pub struct PendingRecord {
    pub record: DecisionRecord,
    /// The days that it is kept.
    pub log_days: u32,
}

/// Appends records to the newest files.
#[derive(Debug)]
pub struct DecisionLogWriter {
    dir: PathBuf,
    series: BTreeMap<u32, LogSeries>,
}

/// The end of the chain of one `log_days`.
#[derive(Debug, Default)]
struct LogSeries {
    newest: Option<LogFileName>,
    last_hash: Vec<u8>,
    /// The newest file, if this process has begun it.
    open_file: Option<OpenFile>,
}

#[derive(Debug)]
struct OpenFile {
    file: File,
    length: usize,
    encoder: BatchEncoder,
    is_synced: bool,
}

impl OpenFile {
    fn sync(&mut self) -> io::Result<()> {
        if std::mem::replace(&mut self.is_synced, true) { Ok(()) } else { self.file.sync_data() }
    }
}

impl DecisionLogWriter {
    pub(super) fn open(dir: &Path) -> Result<Self, ChainError> {
        let failed = ChainError::io(dir);
        durable::create_dir(dir).map_err(&failed)?;
        // An earlier process may have been killed before the names of its files were durable.
        durable::sync_dir(dir).map_err(&failed)?;
        let mut series = BTreeMap::new();
        for (name, path) in list_record_files(dir).map_err(&failed)?.into_iter().rev() {
            let Some(days) = name.log_days.filter(|days| !series.contains_key(days)) else {
                continue;
            };
            let bytes = fs::read(&path).map_err(ChainError::io(&path))?;
            let Some(chain) = ChainPrefix::read(&path, &bytes)? else {
                // The file was cut before its first sync, so it had no record.
                fs::remove_file(&path).map_err(ChainError::io(&path))?;
                continue;
            };
            truncate_torn_tail(&path, &bytes, &chain).map_err(ChainError::io(&path))?;
            series.insert(
                days,
                LogSeries { newest: Some(name), last_hash: chain.hash.into(), open_file: None },
            );
        }
        Ok(Self { dir: dir.to_owned(), series })
    }

    /// Writes records until the last sender is gone. Then everything is written and synced.
    pub(super) fn run(
        mut self,
        mut records: mpsc::Receiver<PendingRecord>,
        written: &watch::Sender<u64>,
    ) -> io::Result<()> {
        let mut batch = Vec::new();
        while records.blocking_recv_many(&mut batch, QUEUE_RECORDS_MAX) > 0 {
            let taken = batch.len() as u64;
            self.append(std::mem::take(&mut batch))?;
            written.send_modify(|count| *count += taken);
            self.series
                .values_mut()
                .flat_map(|series| &mut series.open_file)
                .try_for_each(OpenFile::sync)?;
            if !records.is_closed() {
                thread::sleep(SYNC_PAUSE);
            }
        }
        Ok(())
    }

    pub(super) fn append(&mut self, mut records: Vec<PendingRecord>) -> io::Result<()> {
        records.sort_by_key(|pending| pending.log_days);
        let mut records = records.into_iter().peekable();
        while let Some((days, at)) =
            records.peek().map(|next| (next.log_days, UnixMillis(next.record.at_ms)))
        {
            let series = self.series.entry(days).or_default();
            let is_full =
                series.open_file.as_ref().is_none_or(|open| open.length >= ROTATION_BYTES);
            if is_full || series.newest.is_none_or(|newest| at >= newest.day_end()) {
                series.start_file(&self.dir, days, at)?;
            }
            let (Some(open), Some(name)) = (&mut series.open_file, series.newest) else { break };
            let fits = |next: &PendingRecord| {
                next.log_days == days && next.record.at_ms < name.day_end().0
            };
            let body = open
                .encoder
                .encode(&mut std::iter::from_fn(|| Some(records.next_if(fits)?.record)));
            let frame =
                encode_frame(&body, std::mem::take(&mut open.is_synced), &mut series.last_hash);
            open.file.write_all(&frame)?;
            open.length += frame.len();
        }
        Ok(())
    }
}

impl LogSeries {
    fn start_file(&mut self, dir: &Path, log_days: u32, at: UnixMillis) -> io::Result<()> {
        // The old file must be on disk before a later one.
        self.open_file.take().iter_mut().try_for_each(OpenFile::sync)?;
        // Names sort in the order of writing, even if the clock was set back.
        let began = self.newest.map_or(at, |newest| at.max(newest.began.plus_ms(1)));
        let name = LogFileName { log_days: Some(log_days), began };
        let mut file =
            OpenOptions::new().append(true).create_new(true).mode(0o600).open(name.path_in(dir))?;
        self.last_hash.resize(HASH_BYTES, 0);
        file.write_all(&[FILE_HEADER, &self.last_hash].concat())?;
        file.sync_all()?;
        durable::sync_dir(dir)?;
        self.open_file =
            Some(OpenFile { file, length: 0, encoder: BatchEncoder::default(), is_synced: true });
        self.newest = Some(name);
        Ok(())
    }
}

/// Ends a file with its intact chain. A torn end is kept in a file beside it, so that operators can inspect it.
fn truncate_torn_tail(path: &Path, bytes: &[u8], chain: &ChainPrefix<'_>) -> io::Result<()> {
    let file = OpenOptions::new().write(true).open(path)?;
    let (intact, torn) = bytes.split_at(chain.valid_len);
    if !torn.is_empty() {
        tracing::warn!(
            file = %path.display(), offset = intact.len(), bytes = torn.len(),
            "the end of the decision log was cut short; it is set aside"
        );
        let aside = path.with_extension(format!("torn-{}", intact.len()));
        let mut aside =
            OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(aside)?;
        aside.write_all(torn)?;
        aside.sync_all()?;
        file.set_len(intact.len() as u64)?;
    }
    // After a crash without a power cut, the last batch may still be in memory only. After a failed sync, the system
    // takes such bytes for written, and another sync does nothing. So they are written again.
    file.write_all_at(intact.get(chain.synced_len..).unwrap_or_default(), chain.synced_len as u64)?;
    file.sync_all()
}

#[cfg(test)]
mod tests;
