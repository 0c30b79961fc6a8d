//! The lists of the index. One that comes from a saved index is read in place, and copied only when it changes.

use std::hash::Hash;
use std::ops::Deref;

use bytemuck::Pod;
use bytes::Bytes;
use foldhash::HashMap;

/// A list of numbers, in its own memory or in that of a saved index.
#[derive(Debug, Clone)]
pub(super) enum CowList<T> {
    Own(Vec<T>),
    /// The bytes are aligned for `T`.
    Saved(Bytes),
}

impl<T> Default for CowList<T> {
    fn default() -> Self {
        Self::Own(Vec::new())
    }
}

impl<T: Pod> Deref for CowList<T> {
    type Target = [T];

    #[inline]
    fn deref(&self) -> &[T] {
        match self {
            Self::Own(values) => values,
            Self::Saved(bytes) => bytemuck::cast_slice(bytes),
        }
    }
}

impl<T: Pod> CowList<T> {
    fn change(&mut self, change: impl FnOnce(&mut Vec<T>)) {
        if let Self::Saved(_) = self {
            *self = Self::Own(self.to_vec());
        }
        if let Self::Own(values) = self {
            change(values);
        }
    }
}

/// The items of each key, ascending.
#[derive(Debug, Clone)]
pub(super) struct PostingLists<K>(pub(super) HashMap<K, CowList<u32>>);

impl<K> Default for PostingLists<K> {
    fn default() -> Self {
        Self(HashMap::default())
    }
}

impl<K: Eq + Hash> PostingLists<K> {
    #[inline]
    pub(super) fn get(&self, key: K) -> &[u32] {
        self.0.get(&key).map_or(&[], |items| items)
    }

    /// Adds an item, and returns the list. The lists are most of the index, so they grow by a quarter and do not double.
    pub(super) fn insert_item(&mut self, key: K, item: u32) -> &[u32] {
        let list = self.0.entry(key).or_default();
        list.change(|items| {
            if items.len() == items.capacity() {
                items.reserve_exact(items.len() / 4 + 2);
            }
            if items.last().is_none_or(|last| *last < item) {
                items.push(item);
            } else {
                items.insert(items.partition_point(|other| *other < item), item);
            }
        });
        list
    }

    pub(super) fn remove_item(&mut self, key: K, item: u32) {
        let Some(list) = self.0.get_mut(&key) else { return };
        if let Ok(place) = list.binary_search(&item) {
            list.change(|items| _ = items.remove(place));
        }
        if list.is_empty() {
            self.0.remove(&key);
        }
    }
}
