//! The row `again`: the user's own items. Those left in the cart come first, then those bought repeatedly, then those
//! viewed. An item that was only bought once is not wanted again.

use std::collections::BTreeSet;

use bailiwick_core::policy::{Signal, SignalSet};
use bailiwick_core::ranking::{CandidateSource, RowFilter, RowId, SourceScore};
use bailiwick_proto::validate::EventKind;

use super::CandidateResult;
use crate::catalog::CatalogView;
use crate::recommend::row::can_show_history;
use crate::recommend::{PastInteraction, RecommendationInput};

/// The items of the history and of the session, best first.
pub(in crate::recommend) struct AgainSource(Vec<(RowId, SourceScore)>);

impl AgainSource {
    /// The names of the three groups, the lowest first.
    pub(in crate::recommend) const NAMES: [&'static str; 3] =
        ["seen_before", "bought_often", "left_in_cart"];

    pub(in crate::recommend) fn new(
        request: &RecommendationInput<'_>,
        catalog: &CatalogView<'_>,
        granted: SignalSet,
    ) -> Self {
        let session =
            request.query.session.iter().rev().filter(|_| granted.contains(Signal::Session));
        let history = request.history.behavior.iter().filter(|_| can_show_history(request));
        let history =
            history.filter_map(|own| Some((&own.item, choose_group(own)?, Signal::Behavior)));
        let (mut found, mut seen) = (
            Vec::from_iter(session.map(|item| (item, 0, Signal::Session)).chain(history)),
            BTreeSet::new(),
        );
        found.sort_by_key(|(_, group, _)| std::cmp::Reverse(*group));
        let usable = found.into_iter().filter_map(|(item, group, signal)| {
            let row = catalog
                .find_row(item)
                .filter(|row| request.can_use_row(catalog, *row) && seen.insert(*row))?;
            Some((row, *Self::NAMES.get(group)?, Some(signal)))
        });
        let score = |((row, source, signal), place): (_, u16)| {
            (
                row,
                SourceScore {
                    source,
                    signal,
                    score: 10.0 / f32::from(place),
                    explanation_item: None,
                },
            )
        };
        Self(usable.zip(10..).map(score).collect())
    }
}

fn choose_group(interaction: &PastInteraction) -> Option<usize> {
    let has = |kind| interaction.kinds().contains(kind);
    match has(EventKind::Purchase) {
        false if has(EventKind::Cart) => Some(2),
        true if interaction.is_bought_again => Some(1),
        _ => (has(EventKind::View) || has(EventKind::Play)).then_some(0),
    }
}

impl CandidateSource for AgainSource {
    fn name(&self) -> &'static str {
        Self::NAMES[0]
    }

    /// The constructor has taken only the items whose signal is granted.
    fn required_signals(&self) -> SignalSet {
        SignalSet::default()
    }

    fn find_candidates(&self, wanted: usize, filter: &RowFilter<'_>) -> CandidateResult {
        Ok(self.0.iter().filter(|(row, _)| filter.allows(*row)).take(wanted).cloned().collect())
    }
}
