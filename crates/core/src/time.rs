//! Deadlines, and the length of a day in each unit that the code counts in. Unix time has no leap seconds.

use std::time::Duration;

use jiff::ToSpan as _;

use crate::ids::UnixMillis;

/// The seconds of a day.
pub const DAY_SECONDS: i64 = 24 * 60 * 60;
/// The milliseconds of a day.
pub const DAY_MS: i64 = DAY_SECONDS * 1000;
/// One day.
pub const DAY: Duration = Duration::from_secs(DAY_SECONDS.unsigned_abs());

const MONTH_DAYS_MAX: u32 = 31;

/// Returns the deadline of a request. Packs write a law's month as 30 days, so a shorter month ends them early.
pub fn compute_deadline(received: UnixMillis, days: u32) -> UnixMillis {
    let month_days = received.utc_date().filter(|_| days <= MONTH_DAYS_MAX).and_then(|day| {
        let month_later = day.checked_add(1.month()).ok()?;
        Some(day.duration_until(month_later).as_secs() / DAY_SECONDS)
    });
    received.plus_ms(i64::from(days).min(month_days.unwrap_or(i64::MAX)) * DAY_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_deadline_passes_its_days_or_a_month() {
        for (received, days, due) in [
            ("2026-12-11", 30, "2027-01-10"),
            ("2026-02-02", 30, "2026-03-02"),
            ("2026-01-31", 30, "2026-02-28"),
            ("2028-01-31", 30, "2028-02-29"),
            ("2026-02-20", 15, "2026-03-07"),
        ] {
            let time: jiff::Timestamp = format!("{received}T10:00Z").parse().unwrap();
            let deadline = compute_deadline(UnixMillis(time.as_millisecond()), days);
            assert_eq!(deadline.utc_date().unwrap().to_string(), due);
        }
    }
}
