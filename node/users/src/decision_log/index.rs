//! The index beside a file of the log: a Bloom filter of its subjects. A search skips the files that lack its user.
//!
//! ```text
//! <file>.index   blocks, each of 512 bytes of bits and a CRC-32 LE. All bits of one subject are in one block
//! ```
//! An index is made from its file alone. So it knows a user only by the names in the records, and an erasure unlinks both.
//!
//! INVARIANT: an index hides no record. A block's checksum also covers its place, and the name and length of the file. So
//! a block that is damaged, or was made for other records, proves nothing, and the search reads the file.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use bailiwick_base::durable::{self, FileAccess};
use bailiwick_core::hash::sha256_of;

use super::chain::ChainError;
use super::folder::{INDEX_EXTENSION, list_logs, list_record_files};
use super::visit_records;

/// The version of the format. It is a part of each checksum.
const FORMAT: &[u8] = b"bailiwick decisions index 1\n";
const BLOCK_BYTES: usize = 512;
const CHECKSUM_BYTES: usize = 4;
const STORED_BLOCK_BYTES: u64 = (BLOCK_BYTES + CHECKSUM_BYTES) as u64;
/// With three bytes for each subject, a search reads about one in 50,000 files in vain.
const SUBJECTS_PER_BLOCK: usize = 170;

/// The SHA-256 of a subject. Four bytes choose its block, and each further two a bit in it.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SubjectHash([u8; 32]);

impl SubjectHash {
    fn find_block(&self, block_count: u64) -> u64 {
        let [a, b, c, d, ..] = self.0;
        u64::from(u32::from_le_bytes([a, b, c, d])) % block_count
    }

    /// Lists the subject's bits, each as the position of a byte and a mask.
    fn list_bits(&self) -> impl Iterator<Item = (usize, u8)> {
        let (pairs, _) = self.0.as_chunks();
        let bits = pairs.iter().skip(2).map(|pair| usize::from(u16::from_le_bytes(*pair)));
        bits.map(|bit| (bit / 8 % BLOCK_BYTES, 1 << (bit % 8)))
    }
}

/// The state of a file that an index was made for.
struct IndexedFile<'a> {
    path: &'a Path,
    length: u64,
    block_count: u64,
}

impl IndexedFile<'_> {
    fn compute_checksum(&self, number: u64, block: &[u8]) -> [u8; CHECKSUM_BYTES] {
        let mut checksum = crc32fast::Hasher::new();
        checksum.update(FORMAT);
        checksum.update(self.path.file_name().unwrap_or_default().as_encoded_bytes());
        for value in [self.length, self.block_count, number] {
            checksum.update(&value.to_le_bytes());
        }
        checksum.update(block);
        checksum.finalize().to_le_bytes()
    }
}

fn locate_index(path: &Path) -> PathBuf {
    path.with_added_extension(INDEX_EXTENSION)
}

/// Lists the files of all logs that lack an index, the newest first. The last file of a series may still grow, and gets
/// none.
pub fn list_unindexed_files(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut unindexed = Vec::new();
    for log in list_logs(dir)?.values() {
        let files = list_record_files(log)?;
        for series in files.chunk_by(|(one, _), (next, _)| one.log_days == next.log_days) {
            let closed = series.iter().rev().skip(1);
            unindexed.extend(closed.filter(|(_, path)| !locate_index(path).exists()).cloned());
        }
    }
    unindexed.sort_by_key(|(name, _)| std::cmp::Reverse(name.began));
    Ok(unindexed.into_iter().map(|(_, path)| path).collect())
}

/// Reads a file, and writes its index.
///
/// # Errors
/// [`ChainError`] if the chain is broken, or the disk fails.
#[expect(clippy::indexing_slicing, reason = "a hash gives positions below both lengths")]
pub fn write_index(path: &Path) -> Result<(), ChainError> {
    // The length comes first. If the file grows meanwhile, the index is void.
    let length = fs::metadata(path).map_err(ChainError::io(path))?.len();
    let mut hashes = BTreeSet::new();
    visit_records(path, |record| {
        hashes.insert(SubjectHash(sha256_of(record.subject)));
    })?;

    let mut blocks = vec![[0_u8; BLOCK_BYTES]; hashes.len() / SUBJECTS_PER_BLOCK + 1];
    let file = IndexedFile { path, length, block_count: blocks.len() as u64 };
    for hash in &hashes {
        let block = &mut blocks[hash.find_block(file.block_count) as usize];
        for (position, mask) in hash.list_bits() {
            block[position] |= mask;
        }
    }

    let mut bytes = Vec::new();
    for (number, block) in (0..).zip(&blocks) {
        bytes.extend(block);
        bytes.extend(file.compute_checksum(number, block));
    }
    let index = locate_index(path);
    durable::replace_file(&index, FileAccess::Private, &bytes).map_err(ChainError::io(&index))
}

/// Returns whether the index proves that a file has none of the subjects. A void index is deleted, so that it is
/// written again.
pub(super) fn can_skip_file(path: &Path, subjects: &BTreeSet<&[u8]>) -> bool {
    match lacks_subjects(path, subjects) {
        Ok(lacks_all) => lacks_all,
        Err(error) => {
            if error.kind() == io::ErrorKind::InvalidData {
                let _ = fs::remove_file(locate_index(path));
            }
            false
        }
    }
}

/// Reads one block for each subject.
#[expect(clippy::indexing_slicing, reason = "a hash gives positions within a block")]
fn lacks_subjects(path: &Path, subjects: &BTreeSet<&[u8]>) -> io::Result<bool> {
    let index = File::open(locate_index(path))?;
    let block_count = index.metadata()?.len() / STORED_BLOCK_BYTES;
    if block_count == 0 {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let file = IndexedFile { path, length: fs::metadata(path)?.len(), block_count };

    for subject in subjects {
        let hash = SubjectHash(sha256_of(subject));
        let number = hash.find_block(block_count);
        let mut stored = [0; BLOCK_BYTES + CHECKSUM_BYTES];
        index.read_exact_at(&mut stored, number * STORED_BLOCK_BYTES)?;
        let (block, checksum) = stored.split_at(BLOCK_BYTES);
        if checksum != file.compute_checksum(number, block) {
            return Err(io::ErrorKind::InvalidData.into());
        }
        if hash.list_bits().all(|(position, mask)| block[position] & mask != 0) {
            return Ok(false);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use bailiwick_core::ids::UnixMillis;
    use bailiwick_core::time::DAY_MS;
    use bailiwick_proto::store::DecisionRecord;

    use super::*;
    use crate::decision_log::folder::{LogExpiry, add_member, measure_files, remove_expired};
    use crate::decision_log::{DecisionLogWriter, PendingRecord, find_decisions};

    const ANNA: [u8; 8] = *b"anna....";
    const USERS_PER_DAY: i64 = 500;

    /// Writes a file for each day. Anna comes on the days 3 and 7, and each other user once.
    fn write_log(dir: &Path, days: i64) -> Vec<PathBuf> {
        let mut writer = DecisionLogWriter::open(dir).unwrap();
        add_member(dir, &"eu".parse().unwrap(), 1).unwrap();
        for day in 0..days {
            let others = (0..USERS_PER_DAY).map(|user| (day * USERS_PER_DAY + user).to_le_bytes());
            for subjects in
                [others.collect(), Vec::from_iter([3, 7].contains(&day).then_some(ANNA))]
            {
                let to_record = |subject: [u8; 8]| PendingRecord {
                    record: DecisionRecord {
                        at_ms: day * DAY_MS,
                        row_key: subject.into(),
                        ..Default::default()
                    },
                    log_days: 180,
                };
                writer.append(subjects.into_iter().map(to_record).collect()).unwrap();
            }
        }
        list_record_files(dir).unwrap().into_iter().map(|(_, path)| path).collect()
    }

    fn write_indexes(dir: &Path) -> usize {
        let files = list_unindexed_files(dir).unwrap();
        for path in &files {
            write_index(path).unwrap();
        }
        files.len()
    }

    fn find_days(dir: &Path) -> Result<Vec<i64>, ChainError> {
        let found = find_decisions(dir, &[ANNA.into(), vec![9; 32]], i64::MAX, || true)?;
        Ok(found.records.iter().map(|record| record.at_ms / DAY_MS).collect())
    }

    /// Counts the files that a search for Anna reads: it fails if one of them is no log.
    fn count_read_files(dir: &Path, files: &[PathBuf]) -> usize {
        let mut count = 0;
        for path in files {
            let bytes = fs::read(path).unwrap();
            fs::write(path, vec![b'x'; bytes.len()]).unwrap();
            count += usize::from(find_days(dir).is_err());
            fs::write(path, bytes).unwrap();
        }
        count
    }

    #[test]
    fn a_search_reads_only_the_files_of_its_user_and_the_newest() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let files = write_log(dir, 20);
        let read_all = || files.iter().map(|path| fs::read(path).unwrap()).collect::<Vec<_>>();
        let before = read_all();
        assert_eq!(count_read_files(dir, &files), 20);

        assert_eq!([write_indexes(dir), write_indexes(dir)], [19, 0]);
        assert!(read_all() == before);
        assert_eq!(count_read_files(dir, &files), 3);
        assert_eq!(find_days(dir).unwrap(), [3, 7]);
    }

    #[test]
    fn an_index_has_all_subjects_of_its_file_and_hardly_any_other() {
        let dir = tempfile::tempdir().unwrap();
        let path = write_log(dir.path(), 1).remove(0);
        write_index(&path).unwrap();
        let is_read = |user: &i64| !can_skip_file(&path, &[&user.to_le_bytes()[..]].into());
        assert!((0..USERS_PER_DAY).all(|user| is_read(&user)));
        assert!((USERS_PER_DAY..20_000).filter(is_read).count() <= 2);
    }

    #[test]
    fn a_void_index_hides_no_record_and_is_written_again() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let files = write_log(dir, 5);
        write_indexes(dir);
        let index = locate_index(&files[3]);
        let whole = fs::read(&index).unwrap();

        // A handover may have copied only the beginning of a file when its index is written.
        let records = fs::read(&files[3]).unwrap();
        fs::write(&files[3], &records[..records.len() - 1]).unwrap();
        write_index(&files[3]).unwrap();
        assert!(find_days(dir).unwrap().is_empty());
        fs::write(&files[3], records).unwrap();
        let stale = fs::read(&index).unwrap();

        let block_bytes = STORED_BLOCK_BYTES as usize;
        for (case, bytes) in [
            ("stale", stale),
            ("empty", Vec::new()),
            ("zeros", vec![0; whole.len()]),
            ("cut", whole[..whole.len() - 1].to_vec()),
            ("moved", [&whole[block_bytes..], &whole[..block_bytes]].concat()),
            ("of another file", fs::read(locate_index(&files[2])).unwrap()),
        ] {
            fs::write(&index, bytes).unwrap();
            assert_eq!(find_days(dir).unwrap(), [3], "{case}");
            assert_eq!(write_indexes(dir), 1, "{case}");
            assert_eq!(fs::read(&index).unwrap(), whole, "{case}");
        }
    }

    #[test]
    fn searches_that_stop_at_each_skipped_file_find_all_records() {
        let dir = tempfile::tempdir().unwrap();
        write_log(dir.path(), 10);
        write_indexes(dir.path());
        let mut before_ms = i64::MAX;
        let mut days = Vec::new();
        let mut searches = 0;
        while before_ms > 0 {
            let found = find_decisions(dir.path(), &[ANNA.into()], before_ms, || false).unwrap();
            before_ms = found.since_ms;
            let records = found.records.iter().filter(|record| record.at_ms >= before_ms);
            days.extend(records.map(|record| record.at_ms / DAY_MS));
            searches += 1;
        }
        assert_eq!((days, searches), (vec![7, 3], 10));
    }

    #[test]
    fn an_index_is_not_copied_and_expires_with_its_file() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let files = write_log(dir, 3);
        let lengths = measure_files(dir).unwrap();
        write_indexes(dir);
        let left_by_crash = locate_index(&files[0]).with_added_extension("partial");
        fs::write(&left_by_crash, "").unwrap();
        assert_eq!(measure_files(dir).unwrap(), lengths);

        remove_expired(dir, LogExpiry { now: UnixMillis(181 * DAY_MS), log_days_max: 0 }).unwrap();
        let paths = [locate_index(&files[0]), left_by_crash, locate_index(&files[1])];
        assert_eq!(paths.map(|path| path.exists()), [false, false, true]);
    }
}
