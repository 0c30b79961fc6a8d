//! Refuses a zip archive whose parts would fill the memory, before any part is unpacked.

use std::io::{Read, Seek};

use zip::ZipArchive;

use super::UNREADABLE;
use crate::ReadError;
use crate::text::{UNPACKED_BYTES_FREE, UNPACKED_RATIO_MAX};

/// Shared texts and styles stay in memory. Beyond this size, they may grow only by [`LOADED_RATIO_MAX`].
const LOADED_BYTES_FREE: u64 = 32 << 20;
const LOADED_RATIO_MAX: u64 = 20;

/// Checks the declared sizes, and returns their sum. The zip crate fails when a part outgrows its own.
pub(super) fn check_sizes(
    archive: &mut ZipArchive<impl Read + Seek>,
    file_bytes: u64,
) -> Result<u64, ReadError> {
    let mut unpacked_bytes = 0_u64;
    let mut bytes_left = file_bytes;
    let mut excess = 0_u64;
    for at in 0..archive.len() {
        let part = archive.by_index_raw(at).map_err(|_| UNREADABLE)?;
        let name = String::from_utf8_lossy(part.name_raw());
        let packed = part.compressed_size();
        bytes_left = bytes_left.checked_sub(packed).ok_or(UNREADABLE)?;
        excess = excess.saturating_add(part.size().saturating_sub(packed * UNPACKED_RATIO_MAX));
        unpacked_bytes = unpacked_bytes.saturating_add(part.size());
        let is_loaded = ["sharedstrings", "styles"].iter().any(|x| name.to_lowercase().contains(x));
        if excess > UNPACKED_BYTES_FREE
            || is_loaded && part.size() > LOADED_BYTES_FREE + packed * LOADED_RATIO_MAX
        {
            return Err(ReadError::TooLarge {
                place: format!("its part `{name:.60}` of {packed} bytes"),
                problem: "unpacks to far more than a spreadsheet does: save the sheet as CSV",
            });
        }
    }
    Ok(unpacked_bytes)
}
