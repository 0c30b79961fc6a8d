//! The slates that equal requests without a history share.
//!
//! A shared slate is ranked without `exclude`, and serves each request that allows all of its items. The first request
//! takes the same way as later ones, so no answer shows whether another visitor has asked. The slates belong to one
//! release of popular items in one revision of the catalog, so a changed item, row, model or list ends them.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bailiwick_core::ids::{Jurisdiction, UnixMillis};
use bailiwick_core::policy::{
    AlgorithmVariant, OriginQuotas, PrivacyThresholds, Ratio, Signal, SignalSet,
};
use bailiwick_core::ranking::{PinnedItem, RankingResult, SlateObjectives};
use bailiwick_proto::validate::{RecommendQuery, RowBoost};
use parking_lot::Mutex;

use super::row::RequestedRow;
use super::{HistoryDisclosure, RecommendationInput, UserHistory, ids_to_indices};
use crate::catalog::CatalogView;

/// The most slates that are kept. The oldest one makes room.
const SLATES_MAX: usize = 64;
/// The longest life of a slate. An item whose time of publication comes waits this long at most.
const SLATE_LIFE_MS: i64 = 1000;

/// All inputs of a shared slate, besides the catalog, the released counts and the time.
#[derive(PartialEq)]
struct SlateBasis {
    query: RecommendQuery,
    variant: AlgorithmVariant,
    granted_signals: SignalSet,
    diversity_floor: f32,
    origin_quotas: OriginQuotas,
    thresholds: PrivacyThresholds,
    location: Jurisdiction,
    other_locations: Vec<Jurisdiction>,
    age_min: u8,
    disclosure: HistoryDisclosure,
    objectives: SlateObjectives,
    pins: Vec<PinnedItem>,
    boosts: Vec<RowBoost>,
}

impl SlateBasis {
    /// Returns `None` if the slate depends on a person's items or words, or on chance.
    fn from_request(input: &RecommendationInput<'_>, catalog: &CatalogView<'_>) -> Option<Self> {
        // The pattern names all fields, so that a new one can't be forgotten.
        let RecommendationInput {
            decision,
            thresholds,
            query,
            now: _,
            location,
            other_locations,
            age_min,
            history,
            disclosure,
            shown,
            popular: _,
            exposure: _,
            objectives,
            exploration_share_max,
            rng: _,
        } = *input;
        let is_shared = **history == UserHistory::default()
            && decision.granted_signals.contains(Signal::Aggregate)
            && query.session.is_empty()
            && query.item.is_none()
            && query.items.is_empty()
            && query.words.is_none()
            && query.candidates.is_none()
            && shown.len() == 0
            && exploration_share_max == Ratio::ZERO;
        if !is_shared {
            return None;
        }

        let row = RequestedRow::resolve(input, catalog);
        Some(Self {
            query: RecommendQuery {
                exclude: BTreeSet::new(),
                page: None,
                revision: None,
                receipt: None,
                ..query.clone()
            },
            variant: decision.variant,
            granted_signals: decision.granted_signals,
            diversity_floor: decision.diversity_floor(),
            origin_quotas: decision.local_share(),
            thresholds,
            location: location.clone(),
            other_locations: other_locations.to_vec(),
            age_min,
            disclosure,
            objectives,
            pins: row.active_pins(input, catalog),
            boosts: row.boosts.into_iter().cloned().collect(),
        })
    }
}

struct SharedSlate {
    basis: SlateBasis,
    ranked_at: UnixMillis,
    expires_at: UnixMillis,
    ranking: RankingResult,
}

impl SharedSlate {
    fn is_current(&self, now: UnixMillis) -> bool {
        (self.ranked_at..self.expires_at).contains(&now)
    }
}

/// The shared slates, the newest first.
#[derive(Default)]
pub(super) struct SharedSlates(Mutex<VecDeque<Arc<SharedSlate>>>);

impl SharedSlates {
    fn find_slate(&self, basis: &SlateBasis, now: UnixMillis) -> Option<Arc<SharedSlate>> {
        self.0.lock().iter().find(|slate| slate.is_current(now) && slate.basis == *basis).cloned()
    }

    fn insert_slate(&self, slate: SharedSlate) -> Arc<SharedSlate> {
        let slate = Arc::new(slate);
        let mut slates = self.0.lock();
        slates.truncate(SLATES_MAX - 1);
        slates.push_front(Arc::clone(&slate));
        slate
    }
}

/// Returns the shared slate for a request, and calls `rank` if it is not cached. Returns `None` if the request needs a
/// slate of its own.
pub(super) fn find_shared_slate(
    input: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
    rank: &dyn Fn(&RecommendationInput<'_>) -> RankingResult,
) -> Option<RankingResult> {
    let basis = SlateBasis::from_request(input, catalog)?;
    let popular = input.popular.find_scores(catalog);
    let slate = match popular.slates.find_slate(&basis, input.now) {
        Some(slate) => slate,
        None => {
            let ranking = rank(&RecommendationInput { query: &basis.query, ..*input });
            let ranked_at = input.now;
            let expires_at = ranking.cap_at_first_expiry(catalog, ranked_at.plus_ms(SLATE_LIFE_MS));
            popular.slates.insert_slate(SharedSlate { basis, ranked_at, expires_at, ranking })
        }
    };

    // The slate was ranked without `exclude`, so it serves only if the exclusions would have changed nothing.
    let ranking = &slate.ranking;
    let excluded = ids_to_indices(catalog, &input.query.exclude);
    let can_lose_next_page = ranking.has_more && excluded.len() >= ranking.spare_count.max(1);
    let has_excluded_item = ranking.items.iter().any(|item| excluded.contains(&item.index));
    if can_lose_next_page || has_excluded_item {
        return None;
    }

    Some(ranking.clone())
}
