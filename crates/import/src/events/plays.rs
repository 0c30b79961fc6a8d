//! Histories of listening and watching. A private play is left out, and each other one says how far it got.

use csv::StringRecord;

use crate::ColumnRole::{self, *};
use crate::ReadOptions;
use crate::columns::ColumnMap;
use crate::formats::Table;
use crate::values::number::parse_number;
use crate::values::text::{fold_text, has_word};
use crate::values::words::parse_flag;

/// Spotify's columns for the rows in which those of a track, or `skipped`, are blank.
const FALLBACKS: [(ColumnRole, &str); 3] =
    [(Item, "spotify_episode_uri"), (Title, "episode_name"), (Skipped, "reason_end")];
/// The reasons for the end of a play that mean a skip.
const SKIP_REASONS: &str = "skip skipped fwdbtn trackskippedforwards";
/// A share above 1 is a replay, but none is this large. A column with such a value has percents.
const SHARE_MAX: f64 = 20.0;

/// Completes the columns of plays. A list of orders has none: there, `private` is a kind of customer.
pub(super) fn settle_plays(
    table: &Table,
    read: &ReadOptions,
    implied_kind: &str,
    columns: &mut ColumnMap,
) {
    for (role, name) in FALLBACKS {
        if let Some(column) = table.names.iter().position(|own| own == name)
            && !read.is_chosen(role)
        {
            columns.add_fallback(role, column);
        }
    }
    for role in [Incognito, Skipped, PlayTime, Length, Progress] {
        if implied_kind == "purchase" && !columns.has_role(Kind) && !read.is_chosen(role) {
            columns.remove_role(role);
        }
    }
    if !columns.has_role(PlayTime) && !read.is_chosen(Length) {
        columns.remove_role(Length);
    }
}

/// The units of a file's columns about plays.
pub(super) struct PlayUnits {
    /// The value of `progress` for a whole play: 1 or 100.
    whole: f64,
    /// The seconds in a unit of `played`.
    played_s: f64,
    /// The seconds in a unit of `length`.
    length_s: f64,
}

impl PlayUnits {
    /// Takes the units from the columns' names. A length without one has that of the play, and the other way round.
    pub(super) fn new(table: &Table, columns: &ColumnMap, notes: &mut Vec<String>) -> Self {
        let name = columns.name_of(table, Progress);
        let values = table.sample.iter().filter_map(|cells| columns.read_value(cells, Progress));
        let is_percent = ["percent", "pct", "%"].iter().any(|it| name.to_lowercase().contains(it))
            || values.filter_map(parse_number).any(|share| share > SHARE_MAX);
        if is_percent {
            notes.push(format!("`{name}` is read as the played share in percent."));
        }
        let played = columns.name_of(table, PlayTime);
        let length = columns.name_of(table, Length);
        let played_s = name_to_seconds(played);
        let length_s = name_to_seconds(length);
        if !length.is_empty() && (played_s.is_none() || length_s.is_none()) {
            notes.push(format!(
                "`{played}` and `{length}` are read in one unit. --column length= drops the played share."
            ));
        }
        Self {
            whole: if is_percent { 100.0 } else { 1.0 },
            played_s: played_s.or(length_s).unwrap_or(1.0),
            length_s: length_s.or(played_s).unwrap_or(1.0),
        }
    }

    /// Returns the played share of a play, if the row tells it. A skip has 0 unless the row knows better.
    ///
    /// # Errors
    /// The reason why the row gives no event.
    pub(super) fn read_progress(
        &self,
        columns: &ColumnMap,
        kind: &str,
        cells: &StringRecord,
    ) -> Result<Option<f64>, &'static str> {
        let value = |role| columns.read_value(cells, role);
        if value(Incognito).is_some_and(|text| parse_flag(text) != Some(false)) {
            return Err("marked as private");
        }
        let played = value(PlayTime).and_then(|text| parse_seconds(text, self.played_s));
        let is_skipped = value(Skipped).is_some_and(is_skip) || played == Some(0.0);
        match kind {
            "play" => {}
            "view" if is_skipped => return Err("a skipped play"),
            _ => return Ok(None),
        }
        if let Some(text) = value(Progress) {
            let share = self.parse_share(text);
            return share.map(Some).ok_or("the progress is no share; write 0.37, or 37 %");
        }
        let length = value(Length).and_then(|text| parse_seconds(text, self.length_s));
        Ok(match played.zip(length) {
            Some((played, length)) if length > 0.0 => Some((played / length).min(1.0)),
            _ => is_skipped.then_some(0.0),
        })
    }

    fn parse_share(&self, text: &str) -> Option<f64> {
        let share = match text.strip_suffix('%') {
            Some(percent) => parse_number(percent.trim())? / 100.0,
            None => parse_number(text)? / self.whole,
        };
        (0.0..=SHARE_MAX).contains(&share).then_some(share.min(1.0))
    }
}

fn is_skip(text: &str) -> bool {
    parse_flag(text).unwrap_or_else(|| has_word(SKIP_REASONS, &fold_text(text)))
}

/// Returns the seconds in the unit that a column's name begins or ends with.
fn name_to_seconds(name: &str) -> Option<f64> {
    let name = fold_text(name);
    let units = [("milliseconds ms", 0.001), ("seconds secs sec", 1.0), ("minutes mins min", 60.0)];
    let is_named = |unit: &str| name.starts_with(unit) || name.ends_with(unit);
    units.into_iter().find(|(words, _)| words.split(' ').any(is_named)).map(|(_, seconds)| seconds)
}

/// Reads a number of units, or a time such as `3:45` or `1:02:03`.
fn parse_seconds(text: &str, unit_s: f64) -> Option<f64> {
    if !text.contains(':') {
        return parse_number(text).filter(|units| *units >= 0.0).map(|units| units * unit_s);
    }
    let mut seconds = 0.0;
    for part in text.split(':') {
        seconds = seconds * 60.0 + parse_number(part).filter(|part| *part >= 0.0)?;
    }
    Some(seconds)
}
