//! The head of a `following` list: the items of followed creators, newest first.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use bailiwick_core::policy::{Signal, SignalSet};
use bailiwick_core::ranking::{
    CandidateFilter, CandidateSource, ItemFilter, ItemIndex, ItemLookup as _, ScoredItem,
    SourceError, SourceScore,
};

use crate::catalog::CatalogView;
use crate::recommend::source_table;

/// The newest items of followed creators, as many as fit into the slate.
pub(in crate::recommend) struct FollowedSource {
    indices: Vec<ItemIndex>,
}

impl FollowedSource {
    /// Returns the source, if it has an item. A follow names an item and means its creator, or the item if it has none.
    pub(in crate::recommend) fn from_follows(
        catalog: &CatalogView<'_>,
        follows: &[ItemIndex],
        filters: &[Box<dyn CandidateFilter>],
        limit: usize,
    ) -> Option<Self> {
        let passes = |index| {
            catalog
                .metadata(index)
                .is_some_and(|item| filters.iter().all(|filter| filter.is_allowed(index, item)))
        };
        let filter = ItemFilter::new(&passes);
        let creators: BTreeSet<_> = follows
            .iter()
            .filter_map(|index| catalog.metadata(*index)?.creator.as_deref())
            .collect();
        let mut indices: Vec<_> = filter.select(follows.iter().copied()).collect();
        for creator in creators {
            indices.extend(filter.select(catalog.items_of_creator(creator)).take(limit));
        }
        indices.sort_by_cached_key(|index| {
            catalog
                .metadata(*index)
                .map(|item| (Reverse(item.published.unwrap_or_default()), item.id.stable_hash()))
        });
        indices.dedup();
        indices.truncate(limit);
        (!indices.is_empty()).then_some(Self { indices })
    }

    /// Lets nothing but their dates order the followed items of a slate.
    pub(in crate::recommend) fn order_slate(items: &mut [ScoredItem]) {
        for item in items.iter_mut() {
            if let Some(own) = item
                .contributions
                .iter()
                .find(|(score, _)| score.source == source_table::FOLLOWED)
                .cloned()
            {
                item.score = own.1;
                item.contributions = vec![own];
            }
        }
        items.sort_by(|a, b| b.score.total_cmp(&a.score));
    }
}

impl CandidateSource for FollowedSource {
    fn name(&self) -> &'static str {
        source_table::FOLLOWED
    }

    fn required_signals(&self) -> SignalSet {
        SignalSet::from_iter([Signal::Follows])
    }

    fn find_candidates(
        &self,
        wanted: usize,
        filter: &ItemFilter<'_>,
    ) -> Result<Vec<(ItemIndex, SourceScore)>, SourceError> {
        let score = |place| SourceScore {
            source: source_table::FOLLOWED,
            signal: Some(Signal::Follows),
            score: 0.5 + 0.5 / f32::from(place),
            explanation_item: None,
        };
        let scored = self.indices.iter().copied().zip((1..u16::MAX).map(score));
        Ok(scored.filter(|(index, _)| filter.allows(*index)).take(wanted).collect())
    }
}
