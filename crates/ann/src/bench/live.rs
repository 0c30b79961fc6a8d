//! The live benchmark: the cost of searches during writes, beside their cost without writes.

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use cpu_time::ThreadTime;
use serde::Serialize;

use super::BenchError;
use super::data::{BenchDataset, K};
use crate::error::AnnError;
use crate::index::filter::Filter;
use crate::index::live::LiveIndex;
use crate::options::IndexOptions;
use crate::space::RowId;

/// One write in this many is a removal.
const REMOVED_SHARE: usize = 20;
/// One search in this many looks for the row that was written last.
const FRESH_SHARE: usize = 10;
/// The pause of the searcher after each search. The writer must not have to wait for it.
const SEARCH_PAUSE: Duration = Duration::from_micros(500);

/// The configuration of the live benchmark.
#[derive(Debug, Clone)]
pub struct LiveConfig {
    /// The number of rows at the start. Half as many new rows come in.
    pub rows: usize,
    /// The number of values in each vector.
    pub dimensions: usize,
    /// Writes per second.
    pub rate: u32,
    /// The seconds of writes. Searches without writes are measured for as long before.
    pub seconds: u32,
    /// Candidates that a search keeps.
    pub ef: usize,
    /// The options of the index.
    pub options: IndexOptions,
}

/// Percentiles of many searches, µs.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct LatencyPercentiles {
    /// The number of searches.
    pub count: usize,
    /// Median of processor time.
    pub cpu_p50_us: f64,
    /// 99th percentile of processor time.
    pub cpu_p99_us: f64,
    /// Median of wall time.
    pub wall_p50_us: f64,
    /// 99th percentile of wall time.
    pub wall_p99_us: f64,
}

/// The result of the live benchmark.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct LiveReport {
    /// Searches before any write.
    pub quiet: LatencyPercentiles,
    /// Searches during the writes.
    pub loaded: LatencyPercentiles,
    /// Accepted writes, including removals.
    pub writes: usize,
    /// Writes that were refused because the mutable segment was full.
    pub refused: usize,
    /// The greatest delay of a write, in ms. Writes are due at fixed times.
    pub late_ms_max: f64,
    /// Median processor time of a write, µs.
    pub write_cpu_p50_us: f64,
    /// Merges finished.
    pub merges: usize,
    /// Longest merge, seconds of wall time.
    pub merge_s_max: f64,
    /// The greatest number of vectors that waited for a merge.
    pub pending_max: usize,
    /// Searches for the row written last that did not find it.
    pub missed: usize,
}

impl fmt::Display for LiveReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, l) in [("quiet", self.quiet), ("loaded", self.loaded)] {
            writeln!(
                f,
                "{name:<7} {:>8} searches  cpu p50 {:.1} p99 {:.1} µs  wall p50 {:.1} p99 {:.1} µs",
                l.count, l.cpu_p50_us, l.cpu_p99_us, l.wall_p50_us, l.wall_p99_us
            )?;
        }
        writeln!(f, "p99 by processor time: {:.2} times quiet", self.slowdown())?;
        writeln!(
            f,
            "{} writes, {} refused, latest {:.0} ms late, {:.1} µs each; {} merges of at most {:.1} s; \
             at most {} pending; {} fresh ones missed",
            self.writes,
            self.refused,
            self.late_ms_max,
            self.write_cpu_p50_us,
            self.merges,
            self.merge_s_max,
            self.pending_max,
            self.missed
        )
    }
}

impl LiveReport {
    /// The 99th percentile during writes divided by the one without writes, in processor time.
    #[must_use]
    pub fn slowdown(&self) -> f64 {
        self.loaded.cpu_p99_us / self.quiet.cpu_p99_us.max(f64::MIN_POSITIVE)
    }
}

/// The index under test, and the state that the threads share.
struct LiveBench<'a> {
    set: &'a BenchDataset,
    index: &'a LiveIndex,
    config: &'a LiveConfig,
    is_finished: AtomicBool,
    /// The row of the last acknowledged write.
    last_written_row: AtomicU32,
    missed: AtomicUsize,
}

/// Builds the index. Measures searches without writes, and then during writes and merges.
///
/// # Errors
/// [`BenchError`] if the index refuses valid input.
pub fn run_live_bench(
    config: &LiveConfig,
    progress: &dyn Fn(&str),
) -> Result<LiveReport, BenchError> {
    progress("making the set");
    let mut set = BenchDataset::generate(config.rows * 3 / 2, config.dimensions, 1000, 1)?;
    set.cases.clear();
    progress("building");
    let options = IndexOptions { unmerged_max: config.rows * 2, ..config.options.clone() };
    let index = LiveIndex::new(set.space.clone(), options)?;
    for (row, vector) in (0..).zip(set.base.iter()).take(config.rows) {
        index.upsert(row, vector)?;
    }
    index.merge()?;
    let bench = LiveBench {
        set: &set,
        index: &index,
        config,
        is_finished: AtomicBool::new(false),
        last_written_row: AtomicU32::new(RowId::MAX),
        missed: AtomicUsize::new(0),
    };
    progress("quiet");
    let end = Instant::now() + Duration::from_secs(config.seconds.into());
    let quiet = bench.measure_searches(|| Instant::now() >= end)?;
    progress("writes");
    bench.measure_under_load(quiet)
}

impl LiveBench<'_> {
    fn measure_under_load(&self, quiet: LatencyPercentiles) -> Result<LiveReport, BenchError> {
        std::thread::scope(|scope| {
            let merging = scope.spawn(|| self.run_merges());
            let searching =
                scope.spawn(|| self.measure_searches(|| self.is_finished.load(Ordering::Acquire)));
            let written = self.run_writes();
            self.is_finished.store(true, Ordering::Release);
            let gone =
                || BenchError::Peers { why: "a thread of the measurement panicked".to_owned() };
            let (merges, merge_s_max, pending_max) = merging.join().map_err(|_| gone())??;
            let loaded = searching.join().map_err(|_| gone())??;
            let WriteStats { writes, refused, late_ms_max, cpu_p50_us } = written?;
            Ok(LiveReport {
                quiet,
                loaded,
                writes,
                refused,
                late_ms_max,
                write_cpu_p50_us: cpu_p50_us,
                merges,
                merge_s_max,
                pending_max,
                missed: self.missed.load(Ordering::Relaxed),
            })
        })
    }

    /// Searches until `stop` returns true.
    fn measure_searches(&self, stop: impl Fn() -> bool) -> Result<LatencyPercentiles, BenchError> {
        let mut cpu = Vec::new();
        let mut wall = Vec::new();
        for (number, query) in (1..).zip(self.set.queries.iter().cycle()) {
            if stop() {
                break;
            }
            let began = ThreadTime::now();
            let started = Instant::now();
            self.index.search(query, K, self.config.ef, Filter::All)?;
            wall.push(started.elapsed().as_secs_f64() * 1e6);
            cpu.push(began.elapsed().as_secs_f64() * 1e6);
            if number % FRESH_SHARE == 0 {
                self.check_last_written()?;
            }
            std::thread::sleep(SEARCH_PAUSE);
        }
        Ok(LatencyPercentiles {
            count: cpu.len(),
            cpu_p50_us: percentile(&mut cpu, 50),
            cpu_p99_us: percentile(&mut cpu, 99),
            wall_p50_us: percentile(&mut wall, 50),
            wall_p99_us: percentile(&mut wall, 99),
        })
    }

    /// Checks that a search finds the last acknowledged row. No other row is nearer to its vector.
    fn check_last_written(&self) -> Result<(), BenchError> {
        let row = self.last_written_row.load(Ordering::Acquire);
        if row == RowId::MAX {
            return Ok(());
        }
        let hits = self.index.search(self.set.base.row(row as usize), 1, 16, Filter::All)?;
        let found = hits.first().is_some_and(|hit| hit.row == row);
        // The row may have been removed since.
        if !found && self.last_written_row.load(Ordering::Acquire) == row {
            self.missed.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Writes at the given rate: new rows, old rows again, and a few removals.
    fn run_writes(&self) -> Result<WriteStats, BenchError> {
        let all = self.config.rate as usize * self.config.seconds as usize;
        let began = Instant::now();
        let gap = 1.0 / f64::from(self.config.rate.max(1));
        let mut stats = WriteStats::default();
        let mut cpu = Vec::with_capacity(all);
        for number in 0..all {
            let due = began + Duration::from_secs_f64(number as f64 * gap);
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            let late = due.elapsed().as_secs_f64() * 1e3;
            stats.late_ms_max = stats.late_ms_max.max(late);
            let at = number.wrapping_mul(7919) % self.set.base.row_count();
            let row = RowId::try_from(at).unwrap_or_default();
            let started = ThreadTime::now();
            let outcome = if number % REMOVED_SHARE == 1 {
                self.last_written_row.store(RowId::MAX, Ordering::Release);
                self.index.remove(row);
                Ok(())
            } else {
                self.index
                    .upsert(row, self.set.base.row(at))
                    .inspect(|()| self.last_written_row.store(row, Ordering::Release))
            };
            cpu.push(started.elapsed().as_secs_f64() * 1e6);
            match outcome {
                Ok(()) => stats.writes += 1,
                Err(AnnError::SegmentFull { .. }) => stats.refused += 1,
                Err(error) => return Err(error.into()),
            }
        }
        stats.cpu_p50_us = percentile(&mut cpu, 50);
        Ok(stats)
    }

    /// Merges whenever a merge is due. Returns the number of merges, the seconds of the longest one, and the most
    /// vectors that waited.
    fn run_merges(&self) -> Result<(usize, f64, usize), BenchError> {
        let mut merges = 0;
        let mut longest = 0.0_f64;
        let mut pending = 0;
        while !self.is_finished.load(Ordering::Acquire) {
            pending = pending.max(self.index.unmerged_len());
            if self.index.needs_merge() {
                let report = self.index.merge()?;
                merges += 1;
                longest = longest.max(report.duration.as_secs_f64());
            } else {
                std::thread::sleep(Duration::from_millis(5));
            }
        }
        Ok((merges, longest, pending.max(self.index.unmerged_len())))
    }
}

#[derive(Debug, Default)]
struct WriteStats {
    writes: usize,
    refused: usize,
    late_ms_max: f64,
    cpu_p50_us: f64,
}

fn percentile(values: &mut [f64], percent: usize) -> f64 {
    values.sort_unstable_by(f64::total_cmp);
    values.get(values.len() * percent / 100).copied().unwrap_or_default()
}
