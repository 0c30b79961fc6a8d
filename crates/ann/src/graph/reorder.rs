//! The renumbering of nodes, so that nodes that are read together lie together.

#![expect(clippy::indexing_slicing, reason = "an order has only nodes with a list")]

/// The old numbers in their new, breadth-first order. The neighbours of a node then lie near each other.
pub(crate) fn breadth_first_order(lists: &[Vec<u32>]) -> Vec<u32> {
    let mut order: Vec<u32> = Vec::with_capacity(lists.len());
    let mut placed = vec![false; lists.len()];
    let mut done = 0;
    for start in (0u32..).take(lists.len()) {
        append_unplaced(start, &mut placed, &mut order);
        while let Some(&node) = order.get(done) {
            done += 1;
            for &link in &lists[node as usize] {
                append_unplaced(link, &mut placed, &mut order);
            }
        }
    }
    order
}

/// The nodes in an order in which most follow a near neighbour. Searches in that order find their codes in the cache.
pub(crate) fn depth_first_order(lists: &[Vec<u32>]) -> Vec<u32> {
    let mut order = Vec::with_capacity(lists.len());
    let mut placed = vec![false; lists.len()];
    let mut path = Vec::new();
    for start in (0u32..).take(lists.len()) {
        path.push(start);
        append_unplaced(start, &mut placed, &mut order);
        while let Some(&node) = path.last() {
            let mut links = lists[node as usize].iter().copied();
            match links.find(|&link| placed.get(link as usize) == Some(&false)) {
                Some(next) => {
                    path.push(next);
                    append_unplaced(next, &mut placed, &mut order);
                }
                None => _ = path.pop(),
            }
        }
    }
    order
}

fn append_unplaced(node: u32, placed: &mut [bool], order: &mut Vec<u32>) {
    if placed.get_mut(node as usize).is_some_and(|p| !std::mem::replace(p, true)) {
        order.push(node);
    }
}

/// Returns the lists under new numbers, in the new order.
pub(crate) fn renumber_links(lists: &[Vec<u32>], order: &[u32]) -> Vec<Vec<u32>> {
    let mut new = vec![0u32; lists.len()];
    for (&old, number) in order.iter().zip(0..) {
        new[old as usize] = number;
    }
    let renamed =
        |list: &Vec<u32>| list.iter().filter_map(|&l| new.get(l as usize)).copied().collect();
    order.iter().map(|&old| renamed(&lists[old as usize])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_come_next_and_nobody_is_lost() {
        let lists = vec![vec![3], vec![0], vec![1], vec![2, 9]];
        let order = breadth_first_order(&lists);
        assert_eq!(order, [0, 3, 2, 1]);
        assert_eq!(
            depth_first_order(&[vec![2, 1], vec![], vec![3], vec![0, 9], vec![]]),
            [0, 2, 3, 1, 4]
        );
        assert_eq!(renumber_links(&lists, &order), [vec![1], vec![2], vec![3], vec![0]]);
    }
}
