//! Checks of the requests that make a server key, or that only such a key may send.

use std::collections::BTreeSet;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::NodeName;
use bailiwick_core::limits::{
    BATCH_ENTRIES_MAX, BATCH_LIST_ITEMS_MAX, BATCH_LISTS_MAX, SLATE_ITEMS_DEFAULT, SLATE_ITEMS_MAX,
    TOKEN_LIFE_S_MAX,
};
use bailiwick_core::policy::{EventPlacement, Service};

use super::{ValidationResult, check_len, parse_enum, parse_id, validate_optional};
use crate::failure::Failure;
use crate::token_scope::TokenScope;
use crate::v1;

const TOKEN_LIFE_S_DEFAULT: u32 = 900;

/// Returns the answer of a node to a request that no longer fits into its part of a batch. The router asks again.
#[must_use]
pub fn defer_batch_entry() -> v1::BatchError {
    v1::BatchError {
        kind: ErrorKind::Overloaded.to_string(),
        message: "the answers before this one fill the message; send this request again".into(),
        field: Some("requests".into()),
    }
}

impl v1::BatchError {
    /// Returns true for the answer of [`defer_batch_entry`]. No failure of a single request names the field `requests`.
    #[must_use]
    pub fn is_deferral(&self) -> bool {
        self.kind == ErrorKind::Overloaded.as_str() && self.field() == "requests"
    }
}

impl From<Failure> for v1::BatchError {
    fn from(Failure { kind, message, field, .. }: Failure) -> Self {
        Self { kind: kind.to_string(), message, field }
    }
}

impl From<Failure> for v1::RecordEventsResponse {
    fn from(failure: Failure) -> Self {
        Self { error: Some(failure.into()), ..Self::default() }
    }
}

impl v1::RecordEventsResponse {
    /// Returns the kind of the error, if this entry of a batch has failed.
    #[must_use]
    pub fn error_kind(&self) -> Option<ErrorKind> {
        let name = &self.error.as_ref()?.kind;
        let kind = ErrorKind::ALL.into_iter().find(|kind| kind.as_str() == name);
        Some(kind.unwrap_or(ErrorKind::Broken))
    }

    /// Returns true if the events wait for their group's quorum on one node.
    #[must_use]
    pub fn is_buffered(&self) -> bool {
        matches!(EventPlacement::from_name(&self.stored), Some(EventPlacement::Buffer(_)))
    }
}

/// Checks the size of a batch of events. A fault in one of its requests fails only that one.
///
/// # Errors
/// A [`Failure`] that names the field `requests`.
pub fn check_events_batch(batch: &v1::RecordEventsBatchRequest) -> ValidationResult<()> {
    check_len("requests", batch.requests.len(), BATCH_ENTRIES_MAX)
}

/// Returns the most items that the answer to one request of a batch can have.
#[must_use]
pub fn count_asked_items(entry: &v1::BatchRequestEntry) -> u32 {
    let Some(request) = &entry.request else { return SLATE_ITEMS_DEFAULT };
    let candidates = u32::try_from(request.candidates.len()).ok().filter(|count| *count > 0);
    request.limit.or(candidates).unwrap_or(SLATE_ITEMS_DEFAULT).min(SLATE_ITEMS_MAX)
}

/// Checks the size of a batch. A fault in one of its requests fails only that one.
///
/// # Errors
/// A [`Failure`] that names the field `requests`.
pub fn check_batch_size(batch: &v1::RecommendBatchRequest) -> ValidationResult<()> {
    check_len("requests", batch.requests.len(), BATCH_LISTS_MAX)?;
    match batch.requests.iter().map(count_asked_items).sum() {
        ..=BATCH_LIST_ITEMS_MAX => Ok(()),
        items => Err(Failure::invalid_field(
            "requests",
            format!(
                "requests ask for {items} items, at most {BATCH_LIST_ITEMS_MAX} fit; send them in parts"
            ),
        )),
    }
}

/// Returns the scopes that a token should have, if the request names any, and its life in seconds.
///
/// # Errors
/// A [`Failure`] that names the invalid field.
pub fn validate_token_request(
    request: &v1::CreateTokenRequest,
) -> ValidationResult<(BTreeSet<TokenScope>, u64)> {
    let life_s = u64::from(request.life_s.unwrap_or(TOKEN_LIFE_S_DEFAULT));
    if !(1..=TOKEN_LIFE_S_MAX).contains(&life_s) {
        return Err(Failure::invalid_field(
            "life_s",
            format!("life_s must be 1 to {TOKEN_LIFE_S_MAX}"),
        ));
    }
    let parse = |word: &str| word.parse().ok().filter(|scope| TokenScope::OF_USERS.contains(scope));
    let scopes = request.scope().split_ascii_whitespace().map(parse).collect::<Option<_>>();
    let message = "scope may have only recommend, events and person, separated by spaces";
    Ok((scopes.ok_or_else(|| Failure::invalid_field("scope", message))?, life_s))
}

/// Returns the scopes of a new server key.
///
/// # Errors
/// A [`Failure`] that names the invalid field.
pub fn validate_key_request(
    request: &v1::CreateServerKeyRequest,
) -> ValidationResult<BTreeSet<TokenScope>> {
    parse_id::<NodeName>("name", &request.name)?;
    validate_optional(request.service.as_deref(), |text| parse_enum::<Service>("service", text))?;
    let Some(words) = &request.scope else { return Ok(TokenScope::OF_USERS.into()) };
    let refuse = |problem: &str| Failure::invalid_field("scope", format!("scope {problem}"));
    let mut scopes = BTreeSet::new();
    for word in words.split_ascii_whitespace() {
        scopes.insert(word.parse::<TokenScope>().map_err(|error| refuse(&error.to_string()))?);
    }
    if scopes.contains(&TokenScope::Guardian) {
        return Err(refuse("can't have `guardian`, since a key names no child"));
    }
    if scopes.is_empty() {
        Err(refuse("is empty; name one, such as recommend"))
    } else {
        Ok(scopes)
    }
}
