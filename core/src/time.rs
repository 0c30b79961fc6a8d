//! The length of a day, in each unit that the code counts in. Unix time has no leap seconds.

use std::time::Duration;

/// The seconds of a day.
pub const DAY_SECONDS: i64 = 24 * 60 * 60;
/// The milliseconds of a day.
pub const DAY_MS: i64 = DAY_SECONDS * 1000;
/// One day.
pub const DAY: Duration = Duration::from_secs(DAY_SECONDS.unsigned_abs());
