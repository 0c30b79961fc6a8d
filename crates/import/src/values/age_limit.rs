//! Age limits as shops and rating boards write them.

use super::number::parse_number;
use super::text::{fold_text, has_word, narrow_char};

/// The highest limit that a rating board or a law sets.
pub(crate) const USUAL_YEARS_MAX: u32 = 21;
/// The labels without a number, by their lowest age.
const LABELS: [(u32, &str); 4] = [
    (
        0,
        "g pg u e tvy tvg tvpg all allages everyone nonadult ohnealtersbeschrankung touspublics livre 全年齢",
    ),
    (13, "t teen"),
    (17, "r m mature tvma"),
    (18, "x ao nc17 adult adults adultsonly keinejugendfreigabe 成人向け"),
];
/// The letters before the number in a board's label.
const BOARDS: &str = "pg tv tvy r e ma fsk usk pegi ab";
const MONTHS: &str = "month monat mois mes maand мес 月";

fn find_label(text: &str) -> Option<u32> {
    let word = fold_text(text);
    LABELS.iter().find(|(_, labels)| has_word(labels, &word)).map(|(years, _)| *years)
}

/// Returns whether a text is an age limit and no number of stars, like `R`, `PG-13` and `16+`.
pub(crate) fn is_age_label(text: &str) -> bool {
    find_label(text).is_some()
        || text.strip_suffix('+').is_some_and(|years| years.parse::<u8>().is_ok())
        || has_word(BOARDS, fold_text(text).trim_end_matches(|c: char| c.is_ascii_digit()))
}

/// Returns the years of `18`, `ab 16 Jahren`, `TV-MA` or `6 months`. A range counts as its lowest age.
pub(crate) fn parse_age_limit(text: &str) -> Option<u32> {
    if has_word("no none false keine", &fold_text(text)) {
        return Some(0);
    }
    if let Some(number) = parse_number(text) {
        return (number >= 0.0 && number.fract() == 0.0).then_some(number as u32);
    }
    find_label(text).or_else(|| {
        let text = text.chars().map(narrow_char).collect::<String>().to_lowercase();
        let digits = text.split(|c: char| !c.is_ascii_digit()).find(|part| !part.is_empty())?;
        let number: u32 = digits.parse().ok()?;
        let (_, unit) = text.split_once(digits)?;
        Some(if MONTHS.split(' ').any(|month| unit.contains(month)) { number / 12 } else { number })
    })
}
