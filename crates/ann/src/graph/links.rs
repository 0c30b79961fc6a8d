//! The links of the graph in one flat table. Every node has the same number of cache lines, and each line has as many
//! links as fit.
//!
//! A link takes three bytes while three bytes can number all nodes. A line then holds twenty-one links, which is
//! enough for most nodes. With four bytes a link, they would need two lines.

use crate::error::AnnError;
use crate::memory::huge_pages::HugePageBuf;
use crate::memory::table::AlignedTable;
use crate::quantized::score::prefetch_line;

/// Bytes of a cache line.
const LINE: usize = 64;
/// Links in a line at three bytes each.
const NARROW: usize = LINE / 3;
/// Links in a line at four bytes each.
const WIDE: usize = LINE / 4;
/// The greatest number of nodes that three bytes can number.
const NARROW_NODES: usize = 1 << 24;

/// The links between nodes. A node with fewer links than it has room for fills up with links to itself. A search has
/// already visited that node.
///
/// INVARIANT: every link is below `nodes`.
#[derive(Debug)]
pub(crate) struct NeighborGraph {
    bytes: AlignedTable<u8>,
    /// Bytes of a node's links, in whole lines.
    stride: usize,
    nodes: usize,
}

impl NeighborGraph {
    /// Builds the table from lists. It leaves out links to nodes that do not exist, and those beyond `links_max` in a
    /// list.
    pub(crate) fn from_lists(lists: &[Vec<u32>], links_max: usize) -> Result<Self, AnnError> {
        let nodes = lists.len();
        let exists = |&link: &u32| (link as usize) < nodes;
        Self::from_iterators(
            nodes,
            links_max,
            lists.iter().map(|list| list.iter().copied().filter(exists)),
        )
    }

    fn from_iterators(
        nodes: usize,
        links_max: usize,
        lists: impl Iterator<Item = impl Iterator<Item = u32>>,
    ) -> Result<Self, AnnError> {
        let per_line = if nodes <= NARROW_NODES { NARROW } else { WIDE };
        let stride = links_max.div_ceil(per_line).max(1) * LINE;
        let mut bytes = HugePageBuf::zeros(nodes * stride)?;
        let narrow = nodes <= NARROW_NODES;
        for ((row, list), own) in bytes.chunks_exact_mut(stride).zip(lists).zip(0u32..) {
            let links = list.take(links_max).chain(std::iter::repeat(own));
            for (slot, link) in link_slots(row, narrow).zip(links) {
                for (byte, b) in slot.iter_mut().zip(link.to_le_bytes()) {
                    *byte = b;
                }
            }
        }
        Ok(Self { bytes: bytes.into(), stride, nodes })
    }

    /// Builds the table from bytes that [`NeighborGraph::as_bytes`] returned, with `stride` bytes for each of `nodes`
    /// nodes. Returns `None` if the number of bytes is wrong, or if a link leads to no node.
    pub(crate) fn from_bytes(bytes: AlignedTable<u8>, stride: usize, nodes: usize) -> Option<Self> {
        let lines = stride > 0 && stride.is_multiple_of(LINE);
        let fits = lines && nodes.checked_mul(stride) == Some(bytes.len());
        let graph = Self { bytes, stride, nodes };
        (fits && graph.has_valid_links()).then_some(graph)
    }

    fn has_valid_links(&self) -> bool {
        let all = Neighbors { lines: self.bytes.as_chunks().0, narrow: self.is_narrow() };
        let mut last = 0;
        all.visit_links(|link| last = last.max(link));
        self.nodes == 0 || (last as usize) < self.nodes
    }

    fn is_narrow(&self) -> bool {
        self.nodes <= NARROW_NODES
    }

    /// The number of links that a node has room for.
    #[cfg(test)]
    pub(crate) fn links_max(&self) -> usize {
        self.stride / LINE * if self.is_narrow() { NARROW } else { WIDE }
    }

    /// Cache lines of a node's links.
    pub(crate) fn cache_lines(&self) -> usize {
        self.stride / LINE
    }

    pub(crate) fn node_count(&self) -> usize {
        self.nodes
    }

    pub(crate) fn size_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Bytes of a node's links.
    pub(crate) fn stride(&self) -> usize {
        self.stride
    }

    /// The links of all nodes, in the form that searches read.
    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The node's links, filled up with the node itself.
    #[inline(always)]
    pub(crate) fn neighbors(&self, node: u32) -> Neighbors<'_> {
        let at = node as usize * self.stride;
        let row = self.bytes.get(at..at + self.stride).unwrap_or_default();
        Neighbors { lines: row.as_chunks().0, narrow: self.is_narrow() }
    }

    /// Prefetches a node's links.
    #[inline(always)]
    pub(crate) fn prefetch(&self, node: u32) {
        for line in 0..self.stride / LINE {
            prefetch_line(&self.bytes, node as usize * self.stride + line * LINE);
        }
    }
}

/// The bytes of each link of a node.
fn link_slots(row: &mut [u8], narrow: bool) -> impl Iterator<Item = &mut [u8]> {
    let size = if narrow { LINE / NARROW } else { LINE / WIDE };
    row.as_chunks_mut::<LINE>().0.iter_mut().flat_map(move |line| line.chunks_exact_mut(size))
}

/// The links of one node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Neighbors<'a> {
    lines: &'a [[u8; LINE]],
    narrow: bool,
}

impl Neighbors<'_> {
    /// The number of links, including those to the node itself.
    #[inline(always)]
    pub(crate) fn len(self) -> usize {
        self.lines.len() * if self.narrow { NARROW } else { WIDE }
    }

    /// Calls `visit` with each link.
    #[inline(always)]
    pub(crate) fn visit_links(self, mut visit: impl FnMut(u32)) {
        for line in self.lines {
            if self.narrow {
                // This reads one byte more than a link has. The last link ends a byte before its line. The compiler
                // would not unroll a loop this long, and its end would cost a wrong prediction.
                macro_rules! visit_links {
                    ($($link:literal)*) => {
                        $(visit(read_u32(line.split_at(3 * $link).1) & 0x00FF_FFFF);)*
                    };
                }
                visit_links!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20);
            } else {
                for &four in line.as_chunks().0 {
                    visit(u32::from_le_bytes(four));
                }
            }
        }
    }

    /// All links.
    pub(crate) fn to_vec(self) -> Vec<u32> {
        let mut links = Vec::with_capacity(self.len());
        self.visit_links(|link| links.push(link));
        links
    }
}

#[inline(always)]
fn read_u32(four: &[u8]) -> u32 {
    four.first_chunk().map_or(0, |&four| u32::from_le_bytes(four))
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::*;

    proptest! {
        #[test]
        fn links_are_kept_and_filled_up_with_the_node_itself(
            lists in prop::collection::vec(prop::collection::vec(0u32..40, 0..50), 1..40),
            links_max in 1usize..50,
        ) {
            let graph = NeighborGraph::from_lists(&lists, links_max).unwrap();
            assert!(graph.links_max() >= links_max && graph.node_count() == lists.len());
            let count = u32::try_from(lists.len()).unwrap();
            for (list, own) in lists.iter().zip(0u32..) {
                let mut expected: Vec<u32> =
                    list.iter().copied().filter(|&l| l < count).take(links_max).collect();
                expected.resize(graph.links_max(), own);
                assert_eq!(graph.neighbors(own).to_vec(), expected);
            }
        }
    }

    #[test]
    fn a_table_that_leads_nowhere_is_refused() {
        let bytes = |links: &[u32]| {
            let mut line = vec![0_u8; LINE];
            for (slot, link) in line.as_chunks_mut::<3>().0.iter_mut().zip(links) {
                slot.copy_from_slice(&link.to_le_bytes()[..3]);
            }
            AlignedTable::from(HugePageBuf::from_slice(&line).unwrap())
        };
        assert!(NeighborGraph::from_bytes(bytes(&[0; 21]), LINE, 1).is_some());
        assert!(NeighborGraph::from_bytes(bytes(&[0; 21]), LINE, 2).is_none());
        assert!(NeighborGraph::from_bytes(bytes(&[0; 21]), 0, 0).is_none());
        assert!(NeighborGraph::from_bytes(bytes(&[1; 21]), LINE, 1).is_none());
        let last = [&[0; 20][..], &[1]].concat();
        assert!(NeighborGraph::from_bytes(bytes(&last), LINE, 1).is_none());
    }
}
