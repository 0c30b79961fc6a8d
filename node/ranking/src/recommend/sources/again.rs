//! The row `again`: the user's own items. Those left in the cart come first, then those bought repeatedly, then those
//! viewed. An item that was only bought once is not wanted again.

use std::collections::BTreeSet;

use bailiwick_core::policy::{Signal, SignalSet};
use bailiwick_core::ranking::{CandidateSource, RowFilter, RowId, SourceScore};
use bailiwick_proto::validate::EventKind;

use super::CandidateResult;
use crate::catalog::CatalogView;
use crate::recommend::row::can_show_history;
use crate::recommend::source_table;
use crate::recommend::{PastInteraction, RecommendationInput};

/// The item at this place scores half as much as the first.
const HALVING_PLACES: f32 = 10.0;

/// The items of the history and of the session, best first.
pub(in crate::recommend) struct AgainSource(Vec<(RowId, SourceScore)>);

/// The cause for which an item is wanted again, the weakest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum AgainCause {
    Viewed,
    BoughtOften,
    LeftInCart,
}

impl AgainCause {
    fn from_interaction(interaction: &PastInteraction) -> Option<Self> {
        let has = |kind| interaction.kinds().contains(kind);
        if has(EventKind::Cart) && !has(EventKind::Purchase) {
            Some(Self::LeftInCart)
        } else if has(EventKind::Purchase) && interaction.is_bought_again {
            Some(Self::BoughtOften)
        } else {
            (has(EventKind::View) || has(EventKind::Play)).then_some(Self::Viewed)
        }
    }

    fn source_name(self) -> &'static str {
        match self {
            Self::Viewed => source_table::SEEN_BEFORE,
            Self::BoughtOften => source_table::BOUGHT_OFTEN,
            Self::LeftInCart => source_table::LEFT_IN_CART,
        }
    }
}

impl AgainSource {
    pub(in crate::recommend) fn new(
        request: &RecommendationInput<'_>,
        catalog: &CatalogView<'_>,
        granted: SignalSet,
    ) -> Self {
        let mut found = Vec::new();
        if granted.contains(Signal::Session) {
            let session = request.query.session.iter().rev();
            found.extend(session.map(|item| (item, AgainCause::Viewed, Signal::Session)));
        }
        if can_show_history(request) {
            found.extend(request.history.behavior.iter().filter_map(|own| {
                Some((&own.item, AgainCause::from_interaction(own)?, Signal::Behavior))
            }));
        }
        found.sort_by_key(|(_, cause, _)| std::cmp::Reverse(*cause));
        let mut seen = BTreeSet::new();
        let mut scored = Vec::new();
        for (item, cause, signal) in found {
            let Some(row) = catalog.find_row(item) else { continue };
            if request.can_use_row(catalog, row) && seen.insert(row) {
                let score = SourceScore {
                    source: cause.source_name(),
                    signal: Some(signal),
                    score: HALVING_PLACES / (HALVING_PLACES + scored.len() as f32),
                    explanation_item: None,
                };
                scored.push((row, score));
            }
        }
        Self(scored)
    }
}

impl CandidateSource for AgainSource {
    fn name(&self) -> &'static str {
        source_table::SEEN_BEFORE
    }

    /// The constructor has taken only the items whose signal is granted.
    fn required_signals(&self) -> SignalSet {
        SignalSet::default()
    }

    fn find_candidates(&self, wanted: usize, filter: &RowFilter<'_>) -> CandidateResult {
        Ok(self.0.iter().filter(|(row, _)| filter.allows(*row)).take(wanted).cloned().collect())
    }
}
