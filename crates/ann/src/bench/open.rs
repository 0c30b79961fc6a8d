//! The open benchmark: the time to open an index file, read or mapped, and to search it. Both ways take turns in one
//! run.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Instant;

use cpu_time::ThreadTime;
use serde::Serialize;

use super::BenchError;
use super::data::{BenchDataset, K};
use super::engine::build_index;
use crate::columns::attributes::Attributes;
use crate::index::filter::Filter;
use crate::index::live::LiveIndex;
use crate::options::IndexOptions;
use crate::space::RowId;

/// The configuration of the open benchmark.
#[derive(Debug, Clone)]
pub struct OpenConfig {
    /// The number of rows in the index.
    pub rows: usize,
    /// The number of values in each vector.
    pub dimensions: usize,
    /// The path of the index file. It is opened if it exists, and otherwise written after the build.
    pub file: PathBuf,
    /// The number of rounds. The best one counts.
    pub rounds: usize,
    /// Candidates that a search keeps.
    pub ef: usize,
    /// Whether rows have attributes.
    pub columns: bool,
    /// The options of the index.
    pub options: IndexOptions,
}

/// The times of one way to open a file: the least of all rounds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct OpenTimings {
    /// Wall time until the index can be searched, in ms.
    pub open_ms: f64,
    /// Processor time of a search after that, in µs.
    pub search_us: f64,
}

/// The result of the open benchmark.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct OpenReport {
    /// The length of the file in bytes.
    pub bytes: u64,
    /// Wall time to write the file, in ms; 0 if it existed.
    pub save_ms: f64,
    /// Wall time of the first mapping, in ms. It reads from the disk, unless the system had the file in memory.
    pub first_ms: f64,
    /// The file read into memory, which is the baseline.
    pub read: OpenTimings,
    /// The mapped file.
    pub mapped: OpenTimings,
    /// The number of queries whose answers differ in any bit. It should be 0.
    pub differ: usize,
}

impl fmt::Display for OpenReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { read, mapped, .. } = self;
        let Self { bytes, save_ms, first_ms, .. } = self;
        writeln!(f, "{bytes} bytes, written in {save_ms:.0} ms, first mapped in {first_ms:.1} ms")?;
        for (name, opening) in [("read", read), ("mapped", mapped)] {
            let OpenTimings { open_ms, search_us } = opening;
            writeln!(f, "{name:<7} {open_ms:>8.1} ms to open  {search_us:>7.1} µs a search")?;
        }
        let open = mapped.open_ms / read.open_ms;
        let search = mapped.search_us / read.search_us;
        writeln!(
            f,
            "mapped / read: {open:.3} to open, {search:.3} to search; {} answers differ",
            self.differ
        )
    }
}

/// Opens the file in both ways, in turns. It maps the file once before that. The system then reads the missing parts
/// in the way of a mapping.
///
/// # Errors
/// [`BenchError`] if the index refuses valid input.
pub fn run_open_bench(
    config: &OpenConfig,
    progress: &dyn Fn(&str),
) -> Result<OpenReport, BenchError> {
    progress("making the set");
    let mut set = BenchDataset::generate(config.rows, config.dimensions, 1000, 1)?;
    set.cases.clear();
    let save_ms = ensure_index_file(&set, config, progress)?;
    let least = OpenTimings { open_ms: f64::INFINITY, search_us: f64::INFINITY };
    let bytes = std::fs::metadata(&config.file).map_or(0, |about| about.len());
    let mut report =
        OpenReport { bytes, save_ms, first_ms: 0.0, read: least, mapped: least, differ: 0 };
    let map = || LiveIndex::open_mapped(&config.file, &set.space, config.options.clone(), None);
    let (_, first_ms) = measure_ms(map)?;
    report.first_ms = first_ms;
    for round in 0..config.rounds.max(1) {
        progress(&format!("round {round}"));
        let (read, read_ms) =
            measure_ms(|| LiveIndex::open(&config.file, &set.space, config.options.clone(), None))?;
        let (mapped, mapped_ms) = measure_ms(map)?;
        report.read.open_ms = report.read.open_ms.min(read_ms);
        report.mapped.open_ms = report.mapped.open_ms.min(mapped_ms);
        // Two passes, because the first one brings the tables into the caches.
        for _ in 0..2 {
            report.measure_searches(&set, config.ef, &read.0, &mapped.index)?;
        }
    }
    Ok(report)
}

impl OpenReport {
    fn measure_searches(
        &mut self,
        set: &BenchDataset,
        ef: usize,
        read: &LiveIndex,
        mapped: &LiveIndex,
    ) -> Result<(), BenchError> {
        let search = |index: &LiveIndex| -> Result<_, BenchError> {
            let began = ThreadTime::now();
            let hits: Result<Vec<_>, _> =
                set.queries.iter().map(|query| index.search(query, K, ef, Filter::All)).collect();
            let us = began.elapsed().as_secs_f64() * 1e6 / set.queries.row_count().max(1) as f64;
            Ok((hits?, us))
        };
        let (read, read_us) = search(read)?;
        let (mapped, mapped_us) = search(mapped)?;
        self.read.search_us = self.read.search_us.min(read_us);
        self.mapped.search_us = self.mapped.search_us.min(mapped_us);
        self.differ = read.iter().zip(&mapped).filter(|(read, mapped)| read != mapped).count();
        Ok(())
    }
}

/// Writes the index file if it does not exist. Returns the wall time of writing, in ms.
fn ensure_index_file(
    set: &BenchDataset,
    config: &OpenConfig,
    progress: &dyn Fn(&str),
) -> Result<f64, BenchError> {
    let path: &Path = &config.file;
    if path.exists() {
        return Ok(0.0);
    }
    progress("building");
    let options = IndexOptions { unmerged_max: config.rows, ..config.options.clone() };
    let attributes: fn(RowId) -> Attributes =
        if config.columns { generate_attributes } else { |_| Attributes::new() };
    let index = build_index(set, options, &attributes)?;
    measure_ms(|| index.save(path, 0)).map(|(_, ms)| ms)
}

/// The attributes of a row: one of a thousand keywords, one of twenty, and a number.
fn generate_attributes(row: RowId) -> Attributes {
    let mixed = row.wrapping_mul(0x9E37_79B1) >> 8;
    Attributes::new()
        .with_keyword("category", format!("category {}", mixed % 1000))
        .with_keyword("language", format!("language {}", mixed % 20))
        .with_number("published", mixed.into())
}

fn measure_ms<T>(
    work: impl FnOnce() -> Result<T, crate::AnnError>,
) -> Result<(T, f64), BenchError> {
    let began = Instant::now();
    let done = work()?;
    Ok((done, began.elapsed().as_secs_f64() * 1e3))
}
