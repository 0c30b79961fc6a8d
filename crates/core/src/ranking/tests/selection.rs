//! Tests that bounds save expensive scores, and change no slate.

use super::*;
use crate::rng::CounterRng;

const ITEMS: ItemIndex = 1000;

/// A source with a random score for every item.
struct CountingSource {
    name: &'static str,
    draws: CounterRng,
    is_expensive: bool,
    bound: Cell<Option<f32>>,
    score_count: Cell<usize>,
}

impl CountingSource {
    fn new(name: &'static str, seed: u64, is_expensive: bool) -> Self {
        Self {
            name,
            draws: CounterRng::new(seed),
            is_expensive,
            bound: Cell::new(None),
            score_count: Cell::new(0),
        }
    }

    fn draw_score(&self, index: ItemIndex) -> SourceScore {
        let score = 10.0 / (10 + self.draws.draw_below(index.into(), 500)) as f32;
        SourceScore { source: self.name, signal: None, score, explanation_item: None }
    }
}

impl CandidateSource for &CountingSource {
    fn name(&self) -> &'static str {
        self.name
    }

    fn required_signals(&self) -> SignalSet {
        SignalSet::default()
    }

    fn find_candidates(
        &self,
        wanted: usize,
        _: &ItemFilter<'_>,
    ) -> Result<Vec<(ItemIndex, SourceScore)>, SourceError> {
        let mut found: Vec<_> = (0..ITEMS).map(|index| (index, self.draw_score(index))).collect();
        found.sort_by(|a, b| b.1.score.total_cmp(&a.1.score));
        found.truncate(wanted);
        self.bound.set(found.last().map(|(_, last)| last.score));
        Ok(found)
    }

    fn score(&self, index: ItemIndex) -> Option<SourceScore> {
        self.score_count.set(self.score_count.get() + 1);
        Some(self.draw_score(index))
    }

    fn score_bound(&self) -> Option<f32> {
        self.bound.get().filter(|_| self.is_expensive)
    }
}

#[test]
fn bounds_save_most_scores_and_change_no_slate() {
    let catalog = Few::of((0..ITEMS).map(|index| vec![1.0, (index % 7) as f32]));
    for seed in 0..60 {
        let mut request = rules(&[], 1 + seed as usize);
        let has_minimum = seed % 10 == 9;
        request.constraints.diversity = if has_minimum { 0.2 } else { 0.0 };
        let [(bounded, few), (whole, all)] = [true, false].map(|is_expensive| {
            let first = CountingSource::new("a", seed, is_expensive);
            let second = CountingSource::new("b", 100 + seed, is_expensive);
            let sources = [&first, &second].map(|it| Box::new(it) as Box<dyn CandidateSource>);
            let result = rank_items(&request, &sources, &[], &scorer(), &catalog);
            (result, first.score_count.get() + second.score_count.get())
        });
        assert_eq!(bounded, whole, "seed {seed}");
        assert!(has_minimum || 2 * few < all, "seed {seed}: {few} of {all}");
    }
}
