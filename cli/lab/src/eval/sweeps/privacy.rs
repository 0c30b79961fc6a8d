//! Measures what privacy costs: the loss of quality at each privacy budget.

use std::fmt;

use bailiwick_learning::{PrivacyBudget, TrainingOptions};
use serde::Serialize;

use crate::eval::report::metrics::{Evaluator, SlateEvaluation, mean};
use crate::eval::report::plot::PlotCurve;
use crate::eval::slates::SlateSource;
use crate::eval::training::TrainedModel;
use crate::eval::{EvalArgs, EvalError, SLATE_LEN};
use crate::split::TrainTestSplit;

/// The chance that a run reveals more than its epsilon says. It is less than 1 / the number of users of any split.
const DELTA: f64 = 1e-6;

/// The metrics of the slates after a run with one budget.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct PrivacyPoint {
    /// The epsilon of the run, for a user with all their items, by the accounting of `bailiwick_learning`.
    pub epsilon: f64,
    /// The delta of the same accounting.
    pub delta: f64,
    /// The standard deviation of the noise in every value of a round's sum.
    pub deviation: f64,
    #[serde(rename = "recall@20")]
    recall: f64,
    #[serde(rename = "ndcg@20")]
    ndcg: f64,
    /// The NDCG of the trained vectors alone. The item neighbors stay in their domain and need no noise.
    #[serde(rename = "vectors_ndcg@20")]
    vectors_ndcg: f64,
    /// The share of the NDCG that is lost, compared with a run without noise.
    pub ndcg_loss: f64,
    vectors_ndcg_loss: f64,
    /// The number of items whose vectors stand out from the noise.
    pub items_known: usize,
}

/// The metrics at each budget.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct PrivacyCurve(pub Vec<PrivacyPoint>);

/// The recall and NDCG of the served variant, and the NDCG of the vectors alone.
struct ModelQuality {
    recall: f64,
    ndcg: f64,
    vectors_ndcg: f64,
}

fn measure_quality(
    model: &TrainedModel,
    split: &TrainTestSplit,
    evaluator: &Evaluator<'_>,
) -> Result<ModelQuality, EvalError> {
    let [all, vectors] = model.full_and_vector_variants(split);
    let evaluate = |slates: &dyn SlateSource| -> Result<SlateEvaluation, EvalError> {
        Ok(evaluator.evaluate_slates(&slates.make_slates(evaluator.users(), SLATE_LEN)?))
    };
    let all = evaluate(&*all)?;
    let vectors = evaluate(&*vectors)?;
    Ok(ModelQuality {
        recall: mean(all.user_metrics.iter().map(|(_, metrics)| metrics.recall)),
        ndcg: mean(all.user_metrics.iter().map(|(_, metrics)| metrics.ndcg)),
        vectors_ndcg: mean(vectors.user_metrics.iter().map(|(_, metrics)| metrics.ndcg)),
    })
}

/// Trains again with each budget, and compares the results with those of a model without noise.
pub(in crate::eval) fn sweep_budgets(
    noiseless: &TrainedModel,
    split: &TrainTestSplit,
    evaluator: &Evaluator<'_>,
    args: &EvalArgs,
    say: &mut impl FnMut(&str),
) -> Result<PrivacyCurve, EvalError> {
    let noiseless_quality = measure_quality(noiseless, split, evaluator)?;
    let mut points = Vec::new();
    for &epsilon in &args.epsilon {
        let budget = PrivacyBudget::new(epsilon, DELTA)?;
        let options = args.training_options().with_budget(budget);
        say(&format!("epsilon {epsilon}"));
        let model = TrainedModel::train(&options, split, args, say)?;
        points.push(build_point(
            budget,
            &options,
            &model,
            &noiseless_quality,
            &measure_quality(&model, split, evaluator)?,
        ));
    }
    Ok(PrivacyCurve(points))
}

fn build_point(
    budget: PrivacyBudget,
    options: &TrainingOptions,
    model: &TrainedModel,
    baseline: &ModelQuality,
    quality: &ModelQuality,
) -> PrivacyPoint {
    let loss = |without: f64, with: f64| if without > 0.0 { 1.0 - with / without } else { 0.0 };
    PrivacyPoint {
        epsilon: budget.epsilon(),
        delta: budget.delta(),
        deviation: options.noise_deviation(|whole| whole),
        recall: quality.recall,
        ndcg: quality.ndcg,
        vectors_ndcg: quality.vectors_ndcg,
        ndcg_loss: loss(baseline.ndcg, quality.ndcg),
        vectors_ndcg_loss: loss(baseline.vectors_ndcg, quality.vectors_ndcg),
        items_known: model.count_known_items(),
    }
}

impl PrivacyCurve {
    /// Returns curves of the loss over the logarithm of epsilon, from 0.1 to 1,000.
    pub(in crate::eval) fn loss_curves(&self) -> Vec<PlotCurve> {
        let of = |name, color, loss: fn(&PrivacyPoint) -> f64| PlotCurve {
            name,
            color,
            points: self.0.iter().map(|p| (epsilon_to_position(p.epsilon), loss(p))).collect(),
        };
        vec![
            of("all that is served", "#1b6ca8", |point| point.ndcg_loss),
            of("learned vectors alone", "#c2571a", |point| point.vectors_ndcg_loss),
        ]
    }
}

fn epsilon_to_position(epsilon: f64) -> f64 {
    ((epsilon.log10() + 1.0) / 4.0).clamp(0.0, 1.0)
}

impl fmt::Display for PrivacyCurve {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "\nprivacy for all items of a user, delta {DELTA:e}, one run")?;
        writeln!(
            f,
            "{:>10}{:>12}{:>11}{:>9}{:>8}{:>17}{:>8}{:>13}",
            "epsilon",
            "deviation",
            "recall@20",
            "ndcg@20",
            "loss",
            "vectors' ndcg@20",
            "loss",
            "items known"
        )?;
        for p in &self.0 {
            write!(f, "{:>10}{:>12.2}{:>11.4}{:>9.4}", p.epsilon, p.deviation, p.recall, p.ndcg)?;
            write!(f, "{:>7.1}%{:>17.4}", 100.0 * p.ndcg_loss, p.vectors_ndcg)?;
            writeln!(f, "{:>7.1}%{:>13}", 100.0 * p.vectors_ndcg_loss, p.items_known)?;
        }
        Ok(())
    }
}
