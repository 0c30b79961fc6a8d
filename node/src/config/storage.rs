//! Reads the table `[storage]`.

use std::time::Duration;

use bailiwick_core::time::DAY;
use schemars::JsonSchema;
use serde::Deserialize;

use super::ErrorCollector;
use crate::backup::{BackupPlace, BackupSettings};

const REWRITE_HOURS_DEFAULT: f64 = 24.0;
const BACKUP_DAYS_DEFAULT: u16 = 7;
const BACKUP_SECONDS_DEFAULT: u32 = 30;

/// The table `[storage]` as it is written.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RawStorage {
    /// The hours between two rounds of expiry and rewriting, at most 24. An erasure waits for the next one.
    #[schemars(extend("default" = REWRITE_HOURS_DEFAULT))]
    pub rewrite_hours: Option<f64>,
    /// Where to store the domain's backup: a bucket, or a folder that all its nodes share. It must lie where the
    /// domain's data may. The variables `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`, `AWS_REGION` and `AWS_ENDPOINT`
    /// open a bucket.
    #[schemars(example = &"s3://shop-backups-eu/bailiwick")]
    pub backup: Option<String>,
    /// The days that a restore can go back. An erasure waits as long.
    #[schemars(extend("default" = BACKUP_DAYS_DEFAULT))]
    pub backup_days: Option<u16>,
    /// The seconds between two copies of the log. A total loss costs about as much.
    #[schemars(extend("default" = BACKUP_SECONDS_DEFAULT))]
    pub backup_seconds: Option<u32>,
}

/// The checked settings of expiry, rewrite and backup. [`RawStorage`] explains them.
#[derive(Debug, Clone)]
pub struct StorageSettings {
    /// The time between two rounds of expiry and rewriting.
    pub rewrite_period: Duration,
    /// The backup, if there is one.
    pub backup: Option<BackupSettings>,
}

impl Default for StorageSettings {
    fn default() -> Self {
        Self { rewrite_period: DAY, backup: None }
    }
}

pub(super) fn parse_storage(errors: &mut ErrorCollector, raw: RawStorage) -> StorageSettings {
    let hours = raw.rewrite_hours.unwrap_or(REWRITE_HOURS_DEFAULT);
    let period = Duration::try_from_secs_f64(hours * 3600.0).ok();
    let period = period.filter(|period| (Duration::from_secs(1)..=DAY).contains(period));
    let period = errors.ok_or_record(
        "storage.rewrite_hours",
        period.ok_or(format!("{hours} is not between a second and 24")),
    );
    let seconds = raw.backup_seconds.unwrap_or(BACKUP_SECONDS_DEFAULT);
    if !(1..=3600).contains(&seconds) {
        errors.0.push(format!("  storage.backup_seconds: {seconds} is not 1 to 3600"));
    }
    let place = raw
        .backup
        .and_then(|text| errors.ok_or_record("storage.backup", text.parse::<BackupPlace>()));
    let backup = place.map(|place| BackupSettings {
        place,
        kept_days: raw.backup_days.unwrap_or(BACKUP_DAYS_DEFAULT),
        interval: Duration::from_secs(seconds.into()),
    });
    StorageSettings { rewrite_period: period.unwrap_or(DAY), backup }
}
