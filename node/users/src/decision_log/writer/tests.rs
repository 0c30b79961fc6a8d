use std::assert_matches;
use std::ops::Range;
use std::time::{Instant, SystemTime};

use bailiwick_core::limits;
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::store::ExploredItem;
use bailiwick_testseed::properties::*;

use super::*;
use crate::decision_log::{FORMAT, read_records};

fn record(second: i64) -> PendingRecord {
    let record = DecisionRecord {
        format: FORMAT,
        at_ms: second * 1000,
        log_id: vec![second as u8; 16],
        row_key: vec![7; 8],
        variant: "editorial".repeat(30),
        ..Default::default()
    };
    PendingRecord { record, log_days: 180 }
}

/// Writes each range of records as one batch, and syncs after it.
fn write<const N: usize>(dir: &Path, batches: [Range<i64>; N]) {
    let mut writer = DecisionLogWriter::open(dir).unwrap();
    for batch in batches {
        writer.append(batch.map(record).collect()).unwrap();
        writer
            .series
            .values_mut()
            .flat_map(|it| &mut it.open_file)
            .try_for_each(OpenFile::sync)
            .unwrap();
    }
}

fn first(dir: &Path) -> PathBuf {
    dir.join("1970-01-01.00000000.180.batches")
}

/// Returns the seconds of the records in each file, and checks that each file follows from the one before.
fn kept(dir: &Path) -> Vec<Vec<i64>> {
    let mut last_hash = vec![0; HASH_BYTES];
    let read = |(_, path): (_, PathBuf)| {
        let bytes = fs::read(&path).unwrap();
        assert!(bytes[FILE_HEADER.len()..].starts_with(&last_hash), "{path:?}");
        last_hash = ChainPrefix::read(&path, &bytes).unwrap().unwrap().hash.into();
        read_records(&path).unwrap().iter().map(|record| record.at_ms / 1000).collect()
    };
    list_record_files(dir).unwrap().into_iter().map(read).collect()
}

#[test]
fn a_record_comes_back_whole_and_takes_at_most_sixty_bytes_even_alone_in_its_batch() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), std::array::from_fn::<_, 100, _>(|n| n as i64..n as i64 + 1));
    let records = read_records(&first(dir.path())).unwrap();
    assert_eq!(records, (0..100).map(|n| record(n).record).collect::<Vec<_>>());
    assert!(fs::metadata(first(dir.path())).unwrap().len() <= 100 * 60);
}

#[test]
fn the_chain_goes_on_over_a_restart_and_a_cut() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), [0..4, 4..5]);
    let file = File::options().write(true).open(first(dir.path())).unwrap();
    file.set_len(file.metadata().unwrap().len() - 3).unwrap();
    write(dir.path(), [10..11, 11..12]);
    assert_eq!(kept(dir.path()), [vec![0, 1, 2, 3], vec![10, 11]]);
}

#[test]
fn each_log_days_has_its_own_files() {
    let dir = tempfile::tempdir().unwrap();
    let records =
        (0..4).map(|n| PendingRecord { log_days: [180, 365][n as usize % 2], ..record(n) });
    DecisionLogWriter::open(dir.path()).unwrap().append(records.collect()).unwrap();
    let longer = read_records(&dir.path().join("1970-01-01.00001000.365.batches")).unwrap();
    assert_eq!(longer, [record(1).record, record(3).record]);
}

#[test]
fn records_that_trickle_in_share_their_syncs() {
    let dir = tempfile::tempdir().unwrap();
    let (queue, records) = mpsc::channel(QUEUE_RECORDS_MAX);
    let writer = DecisionLogWriter::open(dir.path()).unwrap();
    let began = Instant::now();
    let writing = thread::spawn(move || writer.run(records, &watch::Sender::new(0)));
    for n in 0..100 {
        queue.try_send(record(n)).unwrap();
        thread::sleep(Duration::from_millis(1));
    }
    let syncs_max = began.elapsed().as_millis() / SYNC_PAUSE.as_millis() + 2;
    drop(queue);
    writing.join().unwrap().unwrap();
    assert_eq!(kept(dir.path()).concat().len(), 100);
    let bytes = fs::read(first(dir.path())).unwrap();
    assert!(
        ChainPrefix::read(dir.path(), &bytes).unwrap().unwrap().bodies.len() <= syncs_max as usize
    );
}

/// A sync after a failed one does nothing for the bytes of the failed one. So a start writes them again.
#[test]
fn what_no_frame_proves_to_be_on_disk_is_written_again() {
    let dir = tempfile::tempdir().unwrap();
    let path = first(dir.path());
    write(dir.path(), [0..2, 2..5]);
    let whole = fs::read(&path).unwrap();
    File::options().write(true).open(&path).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
    drop(DecisionLogWriter::open(dir.path()).unwrap());
    assert_ne!(fs::metadata(&path).unwrap().modified().unwrap(), SystemTime::UNIX_EPOCH);
    assert_eq!(fs::read(&path).unwrap(), whole);
}

/// Slates of the greatest length, all of them drawn, with ids of the greatest length.
#[test]
fn the_longest_records_are_read_again() {
    let dir = tempfile::tempdir().unwrap();
    let longest = |n: i64| {
        let item = |place| ExploredItem {
            item: "x".repeat(limits::ITEM_ID_BYTES_MAX),
            place,
            propensity: n as f64,
        };
        let mut pending = record(n);
        pending.record.explored = (1..=limits::SLATE_ITEMS_MAX).map(item).collect();
        pending
    };
    DecisionLogWriter::open(dir.path()).unwrap().append((0..20).map(longest).collect()).unwrap();
    assert_eq!(kept(dir.path()), [(0..20).collect::<Vec<_>>()]);
}

#[test]
fn a_day_has_its_own_file_and_a_clock_that_is_set_back_writes_to_the_newest() {
    let dir = tempfile::tempdir().unwrap();
    let next = DAY_MS / 1000;
    write(dir.path(), [next - 1..next + 1, 3..4]);
    write(dir.path(), [4..5, 5..6]);
    assert_eq!(kept(dir.path()), [vec![next - 1], vec![next, 3], vec![4, 5]]);
}

#[test]
fn a_file_whose_beginning_was_not_synced_is_begun_anew() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), [0..1, 1..3]);
    let later = dir.path().join("1970-01-02.00000000.180.batches");
    for torn in [vec![], vec![0; 700], FILE_HEADER[..9].to_vec()] {
        fs::write(&later, torn).unwrap();
        write(dir.path(), [3..4, 4..4]);
        assert!(!later.exists());
    }
    assert_eq!(kept(dir.path()).concat(), [0, 1, 2, 3, 3, 3]);
    fs::write(&later, b"bailiwick decisions 9\n").unwrap();
    let refused = DecisionLogWriter::open(dir.path()).unwrap_err();
    assert!(refused.to_string().contains("not a decision log"), "{refused}");
}

#[test]
fn a_changed_record_breaks_the_chain() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), [0..3, 3..5]);
    let path = first(dir.path());
    let whole = fs::read(&path).unwrap();
    let at = FILE_HEADER.len() + HASH_BYTES;
    for offset in [at, at + 4 + 2, at + 40] {
        let mut bytes = whole.clone();
        bytes[offset] ^= 1;
        fs::write(&path, bytes).unwrap();
        for error in [read_records(&path).err(), DecisionLogWriter::open(dir.path()).err()] {
            assert_matches!(error, Some(ChainError::BrokenChain { .. }), "{offset}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]
    /// A power cut keeps any pages of the last batch, and leaves zeros in place of the others.
    #[test]
    fn whatever_a_cut_leaves_of_the_last_batch_the_log_opens(from in 0_usize..250, zeros in 0_usize..250, cut in 0_usize..250) {
        let dir = tempfile::tempdir().unwrap();
        write(dir.path(), [0..3, 3..10]);
        let path = first(dir.path());
        let mut bytes = fs::read(&path).unwrap();
        let synced = ChainPrefix::read(&path, &bytes).unwrap().unwrap().synced_len;
        bytes.truncate(bytes.len().saturating_sub(cut).max(synced));
        let from = (synced + from).min(bytes.len());
        for byte in bytes[from..].iter_mut().take(zeros) {
            *byte = 0;
        }
        fs::write(&path, bytes).unwrap();
        write(dir.path(), [20..21, 21..21]);
        let kept = kept(dir.path()).concat();
        prop_assert!(kept.starts_with(&[0, 1, 2]) && kept.ends_with(&[20]), "{:?}", kept);
    }
}
