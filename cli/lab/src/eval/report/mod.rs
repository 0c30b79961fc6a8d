//! The report of an evaluation, as a table and as JSON.

pub(super) mod bootstrap;
pub(super) mod fairness;
pub(super) mod metrics;
pub(super) mod plot;
pub(super) mod times;

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

use crate::eval::report::bootstrap::mean_with_interval;
use crate::eval::report::metrics::{SlateEvaluation, UserMetrics, mean};
use crate::eval::report::times::{ElapsedTime, StepTimes};
use crate::eval::sweeps::constraints::ConstraintSweep;
use crate::eval::sweeps::privacy::PrivacyCurve;
use crate::eval::training::TrainingCost;
use crate::eval::{BaselineComparisons, EvalArgs, EvalMetrics, FairnessReport};
use crate::split::TrainTestSplit;

/// The mean metrics of one variant over all evaluated users. The intervals contain the mean of 95 % of resampled sets
/// of users. Coverage and Gini have no interval, since a resampled set shows fewer items.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct VariantMetrics {
    /// The recall: hits / test items.
    #[serde(rename = "recall@20")]
    pub recall: f64,
    #[serde(rename = "recall@20_interval")]
    recall_interval: [f64; 2],
    /// The NDCG with binary gain. The ideal slate has min(20, test items) hits.
    #[serde(rename = "ndcg@20")]
    pub ndcg: f64,
    #[serde(rename = "ndcg@20_interval")]
    ndcg_interval: [f64; 2],
    /// The share of the catalog that is in some slate.
    pub coverage: f64,
    /// The mean distance of two items of a slate, 0 to 1.
    pub intra_list_diversity: f64,
    intra_list_diversity_interval: [f64; 2],
    /// The Gini coefficient of the items' appearances in slates, 0 to 1.
    pub gini: f64,
    /// The novelty in bits.
    pub novelty: f64,
    novelty_interval: [f64; 2],
    /// The popularity relative to the user's history. 0 means that both are equally popular.
    pub popularity_lift: f64,
    popularity_lift_interval: [f64; 2],
    /// The number of evaluated users.
    pub people: usize,
    /// The number of slates by the variant that the decisions name. Only an evaluation with a cluster has it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub answered: BTreeMap<String, usize>,
}

/// The metrics of one domain's users, in the full variant.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct DomainMetrics {
    /// The name that `--circles` knows the domain by.
    pub name: String,
    /// The number of evaluated users.
    pub people: usize,
    /// The number of training pairs of user and item.
    pub train_pairs: usize,
    /// As in [`VariantMetrics`].
    #[serde(rename = "recall@20")]
    pub recall: f64,
    /// As in [`VariantMetrics`].
    #[serde(rename = "ndcg@20")]
    pub ndcg: f64,
}

/// The report of an evaluation.
#[derive(Debug, Clone, Serialize)]
pub struct EvalReport {
    /// The directory of the split.
    pub path: String,
    /// Whether the training data was pooled.
    pub central: bool,
    /// The circles that learned a model each, such as `us+in`.
    pub circles: Vec<String>,
    /// The seconds of training.
    pub learn_seconds: f64,
    /// The processor seconds of training, if the system reports them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub learn_cpu_seconds: Option<f64>,
    /// The time to load the training items into the cluster, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load: Option<ElapsedTime>,
    /// The time to request all slates from the cluster, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ask: Option<ElapsedTime>,
    /// The traffic and memory of the training.
    pub learn: TrainingCost,
    /// The metrics by variant.
    pub variants: BTreeMap<&'static str, VariantMetrics>,
    /// The cost of the packs' minimums, with `--sweep`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sweep: Option<ConstraintSweep>,
    /// The cost of privacy, with `--epsilon`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub privacy: Option<PrivacyCurve>,
    /// The metrics by domain.
    pub domains: BTreeMap<String, DomainMetrics>,
    /// The metrics by country and by age, if the split has these attributes.
    pub groups: FairnessReport,
    /// The comparisons of the full variant with the slates of `--against`.
    #[serde(skip_serializing_if = "no_slates")]
    pub against: BaselineComparisons,
}

fn no_slates(against: &BaselineComparisons) -> bool {
    against.0.is_empty()
}

impl VariantMetrics {
    pub(in crate::eval) fn new(evaluation: &SlateEvaluation, seed: u64) -> Self {
        let of = |value: fn(&UserMetrics) -> f64| {
            let values: Vec<f64> =
                evaluation.user_metrics.iter().map(|(_, metrics)| value(metrics)).collect();
            mean_with_interval(&values, seed)
        };
        let (recall, recall_interval) = of(|f| f.recall);
        let (ndcg, ndcg_interval) = of(|f| f.ndcg);
        let (intra_list_diversity, intra_list_diversity_interval) = of(|f| f.diversity);
        let (novelty, novelty_interval) = of(|f| f.novelty);
        let (popularity_lift, popularity_lift_interval) = of(|f| f.popularity_lift);
        Self {
            recall,
            recall_interval,
            ndcg,
            ndcg_interval,
            coverage: evaluation.coverage,
            intra_list_diversity,
            intra_list_diversity_interval,
            gini: evaluation.gini,
            novelty,
            novelty_interval,
            popularity_lift,
            popularity_lift_interval,
            people: evaluation.user_metrics.len(),
            answered: BTreeMap::new(),
        }
    }

    /// Returns the same metrics with the number of slates by variant.
    pub(in crate::eval) fn with_slates_by_variant(self, answered: BTreeMap<String, usize>) -> Self {
        Self { answered, ..self }
    }
}

/// Returns the metrics of each domain's users.
pub(in crate::eval) fn metrics_by_domain(
    split: &TrainTestSplit,
    evaluation: &SlateEvaluation,
) -> BTreeMap<String, DomainMetrics> {
    let mut by_domain = BTreeMap::new();
    for domain in 0..split.domain_count() {
        let evaluated =
            evaluation.user_metrics.iter().filter(|(user, _)| split.home_domain(*user) == domain);
        let residents = split.users().filter(|&user| split.home_domain(user) == domain);
        let metrics = DomainMetrics {
            name: crate::eval::circles::name_domain(domain),
            people: evaluated.clone().count(),
            train_pairs: residents.map(|user| split.train_items(user).len()).sum(),
            recall: mean(evaluated.clone().map(|(_, metrics)| metrics.recall)),
            ndcg: mean(evaluated.map(|(_, metrics)| metrics.ndcg)),
        };
        by_domain.insert(format!("domain-{domain}"), metrics);
    }
    by_domain
}

impl EvalReport {
    pub(in crate::eval) fn new(
        args: &EvalArgs,
        times: StepTimes,
        learn: TrainingCost,
        metrics: EvalMetrics,
    ) -> Self {
        let path = args.path.iter().map(|path| path.display().to_string()).collect();
        let central = args.central;
        let sweep = None;
        let privacy = None;
        let EvalMetrics { variants, domains, groups, against } = metrics;
        Self {
            path,
            central,
            circles: Vec::new(),
            learn_seconds: times.learn.seconds,
            learn_cpu_seconds: times.learn.cpu_seconds,
            load: times.load,
            ask: times.ask,
            learn,
            variants,
            sweep,
            privacy,
            domains,
            groups,
            against,
        }
    }
}

impl EvalReport {
    /// Returns the requested curves as SVG, or `None` if there are none.
    pub fn to_svg(&self) -> Option<String> {
        let constraints = self.sweep.as_ref();
        let constraints = constraints
            .map(|sweep| plot::curves_to_svg("the setting", ["0", "1"], &sweep.loss_curves()));
        let privacy = self.privacy.as_ref();
        constraints.or_else(|| {
            privacy.map(|p| plot::curves_to_svg("epsilon", ["0.1", "1000"], &p.loss_curves()))
        })
    }
}

impl fmt::Display for EvalReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let how = if self.central {
            "pooled".to_owned()
        } else {
            format!("by {}", self.circles.join(" and by "))
        };
        let learn =
            ElapsedTime { seconds: self.learn_seconds, cpu_seconds: self.learn_cpu_seconds };
        writeln!(f, "{}, learned {how} in {learn}", self.path)?;
        if let (Some(load), Some(ask)) = (self.load, self.ask) {
            writeln!(f, "with a cluster: loaded in {load}, slates requested in {ask}")?;
        }
        writeln!(f, "{}", self.learn)?;
        writeln!(
            f,
            "\n{:14}{:>25}{:>25}{:>10}{:>10}{:>8}{:>9}{:>8}",
            "variant", "recall@20", "ndcg@20", "coverage", "diversity", "gini", "novelty", "lift"
        )?;
        for (name, v) in &self.variants {
            let wide = |mean: f64, [low, high]: [f64; 2]| format!("{mean:.4} ({low:.4}-{high:.4})");
            write!(f, "{name:14}{:>25}", wide(v.recall, v.recall_interval))?;
            write!(f, "{:>25}", wide(v.ndcg, v.ndcg_interval))?;
            write!(f, "{:>10.3}{:>10.3}", v.coverage, v.intra_list_diversity)?;
            writeln!(f, "{:>8.3}{:>9.2}{:>8.2}", v.gini, v.novelty, v.popularity_lift)?;
        }
        for (name, v) in self.variants.iter().filter(|(_, v)| !v.answered.is_empty()) {
            let of = |(variant, slates): (&String, &usize)| format!("{slates} of {variant}");
            let answered: Vec<String> = v.answered.iter().map(of).collect();
            writeln!(f, "{name}: slates {}", answered.join(", "))?;
        }
        writeln!(
            f,
            "\n{:14}{:>10}{:>14}{:>11}{:>9}",
            "domain", "people", "train pairs", "recall@20", "ndcg@20"
        )?;
        for d in self.domains.values() {
            writeln!(
                f,
                "{:14}{:>10}{:>14}{:>11.4}{:>9.4}",
                d.name, d.people, d.train_pairs, d.recall, d.ndcg
            )?;
        }
        self.groups.fmt(f)?;
        self.against.fmt(f)?;
        self.sweep.iter().try_for_each(|sweep| sweep.fmt(f))?;
        self.privacy.iter().try_for_each(|privacy| privacy.fmt(f))
    }
}
