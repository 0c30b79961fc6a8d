//! The fatigue of a feed. An item sinks with each showing that the user has ignored, and recovers with time.

use std::collections::BTreeMap;

use bailiwick_core::policy::ListPurpose;
use bailiwick_core::ranking::ItemIndex;
use bailiwick_core::time::DAY_MS;

use super::RecommendationInput;
use crate::catalog::CatalogView;

/// The share of its score that an item keeps after a showing. Readers of news click about that much less the next time.
const SHOWING_FACTOR: f32 = 0.6;
const FACTOR_MIN: f32 = 0.2;
/// The age at which a showing counts half.
const HALF_LIFE_MS: f32 = 3.0 * DAY_MS as f32;
/// The same in a mail, which may come only once a week.
const MAIL_HALF_LIFE_MS: f32 = 28.0 * DAY_MS as f32;

/// The factors of the scores of one user's ignored items.
pub(super) struct Fatigue(BTreeMap<ItemIndex, f32>);

impl Fatigue {
    /// The name among the main parameters.
    pub(super) const NAME: &'static str = "fatigue";

    /// A showing counts as ignored unless the user has taken the item since.
    pub(super) fn from_history(input: &RecommendationInput<'_>, catalog: &CatalogView<'_>) -> Self {
        let history = input.history;
        let mut taken_at = BTreeMap::new();
        for own in history.explicit.iter().chain(&history.behavior).filter(|own| own.weight > 0.0) {
            let at = taken_at.entry(&own.item).or_insert(own.at);
            *at = own.at.max(*at);
        }
        let now = input.faded_to();
        let is_mail = input.query.purpose == ListPurpose::Notification;
        let half_life_ms = if is_mail { MAIL_HALF_LIFE_MS } else { HALF_LIFE_MS };
        let mut factors = BTreeMap::new();
        for (item, times) in &history.showings {
            let Some(index) = catalog.find_index(item) else { continue };
            let ignored = times.iter().filter(|at| Some(*at) > taken_at.get(item));
            let count: f32 =
                ignored.map(|at| ((at.0 - now.0).min(0) as f32 / half_life_ms).exp2()).sum();
            if count > 0.0 && input.can_use_item(catalog, index) {
                factors.insert(index, SHOWING_FACTOR.powf(count).max(FACTOR_MIN));
            }
        }
        Self(factors)
    }

    pub(super) fn count_items(&self) -> usize {
        self.0.len()
    }

    pub(super) fn find_factor(&self, index: ItemIndex) -> f32 {
        self.0.get(&index).copied().unwrap_or(1.0)
    }
}
