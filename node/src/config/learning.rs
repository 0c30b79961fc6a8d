//! Reads the table `[learning]`.

use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;

use super::ErrorCollector;
use crate::learning::{LearningSettings, RetrainingSchedule};

/// The settings for learning, as written.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RawLearning {
    /// The hours between the starts of two runs. The first starts once there is enough to learn from. With 0 and
    /// without `moved`, only `bailiwick learn` starts one.
    #[schemars(extend("default" = 24))]
    pub every_hours: Option<u32>,
    /// The change in the number of items that starts a run, as a share of the catalog at the last run.
    #[schemars(example = 0.1)]
    pub moved: Option<f64>,
    /// The domains that learn together. Without it, the widest circles that the policy packs allow.
    #[schemars(example = &"eu,in+us")]
    pub circles: Option<String>,
    /// The share of NDCG that a new model may lose. One that loses more waits for a person, or is withdrawn.
    #[schemars(extend("default" = LearningSettings::default().loss_max))]
    pub loss_max: Option<f64>,
    /// The minutes between two comparisons of a newly served model with the one before. Each reads all users.
    #[schemars(extend("default" = LearningSettings::default().watch_interval.as_secs() / 60))]
    pub watch_minutes: Option<u32>,
    /// The share of one core for building item-to-item tables while events arrive. A build waits at most two minutes.
    #[schemars(extend("default" = LearningSettings::default().lists_share))]
    pub lists_share: Option<f64>,
}

pub(super) fn parse_learning(errors: &mut ErrorCollector, raw: &RawLearning) -> LearningSettings {
    if raw.watch_minutes == Some(0) {
        errors.0.push("  learning.watch_minutes: 0 is not 1 or more".into());
    }
    for (name, share) in
        [("moved", raw.moved), ("loss_max", raw.loss_max), ("lists_share", raw.lists_share)]
    {
        if let Some(share) = share.filter(|share| !(0.01..=1.0).contains(share)) {
            errors.0.push(format!("  learning.{name}: {share} is not 0.01 to 1"));
        }
    }
    let defaults = LearningSettings::default();
    let minute = Duration::from_secs(60);
    let interval = raw.every_hours.map(|hours| minute * 60 * hours).or(defaults.schedule.interval);
    let interval = interval.filter(|every| !every.is_zero());
    LearningSettings {
        schedule: RetrainingSchedule { interval, catalog_change_min: raw.moved },
        circles: raw
            .circles
            .as_ref()
            .and_then(|text| errors.ok_or_record("learning.circles", text.parse())),
        lists_share: raw.lists_share.unwrap_or(defaults.lists_share),
        loss_max: raw.loss_max.unwrap_or(defaults.loss_max),
        watch_interval: raw
            .watch_minutes
            .map_or(defaults.watch_interval, |minutes| minute * minutes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_wrong_setting_is_named() {
        let mut errors = ErrorCollector(Vec::new());
        let raw = RawLearning {
            circles: Some("eu+us,us".into()),
            loss_max: Some(5.0),
            watch_minutes: Some(0),
            ..RawLearning::default()
        };
        parse_learning(&mut errors, &raw);
        let named: Vec<_> =
            errors.0.iter().filter_map(|line| line.trim().split(':').next()).collect();
        assert_eq!(named, ["learning.watch_minutes", "learning.loss_max", "learning.circles"]);
    }
}
