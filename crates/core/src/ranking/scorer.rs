//! The scorer: it combines the scores of all sources into one.

use super::{Candidate, CandidateTable, ItemIndex, SourceScore};

/// The weight of a source or objective.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct RankingParameter {
    /// The name of the source or objective. The language files describe it as `parameter.NAME`.
    pub source: &'static str,
    pub weight: f32,
}

/// Combines the scores that sources gave a candidate.
pub trait CandidateScorer {
    /// Returns how much a source's score adds to the combined score of an item.
    fn contribution(&self, index: ItemIndex, source_score: &SourceScore) -> f32;

    /// Returns the combined score. It is the sum of the contributions, so they explain the score completely.
    fn score(&self, candidate: &Candidate) -> f32 {
        candidate.source_scores.iter().map(|score| self.contribution(candidate.index, score)).sum()
    }

    /// Returns the candidates that the slate may have, each with exactly its [`CandidateScorer::score`]. It is called
    /// first.
    fn score_table(&self, table: &CandidateTable) -> Vec<(ItemIndex, f32)>;

    /// Returns whether [`Self::score_table`] keeps every item, and scores it whatever the other items are. A higher score
    /// of a source must never lower the result.
    fn can_score_batches(&self) -> bool {
        true
    }

    /// Returns the number of candidates that a source brings, `most` as a rule. A slate has at most a quarter of `most`.
    fn candidate_quota(&self, _source: &str, most: usize) -> usize {
        most
    }

    /// Returns the weights of the sources in `used`, scaled to a sum of 1, largest first.
    fn main_parameters(&self, used: &[&'static str]) -> Vec<RankingParameter>;
}

/// A scorer that adds the weighted scores of the sources.
#[derive(Debug, Clone, PartialEq)]
pub struct LinearScorer {
    weights: Vec<RankingParameter>,
}

impl LinearScorer {
    /// Returns a scorer with these weights. A source without a weight counts 0.
    pub fn new(weights: Vec<RankingParameter>) -> Self {
        Self { weights }
    }

    fn weigh_source(&self, source: &str) -> f32 {
        self.weights.iter().find(|known| known.source == source).map_or(0.0, |known| known.weight)
    }
}

impl CandidateScorer for LinearScorer {
    fn contribution(&self, _: ItemIndex, source_score: &SourceScore) -> f32 {
        self.weigh_source(source_score.source) * source_score.score
    }

    fn score_table(&self, table: &CandidateTable) -> Vec<(ItemIndex, f32)> {
        let sums = table.sum_scores(|source| self.weigh_source(source));
        table.indices().iter().copied().zip(sums).collect()
    }

    fn main_parameters(&self, used: &[&'static str]) -> Vec<RankingParameter> {
        let mut out: Vec<RankingParameter> =
            self.weights.iter().filter(|w| used.contains(&w.source)).copied().collect();
        let sum: f32 = out.iter().map(|w| w.weight).sum();
        for weight in &mut out {
            weight.weight = if sum > 0.0 { weight.weight / sum } else { 0.0 };
        }
        out.sort_by(|a, b| b.weight.total_cmp(&a.weight));
        out
    }
}
