//! Times in their usual forms: RFC 3339, dates of many countries, counts since 1970, and days of spreadsheets.

use std::str::FromStr;

use jiff::civil::{Date, Time, date};
use jiff::tz::{Offset, TimeZone};
use jiff::{SignedDuration, Timestamp};

use super::number::parse_number;
use super::text::{fold_text, has_word};

/// The starts of the names of each month.
const MONTHS: [&str; 12] = [
    "jan ene gen",
    "feb fev",
    "mar mrz maa mrt",
    "apr avr abr",
    "may mai mag mei",
    "jun juin giu",
    "jul juil lug",
    "aug aou ago",
    "sep set",
    "oct okt ott out",
    "nov",
    "dec dez dic",
];
/// Names of zones with their hours east of UTC. `CST` and `IST` are absent, because each names several zones.
const ZONES: [(&str, i8); 9] = [
    ("z utc gmt", 0),
    ("cet mez bst", 1),
    ("cest mesz eet", 2),
    ("eest msk", 3),
    ("jst kst", 9),
    ("edt", -4),
    ("est cdt", -5),
    ("mst pdt", -7),
    ("pst", -8),
];

/// The order of the first two numbers of a date such as `03/04/2026`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DateOrder {
    /// 3 April.
    DayFirst,
    /// March 4.
    MonthFirst,
}

impl FromStr for DateOrder {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "day-first" => Ok(Self::DayFirst),
            "month-first" => Ok(Self::MonthFirst),
            _ => Err("write day-first or month-first"),
        }
    }
}

/// A time as the file has it. The rest of the file decides what it leaves open.
#[derive(Debug, Clone, Copy)]
pub(crate) enum WrittenTime {
    Instant(Timestamp),
    /// A date in both readings. They are equal if the order does not matter.
    Civil {
        day_first: Option<Date>,
        month_first: Option<Date>,
        clock: Time,
        offset: Option<Offset>,
    },
}

impl WrittenTime {
    fn from_date(date: Date, clock: Time) -> Self {
        Self::Civil { day_first: Some(date), month_first: Some(date), clock, offset: None }
    }

    /// Sets the time of day from a column of its own.
    pub(crate) fn with_clock(self, text: &str) -> Option<Self> {
        let Self::Civil { day_first, month_first, .. } = self else { return Some(self) };
        let (clock, offset, _) = parse_clock(text)?;
        Some(Self::Civil { day_first, month_first, clock, offset })
    }

    /// Returns whether the two readings differ in being valid, or in having passed at `now`. A day's end counts too.
    pub(crate) fn depends_on_order(self, now: Timestamp) -> bool {
        let [one, other] = [DateOrder::DayFirst, DateOrder::MonthFirst].map(|order| {
            let time = self.to_timestamp(Some(order), &TimeZone::UTC)?;
            Some((time <= now, now.duration_since(time).as_hours() >= 24))
        });
        one != other
    }

    /// Returns whether only a day is named.
    pub(crate) fn is_whole_day(self) -> bool {
        matches!(self, Self::Civil { clock, offset: None, .. } if clock == Time::midnight())
    }

    /// Returns `None` if the date does not exist in `order`. Without an order, any reading counts.
    pub(crate) fn to_timestamp(
        self,
        order: Option<DateOrder>,
        zone: &TimeZone,
    ) -> Option<Timestamp> {
        match self {
            Self::Instant(instant) => Some(instant),
            Self::Civil { day_first, month_first, clock, offset } => {
                let date = match order {
                    Some(DateOrder::DayFirst) => day_first,
                    Some(DateOrder::MonthFirst) => month_first,
                    None => day_first.or(month_first),
                };
                let civil = date?.to_datetime(clock);
                offset
                    .map_or_else(|| zone.to_timestamp(civil), |offset| offset.to_timestamp(civil))
                    .ok()
            }
        }
    }
}

pub(crate) fn is_time(text: &str) -> bool {
    parse_time(text).is_some()
}

pub(crate) fn is_clock(text: &str) -> bool {
    parse_clock(text).is_some()
}

pub(crate) fn parse_year(text: &str) -> Option<WrittenTime> {
    let year = text
        .strip_suffix(".0")
        .unwrap_or(text)
        .parse()
        .ok()
        .filter(|year| (1000..3000).contains(year))?;
    Some(WrittenTime::from_date(Date::new(year, 1, 1).ok()?, Time::midnight()))
}

pub(crate) fn parse_time(text: &str) -> Option<WrittenTime> {
    if let Some(number) = parse_number(text) {
        return parse_packed_date(text).or_else(|| parse_count(text, number));
    }
    if let Ok(instant) = text.parse() {
        return Some(WrittenTime::Instant(instant));
    }
    let clock_start = text.split_once(':').map_or(text.len(), |(before, _)| {
        before.trim_end_matches(|c: char| c.is_ascii_digit()).len()
    });
    let (day, rest) = text.split_at(clock_start);
    let (clock, offset, year) =
        if rest.is_empty() { (Time::midnight(), None, "") } else { parse_clock(rest)? };
    let (day_first, month_first) = parse_date(&format!("{day} {year}"))?;
    day_first.or(month_first).map(|_| WrittenTime::Civil { day_first, month_first, clock, offset })
}

/// Parses `20261127`, `202611271030` and `20261127103000`.
fn parse_packed_date(text: &str) -> Option<WrittenTime> {
    let text = text.strip_suffix(".0").unwrap_or(text);
    let is_packed =
        [8, 12, 14].contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit());
    let year =
        text.get(..4)?.parse().ok().filter(|year| is_packed && (1900..2100).contains(year))?;
    let pair = |at: usize| text.get(at..at + 2).and_then(|pair| pair.parse().ok()).unwrap_or(0);
    Some(WrittenTime::from_date(
        Date::new(year, pair(4), pair(6)).ok()?,
        Time::new(pair(8), pair(10), pair(12), 0).ok()?,
    ))
}

/// Tells the unit by the size. Seconds, milliseconds, microseconds and nanoseconds each cover 1973 to 2128.
fn parse_count(text: &str, number: f64) -> Option<WrittenTime> {
    if (30_000.0..60_000.0).contains(&number) {
        let since = SignedDuration::from_secs((number * 86_400.0).round() as i64);
        let civil = date(1899, 12, 30).at(0, 0, 0, 0).checked_add(since).ok()?;
        return Some(WrittenTime::from_date(civil.date(), civil.time()));
    }
    // A spreadsheet's `1.8E+12` is off by months.
    if text.split_once(['E', 'e']).is_some_and(|(mantissa, _)| mantissa.len() < 8) {
        return None;
    }
    let per_second =
        [1.0, 1e3, 1e6, 1e9].into_iter().find(|unit| (1e8..5e9).contains(&(number / unit)))?;
    Timestamp::from_millisecond((number / per_second * 1e3).round() as i64)
        .ok()
        .map(WrittenTime::Instant)
}

/// Returns a date as read with the day first, and with the month first.
fn parse_date(text: &str) -> Option<(Option<Date>, Option<Date>)> {
    let numbers: Vec<&str> =
        text.split(|c: char| !c.is_ascii_digit()).filter(|part| !part.is_empty()).collect();
    let build = |year: &str, month: &str, day: &str| {
        let year = match (year.len(), year.parse::<i16>().ok()?) {
            (4, year) => year,
            (2, year @ ..70) => year + 2000,
            (2, year) => year + 1900,
            _ => return None,
        };
        Date::new(year, month.parse().ok()?, day.parse().ok()?).ok()
    };
    let date = match (numbers.as_slice(), find_month(text)) {
        ([year, day], Some(month)) if year.len() == 4 => build(year, &month.to_string(), day),
        ([day, year], Some(month)) => build(year, &month.to_string(), day),
        ([year, month, day], None) if year.len() == 4 => build(year, month, day),
        ([day, month, year], None) if text.contains('.') => build(year, month, day),
        ([month, day, year], None) if text.starts_with(&format!("{month} {day}, ")) => {
            build(year, month, day)
        }
        ([first, second, year], None) => {
            return Some((build(year, second, first), build(year, first, second)));
        }
        _ => None,
    };
    date.map(|_| (date, date))
}

/// Takes the last name that fits, since a weekday such as `mardi` can stand before the month.
fn find_month(text: &str) -> Option<usize> {
    text.rsplit(|c: char| !c.is_alphabetic()).filter(|word| word.len() > 2).map(fold_text).find_map(
        |word| {
            MONTHS
                .iter()
                .position(|starts| starts.split(' ').any(|start| word.starts_with(start)))
                .map(|at| at + 1)
        },
    )
}

/// Parses `8:26`, `2:02:00 PM -0500` and the like. Also returns a year that follows, or an empty text.
fn parse_clock(text: &str) -> Option<(Time, Option<Offset>, &str)> {
    let (digits, rest) = text.split_at(
        text.find(|c: char| !c.is_ascii_digit() && !":.,".contains(c)).unwrap_or(text.len()),
    );
    let padding = if digits.find(':')? == 1 { "0" } else { "" };
    let mut clock: Time = format!("{padding}{digits}").parse().ok()?;
    let mut offset = None;
    let mut year = "";
    for word in rest.split('(').next()?.split_whitespace() {
        match fold_text(word).as_str() {
            "am" => clock = clock.with().hour(clock.hour() % 12).build().ok()?,
            "pm" => clock = clock.with().hour(clock.hour() % 12 + 12).build().ok()?,
            "uhr" | "h" => {}
            _ if word.len() == 4 && word.bytes().all(|byte| byte.is_ascii_digit()) => year = word,
            _ => offset = Some(offset.or_else(|| parse_offset(word))?),
        }
    }
    Some((clock, offset, year))
}

fn parse_offset(word: &str) -> Option<Offset> {
    if let Some((_, hours)) = ZONES.iter().find(|(names, _)| has_word(names, &word.to_lowercase()))
    {
        return Offset::from_hours(*hours).ok();
    }
    let signed = word.trim_start_matches("GMT").trim_start_matches("UTC").replace(':', "");
    if !signed.starts_with(['+', '-']) {
        return None;
    }
    let number = i32::from(signed.parse::<i16>().ok()?);
    let minutes = if signed.len() <= 3 { number * 60 } else { number / 100 * 60 + number % 100 };
    Offset::from_seconds(minutes * 60).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_instant_in_many_forms() {
        let forms = "2026-11-20T14:02:00Z|2026-11-20 09:02:00 -0500|2026-11-20 14:02:00.000 UTC|2026/11/20 14:02|\
            20.11.26 14:02 Uhr|11/20/2026 2:02 PM|20/11/2026 15:02 CET|Fri, 20 Nov 2026 19:32:00 +0530|\
            Fri Nov 20 06:02:00 -0800 2026|November 20th, 2026 at 2:02pm|20 novembre 2026 14:02|2026年11月20日 14:02|\
            Fri Nov 20 2026 15:02:00 GMT+0100 (Central European Time)|20261120140200|1795183320|1795183320.0|\
            1795183320000|1795183320000000|1795183320000000000|1.79518332E+09|46346,584722222";
        for text in forms.split('|') {
            let instant = parse_time(text).and_then(|time| time.to_timestamp(None, &TimeZone::UTC));
            assert_eq!(instant, "2026-11-20T14:02:00Z".parse().ok(), "{text}");
        }
    }

    #[test]
    fn doubtful_times_are_refused() {
        for text in [
            "0",
            "17",
            "-1",
            "2026",
            "31.02.2026",
            "14:02",
            "1.8E+12",
            "20261340",
            "2026-11-20 14:02 IST",
            "0000-00-00",
            "yesterday",
            ":",
        ] {
            assert!(!is_time(text), "{text}");
        }
    }
}
