//! The canonical form of a pack: keys in the schema's order, one a line, and an empty line before each entry.

use std::ops::Range;

use bailiwick_core::policy::PACK_FIELDS;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// A line of the result: a key with its value, or a header such as `[[rules]]`.
#[derive(Default)]
struct OutputLine {
    text: String,
    /// The bytes of the original that the line stands for.
    origin: Range<usize>,
    comments_above: String,
}

#[derive(Default)]
struct PackLayout {
    lines: Vec<OutputLine>,
    /// The bytes of all single values. A `#` in them begins no comment.
    values: Vec<Range<usize>>,
}

/// Formats a valid pack of schema 2. A comment stays with its line, or else with the next one.
pub(super) fn format_pack(text: &str) -> Option<String> {
    let text = text.trim_start_matches('\u{feff}');
    let mut layout = PackLayout::default();
    layout.add_table("", DeTable::parse(text).ok()?.get_ref());
    let first = layout.lines.iter().map(|line| line.origin.start).min()?;
    let mut output = String::new();
    let mut tail = String::new();
    let mut comment_end = 0;
    for (at, _) in text.match_indices('#') {
        if at < comment_end || layout.values.iter().any(|value| value.contains(&at)) {
            continue;
        }
        let comment = text.get(at..)?.lines().next()?.trim_end();
        comment_end = at + comment.len();
        let line_start = text.get(..at)?.rfind('\n').map_or(0, |end| end + 1);
        let following = layout.lines.iter_mut().filter(|line| line.origin.end > line_start);
        match following.min_by_key(|line| line.origin.end) {
            _ if at < first => output += &format!("{comment}\n"),
            Some(line) if line.origin.end <= at => line.text += &format!("  {comment}"),
            Some(line) => line.comments_above += &format!("{comment}\n"),
            None => tail += &format!("{comment}\n"),
        }
    }
    for line in layout.lines {
        let gap = if line.text.starts_with('[') { "\n" } else { "" };
        output += &format!("{gap}{}{}\n", line.comments_above, line.text);
    }
    Some(output + &tail)
}

fn is_entry_list(value: &DeValue<'_>) -> bool {
    value.as_array().is_some_and(|list| list.iter().any(|entry| entry.get_ref().is_table()))
}

fn sort_keys<'a, 'i>(
    prefix: &str,
    table: &'a DeTable<'i>,
) -> Vec<(&'a str, &'a Spanned<DeValue<'i>>)> {
    let mut entries: Vec<_> =
        table.iter().map(|(key, value)| (key.get_ref().as_ref(), value)).collect();
    let position =
        |key| PACK_FIELDS.iter().position(|(path, _)| path.strip_prefix(prefix) == Some(key));
    entries.sort_by_key(|(key, value)| (is_entry_list(value.get_ref()), position(*key), *key));
    entries
}

impl PackLayout {
    fn add_table(&mut self, prefix: &str, table: &DeTable<'_>) {
        for (key, value) in sort_keys(prefix, table) {
            let inner = format!("{prefix}{key}.");
            if let Some(entries) = value.get_ref().as_array()
                && is_entry_list(value.get_ref())
            {
                for entry in entries {
                    let start = entry.span().start;
                    self.lines.push(OutputLine {
                        text: format!("[[{key}]]"),
                        origin: start..start + 1,
                        ..OutputLine::default()
                    });
                    if let Some(table) = entry.get_ref().as_table() {
                        self.add_table(&inner, table);
                    }
                }
            } else {
                let known = self.values.len();
                let text = format!("{key} = {}", self.format_value(&inner, value));
                let end = self
                    .values
                    .iter()
                    .skip(known)
                    .map(|span| span.end)
                    .fold(value.span().end, usize::max);
                self.lines.push(OutputLine {
                    text,
                    origin: value.span().start..end,
                    ..OutputLine::default()
                });
            }
        }
    }

    fn format_value(&mut self, prefix: &str, value: &Spanned<DeValue<'_>>) -> String {
        let single = match value.get_ref() {
            DeValue::Array(list) => {
                return format!(
                    "[{}]",
                    list.iter()
                        .map(|one| self.format_value(prefix, one))
                        .collect::<Vec<_>>()
                        .join(", ")
                );
            }
            DeValue::Table(table) => {
                let pairs = sort_keys(prefix, table)
                    .into_iter()
                    .map(|(key, one)| format!("{key} = {}", self.format_value(prefix, one)));
                return format!("{{ {} }}", pairs.collect::<Vec<_>>().join(", "));
            }
            DeValue::String(text) => toml::Value::from(text.as_ref()).to_string(),
            DeValue::Integer(number) => {
                i64::from_str_radix(number.as_str(), number.radix()).unwrap_or_default().to_string()
            }
            DeValue::Float(number) => {
                format!("{:?}", number.as_str().parse::<f64>().unwrap_or_default())
            }
            DeValue::Boolean(flag) => flag.to_string(),
            DeValue::Datetime(day) => day.to_string(),
        };
        self.values.push(value.span());
        single
    }
}
