//! Scores by vectors: those that the model learned, and those that items came with.

use bailiwick_ann::{Bitmap, Filter, LiveIndex};
use bailiwick_core::math::{add_scaled, dot, normalize_vector};
use bailiwick_core::ranking::{ItemLookup as _, Occasion, RowFilter, RowId};
use bailiwick_learning::SimilarityScorer;

use super::RowScores;
use crate::catalog::{CatalogView, PassingRows, RowBinding};
use crate::models::ServedModel;
use crate::recommend::evidence::Evidence;
use crate::recommend::seeds::SeedItems;

/// The most seeds that may explain a candidate: by the items' own vectors, and by the model's longer ones.
const EXPLAINING_SEEDS_MAX: usize = 50;
const EXPLAINING_PAIRS_MAX: usize = 4;
/// If at most one row in this many passes, the index gets them as a set. It can then score them instead of searching.
const LISTED_SHARE: usize = 16;

/// A search in an index, whose numbers may differ from the catalog's rows.
struct IndexSearch<'a> {
    index: &'a LiveIndex,
    query: &'a [f32],
    passing: Option<&'a PassingRows>,
}

impl IndexSearch<'_> {
    fn find_nearest(
        &self,
        wanted: usize,
        filter: &RowFilter<'_>,
        to_number: impl Fn(RowId) -> Option<u32>,
        to_row: impl Fn(u32) -> Option<RowId>,
    ) -> Result<Vec<RowId>, String> {
        let search = |kept: Filter<'_>| {
            let hits = self.index.search(self.query, wanted, wanted.max(self.index.ef()), kept);
            let hits = hits.map_err(|error| error.to_string())?;
            Ok(Vec::from_iter(hits.into_iter().filter_map(|hit| to_row(hit.row))))
        };
        if let Some(rows) = filter.passing_rows() {
            let allowed = rows.iter().filter(|row| filter.allows(**row));
            return search(Filter::Rows(&allowed.filter_map(|row| to_number(*row)).collect()));
        }
        if let Some(few) =
            self.passing.filter(|rows| rows.count() * LISTED_SHARE <= self.index.len())
        {
            // The other filters seldom drop a row, so they check only the hits.
            let mut hits =
                search(Filter::Rows(&Bitmap::from_iter(few.iter().filter_map(&to_number))))?;
            let found = hits.len();
            hits.retain(|row| filter.allows(*row));
            if found < wanted || hits.len() * 2 > wanted {
                return Ok(hits);
            }
        }
        let may_pass = |row: &RowId| self.passing.is_none_or(|rows| rows.contains(*row));
        search(Filter::Where(&|number| {
            to_row(number).filter(may_pass).is_some_and(|row| filter.allows(row))
        }))
    }
}

/// The similarity to the seeds by the model's vectors.
pub(super) struct ModelScores<'a> {
    evidence: &'a Evidence<'a>,
    model: &'a RowBinding<ServedModel>,
    scorer: SimilarityScorer<'a>,
    /// The seeds with their weights, ascending by row.
    seeds: Vec<(RowId, f32)>,
    occasion: Occasion,
    passing: Option<&'a PassingRows>,
}

impl<'a> ModelScores<'a> {
    /// Returns `None` if no model knows any seed.
    pub(super) fn new(
        evidence: &'a Evidence<'a>,
        seeds: &SeedItems,
        passing: Option<&'a PassingRows>,
    ) -> Option<Self> {
        let model = evidence.catalog.served_model()?;
        let number = |(row, weight)| Some((evidence.model_number(row)?, weight));
        let scorer = SimilarityScorer::from_history(
            model.embeddings(),
            seeds.weighted_rows().filter_map(number),
        )?;
        let (occasion, mut seeds) = (seeds.occasion, Vec::from_iter(seeds.weighted_rows()));
        seeds.sort_unstable_by_key(|(row, _)| *row);
        Some(Self { evidence, model, scorer, seeds, occasion, passing })
    }

    /// Returns the seeds that enough users took together with a row. No reason may name another one.
    fn list_joined_seeds(&self, row: RowId) -> Option<Vec<(u32, f32)>> {
        let served = self.evidence.lists?;
        let users_min = served.lists.pair_users_min(self.evidence.floor);
        let joined =
            served.lists.taste.filter.supported_neighbors(served.row_to_number(row)?, users_min);
        let to_seed = |(item, _)| {
            let place =
                self.seeds.binary_search_by_key(&served.number_to_row(item)?, |(row, _)| *row);
            let &(row, weight) = self.seeds.get(place.ok()?)?;
            Some((self.evidence.model_number(row)?, weight))
        };
        Some(joined.filter_map(to_seed).take(EXPLAINING_PAIRS_MAX).collect())
    }
}

impl RowScores for ModelScores<'_> {
    fn find_best(&self, wanted: usize, filter: &RowFilter<'_>) -> Result<Vec<RowId>, String> {
        let to_number = |row| self.evidence.model_number(row);
        let to_row =
            |number| self.model.number_to_row(number).filter(|row| to_number(*row).is_some());
        let (index, query) = (self.model.index(), self.scorer.index_query());
        IndexSearch { index, query, passing: self.passing }
            .find_nearest(wanted, filter, to_number, to_row)
    }

    fn score(&self, row: RowId) -> f32 {
        self.evidence.model_number(row).map_or(0.0, |number| self.scorer.score(number))
    }

    fn explanation_item(&self, row: RowId) -> Option<RowId> {
        if self.occasion == Occasion::InView && self.seeds.len() == 1 {
            return self.seeds.first().map(|(row, _)| *row);
        }
        let target = self.evidence.model_number(row)?;
        self.model
            .number_to_row(self.scorer.explanation_item(target, self.list_joined_seeds(row)?)?)
    }
}

/// The cosine with the seeds by the items' own vectors, after the catalog's mean is taken from all of them.
pub(super) struct VectorScores<'a> {
    catalog: &'a CatalogView<'a>,
    mean: Vec<f32>,
    /// The direction of the seeds, seen from the mean.
    query: Vec<f32>,
    /// The products of the mean with the query, and with itself.
    mean_products: [f32; 2],
    /// The newest seeds, each with its weight and the product of its vector with the mean.
    seeds: Vec<(RowId, f32, f32)>,
    passing: Option<&'a PassingRows>,
}

impl<'a> VectorScores<'a> {
    /// Returns `None` if no seed has a vector.
    pub(super) fn new(
        catalog: &'a CatalogView<'a>,
        seeds: &SeedItems,
        passing: Option<&'a PassingRows>,
    ) -> Option<Self> {
        catalog.item_index()?;
        let mean = catalog.mean_vector();
        let (mut query, mut total, mut newest) = (vec![0.0; mean.len()], 0.0, Vec::new());
        for seed in &seeds.items {
            let Some(vector) = catalog.vector(seed.row) else { continue };
            let weight = seed.weight * (0.3 + 0.7 / f32::from(seed.place + 1));
            add_scaled(&mut query, vector, weight);
            total += weight;
            if weight > 0.0 && newest.len() < EXPLAINING_SEEDS_MAX {
                newest.push((seed.row, weight, dot(vector, &mean)));
            }
        }
        add_scaled(&mut query, &mean, -total);
        let has_direction = normalize_vector(&mut query) > f32::EPSILON;
        let mean_products = [dot(&mean, &query), dot(&mean, &mean)];
        has_direction.then_some(Self {
            catalog,
            mean,
            query,
            mean_products,
            seeds: newest,
            passing,
        })
    }
}

impl RowScores for VectorScores<'_> {
    /// The index has the vectors as they were sent. The mean lowers all their products with the query alike.
    fn find_best(&self, wanted: usize, filter: &RowFilter<'_>) -> Result<Vec<RowId>, String> {
        let Some(index) = self.catalog.item_index() else { return Ok(Vec::new()) };
        IndexSearch { index, query: &self.query, passing: self.passing }
            .find_nearest(wanted, filter, Some, Some)
    }

    fn score(&self, row: RowId) -> f32 {
        let Some(vector) = self.catalog.vector(row) else { return 0.0 };
        let [with_query, squared] = self.mean_products;
        let length = (1.0 - 2.0 * dot(vector, &self.mean) + squared).max(f32::EPSILON).sqrt();
        ((dot(vector, &self.query) - with_query) / length).min(1.0)
    }

    fn explanation_item(&self, row: RowId) -> Option<RowId> {
        let target = self.catalog.vector(row)?;
        let offset = self.mean_products[1] - dot(target, &self.mean);
        let share = |&(by, weight, with_mean): &(RowId, f32, f32)| {
            let share = weight * (dot(self.catalog.vector(by)?, target) - with_mean + offset);
            (share > 0.0).then_some((by, share))
        };
        self.seeds.iter().filter_map(share).max_by(|a, b| a.1.total_cmp(&b.1)).map(|(by, _)| by)
    }
}
