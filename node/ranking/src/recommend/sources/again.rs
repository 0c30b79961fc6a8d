//! The row `again`: the user's own items. Those left in the cart come first, then those bought, then those viewed.
//! The domain's blend orders the purchases. The row `continue` is such a list too, of the items that are due.

use std::collections::BTreeSet;

use bailiwick_core::policy::{Signal, SignalSet};
use bailiwick_core::ranking::{Blend, CandidateSource, ItemFilter, ItemIndex, SourceScore};
use bailiwick_proto::validate::EventKind;

use super::CandidateResult;
use crate::recommend::plan::RankingPlan;
use crate::recommend::playback::Playback;
use crate::recommend::row::can_show_history;
use crate::recommend::source_table;
use crate::recommend::{PastInteraction, RecommendationInput};

/// The item at this place scores half as much as the first.
const HALVING_PLACES: f32 = 10.0;

/// The items of the history and of the session, best first.
pub(in crate::recommend) struct AgainSource(Vec<(ItemIndex, SourceScore)>);

/// The cause for which an item is wanted again.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AgainCause {
    Viewed,
    BoughtOnce,
    BoughtOften,
    LeftInCart,
    Unfinished,
    NextEpisode,
}

impl AgainCause {
    fn from_interaction(interaction: &PastInteraction) -> Option<Self> {
        let has = |kind| interaction.kinds().contains(kind);
        if has(EventKind::Cart) && !has(EventKind::Purchase) {
            Some(Self::LeftInCart)
        } else if interaction.purchase_times.len() > 1 {
            Some(Self::BoughtOften)
        } else if has(EventKind::Purchase) {
            Some(Self::BoughtOnce)
        } else {
            let is_viewed = has(EventKind::View) || has(EventKind::Play);
            (is_viewed && !interaction.is_skip()).then_some(Self::Viewed)
        }
    }

    fn source_name(self) -> &'static str {
        match self {
            Self::Viewed => source_table::SEEN_BEFORE,
            Self::BoughtOnce => source_table::BOUGHT_BEFORE,
            Self::BoughtOften => source_table::BOUGHT_OFTEN,
            Self::LeftInCart => source_table::LEFT_IN_CART,
            Self::Unfinished => source_table::UNFINISHED,
            Self::NextEpisode => source_table::NEXT_EPISODE,
        }
    }
}

struct OwnItem {
    index: ItemIndex,
    cause: AgainCause,
    signal: Signal,
    weight: f32,
}

impl AgainSource {
    pub(in crate::recommend) fn new(
        input: &RecommendationInput<'_>,
        plan: &RankingPlan<'_>,
        blend: &Blend,
    ) -> Self {
        let catalog = plan.evidence.catalog;
        let mut found = Vec::new();
        if input.decision.variant.required_signals().contains(Signal::Session) {
            let session = input.query.session.iter().rev();
            found.extend(session.map(|item| (item, AgainCause::Viewed, Signal::Session)));
        }
        if can_show_history(input) {
            found.extend(input.history.behavior.iter().filter_map(|own| {
                Some((&own.item, AgainCause::from_interaction(own)?, Signal::Behavior))
            }));
        }
        let weigh = |index, cause| match cause {
            AgainCause::Viewed | AgainCause::Unfinished | AgainCause::NextEpisode => {
                f32::NEG_INFINITY
            }
            AgainCause::BoughtOnce | AgainCause::BoughtOften => {
                plan.purchases.score(index) * blend.scale_factor(plan.find_scales(index))
            }
            AgainCause::LeftInCart => f32::INFINITY,
        };
        let mut found: Vec<_> = found
            .into_iter()
            .filter_map(|(item, cause, signal)| {
                let index = catalog.find_index(item)?;
                Some(OwnItem { index, cause, signal, weight: weigh(index, cause) })
            })
            .collect();
        found.sort_by(|a, b| b.weight.total_cmp(&a.weight));
        found.retain(|own| input.can_use_item(catalog, own.index));
        Self::from_items(found)
    }

    pub(in crate::recommend) fn from_playback(playback: &Playback<'_>) -> Self {
        Self::from_items(playback.due.iter().map(|due| OwnItem {
            index: due.index,
            cause: if due.is_begun { AgainCause::Unfinished } else { AgainCause::NextEpisode },
            signal: due.signal,
            weight: 0.0,
        }))
    }

    fn from_items(best_first: impl IntoIterator<Item = OwnItem>) -> Self {
        let mut seen = BTreeSet::new();
        let mut scored = Vec::new();
        for OwnItem { index, cause, signal, .. } in best_first {
            if seen.insert(index) {
                let score = SourceScore {
                    source: cause.source_name(),
                    signal: Some(signal),
                    score: HALVING_PLACES / (HALVING_PLACES + scored.len() as f32),
                    explanation_item: None,
                };
                scored.push((index, score));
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

    fn find_candidates(&self, wanted: usize, filter: &ItemFilter<'_>) -> CandidateResult {
        Ok(self.0.iter().filter(|(index, _)| filter.allows(*index)).take(wanted).cloned().collect())
    }
}
