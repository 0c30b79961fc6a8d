//! Interleaved beam searches for several queries. While one search compares codes, the codes of the next search
//! arrive, and the links of all others.

use std::ops::Range;

use crate::graph::beam::{BeamParams, QuantizedGraph, SearchScratch, SearchStats};
use crate::quantized::dispatch::dispatch_kernel;
use crate::quantized::score::prefetch_codes;
use crate::quantized::{QuantizedQuery, dispatch};

/// Searches that run interleaved.
const SEARCHES_IN_FLIGHT: usize = 4;

/// One of the interleaved searches.
#[derive(Debug, Default)]
struct InterleavedSearch {
    scratch: SearchScratch,
    query: QuantizedQuery,
    stats: SearchStats,
    /// The index of its query. `None` if no query is left for it.
    query_index: Option<usize>,
    /// The range of the nodes whose codes were prefetched.
    prefetched_range: Range<usize>,
}

/// Memory that interleaved searches use again and again.
#[derive(Debug, Default)]
pub(crate) struct BatchScratch([InterleavedSearch; SEARCHES_IN_FLIGHT]);

/// Several queries, with the parameters of their searches.
pub(crate) struct BatchSearch<'a, P, D> {
    pub(crate) graph: &'a QuantizedGraph,
    pub(crate) queries: &'a [&'a [f32]],
    pub(crate) params: BeamParams<'a>,
    pub(crate) passes: &'a P,
    /// Called with the index of a query and the result of its search.
    pub(crate) on_finished: D,
}

impl<P: Fn(u32) -> bool, D: FnMut(usize, &SearchScratch, SearchStats)> BatchSearch<'_, P, D> {
    /// Runs the searches of all queries.
    pub(crate) fn run(self, scratch: &mut BatchScratch) {
        dispatch_kernel(SimdBatchSearch { batch: self, scratch, queries_started: 0 });
    }
}

struct SimdBatchSearch<'a, 's, P, D> {
    batch: BatchSearch<'a, P, D>,
    scratch: &'s mut BatchScratch,
    /// Queries started so far.
    queries_started: usize,
}

impl<P: Fn(u32) -> bool, D: FnMut(usize, &SearchScratch, SearchStats)> dispatch::SimdKernel
    for SimdBatchSearch<'_, '_, P, D>
{
    type Output = ();

    #[inline(always)]
    fn run(mut self) {
        for at in 0..SEARCHES_IN_FLIGHT {
            self.start_next_query(at);
        }
        let mut last = 0;
        let mut waiting = None;
        loop {
            let ready = (1..=SEARCHES_IN_FLIGHT).map(|step| (last + step) % SEARCHES_IN_FLIGHT);
            let next = ready.filter(|&at| Some(at) != waiting).find(|&at| self.advance_search(at));
            if waiting.is_none() && next.is_none() {
                return;
            }
            self.score_and_prefetch(waiting, next);
            last = next.unwrap_or(last);
            waiting = next;
        }
    }
}

impl<P: Fn(u32) -> bool, D: FnMut(usize, &SearchScratch, SearchStats)>
    SimdBatchSearch<'_, '_, P, D>
{
    /// Starts the next query, if there is one.
    #[inline(always)]
    fn start_next_query(&mut self, at: usize) {
        let Self { batch, scratch: BatchScratch(searches), queries_started } = self;
        let Some(search) = searches.get_mut(at) else { return };
        let query = batch.queries.get(*queries_started);
        search.query_index = query.map(|_| *queries_started);
        if let Some(query) = query {
            *queries_started += 1;
            search.query = batch.graph.quantizer.encode_query(query);
            let params = batch.params;
            let passes = batch.passes;
            search.stats =
                batch.graph.start_search(&search.query, params, passes, &mut search.scratch);
        }
    }

    /// Expands a search until it has listed nodes to compare. A finished search reports its result and starts another
    /// query. Returns false if there is none.
    #[inline(always)]
    fn advance_search(&mut self, at: usize) -> bool {
        loop {
            let Self { batch, scratch: BatchScratch(searches), .. } = self;
            let Some(search) = searches.get_mut(at) else { return false };
            let Some(query_index) = search.query_index else { return false };
            let InterleavedSearch { scratch, stats, .. } = search;
            let next = batch.graph.expand_best(batch.params, batch.passes, scratch, stats);
            if let Some(next) = next {
                search.prefetched_range = next;
                return true;
            }
            (batch.on_finished)(query_index, &search.scratch, search.stats);
            self.start_next_query(at);
        }
    }

    /// Compares the prefetched nodes of one search, and prefetches those of the next.
    #[inline(always)]
    fn score_and_prefetch(&mut self, waiting: Option<usize>, next: Option<usize>) {
        let Self { batch, scratch: BatchScratch(searches), .. } = self;
        match (waiting, next) {
            (Some(waiting), Some(next)) => {
                if let Ok([waiting, next]) = searches.get_disjoint_mut([waiting, next]) {
                    batch.score_nodes(waiting, next.prefetched_nodes(batch.params));
                }
            }
            (Some(at), None) => {
                if let Some(s) = searches.get_mut(at) {
                    batch.score_nodes(s, &[]);
                }
            }
            (None, Some(at)) => {
                let wanted =
                    searches.get(at).map(|s| s.prefetched_nodes(batch.params)).unwrap_or_default();
                prefetch_codes(&batch.graph.codes, wanted);
            }
            (None, None) => {}
        }
    }
}

impl<P: Fn(u32) -> bool, D> BatchSearch<'_, P, D> {
    #[inline(always)]
    fn score_nodes(&self, search: &mut InterleavedSearch, wanted: &[u32]) {
        let InterleavedSearch { scratch, query, prefetched_range, .. } = search;
        let (front, now) = scratch.split_borrows(self.params.filter_mode, prefetched_range.clone());
        self.graph.score_nodes(query, self.params, self.passes, front, now, wanted);
    }
}

impl InterleavedSearch {
    #[inline(always)]
    fn prefetched_nodes(&self, params: BeamParams<'_>) -> &[u32] {
        self.scratch.expanded_nodes(params.filter_mode, self.prefetched_range.clone())
    }
}
