//! The expensive scores and explanations of a history, kept for its next request.

use bailiwick_ann::AnnError;
use bailiwick_core::ranking::{ItemFilter, ItemIndex, ScoreCell, SourceScore};
use parking_lot::Mutex;

use super::{ItemScores, attach_score};

/// The most items of one memo. A full one starts again.
const MEMO_ITEMS_MAX: usize = 1024;

/// Values by index, ascending.
#[derive(Default)]
struct ItemMemo<T>(Vec<(ItemIndex, T)>);

impl<T: Copy> ItemMemo<T> {
    fn get_or_compute(&mut self, index: ItemIndex, compute: impl FnOnce() -> T) -> T {
        if self.0.len() == MEMO_ITEMS_MAX {
            self.0.clear();
        }
        let place = self.0.partition_point(|(own, _)| *own < index);
        if let Some((_, value)) = self.0.get(place).filter(|(own, _)| *own == index) {
            return *value;
        }
        let value = compute();
        self.0.insert(place, (index, value));
        value
    }

    fn count_bytes(&self) -> usize {
        self.0.capacity() * size_of::<(ItemIndex, T)>()
    }
}

/// The results of one source so far. No filter may change that source's scores.
#[derive(Default)]
pub(super) struct ScoreMemo {
    scores: Mutex<ItemMemo<f32>>,
    explanations: Mutex<ItemMemo<Option<ItemIndex>>>,
}

impl ScoreMemo {
    pub(super) fn count_bytes(&self) -> usize {
        self.scores.lock().count_bytes() + self.explanations.lock().count_bytes()
    }
}

/// Scores that are computed only if the memo lacks them.
pub(super) struct MemoizedScores<'a> {
    pub(super) inner: Box<dyn ItemScores + 'a>,
    pub(super) memo: &'a ScoreMemo,
}

impl ItemScores for MemoizedScores<'_> {
    fn find_best(
        &self,
        wanted: usize,
        filter: &ItemFilter<'_>,
    ) -> Result<Vec<ItemIndex>, AnnError> {
        self.inner.find_best(wanted, filter)
    }

    fn score(&self, index: ItemIndex) -> f32 {
        self.memo.scores.lock().get_or_compute(index, || self.inner.score(index))
    }

    fn can_judge(&self, index: ItemIndex) -> bool {
        self.inner.can_judge(index)
    }

    fn score_items(&self, label: &SourceScore, indices: &[ItemIndex], cells: &mut [ScoreCell]) {
        let mut scores = self.memo.scores.lock();
        for (index, cell) in indices.iter().zip(cells) {
            cell.fill_with(|| {
                attach_score(label, scores.get_or_compute(*index, || self.inner.score(*index)))
            });
        }
    }

    fn explanation_item(&self, index: ItemIndex) -> Option<ItemIndex> {
        self.memo.explanations.lock().get_or_compute(index, || self.inner.explanation_item(index))
    }
}
