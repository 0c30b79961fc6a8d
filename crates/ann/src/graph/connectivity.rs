//! The repair of unreachable nodes. A search can't find a node that no path connects to the entry points.

use crate::error::AnnError;
use crate::graph::beam::{QuantizedGraph, SearchScratch};
use crate::graph::build::search_graph;
use crate::memory::matrix::MatrixView;

/// Rounds of repair. Each round links every unreachable node. A later round is needed only if making room for a link
/// cut off another node.
const REPAIR_ROUNDS_MAX: usize = 8;
/// Reachable nodes near an unreachable one that may link to it.
const PARENT_CANDIDATES: usize = 128;

/// Links every unreachable node from a node near it.
pub(crate) fn connect_unreachable(
    rows: MatrixView<'_>,
    mut graph: QuantizedGraph,
    lists: &mut [Vec<u32>],
    links_max: usize,
) -> Result<(), AnnError> {
    for _ in 0..REPAIR_ROUNDS_MAX {
        graph = graph.with_links(lists, links_max)?;
        let reached = find_reachable(&graph, lists);
        let unreachable: Vec<u32> =
            (0u32..).zip(&reached).filter(|(_, reached)| !**reached).map(|(n, _)| n).collect();
        if unreachable.is_empty() {
            break;
        }
        let mut incoming = count_incoming_links(lists);
        let mut scratch = SearchScratch::default();
        for node in unreachable {
            let query = graph.quantizer.encode_query(rows.row(node as usize));
            search_graph(&graph, &query, PARENT_CANDIDATES, &mut scratch);
            let near: Vec<_> = scratch.candidates.iter_passing().map(|(_, node)| node).collect();
            link_from_nearest(lists, &mut incoming, links_max, node, &near);
        }
    }
    Ok(())
}

/// Marks the nodes that are reachable from the entry points.
fn find_reachable(graph: &QuantizedGraph, lists: &[Vec<u32>]) -> Vec<bool> {
    let mut reached = vec![false; lists.len()];
    let mut open: Vec<u32> = graph.entry_points().to_vec();
    while let Some(node) = open.pop() {
        if reached.get_mut(node as usize).is_some_and(|r| !std::mem::replace(r, true)) {
            open.extend(lists.get(node as usize).into_iter().flatten());
        }
    }
    reached
}

/// Counts the links into each node.
fn count_incoming_links(lists: &[Vec<u32>]) -> Vec<u32> {
    let mut counts = vec![0; lists.len()];
    for &link in lists.iter().flatten() {
        if let Some(count) = counts.get_mut(link as usize) {
            *count += 1;
        }
    }
    counts
}

/// Adds a link to `node` from the nearest possible node of `near`. That node needs room, or a link to drop whose
/// target has other incoming links.
#[expect(clippy::indexing_slicing, reason = "`node` has a list, and `dropped` has a count above 1")]
fn link_from_nearest(
    lists: &mut [Vec<u32>],
    incoming: &mut [u32],
    links_max: usize,
    node: u32,
    near: &[u32],
) {
    let count = |incoming: &[u32], n: u32| incoming.get(n as usize).copied().unwrap_or(0);
    for &parent in near.iter().filter(|&&parent| parent != node) {
        let Some(list) = lists.get_mut(parent as usize) else { continue };
        if list.len() >= links_max {
            let spare = list.iter().rposition(|&link| count(incoming, link) > 1);
            let Some(spare) = spare else { continue };
            let dropped = list.remove(spare);
            incoming[dropped as usize] -= 1;
        }
        list.push(node);
        incoming[node as usize] += 1;
        return;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quantized::ScoreOrder;

    #[test]
    fn islands_are_linked_to_the_mainland() {
        // 4,000 points on a line. No node links to one in ten of them.
        let count = 4000_u16;
        let values: Vec<f32> = (0..count).map(f32::from).collect();
        let rows = MatrixView::new(1, &values);
        let neighbours = |n: u16| -> Vec<u32> {
            let near = [n.wrapping_sub(2), n.wrapping_sub(1), n + 1, n + 2, n + 3];
            near.into_iter().filter(|&m| m < count && m % 10 != 5).map(u32::from).collect()
        };
        let mut lists: Vec<Vec<u32>> = (0..count).map(neighbours).collect();
        let lost = |lists: &[Vec<u32>]| {
            let graph = QuantizedGraph::from_links(rows, ScoreOrder::Distance, lists, 6).unwrap();
            find_reachable(&graph, lists).iter().filter(|r| !**r).count()
        };
        assert!(lost(&lists) > 200);
        let graph = QuantizedGraph::from_links(rows, ScoreOrder::Distance, &[], 6).unwrap();
        connect_unreachable(rows, graph, &mut lists, 6).unwrap();
        assert_eq!(lost(&lists), 0);
        assert!(lists.iter().all(|list| list.len() <= 6));
    }
}
