//! Splits a row whose values may stand in quotes.
//!
//! The csv crate reads a whole file. After a quote that is never closed, it takes the next rows for text and loses them
//! without a message. Here the caller learns of the quote, and can go on with the next line.

use csv::StringRecord;

/// The state of the quotes of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum QuoteState {
    /// Every quoted value ends with its closing quote.
    Closed,
    /// Text follows a closing quote.
    TextAfterQuote,
    /// The last quoted value has no closing quote.
    Open,
    /// Both: no further line can mend the row.
    OpenAfterText,
}

/// Splits a row at `separator` into `values`. `escape` is the character in front of a quote that belongs to a value: a
/// second quote, or a backslash.
pub(super) fn split_row(
    row: &str,
    separator: char,
    escape: char,
    values: &mut StringRecord,
) -> QuoteState {
    values.clear();
    let mut state = QuoteState::Closed;
    let mut rest = row;
    loop {
        let mut value = String::new();
        let quoted = rest.trim_start_matches(' ').strip_prefix('"');
        if let Some(text) = quoted {
            match read_quoted(text, escape, &mut value) {
                Some(after) => rest = after,
                None if state == QuoteState::Closed => return QuoteState::Open,
                None => return QuoteState::OpenAfterText,
            }
        }
        let (text, next) = match rest.split_once(separator) {
            Some((text, next)) => (text, Some(next)),
            None => (rest, None),
        };
        if quoted.is_none() {
            values.push_field(text);
        } else {
            if !text.trim().is_empty() {
                state = QuoteState::TextAfterQuote;
            }
            value.push_str(text);
            values.push_field(&value);
        }
        match next {
            Some(next) => rest = next,
            None => return state,
        }
    }
}

/// Appends the text before the closing quote to `value`. Returns the text after that quote, or `None` without one.
fn read_quoted<'a>(text: &'a str, escape: char, value: &mut String) -> Option<&'a str> {
    let mut rest = text.chars();
    while let Some(character) = rest.next() {
        let next = rest.clone().next().filter(|next| *next == '"' || *next == escape);
        match next {
            Some(escaped) if character == escape => {
                value.push(escaped);
                rest.next();
            }
            _ if character == '"' => return Some(rest.as_str()),
            _ => value.push(character),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_are_read_in_both_ways_of_escaping() {
        for (row, escape, expected, state) in [
            (r#"1;"a; b";c"#, '"', &["1", "a; b", "c"][..], QuoteState::Closed),
            (r#"";";"""a"" b""#, '"', &[";", "\"a\" b"], QuoteState::Closed),
            (r#""a \"b\" c";"d\\""#, '\\', &["a \"b\" c", "d\\"], QuoteState::Closed),
            (r#""C:\new";"#, '\\', &["C:\\new", ""], QuoteState::Closed),
            (r#"a "b" c;"#, '"', &["a \"b\" c", ""], QuoteState::Closed),
            (r#""a" b;c"#, '"', &["a b", "c"], QuoteState::TextAfterQuote),
            (r#"a;"b;c"#, '"', &["a"], QuoteState::Open),
            (r#""a" b;"c"#, '"', &["a b"], QuoteState::OpenAfterText),
            ("", '"', &[""], QuoteState::Closed),
        ] {
            let mut values = StringRecord::new();
            assert_eq!(split_row(row, ';', escape, &mut values), state, "{row}");
            assert_eq!(values, *expected, "{row}");
        }
    }
}
