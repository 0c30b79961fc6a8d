//! The `[ranking]` settings: the objectives for ranking besides relevance and the packs' minimums.
//!
//! ```toml
//! [ranking]
//! calibration = 0.2               # weight of categories in the user's own proportions, 0 to 1
//! freshness = 0.1                 # weight of recently published items, 0 to 1; relevance has the rest
//! freshness_half_life_days = 30   # an item of this age counts half as fresh
//! nearness = 0.1                  # weight of items from where the user is, 0 to 1
//! small_creators = 0.1            # weight of creators with few items, 0 to 1
//! fair_attention = 0.2            # weight of creators who have got less attention than is due, 0 to 1
//! creator_share_max = 0.3         # largest share of a slate by one creator, above 0; 1 sets no limit
//! exploration_share_max = 0.1     # largest share of a slate for exploring new items; 0 turns it off
//! ```

use bailiwick_core::policy::Ratio;
use bailiwick_core::ranking::SlateObjectives;
use bailiwick_core::report::ListMeasure;
use bailiwick_proto::v1;
use bailiwick_proto::validate::validate_objectives;
use schemars::JsonSchema;
use serde::Deserialize;

use super::ErrorCollector;

/// The `[ranking]` table as it is written in the file. A missing field has no weight and sets no limit.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RawRanking {
    /// The weight, 0 to 1, that keeps the mix of categories close to the user's history. Each weight costs relevance.
    #[schemars(extend("default" = 0.0))]
    pub calibration: Option<f64>,
    /// The weight, 0 to 1, that prefers newer items.
    #[schemars(extend("default" = 0.0))]
    pub freshness: Option<f64>,
    /// The age in days at which an item counts half as fresh as a new one.
    #[schemars(extend("default" = 30.0))]
    pub freshness_half_life_days: Option<f64>,
    /// The weight, 0 to 1, that prefers items from where the user is.
    #[schemars(extend("default" = 0.0))]
    pub nearness: Option<f64>,
    /// The weight, 0 to 1, that prefers creators with few items.
    #[schemars(extend("default" = 0.0))]
    pub small_creators: Option<f64>,
    /// The weight, 0 to 1, that prefers creators who have got less attention in a row than their share of users.
    #[schemars(extend("default" = 0.0))]
    pub fair_attention: Option<f64>,
    /// The largest share of a result's items by one creator, above 0. 1 sets no limit.
    #[schemars(extend("default" = 1.0))]
    pub creator_share_max: Option<f64>,
    /// The largest share of a result that goes to random new items, so that they get their first events.
    #[schemars(extend("default" = 0.0))]
    pub exploration_share_max: Option<f64>,
    /// Whether popularity weighs a play by its `progress`, which favors short items. A skip counts in neither case.
    #[schemars(extend("default" = true))]
    pub weigh_plays: Option<bool>,
    /// An alert fires if the mean diversity of a week's results is below this, 0 to 1.
    #[schemars(extend("default" = ValueBounds::default().diversity_min))]
    pub alert_diversity_min: Option<f64>,
    /// The same for their novelty, in bits.
    #[schemars(extend("default" = ValueBounds::default().novelty_min))]
    pub alert_novelty_min: Option<f64>,
    /// The same for the share of attention that small creators get.
    #[schemars(extend("default" = ValueBounds::default().small_creators_min))]
    pub alert_small_creators_min: Option<f64>,
    /// The same for the share of attention that items from the user's country get.
    #[schemars(extend("default" = ValueBounds::default().local_min))]
    pub alert_local_min: Option<f64>,
    /// The same for the share of the catalog that was shown.
    #[schemars(extend("default" = ValueBounds::default().coverage_min))]
    pub alert_coverage_min: Option<f64>,
    /// The same for one group's diversity, novelty or share of small creators, as a share of another group's.
    #[schemars(extend("default" = ValueBounds::default().group_ratio_min))]
    pub alert_group_ratio_min: Option<f64>,
}

/// The figures of public value below which an alert fires.
#[derive(Clone, Copy, PartialEq)]
pub struct ValueBounds {
    /// The mean diversity of lists.
    pub diversity_min: f64,
    /// The mean novelty of lists, in bits.
    pub novelty_min: f64,
    /// The share of attention for small creators.
    pub small_creators_min: f64,
    /// The share of attention for items from the user's country.
    pub local_min: f64,
    /// The share of the catalog that was shown.
    pub coverage_min: f64,
    /// One group's mean as a share of another's.
    pub group_ratio_min: f64,
}

/// Nodes compare their settings by a hash of this text, so it must be the same in each release.
impl std::fmt::Debug for ValueBounds {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ValueBounds")
            .field("minima", &ListMeasure::ALL.map(|measure| self.minimum_of(measure)))
            .field("coverage_min", &self.coverage_min)
            .field("group_ratio_min", &self.group_ratio_min)
            .finish()
    }
}

impl Default for ValueBounds {
    /// Not every catalog names creators and origins. The ratio is that of the four-fifths rule.
    fn default() -> Self {
        Self {
            diversity_min: 0.05,
            novelty_min: 2.0,
            small_creators_min: 0.0,
            local_min: 0.0,
            coverage_min: 0.001,
            group_ratio_min: 0.8,
        }
    }
}

impl ValueBounds {
    /// Returns the bound for the mean of a measure.
    pub(crate) fn minimum_of(&self, measure: ListMeasure) -> f64 {
        match measure {
            ListMeasure::Diversity => self.diversity_min,
            ListMeasure::Novelty => self.novelty_min,
            ListMeasure::SmallCreators => self.small_creators_min,
            ListMeasure::Local => self.local_min,
        }
    }

    fn from_raw(errors: &mut ErrorCollector, raw: &RawRanking) -> Self {
        let mut bounds = Self::default();
        for (name, value, most, bound) in [
            ("diversity", raw.alert_diversity_min, 1.0, &mut bounds.diversity_min),
            ("novelty", raw.alert_novelty_min, 64.0, &mut bounds.novelty_min),
            ("small_creators", raw.alert_small_creators_min, 1.0, &mut bounds.small_creators_min),
            ("local", raw.alert_local_min, 1.0, &mut bounds.local_min),
            ("coverage", raw.alert_coverage_min, 1.0, &mut bounds.coverage_min),
            ("group_ratio", raw.alert_group_ratio_min, 1.0, &mut bounds.group_ratio_min),
        ] {
            *bound = value.unwrap_or(*bound);
            if !(0.0..=most).contains(bound) {
                errors.0.push(format!("  ranking.alert_{name}_min: {bound} is not 0 to {most}"));
            }
        }
        bounds
    }
}

/// The checked `[ranking]` table.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct RankingConfig {
    /// The objectives for slates.
    pub objectives: SlateObjectives,
    /// The largest share of a slate's items that exploration inserts.
    pub exploration_share_max: Ratio,
    /// The bounds of the regulator's report.
    pub bounds: ValueBounds,
}

impl RankingConfig {
    pub(super) fn from_raw(errors: &mut ErrorCollector, raw: &RawRanking) -> Self {
        let mut found = Self { bounds: ValueBounds::from_raw(errors, raw), ..Self::default() };
        let RawRanking {
            calibration,
            freshness,
            freshness_half_life_days,
            nearness,
            small_creators,
            fair_attention,
            creator_share_max,
            ..
        } = *raw;
        match validate_objectives(&v1::Objectives {
            calibration,
            freshness,
            freshness_half_life_days,
            nearness,
            small_creators,
            fair_attention,
            creator_share_max,
        }) {
            Ok(objectives) => found.objectives = objectives,
            Err(faults) => {
                let lines =
                    faults.iter().map(|it| format!("  ranking.{}: {}", it.field, it.problem));
                errors.0.extend(lines);
            }
        }
        let share = raw.exploration_share_max.unwrap_or_default();
        let ratio = Ratio::new(share).ok_or_else(|| format!("{share} is not 0 to 1"));
        found.exploration_share_max =
            errors.ok_or_record("ranking.exploration_share_max", ratio).unwrap_or(Ratio::ZERO);
        found
    }
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU64;

    use super::*;

    fn raw(text: &str) -> Result<RawRanking, String> {
        toml::from_str(text).map_err(|error| error.to_string())
    }

    fn read(text: &str) -> Result<RankingConfig, Vec<String>> {
        let mut errors = ErrorCollector::default();
        let found = RankingConfig::from_raw(&mut errors, &raw(text).unwrap());
        if errors.0.is_empty() { Ok(found) } else { Err(errors.0) }
    }

    #[test]
    fn what_is_left_out_weighs_nothing() {
        assert_eq!(read("").unwrap(), RankingConfig::default());
        assert_eq!(
            read("calibration = 0\ncreator_share_max = 1").unwrap(),
            RankingConfig::default()
        );
    }

    #[test]
    fn what_is_written_is_asked_for() {
        let text = "calibration = 0.2\nfreshness = 0.1\nfreshness_half_life_days = 0.5\n\
                    creator_share_max = 0.3\nexploration_share_max = 0.1";
        let ratio = |value| Ratio::new(value).unwrap();
        let expected = SlateObjectives::from_weights(ratio(0.2), ratio(0.1)).unwrap();
        let expected = expected.with_half_life_ms(NonZeroU64::new(12 * 3_600_000).unwrap());
        let expected = expected.with_creator_share_max(ratio(0.3));
        let found = read(text).unwrap();
        assert_eq!((found.objectives, found.exploration_share_max), (expected, ratio(0.1)));
    }

    /// All errors are reported at once, and each names its field.
    #[test]
    fn what_can_t_be_is_refused_by_name() {
        for (text, named) in [
            ("calibration = 1.5", vec!["ranking.calibration: 1.5 is not"]),
            ("freshness = -0.1", vec!["ranking.freshness: -0.1 is not"]),
            ("freshness = nan", vec!["ranking.freshness: NaN is not"]),
            ("exploration_share_max = 2", vec!["ranking.exploration_share_max: 2 is not 0 to 1"]),
            ("calibration = 0.7\nfreshness = 0.4", vec!["ranking.calibration: 0.7 and"]),
            ("freshness_half_life_days = 0", vec!["ranking.freshness_half_life_days: 0 is not"]),
            (
                "creator_share_max = 0\nfreshness_half_life_days = 1e9",
                vec!["ranking.freshness_half_life_days: 1000000000", "ranking.creator_share_max"],
            ),
        ] {
            let errors = read(text).unwrap_err();
            assert_eq!(errors.len(), named.len(), "{errors:?}");
            for (error, name) in errors.iter().zip(named) {
                assert!(error.contains(name), "{error}");
            }
        }
        assert!(raw("calibratoin = 1").unwrap_err().contains("calibratoin"));
    }
}
