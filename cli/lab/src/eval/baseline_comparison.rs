//! Compares a variant with the slates of other recommenders for the same users. It shows whether the difference is
//! more than chance.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

use super::{EvalArgs, EvalError, SLATE_LEN};
use crate::eval::report::bootstrap::mean_with_interval;
use crate::eval::report::metrics::{Evaluator, SlateEvaluation, UserMetrics, mean};
use crate::split::TrainTestSplit;

/// The mean difference over the same users.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct MeanDifference {
    /// This variant's mean minus that of the other slates.
    pub mean: f64,
    /// The 95 % interval of the difference, by paired bootstrap. If it contains 0, neither is clearly better.
    pub interval: [f64; 2],
}

/// A comparison of a variant with other slates, user by user.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct PairedComparison {
    /// The mean recall of the other slates.
    #[serde(rename = "recall@20")]
    pub recall: f64,
    /// The mean NDCG of the other slates.
    #[serde(rename = "ndcg@20")]
    pub ndcg: f64,
    /// The difference in recall.
    #[serde(rename = "recall@20_difference")]
    pub recall_difference: MeanDifference,
    /// The difference in NDCG.
    #[serde(rename = "ndcg@20_difference")]
    pub ndcg_difference: MeanDifference,
}

/// The comparisons, by the file of the other slates.
#[derive(Debug, Clone, PartialEq, Default, Serialize)]
pub struct BaselineComparisons(pub BTreeMap<String, PairedComparison>);

/// Evaluates each file of slates for the same users, and compares it with `ours`.
pub(super) fn compare_with_baselines(
    args: &EvalArgs,
    split: &TrainTestSplit,
    evaluator: &Evaluator<'_>,
    ours: &SlateEvaluation,
) -> Result<BaselineComparisons, EvalError> {
    let compare = |file: &std::path::PathBuf| {
        let slates = split.read_slates(file, SLATE_LEN)?;
        let of = |user: &usize| slates.get(*user).cloned().unwrap_or_default();
        let theirs =
            evaluator.evaluate_slates(&evaluator.users().iter().map(of).collect::<Vec<_>>());
        Ok((file.display().to_string(), compare_pairwise(ours, &theirs, args.seed)))
    };
    Ok(BaselineComparisons(args.against.iter().map(compare).collect::<Result<_, EvalError>>()?))
}

fn compare_pairwise(
    ours: &SlateEvaluation,
    theirs: &SlateEvaluation,
    seed: u64,
) -> PairedComparison {
    let difference = |value: fn(&UserMetrics) -> f64| {
        let pairs = ours.user_metrics.iter().zip(&theirs.user_metrics);
        let each: Vec<f64> =
            pairs.map(|((_, ours), (_, theirs))| value(ours) - value(theirs)).collect();
        let (mean, interval) = mean_with_interval(&each, seed);
        MeanDifference { mean, interval }
    };
    let their_mean =
        |value: fn(&UserMetrics) -> f64| mean(theirs.user_metrics.iter().map(|(_, f)| value(f)));
    PairedComparison {
        recall: their_mean(|f| f.recall),
        ndcg: their_mean(|f| f.ndcg),
        recall_difference: difference(|f| f.recall),
        ndcg_difference: difference(|f| f.ndcg),
    }
}

impl fmt::Display for BaselineComparisons {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return Ok(());
        }
        writeln!(
            f,
            "\n{:>10}{:>32}{:>9}{:>32}  slates of",
            "recall@20", "difference", "ndcg@20", "difference"
        )?;
        for (file, paired) in &self.0 {
            let wide = |d: &MeanDifference| {
                let [low, high] = d.interval;
                format!("{:+.4} ({low:+.4} to {high:+.4})", d.mean)
            };
            write!(f, "{:>10.4}{:>32}", paired.recall, wide(&paired.recall_difference))?;
            writeln!(f, "{:>9.4}{:>32}  {file}", paired.ndcg, wide(&paired.ndcg_difference))?;
        }
        Ok(())
    }
}
