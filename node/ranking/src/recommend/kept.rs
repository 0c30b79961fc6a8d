//! The data that rankings derive from one history, kept for the next request.
//!
//! No kept value depends on a request's session, filters or page, nor on an item's stock or price. A request with kept values runs the same code as one
//! without, so both get the same answer.

use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{AlgorithmVariant, ListPurpose, PrivacyThresholds, SignalSet};
use bailiwick_core::ranking::{ItemIndex, ItemSet};
use parking_lot::Mutex;

use super::fatigue::Fatigue;
use super::seeds::SeedItems;
use super::{RecommendationInput, UserHistory};
use crate::catalog::CatalogView;

/// Seeds fade in steps of this time. A step takes less than 0.003 % of a weight.
const FADING_STEP_MS: i64 = 10 * 60 * 1000;

/// A value that is derived again when its basis changes.
pub struct CachedValue<B, T>(Mutex<Option<(B, Arc<T>)>>);

impl<B, T> Default for CachedValue<B, T> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

impl<B: PartialEq, T> CachedValue<B, T> {
    /// Returns the value for a basis. It replaces that of another basis.
    pub fn get_or_derive(&self, basis: B, derive: impl FnOnce() -> T) -> Arc<T> {
        let mut kept = self.0.lock();
        match &*kept {
            Some((own, value)) if *own == basis => Arc::clone(value),
            _ => Arc::clone(&kept.insert((basis, Arc::new(derive()))).1),
        }
    }

    /// Returns the value of the last basis.
    pub fn get_last(&self) -> Option<Arc<T>> {
        self.0.lock().as_ref().map(|(_, value)| Arc::clone(value))
    }
}

/// Everything besides the history that [`ResolvedHistory`] depends on.
#[derive(PartialEq)]
struct HistoryBasis {
    content_revision: u64,
    hidden_from: Option<UnixMillis>,
    /// The generation of the vector index, and the width of its searches.
    index_state: Option<(u64, usize)>,
    faded_to: UnixMillis,
    variant: AlgorithmVariant,
    granted_signals: SignalSet,
    thresholds: PrivacyThresholds,
    purpose: ListPurpose,
}

/// A history, resolved to item indices. Each part is derived when a request first needs it.
#[derive(Default)]
pub(super) struct ResolvedHistory {
    pub(super) seeds: OnceLock<Arc<SeedItems>>,
    pub(super) seen: OnceLock<ItemSet>,
    pub(super) blocked: OnceLock<ItemSet>,
    pub(super) fatigue: OnceLock<Arc<Fatigue>>,
}

/// A history, with the data that rankings in one catalog have derived from it.
#[derive(Default)]
pub struct CachedHistory {
    history: UserHistory,
    resolved: CachedValue<HistoryBasis, ResolvedHistory>,
}

impl From<UserHistory> for CachedHistory {
    fn from(history: UserHistory) -> Self {
        Self { history, resolved: CachedValue::default() }
    }
}

impl Deref for CachedHistory {
    type Target = UserHistory;

    fn deref(&self) -> &UserHistory {
        &self.history
    }
}

impl CachedHistory {
    /// Returns the bytes of the derived data, without those of the history itself.
    pub fn count_derived_bytes(&self) -> usize {
        let Some(resolved) = self.resolved.get_last() else { return 0 };
        let sets = [&resolved.seen, &resolved.blocked].into_iter().filter_map(OnceLock::get);
        sets.map(|set| size_of_val(set.as_slice())).sum::<usize>()
            + resolved.seeds.get().map_or(0, |seeds| seeds.count_bytes())
            + resolved
                .fatigue
                .get()
                .map_or(0, |fatigue| fatigue.count_items() * size_of::<(ItemIndex, f32)>())
    }
}

impl RecommendationInput<'_> {
    /// Returns the time to which seeds have faded: the end of the current step.
    pub(super) fn faded_to(&self) -> UnixMillis {
        self.now.plus_ms(FADING_STEP_MS - self.now.0.rem_euclid(FADING_STEP_MS))
    }

    pub(super) fn resolve_history(&self, catalog: &CatalogView<'_>) -> Arc<ResolvedHistory> {
        let basis = HistoryBasis {
            content_revision: catalog.content_revision(),
            hidden_from: catalog.hidden_from(),
            index_state: catalog.vector_index().map(|index| (index.generation(), index.ef())),
            faded_to: self.faded_to(),
            variant: self.decision.variant,
            granted_signals: self.decision.granted_signals,
            thresholds: self.thresholds,
            purpose: self.query.purpose,
        };
        self.history.resolved.get_or_derive(basis, ResolvedHistory::default)
    }
}
