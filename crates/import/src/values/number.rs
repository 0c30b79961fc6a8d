//! Numbers as people and spreadsheets write them.

use super::text::{fold_text, has_word, narrow_char};

fn is_like_thousands(whole: &str, fraction: &str) -> bool {
    fraction.len() == 3 && whole.len() <= 3 && !whole.starts_with(['0', '-'])
}

/// Parses a finite number. The decimal sign may be a comma.
pub(crate) fn parse_number(text: &str) -> Option<f64> {
    let plain = || {
        text.trim().chars().map(narrow_char).collect::<String>().replace(',', ".").replace('−', "-")
    };
    text.parse().or_else(|_| plain().parse()).ok().filter(|number: &f64| number.is_finite())
}

/// A price, and whether its one mark could also be a decimal sign, as in `1.299`.
pub(crate) struct Price {
    pub(crate) amount: f64,
    pub(crate) is_ambiguous: bool,
    /// The decimal sign. In an ambiguous price, the mark that could be one.
    pub(crate) decimal_sign: Option<char>,
}

/// Parses `1.299,00 €`, `$1,299.00`, `CHF 1'299.–` or `129.50 EUR`. The last mark is the decimal sign, unless it
/// stands before each group of three digits.
pub(crate) fn parse_price(text: &str) -> Option<Price> {
    if text.contains(['e', 'E'])
        && let Some(amount) = parse_number(text)
    {
        return (amount >= 0.0).then_some(Price {
            amount,
            is_ambiguous: false,
            decimal_sign: None,
        });
    }
    let text: String = text
        .chars()
        .map(narrow_char)
        .filter(|c| !c.is_whitespace() && !"'’".contains(*c))
        .collect();
    let (sign, rest) = text.split_at(text.find(|c: char| c.is_ascii_digit())?);
    let number = rest.trim_end_matches(|c: char| !c.is_ascii_digit());
    if sign.contains(['-', '−', '#'])
        || number.contains(|c: char| !c.is_ascii_digit() && !".,".contains(c))
    {
        return None;
    }
    let Some(at) = number.rfind(['.', ',']) else {
        let amount = if sign == "." { text.parse() } else { number.parse() };
        return Some(Price { amount: amount.ok()?, is_ambiguous: false, decimal_sign: None });
    };
    let (whole, fraction) = number.split_at(at);
    let (mark, fraction) = fraction.split_at(1);
    let is_ambiguous = is_like_thousands(whole, fraction);
    let point =
        if is_ambiguous || (fraction.len() == 3 && whole.contains(mark)) { "" } else { "." };
    let is_grouped = whole.split(['.', ',']).skip(1).all(|group| (2..=3).contains(&group.len()));
    let amount = format!("{}{point}{fraction}", whole.replace(['.', ','], "")).parse().ok()?;
    let decimal_sign = if is_ambiguous || !point.is_empty() {
        mark.chars().next()
    } else {
        ['.', ','].into_iter().find(|other| !mark.contains(*other))
    };
    is_grouped.then_some(Price { amount, is_ambiguous, decimal_sign })
}

/// Parses `4,5`, `4 stars`, `4/5` or `★★★★☆`.
pub(crate) fn parse_rating(text: &str) -> Option<f64> {
    parse_number(text).or_else(|| {
        if text.starts_with('★') && text.chars().all(|c| matches!(c, '★' | '☆')) {
            return Some(text.matches('★').count() as f64);
        }
        let (number, unit) = text.split_once([' ', '/'])?;
        let stars = parse_number(number)?;
        let units = "5 star stars stern sterne etoiles estrellas outof5 outof5stars von5";
        has_word(units, &fold_text(unit)).then_some(stars)
    })
}

/// Returns whether a count is above zero, whatever its thousands marks and its unit. `None` means no number.
pub(crate) fn is_positive_count(text: &str) -> Option<bool> {
    let digits = || {
        text.chars()
            .map(narrow_char)
            .take_while(|c| !c.is_alphabetic())
            .filter(char::is_ascii_digit)
    };
    digits().next()?;
    Some(
        !text.starts_with(['-', '−', '('])
            && !text.ends_with('-')
            && digits().any(|digit| digit != '0'),
    )
}

/// Writes a float. Beyond 15 digits it has an exponent, which shows that an id has lost digits.
pub(crate) fn float_to_text(number: f64) -> String {
    if number.abs() < 1e15 { number.to_string() } else { format!("{number:E}").replace('E', "E+") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prices_are_read_as_each_country_writes_them() {
        let parse = |text| parse_price(text).map(|price| price.amount);
        for text in [
            "1.299,00 €",
            "$1,299.00",
            "CHF 1'299.–",
            "1 299,00",
            "1299 EUR",
            "Rs. 1,299",
            "1299.0000",
            "1.299E+03",
        ] {
            assert_eq!(parse(text), Some(1299.0), "{text}");
        }
        assert_eq!(
            ["0,125", "1.299.000", "89,00 EUR"].map(parse),
            [Some(0.125), Some(1_299_000.0), Some(89.0)]
        );
        assert_eq!(["on request", "10-20", "-5", "1.2.3", "#DIV/0!"].map(parse), [None; 5]);
    }
}
