//! Learns from all dates of a file whether they start with the day.

use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::time::{DateOrder, WrittenTime};
use crate::{ReadError, ReadOptions};

/// The evidence in the dates so far.
#[derive(Default)]
pub(crate) struct DateSurvey {
    has_day_first: bool,
    has_month_first: bool,
    first_ambiguous_line: Option<u64>,
    has_local_times: bool,
}

/// The answers to what the times of a file leave open.
pub(crate) struct TimeRules {
    order: Option<DateOrder>,
    zone: TimeZone,
}

impl DateSurvey {
    pub(crate) fn add_time(&mut self, line: u64, time: WrittenTime) {
        let WrittenTime::Civil { day_first, month_first, offset, .. } = time else { return };
        self.has_local_times |= offset.is_none();
        self.has_day_first |= month_first.is_none();
        self.has_month_first |= day_first.is_none();
        if day_first.zip(month_first).is_some_and(|(one, other)| one != other) {
            self.first_ambiguous_line.get_or_insert(line);
        }
    }

    pub(crate) fn decide_rules(
        &self,
        column: &str,
        options: &ReadOptions,
        notes: &mut Vec<String>,
    ) -> Result<TimeRules, ReadError> {
        let order = options.date_order.or(match (self.has_day_first, self.has_month_first) {
            (true, false) => Some(DateOrder::DayFirst),
            (false, true) => Some(DateOrder::MonthFirst),
            _ => None,
        });
        match (order, self.first_ambiguous_line) {
            (None, Some(line)) => {
                return Err(ReadError::AmbiguousDates { column: column.to_owned(), line });
            }
            (Some(DateOrder::DayFirst), _) => notes.push("Dates start with the day.".to_owned()),
            (Some(DateOrder::MonthFirst), _) => {
                notes.push("Dates start with the month.".to_owned())
            }
            (None, None) => {}
        }
        if self.has_local_times && options.time_zone.is_none() {
            notes.push(
                "Times without a zone are read as UTC. --time-zone names another zone.".to_owned(),
            );
        }
        Ok(TimeRules { order, zone: options.time_zone.clone().unwrap_or(TimeZone::UTC) })
    }
}

impl TimeRules {
    pub(crate) fn resolve_time(&self, time: WrittenTime) -> Option<Timestamp> {
        time.to_timestamp(self.order, &self.zone)
    }
}
