//! Measures what each of the operator's objectives costs.

use std::fmt;
use std::num::NonZeroU64;

use bailiwick_core::policy::Ratio;
use bailiwick_core::ranking::{
    CategoryDistribution, ItemIndex, ObjectiveContext, SlateConstraints, SlateObjectives,
    calibration_divergence, compose_slate,
};
use serde::Serialize;

use crate::eval::report::metrics::mean;
use crate::eval::slates::map_parallel;
use crate::eval::sweeps::constraints::SweepContext;
use crate::eval::synthetic_catalog::{LOCAL_ORIGIN, SYNTHETIC_NOTE};
use crate::eval::{EvalError, SLATE_LEN};

const WEIGHT_SETTINGS: [f64; 7] = [0.0, 0.1, 0.2, 0.3, 0.5, 0.7, 0.9];
/// The largest shares of one creator, from no limit to one item in twenty.
const CREATOR_SHARE_SETTINGS: [f64; 6] = [1.0, 0.5, 0.3, 0.2, 0.1, 0.05];

/// The metrics of the slates at one setting of one objective.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ObjectivePoint {
    /// The weight, or for creators the largest share of one.
    pub setting: f64,
    #[serde(rename = "recall@20")]
    pub(in crate::eval) recall: f64,
    #[serde(rename = "ndcg@20")]
    pub(in crate::eval) ndcg: f64,
    /// The share of the NDCG that is lost, compared with slates without objectives.
    pub ndcg_loss: f64,
    /// The mean that the slates reached. Calibration has the divergence from the history's categories in nats.
    /// Freshness has the age relative to the oldest item. Creators have the share of the most frequent one.
    /// Nearness has the share of local items. Small creators have the number of a creator's items.
    pub reached: f64,
}

/// The curves of all objectives.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ObjectiveCurves {
    /// A note about generated attributes, which replace those that a split lacks.
    pub stand_ins: &'static str,
    /// By the weight of calibration alone.
    pub calibration: Vec<ObjectivePoint>,
    /// By the weight of freshness alone.
    pub freshness: Vec<ObjectivePoint>,
    /// By the largest share of one creator alone.
    pub creators: Vec<ObjectivePoint>,
    /// By the weight of nearness alone.
    pub nearness: Vec<ObjectivePoint>,
    /// By the weight of small creators alone.
    pub small_creators: Vec<ObjectivePoint>,
}

/// The measure of how well a slate meets an objective, for a user with this category distribution.
type ObjectiveMeasure = fn(&SweepContext<'_>, &CategoryDistribution, &[ItemIndex]) -> f64;

fn weigh_objectives(calibration: f64, freshness: f64) -> SlateObjectives {
    let weights = Ratio::new(calibration).zip(Ratio::new(freshness));
    weights.and_then(|(c, f)| SlateObjectives::from_weights(c, f)).unwrap_or_default()
}

fn weigh_fairness(nearness: f64, small_creators: f64) -> SlateObjectives {
    let weights = Ratio::new(nearness).zip(Ratio::new(small_creators));
    weights.and_then(|(n, s)| SlateObjectives::default().with_fairness(n, s)).unwrap_or_default()
}

fn limit_creators(share: f64) -> SlateObjectives {
    SlateObjectives::default().with_creator_share_max(Ratio::new(share).unwrap_or(Ratio::ONE))
}

impl SweepContext<'_> {
    /// Returns the curves. The packs' minimums don't apply.
    pub(in crate::eval) fn sweep_objectives(&self) -> Result<ObjectiveCurves, EvalError> {
        Ok(ObjectiveCurves {
            stand_ins: SYNTHETIC_NOTE,
            calibration: self.sweep_one_objective(
                &WEIGHT_SETTINGS,
                |weight| weigh_objectives(weight, 0.0),
                |context, distribution, rows| {
                    calibration_divergence(&context.catalog, distribution, rows)
                },
            )?,
            freshness: self.sweep_one_objective(
                &WEIGHT_SETTINGS,
                |weight| weigh_objectives(0.0, weight),
                |context, _, rows| context.catalog.mean_item_age(rows),
            )?,
            creators: self.sweep_one_objective(
                &CREATOR_SHARE_SETTINGS,
                limit_creators,
                |context, _, rows| context.catalog.creator_share(rows),
            )?,
            nearness: self.sweep_one_objective(
                &WEIGHT_SETTINGS,
                |weight| weigh_fairness(weight, 0.0),
                |context, _, rows| context.catalog.local_share(rows),
            )?,
            small_creators: self.sweep_one_objective(
                &WEIGHT_SETTINGS,
                |weight| weigh_fairness(0.0, weight),
                |context, _, rows| context.catalog.mean_creator_size(rows),
            )?,
        })
    }

    fn sweep_one_objective(
        &self,
        settings: &[f64],
        objectives: impl Fn(f64) -> SlateObjectives,
        reached: ObjectiveMeasure,
    ) -> Result<Vec<ObjectivePoint>, EvalError> {
        let mut points: Vec<ObjectivePoint> = Vec::with_capacity(settings.len());
        for setting in settings {
            let mut point = self.evaluate_objective(*setting, objectives(*setting), reached)?;
            let first_ndcg = points.first().map_or(point.ndcg, |first| first.ndcg);
            point.ndcg_loss = if first_ndcg > 0.0 { 1.0 - point.ndcg / first_ndcg } else { 0.0 };
            points.push(point);
        }
        Ok(points)
    }

    /// Evaluates the slates at one setting. The caller fills in the loss, because it knows the other settings.
    fn evaluate_objective(
        &self,
        setting: f64,
        objectives: SlateObjectives,
        reached: ObjectiveMeasure,
    ) -> Result<ObjectivePoint, EvalError> {
        // An item that is older by a quarter of the catalog counts as half as fresh.
        let half_life =
            NonZeroU64::new(u64::try_from(self.catalog.reference_time().0 / 4).unwrap_or(1));
        let objectives = objectives.with_half_life_ms(half_life.unwrap_or(NonZeroU64::MIN));
        let users: Vec<(&Vec<(ItemIndex, f32)>, &CategoryDistribution)> =
            self.candidates.iter().zip(&self.category_distributions).collect();
        let of = |(ranked, distribution): &(&Vec<(ItemIndex, f32)>, &CategoryDistribution)| {
            let context = ObjectiveContext {
                objectives,
                target_distribution: (*distribution).clone(),
                now: self.catalog.reference_time(),
                location: LOCAL_ORIGIN.parse().ok(),
                creator_debts: None,
            };
            let slate = compose_slate(
                &self.catalog,
                ranked,
                SLATE_LEN,
                &SlateConstraints::default(),
                &context,
            );
            let rows: Vec<ItemIndex> = slate.items.iter().map(|(row, _)| *row).collect();
            let reached = reached(self, distribution, &rows);
            (rows, reached)
        };
        let composed = map_parallel(&users, self.threads, of)?;
        let (slates, reached): (Vec<Vec<ItemIndex>>, Vec<f64>) = composed.into_iter().unzip();
        let evaluation = self.evaluator.evaluate_slates(&slates);
        Ok(ObjectivePoint {
            setting,
            recall: mean(evaluation.user_metrics.iter().map(|(_, metrics)| metrics.recall)),
            ndcg: mean(evaluation.user_metrics.iter().map(|(_, metrics)| metrics.ndcg)),
            ndcg_loss: 0.0,
            reached: mean(reached.into_iter()),
        })
    }
}

impl fmt::Display for ObjectiveCurves {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "\nobjectives; {}", self.stand_ins)?;
        writeln!(
            f,
            "{:>20}{:>10}{:>11}{:>9}{:>8}{:>10}",
            "", "setting", "recall@20", "ndcg@20", "loss", "reached"
        )?;
        for (name, points) in [
            ("calibration, nats", &self.calibration),
            ("freshness, age", &self.freshness),
            ("creator's share", &self.creators),
            ("nearness, local", &self.nearness),
            ("creator's items", &self.small_creators),
        ] {
            for p in points {
                write!(f, "{name:>20}{:>10.2}{:>11.4}{:>9.4}", p.setting, p.recall, p.ndcg)?;
                writeln!(f, "{:>7.1}%{:>10.3}", 100.0 * p.ndcg_loss, p.reached)?;
            }
        }
        Ok(())
    }
}
