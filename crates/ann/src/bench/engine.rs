//! Engines that are measured inside this process.

use std::path::Path;

use cpu_time::{ProcessTime, ThreadTime};

use super::BenchError;
use super::data::{BenchDataset, FilterCase, K};
use super::floor::MemoryLowerBound;
use crate::columns::attributes::Attributes;
use crate::columns::predicate::Predicate;
use crate::generation::planner::SearchPlan;
use crate::graph::hnsw::HnswBaseline;
use crate::index::filter::Filter;
use crate::index::live::LiveIndex;
use crate::index::request::{SearchHit, SearchRequest};
use crate::options::IndexOptions;
use crate::space::RowId;

/// The result of one run over all queries of a case.
#[derive(Debug, Clone, Default)]
pub(crate) struct PassResult {
    /// The rows found for each query.
    pub(crate) found: Vec<Vec<RowId>>,
    /// Processor time of all queries.
    pub(crate) cpu_us: f64,
    /// Wall time of each query, if the queries were timed one by one.
    pub(crate) query_us: Vec<f64>,
    /// The mean number of vectors that a query compared; 0 if unknown.
    pub(crate) compared: f64,
    /// The mean number of nodes that a query expanded; 0 if unknown.
    pub(crate) expanded: f64,
    /// The mean memory lower bound of a query, in µs; 0 if unknown.
    pub(crate) floor_us: f64,
}

/// An engine that is measured.
pub(crate) trait BenchEngine {
    fn name(&self) -> String;
    fn bytes_per_vector(&self) -> f64;
    fn build_cpu_s(&self) -> f64;
    /// Answers all queries of case number `case`. Returns `None` if the engine can't do that.
    fn run_pass(
        &mut self,
        set: &BenchDataset,
        case: usize,
        ef: usize,
    ) -> Result<Option<PassResult>, BenchError>;
}

/// This crate's index.
pub(crate) struct BailiwickEngine {
    index: LiveIndex,
    build_cpu_s: f64,
    bytes: f64,
    floor: MemoryLowerBound,
    mode: SearchMode,
}

/// The way in which this crate's index is called.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SearchMode {
    /// Query by query. The index chooses the plan.
    Planned,
    /// All queries in one call, as other engines are called.
    Batch,
    /// Query by query, with a fixed plan.
    Forced(SearchPlan),
    /// Query by query. The filter is a keyword.
    Keyword,
    /// Query by query. The filter is a number.
    Number,
}

impl BailiwickEngine {
    /// Builds the index, or opens the file that an earlier run left at `kept`.
    pub(crate) fn build(
        set: &BenchDataset,
        options: &IndexOptions,
        kept: Option<&Path>,
    ) -> Result<Self, BenchError> {
        let began = ProcessTime::now();
        let options = IndexOptions { unmerged_max: set.base.row_count(), ..options.clone() };
        let index = match kept {
            Some(path) if path.exists() => LiveIndex::open(path, &set.space, options, None)?.0,
            _ => {
                let index = build_index(set, options, &|row| filter_attributes(set, row))?;
                kept.map(|path| index.save(path, 0)).transpose()?;
                index
            }
        };
        // The columns only say which filters accept a row. The size of the index does not include them.
        let columns = index.state.load().generation.frozen.columns.as_bytes().len();
        let bytes = (index.size_bytes() - columns) as f64 / set.base.row_count().max(1) as f64;
        let build_cpu_s = began.elapsed().as_secs_f64();
        let floor = MemoryLowerBound::measure(&index.state.load().generation.frozen)?;
        Ok(Self { index, build_cpu_s, bytes, floor, mode: SearchMode::Planned })
    }

    /// Sets the way in which the index is called.
    pub(crate) fn set_mode(&mut self, mode: SearchMode) {
        self.mode = mode;
    }

    /// Answers all queries in one call.
    fn run_batch(
        &self,
        set: &BenchDataset,
        case: usize,
        ef: usize,
        filter: Filter<'_>,
    ) -> Result<PassResult, BenchError> {
        let queries: Vec<&[f32]> = set.case_queries(case).collect();
        let began = ThreadTime::now();
        let hits = self.index.search_batch(&queries, K, ef, filter)?;
        let cpu_us = began.elapsed().as_secs_f64() * 1e6;
        let rows = |hits: &Vec<SearchHit>| hits.iter().map(|hit| hit.row).collect();
        Ok(PassResult { found: hits.iter().map(rows).collect(), cpu_us, ..PassResult::default() })
    }
}

/// The column whose keywords are the filters that accept a row.
const FILTER_COLUMN: &str = "filters";

/// The attributes of a row: the filters that accept it. They are keywords, and each filter is also a number column.
fn filter_attributes(set: &BenchDataset, row: RowId) -> Attributes {
    let filters = set.cases.iter().filter_map(|case| Some((&case.filter, case.rows.as_ref()?)));
    filters.fold(Attributes::new(), |attributes, (name, rows)| {
        let attributes = attributes.with_number(name, rows.contains(row).into());
        if rows.contains(row) { attributes.with_keyword(FILTER_COLUMN, name) } else { attributes }
    })
}

/// Builds and merges an index of the whole dataset.
pub(crate) fn build_index(
    set: &BenchDataset,
    options: IndexOptions,
    attributes: &dyn Fn(RowId) -> Attributes,
) -> Result<LiveIndex, BenchError> {
    let index = LiveIndex::new(set.space.clone(), options)?;
    for (row, vector) in (0..).zip(set.base.iter()) {
        index.upsert_with_attributes(row, vector, &attributes(row))?;
    }
    index.merge()?;
    Ok(index)
}

impl BenchEngine for BailiwickEngine {
    fn name(&self) -> String {
        mode_name(self.mode)
    }

    fn bytes_per_vector(&self) -> f64 {
        self.bytes
    }

    fn build_cpu_s(&self) -> f64 {
        self.build_cpu_s
    }

    fn run_pass(
        &mut self,
        set: &BenchDataset,
        case: usize,
        ef: usize,
    ) -> Result<Option<PassResult>, BenchError> {
        let Some(FilterCase { rows, filter: name, .. }) = set.cases.get(case) else {
            return Ok(None);
        };
        let predicate = match self.mode {
            SearchMode::Number => Predicate::between(name, 1, 1),
            _ => Predicate::has_keyword(FILTER_COLUMN, name),
        };
        let prepared = rows.clone().map(|rows| self.index.prepare_filter(rows));
        let filter = prepared.as_ref().map_or(Filter::All, Filter::Prepared);
        let plan = match self.mode {
            SearchMode::Planned => None,
            SearchMode::Batch => return self.run_batch(set, case, ef, filter).map(Some),
            SearchMode::Keyword | SearchMode::Number => None,
            SearchMode::Forced(plan) => Some(plan),
        };
        let by_columns = matches!(self.mode, SearchMode::Keyword | SearchMode::Number);
        let filter = if by_columns { Filter::Matching(&predicate) } else { filter };
        let mut pass = PassResult::default();
        let began = ThreadTime::now();
        for query in set.case_queries(case) {
            let started = std::time::Instant::now();
            let request = SearchRequest { query, k: K, ef, filter, budget: None, plan };
            let response = self.index.search_with(&request)?;
            pass.query_us.push(started.elapsed().as_secs_f64() * 1e6);
            pass.found.push(response.hits.iter().map(|hit| hit.row).collect());
            pass.compared += response.compared as f64;
            pass.expanded += response.expanded as f64;
            pass.floor_us += self.floor.estimate_us(&response);
        }
        pass.cpu_us = began.elapsed().as_secs_f64() * 1e6;
        let queries = pass.found.len().max(1) as f64;
        pass.compared /= queries;
        pass.expanded /= queries;
        pass.floor_us /= queries;
        Ok(Some(pass))
    }
}

/// The name of this crate's index in the report, if it is called in this way.
pub(crate) fn mode_name(mode: SearchMode) -> String {
    match mode {
        SearchMode::Planned => "bailiwick".to_owned(),
        SearchMode::Batch => "bailiwick batch".to_owned(),
        SearchMode::Keyword => "bailiwick keyword".to_owned(),
        SearchMode::Number => "bailiwick number".to_owned(),
        SearchMode::Forced(plan) => format!("bailiwick {plan:?}").to_lowercase(),
    }
}

/// `hnsw_rs` alone.
pub(crate) struct HnswEngine<'a> {
    graph: HnswBaseline<'a>,
    build_cpu_s: f64,
    bytes: f64,
}

impl<'a> HnswEngine<'a> {
    pub(crate) fn build(set: &'a BenchDataset, ef_construction: usize, threads: usize) -> Self {
        let began = ProcessTime::now();
        let before = resident_bytes();
        let graph =
            HnswBaseline::build(set.base.view(), set.space.metric, ef_construction, threads);
        let bytes =
            resident_bytes().saturating_sub(before) as f64 / set.base.row_count().max(1) as f64;
        Self { graph, build_cpu_s: began.elapsed().as_secs_f64(), bytes }
    }
}

impl BenchEngine for HnswEngine<'_> {
    fn name(&self) -> String {
        "hnsw_rs".to_owned()
    }

    fn bytes_per_vector(&self) -> f64 {
        self.bytes
    }

    fn build_cpu_s(&self) -> f64 {
        self.build_cpu_s
    }

    fn run_pass(
        &mut self,
        set: &BenchDataset,
        case: usize,
        ef: usize,
    ) -> Result<Option<PassResult>, BenchError> {
        let Some(FilterCase { rows, .. }) = set.cases.get(case) else { return Ok(None) };
        let accepts = |row: usize| {
            rows.as_ref().is_none_or(|set| u32::try_from(row).is_ok_and(|row| set.contains(row)))
        };
        let filter: Option<&dyn Fn(usize) -> bool> =
            rows.is_some().then_some(&accepts as &dyn Fn(usize) -> bool);
        let mut pass = PassResult::default();
        let began = ThreadTime::now();
        for query in set.case_queries(case) {
            let started = std::time::Instant::now();
            pass.found.push(self.graph.search(query, K, ef.max(K), filter));
            pass.query_us.push(started.elapsed().as_secs_f64() * 1e6);
        }
        pass.cpu_us = began.elapsed().as_secs_f64() * 1e6;
        Ok(Some(pass))
    }
}

/// The bytes that this process has in memory; 0 if the system does not say.
fn resident_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let pages = status.split(' ').nth(1).and_then(|pages| pages.parse::<u64>().ok());
    pages.unwrap_or(0) * 4096
}
