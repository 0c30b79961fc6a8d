//! Scores by the lists of this domain.

use bailiwick_core::ranking::{BlendPart, RowFilter, RowId, ScoreWeights};
use bailiwick_learning::NeighborScores;

use super::RowScores;
use crate::catalog::RowBinding;
use crate::models::ServedLists;
use crate::recommend::evidence::Evidence;
use crate::recommend::seeds::SeedItems;

/// The sum of the seeds' lists of one kind.
pub(super) struct ListScores<'a> {
    lists: &'a RowBinding<ServedLists>,
    scores: NeighborScores,
}

impl<'a> ListScores<'a> {
    pub(super) fn new(
        part: BlendPart,
        evidence: &Evidence<'a>,
        seeds: &SeedItems,
        filter: &RowFilter<'_>,
    ) -> Option<Self> {
        let served = evidence.lists?;
        let (lists, users_min) = (&served.lists, served.lists.pair_users_min(evidence.floor));
        let shown = |item| served.number_to_row(item).is_some_and(|row| filter.allows(row));
        let number = |(row, weight)| Some((served.row_to_number(row)?, weight));
        let sum_latest = |kind, most, fade| {
            let latest = seeds.latest_rows(most, fade).filter_map(number);
            NeighborScores::from_history(kind, latest, users_min, shown)
        };
        let scores = match part {
            BlendPart::Next => sum_latest(&lists.next, 30, |place| {
                0.4 * (-place / 1.5).exp() + 0.6 * (-place / 8.0).exp()
            }),
            BlendPart::Adjacent => sum_latest(&lists.adjacent, 10, |place| (-2.0 * place).exp()),
            BlendPart::Orders => sum_latest(&lists.orders, 10, |place| (-place / 2.0).exp()),
            _ => {
                let learned = Some(evidence.model_weights()).filter(|by| by.taken_together() > 0.0);
                let (weights, taken) =
                    (learned.unwrap_or(ScoreWeights::DEFAULT), seeds.weighted_rows());
                lists.taste.score_taken_together(
                    weights,
                    taken.filter_map(number),
                    users_min,
                    shown,
                )
            }
        };
        Some(Self { lists: served, scores })
    }
}

impl RowScores for ListScores<'_> {
    fn find_best(&self, wanted: usize, filter: &RowFilter<'_>) -> Result<Vec<RowId>, String> {
        let shown = |item| self.lists.number_to_row(item).is_some_and(|row| filter.allows(row));
        let best = self.scores.top_items(wanted, shown).into_iter();
        Ok(best.filter_map(|(item, _)| self.lists.number_to_row(item)).collect())
    }

    fn score(&self, row: RowId) -> f32 {
        self.lists.row_to_number(row).map_or(0.0, |item| self.scores.score(item))
    }

    fn explanation_item(&self, row: RowId) -> Option<RowId> {
        self.lists.number_to_row(self.scores.explanation_item(self.lists.row_to_number(row)?)?)
    }
}
