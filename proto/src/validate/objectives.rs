//! Checks of the objectives that a row or a node's settings name.

use std::num::NonZeroU64;

use bailiwick_core::policy::Ratio;
use bailiwick_core::ranking::SlateObjectives;
use bailiwick_core::time::DAY_MS;

use crate::v1;

/// The longest half-life: a hundred years. Beyond it, all items would be equally fresh.
const HALF_LIFE_DAYS_MAX: f64 = 36_500.0;

/// The fault of one objective.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectiveFault {
    /// The objective's name, such as `freshness`.
    pub field: &'static str,
    /// The rule that its value breaks.
    pub problem: String,
}

/// Checks objectives. One that is left out has no weight and sets no limit.
///
/// # Errors
/// The faults of all objectives.
pub fn validate_objectives(found: &v1::Objectives) -> Result<SlateObjectives, Vec<ObjectiveFault>> {
    let mut faults = Vec::new();
    let calibration = parse_weight("calibration", found.calibration(), &mut faults);
    let freshness = parse_weight("freshness", found.freshness(), &mut faults);
    let nearness = parse_weight("nearness", found.nearness(), &mut faults);
    let small_creators = parse_weight("small_creators", found.small_creators(), &mut faults);
    let mut objectives =
        SlateObjectives::from_weights(calibration, freshness).unwrap_or_else(|| {
            let problem =
                format!("{calibration} and freshness, {freshness}, are more than 1: lower one");
            faults.push(ObjectiveFault { field: "calibration", problem });
            SlateObjectives::default()
        });
    match objectives.with_fairness(nearness, small_creators) {
        Some(weighed) => objectives = weighed,
        None => faults.push(ObjectiveFault {
            field: "nearness",
            problem: "with small_creators, calibration and freshness it is more than 1: lower one"
                .into(),
        }),
    }
    let fair_attention = parse_weight("fair_attention", found.fair_attention(), &mut faults);
    match objectives.with_fair_attention(fair_attention) {
        Some(weighed) => objectives = weighed,
        None => faults.push(ObjectiveFault {
            field: "fair_attention",
            problem: "with the other weights it is more than 1: lower one".into(),
        }),
    }
    if let Some(days) = found.freshness_half_life_days {
        match NonZeroU64::new((days * DAY_MS as f64) as u64).filter(|_| days <= HALF_LIFE_DAYS_MAX)
        {
            Some(half_life_ms) => objectives = objectives.with_half_life_ms(half_life_ms),
            None => faults.push(ObjectiveFault {
                field: "freshness_half_life_days",
                problem: format!(
                    "{days} is not a number of days above 0, up to {HALF_LIFE_DAYS_MAX}"
                ),
            }),
        }
    }
    if let Some(share) = found.creator_share_max {
        match Ratio::new(share).filter(|ratio| *ratio > Ratio::ZERO) {
            Some(ratio) => objectives = objectives.with_creator_share_max(ratio),
            None => faults.push(ObjectiveFault {
                field: "creator_share_max",
                problem: format!("{share} is not a share above 0, up to 1, which sets no limit"),
            }),
        }
    }
    if faults.is_empty() { Ok(objectives) } else { Err(faults) }
}

fn parse_weight(field: &'static str, weight: f64, faults: &mut Vec<ObjectiveFault>) -> Ratio {
    Ratio::new(weight).unwrap_or_else(|| {
        faults.push(ObjectiveFault { field, problem: format!("{weight} is not 0 to 1") });
        Ratio::ZERO
    })
}
