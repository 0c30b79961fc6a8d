//! Immutable tables. They lie in their own memory, or are views into a file that was read or mapped.
#![allow(
    unsafe_code,
    reason = "nothing safe views a mapped file as numbers for as long as the file is held"
)]

use std::fs::File;
use std::ops::{Deref, Range};
use std::ptr::NonNull;
use std::sync::Arc;

#[cfg(target_os = "linux")]
use memmap2::Advice;
use memmap2::Mmap;

use crate::memory::huge_pages::{HugePageBuf, Plain};

/// The bytes of a whole file.
#[derive(Debug)]
pub(crate) enum FileBytes {
    /// The file was read into memory.
    Read(HugePageBuf<u8>),
    /// The file is mapped from where the system caches it.
    Mapped(Mmap),
}

impl FileBytes {
    /// Memory-maps a file for reading.
    ///
    /// The mapping relies on how index files are written. A writer uses another name, and renames the file once it is
    /// complete. It never writes in place, so the mapped bytes do not change. A file that is replaced or removed
    /// lives on until its last mapping ends.
    ///
    /// If a program truncates the file anyway, a touch beyond the new end kills this process with a bus error. If a
    /// program writes into the file, answers change. Still no search reads outside its memory: lengths are stored
    /// apart from the mapping, and ids are clamped to them.
    ///
    /// # Errors
    /// The system's error.
    pub(crate) fn map_file(file: &File) -> std::io::Result<Self> {
        // SAFETY: no program writes to the file, as explained above.
        let map = unsafe { Mmap::map(file) }?;
        advise(&map);
        Ok(Self::Mapped(map))
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Read(bytes) => bytes,
            Self::Mapped(map) => map,
        }
    }
}

/// Asks the system for huge pages. What is not in memory yet then arrives on huge pages, if the file system has them.
/// Searches read it as fast as the process's own memory. What the system has already read on small pages stays there.
/// A refusal only costs speed. Asking for the whole file at once took longer than it saved.
fn advise(map: &Mmap) {
    #[cfg(target_os = "linux")]
    {
        _ = map.advise(Advice::HugePage);
    }
    #[cfg(not(target_os = "linux"))]
    let _ = map;
}

/// A table of fixed length that starts on a cache line.
///
/// INVARIANT: `start` is aligned for a `T`. The `len` values there are initialised, do not change, and live as long
/// as `backing`.
pub(crate) struct AlignedTable<T: Plain> {
    start: NonNull<T>,
    len: usize,
    backing: Backing<T>,
}

/// The memory that a table lies in.
enum Backing<T: Plain> {
    Own(HugePageBuf<T>),
    Shared(Arc<FileBytes>),
}

// SAFETY: the content of a table does not change, and any thread may read and drop both kinds of memory.
unsafe impl<T: Plain> Send for AlignedTable<T> {}
// SAFETY: as above; shared access only reads.
unsafe impl<T: Plain> Sync for AlignedTable<T> {}

/// Bytes of a cache line. Tables start at multiples of it.
const LINE: usize = 64;

impl<T: Plain> AlignedTable<T> {
    /// Returns a range of the file as a table of numbers. The range must be within the file, start on a cache line
    /// and hold whole numbers. Otherwise this returns `None`.
    pub(crate) fn from_file_bytes(file: &Arc<FileBytes>, range: Range<usize>) -> Option<Self> {
        let bytes = file.as_bytes().get(range)?;
        let whole = bytes.len().is_multiple_of(size_of::<T>());
        let aligned = bytes.is_empty() || bytes.as_ptr().addr().is_multiple_of(LINE);
        if !whole || !aligned {
            return None;
        }
        // An empty table may start anywhere.
        let start =
            if bytes.is_empty() { NonNull::dangling() } else { NonNull::from(bytes).cast::<T>() };
        let backing = Backing::Shared(Arc::clone(file));
        Some(Self { start, len: bytes.len() / size_of::<T>(), backing })
    }
}

impl<T: Plain> From<HugePageBuf<T>> for AlignedTable<T> {
    fn from(own: HugePageBuf<T>) -> Self {
        let values: &[T] = &own;
        Self { start: NonNull::from(values).cast(), len: values.len(), backing: Backing::Own(own) }
    }
}

impl<T: Plain> Deref for AlignedTable<T> {
    type Target = [T];

    #[inline(always)]
    fn deref(&self) -> &[T] {
        // SAFETY: by the invariant. `backing` keeps the memory in place when the table moves. Every bit pattern is a
        // `T`, and no code can write to the memory.
        unsafe { std::slice::from_raw_parts(self.start.as_ptr(), self.len) }
    }
}

impl<T: Plain> std::fmt::Debug for AlignedTable<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.backing {
            Backing::Own(own) => own.fmt(f),
            Backing::Shared(file) => {
                write!(f, "{} values of {} bytes", self.len, file.as_bytes().len())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn check(file: &Arc<FileBytes>) {
        let numbers = |from: usize, to: usize| AlignedTable::<u32>::from_file_bytes(file, from..to);
        let expected: Vec<u32> = (16..32).collect();
        assert_eq!(*numbers(64, 128).unwrap(), *expected);
        assert!(numbers(64, 64).unwrap().is_empty() && numbers(256, 256).unwrap().is_empty());
        assert!(numbers(64, 127).is_none(), "no whole numbers");
        assert!(numbers(32, 64).is_none(), "off a line");
        assert!(numbers(192, 260).is_none() && numbers(320, 320).is_none(), "beyond the end");
        assert_eq!(AlignedTable::<u8>::from_file_bytes(file, 0..3).unwrap()[..], [0, 0, 0]);
    }

    #[test]
    fn what_is_read_and_what_is_mapped_shows_the_same() {
        let bytes: Vec<u8> = (0_u32..64).flat_map(u32::to_ne_bytes).collect();
        check(&Arc::new(FileBytes::Read(HugePageBuf::from_slice(&bytes).unwrap())));
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(&bytes).unwrap();
        check(&Arc::new(FileBytes::map_file(&file).unwrap()));
    }

    #[test]
    fn a_store_lives_as_long_as_its_last_table() {
        let file = Arc::new(FileBytes::Read(HugePageBuf::from_slice(&[7_u8; 128]).unwrap()));
        let weak = Arc::downgrade(&file);
        let tables = [0..64, 64..128]
            .map(|range| AlignedTable::<u8>::from_file_bytes(&file, range).unwrap());
        drop(file);
        let [first, second] = tables;
        drop(first);
        assert!(weak.upgrade().is_some() && second.iter().all(|&b| b == 7));
        drop(second);
        assert!(weak.upgrade().is_none());
    }
}
