//! The share that uploaded vectors get in `similar`, beside the items' texts.
//!
//! Vectors of a weak model can be much worse than matching titles. So both take a test on the catalog's own labels: for an
//! item, find the one of its type or category among twenty others. Without labels, the vectors' clusters decide.

use std::collections::HashMap;

use bailiwick_ann::{Filter, SearchHit};
use bailiwick_core::ranking::{AttributeRef, ItemIndex, ItemLookup as _, ItemMetadata};
use bailiwick_proto::validate::AttributeAccess;
use parking_lot::Mutex;

use super::CatalogView;

/// The share in a catalog with too few labels. It neither helped nor harmed on real titles with a text model's vectors.
const UNTESTED_SHARE: f32 = 0.3;
/// Vectors that predict nothing still order the items that no text sets apart.
const SHARE_MIN: f32 = 0.02;
const SAMPLE_ITEMS_MAX: usize = 4000;
/// The most items that are looked at for the sample.
const SCANNED_ITEMS_MAX: usize = 40_000;
const CASES_MIN: usize = 20;
const CASES_MAX: usize = 300;
/// The number of items with another label that each case has.
const RIVALS: usize = 20;
/// Titles count with at least these odds, so random vectors don't lead where titles say nothing either.
const TITLE_ODDS_MIN: f32 = 0.5;
/// The test is repeated once this share of the items has changed.
const CHANGED_PERCENT_MAX: usize = 2;

/// The share of vectors that form clusters, in a catalog without labels and with meaningless titles.
const UNLABELED_SHARE_MAX: f32 = 0.95;
const UNLABELED_CASES_MAX: usize = 60;
const UNLABELED_TRIES_MAX: usize = 400;
/// An item is in a cluster if its neighbor's distance is below this share of the distance that chance gives.
const CLUSTER_GAP_MAX: f32 = 0.7;
/// With these odds of finding a vector's neighbor, the titles know what the vectors know.
const AGREEING_ODDS_MIN: f32 = 0.25;
const EQUAL_SCORE_MIN: f32 = 0.9999;
const NEAREST_EF: usize = 32;

/// A result of the test.
#[derive(Clone, Copy)]
struct MeasuredShare {
    /// The number of item changes before it.
    change_count: usize,
    share: f32,
}

/// The last result.
#[derive(Default)]
pub(super) struct VectorShare(Mutex<Option<MeasuredShare>>);

impl VectorShare {
    /// Returns the last result. Only the first call measures.
    pub(super) fn get(&self, catalog: &CatalogView<'_>, change_count: usize) -> f32 {
        let mut last = self.0.lock();
        last.get_or_insert_with(|| MeasuredShare { change_count, share: measure_share(catalog) })
            .share
    }

    pub(super) fn is_outdated(&self, catalog: &CatalogView<'_>, change_count: usize) -> bool {
        self.0.lock().is_some_and(|last| {
            change_count - last.change_count > catalog.len() * CHANGED_PERCENT_MAX / 100
        })
    }

    pub(super) fn refresh(&self, catalog: &CatalogView<'_>, change_count: usize) {
        let share = measure_share(catalog);
        *self.0.lock() = Some(MeasuredShare { change_count, share });
    }
}

/// An item's type, or else its categories.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum ItemLabel<'a> {
    Type(&'a str),
    Categories(&'a [String]),
}

impl<'a> ItemLabel<'a> {
    fn from_item(item: &'a ItemMetadata, is_type_public: bool) -> Option<Self> {
        match item.find_attribute("type") {
            Some(AttributeRef::Text(name)) if is_type_public => Some(Self::Type(name)),
            _ => (!item.category.is_empty()).then_some(Self::Categories(&item.category)),
        }
    }
}

/// Returns the newest items with vectors. A hash of their ids orders them, so all nodes have the same.
fn sample_items(catalog: &CatalogView<'_>) -> Vec<ItemIndex> {
    let newest = catalog
        .newest_items()
        .take(SCANNED_ITEMS_MAX)
        .filter(|index| catalog.vector(*index).is_some());
    let mut indices: Vec<_> = newest.take(SAMPLE_ITEMS_MAX).collect();
    indices.sort_by_cached_key(|index| catalog.metadata(*index).map(|item| item.id.stable_hash()));
    indices
}

fn label_items<'a>(
    catalog: &'a CatalogView<'_>,
    indices: &[ItemIndex],
) -> Vec<(ItemIndex, ItemLabel<'a>)> {
    let is_type_public = catalog.attribute_mask(AttributeAccess::Public).is_visible("type");
    let mut items = Vec::new();
    for &index in indices {
        if let Some(item) = catalog.metadata(index).filter(|item| item.available)
            && let Some(label) = ItemLabel::from_item(item, is_type_public)
        {
            items.push((index, label));
        }
    }
    items
}

fn measure_share(catalog: &CatalogView<'_>) -> f32 {
    let indices = sample_items(catalog);
    let sample = label_items(catalog, &indices);
    let mean = catalog.mean_vector();
    let mut last_by_label = HashMap::new();
    let mut cases = 0;
    let mut vector_hits = 0;
    let mut title_hits = 0;
    for (place, &(seed, label)) in sample.iter().enumerate() {
        let Some(mate) = last_by_label.insert(label, seed) else { continue };
        let others = sample.iter().cycle().skip(place).take(sample.len());
        let rivals: Vec<_> = others
            .filter(|(_, other)| *other != label)
            .map(|(index, _)| *index)
            .take(RIVALS)
            .collect();
        if rivals.len() < RIVALS {
            continue;
        }

        let is_found = |similarity: &dyn Fn(ItemIndex) -> f32| {
            let of_mate = similarity(mate);
            rivals.iter().all(|rival| similarity(*rival) < of_mate)
        };
        let titles = catalog.texts().compare_titles(seed);
        vector_hits += usize::from(is_found(&|index| compare_vectors(catalog, &mean, seed, index)));
        title_hits += usize::from(titles.is_some_and(|own| is_found(&|index| own.measure(index))));
        cases += 1;
        if cases == CASES_MAX {
            break;
        }
    }
    if cases < CASES_MIN {
        return estimate_without_labels(catalog, &indices, &mean);
    }

    // With equal odds, vectors get a third.
    let vectors = hits_to_odds(vector_hits, cases).powi(2);
    let titles = hits_to_odds(title_hits, cases).max(TITLE_ODDS_MIN).powi(2);
    (vectors / (vectors + 2.0 * titles)).max(SHARE_MIN)
}

/// Lets the vectors lead as far as they form clusters that the titles know nothing of. The titles are then meaningless, or
/// the vectors come from something else, such as pictures. Random vectors form no clusters.
fn estimate_without_labels(catalog: &CatalogView<'_>, sample: &[ItemIndex], mean: &[f32]) -> f32 {
    let mut cases = 0;
    let mut clustered = 0;
    let mut title_hits = 0;
    for (place, &seed) in sample.iter().enumerate().take(UNLABELED_TRIES_MAX) {
        let Some(vector) = catalog.vector(seed) else { continue };
        let nearest = find_nearest_other(catalog, seed, vector);
        let by_chance = find_nearest_other(catalog, seed, &mirror_vector(vector, mean));
        // Items that share one vector say nothing about its quality.
        let Some((nearest, by_chance)) =
            nearest.zip(by_chance).filter(|(own, _)| own.score < EQUAL_SCORE_MIN)
        else {
            continue;
        };

        clustered += usize::from(1.0 - nearest.score < CLUSTER_GAP_MAX * (1.0 - by_chance.score));
        if let Some(titles) = catalog.texts().compare_titles(seed) {
            let mut rivals = sample.iter().cycle().skip(place + 1).take(RIVALS);
            let of_nearest = titles.measure(nearest.row);
            title_hits += usize::from(rivals.all(|rival| titles.measure(*rival) < of_nearest));
        }
        cases += 1;
        if cases == UNLABELED_CASES_MAX {
            break;
        }
    }
    if cases < CASES_MIN {
        return UNTESTED_SHARE;
    }

    let unexplained = 1.0 - (hits_to_odds(title_hits, cases) / AGREEING_ODDS_MIN).min(1.0);
    let lead = (2.0 * clustered as f32 / cases as f32 - 1.0).max(0.0) * unexplained;
    UNTESTED_SHARE + (UNLABELED_SHARE_MAX - UNTESTED_SHARE) * lead
}

fn find_nearest_other(
    catalog: &CatalogView<'_>,
    seed: ItemIndex,
    query: &[f32],
) -> Option<SearchHit> {
    let hits = catalog.vector_index()?.search(query, 2, NEAREST_EF, Filter::All).ok()?;
    hits.into_iter().find(|hit| hit.row != seed)
}

/// Returns a vector that is as far from the mean, in a direction that is unrelated to the given one.
fn mirror_vector(vector: &[f32], mean: &[f32]) -> Vec<f32> {
    let pairs = vector.iter().zip(mean).enumerate();
    pairs
        .map(|(at, (own, mean))| if at.is_multiple_of(2) { *own } else { 2.0 * mean - own })
        .collect()
}

/// Returns the odds of a hit that chance does not explain.
fn hits_to_odds(hits: usize, cases: usize) -> f32 {
    let by_chance = cases as f32 / (RIVALS + 1) as f32;
    (hits as f32 - by_chance).max(0.0) / (cases - hits + 1) as f32
}

/// Returns a number that grows with the cosine of two items' vectors, after the mean is taken from both.
fn compare_vectors(
    catalog: &CatalogView<'_>,
    mean: &[f32],
    seed: ItemIndex,
    other: ItemIndex,
) -> f32 {
    let seed = catalog.vector(seed).unwrap_or_default();
    let other = catalog.vector(other).unwrap_or_default();
    let mut product = 0.0;
    let mut squared_length = f32::EPSILON;
    for ((seed, other), mean) in seed.iter().zip(other).zip(mean) {
        product += (seed - mean) * (other - mean);
        squared_length += (other - mean).powi(2);
    }
    product / squared_length.sqrt()
}

#[cfg(test)]
mod tests {
    use bailiwick_ann::{Metric, VectorSpace};
    use bailiwick_learning::Matrix;
    use bailiwick_proto::v1;

    use super::*;
    use crate::catalog::ItemCatalog;

    /// Measures 300 items of ten kinds. Their vectors are noise, plus `signal` in the direction of their kind.
    fn measure(signal: f32, has_categories: bool) -> f32 {
        let noise = Matrix::from_seed(300, 16, 1);
        let items = (0..300).map(|number: usize| {
            let mut vector = noise.row(number).unwrap().to_vec();
            vector[number % 10] += signal;
            let category = Vec::from_iter(has_categories.then(|| format!("kind {}", number % 10)));
            v1::Item { item: number.to_string(), vector, category, ..v1::Item::default() }
        });
        let space = VectorSpace::new("default", 16, Metric::Cosine).unwrap();
        ItemCatalog::standalone(Some(&space), items.collect()).view().vector_share()
    }

    #[test]
    fn vectors_lead_as_far_as_they_predict_the_categories() {
        assert_eq!(measure(0.0, true), SHARE_MIN);
        assert!(measure(100.0, true) > 0.99);
    }

    #[test]
    fn without_categories_only_clustered_vectors_lead() {
        assert_eq!(measure(0.0, false), UNTESTED_SHARE);
        assert!(measure_titled(name_at_random) > 0.8);
        assert_eq!(measure_titled(|number| name_at_random(number % 100)), UNTESTED_SHARE);
    }

    fn name_at_random(seed: usize) -> String {
        let rng = bailiwick_core::rng::CounterRng::new(seed as u64);
        (0..8).map(|at| char::from(b'a' + rng.draw_below(at, 26) as u8)).collect()
    }

    /// Measures 300 items without categories, whose vectors form 100 clusters.
    fn measure_titled(title: impl Fn(usize) -> String) -> f32 {
        let centers = Matrix::from_seed(100, 32, 2);
        let noise = Matrix::from_seed(300, 32, 1);
        let items = (0..300).map(|number: usize| {
            let mut vector = centers.row(number % 100).unwrap().to_vec();
            bailiwick_core::math::add_scaled(&mut vector, noise.row(number).unwrap(), 0.4);
            let title = title(number);
            v1::Item { item: number.to_string(), title, vector, ..v1::Item::default() }
        });
        let space = VectorSpace::new("default", 32, Metric::Cosine).unwrap();
        ItemCatalog::standalone(Some(&space), items.collect()).view().vector_share()
    }
}
