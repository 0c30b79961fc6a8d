//! The heads of a file. Each seals the frames since the one before.
//!
//! The chain alone does not stop a node that rewrites a whole file, or cuts its end. So the domain keeps a digest of
//! the heads, and their lengths. `digest = SHA-256(digest before, SHA-256(new bytes))`.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::Path;

use bailiwick_core::hash::sha256_of;
use bailiwick_proto::store::LogHeadRecord;

use super::batch::{LoggedRecord, visit_chain};
use super::chain::{ChainError, ChainPrefix, FILE_HEADER, HASH_BYTES};

/// Returns the digest after one more head.
pub fn extend_digest(before: &[u8], sha256: &[u8]) -> Vec<u8> {
    sha256_of(&[before, sha256].concat()).into()
}

/// Returns the bytes that the heads of a file cover.
pub fn count_sealed(heads: &LogHeadRecord) -> u64 {
    heads.lengths.iter().copied().map(u64::from).sum()
}

/// Returns the whole frames after the first `sealed` bytes. They are on disk then, so no power cut takes them back.
pub fn read_unsealed(path: &Path, sealed: u64) -> Result<Vec<u8>, ChainError> {
    // Behind a header, the last sealed hash and the frames after it read as a file of their own.
    let mut bytes = if sealed == 0 { Vec::new() } else { FILE_HEADER.to_vec() };
    let start = if sealed == 0 { 0 } else { FILE_HEADER.len() + HASH_BYTES };
    let mut read = || {
        let mut file = File::open(path)?;
        file.seek(SeekFrom::Start(sealed.saturating_sub(HASH_BYTES as u64)))?;
        file.read_to_end(&mut bytes)?;
        file.sync_data()
    };
    read().map_err(ChainError::io(path))?;
    let end = ChainPrefix::read(path, &bytes)?.map_or(0, |chain| chain.valid_len);
    Ok(bytes.get(start..end).unwrap_or_default().to_vec())
}

/// A file whose chain and heads are intact.
#[derive(Debug, Default)]
pub struct IntactFile {
    /// The hash that it begins with, and the one that the next file must begin with. Both are empty without a header.
    pub hashes: [Vec<u8>; 2],
    /// The number of its records.
    pub records: u64,
    /// The bytes after the last head.
    pub unsealed_bytes: u64,
}

/// Checks a file against its chain and its heads, and shows each record to `visit`. An error says what is wrong.
pub fn check_file(
    bytes: &[u8],
    heads: &LogHeadRecord,
    mut visit: impl FnMut(LoggedRecord<'_>),
) -> Result<IntactFile, String> {
    let describe = |error| match error {
        ChainError::BrokenChain { offset, .. } => {
            format!("a record at byte {offset} was changed, dropped or moved")
        }
        _ => "the file is no decision log".to_owned(),
    };
    let chain = ChainPrefix::read(Path::new(""), bytes).map_err(describe)?;
    let intact = chain.as_ref().map_or(0, |chain| chain.valid_len);
    let sealed = count_sealed(heads);
    if (intact as u64) < sealed {
        return Err(format!("the domain has sealed {sealed} bytes, and only {intact} are intact"));
    }
    let mut rest = bytes;
    let mut digest = Vec::new();
    for length in &heads.lengths {
        let part = rest.split_off(..*length as usize).unwrap_or_default();
        digest = extend_digest(&digest, &sha256_of(part));
    }
    if digest != heads.digest {
        return Err("the file was rewritten: it is not the one that the domain has sealed".into());
    }
    let Some(chain) = chain else { return Ok(IntactFile::default()) };
    let first = bytes.iter().skip(FILE_HEADER.len()).take(chain.hash.len()).copied().collect();
    let mut records = 0;
    let count = |record: LoggedRecord<'_>| {
        records += 1;
        visit(record);
    };
    visit_chain(Path::new(""), &chain, count).map_err(describe)?;
    Ok(IntactFile {
        hashes: [first, chain.hash.into()],
        records,
        unsealed_bytes: rest.len() as u64,
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use bailiwick_proto::store::DecisionRecord;

    use super::*;
    use crate::decision_log::{DecisionLogWriter, PendingRecord};

    /// Writes a frame for each variant, and seals after every second one. Returns the file, its heads and its frames' ends.
    fn write_log(variants: &[&str]) -> (Vec<u8>, LogHeadRecord, Vec<usize>) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("1970-01-01.00000000.180.batches");
        let mut writer = DecisionLogWriter::open(dir.path()).unwrap();
        let mut heads = LogHeadRecord::default();
        let mut ends = Vec::new();
        for (number, variant) in variants.iter().enumerate() {
            let record = DecisionRecord { variant: (*variant).into(), ..Default::default() };
            writer.append(vec![PendingRecord { record, log_days: 180 }]).unwrap();
            ends.push(fs::read(&path).unwrap().len());
            if number % 2 == 1 {
                let new = read_unsealed(&path, count_sealed(&heads)).unwrap();
                heads.lengths.push(new.len() as u32);
                heads.digest = extend_digest(&heads.digest, &sha256_of(&new));
            }
        }
        (fs::read(&path).unwrap(), heads, ends)
    }

    #[test]
    fn every_change_of_sealed_records_is_found() {
        let (bytes, heads, ends) = write_log(&["a", "b", "c", "d", "e"]);
        let check = |bytes: &[u8]| check_file(bytes, &heads, |_| {});
        let intact = check(&bytes).unwrap();
        assert_eq!((intact.records, intact.unsealed_bytes as usize), (5, ends[4] - ends[3]));
        for at in 0..ends[3] {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            assert!(check(&changed).is_err() && check(&bytes[..at]).is_err(), "byte {at}");
        }
        // A node can compute a new chain, but it can't change the heads.
        for forged in
            [["a", "x", "c", "d", "e"], ["a", "c", "d", "e", "f"], ["b", "a", "c", "d", "e"]]
        {
            assert!(check(&write_log(&forged).0).unwrap_err().contains("rewritten"), "{forged:?}");
        }
    }
}
