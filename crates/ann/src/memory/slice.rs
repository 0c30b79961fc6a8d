//! A range of a byte table. The table lives as long as any of its ranges.

use std::ops::{Deref, Range};
use std::sync::Arc;

use crate::memory::table::AlignedTable;

/// A range of a shared byte table.
#[derive(Debug, Clone)]
pub(crate) struct SharedBytes {
    table: Arc<AlignedTable<u8>>,
    range: Range<usize>,
}

impl SharedBytes {
    /// All bytes of a table.
    pub(crate) fn from_table(table: AlignedTable<u8>) -> Self {
        let range = 0..table.len();
        Self { table: Arc::new(table), range }
    }

    /// Returns the first `bytes` bytes and the rest, or `None` if there are fewer.
    pub(crate) fn split_prefix(&self, bytes: usize) -> Option<(Self, Self)> {
        let middle = self.range.start.checked_add(bytes).filter(|&m| m <= self.range.end)?;
        let part = |range| Self { table: Arc::clone(&self.table), range };
        Some((part(self.range.start..middle), part(middle..self.range.end)))
    }
}

impl Deref for SharedBytes {
    type Target = [u8];

    #[inline]
    #[expect(clippy::indexing_slicing, reason = "each range is a part of the whole table")]
    fn deref(&self) -> &[u8] {
        &self.table[self.range.clone()]
    }
}
