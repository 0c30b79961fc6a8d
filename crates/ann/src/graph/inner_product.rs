//! Links to long vectors, for inner product.
//!
//! A graph of directions leads to vectors that point the same way. But the greatest inner product may be that of a
//! long vector that points slightly elsewhere. So each node also links to the nodes that have the greatest inner
//! products with it. A graph by inner product has such links (Morozov and Babenko, NeurIPS 2018). Liu et al. (AAAI
//! 2020) use both kinds of links. On real item vectors, this finds as much with a third of the candidates.

use rayon::prelude::*;

use crate::error::AnnError;
use crate::graph::beam::{QuantizedGraph, SearchScratch};
use crate::graph::build::{collect_candidates, run_in_thread_pool};
use crate::graph::connectivity;
use crate::memory::matrix::MatrixView;
use crate::options::IndexOptions;
use crate::quantized::ScoreOrder;
use crate::quantized::dispatch::{dot, squared_distance};

/// Candidates that links are chosen from.
const CANDIDATES: usize = 100;

/// Adds links to the lists of all nodes from `first` on. In a full list, they replace the links to the farthest
/// directions.
pub(crate) fn add_product_links(
    vectors: MatrixView<'_>,
    directions: MatrixView<'_>,
    lists: &mut [Vec<u32>],
    first: usize,
    options: &IndexOptions,
) -> Result<(), AnnError> {
    let graph = QuantizedGraph::from_links(vectors, ScoreOrder::Product, lists, options.links_max)?;
    let most = options.links_max / 2;
    run_in_thread_pool(options, || {
        let open = lists.par_iter_mut().enumerate().skip(first);
        open.for_each_init(SearchScratch::default, |scratch, (node, list)| {
            let query = graph.quantizer.encode_query(vectors.row(node));
            let near = collect_candidates(&graph, &query, CANDIDATES, scratch);
            let mut long = choose_product_links(vectors, directions, node, &near, most);
            long.retain(|link| !list.contains(link));
            list.truncate(options.links_max.saturating_sub(long.len()));
            list.append(&mut long);
        });
    })?;
    let graph =
        QuantizedGraph::from_links(directions, ScoreOrder::Product, &[], options.links_max)?;
    connectivity::connect_unreachable(directions, graph, lists, options.links_max)
}

/// Chooses at most `most` nodes of `near`, the greatest inner products first. A candidate is chosen if its product
/// with `node` is greater than with any node chosen before. It is also chosen if its direction is nearer to that of
/// `node` than to any of theirs.
fn choose_product_links(
    vectors: MatrixView<'_>,
    directions: MatrixView<'_>,
    node: usize,
    near: &[u32],
    most: usize,
) -> Vec<u32> {
    let own = vectors.row(node);
    let direction = directions.row(node);
    let others = near.iter().copied().filter(|&other| other as usize != node);
    let mut ranked: Vec<(f32, u32)> =
        others.map(|other| (dot(own, vectors.row(other as usize)), other)).collect();
    ranked.sort_unstable_by(|a, b| b.0.total_cmp(&a.0).then(a.1.cmp(&b.1)));
    let mut chosen: Vec<u32> = Vec::with_capacity(most);
    for (product, other) in ranked {
        if chosen.len() == most {
            break;
        }
        let vector = vectors.row(other as usize);
        let its_direction = directions.row(other as usize);
        let apart = squared_distance(its_direction, direction);
        let stands_out = chosen.iter().all(|&c| dot(vector, vectors.row(c as usize)) < product)
            || chosen
                .iter()
                .all(|&c| squared_distance(its_direction, directions.row(c as usize)) > apart);
        if stands_out {
            chosen.push(other);
        }
    }
    chosen
}
