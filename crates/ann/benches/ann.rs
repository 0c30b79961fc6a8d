//! Runs `bailiwick_ann::bench` from the command line.
//!
//! ```text
//! cargo bench -p bailiwick-ann -- synthetic <rows> <dimensions> <out>
//! cargo bench -p bailiwick-ann -- text <folder> <metric> <out>
//! cargo bench -p bailiwick-ann -- raw <folder> <dimensions> <metric> <out>
//! cargo bench -p bailiwick-ann -- growth <rows>,<rows>,.. <dimensions> <out>
//! cargo bench -p bailiwick-ann -- live <rows> <dimensions> <writes a second> <seconds>
//! cargo bench -p bailiwick-ann -- open <rows> <dimensions>
//! ```
//!
//! For example `synthetic 200000 64 out/` or `text <folder> cosine out/`. `growth` measures made-up sets of several
//! sizes in turns, and writes a folder for each. `open` reads and maps an index file. More arguments may follow:
//!
//! - `plain=200` also measures `hnsw_rs` alone, with this `ef_construction`.
//! - `peers=<script>` also measures external engines.
//! - `filtered` also measures searches under filters.
//! - `columns` gives the rows of `open` attributes.
//! - `rounded` stores vectors in twelve bits a value.
//! - `rounds=5`, `efs=10,20,40` and `index=<file>` set rounds, values of `ef` and the index file.
//! - `refine=96` and `threads=2` set the candidates for a node's links and the threads of the build.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use bailiwick_ann::bench::{
    BenchConfig, BenchError, BenchReport, DataSource, LiveConfig, OpenConfig, run_live_bench,
    run_open_bench, run_recall_benches,
};
use bailiwick_ann::{IndexOptions, Metric, VectorPrecision};

fn main() -> ExitCode {
    let arguments: Vec<String> =
        std::env::args().skip(1).filter(|w| !w.starts_with("--")).collect();
    let progress = |what: &str| eprintln!("{what}");
    if let Some(config) = parse_live_config(&arguments) {
        return print_report(run_live_bench(&config, &progress));
    }
    let folder = tempfile::tempdir();
    let scratch = folder.as_ref().map_or(PathBuf::new(), |folder| folder.path().join("index"));
    if let Some(config) = parse_open_config(&arguments, scratch) {
        return print_report(run_open_bench(&config, &progress));
    }
    let Some(runs) =
        parse_growth_configs(&arguments).or_else(|| Some(vec![parse_config(&arguments)?]))
    else {
        eprintln!(
            "synthetic <rows> <dimensions> <out> | text <folder> <metric> <out> | raw <folder> <dimensions> <metric> <out>"
        );
        return ExitCode::from(2);
    };
    let (configs, folders): (Vec<_>, Vec<_>) = runs.into_iter().unzip();
    match run_recall_benches(&configs, &progress) {
        Ok(reports) => {
            for report in &reports {
                eprintln!("{}", report.to_table());
            }
            let written = reports
                .iter()
                .zip(&folders)
                .try_for_each(|(report, out)| write_curves(report, out));
            if written.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(error) => print_error(&error),
    }
}

fn write_curves(report: &BenchReport, out: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(out)?;
    std::fs::write(out.join("ann.json"), report.to_json())?;
    std::fs::write(out.join("ann.svg"), report.to_svg())
}

fn print_report(outcome: Result<impl std::fmt::Display, BenchError>) -> ExitCode {
    match outcome {
        Ok(report) => {
            eprintln!("{report}");
            ExitCode::SUCCESS
        }
        Err(error) => print_error(&error),
    }
}

fn print_error(error: &BenchError) -> ExitCode {
    eprintln!("{error}");
    ExitCode::FAILURE
}

fn parse_live_config(arguments: &[String]) -> Option<LiveConfig> {
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let ["live", rows, width, rate, seconds, rest @ ..] = arguments.as_slice() else { return None };
    let after = |key: &str| rest.iter().find_map(|argument| argument.strip_prefix(key));
    let merge_at = after("merge_at=").and_then(|n| n.parse().ok());
    let usual = parse_options(&after);
    Some(LiveConfig {
        rows: rows.parse().ok()?,
        dimensions: width.parse().ok()?,
        rate: rate.parse().ok()?,
        seconds: seconds.parse().ok()?,
        ef: after("ef=").and_then(|ef| ef.parse().ok()).unwrap_or(40),
        options: IndexOptions { merge_rows_min: merge_at.unwrap_or(usual.merge_rows_min), ..usual },
    })
}

fn parse_open_config(arguments: &[String], scratch: PathBuf) -> Option<OpenConfig> {
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let ["open", rows, width, rest @ ..] = arguments.as_slice() else { return None };
    let after = |key: &str| rest.iter().find_map(|argument| argument.strip_prefix(key));
    let number = |key: &str, or: usize| after(key).and_then(|n| n.parse().ok()).unwrap_or(or);
    Some(OpenConfig {
        rows: rows.parse().ok()?,
        dimensions: width.parse().ok()?,
        file: after("index=").map_or(scratch, PathBuf::from),
        rounds: number("rounds=", 5),
        ef: number("ef=", 40),
        columns: rest.contains(&"columns"),
        options: IndexOptions {
            vector_precision: if rest.contains(&"rounded") {
                VectorPrecision::Rounded
            } else {
                VectorPrecision::Exact
            },
            ..parse_options(&after)
        },
    })
}

fn parse_options<'a>(after: &impl Fn(&str) -> Option<&'a str>) -> IndexOptions {
    let number = |key: &str, or: usize| after(key).and_then(|w| w.parse().ok()).unwrap_or(or);
    let usual = IndexOptions::default();
    IndexOptions {
        links_max: number("links=", usual.links_max),
        ef_refine: number("refine=", usual.ef_refine),
        threads: number("threads=", usual.threads),
        ..usual
    }
}

/// Returns what `synthetic` would run for each size. The sizes can't share an index file.
fn parse_growth_configs(arguments: &[String]) -> Option<Vec<(BenchConfig, PathBuf)>> {
    let [command, sizes, width, out, rest @ ..] = arguments else { return None };
    let parse_size = |rows: &str| {
        let first = ["synthetic", rows, width, &format!("{out}/{rows}")].map(str::to_owned);
        parse_config(&[&first, rest].concat()).filter(|(config, _)| config.index_file.is_none())
    };
    (command == "growth").then(|| sizes.split(',').map(parse_size).collect())?
}

fn parse_config(arguments: &[String]) -> Option<(BenchConfig, PathBuf)> {
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let metric = |argument: &str| match argument {
        "cosine" => Some(Metric::Cosine),
        "ip" => Some(Metric::InnerProduct),
        "l2" => Some(Metric::L2),
        _ => None,
    };
    let (source, out, rest) = match arguments.as_slice() {
        ["synthetic", rows, width, out, rest @ ..] => {
            let rows = rows.parse().ok()?;
            let dimensions = width.parse().ok()?;
            (DataSource::Synthetic { rows, dimensions, seed: 1 }, out, rest)
        }
        ["text", folder, m, out, rest @ ..] => {
            (DataSource::Text(folder.into(), metric(m)?), out, rest)
        }
        ["raw", folder, width, m, out, rest @ ..] => {
            (DataSource::Raw(folder.into(), width.parse().ok()?, metric(m)?), out, rest)
        }
        _ => return None,
    };
    let after = |key: &str| rest.iter().find_map(|argument| argument.strip_prefix(key));
    let efs = after("efs=").unwrap_or("10,14,20,26,32,38,44,52,64,80,100,112,128,160,240,400");
    let config = BenchConfig {
        source,
        queries: 1000,
        rounds: after("rounds=").and_then(|n| n.parse().ok()).unwrap_or(5),
        efs: efs.split(',').filter_map(|ef| ef.parse().ok()).collect(),
        baseline_ef_construction: after("plain=").and_then(|ef| ef.parse().ok()),
        engines_script: after("peers=").map(PathBuf::from),
        index_file: after("index=").map(PathBuf::from),
        filtered: rest.contains(&"filtered"),
        options: IndexOptions {
            vector_precision: if rest.contains(&"rounded") {
                VectorPrecision::Rounded
            } else {
                VectorPrecision::Exact
            },
            ..parse_options(&after)
        },
    };
    Some((config, PathBuf::from(out)))
}
