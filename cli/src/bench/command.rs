//! The command line of `bailiwick bench`: a running cluster, or one of the laboratory's benchmarks.

use std::error::Error;

use bailiwick_lab::bench::ann::AnnArgs;
use bailiwick_lab::bench::lists::ListsArgs;
use bailiwick_lab::bench::recommendation::{self, RecommendationArgs};
use clap::{Args, Subcommand};

use super::BenchArgs;

/// The arguments of `bailiwick bench`. Without a subcommand it measures a running cluster.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct BenchCommand {
    #[command(subcommand)]
    what: Option<BenchSubcommand>,
    #[command(flatten)]
    cluster: BenchArgs,
}

#[derive(Debug, Subcommand)]
enum BenchSubcommand {
    /// Compare the vector index with other engines, in this process and on one thread.
    Ann(AnnArgs),
    /// Measure one build of a domain's item-to-item tables, in this process and on one thread.
    Lists(ListsArgs),
    /// Measure how much time the vector index saves a recommendation, in this process and on one thread.
    Recommendation(RecommendationArgs),
}

impl BenchCommand {
    /// Measures what was asked for and prints the report.
    #[allow(clippy::print_stdout)] // a command prints its result to standard output
    pub(crate) async fn run(self) -> Result<(), Box<dyn Error>> {
        match self.what {
            Some(BenchSubcommand::Ann(args)) => args.run()?,
            Some(BenchSubcommand::Lists(args)) => println!("{}", args.run()?),
            Some(BenchSubcommand::Recommendation(args)) => recommendation::run_and_report(&args)?,
            None => super::run_and_report(self.cluster).await?,
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        bench: BenchCommand,
    }

    fn check(arguments: &[&str], ann: Option<bool>) {
        let found = Line::try_parse_from([&["bench"], arguments].concat()).ok();
        assert_eq!(found.map(|line| line.bench.what.is_some()), ann, "{arguments:?}");
    }

    #[test]
    fn the_index_is_measured_without_a_cluster() {
        check(&["ann"], Some(true));
        check(&["ann", "--data", "x", "--metric", "ip", "--json"], Some(true));
        check(&["ann", "--data", "x", "--rows", "9"], None);
        check(&["--key", "x"], Some(false));
        check(&["--key", "x", "ann"], None);
    }
}
