//! Compares how well groups of users are served, by country and by age. Only a split with these attributes has
//! groups.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

use crate::eval::report::bootstrap::mean_with_interval;
use crate::eval::report::metrics::{SlateEvaluation, mean};
use crate::split::TrainTestSplit;

/// The smallest group that is shown on its own. Smaller groups are merged.
const GROUP_USERS_MIN: usize = 20;
const OTHER_GROUPS: &str = "others";
/// The age bands, each with its highest age in years.
const AGE_BANDS: [(u8, &str); 5] =
    [(24, "18-24"), (34, "25-34"), (49, "35-49"), (64, "50-64"), (u8::MAX, "65+")];

/// The metrics of one group of users, in the full variant.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct GroupMetrics {
    /// The number of evaluated users.
    pub people: usize,
    #[serde(rename = "recall@20")]
    recall: f64,
    /// The mean NDCG of the group.
    #[serde(rename = "ndcg@20")]
    pub ndcg: f64,
    /// The 95 % interval of the mean, from resampled users.
    #[serde(rename = "ndcg@20_interval")]
    ndcg_interval: [f64; 2],
    /// `ndcg / ndcg of all - 1`. Below 0 the group is served worse.
    pub gap: f64,
}

/// The groups, by the attribute that forms them.
#[derive(Debug, Clone, PartialEq, Default, Serialize)]
pub struct FairnessReport(pub BTreeMap<&'static str, BTreeMap<String, GroupMetrics>>);

/// Returns the metrics of each group. The report is empty if the split has neither countries nor ages.
pub(in crate::eval) fn compare_groups(
    split: &TrainTestSplit,
    evaluation: &SlateEvaluation,
    seed: u64,
) -> FairnessReport {
    let by_country = group_metrics(evaluation, seed, &|user| split.country(user));
    let by_age = group_metrics(evaluation, seed, &|user| split.age(user).map(age_to_band));
    let found = [("country", by_country), ("age", by_age)];
    FairnessReport(found.into_iter().filter(|(_, groups)| !groups.is_empty()).collect())
}

fn age_to_band(age: u8) -> &'static str {
    AGE_BANDS.iter().find(|(end, _)| age <= *end).map_or(OTHER_GROUPS, |(_, name)| name)
}

fn group_metrics<'a>(
    evaluation: &SlateEvaluation,
    seed: u64,
    group_of: &dyn Fn(usize) -> Option<&'a str>,
) -> BTreeMap<String, GroupMetrics> {
    let mut members: BTreeMap<String, Vec<(f64, f64)>> = BTreeMap::new();
    for (user, metrics) in &evaluation.user_metrics {
        if let Some(group) = group_of(*user) {
            members.entry(group.to_owned()).or_default().push((metrics.recall, metrics.ndcg));
        }
    }
    let (large, small): (BTreeMap<_, _>, BTreeMap<_, _>) =
        members.into_iter().partition(|(_, users)| users.len() >= GROUP_USERS_MIN);
    let rest: Vec<(f64, f64)> = small.into_values().flatten().collect();
    let rest = (rest.len() >= GROUP_USERS_MIN).then(|| (OTHER_GROUPS.to_owned(), rest));
    let all = mean(evaluation.user_metrics.iter().map(|(_, metrics)| metrics.ndcg));
    let metrics = |users: Vec<(f64, f64)>| {
        let values: Vec<f64> = users.iter().map(|(_, ndcg)| *ndcg).collect();
        let (ndcg, ndcg_interval) = mean_with_interval(&values, seed);
        GroupMetrics {
            people: users.len(),
            recall: mean(users.iter().map(|(recall, _)| *recall)),
            ndcg,
            ndcg_interval,
            gap: if all > 0.0 { ndcg / all - 1.0 } else { 0.0 },
        }
    };
    large.into_iter().chain(rest).map(|(group, users)| (group, metrics(users))).collect()
}

impl fmt::Display for FairnessReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (by, groups) in &self.0 {
            writeln!(
                f,
                "\n{by:14}{:>10}{:>11}{:>25}{:>9}",
                "people", "recall@20", "ndcg@20", "gap"
            )?;
            for (name, g) in groups {
                let [low, high] = g.ndcg_interval;
                let ndcg = format!("{:.4} ({low:.4}-{high:.4})", g.ndcg);
                write!(f, "{name:14}{:>10}{:>11.4}{ndcg:>25}", g.people, g.recall)?;
                writeln!(f, "{:>8.1}%", 100.0 * g.gap)?;
            }
        }
        Ok(())
    }
}
