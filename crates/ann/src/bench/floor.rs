//! The memory lower bound of a search: the cache lines that it touches, times the time to read one.

use std::hint::black_box;

use bailiwick_core::rng::SplitMix64;
use cpu_time::ThreadTime;

use crate::error::AnnError;
use crate::generation::FrozenIndex;
use crate::generation::planner::SearchPlan;
use crate::graph::beam::QuantizedGraph;
use crate::index::request::SearchResponse;
use crate::memory::huge_pages::HugePageBuf;
use crate::quantized::score::prefetch_line;

/// Bytes of a cache line.
const LINE: usize = 64;
/// Lines that are prefetched before the first of them is read. A search does the same for the links of two nodes.
const PREFETCH_LINES: usize = 48;
/// Lines read in a round.
const LINES_PER_ROUND: usize = 1 << 18;
const ROUNDS: usize = 15;

/// Measures the processor time to read a cache line, in ns. It is the least of several rounds. The lines are
/// prefetched. They lie in groups of `run` consecutive ones at random places in a table of `bytes` bytes.
///
/// # Errors
/// [`AnnError::Memory`] if the memory for the table is not available.
fn measure_line_ns(bytes: usize, run: usize) -> Result<f64, AnnError> {
    let run = run.max(1);
    let table = HugePageBuf::<u8>::zeros(bytes.max(LINE * run * PREFETCH_LINES))?;
    let places = table.len() / (LINE * run);
    let mut rng = SplitMix64::new(0);
    let mut at = || rng.next_index(places) * LINE * run;
    let starts: Vec<usize> = (0..LINES_PER_ROUND / run).map(|_| at()).collect();
    let round = |_| {
        let began = ThreadTime::now();
        for some in starts.chunks((PREFETCH_LINES / run).max(1)) {
            read_lines(&table, some, run);
        }
        began.elapsed().as_secs_f64() * 1e9 / (starts.len() * run) as f64
    };
    Ok((0..ROUNDS).map(round).fold(f64::INFINITY, f64::min))
}

/// The loops are plain, so that the time is the memory's in every build profile.
fn read_lines(table: &[u8], starts: &[usize], run: usize) {
    for start in starts {
        for line in 0..run {
            prefetch_line(table, start + line * LINE);
        }
    }
    let mut sum = 0;
    for start in starts {
        for line in 0..run {
            let Some(byte) = table.get(start + line * LINE) else { break };
            sum += u64::from(*byte);
        }
    }
    black_box(sum);
}

/// The least time that searches of an index can take.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MemoryLowerBound {
    code_ns: f64,
    links_ns: f64,
    vector_ns: f64,
    /// The number of entry points. Their codes lie together in the nearest cache, so reading them costs almost
    /// nothing.
    pivots: usize,
}

impl MemoryLowerBound {
    /// Measures the time to read codes, links and vectors of `frozen`.
    pub(crate) fn measure(frozen: &FrozenIndex) -> Result<Self, AnnError> {
        let QuantizedGraph { codes, adjacency, .. } = &frozen.graph;
        let vector_bytes = frozen.vectors.size_bytes() / frozen.node_count().max(1);
        let bytes = codes.as_bytes().len() + adjacency.size_bytes();
        let run = |lines: usize| measure_line_ns(bytes, lines).map(|ns| ns * lines as f64);
        Ok(Self {
            code_ns: run(codes.cache_lines())?,
            links_ns: run(adjacency.cache_lines())?,
            vector_ns: run(vector_bytes.div_ceil(LINE))?,
            pivots: frozen.graph.entry_points().len(),
        })
    }

    /// The least time to read the memory that this search touched, in µs.
    pub(crate) fn estimate_us(&self, response: &SearchResponse) -> f64 {
        let entry_points = if response.plan == Some(SearchPlan::Scan) { 0 } else { self.pivots };
        let codes = response.compared.saturating_sub(entry_points) as f64 * self.code_ns;
        let links = response.expanded as f64 * self.links_ns;
        (codes + links + response.rescored as f64 * self.vector_ns) / 1e3
    }
}
