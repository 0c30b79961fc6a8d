//! Learns the blends of a domain. Events are held back from the lists, and then asked for with the sources that serve
//! requests.

mod next_items;
mod order_priors;
mod orders;
mod short_lives;

pub use next_items::BlendTrainingData;
pub use order_priors::choose_order_priors;
pub use orders::{HeldBackOrder, OrderTrainingData};

use bailiwick_core::policy::AlgorithmVariant;
use bailiwick_core::ranking::{
    BlendTrial, Candidate, CandidateFilter, CandidateSource, ItemIndex, PartScores, RankingRequest,
    collect_scores,
};

use super::source_table::{SeededKind, SourceKind, SourceWeight};
use crate::catalog::CatalogView;

/// With fewer cases the priors stay.
const CASES_MIN: usize = 50;

/// A request whose right answers are known.
struct TrialQuestion<'a> {
    sources: &'a [Box<dyn CandidateSource + 'a>],
    filters: &'a [Box<dyn CandidateFilter + 'a>],
    taken: &'a [ItemIndex],
}

impl TrialQuestion<'_> {
    /// Asks the sources, and adds their candidates as one case. `describe` gives the factors of an item's relevance.
    fn add_to(
        &self,
        trial: &mut BlendTrial,
        catalog: &CatalogView<'_>,
        describe: impl Fn(ItemIndex) -> PartScores,
    ) {
        let rules = RankingRequest {
            granted_signals: AlgorithmVariant::ProfileStandard.required_signals(),
            limit: 20,
            constraints: Default::default(),
            objectives: Default::default(),
            exploration: Default::default(),
            pins: Vec::new(),
        };
        let candidates = collect_scores(&rules, self.sources, self.filters, catalog);
        let safe_join =
            |index: &ItemIndex| candidates.iter().position(|candidate| candidate.index == *index);
        let taken: Vec<_> = self.taken.iter().filter_map(safe_join).collect();
        if !taken.is_empty() {
            let scores: Vec<_> =
                candidates.iter().map(|own| add_scores(describe(own.index), own)).collect();
            trial.add_case(&scores, &taken);
        }
    }
}

#[expect(clippy::indexing_slicing, reason = "there is a score for each part")]
fn add_scores(mut parts: PartScores, candidate: &Candidate) -> PartScores {
    for score in &candidate.source_scores {
        let part = match SourceKind::from_name(score.source).map(|kind| kind.weight) {
            Some(SourceWeight::Learned(part)) => Some(part),
            _ => SeededKind::from_name(score.source).map(|kind| kind.part),
        };
        if let Some(part) = part {
            parts.scores[part as usize] = score.score;
        }
    }
    parts
}
