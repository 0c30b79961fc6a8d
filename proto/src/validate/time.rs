//! Times, in the usual forms that leave no doubt.

use bailiwick_core::ids::UnixMillis;
use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use jiff::fmt::rfc2822::DateTimeParser;

use super::ValidationResult;
use super::text::shorten_for_message;
use crate::failure::Failure;

/// Go, .NET and MySQL write these days for a time that is not set.
const UNSET_DAYS: [&str; 2] = ["0001-01-01", "0000-00-00"];
/// Databases write this day for "never". It is beyond the last timestamp.
const LAST_DAY: &str = "9999-12-31";

/// Parses a time that may be absent.
pub(super) fn parse_time(path: &str, found: Option<&str>) -> ValidationResult<Option<UnixMillis>> {
    let text = found.unwrap_or_default().trim();
    if text.is_empty() || UNSET_DAYS.iter().any(|day| text.starts_with(day)) {
        return Ok(None);
    }
    let time = parse_timestamp(text).ok_or_else(|| {
        let remedy = match text.parse::<DateTime>() {
            Ok(_) => "it lacks its time zone; add Z for UTC, or an offset such as +01:00",
            Err(_) => "it must be an RFC 3339 time such as 2026-11-22T10:00:00Z",
        };
        Failure::invalid_field(path, format!("{path} is `{}`, {remedy}", shorten_for_message(text)))
    })?;
    Ok(Some(UnixMillis(time.as_millisecond())))
}

fn parse_last_day(text: &str) -> Option<Timestamp> {
    if !text.starts_with(LAST_DAY) {
        return None;
    }
    Timestamp::from_second(Timestamp::MAX.as_second()).ok()
}

/// A day without a time begins at midnight in UTC.
fn parse_bare_day(text: &str) -> Option<Timestamp> {
    if text.len() > LAST_DAY.len() {
        return None;
    }
    let day = text.parse::<Date>().ok()?;
    format!("{day}T00:00Z").parse().ok()
}

/// Reads `2026-11-22 10:00:00 UTC` and `2026-11-22 10:00:00 +0100`.
fn parse_spaced_zone(text: &str) -> Option<Timestamp> {
    match text.rsplit_once(' ')? {
        (time, "UTC" | "GMT") => format!("{time}Z").parse().ok(),
        (time, offset) => format!("{time}{offset}").parse().ok(),
    }
}

/// The number of digits tells seconds from milliseconds.
fn parse_unix_time(text: &str) -> Option<Timestamp> {
    if !text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
        return None;
    }
    match text.split('.').next()?.len() {
        9 | 10 => Timestamp::from_duration(format!("{text}s").parse().ok()?).ok(),
        13 => Timestamp::from_millisecond(text.parse().ok()?).ok(),
        _ => None,
    }
}

fn parse_timestamp(text: &str) -> Option<Timestamp> {
    text.parse()
        .ok()
        .or_else(|| parse_last_day(text))
        .or_else(|| parse_bare_day(text))
        .or_else(|| parse_spaced_zone(text))
        .or_else(|| parse_unix_time(text))
        .or_else(|| DateTimeParser::new().parse_timestamp(text).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_forms_are_read_and_a_missing_zone_is_named() {
        let parse = |text| parse_time("at", Some(text));
        let forms = "2026-11-22T00:00:00Z|2026-11-22|20261122|2026-11-22 00:00:00 UTC|1795305600.0|\
                     2026-11-21 19:00:00 -0500|1795305600000|Sun, 22 Nov 2026 00:00:00 GMT";
        for text in forms.split('|') {
            assert_eq!(parse(text), Ok(Some(UnixMillis(1_795_305_600_000))), "{text}");
        }
        assert_eq!([parse(""), parse("0001-01-01T00:00:00Z")], [Ok(None), Ok(None)]);
        assert!(parse("9999-12-31T23:59:59Z").unwrap().is_some());
        assert!(parse("2026-06-24 21:20:11").unwrap_err().message.contains("time zone"));
        assert!(parse("11/12/2026").is_err() && parse("46337").is_err());
    }
}
