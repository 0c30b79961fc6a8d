//! Chooses the items that two models are tested on. Neither may have learned them, or the better memory would win.

use std::collections::BTreeMap;

use bailiwick_core::ids::ItemId;
use bailiwick_core::rng::CounterRng;

/// The share of a domain's interactions that are probes, unless that gives too few or too many.
const PROBE_SHARE: f64 = 0.01;
const PROBES_MIN: f64 = 300.0;
const PROBES_MAX: f64 = 2000.0;
const PROBE_SHARE_MAX: f64 = 0.1;
/// The probes that each language should have. They are about as many as it takes to test 20 of its readers.
const LANGUAGE_PROBES: f64 = 100.0;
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

/// The share of each language's interactions that are probes. An even draw would leave a small language too few to test.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct LanguageShares(pub BTreeMap<String, f64>);

impl LanguageShares {
    /// Creates the shares from the language of each of a domain's interactions.
    pub fn from_interactions<'a>(languages: impl Iterator<Item = &'a str>) -> Self {
        let mut counts = BTreeMap::<&str, f64>::new();
        for language in languages {
            *counts.entry(language).or_default() += 1.0;
        }
        let shares = counts.into_iter().map(|(language, count)| {
            (language.to_owned(), (LANGUAGE_PROBES / count).min(PROBE_SHARE_MAX))
        });
        Self(shares.collect())
    }

    /// Returns the shares whose probes two runs have both held back.
    #[must_use]
    pub fn intersect(&self, other: &Self) -> Self {
        let common = self.0.iter().filter_map(|(language, share)| {
            Some((language.clone(), share.min(*other.0.get(language)?)))
        });
        Self(common.collect())
    }
}

/// Draws the probes: interactions that no run learns from.
///
/// A draw depends on the user and the item's id alone, and the share only falls while a domain grows. So today's probes
/// were probes in earlier runs too.
#[derive(Debug, Clone)]
pub struct ProbeSampler {
    items: Vec<ProbeOdds>,
}

/// The chance of an item's interactions to be probes.
#[derive(Debug, Clone)]
struct ProbeOdds {
    draw: u64,
    share: f64,
}

impl ProbeSampler {
    /// Creates the sampler for numbered items and a domain with this many interactions. A run with noise may not
    /// depend on that count, so it passes `None` and gets the largest share.
    pub fn new(items: &[ItemId], interactions: Option<usize>) -> Self {
        let count = interactions.unwrap_or_default().max(1) as f64;
        let share =
            ((count * PROBE_SHARE).clamp(PROBES_MIN, PROBES_MAX) / count).min(PROBE_SHARE_MAX);
        Self { items: items.iter().map(|id| ProbeOdds { draw: id.stable_hash(), share }).collect() }
    }

    /// Raises the share of each item to that of its language. `languages` are those of the numbered items.
    #[must_use]
    pub fn with_languages<'a>(
        mut self,
        languages: impl Iterator<Item = Option<&'a str>>,
        shares: &LanguageShares,
    ) -> Self {
        for (odds, language) in self.items.iter_mut().zip(languages) {
            if let Some(share) = language.and_then(|language| shares.0.get(language)) {
                odds.share = odds.share.max(*share);
            }
        }
        self
    }

    /// Hides the probes among the items of the user with this tag.
    pub fn split_history(&self, tag: u64, items: &[u32]) -> HistorySplit {
        let is_probe = |item: &&u32| {
            self.items
                .get(**item as usize)
                .is_some_and(|odds| CounterRng::new(tag).bernoulli(odds.draw, odds.share))
        };
        let (hidden, known): (Vec<u32>, Vec<u32>) = items.iter().partition(is_probe);
        if known.len() < KNOWN_ITEMS_MIN {
            HistorySplit { known: items.to_vec(), hidden: Vec::new() }
        } else {
            HistorySplit { known, hidden }
        }
    }
}
