//! Installs a snapshot by writing only the rows that differ from the state.
//!
//! A node that was away has most rows of the snapshot already. Loading all of them into a new tree would leave the old
//! tree to be dropped, and sled needs quadratic time for that. So the differences go into a small tree, the *patch*:
//!
//! 1. The patch is written and made durable. A start drops it while it has no state row.
//! 2. Its state row commits it. From then on, readers see the patch over the group's tree.
//! 3. It is merged into the tree, and dropped. A start repeats this step.

use std::ops::Bound;

use bytes::Bytes;

use super::engine::{DatabaseTree, StateDatabase};
use super::error::StoreError;
use super::group::{check_sums, update_hash_and_count};
use super::rows::{FIRST_KEY, KeyValue, STATE_KEY};
use super::state::AppliedState;
use super::view::{KeyRange, MergedRows, RowChange};

/// A patch has the name of its tree with this ending.
const NAME_SUFFIX: &str = ".patch";
/// The last byte of a patch's value. An empty value deletes the row.
const VALUE_MARK: u8 = 1;
const GROUP_KEYS: KeyRange<'static> = (Bound::Included(FIRST_KEY), Bound::Unbounded);

/// The committed differences between a tree and a snapshot.
#[derive(Debug, Clone)]
pub(crate) struct SnapshotPatch(DatabaseTree);

impl SnapshotPatch {
    /// Writes and commits the differences between the tree of that name and the rows of a snapshot.
    pub(crate) fn write(
        engine: &StateDatabase,
        tree_name: &str,
        rows: impl Iterator<Item = Result<KeyValue, StoreError>>,
        state: &AppliedState,
    ) -> Result<Self, StoreError> {
        finish_patch(engine, tree_name)?;
        let (tree, patch) =
            (engine.open_tree(tree_name)?, engine.open_tree(&patch_name(tree_name))?);
        let mut found = AppliedState::default();
        let rows = rows.inspect(|row| {
            if let Ok(row) = row {
                update_hash_and_count(&mut found, &row.key, None, Some(&row.value));
            }
        });
        let changes = find_changes(tree.range(GROUP_KEYS), rows);
        patch.write_each(changes.map(|change| change.map(encode_change)))?;
        check_sums(&found, state)?;
        engine.flush_durably()?;
        let commit = encode_change((STATE_KEY.into(), Some(state.encode().into())));
        patch.write_each(std::iter::once(Ok(commit)))?;
        engine.flush_durably()?;
        Ok(Self(patch))
    }

    /// Returns the value of `key` in the patched tree.
    pub(crate) fn get(&self, tree: &DatabaseTree, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.0.get(key)?.map_or_else(|| tree.get(key), |value| Ok(decode_value(&value)))
    }

    /// Returns the first `limit` rows of a range in the patched tree.
    pub(crate) fn scan_range(
        &self,
        tree: &DatabaseTree,
        range: KeyRange<'_>,
        limit: usize,
    ) -> Result<Vec<KeyValue>, StoreError> {
        MergedRows::new(tree.range(range), self.read_changes(range)).take(limit).collect()
    }

    /// Writes the patch into its tree, durably. Repeating this changes nothing.
    pub(crate) fn merge_into(
        &self,
        engine: &StateDatabase,
        tree: &DatabaseTree,
    ) -> Result<(), StoreError> {
        tree.write_each(self.read_changes((Bound::Unbounded, Bound::Unbounded)))?;
        engine.flush_durably()
    }

    fn read_changes<'k>(
        &self,
        range: KeyRange<'k>,
    ) -> impl Iterator<Item = Result<RowChange, StoreError>> + use<'k> {
        self.0.range(range).map(|row| row.map(|row| (row.key, decode_value(&row.value))))
    }
}

fn patch_name(tree_name: &str) -> String {
    format!("{tree_name}{NAME_SUFFIX}")
}

/// Drops the patch of a tree. That is made durable, since a patch that came back would undo later writes.
pub(crate) fn drop_patch(engine: &StateDatabase, tree_name: &str) -> Result<(), StoreError> {
    engine.drop_tree(&patch_name(tree_name))?;
    engine.flush_durably()
}

/// Merges the patch of a tree if it was committed, and drops it.
fn finish_patch(engine: &StateDatabase, tree_name: &str) -> Result<(), StoreError> {
    if !engine.tree_names().contains(&patch_name(tree_name)) {
        return Ok(());
    }
    let patch = SnapshotPatch(engine.open_tree(&patch_name(tree_name))?);
    if patch.0.get(STATE_KEY)?.is_some() {
        patch.merge_into(engine, &engine.open_tree(tree_name)?)?;
    }
    drop_patch(engine, tree_name)
}

/// Finishes the patches that an earlier process left.
pub(crate) fn finish_all_patches(engine: &StateDatabase) -> Result<(), StoreError> {
    let names = engine.tree_names();
    let mut patched = names.iter().filter_map(|name| name.strip_suffix(NAME_SUFFIX));
    patched.try_for_each(|tree_name| finish_patch(engine, tree_name))
}

fn encode_change((key, value): RowChange) -> RowChange {
    let marked = value.map(|value| [&*value, &[VALUE_MARK]].concat());
    (key, Some(marked.unwrap_or_default().into()))
}

fn decode_value(marked: &Bytes) -> Option<Bytes> {
    marked.len().checked_sub(1).map(|length| marked.slice(..length))
}

/// Returns the changes that turn the rows `old` into the rows `new`. Both are in the order of their keys.
fn find_changes(
    old: impl Iterator<Item = Result<KeyValue, StoreError>>,
    new: impl Iterator<Item = Result<KeyValue, StoreError>>,
) -> impl Iterator<Item = Result<RowChange, StoreError>> {
    let (mut old, mut new) = (old.peekable(), new.peekable());
    std::iter::from_fn(move || {
        loop {
            let is_gone = |row: &Result<KeyValue, StoreError>| match (row, new.peek()) {
                (Ok(row), Some(Ok(next))) => row.key < next.key,
                (Ok(_), Some(Err(_))) => false,
                (Err(_), _) | (_, None) => true,
            };
            if let Some(gone) = old.next_if(is_gone) {
                return Some(gone.map(|row| (row.key, None)));
            }
            let row = match new.next()? {
                Ok(row) => row,
                Err(error) => return Some(Err(error)),
            };
            let before = old.next_if(|before| before.as_ref().is_ok_and(|b| b.key == row.key));
            if !matches!(before, Some(Ok(before)) if before.value == row.value) {
                return Some(Ok((row.key, Some(row.value))));
            }
        }
    })
}

#[cfg(test)]
mod tests;
