//! The checks of `bailiwick.v1` messages. Router and node use the same ones.
//!
//! Each check turns a message into a typed value. A failure names the exact path of the invalid field, for example
//! `events[3].item`.

use std::collections::BTreeSet;
use std::str::FromStr;

use bailiwick_core::circles::LearningCircles;
use bailiwick_core::ids::{IdError, ItemId, Jurisdiction, Subject, UnixMillis};
use bailiwick_core::limits;
use bailiwick_core::policy::{
    Consent, ListPurpose, LocalHour, ParseEnumError, PersonalizationToggle, SensitiveConsent,
};
use bailiwick_core::ranking::spell_category;

use crate::failure::Failure;
use crate::v1;

mod attribute_names;
mod backend;
mod event;
mod event_json;
mod event_kind;
mod filter;
mod item;
mod json;
mod objectives;
mod patch;
mod reason;
mod rights;
mod row;
mod shop;
mod text;
mod time;

pub use attribute_names::{
    AttributeChange, PUBLIC_FIELDS, has_attribute_name, validate_attribute_change,
};
pub use backend::{
    check_batch_size, check_events_batch, count_asked_items, defer_batch_entry,
    validate_key_request, validate_token_request,
};
pub use event::{
    CheckedEvent, ChoiceTimes, EventBatch, FormerIdentity, ImportRow, OrderCurrencies, PlayOutcome,
    RATING_MAX, RATING_MIN, UndoTarget, check_guest_events, validate_events, validate_import_row,
};
pub use event_json::{JsonEvents, JsonEventsBatch};
pub use event_kind::{EventKind, EventKindSet};
pub use filter::ItemFilter;
pub use item::{ItemRecord, validate_item};
pub use json::read_json;
pub use objectives::{ObjectiveFault, validate_objectives};
pub use patch::{PatchRecord, validate_patch};
pub use reason::{CardReason, ReasonKey};
pub use rights::{
    DeskQuery, LETTER_ITEMS_MAX, RequestIntake, check_complaint, check_free_text, check_probes,
    parse_period, parse_place, trim_pasted_text, validate_desk_change, validate_desk_request,
    validate_letter_request, validate_open_request,
};
pub use row::{
    NamedRow, RowBoost, RowExperiment, RowKind, RowPin, RowSchedule, parse_row_name, validate_row,
};
pub use shop::{AttributeAccess, validate_shop};
pub use text::normalize_text;

use text::{validate_label, validate_opaque};

type ValidationResult<T> = Result<T, Failure>;

/// A checked request for recommendations.
#[derive(Debug, Clone, PartialEq)]
pub struct RecommendQuery {
    /// The row: the name of a [`RowKind`], or one that the operator may have defined.
    pub row: String,
    /// True once the request has fallen to the control arm of the row's experiment.
    pub is_control: bool,
    /// The number of items to return, from 1 to [`limits::SLATE_ITEMS_MAX`].
    pub limit: u32,
    /// The items of this session, oldest first.
    pub session: Vec<ItemId>,
    /// The item that the user is looking at.
    pub item: Option<ItemId>,
    /// The items in the cart.
    pub items: Vec<ItemId>,
    /// The words that the user searches for.
    pub words: Option<String>,
    /// The category that the user is looking at.
    pub category: Option<String>,
    /// The language that the user reads.
    pub language: Option<String>,
    /// The items that must not be recommended.
    pub exclude: BTreeSet<ItemId>,
    /// The filter that recommended items must pass.
    pub filter: ItemFilter,
    /// The only items that are ranked.
    pub candidates: Option<Vec<ItemId>>,
    /// The weight of their order, from 0 to 100.
    pub candidates_weight: f32,
    /// The kinds of the user's events that keep an item out. Without it, the row decides.
    pub hide: Option<EventKindSet>,
    /// Whether items that no data speak for may fill the slate. Without it, the row decides.
    pub fill: Option<bool>,
    /// The field or attribute of which each value comes once. Without it, the row decides.
    pub distinct: Option<String>,
    /// The attributes that the answer brings along.
    pub include: BTreeSet<String>,
    /// The attributes that exist for the caller. Only a node that has verified the caller widens it.
    pub attribute_access: AttributeAccess,
    /// The token of the page.
    pub page: Option<String>,
    /// The use of the list.
    pub purpose: ListPurpose,
    /// The hour where the user is.
    pub local_hour: LocalHour,
    /// The revision that the read must include.
    pub revision: Option<String>,
    /// The user's latest consent receipt.
    pub receipt: Option<String>,
}

/// A checked change of consent. Absent fields stay as they are. At least one field is present.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ConsentChange {
    /// Consent to the use of stored data.
    pub consent: Option<Consent>,
    /// Consent to the use of sensitive attributes: unset, yes or no.
    pub sensitive: Option<SensitiveConsent>,
    /// The switch for personalization.
    pub toggle: Option<PersonalizationToggle>,
    /// The switch for advertising.
    pub advertising: Option<PersonalizationToggle>,
    /// The switch for notifications.
    pub notification: Option<PersonalizationToggle>,
}

impl ConsentChange {
    /// Returns whether each answer of this change is a refusal.
    pub fn only_refuses(&self) -> bool {
        let switches = [self.toggle, self.advertising, self.notification];
        matches!(self.consent, None | Some(Consent::Refused | Consent::Withdrawn))
            && matches!(self.sensitive, None | Some(SensitiveConsent::No))
            && switches.into_iter().flatten().all(|switch| switch == PersonalizationToggle::Off)
    }
}

/// The checked interests that a user has chosen.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct InterestSet {
    /// Categories.
    pub categories: BTreeSet<String>,
    /// Creators.
    pub creators: BTreeSet<String>,
    /// Languages.
    pub languages: BTreeSet<String>,
}

/// Checks a request for recommendations.
///
/// # Errors
/// A [`Failure`] that names the invalid field.
pub fn validate_recommend_request(
    request: v1::RecommendRequest,
) -> ValidationResult<RecommendQuery> {
    let context = request.context.unwrap_or_default();
    let exclude = parse_item_ids("exclude", &request.exclude, limits::EXCLUDE_ITEMS_MAX)?;
    let candidates = read_present(request.candidates)
        .map(|ids| parse_item_ids("candidates", &ids, limits::SLATE_ITEMS_MAX as usize))
        .transpose()?;
    let default_row = match (context.item(), context.items.is_empty()) {
        ("", true) => RowKind::ForYou,
        ("", false) => RowKind::Cart,
        _ => RowKind::Related,
    };
    Ok(RecommendQuery {
        row: validate_optional(request.row, |text| parse_row_name("row", text))?
            .unwrap_or_else(|| default_row.as_str().to_owned()),
        is_control: false,
        attribute_access: AttributeAccess::Public,
        limit: validate_limit(
            request.limit.or(candidates.as_ref().map(|ids| ids.len().max(1) as u32)),
        )?,
        candidates_weight: validate_candidates_weight(
            request.candidates_weight,
            candidates.is_some(),
        )?,
        candidates,
        fill: request.fill,
        distinct: validate_optional(request.distinct, |name| validate_label("distinct", name))?,
        hide: row::parse_hidden_kinds(request.hide)?,
        include: validate_labels("include", &request.include, limits::ATTRIBUTES_MAX)?,
        page: validate_optional(request.page, |text| {
            text::validate_text("page", text, text::PAGE_BYTES_MAX)
        })?,
        items: parse_item_ids("context.items", &context.items, limits::CART_ITEMS_MAX)?,
        words: validate_optional(context.query, |text| {
            text::validate_prose("context.query", normalize_text(text), limits::QUERY_BYTES_MAX)
        })?,
        session: parse_item_ids("session", &request.session, limits::SESSION_ITEMS_MAX)?,
        item: validate_optional(context.item, |text| parse_id("context.item", &text))?,
        category: validate_optional(context.category, |text| {
            validate_label("context.category", text).map(spell_category)
        })?,
        language: validate_optional(context.language, |text| {
            validate_label("context.language", text)
        })?,
        purpose: validate_optional(request.purpose, |text| parse_purpose(&text))?
            .unwrap_or(ListPurpose::Feed),
        local_hour: request.local_hour.map_or(Ok(LocalHour::UNKNOWN), validate_hour)?,
        exclude: exclude.into_iter().collect(),
        filter: filter::validate_filter("filter", &request.filter.unwrap_or_default())?,
        revision: validate_optional(request.revision, |text| validate_opaque("revision", text))?,
        receipt: validate_optional(request.receipt, validate_receipt)?,
    })
}

fn validate_candidates_weight(weight: Option<f64>, has_candidates: bool) -> ValidationResult<f32> {
    let message = match weight {
        None => return Ok(0.0),
        Some(_) if !has_candidates => "candidates_weight needs candidates; send both, or neither",
        Some(weight) if (0.0..=100.0).contains(&weight) => return Ok(weight as f32),
        Some(_) => "candidates_weight must be from 0 to 100",
    };
    Err(Failure::invalid_field("candidates_weight", message))
}

fn parse_purpose(text: &str) -> ValidationResult<ListPurpose> {
    text.parse()
        .map_err(|error: ParseEnumError| Failure::invalid_field("purpose", error.to_string()))
}

fn validate_hour(hour: u32) -> ValidationResult<LocalHour> {
    LocalHour::new(hour).ok_or_else(|| {
        Failure::invalid_field("local_hour", format!("local_hour is {hour}, it must be 0 to 23"))
    })
}

fn validate_limit(found: Option<u32>) -> ValidationResult<u32> {
    match found.unwrap_or(limits::SLATE_ITEMS_DEFAULT) {
        n @ 1..=limits::SLATE_ITEMS_MAX => Ok(n),
        n => {
            let message = format!("limit is {n}, it must be 1 to {}", limits::SLATE_ITEMS_MAX);
            Err(Failure::invalid_field("limit", message))
        }
    }
}

/// Checks a change of consent.
///
/// # Errors
/// A [`Failure`] that names the invalid field, or says that there is nothing to change.
pub fn validate_consent(request: &v1::PutConsentRequest) -> ValidationResult<ConsentChange> {
    let change = parse_choices(request)?;
    if change == ConsentChange::default() {
        let message = "one of consent, sensitive, toggle and purposes is needed";
        return Err(Failure::invalid_field("consent", message));
    }
    Ok(change)
}

fn parse_choices(request: &v1::PutConsentRequest) -> ValidationResult<ConsentChange> {
    let purposes = request.purposes.clone().unwrap_or_default();
    Ok(ConsentChange {
        consent: validate_optional(request.consent.as_deref(), |text| parse_enum("consent", text))?,
        sensitive: validate_optional(request.sensitive.as_deref(), parse_sensitive_consent)?,
        toggle: validate_optional(request.toggle.as_deref(), |text| parse_enum("toggle", text))?,
        advertising: validate_optional(purposes.advertising.as_deref(), |text| {
            parse_enum("purposes.advertising", text)
        })?,
        notification: validate_optional(purposes.notification.as_deref(), |text| {
            parse_enum("purposes.notification", text)
        })?,
    })
}

/// Parses consent to sensitive attributes. A request may not send `na`. The system uses it if it knows no such
/// attribute.
fn parse_sensitive_consent(text: &str) -> ValidationResult<SensitiveConsent> {
    match text.parse() {
        Ok(word) if word != SensitiveConsent::NotApplicable => Ok(word),
        _ => Err(Failure::invalid_field(
            "sensitive",
            format!("sensitive is `{}`, allowed: unset, yes, no", text::shorten_for_message(text)),
        )),
    }
}

/// Checks a user's interests.
///
/// # Errors
/// A [`Failure`] that names the invalid field.
pub fn validate_interests(request: &v1::PutInterestsRequest) -> ValidationResult<InterestSet> {
    Ok(InterestSet {
        categories: validate_labels("categories", &request.categories, limits::CATEGORIES_MAX)?,
        creators: validate_labels("creators", &request.creators, limits::CATEGORIES_MAX)?,
        languages: validate_labels("languages", &request.languages, limits::CATEGORIES_MAX)?,
    })
}

/// Checks the revision that a read carries.
///
/// # Errors
/// A [`Failure`] that names the field `revision`.
pub fn validate_revision(found: Option<String>) -> ValidationResult<Option<String>> {
    validate_optional(found, |text| validate_opaque("revision", text))
}

/// Checks an item id from a path or a message.
///
/// # Errors
/// A [`Failure`] that names the field `item`.
pub fn parse_item_id(text: &str) -> ValidationResult<ItemId> {
    parse_id("item", text)
}

/// Checks the id of an erasure receipt: 32 hexadecimal digits in lower case.
///
/// # Errors
/// A [`Failure`] that names the field `id`.
pub fn parse_erasure_id(text: &str) -> ValidationResult<[u8; 16]> {
    let bad = || Failure::invalid_field("id", "id is not 32 hexadecimal digits in lower case");
    let digits: Vec<u8> = text.bytes().filter_map(hex_digit).collect();
    let digits: [u8; 32] = digits.try_into().map_err(|_| bad())?;
    if text.len() != digits.len() {
        return Err(bad());
    }
    let mut id = [0; 16];
    for (byte, [high, low]) in id.iter_mut().zip(digits.as_chunks().0) {
        *byte = high << 4 | low;
    }
    Ok(id)
}

fn hex_digit(byte: u8) -> Option<u8> {
    match byte {
        b'0'..=b'9' => Some(byte - b'0'),
        b'a'..=b'f' => Some(byte - b'a' + 10),
        _ => None,
    }
}

/// Checks a pack's name.
///
/// # Errors
/// A [`Failure`] that names the field `pack`.
pub fn parse_pack_name(text: &str) -> ValidationResult<Jurisdiction> {
    parse_id("pack", text)
}

/// Checks the users of an export.
///
/// # Errors
/// A [`Failure`] that names the field `users`.
pub fn validate_exported_users(
    request: &v1::ExportEventsRequest,
) -> ValidationResult<Vec<bailiwick_core::ids::Subject>> {
    check_len("users", request.users.len(), limits::EVENTS_MAX)?;
    let users = request.users.iter().enumerate();
    users.map(|(at, user)| parse_id(&format!("users[{at}]"), user)).collect()
}

/// Checks the codes of homes whose domains an import asks for.
///
/// # Errors
/// A [`Failure`] that names the field `homes`.
pub fn validate_homes(request: &v1::ResolveHomesRequest) -> ValidationResult<()> {
    check_len("homes", request.homes.len(), limits::EVENTS_MAX)
}

/// Returns the availability that a change of an item asks for. Earlier releases can change nothing else.
///
/// # Errors
/// A [`Failure`] that names the invalid field.
pub fn validate_item_patch(request: &v1::PatchItemRequest) -> ValidationResult<(ItemId, bool)> {
    let missing = || Failure::invalid_field("available", "available is needed: true or false");
    Ok((parse_item_id(&request.item)?, request.available.ok_or_else(missing)?))
}

/// Checks an echo request, which measures latency.
///
/// # Errors
/// A [`Failure`] that names the field `answer_bytes`.
pub fn validate_echo(request: &v1::EchoRequest) -> ValidationResult<()> {
    match usize::try_from(request.answer_bytes) {
        Ok(bytes) if bytes <= limits::BODY_BYTES_MAX => Ok(()),
        _ => {
            let found = request.answer_bytes;
            let most = limits::BODY_BYTES_MAX;
            let message = format!("answer_bytes is {found}, at most {most} are allowed");
            Err(Failure::invalid_field("answer_bytes", message))
        }
    }
}

fn validate_receipt(text: String) -> ValidationResult<String> {
    text::validate_text("receipt", text, text::RECEIPT_BYTES_MAX)
}

/// Returns a list in the form in which a message tells it from an absent one: an empty list gets one empty text.
#[must_use]
pub fn mark_present(list: Vec<String>) -> Vec<String> {
    if list.is_empty() { vec![String::new()] } else { list }
}

/// Reads what [`mark_present`] wrote.
fn read_present(list: Vec<String>) -> Option<Vec<String>> {
    (!list.is_empty()).then(|| list.into_iter().filter(|text| !text.is_empty()).collect())
}

/// Checks a text that may be absent. An empty one is absent: forms and typed clients send it for "not set".
fn validate_optional<T: AsRef<str>, U>(
    found: Option<T>,
    check: impl FnOnce(T) -> ValidationResult<U>,
) -> ValidationResult<Option<U>> {
    found.filter(|text| !text.as_ref().is_empty()).map(check).transpose()
}

fn check_len(path: &str, len: usize, max: usize) -> ValidationResult<()> {
    if len <= max {
        return Ok(());
    }
    Err(Failure::invalid_field(
        path,
        format!("{path} has {len} entries, at most {max} are allowed"),
    ))
}

fn parse_id<T: FromStr<Err = IdError>>(path: &str, text: &str) -> ValidationResult<T> {
    text.parse().map_err(|error: IdError| Failure::invalid_field(path, format!("{path}: {error}")))
}

fn parse_item_ids(path: &str, list: &[String], max: usize) -> ValidationResult<Vec<ItemId>> {
    check_len(path, list.len(), max)?;
    // Only a failure needs the name of its field.
    let parse_one = |(at, text): (usize, &String)| {
        text.parse().or_else(|_| parse_id(&format!("{path}[{at}]"), text))
    };
    list.iter().enumerate().map(parse_one).collect()
}

fn validate_labels(path: &str, list: &[String], max: usize) -> ValidationResult<BTreeSet<String>> {
    check_len(path, list.len(), max)?;
    let one = |(at, text): (usize, &String)| validate_label(&format!("{path}[{at}]"), text.clone());
    list.iter().enumerate().filter(|(_, text)| !text.is_empty()).map(one).collect()
}

fn parse_enum<T: FromStr<Err = ParseEnumError>>(path: &str, text: &str) -> ValidationResult<T> {
    text.parse().map_err(|error: ParseEnumError| {
        let message = format!("{path} is `{}`, allowed: {}", error.value, error.allowed);
        Failure::invalid_field(path, message)
    })
}

/// Parses the circles that a training run is asked for.
///
/// # Errors
/// [`Failure`] for the field `circles`.
pub fn parse_circles(
    request: &v1::StartLearningRequest,
) -> Result<Option<LearningCircles>, Failure> {
    let parsed = request.circles.as_deref().map(str::parse::<LearningCircles>).transpose();
    parsed.map_err(|error| Failure::invalid_field("circles", error.to_string()))
}

#[cfg(test)]
mod tests;

/// Reads the time before which an export lists decisions.
///
/// # Errors
/// A [`Failure`] that names the field.
pub fn parse_decisions_before(request: &v1::ExportRequest) -> ValidationResult<Option<UnixMillis>> {
    time::parse_time("decisions_before", request.decisions_before.as_deref())
}

/// Reads the former home that a move names.
///
/// # Errors
/// A [`Failure`] that names the field.
pub fn parse_former_home(request: &v1::MoveRequest) -> ValidationResult<Option<Jurisdiction>> {
    validate_optional(request.from.clone(), |text| parse_id("from", &text))
}

/// Parses the new home of a move, if the request names one.
///
/// # Errors
/// A [`Failure`] that names the field `to`.
pub fn parse_new_home(request: &v1::MoveRequest) -> ValidationResult<Option<Jurisdiction>> {
    if request.to.is_some()
        && (request.from.is_some() || request.erase_rest || request.join_existing)
    {
        let message = "to goes to the former home alone; send from, erase_rest and join_existing to the new one";
        return Err(Failure::invalid_field("to", message));
    }
    validate_optional(request.to.clone(), |text| parse_id("to", &text))
}

/// Returns the id that a release names for the new home.
///
/// # Errors
/// A [`Failure`] that names the field `new_id`.
pub fn parse_new_id(request: &v1::MoveRequest) -> ValidationResult<Option<Subject>> {
    if request.new_id.is_some() && request.to.is_none() {
        let message =
            "new_id goes to the former home, with to; at the new home, name the user by that id";
        return Err(Failure::invalid_field("new_id", message));
    }
    request.new_id.as_deref().map(|text| parse_id("new_id", text)).transpose()
}
