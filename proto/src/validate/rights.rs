//! The requests of the desk and of audits. No message repeats a user's id or text.

use std::ops::RangeInclusive;

use bailiwick_core::ids::{Issuer, Jurisdiction, Subject, UnixMillis};
use bailiwick_core::places::place_to_code;
use bailiwick_core::time::DAY_MS;

use super::time::parse_time;
use super::{ValidationResult, parse_item_id};
use crate::failure::Failure;
use crate::v1;

/// The characters of a complaint, and of its answer.
const TEXT_CHARS_MAX: usize = 2000;
const LOG_ID_BYTES_MAX: usize = 256;
const PROBES_MAX: usize = 64;
const REFERENCE_CHARS_MAX: usize = 100;
/// The most items whose titles one letter asks for.
pub const LETTER_ITEMS_MAX: usize = 300;

/// A checked request about a named user.
#[derive(Clone)]
pub struct DeskQuery {
    /// The user's id, without blanks around it.
    pub subject: Subject,
    /// The id as it was sent, if it had such blanks.
    pub untrimmed_subject: Option<Subject>,
    /// The place where the user lives.
    pub home: Jurisdiction,
    /// The issuer of the user's tokens, if staff have named one.
    pub issuer: Option<Issuer>,
    /// The time at which the request arrived, if that was earlier.
    pub received: Option<UnixMillis>,
    /// The request's number in the staff's own files.
    pub reference: Option<String>,
}

/// A checked request whose user is not found yet.
pub struct RequestIntake {
    /// The place where the user lives.
    pub home: Jurisdiction,
    /// The time at which the request arrived, if that was earlier.
    pub received: Option<UnixMillis>,
    /// The request's number in the staff's own files.
    pub reference: String,
}

/// Removes the blanks and invisible marks that come along when a text is copied from a mail.
pub fn trim_pasted_text(text: &str) -> &str {
    text.trim_matches(|letter: char| {
        let is_direction = matches!(letter, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        let has_no_width = matches!(letter, '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}');
        letter.is_whitespace() || is_direction || has_no_width
    })
}

fn parse_reference(text: &str) -> ValidationResult<Option<String>> {
    let text = trim_pasted_text(text);
    if text.chars().count() > REFERENCE_CHARS_MAX || text.contains(char::is_control) {
        let problem = format!("must be one line of at most {REFERENCE_CHARS_MAX} characters");
        return Err(refuse("reference", &problem));
    }
    Ok((!text.is_empty()).then(|| text.to_owned()))
}

fn refuse(field: &str, problem: &str) -> Failure {
    Failure::invalid_field(field, format!("{field} {problem}"))
}

/// Reads the code of a place, or the name of a country.
///
/// # Errors
/// A [`Failure`] that names the field, here and in the functions below.
pub fn parse_place(field: &str, text: &str) -> ValidationResult<Jurisdiction> {
    let text = trim_pasted_text(text);
    let code = place_to_code(text, None).unwrap_or_else(|| text.to_owned());
    code.parse()
        .map_err(|_| refuse(field, "must be a jurisdiction such as EU-DE, or a country's name"))
}

/// Checks a request about a named user.
///
/// # Errors
/// [`Failure`].
pub fn validate_desk_request(request: &v1::DeskRequest) -> ValidationResult<DeskQuery> {
    let user = trim_pasted_text(&request.user);
    let issuer = Some(trim_pasted_text(request.issuer()))
        .filter(|text| !text.is_empty())
        .map(str::parse)
        .transpose();
    parse_time("decisions_before", request.decisions_before.as_deref())?;
    Ok(DeskQuery {
        untrimmed_subject: request.user.parse().ok().filter(|_| user != request.user),
        subject: user
            .parse()
            .map_err(|_| refuse("user", "must have 1 to 128 bytes, and no control character"))?,
        home: parse_place("home", &request.home)?,
        issuer: issuer.map_err(|_| refuse("issuer", "must have 1 to 256 bytes"))?,
        received: parse_time("received", request.received.as_deref())?,
        reference: parse_reference(request.reference())?,
    })
}

/// Checks a change for a named user, and returns the part that names the user.
///
/// # Errors
/// [`Failure`].
pub fn validate_desk_change(request: &v1::DeskChangeRequest) -> ValidationResult<v1::DeskRequest> {
    let v1::DeskChangeRequest { kind, user, home, issuer, received, reference, interests } =
        request.clone();
    match (kind.as_str(), interests) {
        ("objection" | "withdrawal", None) => {}
        ("correction", Some(interests)) => drop(super::validate_interests(&interests)?),
        ("correction", None) => return Err(refuse("interests", "is missing; {} removes all")),
        ("objection" | "withdrawal", _) => {
            return Err(refuse("interests", "is only for a correction"));
        }
        _ => return Err(refuse("kind", "must be objection, withdrawal or correction")),
    }
    let named = v1::DeskRequest { user, home, issuer, received, reference, ..Default::default() };
    validate_desk_request(&named).map(|_| named)
}

/// Checks a request that is to stay open.
///
/// # Errors
/// [`Failure`].
pub fn validate_open_request(request: &v1::OpenCaseRequest) -> ValidationResult<RequestIntake> {
    let kinds = ["access", "erasure", "objection", "withdrawal", "correction"];
    if !kinds.contains(&request.kind.as_str()) {
        return Err(refuse(
            "kind",
            "must be access or erasure, or else objection, withdrawal or correction",
        ));
    }
    if !trim_pasted_text(request.note()).is_empty() {
        check_free_text("note", request.note())?;
    }
    Ok(RequestIntake {
        home: parse_place("home", &request.home)?,
        received: parse_time("received", request.received.as_deref())?,
        reference: parse_reference(&request.reference)?
            .ok_or_else(|| refuse("reference", "is missing; use the number of your ticket"))?,
    })
}

/// Checks a request for the facts of a letter, and returns its home.
///
/// # Errors
/// [`Failure`].
pub fn validate_letter_request(request: &v1::LetterFactsRequest) -> ValidationResult<Jurisdiction> {
    if request.items.len() > LETTER_ITEMS_MAX {
        return Err(refuse("items", &format!("has more than {LETTER_ITEMS_MAX} entries")));
    }
    parse_place("home", &request.home)
}

/// Checks the text of a complaint or of an answer.
///
/// # Errors
/// [`Failure`].
pub fn check_free_text(field: &str, text: &str) -> ValidationResult<()> {
    if trim_pasted_text(text).is_empty() || text.chars().count() > TEXT_CHARS_MAX {
        Err(refuse(field, &format!("must have 1 to {TEXT_CHARS_MAX} characters")))
    } else {
        Ok(())
    }
}

/// Checks a complaint.
///
/// # Errors
/// [`Failure`].
pub fn check_complaint(request: &v1::ComplaintRequest) -> ValidationResult<()> {
    check_free_text("text", &request.text)?;
    Some(request.item()).filter(|item| !item.is_empty()).map(parse_item_id).transpose()?;
    if request.log_id().len() > LOG_ID_BYTES_MAX {
        Err(refuse("log_id", "is too long for the `decision.log_id` of a list"))
    } else {
        Ok(())
    }
}

/// Returns the days of a period, counted from 1970-01-01. An end that is not named is open.
///
/// # Errors
/// [`Failure`].
pub fn parse_period(from: &str, to: &str) -> ValidationResult<RangeInclusive<u32>> {
    let parse_day = |field, text| {
        let at = parse_time(field, Some(text))
            .map_err(|_| refuse(field, "must be a day such as 2027-01-31"))?;
        Ok::<_, Failure>(at.map(|at| u32::try_from(at.0 / DAY_MS).unwrap_or_default()))
    };
    let days = parse_day("from", from)?.unwrap_or(0)..=parse_day("to", to)?.unwrap_or(u32::MAX);
    if days.is_empty() { Err(refuse("from", "is after `to`; swap them")) } else { Ok(days) }
}

/// Checks the size of a search for made-up persons.
///
/// # Errors
/// [`Failure`].
pub fn check_probes(request: &v1::ResidencyRequest) -> ValidationResult<()> {
    if request.probes.len() > PROBES_MAX {
        Err(refuse("probes", &format!("has more than {PROBES_MAX} entries")))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_may_be_open_but_not_turned_round() {
        assert_eq!(parse_period("", "1970-01-03").unwrap(), 0..=2);
        assert_eq!(parse_period("1970-01-02", "").unwrap(), 1..=u32::MAX);
        for (from, to, field) in [("2027-02-01", "2027-01-31", "from"), ("", "31.1.", "to")] {
            assert_eq!(parse_period(from, to).unwrap_err().field.unwrap(), field);
        }
    }

    #[test]
    fn a_home_may_be_a_country_and_a_bad_id_is_not_repeated() {
        let ask = |user: &str, home: &str| {
            let user = user.into();
            let home = home.into();
            validate_desk_request(&v1::DeskRequest { user, home, ..Default::default() })
        };
        assert_eq!(ask("=CMD()", "Germany").unwrap().home.as_str(), "DE");
        for pasted in
            ["zelda ", "\u{a0}zelda\r\n", "\u{feff}zelda\u{200b}", "\u{202a}zelda\u{202c}"]
        {
            assert_eq!(ask(pasted, " DE ").unwrap().subject.as_str(), "zelda");
        }
        assert!(!ask("zelda\nz", "DE").err().unwrap().message.contains("zelda"));
        assert_eq!(ask("zelda", "").err().unwrap().field.unwrap(), "home");
    }
}
