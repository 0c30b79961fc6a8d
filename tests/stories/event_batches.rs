//! A backend sends the events of many users in one request.

use bailiwick_cli_client::ApiClient;
use bailiwick_tests::catalog::item_id;
use serde_json::{Value, json};

use crate::backend::{
    call, connect, create_known_key, expect, expect_refusal, name_adult, with_headers,
};

const BATCH: &str = "POST /v1/events/batch";

fn build_view(id: &str) -> Value {
    json!({"id": id, "item": item_id("noir", 1), "kind": "view"})
}

fn build_entry(user: &str, home: &str, events: Value) -> Value {
    json!({"user": user, "home": home, "age_band": "18+", "request": {"events": events}})
}

async fn send_batch(backend: &ApiClient, requests: &[Value]) -> Vec<Value> {
    let batch = expect(backend, BATCH, json!({"requests": requests})).await;
    batch["answers"].as_array().unwrap().clone()
}

/// Returns what an answer says: `accepted+duplicates@stored`, or the kind and the field of its error.
fn summarize(answer: &Value) -> String {
    let text = |pointer| answer.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    match text("/error/kind") {
        "" => format!("{}+{} {}", answer["accepted"], answer["duplicates"], text("/stored")),
        kind => format!("{kind} {}", text("/error/field")).trim_end().to_owned(),
    }
}

#[tokio::test]
async fn each_entry_gets_its_own_answer_and_a_second_batch_counts_nothing() {
    let backend = connect("eu", &create_known_key("queue", "eu").await).await;
    let anna = name_adult(&backend, "queue-anna", "DE");
    expect(&anna, "PUT /v1/me/consent", json!({"consent": "granted"})).await;
    let of_anna = |events| build_entry("queue-anna", "DE", events);
    let with_field = |name: &str, value: Value| {
        let mut entry = of_anna(json!([build_view("never")]));
        entry[name] = value;
        entry
    };
    let undo =
        json!({"id": "3", "item": item_id("noir", 1), "kind": "undo", "of": "view", "event": "2"});
    let requests = [
        of_anna(json!([build_view("1"), build_view("2")])),
        build_entry("queue-ben", "DE", json!([build_view("1")])),
        of_anna(json!([build_view("1")])),
        of_anna(json!([{"id": "4", "item": "a", "kind": "rate", "value": []}, build_view("5")])),
        of_anna(json!([{"id": "6", "item": "a", "kind": "sniff"}])),
        build_entry("queue-anna", "US-TX", json!([build_view("never")])),
        with_field("age_band", json!("old")),
        with_field("address", json!("nowhere")),
        with_field("colour", json!("red")),
        json!(7),
        json!({"request": {"events": [build_view("never")]}}),
    ];
    let errors = [
        "invalid events[0].kind",
        "refused",
        "invalid age_band",
        "invalid address",
        "invalid colour",
        "invalid",
        "invalid user",
    ];

    let answers = send_batch(&backend, &requests).await;
    let summaries: Vec<_> = answers.iter().map(summarize).collect();
    assert_eq!(
        summaries[..4],
        ["2+0 linked@eu", "1+0 aggregate", "0+1 linked@eu", "1+0 linked@eu"]
    );
    assert_eq!(summaries[4..], errors, "{answers:?}");
    assert_eq!(answers[3]["errors"][0]["field"], "events[0].value");

    let summaries: Vec<_> = send_batch(&backend, &requests).await.iter().map(summarize).collect();
    assert_eq!(
        summaries[..4],
        ["0+2 linked@eu", "0+1 aggregate", "0+1 linked@eu", "0+1 linked@eu"]
    );
    assert_eq!(summaries[4..], errors);

    // The entries of one user keep their order.
    let later = [of_anna(json!([build_view("7")])), of_anna(json!([undo]))];
    assert_eq!(send_batch(&backend, &later).await[1]["undone"], 1);
    let export = expect(&anna, "GET /v1/me/export", Value::Null).await;
    let views = export["events"].as_array().unwrap().iter().filter(|it| it["kind"] == "view");
    let mut ids: Vec<_> = views.map(|it| &it["id"]).collect();
    ids.sort_by_key(|id| id.as_str());
    assert_eq!(ids, ["1", "5", "7"]);
}

#[tokio::test]
async fn an_entry_is_decided_as_a_single_request_with_its_headers() {
    let backend = connect("us", &create_known_key("queue-law", "us").await).await;
    let cases = [
        ("adult", "18+", None),
        ("child", "0-11", None),
        ("signal", "18+", Some(("gpc", json!(true), ("sec-gpc", "1")))),
        ("traveler", "18+", Some(("jurisdiction", json!("DE"), ("x-client-jurisdiction", "DE")))),
    ];
    let mut outcomes = std::collections::BTreeSet::new();
    for (name, age_band, further) in cases {
        let events = json!([build_view("1")]);
        let user = format!("single-{name}");
        let mut headers = vec![
            ("x-user", user.as_str()),
            ("x-user-home", "US-CA"),
            ("x-user-age-band", age_band),
        ];
        let mut entry = build_entry(&format!("batched-{name}"), "US-CA", events.clone());
        entry["age_band"] = json!(age_band);
        if let Some((field, value, header)) = further {
            entry[field] = value;
            headers.push(header);
        }

        let client = with_headers(&backend, &headers);
        let (_, single) = call(&client, "POST /v1/events", json!({"events": events})).await;
        let batched = summarize(&send_batch(&backend, &[entry]).await[0]);
        assert_eq!(batched, summarize(&single), "{name}");
        outcomes.insert(batched);
    }
    assert!(outcomes.len() > 1, "{outcomes:?}");
}

#[tokio::test]
async fn half_an_emoji_fails_only_its_entry() {
    let backend = connect("eu", &create_known_key("queue-text", "eu").await).await;
    let good = build_entry("queue-cleo", "DE", json!([build_view("1")]));
    let body = format!(r#"{{"requests": [{{"user": "\ud800"}}, {good}]}}"#);
    let raw = backend.send(http::Method::POST, "/v1/events/batch", body.into()).await.unwrap();
    let batch: Value = serde_json::from_slice(&raw.body).unwrap();
    assert_eq!(batch["answers"][0]["error"]["kind"], "invalid");
    assert_eq!(summarize(&batch["answers"][1]), "1+0 aggregate");
}

#[tokio::test]
async fn a_batch_needs_a_key_and_has_a_bound() {
    let backend = connect("eu", &create_known_key("queue-bound", "eu").await).await;
    let many = json!({"requests": vec![json!({}); 100_000]});
    expect_refusal(&backend, BATCH, many, 400, "at most 1000").await;

    let minted =
        expect(&name_adult(&backend, "queue-eve", "DE"), "POST /v1/tokens", json!({})).await;
    let browser = connect("eu", minted["token"].as_str().unwrap()).await;
    let batch = json!({"requests": [build_entry("queue-anna", "DE", json!([build_view("x")]))]});
    expect_refusal(&browser, BATCH, batch, 403, "key").await;
}
