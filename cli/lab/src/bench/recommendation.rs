//! `bailiwick bench recommendation`: measures how much time the vector index saves a recommendation.
//!
//! The bench builds slates as a node does, over a catalog in this process. It repeats the vector searches with two
//! simpler engines: a scan of every vector, and plain `hnsw_rs`. The slate time of such an engine is calculated: the
//! measured time of a slate, minus this index's search, plus the engine's search.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Instant;

use bailiwick_ann::bench::{BenchError, HnswGraph, SyntheticVectors};
use bailiwick_ann::{Filter, LiveIndex, RowId};
use bailiwick_core::ids::{ItemId, Jurisdiction, UnixMillis};
use bailiwick_core::policy::{
    AgeBand, Consent, Decision, DecisionInput, Ratio, RequestFacts, Service, decide,
};
use bailiwick_core::ranking::SlateObjectives;
use bailiwick_core::rng::CounterRng;
use bailiwick_ledger::default_packs;
use bailiwick_node_ranking::catalog::{CatalogView, ItemCatalog};
use bailiwick_node_ranking::models::tune_index;
use bailiwick_node_ranking::recommend::{
    PastInteraction, RecommendationInput, UserHistory, recommend_items,
};
use bailiwick_proto::v1;
use bailiwick_proto::validate::{self, RecommendQuery};
use clap::Args;
use serde::Serialize;

/// The candidates that a source looks for when a slate of [`SLATE_LEN`] items is requested.
const CANDIDATES_PER_SEARCH: usize = 100;
const SLATE_LEN: u32 = 20;
/// The number of catalog clusters from which a user's history comes.
const CLUSTERS_PER_HISTORY: usize = 4;
const SEED: u64 = 11;
/// The place whose packs apply to the slates. All users are adults who consented.
const HOME_JURISDICTION: &str = "EU-DE";

/// Measure how much time the vector index saves a recommendation, in this process and on one thread.
#[derive(Debug, Args)]
pub struct RecommendationArgs {
    /// Number of generated items.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(100..=10_000_000))]
    rows: u32,
    /// Length of the items' vectors.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(2..=2048))]
    dimensions: u32,
    /// Number of users.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    people: u32,
    /// Number of items in each user's history.
    #[arg(long, default_value_t = 48, value_parser = clap::value_parser!(u32).range(4..=500))]
    history: u32,
    /// Candidates that hnsw_rs keeps while it builds; 0 leaves it out.
    #[arg(long, default_value_t = 100)]
    plain: usize,
    /// Rounds of measurement. The best round of each user counts.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: u32,
    /// Print JSON instead of a table.
    #[arg(long)]
    json: bool,
}

/// The median and the 99th percentile of a set of times, in microseconds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct LatencyPercentiles {
    /// The median.
    pub p50_us: f64,
    /// The 99th percentile.
    pub p99_us: f64,
}

/// The recall and the times of one search engine.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct EngineMeasurement {
    /// Its name.
    pub engine: &'static str,
    /// The share of the exact nearest neighbors that it finds.
    pub recall: f64,
    /// The time of one search.
    pub search: LatencyPercentiles,
    /// The time of a slate with this engine.
    pub recommendation: LatencyPercentiles,
}

/// The report of a run.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct RecommendationReport {
    /// The number of items.
    pub items: u32,
    /// The length of the vectors.
    pub dimensions: u32,
    /// The number of items in each user's history.
    pub history: u32,
    /// The number of candidates that each search keeps.
    pub ef: usize,
    /// The engines. This project's index comes first.
    pub ways: Vec<EngineMeasurement>,
}

/// Runs the bench. `say` receives progress messages.
///
/// # Errors
/// [`BenchError`] if an index refuses a build or a search.
pub fn run(
    args: &RecommendationArgs,
    say: &mut impl FnMut(&str),
) -> Result<RecommendationReport, BenchError> {
    let rows = args.rows as usize;
    let width = args.dimensions as usize;
    say("making items");
    let vectors = SyntheticVectors::generate(rows, width, SEED)?;
    let items = (0..)
        .zip(vectors.rows())
        .map(|(number, vector)| build_synthetic_item(number, vector))
        .collect();
    let catalog = ItemCatalog::standalone(Some(vectors.space()), items);
    // INVARIANT: the catalog was created for the space of these vectors, so it has an index.
    let index = catalog.vector_index().unwrap_or_else(|| unreachable!("the space is open"));
    say("building the index");
    index.merge()?;
    tune_index(&index)?;
    let users: Vec<SyntheticUser> = (0..u64::from(args.people))
        .map(|user| SyntheticUser::generate(user, args.history as usize, &vectors, &index))
        .collect::<Result<_, _>>()?;
    let bench = SearchBenchmark {
        vectors: &vectors,
        index: &index,
        ef: index.ef().max(CANDIDATES_PER_SEARCH),
        users: &users,
    };
    say("making slates");
    let slates = bench.time_slates(&catalog.view(), args.rounds);
    let mut runs =
        vec![bench.time_searches("bailiwick", args.rounds, |user| bench.search_index(user))?];
    runs.push(
        bench.time_searches("a look at every vector", 1, |user| Ok(bench.search_exact(user)))?,
    );
    if args.plain > 0 {
        say("building hnsw_rs");
        let graph = vectors.build_graph(args.plain, 2);
        let search = |user: &SyntheticUser| Ok(bench.search_graph(&graph, user));
        runs.push(bench.time_searches("hnsw_rs", args.rounds, search)?);
    }
    let ways = bench.compare_engines(&slates, &runs);
    let RecommendationArgs { rows: items, dimensions, history, .. } = *args;
    Ok(RecommendationReport { items, dimensions, history, ef: bench.ef, ways })
}

/// Measures and prints the report.
#[allow(clippy::print_stdout)] // a command prints its result to standard output
pub fn run_and_report(args: &RecommendationArgs) -> Result<(), BenchError> {
    let report = run(args, &mut |step| eprintln!("{step}"))?;
    let text = if args.json {
        serde_json::to_string(&report).unwrap_or_default()
    } else {
        report.to_string()
    };
    println!("{text}");
    Ok(())
}

fn build_synthetic_item(number: u32, vector: &[f32]) -> v1::Item {
    v1::Item {
        item: number.to_string(),
        title: format!("Made-up item {number}"),
        category: vec![format!("made-up {}", number % 20)],
        creator: Some(format!("maker {}", number % 997)),
        vector: vector.to_vec(),
        ..v1::Item::default()
    }
}

/// A generated user: the items of the history, and the vector to search with.
struct SyntheticUser {
    taken_rows: BTreeSet<RowId>,
    history: UserHistory,
    query_vector: Vec<f32>,
}

impl SyntheticUser {
    /// Generates a user whose history holds the nearest neighbors of a few random items.
    fn generate(
        number: u64,
        count: usize,
        vectors: &SyntheticVectors,
        index: &LiveIndex,
    ) -> Result<Self, BenchError> {
        let draws = CounterRng::new(SEED).derive_stream(number);
        let rows = vectors.rows().count() as u64;
        let mut taken_rows = BTreeSet::new();
        for cluster in 0..CLUSTERS_PER_HISTORY as u64 {
            let corner = usize::try_from(draws.draw_below(cluster, rows)).unwrap_or_default();
            let corner = vectors.rows().nth(corner).unwrap_or_default();
            let near = index.search(
                corner,
                count.div_ceil(CLUSTERS_PER_HISTORY),
                CANDIDATES_PER_SEARCH,
                Filter::All,
            )?;
            taken_rows.extend(near.into_iter().map(|hit| hit.row));
        }
        let touch = |row: &RowId| {
            PastInteraction::new(
                row_to_item_id(*row),
                bailiwick_proto::validate::EventKind::Like,
                1.0,
                UnixMillis(0),
            )
        };
        let history = UserHistory {
            explicit: taken_rows.iter().map(touch).collect(),
            ..UserHistory::default()
        };
        let query_vector = pool_vectors(vectors, &taken_rows);
        Ok(Self { taken_rows, history, query_vector })
    }

    fn has_not_taken(&self, row: RowId) -> bool {
        !self.taken_rows.contains(&row)
    }
}

fn row_to_item_id(row: RowId) -> ItemId {
    // INVARIANT: an id may consist of digits alone.
    ItemId::new(row.to_string()).unwrap_or_else(|_| unreachable!("digits are an id"))
}

/// Returns the unit vector of the history's sum. A node searches the index with the same vector.
fn pool_vectors(vectors: &SyntheticVectors, taken: &BTreeSet<RowId>) -> Vec<f32> {
    let mut sum = vec![0.0_f32; vectors.space().dimensions];
    for (_, vector) in (0..).zip(vectors.rows()).filter(|(row, _)| taken.contains(row)) {
        for (sum, value) in sum.iter_mut().zip(vector) {
            *sum += value;
        }
    }
    let length = sum.iter().map(|value| value * value).sum::<f32>().sqrt();
    for value in &mut sum {
        *value /= length.max(f32::MIN_POSITIVE);
    }
    sum
}

/// The vectors, the index and the users of a run.
struct SearchBenchmark<'a> {
    vectors: &'a SyntheticVectors,
    index: &'a LiveIndex,
    ef: usize,
    users: &'a [SyntheticUser],
}

/// The results of one engine, and its search time for each user in µs.
struct EngineRun {
    engine: &'static str,
    results: Vec<Vec<RowId>>,
    took_us: Vec<f64>,
}

impl SearchBenchmark<'_> {
    fn search_index(&self, user: &SyntheticUser) -> Result<Vec<RowId>, BenchError> {
        let keep = |row: RowId| user.has_not_taken(row);
        let hits = self.index.search(
            &user.query_vector,
            CANDIDATES_PER_SEARCH,
            self.ef,
            Filter::Where(&keep),
        )?;
        Ok(hits.into_iter().map(|hit| hit.row).collect())
    }

    fn search_exact(&self, user: &SyntheticUser) -> Vec<RowId> {
        self.vectors
            .search_exact(&user.query_vector, CANDIDATES_PER_SEARCH, &|row| user.has_not_taken(row))
    }

    fn search_graph(&self, graph: &HnswGraph<'_>, user: &SyntheticUser) -> Vec<RowId> {
        graph.search(&user.query_vector, CANDIDATES_PER_SEARCH, CANDIDATES_PER_SEARCH, &|row| {
            user.has_not_taken(row)
        })
    }

    /// Returns the time of each user's slate in µs.
    fn time_slates(&self, catalog: &CatalogView<'_>, rounds: u32) -> Vec<f64> {
        let request = SlateRequest::new();
        let slate = |user: &SyntheticUser| request.count_slate_items(catalog, user);
        self.users.iter().map(|user| time_best_of(rounds, || slate(user)).1).collect()
    }

    fn time_searches(
        &self,
        engine: &'static str,
        rounds: u32,
        search: impl Fn(&SyntheticUser) -> Result<Vec<RowId>, BenchError>,
    ) -> Result<EngineRun, BenchError> {
        let mut results = Vec::new();
        let mut took_us = Vec::new();
        for user in self.users {
            let (rows, took) = time_best_of(rounds, || search(user));
            results.push(rows?);
            took_us.push(took);
        }
        Ok(EngineRun { engine, results, took_us })
    }

    fn compare_engines(&self, slates: &[f64], runs: &[EngineRun]) -> Vec<EngineMeasurement> {
        let Some([own, exact]) = runs.first_chunk() else { return Vec::new() };
        let way = |way: &EngineRun| {
            let others = slates.iter().zip(&own.took_us).zip(&way.took_us);
            EngineMeasurement {
                engine: way.engine,
                recall: mean_recall(&way.results, &exact.results),
                search: LatencyPercentiles::from_samples(way.took_us.clone()),
                recommendation: LatencyPercentiles::from_samples(
                    others.map(|((all, own), way)| all - own + way).collect(),
                ),
            }
        };
        runs.iter().map(way).collect()
    }
}

/// The decision, the query and the location of a slate request, as a node uses them.
struct SlateRequest {
    decision: Decision,
    query: RecommendQuery,
    location: Jurisdiction,
}

impl SlateRequest {
    fn new() -> Self {
        // INVARIANT: all inputs are constants, and a test builds slates with them.
        let place = || {
            Jurisdiction::new(HOME_JURISDICTION).unwrap_or_else(|_| unreachable!("a jurisdiction"))
        };
        let facts = RequestFacts {
            age_band: AgeBand::Adult,
            consent: Consent::Granted,
            ..RequestFacts::anonymous(Service::General)
        };
        let on = jiff::ZonedDateTime::now().date();
        let input = DecisionInput { date: on, home: place(), location: place(), facts };
        let limited = v1::RecommendRequest { limit: Some(SLATE_LEN), ..Default::default() };
        let query = validate::validate_recommend_request(limited)
            .unwrap_or_else(|_| unreachable!("a request"));
        Self { decision: decide(&default_packs(), &input), query, location: place() }
    }

    /// Builds a slate and returns its number of items.
    fn count_slate_items(&self, catalog: &CatalogView<'_>, user: &SyntheticUser) -> usize {
        let request = RecommendationInput {
            disclosure: bailiwick_node_ranking::recommend::HistoryDisclosure::Named,
            shown: bailiwick_node_ranking::recommend::ShownItems::NONE,
            decision: &self.decision,
            thresholds: self.decision.privacy_thresholds(),
            query: &self.query,
            now: UnixMillis(1),
            location: &self.location,
            other_locations: &[],
            age_min: 18,
            // Each slate is the user's first, so nothing is kept for it.
            history: &user.history.clone().into(),
            popular: &Default::default(),
            exposure: Default::default(),
            objectives: SlateObjectives::default(),
            exploration_share_max: Ratio::ZERO,
            rng: CounterRng::new(SEED),
        };
        recommend_items(&request, catalog).items.len()
    }
}

/// Returns the result of the last round, and the time of the fastest round in µs.
fn time_best_of<T>(rounds: u32, mut work: impl FnMut() -> T) -> (T, f64) {
    let mut timed = || {
        let began = Instant::now();
        let made = std::hint::black_box(work());
        (made, began.elapsed().as_secs_f64() * 1e6)
    };
    let first = timed();
    (1..rounds).fold(first, |(_, least), _| {
        let (made, took) = timed();
        (made, took.min(least))
    })
}

fn mean_recall(found: &[Vec<RowId>], exact: &[Vec<RowId>]) -> f64 {
    let hits = |(found, exact): (&Vec<RowId>, &Vec<RowId>)| {
        found.iter().filter(|row| exact.contains(row)).count()
    };
    let all: usize = exact.iter().map(Vec::len).sum();
    found.iter().zip(exact).map(hits).sum::<usize>() as f64 / all.max(1) as f64
}

impl LatencyPercentiles {
    fn from_samples(mut took_us: Vec<f64>) -> Self {
        took_us.sort_unstable_by(f64::total_cmp);
        let at = |percent: usize| {
            took_us.get((took_us.len() * percent / 100).min(took_us.len().saturating_sub(1)))
        };
        let [p50_us, p99_us] = [50, 99].map(|percent| at(percent).copied().unwrap_or_default());
        Self { p50_us, p99_us }
    }
}

impl fmt::Display for RecommendationReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { items, dimensions, history, ef, ways } = self;
        writeln!(
            f,
            "slates of {SLATE_LEN} over {items} items of {dimensions} values, histories of {history}, {CANDIDATES_PER_SEARCH} candidates, ef \
             {ef}, one thread, µs"
        )?;
        writeln!(
            f,
            "{:<24}{:>8}{:>13}{:>9}{:>15}{:>9}{:>14}",
            "the search by", "recall", "search p50", "p99", "slate p50", "p99", "slate, ratio"
        )?;
        let own = ways.first().map_or(1.0, |own| own.recommendation.p50_us);
        for EngineMeasurement { engine, recall, search, recommendation } in ways {
            writeln!(
                f,
                "{engine:<24}{recall:>8.3}{:>13.0}{:>9.0}{:>15.0}{:>9.0}{:>13.1}x",
                search.p50_us,
                search.p99_us,
                recommendation.p50_us,
                recommendation.p99_us,
                recommendation.p50_us / own,
            )?;
        }
        write!(f, "slate times of other engines: a slate, minus this index's search, plus theirs")
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_core::ranking::ItemLookup as _;

    use super::*;

    #[test]
    fn slates_are_whole_and_every_way_finds_what_is_near() {
        let args = RecommendationArgs {
            rows: 2000,
            dimensions: 16,
            people: 5,
            history: 8,
            plain: 40,
            rounds: 1,
            json: false,
        };
        let report = run(&args, &mut |_| ()).unwrap();
        let names: Vec<&str> = report.ways.iter().map(|way| way.engine).collect();
        assert_eq!(names, ["bailiwick", "a look at every vector", "hnsw_rs"]);
        assert_eq!(report.ways[1].recall, 1.0);
        assert!(report.ways.iter().all(|way| way.recall > 0.8), "{report}");
        assert!(report.to_string().lines().count() == 6);
    }

    #[test]
    fn a_slate_is_made_as_for_somebody_who_agreed() {
        let vectors = SyntheticVectors::generate(500, 16, 1).unwrap();
        let items = (0..)
            .zip(vectors.rows())
            .map(|(number, vector)| build_synthetic_item(number, vector))
            .collect();
        let catalog = ItemCatalog::standalone(Some(vectors.space()), items);
        let index = catalog.vector_index().unwrap();
        let user = SyntheticUser::generate(0, 8, &vectors, &index).unwrap();
        let request = SlateRequest::new();
        assert_eq!(request.decision.variant.to_string(), "profile_std");
        assert_eq!(request.count_slate_items(&catalog.view(), &user), SLATE_LEN as usize);
        let direct = catalog.view().vector(0).map(<[f32]>::len);
        assert_eq!(direct, Some(16));
    }
}
