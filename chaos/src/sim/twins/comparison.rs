//! Compares what the observers have seen in the two worlds.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_node_users::decision_log::folder::LogFileName;
use bailiwick_proto::routes::Operation as Route;
use serde_json::{Value, json};

use super::catalog::COMMON_ITEM;
use super::exceptions::{
    EXCEPTIONS, LOG_AUDITS, RUN_ID_FIELD, SCORE_TOLERANCE, STAFF_FIELDS, WAITING_TIME,
};
use super::observers::Observer;
use crate::sim::client::SimResponse;
use crate::sim::observe::PromiseViolation;
use crate::sim::shop::calls::{list_at, text_at};

/// One answer that an observer has got.
pub(super) struct ObservedAnswer {
    pub(super) step: usize,
    pub(super) observer: Observer,
    /// The name of the route.
    pub(super) source: &'static str,
    pub(super) status: u16,
    pub(super) content: Value,
}

impl ObservedAnswer {
    pub(super) fn from_answer(
        step: usize,
        observer: Observer,
        route: Route,
        answer: &SimResponse,
    ) -> Self {
        let mut content = serde_json::from_slice(&answer.body).unwrap_or_default();
        if LOG_AUDITS.contains(&route) && answer.status.is_success() {
            merge_log_files(&mut content);
        }
        Self { step, observer, source: route.name(), status: answer.status.as_u16(), content }
    }
}

/// Replaces the heads of an audit by their days and retentions, and counts each of these as one file.
fn merge_log_files(audit: &mut Value) {
    let heads = list_at(audit, "/heads");
    let mut days = BTreeSet::new();
    for head in heads {
        let name = LogFileName::parse_records(text_at(head, "/file"));
        days.insert(name.map(|name| (name.day_end().0, name.log_days)));
    }
    let merged = (heads.len() - days.len()) as u64;
    audit["files"] = json!(audit["files"].as_u64().map(|files| files - merged));
    audit["heads"] = json!(days);
}

/// Returns the first difference for each observer, route and field.
pub(super) fn compare_worlds(
    without: &[ObservedAnswer],
    with: &[ObservedAnswer],
) -> Vec<PromiseViolation> {
    let mut reported = BTreeSet::new();
    let mut found = Vec::new();
    for (one, other) in without.iter().zip(with) {
        if one.status == other.status && one.content == other.content {
            continue;
        }
        let ObservedAnswer { step, observer, source, .. } = *one;
        let mut search = DifferenceSearch { differences: BTreeMap::new() };
        if one.status == other.status {
            let [one, other] = [one, other].map(|it| blank_exceptions(source, &it.content));
            search.compare_values("", &one, &other);
        } else {
            search.compare_values("status", &one.status.into(), &other.status.into());
        }
        if matches!(observer, Observer::Shop | Observer::OtherDomain) {
            search
                .differences
                .retain(|path, _| !path.split('/').any(|field| STAFF_FIELDS.contains(&field)));
        }
        for (path, message) in search.differences {
            if reported.insert((observer, source, path.clone())) {
                found
                    .push((observer.promise(), format!("step {step}: {source} {path}: {message}")));
            }
        }
    }
    found
}

/// Returns the first result whose order or scores differ, for each observer and route.
pub(super) fn compare_rankings(
    without: &[ObservedAnswer],
    with: &[ObservedAnswer],
) -> Vec<PromiseViolation> {
    let mut reported = BTreeSet::new();
    let mut found = Vec::new();
    for (one, other) in without.iter().zip(with) {
        let ObservedAnswer { step, observer, source, .. } = *one;
        let one = list_scores(&one.content);
        let other = list_scores(&other.content);
        let difference = one.iter().zip(&other).find(|((item, score), (twin, twin_score))| {
            item != twin || (score - twin_score).abs() > SCORE_TOLERANCE * score.abs()
        });
        if let Some((one, other)) = difference
            && reported.insert((observer, source))
        {
            let message =
                format!("step {step}: {source} ranks {one:?} without the person, {other:?} with");
            found.push((observer.promise(), message));
        }
    }
    found
}

/// Lists the items and scores of all results in an answer, in their order.
fn list_scores(answer: &Value) -> Vec<(&str, f64)> {
    if let Some(score) = answer.get("score").and_then(Value::as_f64) {
        return vec![(text_at(answer, "/item"), score)];
    }
    match answer {
        Value::Object(fields) => fields.values().flat_map(list_scores).collect(),
        Value::Array(values) => values.iter().flat_map(list_scores).collect(),
        _ => Vec::new(),
    }
}

struct DifferenceSearch {
    /// Both values, by the path of their field.
    differences: BTreeMap<String, String>,
}

fn has_common_item(list: &Value) -> bool {
    list_at(list, "/items").iter().any(|entry| text_at(entry, "/item") == COMMON_ITEM)
}

fn index_items(list: &[Value]) -> Value {
    let items = list.iter().map(|entry| (text_at(entry, "/item"), entry.clone()));
    items.filter(|(item, _)| *item != COMMON_ITEM).collect()
}

fn is_excepted(source: &str, field: &str) -> bool {
    EXCEPTIONS
        .iter()
        .filter(|it| it.routes.iter().any(|route| route.name() == source))
        .flat_map(|it| it.fields)
        .any(|name| *name == field)
}

/// Blanks the values of excepted fields, and keeps their presence. Sorts arrays, since times and random ids order them.
fn blank_exceptions(source: &str, value: &Value) -> Value {
    match value {
        Value::Object(fields) => fields
            .iter()
            .map(|(field, value)| {
                let is_blank =
                    is_excepted(source, field) || field == RUN_ID_FIELD && value.is_string();
                (
                    field.as_str(),
                    if is_blank { "*".into() } else { blank_exceptions(source, value) },
                )
            })
            .collect::<Value>(),
        Value::String(text) if let Some((start, _)) = text.split_once(WAITING_TIME) => start.into(),
        Value::Array(values) => {
            let mut values: Vec<_> = values.iter().map(|it| blank_exceptions(source, it)).collect();
            values.sort_by_cached_key(Value::to_string);
            values.into()
        }
        _ => value.clone(),
    }
}

impl DifferenceSearch {
    fn compare_values(&mut self, path: &str, without: &Value, with: &Value) {
        match (without, with) {
            _ if without == with => {}
            (Value::Object(one), Value::Object(other)) => {
                for field in one.keys().chain(other.keys()).collect::<BTreeSet<_>>() {
                    if field == "notices" && has_common_item(without) != has_common_item(with) {
                        continue;
                    }
                    let [one, other] = [one, other].map(|it| it.get(field).unwrap_or(&Value::Null));
                    self.compare_values(&format!("{path}/{field}"), one, other);
                }
            }
            (Value::Array(one), Value::Array(other)) if path.ends_with("/items") => {
                self.compare_values(path, &index_items(one), &index_items(other));
            }
            (Value::Array(one), Value::Array(other)) if one.len() == other.len() => {
                for (one, other) in one.iter().zip(other) {
                    self.compare_values(path, one, other);
                }
            }
            _ => {
                let message = format!(
                    "{:.200} without the person, {:.200} with",
                    without.to_string(),
                    with.to_string()
                );
                self.differences.entry(path.to_owned()).or_insert(message);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_differences(without: Value, with: Value) -> usize {
        count_route_differences("recommend", without, with)
    }

    fn count_route_differences(source: &'static str, without: Value, with: Value) -> usize {
        let observe = |content| {
            [ObservedAnswer { step: 0, observer: Observer::Visitor, source, status: 200, content }]
        };
        compare_worlds(&observe(without), &observe(with)).len()
    }

    #[test]
    fn a_rare_item_may_change_its_score_but_not_its_presence_or_reason() {
        let list = |score, key| json!({"items": [{"item": "item-axe", "score": score, "why": [{"key": key}]}]});
        assert_eq!(count_differences(list(1, "new"), list(2, "new")), 0);
        assert_eq!(count_differences(list(1, "new"), list(1, "popular")), 1);
        assert_eq!(count_differences(json!({"items": []}), list(1, "new")), 1);
    }

    #[test]
    fn a_log_may_have_files_of_other_nodes_but_not_of_another_day_or_retention() {
        let audit = |files: &[&str]| {
            let heads: Value = files.iter().map(|file| json!({"file": file})).collect();
            let mut audit = json!({"files": files.len(), "heads": heads});
            merge_log_files(&mut audit);
            audit
        };
        let first = "us-east-1.7/2027-01-25.00000012.180.batches";
        let differences = |second| count_differences(audit(&[first]), audit(&[first, second]));
        assert_eq!(differences("us-west-2.9/2027-01-25.00000340.180.batches"), 0);
        assert_eq!(differences("us-west-2.9/2027-01-26.00000340.180.batches"), 2);
        assert_eq!(differences("us-west-2.9/2027-01-25.00000340.90.batches"), 2);
    }

    #[test]
    fn a_time_may_differ_on_its_routes_but_not_be_missing() {
        let [early, late] = [1, 2].map(|at| json!({"erased_at": at}));
        assert_eq!(count_route_differences("erase", early.clone(), late.clone()), 0);
        assert_eq!(count_route_differences("erase", json!({}), late.clone()), 1);
        assert_eq!(count_differences(early, late), 1);
    }
}
