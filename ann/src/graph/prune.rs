//! The choice of the links that a node keeps: near ones, in all directions.
//!
//! This is the heuristic of Malkov and Yashunin (arXiv 1603.09320, algorithm 4). It drops a candidate that is nearer
//! to a neighbour kept so far than to the node. The links therefore point in all directions.
//!
//! A search reads a whole line of links, also its empty places. So a second, milder pass fills them.

use crate::memory::matrix::MatrixView;
use crate::quantized::dispatch::{SimdKernel, dispatch_kernel, squared_distance};

/// In the second pass, a kept link hides a candidate only if it is this much nearer, by squared distance.
const FILL_SLACK: f32 = 1.3;
/// That pass tries this many candidates for each link.
const FILL_CANDIDATES_FACTOR: usize = 3;

/// A candidate link: squared distance and node.
pub(crate) type LinkCandidate = (f32, u32);

/// Chooses at most `links_max` diverse nodes of `near`, nearest first.
pub(crate) fn prune_links(
    rows: MatrixView<'_>,
    node: u32,
    near: &[u32],
    links_max: usize,
) -> Vec<u32> {
    dispatch_kernel(LinkChoice { rows, node, near, links_max })
}

struct LinkChoice<'a> {
    rows: MatrixView<'a>,
    node: u32,
    near: &'a [u32],
    links_max: usize,
}

impl SimdKernel for LinkChoice<'_> {
    type Output = Vec<u32>;

    #[inline(always)]
    fn run(self) -> Vec<u32> {
        let Self { rows, node, near, links_max } = self;
        near.iter().for_each(|&link| rows.prefetch_row(link as usize));
        // Distances have the order of their bits.
        let mut candidates = Vec::with_capacity(near.len());
        for &link in near {
            let distance = squared_distance(rows.row(node as usize), rows.row(link as usize));
            candidates.push(u64::from(distance.to_bits()) << 32 | u64::from(link));
        }
        candidates.sort_unstable();
        candidates.dedup();
        let (mut kept, mut kept_rows) =
            (Vec::with_capacity(links_max), Vec::with_capacity(links_max));
        // For each candidate: the least distance to the kept ones that it was compared with, and their number.
        let mut covers = vec![(f32::INFINITY, 0); candidates.len()];
        for (slack, most) in [(1.0, usize::MAX), (FILL_SLACK, FILL_CANDIDATES_FACTOR * links_max)] {
            for (&key, (nearest, compared)) in candidates.iter().zip(&mut covers).take(most) {
                if kept.len() == links_max {
                    break;
                }
                #[expect(
                    clippy::cast_possible_truncation,
                    reason = "the lower half holds the node"
                )]
                let (distance, candidate) = (f32::from_bits((key >> 32) as u32), key as u32);
                let vector = rows.row(candidate as usize);
                while *nearest * slack >= distance
                    && let Some(&other) = kept_rows.get(*compared)
                {
                    (*nearest, *compared) =
                        (squared_distance(vector, other).min(*nearest), *compared + 1);
                }
                if *nearest * slack >= distance && candidate != node {
                    kept.push(candidate);
                    kept_rows.push(vector);
                    *nearest = f32::NEG_INFINITY;
                }
            }
        }
        kept
    }
}

/// Returns `links` as candidates of `node`, with their distances.
pub(crate) fn measure_links<'a>(
    rows: MatrixView<'a>,
    node: u32,
    links: &'a [u32],
) -> impl Iterator<Item = LinkCandidate> + 'a {
    let own = rows.row(node as usize);
    links.iter().map(move |&link| (squared_distance(own, rows.row(link as usize)), link))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_lies_behind_a_nearer_neighbour_is_left_out() {
        // On a line: 0 at the origin, 1 and 2 to the right, 3 to the left.
        let rows = MatrixView::new(1, &[0.0, 1.0, 2.0, -1.5]);
        assert_eq!(prune_links(rows, 0, &[1, 2, 3, 1, 0], 8), [1, 3]);
        assert_eq!(prune_links(rows, 0, &[1, 2, 3, 1], 1), [1]);
    }
}
