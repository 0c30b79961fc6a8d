//! The features of an item: hashes of its creator, categories, year, type and words.

use std::hash::{BuildHasher as _, Hash as _, Hasher as _};
use std::num::NonZeroU64;

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::ranking::ItemMetadata;
use bailiwick_core::rng::{CounterRng, hash_text};
use foldhash::HashSet;
use foldhash::quality::FixedState;

use super::lists::CowList;
use super::words::{find_head_word, fold_text, fold_word, is_long, list_short_terms, list_terms};

pub(super) const TYPE: &str = "type";
pub(super) const TAGS: &str = "tags";
/// The first words of tags and description that count for similarity, and all that a query finds.
const DESCRIBING_WORDS_MAX: usize = 24;
const MENTIONED_WORDS_MAX: usize = 150;
const USUAL_FEATURE_COUNT: usize = 32;

/// The place where a feature was found. Stored hashes of kinds contain these numbers, so a new one comes last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FeatureKind {
    Creator,
    Category,
    Year,
    /// A long word of the title.
    TitleWord,
    /// The attribute `type`.
    Type,
    /// One of the first long words of tags and description.
    DescribingWord,
    /// A word of a category, the type or the creator.
    LabelWord,
    /// Any other word of tags and description.
    MentionedWord,
    /// The last word of the title's main part. In `Cove Tent, green` it names the thing.
    HeadWord,
    /// A short word of the title.
    ShortTitleWord,
}

/// The hash of a feature. Its lowest four bits are its kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct TextFeature(u64);

impl TextFeature {
    pub(super) fn new(kind: FeatureKind, text: &str) -> Self {
        Self(hash_text(text) << 4 | kind as u64)
    }

    /// Returns the feature of the same text in another place.
    pub(super) fn with_kind(self, kind: FeatureKind) -> Self {
        Self(self.0 & !15 | kind as u64)
    }

    pub(super) fn from_bits(bits: u64) -> Self {
        Self(bits)
    }

    pub(super) fn to_bits(self) -> u64 {
        self.0
    }

    pub(super) fn highest_byte(self) -> usize {
        (self.0 >> 56) as usize
    }

    pub(super) fn is_of(self, kind: FeatureKind) -> bool {
        self.0 & 15 == kind as u64
    }

    /// Returns the weight in a similarity. A shared creator counts as two words of the title.
    pub(super) fn weight(self) -> f32 {
        const WEIGHTS: [f32; 6] = [2.0, 1.0, 1.0, 1.0, 1.0, 0.2];
        WEIGHTS.get((self.0 & 15) as usize).copied().unwrap_or_default()
    }
}

/// The features of one item.
#[derive(Debug, Clone, Default)]
pub(super) struct ItemFeatures {
    /// The features, ascending.
    pub(super) feature_bits: CowList<u64>,
    /// The factor of the item's similarities.
    pub(super) scale: f32,
    /// The hash of the head word with its accents. Orders are counted under it, so no rule of folding may change it.
    pub(super) spelled_head: Option<NonZeroU64>,
}

impl ItemFeatures {
    pub(super) fn from_metadata(item: &ItemMetadata, folded_title: &str) -> Self {
        use FeatureKind as Kind;
        let list_texts = |name| item.find_attribute(name).into_iter().flat_map(|own| own.texts());
        let mut features = Vec::with_capacity(USUAL_FEATURE_COUNT);
        let mut add = |kind, text: &str| features.push(TextFeature::new(kind, text));
        if let Some(name) = &item.creator {
            add(Kind::Creator, &name.to_lowercase());
        }
        for name in item.category.iter() {
            add(Kind::Category, name);
        }
        for name in list_texts(TYPE) {
            add(Kind::Type, &name.to_lowercase());
        }
        if let Some(day) = item.published.and_then(UnixMillis::utc_date) {
            add(Kind::Year, &day.year().to_string());
        }
        for word in list_terms(folded_title) {
            add(if is_long(word) { Kind::TitleWord } else { Kind::ShortTitleWord }, word);
        }
        for pair in list_short_terms(folded_title) {
            add(Kind::ShortTitleWord, pair);
        }
        let head = find_head_word(&item.title);
        if let Some(word) = &head {
            add(Kind::HeadWord, &fold_word(word));
        }
        let labels = item.category.iter().map(String::as_str).chain(item.creator.as_deref());
        for label in labels.map(Into::into).chain(list_texts(TYPE)) {
            for word in list_terms(&fold_text(&label)) {
                add(Kind::LabelWord, word);
            }
        }
        let tags = list_texts(TAGS).collect::<Vec<_>>().join(" ");
        let mut seen = HashSet::default();
        let folded = fold_text(&tags) + &fold_text(&item.description);
        let words = list_terms(&folded);
        let mut describing = 0..DESCRIBING_WORDS_MAX;
        for word in words.filter(|word| seen.insert(hash_text(word))).take(MENTIONED_WORDS_MAX) {
            let describes = is_long(word) && describing.next().is_some();
            add(if describes { Kind::DescribingWord } else { Kind::MentionedWord }, word);
        }
        features.sort_unstable();
        features.dedup();
        let size: f32 = features.iter().map(|feature| feature.weight().min(1.0)).sum();
        Self {
            scale: draw_chance(item) / size.max(1.0).sqrt(),
            feature_bits: CowList::Own(features.iter().map(|own| own.to_bits()).collect()),
            spelled_head: head.and_then(|word| {
                NonZeroU64::new(TextFeature::new(Kind::HeadWord, &word.to_lowercase()).to_bits())
            }),
        }
    }

    pub(super) fn has(&self, feature: TextFeature) -> bool {
        self.feature_bits.binary_search(&feature.to_bits()).is_ok()
    }

    /// Returns the features, ascending.
    #[inline]
    pub(super) fn list_features(&self) -> impl Iterator<Item = TextFeature> {
        self.feature_bits.iter().copied().map(TextFeature)
    }

    /// Returns the features that count for similarity.
    pub(super) fn list_weighted(&self) -> impl Iterator<Item = TextFeature> {
        self.list_features().filter(|feature| feature.weight() > 0.0)
    }
}

/// Returns a hash of all that the index reads of an item.
pub(super) fn hash_sources(item: Option<&ItemMetadata>) -> u64 {
    let mut hasher = FixedState::default().build_hasher();
    if let Some(item) = item {
        (&item.id, &item.title, &item.description).hash(&mut hasher);
        (&item.category, &item.creator, item.published).hash(&mut hasher);
        for name in [TYPE, TAGS] {
            for text in item.find_attribute(name).into_iter().flat_map(|own| own.texts()) {
                (name, text).hash(&mut hasher);
            }
        }
    }
    hasher.finish()
}

/// Returns a factor near 1. Many items are equally similar. A trace of chance orders them, and not their numbers.
pub(super) fn draw_chance(item: &ItemMetadata) -> f32 {
    1.0 + 1e-3 * CounterRng::new(item.id.stable_hash()).draw_centered_f32(0)
}
