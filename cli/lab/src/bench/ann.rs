//! `bailiwick bench ann`: compares the recall and speed of the vector index with other engines.

use std::path::PathBuf;

use bailiwick_ann::bench::{
    BenchConfig, BenchError as AnnBenchError, DataSource, run_recall_bench,
};
use bailiwick_ann::{IndexOptions, Metric};
use clap::{Args, ValueEnum};

/// The measure that compares two vectors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum MetricArg {
    /// The angle.
    Cosine,
    /// The inner product.
    Ip,
    /// The Euclidean distance.
    L2,
}

/// The arguments of `bailiwick bench ann`.
#[derive(Debug, Args)]
pub struct AnnArgs {
    /// Number of generated, clustered vectors. They are compared by cosine.
    #[arg(long, default_value_t = 200_000, value_parser = clap::value_parser!(u32).range(1..=100_000_000))]
    rows: u32,
    /// Length of the generated vectors.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=2048))]
    dimensions: u32,
    /// Folder with vectors to use instead: items.tsv.gz and queries.tsv.gz. Each line has a name and the values.
    #[arg(long, conflicts_with_all = ["rows", "dimensions", "filtered"])]
    data: Option<PathBuf>,
    /// Measure that compares the folder's vectors.
    #[arg(long, value_enum, default_value = "cosine", requires = "data")]
    metric: MetricArg,
    /// Also search with filters that 50 %, 10 %, 1 % and 0.1 % of the vectors pass.
    #[arg(long)]
    filtered: bool,
    /// Script that runs ScaNN, hnswlib, faiss and usearch: crates/ann/bench/peers.py.
    #[arg(long)]
    peers: Option<PathBuf>,
    /// Candidates that hnsw_rs keeps while it builds. It is one of the measured engines; 0 leaves it out.
    #[arg(long, default_value_t = 200)]
    plain: usize,
    /// Rounds of measurement. The best round of each engine counts.
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// Candidates that a search keeps. Each value gives one point of the curve.
    #[arg(long, value_delimiter = ',', default_value = "10,20,28,40,52,80,112,160,240,400")]
    efs: Vec<usize>,
    /// File for an SVG picture of the curves.
    #[arg(long)]
    svg: Option<PathBuf>,
    /// Print JSON instead of a table.
    #[arg(long)]
    json: bool,
}

/// The reason why `bailiwick bench ann` failed.
#[derive(Debug, thiserror::Error)]
pub enum AnnCommandError {
    /// The measurement of the vector index failed.
    #[error(transparent)]
    Ann(#[from] AnnBenchError),
    /// The curves can't be written.
    #[error("{} can't be written: {source}", file.display())]
    Svg {
        file: PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
}

impl AnnArgs {
    /// Measures and prints the report.
    ///
    /// # Errors
    /// [`AnnCommandError`] for data that can't be read, or a script that misbehaves.
    #[allow(clippy::print_stdout)] // a command prints its result to standard output
    pub fn run(self) -> Result<(), AnnCommandError> {
        let report = run_recall_bench(&self.to_bench_config(), &|step| eprintln!("{step}"))?;
        if let Some(file) = self.svg {
            std::fs::write(&file, report.to_svg())
                .map_err(|source| AnnCommandError::Svg { file, source })?;
        }
        println!("{}", if self.json { report.to_json() } else { report.to_table() });
        Ok(())
    }

    fn to_bench_config(&self) -> BenchConfig {
        let metric = match self.metric {
            MetricArg::Cosine => Metric::Cosine,
            MetricArg::Ip => Metric::InnerProduct,
            MetricArg::L2 => Metric::L2,
        };
        let source = match &self.data {
            Some(folder) => DataSource::Text(folder.clone(), metric),
            None => DataSource::Synthetic {
                rows: self.rows as usize,
                dimensions: self.dimensions as usize,
                seed: 1,
            },
        };
        BenchConfig {
            source,
            queries: 1000,
            rounds: self.rounds,
            efs: self.efs.clone(),
            baseline_ef_construction: Some(self.plain).filter(|&ef| ef > 0),
            engines_script: self.peers.clone(),
            filtered: self.filtered,
            index_file: None,
            options: IndexOptions::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        ann: AnnArgs,
    }

    #[test]
    fn a_small_run_ends_with_a_report() {
        let arguments =
            ["ann", "--rows", "500", "--dimensions", "8", "--plain", "0", "--rounds", "1"];
        let args = Line::try_parse_from(arguments).unwrap().ann;
        let report = run_recall_bench(&args.to_bench_config(), &|_| ()).unwrap();
        assert!(report.rows.iter().all(|row| row.engine.starts_with("bailiwick")));
        assert!(report.rows.iter().any(|row| row.recall > 0.99));
    }
}
