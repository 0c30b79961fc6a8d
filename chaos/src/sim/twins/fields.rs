//! The optional fields of a person's requests and imported lines, with the values that seeds draw.

use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use rand_chacha::ChaCha8Rng;
use serde_json::{Map, Value, json};

use super::catalog::COMMON_ITEM;

/// Some fields of a request.
pub(super) type DrawnFields = Map<String, Value>;

/// Lists, for each group of fields that go together, the values that it takes.
fn list_event_values(kind: &str) -> Vec<Vec<Value>> {
    match kind {
        "purchase" => vec![vec![json!({"price": 9.5, "quantity": 2, "currency": "EUR"})]],
        "play" => vec![[0.02, 0.5, 1.0].map(|share| json!({"progress": share})).into()],
        _ => Vec::new(),
    }
}

fn list_app_values() -> Vec<Vec<Value>> {
    vec![vec![json!({"position": 3})]]
}

fn list_line_values() -> Vec<Vec<Value>> {
    let consents = ["granted", "granted", "none", "refused", "withdrawn"];
    vec![
        consents.map(|consent| json!({"consent": consent})).into(),
        vec![json!({"age_band": "unknown"})],
    ]
}

fn list_request_values() -> Vec<Vec<Value>> {
    vec![
        ["feed", "notification", "advertising"]
            .map(|it| json!({"purpose": it, "local_hour": 10}))
            .into(),
        vec![json!({"session": [COMMON_ITEM]}), json!({"context": {"item": COMMON_ITEM}})],
        vec![
            json!({"exclude": [COMMON_ITEM]}),
            json!({"candidates": [COMMON_ITEM], "candidates_weight": 0.5}),
        ],
        vec![
            json!({"row": "popular", "fill": false}),
            json!({"filter": {}, "hide": []}),
            json!({"row": "continue"}),
        ],
        vec![json!({"include": ["title"]}), json!({"distinct": "title"})],
    ]
}

fn draw_fields(dice: &mut ChaCha8Rng, groups: Vec<Vec<Value>>) -> DrawnFields {
    let mut fields = DrawnFields::new();
    for values in groups {
        if dice.random_ratio(3, 4)
            && let Some(Value::Object(drawn)) = values.choose(dice)
        {
            fields.extend(drawn.clone());
        }
    }
    fields
}

/// The optional fields of one visit.
#[derive(Debug, Clone)]
pub(super) struct VisitFields {
    /// Those of each event, by any way.
    pub(super) event: DrawnFields,
    /// Those that only an app sends with it.
    pub(super) app: DrawnFields,
    /// Those that only an import does.
    pub(super) line: DrawnFields,
    /// Those of the list before the events.
    pub(super) request: DrawnFields,
}

impl VisitFields {
    pub(super) fn draw(dice: &mut ChaCha8Rng, kind: &str) -> Self {
        let mut event = draw_fields(dice, list_event_values(kind));
        event.extend((kind == "rate").then(|| ("value".to_owned(), json!(0.8))));
        Self {
            event,
            app: draw_fields(dice, list_app_values()),
            line: draw_fields(dice, list_line_values()),
            request: draw_fields(dice, list_request_values()),
        }
    }
}

/// Returns a request with these fields too.
pub(super) fn add_fields(request: &Value, fields: &DrawnFields) -> Value {
    let mut all = request.as_object().cloned().unwrap_or_default();
    all.extend(fields.clone());
    all.into()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use bailiwick_proto::v1;

    use super::*;

    /// The fields that the acts themselves fill.
    const FILLED_BY_ACTS: &str = "id item kind value at order of log_id person home former limit \
        consent sensitive toggle purposes from erase_rest token text categories";

    /// The fields that no seed sends, each with its reason.
    const UNSENT_FIELDS: [(&str, &str); 7] = [
        (
            "age_assurance gpc answered_at",
            "only the lines of an export have them, which the workload imports again",
        ),
        ("event", "an undo by item takes back the same events, and their entry too"),
        ("reason reason_item", "only an impression has them, and no model links one to a fate"),
        ("revision receipt", "they only make a replica catch up, or stand in for home"),
        ("page", "it is sealed for one user, and holds only that user's earlier pages"),
        (
            "to new_id join_existing",
            "the person moves with a provider's token, which needs no release",
        ),
        ("creators languages", "they are stored with `categories`, in one row"),
    ];

    #[test]
    fn each_field_of_a_person_s_requests_is_sent_or_has_its_reason() {
        let groups = [
            list_event_values("purchase"),
            list_event_values("play"),
            list_app_values(),
            list_line_values(),
            list_request_values(),
        ];
        let values = groups.iter().flatten().flatten().filter_map(Value::as_object);
        let mut known: BTreeSet<_> = values.flat_map(Map::keys).map(String::as_str).collect();
        known.extend(FILLED_BY_ACTS.split_whitespace());
        known.extend(UNSENT_FIELDS.iter().flat_map(|(names, _)| names.split(' ')));
        let line = v1::ImportedEvent { former: Some(Default::default()), ..Default::default() };
        let choice =
            v1::PutConsentRequest { purposes: Some(Default::default()), ..Default::default() };
        for request in [
            json!(v1::Event::default()),
            json!(line),
            json!(choice),
            json!(v1::RecommendRequest::default()),
            json!(v1::PutInterestsRequest::default()),
            json!(v1::ComplaintRequest::default()),
            json!(v1::MergeRequest::default()),
            json!(v1::MoveRequest::default()),
        ] {
            for field in request.as_object().unwrap().keys() {
                assert!(known.contains(field.as_str()), "no seed sends `{field}`");
            }
        }
    }
}
