//! The rows of a group as readers see them: the live layer over the frozen one, over the snapshot.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::error::StoreError;
use super::layer::ChangeLayer;
use super::rows::KeyValue;
use super::state::AppliedState;
use super::view::{ChangeIterator, KeyRange, MergedChanges};
use crate::snapshot::table::SnapshotTable;

/// Rows in the order of their keys.
pub(crate) type RowIterator<'a> = Box<dyn Iterator<Item = Result<KeyValue, StoreError>> + 'a>;

/// The layers of one moment. They stay readable while this value exists, even if their files are deleted.
#[derive(Debug, Clone, Default)]
pub(crate) struct LayerStack {
    pub(super) snapshot: Option<Arc<SnapshotTable>>,
    /// The changes that the next snapshot takes in, with the state after them.
    pub(super) frozen: Option<(Arc<ChangeLayer>, AppliedState)>,
    /// The layer that takes writes. The first write creates it.
    pub(super) live: Option<Arc<ChangeLayer>>,
    /// A removed group must not pass for an empty one.
    pub(super) is_removed: bool,
}

impl LayerStack {
    pub(super) fn from_snapshot(snapshot: Option<Arc<SnapshotTable>>) -> Self {
        Self { snapshot, ..Self::default() }
    }

    /// Opens the layers that follow from the snapshot, as far as they are valid. Returns them with their state.
    pub(super) fn open(
        group_dir: &Path,
        snapshot: Option<Arc<SnapshotTable>>,
        cache_bytes: u64,
    ) -> Result<(Self, AppliedState), StoreError> {
        let mut stack = Self::from_snapshot(snapshot);
        let mut state = stack.state_below_live();
        while stack.frozen.is_none() && ChangeLayer::path_over(group_dir, &state).exists() {
            let opened = ChangeLayer::open(group_dir, &state, cache_bytes);
            match opened.and_then(|layer| Ok((layer.verify()?, layer))) {
                Ok((Some(after), layer)) if after.last_applied > state.last_applied => {
                    let below = std::mem::replace(&mut state, after);
                    stack.frozen = stack.live.replace(Arc::new(layer)).map(|older| (older, below));
                }
                Ok(_) => break,
                Err(why) if why.is_environmental() => return Err(why),
                Err(why) => {
                    tracing::error!(%why, "the applied state is rebuilt");
                    break;
                }
            }
        }
        Ok((stack, state))
    }

    pub(crate) fn state_below_live(&self) -> AppliedState {
        let frozen = self.frozen.as_ref().map(|(_, state)| state);
        frozen.or(self.snapshot.as_ref().map(|table| &table.state)).cloned().unwrap_or_default()
    }

    /// Returns the layers, the oldest first.
    pub(super) fn layers(&self) -> impl Iterator<Item = &Arc<ChangeLayer>> {
        self.frozen.iter().map(|(layer, _)| layer).chain(&self.live)
    }

    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let changed = self.live.as_ref().map(|layer| layer.get(key)).transpose()?.flatten();
        changed.map_or_else(|| self.get_below_live(key), Ok)
    }

    fn check_present(&self) -> Result<(), StoreError> {
        if self.is_removed { Err(StoreError::Absent) } else { Ok(()) }
    }

    fn get_below_live(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.check_present()?;
        match self.frozen.as_ref().map(|(layer, _)| layer.get(key)).transpose()?.flatten() {
            Some(changed) => Ok(changed),
            None => self.snapshot.as_ref().map_or(Ok(None), |table| table.get(key)),
        }
    }

    /// Returns the living rows of a range.
    pub(crate) fn range<'a>(&'a self, range: KeyRange<'a>) -> RowIterator<'a> {
        Box::new(self.list_changes(range).filter_map(|change| match change {
            Ok((key, value)) => Some(Ok(KeyValue { key, value: value? })),
            Err(error) => Some(Err(error)),
        }))
    }

    /// Returns them with the markers of the deleted ones.
    pub(super) fn list_changes<'a>(&'a self, range: KeyRange<'a>) -> ChangeIterator<'a> {
        let cold = self.snapshot.iter().flat_map(move |table| table.range(range));
        let cold = cold.map(|row| row.map(|row| (row.key, Some(row.value))));
        let cold = Box::new(self.check_present().err().map(Err).into_iter().chain(cold));
        self.layers().fold(cold, |below: ChangeIterator<'a>, layer| {
            Box::new(MergedChanges::new(below, layer.range(range)))
        })
    }
}
