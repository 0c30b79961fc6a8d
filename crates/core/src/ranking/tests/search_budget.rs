//! Tests of the budget that bounds a search for candidates.

use std::rc::Rc;

use super::*;

#[test]
fn a_search_that_finds_nothing_ends_with_its_budget() {
    let looked_at = Cell::new(0);
    let keep = |_: ItemIndex| {
        looked_at.set(looked_at.get() + 1);
        false
    };
    let filter = ItemFilter::new(&keep);
    assert_eq!(filter.select(0..ItemIndex::MAX).count(), 0);
    assert_eq!(looked_at.get(), ITEMS_PER_SEARCH_MAX);
    assert!(
        !filter.allows(0) && looked_at.get() == ITEMS_PER_SEARCH_MAX,
        "nothing passes any more"
    );
}

/// A source that goes through a catalog of 300 items.
struct Walking;

impl CandidateSource for Walking {
    fn name(&self) -> &'static str {
        "b"
    }

    fn required_signals(&self) -> SignalSet {
        SignalSet::default()
    }

    fn searches_all_items(&self) -> bool {
        true
    }

    fn find_candidates(
        &self,
        wanted: usize,
        filter: &ItemFilter<'_>,
    ) -> Result<Vec<(ItemIndex, SourceScore)>, SourceError> {
        Ok(filter.select(0..300).take(wanted).map(|index| (index, Making::part(1.0))).collect())
    }
}

/// Drops every item, and counts them.
struct DropAll(Rc<Cell<usize>>);

impl CandidateFilter for DropAll {
    fn name(&self) -> &'static str {
        "all"
    }

    fn is_allowed(&self, _: ItemIndex, _: &ItemMetadata) -> bool {
        self.0.set(self.0.get() + 1);
        false
    }
}

/// One source goes through the catalog. The others then know that no item passes.
#[test]
fn a_filter_that_matches_nothing_costs_one_search() {
    let looked_at = Rc::new(Cell::new(0));
    let filters: [Box<dyn CandidateFilter>; 1] = [Box::new(DropAll(looked_at.clone()))];
    let bring = |wanted: usize, keep: &dyn Fn(ItemIndex) -> bool| {
        let indices = (0..300).filter(|index| keep(*index)).take(wanted);
        indices.map(|index| (index, 1.0)).collect::<Vec<(ItemIndex, f32)>>()
    };
    let other = Making { bring: &bring, opinion: |_| None, reason: |_| None };
    let sources: [Box<dyn CandidateSource + '_>; 2] = [Box::new(Walking), Box::new(other)];
    let ranking = rank_items(&rules(&[], 10), &sources, &filters, &scorer(), &Few::plain(300));
    assert_eq!((ranking.items.len(), looked_at.get()), (0, 300));
}

/// A source of filler, which counts its searches.
struct Filler(Rc<Cell<usize>>);

impl CandidateSource for Filler {
    fn name(&self) -> &'static str {
        "b"
    }

    fn required_signals(&self) -> SignalSet {
        SignalSet::default()
    }

    fn only_fills(&self) -> bool {
        true
    }

    fn find_candidates(
        &self,
        wanted: usize,
        filter: &ItemFilter<'_>,
    ) -> Result<Vec<(ItemIndex, SourceScore)>, SourceError> {
        self.0.set(self.0.get() + 1);
        Walking.find_candidates(wanted, filter)
    }
}

#[test]
fn filler_is_searched_only_if_the_other_sources_find_few_items() {
    for (found_count, expected_searches) in [(3, 1), (300, 0)] {
        let searches = Rc::new(Cell::new(0));
        let bring = move |wanted: usize, _: &dyn Fn(ItemIndex) -> bool| {
            (0..found_count).take(wanted).map(|index| (index, 1.0)).collect()
        };
        let other = Making { bring: &bring, opinion: |_| None, reason: |_| None };
        let sources: [Box<dyn CandidateSource + '_>; 2] =
            [Box::new(Filler(searches.clone())), Box::new(other)];
        let ranking = rank_items(&rules(&[], 10), &sources, &[], &scorer(), &Few::plain(300));
        assert_eq!((ranking.items.len(), searches.get()), (10, expected_searches));
    }
}
