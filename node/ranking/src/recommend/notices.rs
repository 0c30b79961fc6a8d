//! The faults of a request that only the catalog shows. One that would make the list meaningless is an error. Any other
//! is a notice in the answer.

use bailiwick_core::policy::{Signal, SupportFloor};
use bailiwick_core::ranking::{ItemMetadata, RankingResult};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1;
use bailiwick_proto::validate::{EventKindSet, RecommendQuery, RowKind};

use super::RecommendationInput;
use super::backing::{is_bought_together, is_evidence};
use super::groups::{SERIES, TITLE};
use super::row::{RequestedRow, can_show_history, find_definition, leading_signal};
use super::source_table;
use crate::catalog::CatalogView;

/// The most names of attributes that a notice lists.
const LISTED_NAMES_MAX: usize = 30;

/// Checks that the row of a query exists, and has its item. No check depends on today's stock.
///
/// # Errors
/// A [`Failure`] that names the field.
pub fn check_against_catalog(
    query: &RecommendQuery,
    catalog: &CatalogView<'_>,
) -> Result<(), Failure> {
    let Some(row) = find_definition(query, catalog) else {
        let allowed =
            query.row.parse::<RowKind>().err().map(|error| error.allowed).unwrap_or_default();
        let message =
            format!("row is `{}`, allowed: {allowed}, or a name from PUT /v1/rows", query.row);
        return Err(Failure::invalid_field("row", message));
    };
    if row.kind.needs_item() && query.item.is_none() && query.items.is_empty() {
        let message = format!("the row `{}` needs context.item", query.row);
        return Err(Failure::invalid_field("context.item", message));
    }
    Ok(())
}

/// Returns whether a row that rests on other people has no item from them. A filter may be the cause, so `for_you` says
/// so only without one.
fn lacks_users(
    input: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
    kind: RowKind,
    ranking: &RankingResult,
) -> bool {
    let query = input.query;
    let rests_on_users = match kind {
        RowKind::Popular | RowKind::Trending | RowKind::Together | RowKind::Cart => true,
        RowKind::ForYou => {
            query.filter.conditions().next().is_none()
                && input.popular.find_scores(catalog).is_empty()
        }
        RowKind::Similar | RowKind::Related | RowKind::New | RowKind::Again | RowKind::Continue => {
            false
        }
    };
    let mut scores = ranking.items.iter().flat_map(|item| &item.contributions);
    rests_on_users
        && input.decision.variant.required_signals().contains(Signal::Aggregate)
        && (query.candidates.is_none() && query.words.is_none() && query.page.is_none())
        && !scores.any(|(score, _)| is_evidence(kind, score))
}

/// Says why a row has only filler.
fn describe_lack(
    input: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
    kind: RowKind,
) -> String {
    let SupportFloor { item_min, pair_min } = input.thresholds.for_ordinary_items();
    let has_counts = !input.popular.find_scores(catalog).is_empty();
    match kind {
        RowKind::Popular if has_counts => format!(
            "the items with {item_min} users or more are all filtered out, hidden or unavailable"
        ),
        RowKind::Trending if has_counts => {
            format!("no item that this request allows had {item_min} users in the last three days")
        }
        _ => format!(
            "this row has no data yet: an item needs {item_min} users, and a pair {pair_min}"
        ),
    }
}

/// Returns whether a row about orders begins with nothing but guesses.
fn lacks_pairs(query: &RecommendQuery, kind: RowKind, ranking: &RankingResult) -> bool {
    let mut scores = ranking.items.iter().flat_map(|item| &item.contributions);
    matches!(kind, RowKind::Together | RowKind::Cart)
        && query.page.is_none()
        && !scores.any(|(score, _)| is_bought_together(score))
}

/// Returns the ways in which a slate is not what its request asked for.
pub fn build_notices(
    input: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
    ranking: &RankingResult,
) -> Vec<v1::Notice> {
    let query = input.query;
    let row = RequestedRow::resolve(input, catalog);
    let granted = input.decision.variant.required_signals();
    let mut notices = Vec::new();
    if let Some(signal) = find_missing_signal(input, &row) {
        notices.push(build_notice(
            "signal_missing",
            format!(
                "the signal `{signal}` may not be used here, so this is the best list without it"
            ),
        ));
    }
    for (field, ids) in [
        ("context.item", query.item.as_slice()),
        ("context.items", &query.items),
        ("candidates", query.candidates.as_deref().unwrap_or_default()),
    ] {
        let unknown = ids.iter().filter(|id| catalog.find_index(id).is_none()).count();
        if unknown > 0 {
            notices.push(build_notice(
                "unknown_items",
                format!("{unknown} of {} ids in {field} are not in the catalog", ids.len()),
            ));
        }
    }
    let mut scores = ranking.items.iter().flat_map(|item| &item.contributions);
    if query.words.is_some()
        && granted.contains(Signal::Context)
        && !scores.any(|(score, _)| score.source == source_table::QUERY)
    {
        notices.push(build_notice(
            "no_match",
            "no item of this list has a word of context.query".into(),
        ));
    }
    if row.kind == row.definition.kind && lacks_users(input, catalog, row.kind, ranking) {
        notices.push(build_notice("too_few_users", describe_lack(input, catalog, row.kind)));
    } else if lacks_pairs(query, row.kind, ranking) {
        notices.push(build_notice(
            "no_pairs",
            "too few orders have any of these items together with those in view".into(),
        ));
    }
    add_attribute_notices(query, &row, catalog, &mut notices);
    notices
}

fn build_notice(key: &str, text: String) -> v1::Notice {
    v1::Notice { key: key.into(), text }
}

/// Returns the first signal that a request needs and may not use.
fn find_missing_signal(input: &RecommendationInput<'_>, row: &RequestedRow<'_>) -> Option<Signal> {
    let query = input.query;
    let granted = input.decision.variant.required_signals();
    let hidden =
        query.hide.filter(|kinds| *kinds != EventKindSet::default() && row.would_gaps_tell);
    let wanted = [
        leading_signal(row.definition.kind),
        query.words.as_ref().map(|_| Signal::Context),
        hidden.map(|_| Signal::Behavior),
    ];
    wanted.into_iter().flatten().find(|signal| match signal {
        Signal::Behavior => !can_show_history(input),
        _ => !granted.contains(*signal),
    })
}

/// Adds a notice for each attribute that no item has, and for each range over values that are no numbers.
fn add_attribute_notices(
    query: &RecommendQuery,
    row: &RequestedRow<'_>,
    catalog: &CatalogView<'_>,
    notices: &mut Vec<v1::Notice>,
) {
    let access = query.attribute_access;
    let mask = catalog.attribute_mask(access);
    let of_row = row.definition.filter.conditions.iter().filter(|own| mask.is_visible(&own.name));
    let conditions = query.filter.attributes.iter().chain(of_row);
    let included = query.include.iter().filter(|name| *name != "description");
    let distinct = query.distinct.iter().filter(|name| ![TITLE, SERIES].contains(&name.as_str()));
    for name in included.chain(distinct).chain(conditions.clone().map(|own| &own.name)) {
        if ItemMetadata::FIELD_NAMES.contains(&name.as_str())
            || catalog.count_values(name, access).items > 0
        {
            continue;
        }
        let known =
            catalog.attribute_names(access).take(LISTED_NAMES_MAX).collect::<Vec<_>>().join(", ");
        notices.push(build_notice(
            "unknown_attribute",
            format!("no item has the attribute `{name}`; the catalog has: {known}"),
        ));
    }
    for name in conditions.filter(|own| own.range.is_some()).map(|own| &own.name) {
        let counts = catalog.count_values(name, access);
        if counts.items > counts.numbers {
            let texts = counts.items - counts.numbers;
            notices.push(build_notice(
                "not_a_number",
                format!(
                    "`{name}` is no number in {texts} of {} items, and those pass no range",
                    counts.items
                ),
            ));
        }
    }
}
