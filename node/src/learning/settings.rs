//! The node's settings for learning.

use std::time::Duration;

use bailiwick_core::circles::LearningCircles;

use super::RetrainingSchedule;

/// The table `[learning]` of a node's configuration.
#[derive(Debug, Clone, PartialEq)]
pub struct LearningSettings {
    /// The conditions that start a run.
    pub schedule: RetrainingSchedule,
    /// The domains that may learn together. `None` leaves it to the packs.
    pub circles: Option<LearningCircles>,
    /// The share of NDCG that a new model may lose, over all users or in any group.
    pub loss_max: f64,
    /// The time between two comparisons of a newly served model with the one before.
    pub watch_interval: Duration,
    /// The share of one core that the building of lists may take while events arrive.
    pub lists_share: f64,
}

impl Default for LearningSettings {
    fn default() -> Self {
        Self {
            schedule: RetrainingSchedule::default(),
            circles: None,
            loss_max: 0.05,
            watch_interval: Duration::from_secs(3600),
            lists_share: 0.05,
        }
    }
}
