//! Histories of listening and watching. A private or skipped play must not shape recommendations.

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
    for role in [Incognito, Skipped, PlayTime] {
        if implied_kind == "purchase" && !columns.has_role(Kind) && !read.is_chosen(role) {
            columns.remove_role(role);
        }
    }
}

/// Refuses a private event, and a skipped play or view.
pub(super) fn check_play(
    columns: &ColumnMap,
    kind: &str,
    cells: &StringRecord,
) -> Result<(), &'static str> {
    let value = |role| columns.read_value(cells, role);
    if value(Incognito).is_some_and(|text| parse_flag(text) != Some(false)) {
        return Err("marked as private");
    }
    let is_skip =
        |text| parse_flag(text).unwrap_or_else(|| has_word(SKIP_REASONS, &fold_text(text)));
    let is_skipped =
        value(Skipped).is_some_and(is_skip) || value(PlayTime).and_then(parse_number) == Some(0.0);
    if is_skipped && matches!(kind, "play" | "view") {
        return Err("a skipped play");
    }
    Ok(())
}
