//! The rounds of a benchmark. All engines take turns, and the best round of each counts.

use std::collections::BTreeSet;

use super::data::BenchDataset;
use super::engine::{BailiwickEngine, BenchEngine, HnswEngine, PassResult, SearchMode, mode_name};
use super::report::{BenchReport, ReportRow};
use super::{BenchConfig, BenchError};
use crate::bench::external;
use crate::generation::planner::SearchPlan;
use crate::index::tune::mean_recall;

/// A point of an engine's curve.
struct CurvePoint {
    engine: usize,
    name: String,
    case: usize,
    ef: usize,
    best: Option<PassResult>,
}

/// A curve ends with the first point that reaches this recall.
const CURVE_RECALL_MAX: f64 = 0.998;
/// Points that take more processor time than this are measured only once, in µs.
const SLOW_US: f64 = 4e6;

/// All engines of a benchmark.
struct EngineSet<'a> {
    ours: BailiwickEngine,
    others: Vec<Box<dyn BenchEngine + 'a>>,
}

/// The memory and the processor time that an engine's index took.
struct BuildCosts {
    bytes_per_vector: f64,
    build_cpu_s: f64,
}

impl<'a> EngineSet<'a> {
    fn build(
        set: &'a BenchDataset,
        config: &BenchConfig,
        progress: &dyn Fn(&str),
    ) -> Result<Self, BenchError> {
        progress("building ours");
        let ours = BailiwickEngine::build(set, &config.options, config.index_file.as_deref())?;
        let mut others: Vec<Box<dyn BenchEngine + 'a>> = Vec::new();
        if let Some(ef) = config.baseline_ef_construction {
            progress("building hnsw_rs alone");
            others.push(Box::new(HnswEngine::build(set, ef, config.options.threads)));
        }
        let peers = config
            .engines_script
            .as_ref()
            .map(|script| external::start_engines(script, set, progress))
            .transpose()?;
        others
            .extend(peers.into_iter().flatten().map(|peer| Box::new(peer) as Box<dyn BenchEngine>));
        Ok(Self { ours, others })
    }

    fn run_pass(
        &mut self,
        set: &BenchDataset,
        point: &CurvePoint,
    ) -> Result<Option<PassResult>, BenchError> {
        match point.engine.checked_sub(SEARCH_MODES.len()) {
            None => {
                if let Some(&mode) = SEARCH_MODES.get(point.engine) {
                    self.ours.set_mode(mode);
                }
                self.ours.run_pass(set, point.case, point.ef)
            }
            Some(at) => match self.others.get_mut(at) {
                Some(engine) => engine.run_pass(set, point.case, point.ef),
                None => Ok(None),
            },
        }
    }

    /// The bytes per vector, and the processor seconds of the build.
    fn build_costs(&self, engine: usize) -> BuildCosts {
        match engine.checked_sub(SEARCH_MODES.len()).and_then(|at| self.others.get(at)) {
            Some(engine) => BuildCosts {
                bytes_per_vector: engine.bytes_per_vector(),
                build_cpu_s: engine.build_cpu_s(),
            },
            None => BuildCosts {
                bytes_per_vector: self.ours.bytes_per_vector(),
                build_cpu_s: self.ours.build_cpu_s(),
            },
        }
    }
}

/// The engines of one dataset, and the points of their curves.
struct DatasetRun<'a> {
    set: &'a BenchDataset,
    engines: EngineSet<'a>,
    points: Vec<CurvePoint>,
}

/// Measures the engines on each dataset, and returns a report for each. The datasets take turns too.
pub(crate) fn measure_engines(
    sets: &[(BenchDataset, &BenchConfig)],
    progress: &dyn Fn(&str),
) -> Result<Vec<BenchReport>, BenchError> {
    let mut runs = Vec::new();
    for (set, config) in sets {
        let engines = EngineSet::build(set, config, progress)?;
        runs.push(DatasetRun { set, points: list_points(set, config, &engines.others), engines });
    }
    for run in &mut runs {
        run_first_round(run.set, &mut run.engines, &mut run.points, progress)?;
    }
    let rounds = sets.iter().map(|(_, config)| config.rounds).max().unwrap_or_default();
    for round in 2..=rounds {
        progress(&format!("round {round} of {rounds}"));
        for DatasetRun { set, engines, points } in &mut runs {
            for point in points.iter_mut().filter(|point| !point.is_slow()) {
                let pass = engines.run_pass(set, point)?;
                point.keep_fastest(pass);
            }
        }
    }
    Ok(runs.iter().map(DatasetRun::to_report).collect())
}

impl DatasetRun<'_> {
    fn to_report(&self) -> BenchReport {
        let to_row = |point: &CurvePoint| {
            point.to_report_row(self.set, self.engines.build_costs(point.engine))
        };
        BenchReport { rows: self.points.iter().filter_map(to_row).collect() }
    }
}

/// Runs the first round, which also finds where the curves end.
fn run_first_round(
    set: &BenchDataset,
    engines: &mut EngineSet<'_>,
    points: &mut Vec<CurvePoint>,
    progress: &dyn Fn(&str),
) -> Result<(), BenchError> {
    let mut ended = BTreeSet::new();
    for point in points.iter_mut() {
        let curve = (point.engine, point.case);
        if ended.contains(&curve) {
            continue;
        }
        let pass = engines.run_pass(set, point)?;
        point.keep_fastest(pass);
        if point.recall(set).is_none_or(|recall| recall >= CURVE_RECALL_MAX) {
            ended.insert(curve);
        }
        if point.is_slow() {
            progress(&format!("{} is slow under {}", point.name, point.case));
        }
    }
    points.retain(|point| point.best.is_some());
    Ok(())
}

/// The ways in which this crate's index is called. Without a filter, only the first ones are measured.
const SEARCH_MODES: [SearchMode; 7] = [
    SearchMode::Planned,
    SearchMode::Batch,
    SearchMode::Forced(SearchPlan::Scan),
    SearchMode::Forced(SearchPlan::PostFilter),
    SearchMode::Forced(SearchPlan::TwoHop),
    SearchMode::Keyword,
    SearchMode::Number,
];
/// The number of modes that are measured without a filter.
const UNFILTERED_MODES: usize = 2;

fn list_points(
    set: &BenchDataset,
    config: &BenchConfig,
    others: &[Box<dyn BenchEngine + '_>],
) -> Vec<CurvePoint> {
    let mut points = Vec::new();
    for (case, filter_case) in set.cases.iter().enumerate() {
        let modes = if filter_case.rows.is_some() { SEARCH_MODES.len() } else { UNFILTERED_MODES };
        for &ef in &config.efs {
            for engine in (0..modes).chain(SEARCH_MODES.len()..SEARCH_MODES.len() + others.len()) {
                let other = engine.checked_sub(SEARCH_MODES.len()).and_then(|at| others.get(at));
                let name = match other {
                    Some(other) => other.name(),
                    None => SEARCH_MODES.get(engine).copied().map(mode_name).unwrap_or_default(),
                };
                points.push(CurvePoint { engine, name, case, ef, best: None });
            }
        }
    }
    points
}

impl CurvePoint {
    fn keep_fastest(&mut self, pass: Option<PassResult>) {
        let Some(pass) = pass else { return };
        if self.best.as_ref().is_none_or(|best| pass.cpu_us < best.cpu_us) {
            self.best = Some(pass);
        }
    }

    fn is_slow(&self) -> bool {
        self.best.as_ref().is_some_and(|best| best.cpu_us > SLOW_US)
    }

    /// The share of the wanted rows that was found. `None` if the point was never measured.
    fn recall(&self, set: &BenchDataset) -> Option<f64> {
        let pass = self.best.as_ref()?;
        let case = set.cases.get(self.case)?;
        Some(mean_recall(&case.ground_truth, &pass.found))
    }

    fn to_report_row(
        &self,
        set: &BenchDataset,
        BuildCosts { bytes_per_vector, build_cpu_s }: BuildCosts,
    ) -> Option<ReportRow> {
        let pass = self.best.as_ref()?;
        let case = set.cases.get(self.case)?;
        let queries = case.ground_truth.len().max(1) as f64;
        let mut each = pass.query_us.clone();
        each.sort_unstable_by(f64::total_cmp);
        Some(ReportRow {
            engine: self.name.clone(),
            data: format!("{} {:?}", set.name, set.space.metric),
            filter: case.filter.clone(),
            k: super::data::K,
            ef: self.ef,
            recall: self.recall(set)?,
            qps: queries / (pass.cpu_us * 1e-6),
            mean_us: pass.cpu_us / queries,
            p50_us: each.get(each.len() / 2).copied(),
            p99_us: each.get(each.len() * 99 / 100).copied(),
            bytes_per_vector,
            build_cpu_s,
            compared: pass.compared,
            expanded: pass.expanded,
            floor_us: pass.floor_us,
        })
    }
}
