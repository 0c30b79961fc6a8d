//! Ids of people and items. They stay as they are written, except for what a spreadsheet wrapped around them.

use bailiwick_core::spelling::strip_any_zeros;

use super::text::present_value;
use crate::ColumnRole;
use crate::columns::ColumnMap;
use crate::formats::Table;

/// The longest id that the cluster takes.
const ID_BYTES_MAX: usize = 128;
/// Texts that stand in for an id that is missing.
const PLACEHOLDERS: [&str; 11] = [
    "n/a",
    "none",
    "-",
    "?",
    "guest",
    "gast",
    "anonymous",
    "unknown",
    "#N/A",
    "#NV",
    "#GETTING_DATA",
];

/// The parser of one column of ids.
#[derive(Debug, Clone, Copy)]
pub(crate) struct IdParser {
    role: ColumnRole,
    /// Whether whole numbers are written as `17.0`. A data frame does that to a column with gaps.
    has_point_fractions: bool,
    /// Whether they are written as `17,0`, as by a German spreadsheet.
    has_comma_fractions: bool,
    /// Whether release 0.5 has dropped the fractions after a point too.
    was_point_dropped: bool,
    is_literal: bool,
}

impl IdParser {
    pub(crate) fn new(
        table: &Table,
        columns: &ColumnMap,
        role: ColumnRole,
        is_literal: bool,
    ) -> Self {
        let has_only = |sign: char, strip: fn(&str) -> Option<&str>| {
            let values = table.sample.iter().filter_map(|cells| columns.read_value(cells, role));
            let mut signed = values.filter(|id| id.contains(sign)).peekable();
            !is_literal && signed.peek().is_some() && signed.all(|id| strip(id).is_some())
        };
        Self {
            role,
            has_point_fractions: has_only('.', strip_any_zeros),
            has_comma_fractions: has_only(',', strip_any_zeros),
            was_point_dropped: has_only('.', strip_zero_fraction),
            is_literal,
        }
    }

    pub(crate) fn to_note(self) -> Option<String> {
        let example = if self.has_comma_fractions { "17,0" } else { "17.0" };
        (self.has_point_fractions || self.has_comma_fractions).then(|| {
            let role = self.role.as_str();
            format!("The {role} ids are written like `{example}`. They are read like `17`.")
        })
    }

    pub(crate) fn strip_fraction(self, id: &str) -> &str {
        let is_dropped =
            if id.contains(',') { self.has_comma_fractions } else { self.has_point_fractions };
        strip_any_zeros(id).filter(|_| is_dropped).unwrap_or(id)
    }

    /// Returns an id as release 0.5 read it, if that kept a fraction which is dropped now.
    pub(crate) fn find_former_id(self, cell: &str) -> Option<&str> {
        let id = unwrap_id(cell)?;
        let was_dropped = self.was_point_dropped && strip_zero_fraction(id).is_some();
        (!was_dropped && self.strip_fraction(id) != id).then_some(id)
    }

    pub(crate) fn parse_id(self, cell: Option<&str>) -> Result<&str, String> {
        let role = self.role.as_str();
        let id = if self.is_literal { cell } else { cell.and_then(unwrap_id) };
        let id = id.ok_or_else(|| format!("no {role} id"))?;
        let problem = match id {
            _ if id.len() > ID_BYTES_MAX => "is longer than 128 bytes; use a shorter one",
            _ if id.contains(char::is_control) => {
                "has a line break or several values; write one id"
            }
            _ if self.is_literal => return Ok(id),
            _ if id.starts_with('[') && id.ends_with(']') => "is a list; write one row for each id",
            _ if has_exponent(id) => {
                "is lost: a spreadsheet rounded it to a form like 1.23E+11; export the column as text"
            }
            _ => return Ok(self.strip_fraction(id)),
        };
        Err(format!("the {role} id {problem}"))
    }
}

/// Takes an id out of `"007"`, `="007"` and `'007`. Returns `None` for a placeholder.
pub(crate) fn unwrap_id(cell: &str) -> Option<&str> {
    let cell = present_value(cell)?;
    let quoted = [("=\"", '"'), ("\"", '"'), ("'", '\'')]
        .iter()
        .find_map(|(open, close)| cell.strip_circumfix(open, *close));
    let marked =
        || cell.strip_prefix('\'').filter(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    let id = present_value(quoted.or_else(marked).unwrap_or(cell))?;
    // The other errors of spreadsheets look like `#NAME?` or `#WERT!` in every language.
    let is_error = id.starts_with('#') && id.ends_with(['!', '?']);
    (!is_error && !PLACEHOLDERS.iter().any(|word| word.eq_ignore_ascii_case(id))).then_some(id)
}

/// Returns whether an id looks like `257,001`. The app may know it without the marks.
pub(crate) fn is_formatted_id(id: &str) -> bool {
    let is_grouped = id.split_once([',', '.']).is_some_and(|(first, rest)| {
        is_digits(first) && rest.split([',', '.']).all(|group| group.len() == 3 && is_digits(group))
    });
    is_grouped || id.contains(|c| matches!(c, '\u{a0}' | '\u{202f}' | '０'..='９'))
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

pub(crate) fn strip_zero_fraction(id: &str) -> Option<&str> {
    id.strip_suffix(".0").filter(|whole| is_digits(whole))
}

/// `12E45` is an ordinary id. A rounded number has a decimal sign or a plus.
fn has_exponent(id: &str) -> bool {
    id.split_once(['E', 'e']).is_some_and(|(mantissa, exponent)| {
        id.contains(['.', ',', '+'])
            && is_digits(exponent.trim_start_matches('+'))
            && mantissa.splitn(2, ['.', ',']).all(is_digits)
    })
}
