//! Measures what the packs' minimums and the operator's objectives cost. Each setting has a trade-off curve, over
//! slates that are composed as in a cluster.

use std::fmt;

use bailiwick_core::policy::{OriginQuotas, Ratio};
use bailiwick_core::ranking::{
    CategoryDistribution, ItemIndex, ObjectiveContext, SlateConstraints, compose_slate,
    intra_list_diversity,
};
use bailiwick_learning::EmbeddingModel;
use serde::Serialize;

use crate::eval::report::metrics::{Evaluator, mean};
use crate::eval::report::plot::PlotCurve;
use crate::eval::slates::{map_parallel, select_top_items};
use crate::eval::sweeps::objectives::{ObjectiveCurves, ObjectivePoint};
use crate::eval::synthetic_catalog::{LOCAL_ITEM_STRIDE, LOCAL_ORIGIN, SyntheticCatalog, is_local};
use crate::eval::{EvalError, SLATE_LEN};
use crate::split::TrainTestSplit;

const DIVERSITY_SETTINGS: [f64; 9] = [0.0, 0.05, 0.1, 0.15, 0.2, 0.25, 0.3, 0.35, 0.4];
const LOCAL_SHARE_SETTINGS: [f64; 6] = [0.0, 0.1, 0.2, 0.3, 0.4, 0.5];
/// The minimums of the default packs in the European Union: diversity and local share.
const EU_SETTINGS: (f64, f64) = (0.2, 0.3);
/// The candidates for a slate, besides the local items that a local share may need.
const CANDIDATES_PER_SLATE: usize = 100;

/// The metrics of the slates at one setting of the minimums.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ConstraintPoint {
    /// The minimum of intra-list diversity.
    pub diversity: f64,
    /// The minimum share of local items.
    pub local: f64,
    #[serde(rename = "recall@20")]
    pub(in crate::eval) recall: f64,
    #[serde(rename = "ndcg@20")]
    pub(in crate::eval) ndcg: f64,
    /// The share of the NDCG that is lost, compared with slates without minimums.
    pub ndcg_loss: f64,
    /// The mean diversity of the slates.
    pub(in crate::eval) diversity_reached: f64,
    pub(in crate::eval) local_reached: f64,
    /// The share of the slates that report an unmet minimum.
    pub unmet: f64,
}

/// The curves of all settings.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ConstraintSweep {
    /// By the minimum of diversity alone.
    pub diversity: Vec<ConstraintPoint>,
    /// By the minimum local share alone.
    pub local: Vec<ConstraintPoint>,
    /// With both minimums of the default packs.
    pub both: ConstraintPoint,
    /// By the operator's objectives.
    pub objectives: ObjectiveCurves,
}

/// Each user's candidates, best first, with the catalog and the evaluator of their slates.
pub(in crate::eval) struct SweepContext<'a> {
    pub(in crate::eval) evaluator: &'a Evaluator<'a>,
    pub(in crate::eval) catalog: SyntheticCatalog<'a>,
    pub(in crate::eval) candidates: Vec<Vec<(ItemIndex, f32)>>,
    /// The category distribution of each user's history.
    pub(in crate::eval) category_distributions: Vec<CategoryDistribution>,
    pub(in crate::eval) threads: usize,
}

impl<'a> SweepContext<'a> {
    pub(in crate::eval) fn new(
        split: &TrainTestSplit,
        evaluator: &'a Evaluator<'a>,
        model: &'a EmbeddingModel,
        threads: usize,
        scores: impl Fn(usize) -> Vec<f32> + Sync,
    ) -> Result<Self, EvalError> {
        let of = |&user: &usize| select_candidates(&scores(user), split.train_items(user));
        let candidates = map_parallel(evaluator.users(), threads, of)?;
        let catalog = SyntheticCatalog::from_model(model, split.item_count());
        let distribution = |user: &usize| catalog.category_distribution(split.train_items(*user));
        let category_distributions = evaluator.users().iter().map(distribution).collect();
        Ok(Self { evaluator, catalog, candidates, category_distributions, threads })
    }

    pub(in crate::eval) fn sweep_constraints(&self) -> Result<ConstraintSweep, EvalError> {
        let unconstrained = self.evaluate_constraints(0.0, 0.0, 0.0)?;
        let at = |diversity, local| self.evaluate_constraints(diversity, local, unconstrained.ndcg);
        Ok(ConstraintSweep {
            diversity: DIVERSITY_SETTINGS
                .iter()
                .map(|minimum| at(*minimum, 0.0))
                .collect::<Result<_, _>>()?,
            local: LOCAL_SHARE_SETTINGS
                .iter()
                .map(|share| at(0.0, *share))
                .collect::<Result<_, _>>()?,
            both: at(EU_SETTINGS.0, EU_SETTINGS.1)?,
            objectives: self.sweep_objectives()?,
        })
    }

    fn evaluate_constraints(
        &self,
        diversity: f64,
        local: f64,
        unconstrained_ndcg: f64,
    ) -> Result<ConstraintPoint, EvalError> {
        let share = if local > 0.0 { Ratio::new(local) } else { None };
        let share = share.map(|share| (LOCAL_ORIGIN.into(), share));
        let constraints = SlateConstraints {
            diversity: diversity as f32,
            origin_quotas: OriginQuotas(share.into_iter().collect()),
        };
        let of = |ranked: &Vec<(ItemIndex, f32)>| {
            compose_slate(
                &self.catalog,
                ranked,
                SLATE_LEN,
                &constraints,
                &ObjectiveContext::default(),
            )
        };
        let composed = map_parallel(&self.candidates, self.threads, of)?;
        let rows = |items: &[(ItemIndex, f32)]| {
            items.iter().map(|(row, _)| *row).collect::<Vec<ItemIndex>>()
        };
        let slates: Vec<Vec<ItemIndex>> = composed.iter().map(|slate| rows(&slate.items)).collect();
        let evaluation = self.evaluator.evaluate_slates(&slates);
        let ndcg = mean(evaluation.user_metrics.iter().map(|(_, metrics)| metrics.ndcg));
        let unmet =
            composed.iter().map(|slate| f64::from(u8::from(!slate.unmet_constraints.is_empty())));
        Ok(ConstraintPoint {
            diversity,
            local,
            recall: mean(evaluation.user_metrics.iter().map(|(_, metrics)| metrics.recall)),
            ndcg,
            ndcg_loss: if unconstrained_ndcg > 0.0 { 1.0 - ndcg / unconstrained_ndcg } else { 0.0 },
            diversity_reached: mean(
                slates.iter().map(|s| intra_list_diversity(&self.catalog, s).into()),
            ),
            local_reached: mean(slates.iter().map(|slate| self.catalog.local_share(slate))),
            unmet: mean(unmet),
        })
    }
}

/// Returns the best items, and as many of the best local items as a local share may need.
#[expect(clippy::indexing_slicing, reason = "the rows are selected from these scores")]
fn select_candidates(scores: &[f32], without: &[u32]) -> Vec<(ItemIndex, f32)> {
    let mut local = scores.to_vec();
    for (_, score) in local.iter_mut().enumerate().filter(|(item, _)| !is_local(*item)) {
        *score = f32::NEG_INFINITY;
    }
    let mut rows =
        select_top_items(scores.to_vec(), without, f32::NEG_INFINITY, CANDIDATES_PER_SLATE);
    rows.extend(select_top_items(local, without, f32::NEG_INFINITY, SLATE_LEN));
    rows.sort_unstable();
    rows.dedup();
    let mut found: Vec<(ItemIndex, f32)> =
        rows.into_iter().map(|row| (row, scores[row as usize])).collect();
    found.sort_by(|a, b| b.1.total_cmp(&a.1).then(a.0.cmp(&b.0)));
    found
}

impl ConstraintSweep {
    /// Returns a curve of lost NDCG for each setting. All curves go from 0, where a setting has no effect, to 1.
    pub(in crate::eval) fn loss_curves(&self) -> Vec<PlotCurve> {
        let Self { diversity, local, objectives, .. } = self;
        let constraint =
            |name, color, points: &[ConstraintPoint], setting: fn(&ConstraintPoint) -> f64| {
                PlotCurve {
                    name,
                    color,
                    points: points.iter().map(|point| (setting(point), point.ndcg_loss)).collect(),
                }
            };
        let objective =
            |name, color, points: &[ObjectivePoint], setting: fn(f64) -> f64| PlotCurve {
                name,
                color,
                points: points.iter().map(|p| (setting(p.setting), p.ndcg_loss)).collect(),
            };
        vec![
            constraint("intra-list diversity", "#1b6ca8", diversity, |point| point.diversity),
            constraint("local share", "#c2571a", local, |point| point.local),
            objective("weight of calibration", "#3a7d34", &objectives.calibration, |weight| weight),
            objective("weight of freshness", "#7a4fa3", &objectives.freshness, |weight| weight),
            objective("1 - a creator's share", "#5b5b5b", &objectives.creators, |max| 1.0 - max),
            objective("weight of nearness", "#0f8b8d", &objectives.nearness, |weight| weight),
            objective(
                "weight of small creators",
                "#b0306b",
                &objectives.small_creators,
                |weight| weight,
            ),
        ]
    }
}

impl fmt::Display for ConstraintSweep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "\nminimums of the packs; one item in {LOCAL_ITEM_STRIDE} counts as local")?;
        writeln!(
            f,
            "{:>10}{:>10}{:>11}{:>9}{:>8}{:>19}{:>15}{:>8}",
            "diversity",
            "local",
            "recall@20",
            "ndcg@20",
            "loss",
            "diversity reached",
            "local reached",
            "unmet"
        )?;
        for p in self.diversity.iter().chain(&self.local).chain([&self.both]) {
            write!(f, "{:>10.2}{:>10.2}{:>11.4}{:>9.4}", p.diversity, p.local, p.recall, p.ndcg)?;
            write!(f, "{:>7.1}%{:>19.3}", 100.0 * p.ndcg_loss, p.diversity_reached)?;
            writeln!(f, "{:>15.3}{:>7.1}%", p.local_reached, 100.0 * p.unmet)?;
        }
        self.objectives.fmt(f)
    }
}
