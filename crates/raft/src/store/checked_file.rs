//! Small files with a checksum, which shows any damage.

use std::fs;
use std::path::Path;

use bailiwick_base::durable::{self, FileAccess};

use super::error::StoreError;

/// The first bytes of a checked file.
const MAGIC: &[u8; 8] = b"BWCHECK1";

/// Replaces the file at `path` with `body` and its checksum, durably.
///
/// # Errors
/// [`StoreError::Io`]. The old file then still exists.
pub fn write_checked(path: &Path, body: &[u8]) -> Result<(), StoreError> {
    let bytes = [MAGIC.as_slice(), &crc32fast::hash(body).to_le_bytes(), body].concat();
    durable::replace_file(path, FileAccess::Public, &bytes).map_err(StoreError::io("write", path))
}

/// Reads a file that [`write_checked`] wrote. Returns `None` if there is no such file.
///
/// # Errors
/// [`StoreError::Damaged`] when the file is not what was written, [`StoreError::Io`] when it can't be read.
pub fn read_checked(path: &Path) -> Result<Option<Vec<u8>>, StoreError> {
    let bytes = match fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(StoreError::io("read", path)(error)),
    };
    let damaged =
        |why: &str| StoreError::Damaged { what: path.display().to_string(), why: why.to_owned() };
    let rest =
        bytes.strip_prefix(MAGIC).ok_or_else(|| damaged("its magic number does not match"))?;
    let (checksum, body) =
        rest.split_first_chunk::<4>().ok_or_else(|| damaged("it is too short"))?;
    if crc32fast::hash(body) != u32::from_le_bytes(*checksum) {
        return Err(damaged("its checksum does not match"));
    }
    Ok(Some(body.to_vec()))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_flipped_or_missing_byte_is_found() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("mark");
        assert!(read_checked(&path).unwrap().is_none());
        write_checked(&path, b"first").unwrap();
        write_checked(&path, b"second").unwrap();
        assert_eq!(read_checked(&path).unwrap().as_deref(), Some(b"second".as_slice()));
        let good = fs::read(&path).unwrap();
        for at in 0..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 1;
            fs::write(&path, &bad).unwrap();
            assert_matches!(read_checked(&path), Err(StoreError::Damaged { .. }), "flip at {at}");
            fs::write(&path, &good[..at]).unwrap();
            assert_matches!(read_checked(&path), Err(StoreError::Damaged { .. }), "cut at {at}");
        }
    }
}
