//! Chooses the items that two models are tested on. Neither may have learned them, or the better memory would win.

use bailiwick_core::ids::ItemId;
use bailiwick_core::rng::CounterRng;

/// The share of a domain's interactions that are probes, unless that gives too few or too many.
const PROBE_SHARE: f64 = 0.01;
const PROBES_MIN: f64 = 300.0;
const PROBES_MAX: f64 = 2000.0;
const PROBE_SHARE_MAX: f64 = 0.1;
/// A user with fewer items gives no training example.
const KNOWN_ITEMS_MIN: usize = 2;
const FRESH_ITEMS_MAX: usize = 10;

/// A user's items, cut in two.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct HistorySplit {
    /// The items that a model gets as the history, oldest first.
    pub known: Vec<u32>,
    /// The items that it must find.
    pub hidden: Vec<u32>,
}

impl HistorySplit {
    /// Hides the newer half of the last `fresh` items, which the user took after both models were learned.
    pub fn from_fresh_items(items: &[u32], fresh: usize) -> Self {
        let hidden = fresh.div_ceil(2).min(FRESH_ITEMS_MAX).min(items.len().saturating_sub(1));
        let (known, hidden) = items.split_at(items.len() - hidden);
        Self { known: known.to_vec(), hidden: hidden.to_vec() }
    }
}

/// Draws the probes: interactions that no run learns from.
///
/// A draw depends on the user and the item's id alone, and the share only falls while a domain grows. So today's probes
/// were probes in earlier runs too.
#[derive(Debug, Clone)]
pub struct ProbeSampler {
    share: f64,
    item_draws: Vec<u64>,
}

impl ProbeSampler {
    /// Creates the sampler for numbered items and a domain with this many interactions. A run with noise may not
    /// depend on that count, so it passes `None` and gets the largest share.
    pub fn new(items: &[ItemId], interactions: Option<usize>) -> Self {
        let count = interactions.unwrap_or_default().max(1) as f64;
        let share =
            ((count * PROBE_SHARE).clamp(PROBES_MIN, PROBES_MAX) / count).min(PROBE_SHARE_MAX);
        Self { share, item_draws: items.iter().map(ItemId::stable_hash).collect() }
    }

    /// Hides the probes among the items of the user with this tag.
    pub fn split_history(&self, tag: u64, items: &[u32]) -> HistorySplit {
        let is_probe = |item: &&u32| {
            self.item_draws
                .get(**item as usize)
                .is_some_and(|draw| CounterRng::new(tag).bernoulli(*draw, self.share))
        };
        let (hidden, known): (Vec<u32>, Vec<u32>) = items.iter().partition(is_probe);
        if known.len() < KNOWN_ITEMS_MIN {
            HistorySplit { known: items.to_vec(), hidden: Vec::new() }
        } else {
            HistorySplit { known, hidden }
        }
    }
}
