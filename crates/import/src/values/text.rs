//! Text: folding for comparison, missing values, and titles without markup.

use unicode_normalization::UnicodeNormalization as _;

/// The words by which databases and data frames mark a missing value.
const NULL_WORDS: [&str; 8] =
    ["null", "\\N", "nan", "nat", "<na>", "undefined", "(not set)", "(null)"];
const HTML_TAGS: &str = "a b i u s p em strong span div br font small big sup sub mark ul ol li img h1 h2 h3 h4 h5 h6 hr \
    meta table thead tbody tr td th blockquote section";
const ACCENTS: [(&str, char); 14] = [
    ("àáâãäåąă", 'a'),
    ("çćč", 'c'),
    ("èéêëęě", 'e'),
    ("ğ", 'g'),
    ("ìíîïı", 'i'),
    ("ł", 'l'),
    ("ñńň", 'n'),
    ("òóôõöøőº", 'o'),
    ("ř", 'r'),
    ("śšşș", 's'),
    ("ťț", 't'),
    ("ùúûüůű", 'u'),
    ("ý", 'y'),
    ("źżž", 'z'),
];
/// The longest title that the catalog takes.
const TITLE_BYTES_MAX: usize = 1024;

/// Returns the letters and digits of a text, in lower case and without accents.
pub(crate) fn fold_text(text: &str) -> String {
    let strip_accent = |c: char| {
        if c.is_ascii() {
            c
        } else {
            ACCENTS.iter().find(|(accented, _)| accented.contains(c)).map_or(c, |(_, plain)| *plain)
        }
    };
    text.chars()
        .map(narrow_char)
        .flat_map(char::to_lowercase)
        .filter(|c| c.is_alphanumeric())
        .map(strip_accent)
        .collect()
}

/// Turns a full-width character into its ASCII twin.
pub(crate) fn narrow_char(c: char) -> char {
    match c {
        '！'..='～' => char::from_u32(u32::from(c) - 0xfee0).unwrap_or(c),
        _ => c,
    }
}

/// Returns whether a list of words, joined by blanks, has `word`.
pub(crate) fn has_word(words: &str, word: &str) -> bool {
    words.as_bytes().split(|byte| *byte == b' ').any(|known| known == word.as_bytes())
}

/// Returns whether a text is one e-mail address.
pub(crate) fn is_email_address(text: &str) -> bool {
    let has_parts =
        text.split_once('@').is_some_and(|(name, host)| !name.is_empty() && host.contains('.'));
    has_parts && !text.contains([' ', '/'])
}

/// Returns a cell without the blanks around it, or `None` if it has no value.
pub(crate) fn present_value(cell: &str) -> Option<&str> {
    let cell = cell
        .trim_matches(|c: char| c.is_whitespace() || matches!(c, '\0' | '\u{200b}' | '\u{feff}'));
    let is_name = matches!(cell, "Nan" | "Nat" | "nat");
    (!cell.is_empty()
        && (is_name || !NULL_WORDS.iter().any(|word| word.eq_ignore_ascii_case(cell))))
    .then_some(cell)
}

/// Removes the color codes of text that was copied from a terminal.
fn strip_color_codes(text: &str) -> String {
    let mut parts = text.split("\u{1b}[");
    let first = parts.next();
    let rest = parts.map(|part| {
        part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';')
            .strip_prefix('m')
            .unwrap_or(part)
    });
    first.into_iter().chain(rest).collect()
}

/// Returns one line of text without HTML, of at most 1024 bytes.
pub(crate) fn to_plain_text(text: &str) -> String {
    to_plain_line(text, TITLE_BYTES_MAX)
}

/// Returns one line of text without HTML, of at most `bytes_max` bytes.
pub(crate) fn to_plain_line(text: &str, bytes_max: usize) -> String {
    let text = strip_color_codes(text);
    let mut parts = text.split('<');
    let mut bare = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let name = part
            .trim_start_matches('/')
            .split([' ', '/', '>'])
            .next()
            .unwrap_or_default()
            .to_lowercase();
        let tag = if has_word(HTML_TAGS, &name) { part.split_once('>') } else { None };
        match tag {
            Some((_, rest)) if has_word("br p div li td th h1 h2 h3 h4", &name) => {
                bare.extend([" ", rest])
            }
            Some((_, rest)) => bare.push_str(rest),
            None => bare.extend(["<", part]),
        }
    }
    let decoded = html_escape::decode_html_entities(&bare);
    let words: Vec<&str> = decoded
        .split(|c: char| c.is_whitespace() || c.is_control())
        .filter(|word| !word.is_empty())
        .collect();
    let mut plain = words.join(" ");
    if !plain.is_ascii() {
        plain = plain.nfc().collect();
    }
    if plain.len() > bytes_max {
        plain.truncate(plain.floor_char_boundary(bytes_max - '…'.len_utf8()));
        plain.push('…');
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn titles_lose_markup_only() {
        assert_eq!(to_plain_text("<b>A</b>&amp;B<br/>C\n D"), "A&B C D");
        assert_eq!(to_plain_text("\u{1b}[1;32mmint\u{1b}[0m [2m]"), "mint [2m]");
        assert_eq!(to_plain_text("Vec<T> for <3 & more"), "Vec<T> for <3 & more");
        assert!(to_plain_text(&"é".repeat(2000)).len() <= TITLE_BYTES_MAX);
    }
}
