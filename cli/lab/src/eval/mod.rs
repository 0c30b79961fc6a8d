//! `bailiwick eval`: measures how good and how fair the slates are, on a public data set with training and test
//! items. With `--replay` it replays a history in time instead. With `--orders` it judges a shop's rows, and with
//! `--last-items` each user's last item (`replay/`).
//!
//! A [`SlateSource`] makes the slates. It is either a real cluster or a model in this process. The cluster is started
//! for the evaluation and used through its public API. The model is trained on pooled data or circle by circle. The
//! metrics are the same for both.

mod args;
mod baseline_comparison;
mod circles;
mod cluster;
mod error;
mod in_process;
mod load;
mod popular;
mod replay;
mod report;
mod slates;
mod sweeps;
mod synthetic_catalog;
mod training;

pub use args::EvalArgs;
pub use baseline_comparison::{BaselineComparisons, MeanDifference, PairedComparison};
pub use error::EvalError;
pub use replay::{OrdersReport, ReplayReport, judge_last_items, judge_orders, replay_history};
pub use report::fairness::{FairnessReport, GroupMetrics};
pub use report::times::ElapsedTime;
pub use report::{DomainMetrics, EvalReport, VariantMetrics};
pub use slates::SlateSource;
pub use sweeps::constraints::{ConstraintPoint, ConstraintSweep};
pub use sweeps::objectives::{ObjectiveCurves, ObjectivePoint};
pub use sweeps::privacy::{PrivacyCurve, PrivacyPoint};

use std::collections::BTreeMap;

use crate::split::TrainTestSplit;
use cluster::TrainedCluster;
use report::metrics::Evaluator;
use report::times::{StepTimes, Stopwatch};
use training::TrainedModel;

/// The length of the evaluated slates.
pub const SLATE_LEN: usize = 20;
/// The number of slates after which an evaluation reports its progress.
const SLATES_PER_PROGRESS_LINE: usize = 5000;

/// Trains on the training items and evaluates every variant. `say` receives progress messages for the operator.
///
/// # Errors
/// [`EvalError`] for a file that can't be read, a split without test items, or invalid training options.
pub fn run(args: &EvalArgs, mut say: impl FnMut(&str)) -> Result<EvalReport, EvalError> {
    let circles = circles::plan_circles(args)?;
    if !args.is_in_process() && args.domain_count() > args::DOMAINS_DEFAULT.into() {
        return Err(EvalError::TooManyDomains);
    }
    let split = TrainTestSplit::read(args.path.as_ref().ok_or(EvalError::NoTestItems)?)?
        .with_domains(args.domain_count());
    let split = match args.held_out {
        Some(share) => split.with_holdout(share, args.seed),
        None => split,
    };
    let evaluator = Evaluator::new(&split, args.sample_interval());
    if evaluator.users().is_empty() {
        return Err(EvalError::NoTestItems);
    }
    let report = if args.is_in_process() {
        evaluate_in_process(args, &split, &evaluator, &mut say)?
    } else {
        evaluate_cluster(args, &split, &evaluator, &mut say)?
    };
    let circles = circles.iter().map(|circle| circles::name_circle(circle)).collect();
    Ok(EvalReport { circles, ..report })
}

fn evaluate_cluster(
    args: &EvalArgs,
    split: &TrainTestSplit,
    evaluator: &Evaluator<'_>,
    say: &mut impl FnMut(&str),
) -> Result<EvalReport, EvalError> {
    let cluster = TrainedCluster::start_and_train(split, args, say)?;
    let stopwatch = Stopwatch::start();
    let metrics = evaluate_variants(args, split, evaluator, cluster.variants(), say);
    let times = StepTimes { ask: Some(stopwatch.elapsed()), ..cluster.times };
    // The peak memory includes the requests for slates.
    let cost = cluster.cost.with_memory_peak();
    // The cluster is stopped even if a request failed. A runtime that is only dropped waits for the nodes' running
    // tasks.
    cluster.stop();
    Ok(EvalReport::new(args, times, cost, metrics?))
}

fn evaluate_in_process(
    args: &EvalArgs,
    split: &TrainTestSplit,
    evaluator: &Evaluator<'_>,
    say: &mut impl FnMut(&str),
) -> Result<EvalReport, EvalError> {
    let stopwatch = Stopwatch::start();
    let model = TrainedModel::train(&args.training_options(), split, args, say)?;
    let times = StepTimes { learn: stopwatch.elapsed(), load: None, ask: None };
    say(&format!("learned in {:.0} s", times.learn.seconds));
    let metrics = evaluate_variants(args, split, evaluator, model.variants(split), say)?;
    let mut report = EvalReport::new(args, times, model.cost, metrics);
    if args.sweep {
        report.sweep = Some(model.sweep_constraints(split, evaluator)?);
    }
    if !args.epsilon.is_empty() {
        report.privacy = Some(sweeps::privacy::sweep_budgets(&model, split, evaluator, args, say)?);
    }
    Ok(report)
}

/// The metrics of every variant. The metrics by domain and group, and beside other slates, are those of the full
/// variant.
pub(crate) struct EvalMetrics {
    variants: BTreeMap<&'static str, VariantMetrics>,
    domains: BTreeMap<String, DomainMetrics>,
    groups: FairnessReport,
    against: BaselineComparisons,
}

fn evaluate_variants(
    args: &EvalArgs,
    split: &TrainTestSplit,
    evaluator: &Evaluator<'_>,
    sources: Vec<Box<dyn SlateSource + '_>>,
    say: &mut impl FnMut(&str),
) -> Result<EvalMetrics, EvalError> {
    let mut variants = BTreeMap::new();
    let mut domains = BTreeMap::new();
    let mut groups = FairnessReport::default();
    let mut against = BaselineComparisons::default();
    for variant in sources {
        let slates = collect_slates(variant.as_ref(), evaluator, say)?;
        let evaluation = evaluator.evaluate_slates(&slates);
        if variant.name() == in_process::FULL_VARIANT {
            domains = report::metrics_by_domain(split, &evaluation);
            groups = report::fairness::compare_groups(split, &evaluation, args.seed);
            against =
                baseline_comparison::compare_with_baselines(args, split, evaluator, &evaluation)?;
        }
        let metrics = VariantMetrics::new(&evaluation, args.seed)
            .with_slates_by_variant(variant.slates_by_variant());
        variants.insert(variant.name(), metrics);
    }
    Ok(EvalMetrics { variants, domains, groups, against })
}

/// Requests the slates of a variant for all users, and reports the progress.
fn collect_slates(
    variant: &dyn SlateSource,
    evaluator: &Evaluator<'_>,
    say: &mut impl FnMut(&str),
) -> Result<Vec<Vec<u32>>, EvalError> {
    let name = variant.name();
    let count = evaluator.users().len();
    let mut slates = Vec::with_capacity(count);
    for users in evaluator.users().chunks(SLATES_PER_PROGRESS_LINE) {
        slates.extend(variant.make_slates(users, SLATE_LEN)?);
        say(&format!("{name}: {} of {count} slates", slates.len()));
    }
    Ok(slates)
}

/// Runs the evaluation and prints its report.
#[allow(clippy::print_stdout)] // a command prints its result to standard output
pub fn run_and_report(args: &EvalArgs) -> Result<(), EvalError> {
    if let Some(file) = &args.orders {
        let report = judge_orders(file, args, |line| eprintln!("{line}"))?;
        println!("{}", format_report(&report, args));
        return Ok(());
    }
    if let Some(file) = &args.last_items {
        let report = judge_last_items(file, args, |line| eprintln!("{line}"))?;
        println!("{}", format_report(&report, args));
        return Ok(());
    }
    if let Some(file) = &args.replay {
        let report = replay_history(file, args, |line| eprintln!("{line}"))?;
        println!("{}", format_report(&report, args));
        return Ok(());
    }
    let report = run(args, |line| eprintln!("{line}"))?;
    println!("{}", format_report(&report, args));
    match (&args.svg, report.to_svg()) {
        (Some(file), Some(picture)) => std::fs::write(file, picture)
            .map_err(|source| EvalError::Svg { file: file.clone(), source }),
        _ => Ok(()),
    }
}

fn format_report(report: &(impl serde::Serialize + ToString), args: &EvalArgs) -> String {
    if args.json { serde_json::to_string(report).unwrap_or_default() } else { report.to_string() }
}

#[cfg(test)]
mod tests;
