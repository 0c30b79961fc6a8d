//! The share that uploaded vectors get in `similar`, beside the items' texts.
//!
//! Vectors of a weak model can be much worse than matching titles. So both take a test on the catalog's own labels: for an
//! item, find the one of its type or category among twenty others.

use std::collections::HashMap;

use bailiwick_core::ranking::{AttributeRef, ItemIndex, ItemLookup as _, ItemMetadata};
use bailiwick_proto::validate::AttributeAccess;
use parking_lot::Mutex;

use super::CatalogView;

/// The share in a catalog with too few labels. It neither helped nor harmed on real titles with a text model's vectors.
const UNTESTED_SHARE: f32 = 0.3;
/// Vectors that predict nothing still order the items that no text sets apart.
const SHARE_MIN: f32 = 0.02;
const SAMPLE_ITEMS_MAX: usize = 4000;
const CASES_MIN: usize = 20;
const CASES_MAX: usize = 300;
/// The number of items with another label that each case has.
const RIVALS: usize = 20;
/// Titles count with at least these odds, so random vectors don't lead where titles say nothing either.
const TITLE_ODDS_MIN: f32 = 0.5;
/// The test is repeated once this share of the items has changed.
const CHANGED_PERCENT_MAX: usize = 2;

/// The last result, with the number of item changes before it.
#[derive(Default)]
pub(super) struct VectorShare(Mutex<Option<(usize, f32)>>);

impl VectorShare {
    pub(super) fn get(&self, catalog: &CatalogView<'_>, change_count: usize) -> f32 {
        let mut last = self.0.lock();
        match *last {
            Some((at, share)) if change_count - at <= catalog.len() * CHANGED_PERCENT_MAX / 100 => {
                share
            }
            _ => last.insert((change_count, measure_share(catalog))).1,
        }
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

/// Returns labeled items with vectors. A hash of their ids chooses and orders them, so all nodes have the same.
fn sample_items<'a>(catalog: &'a CatalogView<'_>) -> Vec<(ItemIndex, ItemLabel<'a>)> {
    let is_type_public = catalog.attribute_mask(AttributeAccess::Public).is_visible("type");
    let mut items = Vec::new();
    for (index, item) in catalog.iter_items() {
        if item.available
            && catalog.vector(index).is_some()
            && let Some(label) = ItemLabel::from_item(item, is_type_public)
        {
            items.push((item.id.stable_hash(), index, label));
        }
    }
    if items.len() > SAMPLE_ITEMS_MAX {
        items.select_nth_unstable_by_key(SAMPLE_ITEMS_MAX, |(hash, ..)| *hash);
        items.truncate(SAMPLE_ITEMS_MAX);
    }
    items.sort_unstable_by_key(|(hash, ..)| *hash);
    items.into_iter().map(|(_, index, label)| (index, label)).collect()
}

fn measure_share(catalog: &CatalogView<'_>) -> f32 {
    let sample = sample_items(catalog);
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
        return UNTESTED_SHARE;
    }

    // With equal odds, vectors get a third.
    let vectors = hits_to_odds(vector_hits, cases).powi(2);
    let titles = hits_to_odds(title_hits, cases).max(TITLE_ODDS_MIN).powi(2);
    (vectors / (vectors + 2.0 * titles)).max(SHARE_MIN)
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
        let describe = |number: usize| {
            let mut vector = noise.row(number).unwrap().to_vec();
            vector[number % 10] += signal;
            let category = Vec::from_iter(has_categories.then(|| format!("kind {}", number % 10)));
            v1::Item { item: number.to_string(), vector, category, ..v1::Item::default() }
        };
        let space = VectorSpace::new("default", 16, Metric::Cosine).unwrap();
        ItemCatalog::standalone(Some(&space), (0..300).map(describe).collect())
            .view()
            .vector_share()
    }

    #[test]
    fn vectors_lead_as_far_as_they_predict_the_categories() {
        assert_eq!(measure(0.0, true), SHARE_MIN);
        assert!(measure(100.0, true) > 0.99);
        assert_eq!(measure(100.0, false), UNTESTED_SHARE);
    }
}
