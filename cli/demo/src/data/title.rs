//! Parses the titles of data sets, such as `Shawshank Redemption, The (1994)`. Some contain control characters that a
//! crawler left in them.

/// Replaces each control character by a space, because the API refuses control characters. Does the same with no-break
/// spaces.
pub fn replace_control_chars(text: &str) -> String {
    text.replace(|c: char| c.is_control() || c == '\u{a0}', " ").trim().to_owned()
}

/// Returns the title in reading order, and the year if one stands at the end.
pub(super) fn parse_title(text: &str) -> (String, Option<i16>) {
    let text = text.trim();
    let (name, year) = match text.strip_suffix(')').and_then(|rest| rest.rsplit_once('(')) {
        Some((name, year)) if year.len() == 4 && year.parse::<i16>().is_ok() => {
            (name.trim_end(), year.parse().ok())
        }
        _ => (text, None),
    };
    (move_article_first(name), year)
}

/// Turns `Usual Suspects, The` into `The Usual Suspects`, also before a second title in brackets.
fn move_article_first(name: &str) -> String {
    let (first, rest) = match name.find(" (") {
        Some(at) => name.split_at(at),
        None => (name, ""),
    };
    match first.rsplit_once(", ") {
        Some((stem, article @ ("The" | "A" | "An"))) => format!("{article} {stem}{rest}"),
        _ => name.to_owned(),
    }
}

/// Returns the first midnight of a year (UTC) in RFC 3339, or `None` if the year does not have four digits.
pub(super) fn year_to_timestamp(year: i16) -> Option<String> {
    (1000..=9999).contains(&year).then(|| format!("{year}-01-01T00:00:00Z"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_become_spaces() {
        assert_eq!(replace_control_chars("Jaws\u{85}2,\u{a0}The\t"), "Jaws 2, The");
    }

    #[test]
    fn titles_are_put_in_reading_order() {
        for (text, title, year) in [
            ("Toy Story (1995)", "Toy Story", Some(1995)),
            ("Shawshank Redemption, The (1994)", "The Shawshank Redemption", Some(1994)),
            ("Amelie (Fabuleux destin, Le) (2001) ", "Amelie (Fabuleux destin, Le)", Some(2001)),
            ("Bug's Life, A (1998)", "A Bug's Life", Some(1998)),
            ("General, The (Le, Die) (1926)", "The General (Le, Die)", Some(1926)),
            ("Moonlight", "Moonlight", None),
            ("Death Note (2006–2007)", "Death Note (2006–2007)", None),
            ("", "", None),
            (")", ")", None),
        ] {
            assert_eq!(parse_title(text), (title.to_owned(), year), "{text}");
        }
    }
}
