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

/// A checked request about a named user.
pub struct DeskQuery {
    /// The user's id.
    pub subject: Subject,
    /// The place where the user lives.
    pub home: Jurisdiction,
    /// The issuer of the user's tokens, if staff have named one.
    pub issuer: Option<Issuer>,
    /// The time at which the request arrived, if that was earlier.
    pub received: Option<UnixMillis>,
}

fn refuse(field: &str, problem: &str) -> Failure {
    Failure::invalid_field(field, format!("{field} {problem}"))
}

/// Reads the code of a place, or the name of a country.
///
/// # Errors
/// A [`Failure`] that names the field, here and in the functions below.
pub fn parse_place(field: &str, text: &str) -> ValidationResult<Jurisdiction> {
    let code = place_to_code(text.trim(), None).unwrap_or_else(|| text.to_owned());
    code.parse().map_err(|_| refuse(field, "must be a place such as EU-DE, or a country's name"))
}

/// Checks a request about a named user.
///
/// # Errors
/// [`Failure`].
pub fn validate_desk_request(request: &v1::DeskRequest) -> ValidationResult<DeskQuery> {
    let subject = request.user.parse();
    let issuer = Some(request.issuer()).filter(|text| !text.is_empty()).map(str::parse).transpose();
    parse_time("decisions_before", request.decisions_before.as_deref())?;
    Ok(DeskQuery {
        subject: subject
            .map_err(|_| refuse("user", "must have 1 to 128 bytes, and no control character"))?,
        home: parse_place("home", &request.home)?,
        issuer: issuer.map_err(|_| refuse("issuer", "must have 1 to 256 bytes"))?,
        received: parse_time("received", request.received.as_deref())?,
    })
}

/// Checks the text of a complaint or of an answer.
///
/// # Errors
/// [`Failure`].
pub fn check_free_text(field: &str, text: &str) -> ValidationResult<()> {
    if text.trim().is_empty() || text.chars().count() > TEXT_CHARS_MAX {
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
        assert!(!ask("zelda\n", "DE").err().unwrap().message.contains("zelda"));
        assert_eq!(ask("zelda", "").err().unwrap().field.unwrap(), "home");
    }
}
