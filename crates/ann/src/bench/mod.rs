//! Benchmarks of the index: recall against speed, beside other engines in the same run.
//!
//! Every engine answers the same queries on one thread. The engines take turns, and the least processor time of
//! several rounds counts. Other load on the machine therefore affects all engines alike.

mod baseline;
mod data;
mod engine;
mod external;
mod floor;
mod live;
mod measure;
mod open;
mod report;

use std::path::{Path, PathBuf};

pub use baseline::{HnswGraph, SyntheticVectors};
pub use live::{LatencyPercentiles, LiveConfig, LiveReport, run_live_bench};
pub use open::{OpenConfig, OpenReport, OpenTimings, run_open_bench};
pub use report::{BenchReport, ReportRow};

use crate::error::AnnError;
use crate::space::Metric;

/// An error of a benchmark.
#[derive(Debug, thiserror::Error)]
pub enum BenchError {
    /// The index returned an error.
    #[error(transparent)]
    Index(#[from] AnnError),
    /// A file could not be read or written.
    #[error("file {path}")]
    Io {
        /// The path of the file.
        path: String,
        /// The system's error.
        #[source]
        source: std::io::Error,
    },
    /// A line of a text file is not a name and values.
    #[error("`{line}`: {why}")]
    Text {
        /// The beginning of the line.
        line: String,
        /// The reason.
        why: String,
    },
    /// The process of the external engines failed, or a thread of the benchmark.
    #[error("the peers' process: {why}")]
    Peers {
        /// The reason.
        why: String,
    },
}

impl BenchError {
    fn from_io_error(path: &Path, source: std::io::Error) -> Self {
        Self::Io { path: path.display().to_string(), source }
    }
}

/// The source of the vectors.
#[derive(Debug, Clone, PartialEq)]
pub enum DataSource {
    /// Generated vectors in clusters, compared by cosine.
    Synthetic {
        /// The number of vectors.
        rows: usize,
        /// The number of values in each.
        dimensions: usize,
        /// Seed of the generator.
        seed: u64,
    },
    /// `items.tsv.gz` and `queries.tsv.gz` in a folder: a name and the values on each line.
    Text(PathBuf, Metric),
    /// `base.f32` and `queries.f32` in a folder: little-endian values, row after row.
    Raw(PathBuf, usize, Metric),
}

/// The configuration of the recall benchmark.
#[derive(Debug, Clone)]
pub struct BenchConfig {
    /// The source of the vectors.
    pub source: DataSource,
    /// The number of queries for generated vectors.
    pub queries: usize,
    /// The number of rounds. The best round of each engine counts.
    pub rounds: usize,
    /// The numbers of candidates that the engines keep. Each gives one point of a curve.
    pub efs: Vec<usize>,
    /// The `ef_construction` of `hnsw_rs` alone. `None` leaves that engine out.
    pub baseline_ef_construction: Option<usize>,
    /// The script that runs other engines; see its header.
    pub engines_script: Option<PathBuf>,
    /// Whether searches under filters are measured too.
    pub filtered: bool,
    /// The index file for this dataset. It is opened if it exists, and otherwise written after the build.
    pub index_file: Option<PathBuf>,
    /// The options of this crate's index.
    pub options: crate::IndexOptions,
}

/// Runs the recall benchmark. `progress` gets a message at each step.
///
/// # Errors
/// [`BenchError`] if the vectors can't be read or an engine fails.
pub fn run_recall_bench(
    config: &BenchConfig,
    progress: &dyn Fn(&str),
) -> Result<BenchReport, BenchError> {
    let mut reports = run_recall_benches(std::slice::from_ref(config), progress)?;
    Ok(reports.pop().unwrap_or_default())
}

/// Runs several recall benchmarks in turns, so that their times can be compared. Returns a report for each. All get
/// the greatest number of rounds that one asks for.
///
/// # Errors
/// [`BenchError`] if the vectors can't be read or an engine fails.
pub fn run_recall_benches(
    configs: &[BenchConfig],
    progress: &dyn Fn(&str),
) -> Result<Vec<BenchReport>, BenchError> {
    let mut sets = Vec::new();
    for config in configs {
        progress("making the set and its exact answers");
        sets.push((load_dataset(config)?, config));
    }
    measure::measure_engines(&sets, progress)
}

fn load_dataset(config: &BenchConfig) -> Result<data::BenchDataset, BenchError> {
    let mut set = match &config.source {
        DataSource::Synthetic { rows, dimensions, seed } => {
            data::BenchDataset::generate(*rows, *dimensions, config.queries, *seed)?
        }
        DataSource::Text(folder, metric) => data::BenchDataset::from_text_files(folder, *metric)?,
        DataSource::Raw(folder, width, metric) => {
            data::BenchDataset::from_raw_files(folder, *width, *metric)?
        }
    };
    if !config.filtered {
        set.cases.truncate(1);
    }
    Ok(set)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sets_that_take_turns_get_the_recalls_that_each_gets_alone() {
        let configs = [300, 1500].map(|rows| BenchConfig {
            source: DataSource::Synthetic { rows, dimensions: 8, seed: 1 },
            queries: 60,
            rounds: 2,
            efs: vec![10, 400],
            baseline_ef_construction: None,
            engines_script: None,
            filtered: false,
            index_file: None,
            options: crate::IndexOptions::default(),
        });
        let list_recalls = |report: &BenchReport| {
            report.rows.iter().map(|row| (row.data.clone(), row.ef, row.recall)).collect::<Vec<_>>()
        };
        let together = run_recall_benches(&configs, &|_| ()).unwrap();
        assert_eq!(together.len(), configs.len());
        for (report, config) in together.iter().zip(&configs) {
            assert!(report.rows.iter().any(|row| row.recall > 0.99));
            let alone = run_recall_bench(config, &|_| ()).unwrap();
            assert_eq!(list_recalls(report), list_recalls(&alone));
        }
    }
}
