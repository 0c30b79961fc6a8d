//! The items that the words of a query name. Rare words count most, and so does the title.

use super::TextIndex;
use super::features::{FeatureKind, TextFeature, split_words};
use crate::NeighborScores;

const QUERY_WORDS_MAX: usize = 12;
const PLACE_WEIGHTS: [(FeatureKind, f32); 4] = [
    (FeatureKind::TitleWord, 1.0),
    (FeatureKind::LabelWord, 0.95),
    (FeatureKind::DescribingWord, 0.75),
    (FeatureKind::MentionedWord, 0.7),
];

impl TextIndex {
    /// Scores the items that have a word of `query` and that `may_pass` accepts. The best one that `shown` accepts scores 1.
    pub fn score_query(
        &self,
        query: &str,
        may_pass: impl Fn(u32) -> bool,
        shown: impl Fn(u32) -> bool,
    ) -> NeighborScores {
        let mut scores = NeighborScores::new(self.items.len());
        for word in split_words(query).take(QUERY_WORDS_MAX) {
            let mut found = Vec::new();
            let mut count = 0;
            for form in list_forms(&word) {
                for (kind, weight) in PLACE_WEIGHTS {
                    let items = self.items_of(TextFeature::new(kind, &form));
                    count += items.len();
                    found.extend(
                        items.iter().filter(|item| may_pass(**item)).map(|item| (*item, weight)),
                    );
                }
            }
            // A word counts once for an item, at its best place. A stable sort merges the ascending runs.
            found.sort_by(|a, b| a.0.cmp(&b.0).then(b.1.total_cmp(&a.1)));
            found.dedup_by_key(|(item, _)| *item);
            let rarity = (1.0 + self.items.len() as f32 / count.max(1) as f32).ln();
            for (item, weight) in found {
                let scale = self.items.get(item as usize).map_or(0.0, |own| own.scale);
                scores.add_share(item, rarity * weight * (1.0 + 1e-3 * scale), item);
            }
        }
        scores.scaled_to_best(shown)
    }
}

/// Returns a word with its English singular or plural.
fn list_forms(word: &str) -> impl Iterator<Item = String> {
    let stems = ["s", "es"].into_iter().filter_map(|ending| word.strip_suffix(ending));
    let stems = stems.filter(|stem| stem.len() > 2).map(str::to_owned);
    ["", "s", "es"].into_iter().map(move |ending| format!("{word}{ending}")).chain(stems)
}
