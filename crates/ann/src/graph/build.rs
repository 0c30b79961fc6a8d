//! The graph builder. New nodes find their neighbours by a search in the graph that exists already.
//!
//! `hnsw_rs` links the first thousand nodes. Our own beam search adds the rest, in rounds that double the graph.
//! Each round freezes the graph, searches it, prunes the links that it found, and adds reverse links. A last round
//! links all nodes once more, since the early nodes have not met the late ones.
//!
//! A merge starts from the graph of the last generation and links only its new nodes. It also links them to each
//! other, since they may all lie where there was no node before.

use std::ops::Range;

use rayon::prelude::*;

use crate::error::AnnError;
use crate::graph::beam::{BeamParams, FilterMode, QuantizedGraph, SearchScratch};
use crate::graph::candidates::CandidateList;
use crate::graph::prune::PruneScratch;
use crate::graph::reorder::depth_first_order;
use crate::graph::{connectivity, hnsw};
use crate::memory::matrix::MatrixView;
use crate::options::IndexOptions;
use crate::quantized::score::{ScoredIds, score_above};
use crate::quantized::{QuantizedQuery, ScoreOrder};

/// The greatest number of nodes that `hnsw_rs` links. It takes longer for a node than our own search, on one thread.
const HNSW_NODES_MAX: usize = 1024;
/// New nodes that a merge links in one round. They are all compared with each other.
const MERGE_BATCH_NODES: usize = 8192;
/// The number of nearest nodes of its own round that a new node considers.
const BATCH_NEIGHBORS: usize = 24;
/// The greatest number of links into a node that are considered. Hubs collect thousands.
const INCOMING_MAX: usize = 400;

/// Builds the links of every row of `rows`. `old_links` has those of the first rows, if there are any yet.
pub(crate) fn build_links(
    rows: MatrixView<'_>,
    order: ScoreOrder,
    old_links: Vec<Vec<u32>>,
    options: &IndexOptions,
) -> Result<Vec<Vec<u32>>, AnnError> {
    let mut builder = GraphBuilder { rows, order, options, lists: old_links };
    run_in_thread_pool(options, || builder.build())??;
    Ok(builder.lists)
}

/// Runs the work on as many threads as the options say.
pub(crate) fn run_in_thread_pool<T: Send>(
    options: &IndexOptions,
    work: impl FnOnce() -> T + Send,
) -> Result<T, AnnError> {
    let pool = rayon::ThreadPoolBuilder::new().num_threads(options.threads.max(1)).build();
    Ok(pool.map_err(|e| AnnError::Build { why: e.to_string() })?.install(work))
}

struct GraphBuilder<'a> {
    rows: MatrixView<'a>,
    order: ScoreOrder,
    options: &'a IndexOptions,
    lists: Vec<Vec<u32>>,
}

#[expect(clippy::indexing_slicing, reason = "a node gets its list before it is linked")]
impl GraphBuilder<'_> {
    fn build(&mut self) -> Result<(), AnnError> {
        let old_count = self.lists.len();
        let all = self.rows.len();
        if old_count == 0 {
            self.lists =
                hnsw::build_neighbors(self.rows.first_rows(all.min(HNSW_NODES_MAX)), self.options);
        }
        let links_max = self.options.links_max;
        let mut graph = QuantizedGraph::from_links(self.rows, self.order, &self.lists, links_max)?;
        while self.lists.len() < all {
            let from = self.lists.len();
            let most = if old_count == 0 { from } else { from.min(MERGE_BATCH_NODES) };
            let to = all.min(from + most);
            self.lists.resize(to, Vec::new());
            if old_count > 0 {
                self.link_within_batch(&graph, from..to);
            }
            // The last round makes up for a narrow search. A merge has none.
            let ef =
                if old_count == 0 { self.options.ef_construction } else { self.options.ef_refine };
            self.link_nodes(&graph, &list_ids(from..to), ef);
            graph = graph.with_links(&self.lists, links_max)?;
        }
        if old_count == 0 {
            self.link_nodes(&graph, &depth_first_order(&self.lists), self.options.ef_refine);
        }
        connectivity::connect_unreachable(self.rows, graph, &mut self.lists, links_max)
    }

    /// Links each of `nodes` to the nearest of the others, as a start.
    fn link_within_batch(&mut self, graph: &QuantizedGraph, nodes: Range<usize>) {
        let ids = list_ids(nodes.clone());
        let nearest = |(scored_ids, candidates): &mut (ScoredIds, CandidateList), node: usize| {
            let query = graph.quantizer.encode_query(self.rows.row(node));
            candidates.reset(BATCH_NEIGHBORS);
            for some in ids.chunks(256) {
                score_above(&graph.codes, &query, some, candidates.threshold(), scored_ids, &[]);
                for (score, id) in scored_ids.iter() {
                    candidates.push(score, id, true);
                }
            }
            candidates.iter_passing().map(|(_, id)| id).filter(|&id| id as usize != node).collect()
        };
        let found: Vec<Vec<u32>> =
            nodes.clone().into_par_iter().map_init(Default::default, nearest).collect();
        for (list, found) in self.lists.iter_mut().skip(nodes.start).zip(found) {
            *list = found;
        }
    }

    /// Links `nodes` in both directions: to the nodes that a search of `graph` finds, and to those of their present
    /// links.
    fn link_nodes(&mut self, graph: &QuantizedGraph, nodes: &[u32], ef: usize) {
        let choose = |(search, prune): &mut (SearchScratch, PruneScratch), &node: &u32| {
            let query = graph.quantizer.encode_query(self.rows.row(node as usize));
            let mut near = collect_candidates(graph, &query, ef, search);
            near.extend(&self.lists[node as usize]);
            prune.choose_links(graph, node, &near, self.options.links_max)
        };
        let found: Vec<Vec<u32>> = nodes.par_iter().map_init(Default::default, choose).collect();
        for (&node, found) in nodes.iter().zip(found) {
            self.lists[node as usize] = found;
        }
        self.add_reverse_links(graph, nodes);
    }

    /// Offers reverse links to the nodes that `nodes` link to. Each keeps the best of its links.
    fn add_reverse_links(&mut self, graph: &QuantizedGraph, nodes: &[u32]) {
        let mut incoming: Vec<Vec<u32>> = vec![Vec::new(); self.lists.len()];
        for &node in nodes {
            for &link in &self.lists[node as usize] {
                let into = incoming.get_mut(link as usize).filter(|i| i.len() < INCOMING_MAX);
                if let Some(into) = into {
                    into.push(node);
                }
            }
        }
        let links_max = self.options.links_max;
        let lists = self.lists.par_iter_mut().zip(incoming).enumerate();
        lists.filter(|(_, (_, into))| !into.is_empty()).for_each_init(
            PruneScratch::default,
            |scratch, (node, (list, into))| {
                list.extend(into);
                list.sort_unstable();
                list.dedup();
                if list.len() > links_max {
                    let id = u32::try_from(node).unwrap_or(u32::MAX);
                    *list = scratch.choose_links(graph, id, list, links_max);
                }
            },
        );
    }
}

fn list_ids(nodes: Range<usize>) -> Vec<u32> {
    (0..).take(nodes.end).skip(nodes.start).collect()
}

/// Leaves the best `ef` nodes that a search of `graph` finds in `scratch.candidates`.
pub(crate) fn search_graph(
    graph: &QuantizedGraph,
    query: &QuantizedQuery,
    ef: usize,
    scratch: &mut SearchScratch,
) {
    let params = BeamParams {
        ef,
        budget: usize::MAX,
        filter_mode: FilterMode::PostFilter,
        early_stop: None,
        extra_entry_points: &[],
    };
    graph.search(query, params, &|_| true, scratch);
}

/// Returns about `count` nodes near the query, in any order. The search keeps only half as many. It compares many more
/// nodes than it keeps, and the best of those are near enough for the other half.
pub(crate) fn collect_candidates(
    graph: &QuantizedGraph,
    query: &QuantizedQuery,
    count: usize,
    scratch: &mut SearchScratch,
) -> Vec<u32> {
    search_graph(graph, query, count.div_ceil(2), scratch);
    scratch.select_compared(graph, query, count)
}
