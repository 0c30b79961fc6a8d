//! A generation: an immutable index of rows, vectors and a graph.

pub(crate) mod brute_force;
pub(crate) mod planner;
pub(crate) mod row_map;
pub(crate) mod search;
pub(crate) mod vectors;

use bailiwick_core::rng::SplitMix64;
use rayon::prelude::*;

use crate::columns::ColumnStore;
use crate::error::AnnError;
use crate::generation::planner::{CostModel, has_coarse_codes};
use crate::generation::row_map::RowMap;
use crate::generation::vectors::VectorStorage;
use crate::graph::beam::QuantizedGraph;
use crate::graph::candidates::NODES_MAX;
use crate::graph::dedup::group_equal_rows;
use crate::graph::early_stop::DistanceProfile;
use crate::graph::links::NeighborGraph;
use crate::graph::prune::PruneScratch;
use crate::graph::reorder::{breadth_first_order, renumber_links};
use crate::graph::{build, inner_product};
use crate::memory::bitmap::Bitmap;
use crate::memory::huge_pages::HugePageBuf;
use crate::memory::matrix::{Matrix, MatrixView};
use crate::options::{IndexOptions, VectorPrecision};
use crate::quantized::{FITTED_SHARE, ScoreOrder, dispatch};
use crate::space::{Metric, RowId, VectorSpace};

/// A merge that keeps fewer nodes than this builds a new graph and reuses no links.
const REUSED_NODES_MIN: usize = 1024;

/// Bytes of a slot: its row, its entry in the table of rows, and its tombstone.
const SLOT_BYTES: usize = 4 + 4 + 8;

/// A frozen index. A *node* is a distinct vector. A *slot* is a row that has this vector.
#[derive(Debug)]
pub(crate) struct FrozenIndex {
    pub(crate) graph: QuantizedGraph,
    pub(crate) row_map: RowMap,
    pub(crate) cost_model: CostModel,
    pub(crate) distance_profile: DistanceProfile,
    /// Whether the codes are of no use. Searches then compare the vectors themselves.
    pub(crate) exact_only: bool,
    pub(crate) vectors: VectorStorage,
    pub(crate) columns: ColumnStore,
}

/// The input of a build: distinct rows. Those of the older generation come first, in its order.
#[derive(Debug)]
pub(crate) struct BuildInput {
    pub(crate) rows: Vec<RowId>,
    pub(crate) vectors: Matrix,
    /// For each row of the older generation, its node there.
    pub(crate) nodes: Vec<u32>,
}

/// A graph that is not laid out yet: distinct vectors, their rows and their links.
struct GraphDraft {
    vectors: Matrix,
    rows: Vec<Vec<RowId>>,
    links: Vec<Vec<u32>>,
}

impl FrozenIndex {
    pub(crate) fn empty(space: &VectorSpace) -> Result<Self, AnnError> {
        let vectors = Matrix::with_capacity(space.dimensions, 0);
        let draft = GraphDraft { vectors, rows: Vec::new(), links: Vec::new() };
        Self::from_draft(space, &draft, 0, VectorPrecision::Exact)
    }

    /// Builds a generation. `input.nodes` refers to the nodes of `older`.
    pub(crate) fn build(
        space: &VectorSpace,
        input: BuildInput,
        older: &Self,
        options: &IndexOptions,
    ) -> Result<Self, AnnError> {
        if input.rows.len() > NODES_MAX {
            return Err(AnnError::Build { why: format!("{} rows are too many", input.rows.len()) });
        }
        let mut groups = group_equal_rows(&input.vectors);
        let kept: Vec<u32> =
            groups.iter().map_while(|g| input.nodes.get(*g.first()? as usize)).copied().collect();
        let rebuild = kept.len() < REUSED_NODES_MIN || kept.len() < groups.len() - kept.len();
        if rebuild {
            shuffle(&mut groups);
        }
        let vectors =
            Matrix::gather(&input.vectors, groups.iter().filter_map(|g| g.first()).copied());
        drop(input.vectors);
        let among = || older.links_between_kept(&kept, options.links_max);
        let old_links =
            if rebuild { Vec::new() } else { build::run_in_thread_pool(options, among)? };
        let (built, order) = graph_vectors(space.metric, vectors.view());
        let rows = built.as_ref().unwrap_or(&vectors).view();
        let first = old_links.len();
        let mut links = build::build_links(rows, order, old_links, options)?;
        if space.metric == Metric::InnerProduct {
            inner_product::add_product_links(vectors.view(), rows, &mut links, first, options)?;
        }
        let row = |at: &u32| input.rows.get(*at as usize).copied();
        let rows = groups.into_iter().map(|group| group.iter().filter_map(row).collect()).collect();
        let draft = GraphDraft { vectors, rows, links }.reorder_nodes();
        Self::from_draft(space, &draft, options.links_max, options.vector_precision)
    }

    fn from_draft(
        space: &VectorSpace,
        draft: &GraphDraft,
        links_max: usize,
        precision: VectorPrecision,
    ) -> Result<Self, AnnError> {
        let sizes: Vec<usize> = draft.rows.iter().map(Vec::len).collect();
        let rows: Vec<RowId> = draft.rows.iter().flatten().copied().collect();
        let row_map = RowMap::new(&rows, &sizes)?;
        let vectors = HugePageBuf::from_slice(draft.vectors.values())?;
        Self::from_parts(
            space,
            row_map,
            vectors,
            NeighborGraph::from_lists(&draft.links, links_max)?,
            precision,
        )
    }

    /// Builds a generation without columns. The parts must fit each other: as many nodes, vectors and lists of links.
    pub(crate) fn from_parts(
        space: &VectorSpace,
        row_map: RowMap,
        vectors: HugePageBuf<f32>,
        adjacency: NeighborGraph,
        precision: VectorPrecision,
    ) -> Result<Self, AnnError> {
        let rows = MatrixView::new(space.dimensions, &vectors);
        let fitted = if precision == VectorPrecision::Exact { FITTED_SHARE } else { 1.0 };
        let graph = QuantizedGraph::new(rows, score_order(space.metric), fitted, adjacency)?;
        let distance_profile = DistanceProfile::measure(&graph, rows);
        let cost_model = CostModel::measure(&graph, rows, &distance_profile);
        let exact_only = has_coarse_codes(&graph, rows);
        let vectors = match precision {
            VectorPrecision::Rounded if !exact_only => {
                VectorStorage::from_residuals(&graph.quantizer, rows)?
            }
            VectorPrecision::Rounded | VectorPrecision::Exact => {
                VectorStorage::Exact(vectors.into())
            }
        };
        let columns = ColumnStore::empty(row_map.len())?;
        Ok(Self { graph, row_map, cost_model, distance_profile, exact_only, vectors, columns })
    }

    /// Returns the same generation with other rows in its slots. There must be as many, and all must differ.
    ///
    /// # Errors
    /// [`AnnError::Memory`] if the memory is not available.
    pub(crate) fn with_rows(self, rows: &[RowId]) -> Result<Self, AnnError> {
        Ok(Self { row_map: self.row_map.with_rows(rows)?, ..self })
    }

    pub(crate) fn node_count(&self) -> usize {
        self.graph.adjacency.node_count()
    }

    /// Returns the nodes of some rows, as one bit for each node.
    pub(crate) fn rows_to_nodes(&self, rows: &Bitmap) -> Vec<u64> {
        let mut nodes = vec![0_u64; self.node_count().div_ceil(64)];
        rows.iter().filter_map(|row| self.row_map.slot_of_row(row)).for_each(|slot| {
            let node = self.row_map.node_of_slot(slot);
            if let Some(word) = nodes.get_mut((node >> 6) as usize) {
                *word |= 1 << (node & 63);
            }
        });
        nodes
    }

    /// The node's vector. If it has to be decoded, this puts it into `buffer`.
    #[inline]
    pub(crate) fn node_vector<'a>(&'a self, node: u32, buffer: &'a mut Vec<f32>) -> &'a [f32] {
        self.vectors.get(node, &self.graph.quantizer, &self.graph.codes, buffer)
    }

    /// Bytes of the tables: codes, links, vectors, columns, rows, the slots by row, and tombstones.
    pub(crate) fn size_bytes(&self) -> usize {
        let QuantizedGraph { codes, adjacency, .. } = &self.graph;
        let columns = self.columns.as_bytes().len() + self.row_map.len() * SLOT_BYTES;
        codes.as_bytes().len() + adjacency.size_bytes() + self.vectors.size_bytes() + columns
    }

    /// Prefetches a node's vector.
    #[inline]
    pub(crate) fn prefetch_vector(&self, node: u32) {
        self.vectors.prefetch(node, self.graph.quantizer.width());
    }

    pub(crate) fn slot_vector(&self, slot: u32) -> Vec<f32> {
        self.node_vector(self.row_map.node_of_slot(slot), &mut Vec::new()).to_vec()
    }

    /// The links between the kept nodes. The position in `kept` is a node's new number. In place of a link to a node
    /// that is gone come the links of that node.
    fn links_between_kept(&self, kept: &[u32], links_max: usize) -> Vec<Vec<u32>> {
        let mut number = vec![None; self.node_count()];
        for (&old, new) in kept.iter().zip(0u32..) {
            if let Some(n) = number.get_mut(old as usize) {
                *n = Some(new);
            }
        }
        let new = |old: &u32| number.get(*old as usize).copied().flatten();
        let own = |scratch: &mut PruneScratch, &old: &u32| {
            let mut list = self.graph.adjacency.neighbors(old).to_vec();
            let gone: Vec<_> = list.extract_if(.., |link| new(link).is_none()).collect();
            if !gone.is_empty() {
                let beyond = gone.iter().flat_map(|&l| self.graph.adjacency.neighbors(l).to_vec());
                list.extend(beyond.filter(|link| new(link).is_some()));
                list = scratch.choose_links(&self.graph, old, &list, links_max);
            }
            list.iter().filter(|&&link| link != old).filter_map(new).collect()
        };
        kept.par_iter().map_init(PruneScratch::default, own).collect()
    }
}

impl GraphDraft {
    /// Renumbers the nodes, so that neighbours lie together.
    fn reorder_nodes(self) -> Self {
        let order = breadth_first_order(&self.links);
        let rows = order.iter().filter_map(|&n| self.rows.get(n as usize)).cloned().collect();
        Self {
            vectors: Matrix::gather(&self.vectors, order.iter().copied()),
            rows,
            links: renumber_links(&self.links, &order),
        }
    }
}

/// The order in which a search under this metric compares codes.
pub(crate) fn score_order(metric: Metric) -> ScoreOrder {
    match metric {
        Metric::Cosine | Metric::InnerProduct => ScoreOrder::Product,
        Metric::L2 => ScoreOrder::Distance,
    }
}

/// Returns the vectors that the graph is built on, and the order of their codes. `None` stands for the given vectors.
///
/// For the inner product, the graph is built on directions alone. The search itself prefers long vectors, and
/// [`inner_product`] adds links to them. The usual method lifts the vectors to a sphere (Bachrach et al., RecSys
/// 2014). There, long vectors are near everything and hide the others from each other. On real item vectors of uneven
/// length, directions alone reach a recall of 0.9 in a third of the time.
fn graph_vectors(metric: Metric, vectors: MatrixView<'_>) -> (Option<Matrix>, ScoreOrder) {
    match metric {
        Metric::Cosine => (None, ScoreOrder::Product),
        Metric::L2 => (None, ScoreOrder::Distance),
        Metric::InnerProduct => {
            let mut directions = Matrix::with_capacity(vectors.width(), vectors.len());
            for vector in vectors.iter() {
                let length = dispatch::dot(vector, vector).sqrt().max(f32::MIN_POSITIVE);
                let direction: Vec<f32> = vector.iter().map(|v| v / length).collect();
                directions.push(&direction);
            }
            (Some(directions), ScoreOrder::Product)
        }
    }
}

/// Shuffles the items, always in the same way. Rows that arrive together must not be linked only to each other.
fn shuffle<T>(items: &mut [T]) {
    let mut rng = SplitMix64::new(0);
    for end in (2..=items.len()).rev() {
        items.swap(rng.next_index(end), end - 1);
    }
}
