//! The expensive scores and explanations of a history, kept for its next request.

use bailiwick_ann::AnnError;
use bailiwick_core::ranking::{RowFilter, RowId, ScoreCell, SourceScore};
use parking_lot::Mutex;

use super::{RowScores, attach_score};

/// The most rows of one memo. A full one starts again.
const MEMO_ROWS_MAX: usize = 1024;

/// Values by row, ascending.
#[derive(Default)]
struct RowMemo<T>(Vec<(RowId, T)>);

impl<T: Copy> RowMemo<T> {
    fn get_or_compute(&mut self, row: RowId, compute: impl FnOnce() -> T) -> T {
        if self.0.len() == MEMO_ROWS_MAX {
            self.0.clear();
        }
        let place = self.0.partition_point(|(own, _)| *own < row);
        if let Some((_, value)) = self.0.get(place).filter(|(own, _)| *own == row) {
            return *value;
        }
        let value = compute();
        self.0.insert(place, (row, value));
        value
    }

    fn count_bytes(&self) -> usize {
        self.0.capacity() * size_of::<(RowId, T)>()
    }
}

/// The results of one source so far. No filter may change that source's scores.
#[derive(Default)]
pub(super) struct ScoreMemo {
    scores: Mutex<RowMemo<f32>>,
    explanations: Mutex<RowMemo<Option<RowId>>>,
}

impl ScoreMemo {
    pub(super) fn count_bytes(&self) -> usize {
        self.scores.lock().count_bytes() + self.explanations.lock().count_bytes()
    }
}

/// Scores that are computed only if the memo lacks them.
pub(super) struct MemoizedScores<'a> {
    pub(super) inner: Box<dyn RowScores + 'a>,
    pub(super) memo: &'a ScoreMemo,
}

impl RowScores for MemoizedScores<'_> {
    fn find_best(&self, wanted: usize, filter: &RowFilter<'_>) -> Result<Vec<RowId>, AnnError> {
        self.inner.find_best(wanted, filter)
    }

    fn score(&self, row: RowId) -> f32 {
        self.memo.scores.lock().get_or_compute(row, || self.inner.score(row))
    }

    fn can_judge(&self, row: RowId) -> bool {
        self.inner.can_judge(row)
    }

    fn score_rows(&self, label: &SourceScore, rows: &[RowId], cells: &mut [ScoreCell]) {
        let mut scores = self.memo.scores.lock();
        for (row, cell) in rows.iter().zip(cells) {
            cell.fill_with(|| {
                attach_score(label, scores.get_or_compute(*row, || self.inner.score(*row)))
            });
        }
    }

    fn explanation_item(&self, row: RowId) -> Option<RowId> {
        self.memo.explanations.lock().get_or_compute(row, || self.inner.explanation_item(row))
    }
}
