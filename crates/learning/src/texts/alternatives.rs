//! The similarity of items to those in view, by their features and by the parts of their titles.
//!
//! A title has few words. So its ten nearest titles lend it theirs, and the candidates are scored again. That is
//! Rocchio's pseudo-relevance feedback.

use super::features::FeatureKind;
use super::titles::{TITLE_BYTES_MAX, TitleIndex, WordPart, list_parts, visit_parts};
use super::{TextIndex, TextScores};
use crate::NeighborScores;
use crate::math::select::{select_best, select_shown};

/// The most entries of the index that one search reads, from the rarest part on.
const READ_ENTRIES_MAX: usize = 6000;
/// The fewest candidates whose whole titles are compared.
const CANDIDATES_MIN: usize = 60;
/// Titles share fewer parts by chance. A word of three letters has three.
const SHARED_PARTS_MIN: usize = 3;
/// The number of nearest titles that lend their parts, and their weight together beside the seed's 1.
const FEEDBACK_TITLES: usize = 10;
const FEEDBACK_WEIGHT: f32 = 3.0;
/// The words of a set with one bit for each part of those titles. A title has no more parts than bytes.
const PART_SET_WORDS: usize = ((FEEDBACK_TITLES + 1) * TITLE_BYTES_MAX).div_ceil(64);
/// The least similarity that scores 1, as a share of the seed's similarity to itself.
const SIMILARITY_SHARE_MIN: f32 = 0.25;
/// The share of the title's parts in a score, if the seed has only a title and if it has other texts.
const TITLE_ALONE_SHARE: f32 = 0.95;
const TITLE_BESIDE_TEXTS_SHARE: f32 = 0.5;

/// The similarity of items to those in view.
pub struct AlternativeScores<'a> {
    features: TextScores<'a>,
    titles: Option<TitleScores<'a>>,
    title_share: f32,
    best: Vec<(u32, f32)>,
}

impl TextIndex {
    /// Scores items as alternatives to weighted seeds, and finds the `wanted` best that `shown` accepts. Only the first
    /// seed's title counts by its parts.
    pub fn score_alternatives(
        &self,
        seeds: impl IntoIterator<Item = (u32, f32)>,
        wanted: usize,
        shown: impl Fn(u32) -> bool,
    ) -> AlternativeScores<'_> {
        let mut seeds = seeds.into_iter().peekable();
        let seed = seeds.peek().map(|(seed, _)| *seed);
        let features = self.score_history(seeds, wanted, &shown);
        let mut found: Vec<_> = features.top_items().iter().map(|(item, _)| *item).collect();
        if let Some(seed) = seed {
            found.extend(self.search_titles(seed, wanted.max(CANDIDATES_MIN), &shown));
        }
        found.sort_unstable();
        found.dedup();
        let titles = seed.and_then(|seed| TitleScores::new(&self.titles, seed, &found));
        let title_share = match &titles {
            Some(titles) if self.has_other_texts(titles.seed) => TITLE_BESIDE_TEXTS_SHARE,
            Some(_) => TITLE_ALONE_SHARE,
            None => 0.0,
        };
        let scores = AlternativeScores { features, titles, title_share, best: Vec::new() };
        let scored = found.into_iter().map(|item| (item, scores.score(item)));
        let best = select_best(scored.filter(|(_, score)| *score > 0.0).collect(), wanted);
        AlternativeScores { best, ..scores }
    }

    /// Returns the comparison of titles with that of a seed.
    pub fn compare_titles(&self, seed: u32) -> Option<TitleLikeness<'_>> {
        let parts = PartWeights::new(&self.titles, [(seed, 1.0)]);
        Some(TitleLikeness { unit: parts.measure(seed)?, parts })
    }

    /// Returns whether an item shares a feature or a part of a title word with another one.
    pub fn has_alternatives(&self, item: u32) -> bool {
        !self.score_alternatives([(item, 1.0)], 1, |other| other != item).best.is_empty()
    }

    /// Returns whether more than its title and its year sets an item and its kin apart.
    fn has_other_texts(&self, item: u32) -> bool {
        let features =
            self.items.get(item as usize).into_iter().flat_map(|own| own.list_weighted());
        features
            .filter(|own| !own.is_of(FeatureKind::TitleWord) && !own.is_of(FeatureKind::Year))
            .any(|own| self.items_of(own).len() > 1 && self.is_telling(own))
    }

    /// Returns the items that share most of the seed's rare parts. It reads whole lists, so no item's number matters.
    fn search_titles(&self, seed: u32, wanted: usize, shown: impl Fn(u32) -> bool) -> Vec<u32> {
        let titles = &self.titles;
        let parts = list_parts(titles.title_of(seed));
        let mut lists: Vec<_> = parts.into_iter().map(|part| titles.items_of(part)).collect();
        lists.sort_by_key(|items| items.len());
        let share_count = lists.iter().map(|items| items.len()).sum();
        let mut sums = NeighborScores::with_capacity(self.items.len(), share_count);
        let mut read_count = 0;
        for items in lists {
            read_count += items.len();
            if read_count > READ_ENTRIES_MAX {
                break;
            }
            let rarity = titles.rarity(items.len());
            for item in items {
                sums.add_share(*item, rarity, seed);
            }
        }
        let scaled = sums.scores().map(|(item, sum)| (item, sum * titles.scale_of(item)));
        select_shown(scaled, wanted, shown).into_iter().map(|(item, _)| item).collect()
    }
}

impl AlternativeScores<'_> {
    /// Returns the best items that may be shown, best first.
    pub fn top_items(&self) -> &[(u32, f32)] {
        &self.best
    }

    /// Returns the score of an item, from 0 to 1.
    pub fn score(&self, item: u32) -> f32 {
        let by_title = self.titles.as_ref().map_or(0.0, |titles| titles.score(item));
        self.title_share * by_title + (1.0 - self.title_share) * self.features.score(item)
    }

    /// Returns the seed that has most in common with an item.
    pub fn explanation_item(&self, item: u32) -> Option<u32> {
        self.features.explanation_item(item).or(self.titles.as_ref().map(|titles| titles.seed))
    }
}

/// The likeness of titles to one seed's, whatever other titles the catalog has.
pub struct TitleLikeness<'a> {
    parts: PartWeights<'a>,
    unit: f32,
}

impl TitleLikeness<'_> {
    /// Returns the likeness of an item's title. The seed's own has 1.
    pub fn measure(&self, item: u32) -> f32 {
        self.parts.measure(item).map_or(0.0, |similarity| similarity / self.unit)
    }
}

/// The similarity of titles to one seed's.
struct TitleScores<'a> {
    seed: u32,
    own: PartWeights<'a>,
    /// The parts of the seed and of its nearest titles.
    widened: PartWeights<'a>,
    /// The candidates that share enough parts, ascending. Each is scored several times.
    related: Vec<(u32, TitleSimilarity)>,
    /// The similarities of the best candidates.
    own_unit: f32,
    widened_unit: f32,
    /// The score of the best candidate. It is below 1 if even that has little in common with the seed.
    score_max: f32,
}

/// The similarity of one title to the seed's, without and with feedback.
#[derive(Clone, Copy)]
struct TitleSimilarity {
    own: f32,
    widened: f32,
}

impl<'a> TitleScores<'a> {
    fn new(titles: &'a TitleIndex, seed: u32, candidates: &[u32]) -> Option<Self> {
        let own = PartWeights::new(titles, [(seed, 1.0)]);
        let others = candidates.iter().filter(|item| **item != seed);
        let related: Vec<_> =
            others.filter_map(|item| Some((*item, own.measure(*item)?))).collect();
        let nearest = select_best(related.clone(), FEEDBACK_TITLES);
        let &(_, own_unit) = nearest.first()?;
        let total: f32 = nearest.iter().map(|(_, similarity)| similarity).sum();
        let lenders = nearest.iter().map(|(item, own)| (*item, FEEDBACK_WEIGHT * own / total));
        let widened = PartWeights::new(titles, lenders.chain([(seed, 1.0)]));
        let widen =
            |(item, own)| Some((item, TitleSimilarity { own, widened: widened.measure(item)? }));
        let related: Vec<_> = related.into_iter().filter_map(widen).collect();
        let widened_unit =
            related.iter().map(|(_, similarity)| similarity.widened).reduce(f32::max)?;
        let score_max = (own_unit / own.measure(seed)? / SIMILARITY_SHARE_MIN).min(1.0);
        Some(Self { seed, own, widened, related, own_unit, widened_unit, score_max })
    }

    #[expect(clippy::indexing_slicing, reason = "a binary search returns a place of its list")]
    fn measure_title(&self, item: u32) -> Option<TitleSimilarity> {
        match self.related.binary_search_by_key(&item, |(own, _)| *own) {
            Ok(place) => Some(self.related[place].1),
            Err(_) => Some(TitleSimilarity {
                own: self.own.measure(item)?,
                widened: self.widened.measure(item)?,
            }),
        }
    }

    fn score(&self, item: u32) -> f32 {
        let Some(TitleSimilarity { own, widened }) = self.measure_title(item) else { return 0.0 };
        // Titles that resemble one another gain by the feedback. They must not displace the seed's only twin.
        let twin = (own / self.own_unit).powi(8);
        self.score_max * (0.99 * widened / self.widened_unit).max(twin).min(1.0)
    }
}

/// The weighted sum of a few titles.
struct PartWeights<'a> {
    titles: &'a TitleIndex,
    /// The parts that several titles have, by their buckets.
    weights: Vec<(WordPart, f32)>,
    /// The place of each bucket's first part, and then the number of parts.
    starts: [u16; 257],
}

impl<'a> PartWeights<'a> {
    fn new(titles: &'a TitleIndex, items: impl IntoIterator<Item = (u32, f32)>) -> Self {
        let mut shares = Vec::new();
        for (item, weight) in items {
            let share = weight * titles.scale_of(item);
            shares.extend(list_parts(titles.title_of(item)).into_iter().map(|part| (part, share)));
        }
        shares.sort_by_key(|(part, _)| (part.to_bucket(), *part));
        let weigh = |run: &[(WordPart, f32)]| {
            let &(part, _) = run.first()?;
            let item_count = titles.items_of(part).len();
            let sum: f32 = run.iter().map(|(_, share)| share).sum();
            (item_count > 1).then(|| (part, sum * titles.rarity(item_count)))
        };
        let weights: Vec<_> = shares.chunk_by(|a, b| a.0 == b.0).filter_map(weigh).collect();
        let mut place = 0;
        let starts = std::array::from_fn(|bucket| {
            while weights.get(place).is_some_and(|(part, _)| usize::from(part.to_bucket()) < bucket)
            {
                place += 1;
            }
            place as u16
        });
        Self { titles, weights, starts }
    }

    /// Returns the place of a part in `weights`, and its weight.
    #[inline]
    fn find_weight(&self, part: WordPart) -> Option<(usize, f32)> {
        let &[start, end] = self.starts.get(usize::from(part.to_bucket())..)?.first_chunk()?;
        let bucket = self.weights.get(usize::from(start)..usize::from(end))?;
        let mut places = bucket.iter().zip(usize::from(start)..);
        places.find(|((own, _), _)| *own == part).map(|((_, weight), place)| (place, *weight))
    }

    /// Returns the similarity of an item's title, if it shares enough parts.
    fn measure(&self, item: u32) -> Option<f32> {
        let mut shared = [0_u64; PART_SET_WORDS];
        let mut shared_count = 0;
        let mut sum = 0.0;
        visit_parts(self.titles.title_of(item), |part| {
            if let Some((place, weight)) = self.find_weight(part)
                && let Some(word) = shared.get_mut(place / 64)
                && *word >> (place % 64) & 1 == 0
            {
                *word |= 1 << (place % 64);
                shared_count += 1;
                sum += weight;
            }
        });
        (shared_count >= SHARED_PARTS_MIN).then(|| sum * self.titles.scale_of(item))
    }
}
