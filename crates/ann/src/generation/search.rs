//! The search of one frozen generation. It scans codes or searches the graph, and then scores the best candidates
//! exactly.

use std::cell::Cell;

use roaring::RoaringBitmap;

use crate::generation::FrozenIndex;
use crate::generation::brute_force::SCAN_RESCORE_EXTRA_MIN;
use crate::generation::planner::{SearchPlan, SearchSize, count_steps_per_scan};
use crate::graph::batch::{BatchScratch, BatchSearch};
use crate::graph::beam;
use crate::graph::beam::{BeamParams, FilterMode, SearchScratch, SecondStart};
use crate::memory::bitmap::Bitmap;
use crate::quantized::dispatch::{SimdKernel, dispatch_kernel};
use crate::space::VectorSpace;

/// The least number of extra candidates, beyond `k`, that are scored exactly. Codes may misjudge the order by that
/// much.
pub(crate) const RESCORE_EXTRA_MIN: usize = 10;
/// Nodes that a filtered graph search may always compare before a scan replaces it.
const GRAPH_BUDGET_MIN: usize = 2000;
/// Nodes that a filter is tried on, to estimate how many match.
const SELECTIVITY_SAMPLES: usize = 256;
/// Matching nodes that a two-hop search starts from, besides the usual entry points.
const MATCHING_ENTRY_POINTS: usize = 24;

thread_local! {
    static SCRATCH: Cell<Option<Box<SearchScratch>>> = const { Cell::new(None) };
    static BATCH_SCRATCH: Cell<Option<Box<BatchScratch>>> = const { Cell::new(None) };
}

/// The parameters of a search.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SearchParams<'a> {
    pub(crate) space: &'a VectorSpace,
    pub(crate) query: &'a [f32],
    pub(crate) k: usize,
    pub(crate) ef: usize,
    /// The greatest number of nodes to compare.
    pub(crate) budget: usize,
    /// The plan to use, whatever it costs. `None` means the cheapest.
    pub(crate) plan: Option<SearchPlan>,
}

/// A hint about the slots that the filter accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MatchHint<'a> {
    /// All live slots. Some slots are dead.
    AllLive,
    /// All live slots. Nearly all slots are live.
    NearlyAllLive,
    /// Only slots of these rows.
    Rows(&'a Bitmap),
    /// Only slots of these nodes: a bit for each node, and the number of set bits.
    NodeBitmap(&'a [u64], usize),
    /// Only slots of these nodes, in ascending order.
    NodeList(&'a [u32]),
    /// Only these slots.
    SlotSet(&'a RoaringBitmap),
    /// Only some of these slots.
    SlotSuperset(&'a RoaringBitmap),
    /// Nothing is known.
    Unknown,
}

/// The result of a search and its cost.
#[derive(Debug)]
pub(crate) struct SearchOutput {
    /// Scores and slots, best first.
    pub(crate) best: Vec<(f32, u32)>,
    pub(crate) plan: SearchPlan,
    /// Nodes compared.
    pub(crate) compared: usize,
    /// Nodes expanded.
    pub(crate) expanded: usize,
    /// Nodes scored exactly.
    pub(crate) rescored: usize,
    /// Whether the budget ended the search early.
    pub(crate) budget_exhausted: bool,
}

impl FrozenIndex {
    /// Finds the best `k` slots that `accepts` allows.
    fn search(
        &self,
        params: SearchParams<'_>,
        match_hint: MatchHint<'_>,
        accepts: &impl Fn(u32) -> bool,
    ) -> SearchOutput {
        let mut scratch = SCRATCH.take().unwrap_or_default();
        let passes = |node: u32| self.row_map.slots_of_node(node).any(accepts);
        let mut found = None;
        if match_hint == MatchHint::NearlyAllLive {
            // Looking up each candidate's tombstone costs a cache miss. The few dead slots are left out at the end.
            let search = FrozenSearch { frozen: self, params, match_hint, passes: pass_all };
            found = Some(search.run(&mut scratch, accepts)).filter(|f| f.best.len() == params.k);
        }
        let found = found.unwrap_or_else(|| {
            FrozenSearch { frozen: self, params, match_hint, passes }.run(&mut scratch, accepts)
        });
        SCRATCH.set(Some(scratch));
        found
    }
}

impl FrozenIndex {
    /// Finds the best `k` slots that `accepts` allows, for each of the queries. The queries share all other `params`.
    pub(crate) fn search_batch(
        &self,
        params: SearchParams<'_>,
        queries: &[&[f32]],
        match_hint: MatchHint<'_>,
        accepts: &impl Fn(u32) -> bool,
    ) -> Vec<SearchOutput> {
        let alone = |query| self.search(SearchParams { query, ..params }, match_hint, accepts);
        if queries.len() < 2 {
            return queries.iter().map(|query| alone(query)).collect();
        }
        let mut batch_scratch = BATCH_SCRATCH.take().unwrap_or_default();
        let found = if match_hint == MatchHint::NearlyAllLive {
            let search = FrozenSearch { frozen: self, params, match_hint, passes: pass_all };
            search.run_batch(queries, &mut batch_scratch, accepts)
        } else {
            let passes = |node: u32| self.row_map.slots_of_node(node).any(accepts);
            let search = FrozenSearch { frozen: self, params, match_hint, passes };
            search.run_batch(queries, &mut batch_scratch, accepts)
        };
        BATCH_SCRATCH.set(Some(batch_scratch));
        found.into_iter().zip(queries).map(|(f, query)| f.unwrap_or_else(|| alone(query))).collect()
    }
}

/// The filter of the last step, which sees few slots. Its type is erased, so it makes no further copy of the search.
type SlotFilter<'a> = &'a dyn Fn(u32) -> bool;

/// One function for all callers. A closure would have a type, and so a copy of the search, for each.
#[inline(always)]
fn pass_all(_node: u32) -> bool {
    true
}

/// The chosen plan and its limits.
#[derive(Debug, Clone, Copy)]
struct ExecutionPlan {
    plan: SearchPlan,
    ef: usize,
    /// The expected number of matching nodes.
    matches_estimate: usize,
    /// The greatest number of nodes to compare.
    budget: usize,
}

pub(crate) struct FrozenSearch<'a, P: Fn(u32) -> bool> {
    pub(crate) frozen: &'a FrozenIndex,
    pub(crate) params: SearchParams<'a>,
    pub(crate) match_hint: MatchHint<'a>,
    pub(crate) passes: P,
}

/// A search that is compiled for each instruction set.
struct SimdSearch<'a, P: Fn(u32) -> bool> {
    search: &'a FrozenSearch<'a, P>,
    execution_plan: ExecutionPlan,
    scratch: &'a mut SearchScratch,
    accepts: SlotFilter<'a>,
}

impl<P: Fn(u32) -> bool> SimdKernel for SimdSearch<'_, P> {
    type Output = SearchOutput;

    #[inline(always)]
    fn run(self) -> SearchOutput {
        self.search.run_inner(self.execution_plan, self.scratch, self.accepts)
    }
}

impl<P: Fn(u32) -> bool> FrozenSearch<'_, P> {
    fn run(&self, scratch: &mut SearchScratch, accepts: SlotFilter<'_>) -> SearchOutput {
        if self.frozen.exact_only {
            return self.compare_vectors(accepts);
        }
        let matches_estimate = self.estimate_matches();
        let ef = self.params.ef.max(self.params.k);
        let plan = self.choose_plan(matches_estimate, ef);
        let budget = self.comparison_budget(plan, matches_estimate);
        let mut found =
            self.run_plan(ExecutionPlan { plan, ef, matches_estimate, budget }, scratch, accepts);
        // A walk that has run out of its budget may not have reached the best matches yet.
        let short = (found.best.len() < self.params.k || found.budget_exhausted)
            && plan != SearchPlan::Scan
            && self.params.plan.is_none();
        if short && found.compared < self.params.budget {
            let compared = found.compared;
            let budget = self.params.budget - compared;
            found = self.run_plan(
                ExecutionPlan { plan: SearchPlan::Scan, ef, matches_estimate, budget },
                scratch,
                accepts,
            );
            found.compared += compared;
        }
        found
    }

    fn choose_plan(&self, matches: usize, ef: usize) -> SearchPlan {
        self.params.plan.unwrap_or_else(|| {
            let has_second_start = self.plan_second_start(ef).is_some();
            let nodes = self.frozen.node_count();
            self.frozen.cost_model.choose_plan(SearchSize { matches, nodes, ef, has_second_start })
        })
    }

    fn plan_second_start(&self, ef: usize) -> Option<SecondStart> {
        self.frozen.distance_profile.plan_second_start(self.params.k, ef, self.frozen.node_count())
    }

    /// The greatest number of nodes that a plan may compare.
    fn comparison_budget(&self, plan: SearchPlan, matches: usize) -> usize {
        match (plan, self.match_hint, self.params.plan) {
            (SearchPlan::Scan, ..)
            | (_, MatchHint::AllLive | MatchHint::NearlyAllLive, _)
            | (.., Some(_)) => self.params.budget,
            // A graph search that takes longer than a scan was a mistake.
            _ => self.params.budget.min(count_steps_per_scan(matches) + GRAPH_BUDGET_MIN),
        }
    }

    /// Runs interleaved graph searches for all queries, if that is the cheapest plan. Returns `None` for each query
    /// that needs another plan.
    #[expect(clippy::indexing_slicing, reason = "a batch reports only places of its queries")]
    fn run_batch(
        &self,
        queries: &[&[f32]],
        batch_scratch: &mut BatchScratch,
        accepts: SlotFilter<'_>,
    ) -> Vec<Option<SearchOutput>> {
        let mut all: Vec<Option<SearchOutput>> = queries.iter().map(|_| None).collect();
        let matches_estimate = self.estimate_matches();
        let ef = self.params.ef.max(self.params.k);
        let plan = self.choose_plan(matches_estimate, ef);
        if self.frozen.exact_only || plan != SearchPlan::PostFilter {
            return all;
        }
        let budget = self.comparison_budget(plan, matches_estimate);
        let params = self.beam_params(
            ExecutionPlan { plan, ef, matches_estimate, budget },
            FilterMode::PostFilter,
        );
        let on_finished = |index: usize, scratch: &SearchScratch, stats: beam::SearchStats| {
            let found = self.rescore_output(queries[index], plan, stats, scratch, accepts);
            if found.best.len() == self.params.k {
                all[index] = Some(found);
            }
        };
        let graph = &self.frozen.graph;
        BatchSearch { graph, queries, params, passes: &self.passes, on_finished }
            .run(batch_scratch);
        all
    }

    /// Compares the vectors of all matching nodes.
    fn compare_vectors(&self, accepts: SlotFilter<'_>) -> SearchOutput {
        let frozen = self.frozen;
        let params = self.params;
        let mut best: Vec<(f32, u32)> = Vec::new();
        let mut compared = 0;
        let mut buffer = Vec::new();
        let whole = self.visit_candidates(self.match_hint, |node| {
            let score =
                params.space.score_pair(params.query, frozen.node_vector(node, &mut buffer));
            let slots = frozen.row_map.slots_of_node(node).filter(|&slot| accepts(slot));
            best.extend(slots.take(params.k).map(|slot| (score, slot)));
            if best.len() > 2 * params.k + 1024 {
                keep_best(&mut best, params.k);
            }
            compared += 1;
            compared < params.budget
        });
        keep_best(&mut best, params.k);
        SearchOutput {
            best,
            plan: SearchPlan::Scan,
            compared,
            expanded: 0,
            rescored: compared,
            budget_exhausted: !whole,
        }
    }

    /// Estimates the number of nodes that match.
    fn estimate_matches(&self) -> usize {
        let nodes = self.frozen.node_count();
        match self.match_hint {
            MatchHint::AllLive | MatchHint::NearlyAllLive => nodes,
            MatchHint::Rows(rows) => rows.len().min(nodes),
            MatchHint::NodeBitmap(_, count) => count,
            MatchHint::NodeList(nodes) => nodes.len(),
            MatchHint::SlotSet(slots) => count_slots(slots).min(nodes),
            MatchHint::SlotSuperset(slots) => self.sample_match_count().min(count_slots(slots)),
            MatchHint::Unknown => self.sample_match_count(),
        }
    }

    /// Estimates from a sample how many nodes pass the filter.
    fn sample_match_count(&self) -> usize {
        let nodes = self.frozen.node_count();
        let step = nodes.div_ceil(SELECTIVITY_SAMPLES).max(1);
        let tried = (0u32..).take(nodes).step_by(step);
        tried.filter(|&node| (self.passes)(node)).count() * step
    }

    fn run_plan(
        &self,
        plan: ExecutionPlan,
        scratch: &mut SearchScratch,
        accepts: SlotFilter<'_>,
    ) -> SearchOutput {
        dispatch_kernel(SimdSearch { search: self, execution_plan: plan, scratch, accepts })
    }

    #[inline(always)]
    fn run_inner(
        &self,
        plan: ExecutionPlan,
        scratch: &mut SearchScratch,
        accepts: SlotFilter<'_>,
    ) -> SearchOutput {
        let stats = match plan.plan {
            SearchPlan::Scan => self.scan_matches(plan.matches_estimate, plan.budget, scratch),
            SearchPlan::PostFilter | SearchPlan::TwoHop => self.search_graph(plan, scratch),
        };
        self.rescore_output(self.params.query, plan.plan, stats, scratch, accepts)
    }

    /// Scores the best candidates exactly and returns them with the costs.
    #[inline(always)]
    fn rescore_output(
        &self,
        query: &[f32],
        plan: SearchPlan,
        stats: beam::SearchStats,
        scratch: &SearchScratch,
        accepts: SlotFilter<'_>,
    ) -> SearchOutput {
        let extra =
            if plan == SearchPlan::Scan { SCAN_RESCORE_EXTRA_MIN } else { RESCORE_EXTRA_MIN };
        let (best, rescored) =
            self.rescore_candidates(query, scratch, rescore_count(self.params.k, extra), accepts);
        let beam::SearchStats { compared, expanded, budget_exhausted } = stats;
        SearchOutput { best, plan, compared, expanded, rescored, budget_exhausted }
    }

    #[inline(always)]
    fn search_graph(&self, plan: ExecutionPlan, scratch: &mut SearchScratch) -> beam::SearchStats {
        let graph = &self.frozen.graph;
        let query = graph.quantizer.encode_query(self.params.query);
        let two_hop = plan.plan == SearchPlan::TwoHop;
        let entry_points =
            if two_hop { self.sample_entry_points(plan.matches_estimate) } else { Vec::new() };
        let filter_mode = if two_hop { FilterMode::TwoHop } else { FilterMode::PostFilter };
        let params =
            BeamParams { extra_entry_points: &entry_points, ..self.beam_params(plan, filter_mode) };
        let second_start = self.plan_second_start(plan.ef).filter(|_| !two_hop);
        graph.search_adaptively(&query, params, second_start, &self.passes, scratch)
    }

    fn beam_params(&self, plan: ExecutionPlan, filter_mode: FilterMode) -> BeamParams<'static> {
        let share = plan.matches_estimate.max(1) as f32 / self.frozen.node_count().max(1) as f32;
        let k = self.params.k;
        let candidates_min = rescore_count(self.params.k, RESCORE_EXTRA_MIN);
        let (ef, early_stop) =
            self.frozen.distance_profile.beam_limits(k, candidates_min, plan.ef, share);
        BeamParams { ef, budget: plan.budget, filter_mode, early_stop, extra_entry_points: &[] }
    }

    /// Returns a few matching nodes from all parts of the graph.
    fn sample_entry_points(&self, matches_estimate: usize) -> Vec<u32> {
        let step = (matches_estimate / MATCHING_ENTRY_POINTS).max(1);
        let mut some = Vec::with_capacity(MATCHING_ENTRY_POINTS);
        let mut count = 0_usize;
        _ = self.visit_candidates(self.match_hint, |node| {
            if !(self.passes)(node) {
                return true;
            }
            if count.is_multiple_of(step) {
                some.push(node);
            }
            count += 1;
            some.len() < MATCHING_ENTRY_POINTS
        });
        some
    }

    /// Scores the best `count` candidates exactly. Returns the best `k` slots, and the number of nodes scored.
    #[inline(always)]
    fn rescore_candidates(
        &self,
        query: &[f32],
        scratch: &SearchScratch,
        count: usize,
        accepts: SlotFilter<'_>,
    ) -> (Vec<(f32, u32)>, usize) {
        let frozen = self.frozen;
        let params = self.params;
        let mut best = Vec::with_capacity(count);
        for (_, node) in scratch.candidates.iter_passing().take(count) {
            frozen.prefetch_vector(node);
            frozen.row_map.prefetch_row(node);
        }
        let mut scored = 0;
        let mut buffer = Vec::new();
        for (_, node) in scratch.candidates.iter_passing() {
            let before = best.len();
            let mut score = None;
            for slot in frozen.row_map.slots_of_node(node) {
                if best.len() - before < params.k && accepts(slot) {
                    let compute =
                        || params.space.score_pair(query, frozen.node_vector(node, &mut buffer));
                    best.push((*score.get_or_insert_with(compute), slot));
                }
            }
            scored += usize::from(score.is_some());
            if scored == count {
                break;
            }
        }
        keep_best(&mut best, params.k);
        (best, scored)
    }
}

/// The number of slots in a set.
fn count_slots(slots: &RoaringBitmap) -> usize {
    usize::try_from(slots.len()).unwrap_or(usize::MAX)
}

/// The number of candidates to score exactly in order to find `k`.
fn rescore_count(k: usize, extra: usize) -> usize {
    k + extra.max(k / 4)
}

/// Keeps the best `k`, best first.
fn keep_best(best: &mut Vec<(f32, u32)>, k: usize) {
    best.sort_unstable_by(|a, b| b.0.total_cmp(&a.0).then(a.1.cmp(&b.1)));
    best.truncate(k);
}
