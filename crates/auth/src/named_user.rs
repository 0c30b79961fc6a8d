//! The headers with which an API key names its user.

use bailiwick_proto::edge::NamedUser;
use bailiwick_proto::failure::Failure;
use http::HeaderMap;
use percent_encoding::percent_decode;

const HEADERS: [(&str, &str); 4] = [
    ("sub", "x-user"),
    ("home", "x-user-home"),
    ("age_band", "x-user-age-band"),
    ("age_assurance", "x-user-age-assurance"),
];

/// Returns the header that stands for a claim.
pub fn claim_to_header(claim: &str) -> String {
    HEADERS.iter().find(|(name, _)| *name == claim).map_or(claim, |(_, header)| header).to_owned()
}

/// Reads the headers. `None` if there is none of them.
///
/// # Errors
/// A [`Failure`] that names a header which came twice, or is no text.
pub fn read_named_user(headers: &HeaderMap) -> Result<Option<NamedUser>, Failure> {
    let read_header = |(_, name): (&str, &str)| {
        let refuse = |problem| Failure::invalid_field(name, format!("{name} {problem}"));
        let mut values = headers.get_all(name).iter();
        let Some(value) = values.next() else { return Ok(None) };
        if values.next().is_some() {
            return Err(refuse("came twice"));
        }
        let text = percent_decode(value.as_bytes()).decode_utf8();
        text.map(|text| Some(text.into_owned())).map_err(|_| refuse("is not percent-encoded UTF-8"))
    };
    let [sub, home, age_band, age_assurance] = HEADERS.map(read_header);
    let user =
        NamedUser { sub: sub?, home: home?, age_band: age_band?, age_assurance: age_assurance? };
    Ok(Some(user).filter(|user| *user != NamedUser::default()))
}
