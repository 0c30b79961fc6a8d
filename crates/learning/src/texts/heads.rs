//! The catalog's evidence that the last word of a title names the thing.
//!
//! `Tent` ends nearly all titles that have it. `bio` ends some, and stands anywhere in others. If a catalog's last words
//! are mostly like `bio`, its titles name the thing elsewhere, and no last word counts.

use super::TextIndex;
use super::features::{FeatureKind, ItemFeatures, TextFeature};

/// The numbers of titles by their last word.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct HeadCounts {
    /// The titles that end like another one.
    pub(super) shared: usize,
    /// Those of them whose last word ends two thirds of the titles that have it.
    pub(super) steady: usize,
}

impl HeadCounts {
    /// Replaces the counts of a few words.
    pub(super) fn replace_counts(&mut self, old: Self, new: Self) {
        self.shared = self.shared + new.shared - old.shared;
        self.steady = self.steady + new.steady - old.steady;
    }
}

/// Returns the words whose counts a change of an item can move, as head words.
pub(super) fn list_changed_words(old: &ItemFeatures, new: &ItemFeatures) -> Vec<TextFeature> {
    use FeatureKind::{HeadWord, ShortTitleWord, TitleWord};
    let mut words: Vec<_> = (old.list_features().chain(new.list_features()))
        .filter(|word| word.is_of(HeadWord) || word.is_of(TitleWord) || word.is_of(ShortTitleWord))
        .filter(|word| old.has(*word) != new.has(*word))
        .map(|word| word.with_kind(HeadWord))
        .collect();
    words.sort_unstable();
    words.dedup();
    words
}

impl TextIndex {
    /// Returns whether the catalog bears out that a head word names a kind.
    pub(super) fn is_kind_name(&self, head: TextFeature) -> bool {
        2 * self.head_counts.steady > self.head_counts.shared
            && self.count_heads(&[head]).steady > 0
    }

    pub(super) fn count_heads(&self, heads: &[TextFeature]) -> HeadCounts {
        let mut counts = HeadCounts::default();
        for head in heads {
            let count = |kind| self.items_of(head.with_kind(kind)).len();
            let endings = count(FeatureKind::HeadWord);
            if endings > 1 {
                counts.shared += endings;
                let uses = count(FeatureKind::TitleWord) + count(FeatureKind::ShortTitleWord);
                if 3 * endings >= 2 * uses {
                    counts.steady += endings;
                }
            }
        }
        counts
    }
}
