//! Scores by vectors: those that the model learned, and those that items came with.

use std::cell::OnceCell;

use bailiwick_ann::{AnnError, VectorSpace};
use bailiwick_core::math::{add_scaled, dot, normalize_vector};
use bailiwick_core::ranking::{ItemFilter, ItemIndex, ItemLookup as _, Occasion};
use bailiwick_learning::{PooledHistory, SimilarityScorer};

use super::ItemScores;
use super::search::{CachedHits, IndexSearch, OwnNumbers, SearchBounds};
use crate::catalog::{CatalogBinding, CatalogView};
use crate::models::ServedModel;
use crate::recommend::evidence::{Evidence, NeighborKind};
use crate::recommend::seeds::SeedItems;

/// The most seeds that may explain a candidate: by the items' own vectors, and by the model's longer ones.
const EXPLAINING_SEEDS_MAX: usize = 50;
const EXPLAINING_PAIRS_MAX: usize = 4;

/// The seeds in the model's vectors.
pub(super) struct ModelQuery {
    pooled: PooledHistory,
    /// The seeds with their weights, ascending by index.
    seeds: Vec<(ItemIndex, f32)>,
    hits: CachedHits,
}

impl ModelQuery {
    fn new(evidence: &Evidence<'_>, model: &ServedModel, seeds: &SeedItems) -> Option<Self> {
        let number = |(index, weight)| Some((evidence.model_number(index)?, weight));
        let taken = seeds.weighted_items().filter_map(number);
        let pooled = SimilarityScorer::from_history(model.embeddings(), taken)?.into_pooled();
        let mut seeds: Vec<_> = seeds.weighted_items().collect();
        seeds.sort_unstable_by_key(|(index, _)| *index);
        Some(Self { pooled, seeds, hits: CachedHits::default() })
    }

    pub(super) fn count_bytes(&self) -> usize {
        self.pooled.count_bytes()
            + self.seeds.capacity() * size_of::<(ItemIndex, f32)>()
            + self.hits.count_bytes()
    }
}

/// The similarity to the seeds by the model's vectors.
pub(super) struct ModelScores<'a> {
    evidence: &'a Evidence<'a>,
    model: &'a CatalogBinding<ServedModel>,
    query: &'a ModelQuery,
    scorer: SimilarityScorer<'a>,
    occasion: Occasion,
    bounds: SearchBounds<'a>,
}

impl<'a> ModelScores<'a> {
    /// Returns `None` if no model knows any seed.
    pub(super) fn new(
        evidence: &'a Evidence<'a>,
        seeds: &'a SeedItems,
        bounds: SearchBounds<'a>,
    ) -> Option<Self> {
        let model = evidence.catalog.served_model()?;
        let query =
            seeds.sums.model.get_or_init(|| ModelQuery::new(evidence, model, seeds)).as_ref()?;
        let scorer = SimilarityScorer::from_pooled(model.embeddings(), &query.pooled);
        Some(Self { evidence, model, query, scorer, occasion: seeds.occasion, bounds })
    }

    /// Returns the seeds that enough users took together with an item. No reason may name another one.
    #[expect(clippy::indexing_slicing, reason = "a binary search found the place")]
    fn list_joined_seeds(&self, index: ItemIndex) -> Option<Vec<(u32, f32)>> {
        let served = self.evidence.lists?;
        let joined = served.list_neighbors(NeighborKind::Taste, served.index_to_number(index)?);
        let to_seed = |(item, _)| {
            let place = self
                .query
                .seeds
                .binary_search_by_key(&served.number_to_index(item)?, |(index, _)| *index);
            let (index, weight) = self.query.seeds[place.ok()?];
            Some((self.evidence.model_number(index)?, weight))
        };
        Some(joined.filter_map(to_seed).take(EXPLAINING_PAIRS_MAX).collect())
    }
}

impl ItemScores for ModelScores<'_> {
    fn find_best(
        &self,
        wanted: usize,
        filter: &ItemFilter<'_>,
    ) -> Result<Vec<ItemIndex>, AnnError> {
        let numbers = OwnNumbers {
            to_number: &|index| self.evidence.model_number(index),
            to_index: &|number| {
                let index = self.model.number_to_index(number)?;
                self.evidence.model_number(index).map(|_| index)
            },
        };
        IndexSearch {
            catalog: self.evidence.catalog,
            vector_index: self.model.index(),
            numbers: Some(numbers),
            query: self.scorer.query_vector(),
            cache: &self.query.hits,
            bounds: self.bounds,
        }
        .find_nearest(wanted, filter)
    }

    fn can_judge(&self, index: ItemIndex) -> bool {
        self.evidence.model_number(index).is_some()
    }

    fn score(&self, index: ItemIndex) -> f32 {
        self.evidence.model_number(index).map_or(0.0, |number| self.scorer.score(number))
    }

    fn explanation_item(&self, index: ItemIndex) -> Option<ItemIndex> {
        if self.occasion == Occasion::InView && self.query.seeds.len() == 1 {
            return self.query.seeds.first().map(|(index, _)| *index);
        }
        let target = self.evidence.model_number(index)?;
        self.model
            .number_to_index(self.scorer.explanation_item(target, self.list_joined_seeds(index)?)?)
    }
}

/// The seeds in the items' own vectors, after the catalog's mean is taken from all of them.
pub(super) struct VectorQuery {
    mean: Vec<f32>,
    /// The direction of the seeds, seen from the mean.
    direction: Vec<f32>,
    /// The products of the mean with that direction, and with itself.
    mean_products: [f32; 2],
    /// The newest seeds, each with its weight and the product of its vector with the mean.
    seeds: Vec<(ItemIndex, f32, f32)>,
    hits: CachedHits,
}

impl VectorQuery {
    fn new(catalog: &CatalogView<'_>, seeds: &SeedItems) -> Option<Self> {
        let mean = catalog.mean_vector();
        let mut direction = vec![0.0; mean.len()];
        let mut total = 0.0;
        let mut newest = Vec::new();
        for seed in &seeds.items {
            let Some(vector) = catalog.vector(seed.index) else { continue };
            let weight = seed.weight * (0.3 + 0.7 / f32::from(seed.place + 1));
            add_scaled(&mut direction, vector, weight);
            total += weight;
            if weight > 0.0 && newest.len() < EXPLAINING_SEEDS_MAX {
                newest.push((seed.index, weight, dot(vector, &mean)));
            }
        }
        add_scaled(&mut direction, &mean, -total);
        let has_direction = normalize_vector(&mut direction) > f32::EPSILON;
        let mean_products = [dot(&mean, &direction), dot(&mean, &mean)];
        let hits = CachedHits::default();
        has_direction.then_some(Self { mean, direction, mean_products, seeds: newest, hits })
    }

    pub(super) fn count_bytes(&self) -> usize {
        let seeds = self.seeds.capacity() * size_of::<(ItemIndex, f32, f32)>();
        2 * size_of_val(&*self.mean) + seeds + self.hits.count_bytes()
    }
}

/// The cosine with the seeds by the items' own vectors.
pub(super) struct VectorScores<'a> {
    catalog: &'a CatalogView<'a>,
    space: &'a VectorSpace,
    query: &'a VectorQuery,
    /// The vectors of the query's seeds.
    seed_vectors: OnceCell<Vec<&'a [f32]>>,
    bounds: SearchBounds<'a>,
}

impl<'a> VectorScores<'a> {
    /// Returns `None` if no seed has a vector.
    pub(super) fn new(
        catalog: &'a CatalogView<'a>,
        seeds: &'a SeedItems,
        bounds: SearchBounds<'a>,
    ) -> Option<Self> {
        let space = catalog.vector_index()?.space();
        let query = seeds.sums.vectors.get_or_init(|| VectorQuery::new(catalog, seeds)).as_ref()?;
        Some(Self { catalog, space, query, seed_vectors: OnceCell::new(), bounds })
    }
}

impl ItemScores for VectorScores<'_> {
    /// The index has the vectors as they were sent. The mean lowers all their products with the query alike.
    fn find_best(
        &self,
        wanted: usize,
        filter: &ItemFilter<'_>,
    ) -> Result<Vec<ItemIndex>, AnnError> {
        let Self { catalog, query, bounds, .. } = *self;
        let Some(vector_index) = catalog.vector_index() else { return Ok(Vec::new()) };
        IndexSearch {
            catalog,
            vector_index,
            query: &query.direction,
            cache: &query.hits,
            bounds,
            numbers: None,
        }
        .find_nearest(wanted, filter)
    }

    fn can_judge(&self, index: ItemIndex) -> bool {
        self.catalog.vector(index).is_some()
    }

    fn score(&self, index: ItemIndex) -> f32 {
        let Some(vector) = self.catalog.vector(index) else { return 0.0 };
        let VectorQuery { mean, direction, mean_products: [with_direction, squared], .. } =
            self.query;
        let [by_mean, by_direction] =
            [mean, direction].map(|other| self.space.score_pair(vector, other));
        let length = (1.0 - 2.0 * by_mean + squared).max(f32::EPSILON).sqrt();
        ((by_direction - with_direction) / length).min(1.0)
    }

    fn explanation_item(&self, index: ItemIndex) -> Option<ItemIndex> {
        let VectorQuery { mean, seeds, mean_products: [_, squared], .. } = self.query;
        let catalog = self.catalog;
        let target = self.catalog.vector(index)?;
        let vectors = self.seed_vectors.get_or_init(|| {
            seeds.iter().map(|(by, ..)| catalog.vector(*by).unwrap_or_default()).collect()
        });
        let offset = squared - self.space.score_pair(target, mean);
        let share = |(&(by, weight, with_mean), vector): (&(ItemIndex, f32, f32), &&[f32])| {
            let share = weight * (self.space.score_pair(vector, target) - with_mean + offset);
            (share > 0.0).then_some((by, share))
        };
        let shares = seeds.iter().zip(vectors).filter_map(share);
        shares.max_by(|a, b| a.1.total_cmp(&b.1)).map(|(by, _)| by)
    }
}
