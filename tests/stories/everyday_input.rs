//! Input as other programs and people write it. It is understood, or its fault is named.

use std::io::Write as _;
use std::time::Duration;

use bailiwick_cli_client::ApiClient;
use bailiwick_cli_client::dev::TokenArgs;
use bailiwick_tests::catalog;
use bailiwick_tests::wait::eventually;
use flate2::write::GzEncoder;
use http::header::CONTENT_ENCODING;
use serde_json::{Value, json};

use crate::cluster;

/// Returns a client with all the scopes that these stories need.
async fn log_in(subject: &str, home: &str, edge: &str) -> ApiClient {
    let cluster = cluster().await;
    let scope = "recommend events person items:write import".into();
    let token = cluster.mint_token(&TokenArgs { scope, ..cluster.token_args(subject, home) });
    cluster.anonymous_client(edge).with_token(&token).unwrap()
}

async fn send(client: &ApiClient, route: &str, body: impl Into<Vec<u8>>) -> (u16, Value) {
    let (method, path) = route.split_once(' ').unwrap();
    let raw = client.send(method.parse().unwrap(), path, body.into().into()).await.unwrap();
    (raw.status.as_u16(), serde_json::from_slice(&raw.body).unwrap())
}

/// Sends one message a line, and expects a success.
async fn call(client: &ApiClient, route: &str, lines: &[Value]) -> Value {
    let body: String = lines.iter().map(|line| format!("{line}\r\n")).collect();
    let (status, found) = send(client, route, body).await;
    assert!(status < 300, "{route}: {found}");
    found
}

/// Lists the items of a category that the client gets after a write.
async fn list(client: &ApiClient, category: &str, write: &Value) -> Vec<String> {
    let request = json!({"filter": {"category": [category]}, "revision": write["revision"], "session": null, "receipt": ""});
    let found = call(client, "POST /v1/recommendations", &[request]).await;
    let items = found["items"].as_array().unwrap().iter();
    let mut ids: Vec<_> = items.map(|item| item["item"].as_str().unwrap().to_owned()).collect();
    ids.sort();
    ids
}

#[tokio::test]
async fn only_items_that_may_be_shown_come_however_that_was_written() {
    let ann = log_in("ann", "de", "eu").await;
    let mut items = [
        json!({"item": "plain", "title": "Kept", "language": "", "vector": [0, 0], "barred_in": null}),
        json!({"item": "iso", "barred_in": ["DE"]}),
        json!({"item": "small", "barred_in": ["eu-de"]}),
        json!({"item": "named", "barred_in": ["Germany"]}),
        json!({"item": "epoch", "expires_at": "1970-01-01T00:00:00Z"}),
        json!({"item": "future", "published_at": "2290-01-01"}),
    ];
    for item in &mut items {
        item["category"] = json!(["Cafe\u{301}"]);
    }
    let put = call(&ann, "PUT /v1/items", &items).await;
    assert_eq!((&put["upserted"], &put["errors"][0]["line"]), (&json!(5), &json!(4)), "{put}");
    assert_eq!(list(&ann, "Caf\u{e9}", &put).await, ["plain"]);
    let hidden = call(&ann, "PATCH /v1/items/plain", &[json!({"available": false})]).await;
    assert!(list(&ann, "Caf\u{e9}", &hidden).await.is_empty());
    assert_eq!(call(&ann, "GET //v1/items/plain/", &[]).await["title"], "Kept");
}

#[tokio::test]
async fn a_listed_item_can_be_put_back_whole_with_or_without_its_vector() {
    let ann = log_in("ann", "de", "eu").await;
    let vector = catalog::item_vector(0, 0);
    let item = json!({"item": "listed-1", "available": false, "vector": vector, "attributes": {"poles": 3}});
    call(&ann, "PUT /v1/items", &[item]).await;
    let read = async |query: &str| {
        call(&ann, &format!("GET /v1/items?after_item=listed-0{query}"), &[]).await["items"][0]
            .take()
    };
    let whole = read("&include=vector").await;
    assert_eq!(whole["vector"], json!(vector));
    let put = call(&ann, "PUT /v1/items", std::slice::from_ref(&whole)).await;
    assert_eq!((&put["warnings"], &read("&include=vector").await), (&json!([]), &whole));
    let put = call(&ann, "PUT /v1/items", &[read("").await]).await;
    assert_eq!((&put["warnings"], &read("&include=vector").await), (&json!([]), &whole));
    let (status, refusal) = send(&ann, "GET /v1/items?include=vectors", "").await;
    assert_eq!((status, &refusal["error"]["field"]), (400, &json!("include")));
}

#[tokio::test]
async fn instructions_hold_with_any_consent_until_they_are_taken_back() {
    let items = ["i1", "i2", "i3"].map(|item| json!({"item": item, "category": ["i"]}));
    catalog::add_items(cluster().await, &items.map(|item| serde_json::from_value(item).unwrap()))
        .await;
    for consent in ["none", "refused", "granted"] {
        let max = log_in(consent, "EU-DE", "eu").await;
        call(&max, "PUT /v1/me/consent", &[json!({"consent": consent})]).await;
        let tell = async |kind: &str, item: &str| {
            let events = json!({"events": [{"id": kind, "item": item, "kind": kind}]});
            let answer = call(&max, "POST /v1/events", &[events]).await;
            list(&max, "i", &answer).await
        };
        assert_eq!(tell("block", "i1").await, ["i2", "i3"], "{consent}");
        assert_eq!(tell("dislike", "i2").await, ["i3"], "{consent}");
        assert_eq!(tell("unblock", "i1").await, ["i1", "i3"], "{consent}");
        assert_eq!(tell("block", "i1").await, ["i1", "i3"], "a repeated id changes nothing");
    }
}

#[tokio::test]
async fn good_events_are_stored_beside_bad_ones_and_their_revision_may_travel() {
    let cart = json!({"id": "1", "item": "a", "kind": "cart", "at": ""});
    let events =
        json!({"events": [cart, {"id": "2", "item": "a", "kind": "rate", "value": 8}, cart]});
    let found = call(&log_in("cora", "us-ca", "us").await, "POST /v1/events", &[events]).await;
    let summary = json!([found["accepted"], found["duplicates"], found["errors"][0]["field"]]);
    assert_eq!(summary, json!([1, 1, "events[1].value"]));
    assert!(list(&log_in("cora", "US-CA", "eu").await, "none", &found).await.is_empty());

    let view = |id: &str, item: Value| json!({"id": id, "item": item, "kind": "view"});
    let events = json!({"events": [view("3", json!(318)), view("4", json!("a"))]});
    let found = call(&log_in("cora", "us-ca", "us").await, "POST /v1/events", &[events]).await;
    assert_eq!(
        json!([found["accepted"], found["errors"][0]["field"]]),
        json!([1, "events[0].item"])
    );
}

#[tokio::test]
async fn a_packed_body_is_read_within_the_limit_of_what_comes_out() {
    let pack = |text: &str| {
        let mut packer = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        packer.write_all(text.as_bytes()).unwrap();
        packer.finish().unwrap()
    };
    let operator = log_in("ops", "DE", "eu").await;
    let client = |encoding: &str| operator.with_header(CONTENT_ENCODING, encoding.parse().unwrap());
    let marked = pack("\u{feff}{\"item\": \"gz\"}");
    assert_eq!(send(&client("gzip"), "PUT /v1/items", marked).await.1["upserted"], 1);
    assert_eq!(send(&client("gzip"), "POST /v1/events", pack(&" ".repeat(1 << 21))).await.0, 413);
    assert_eq!(send(&client("gzip"), "PUT /v1/items", "{}").await.0, 400);
    assert_eq!(send(&client("br"), "PUT /v1/items", "{}").await.0, 415);
}

#[tokio::test]
async fn an_import_overrides_no_refusal_no_erasure_and_no_border() {
    call(&log_in("rita", "DE", "eu").await, "PUT /v1/me/consent", &[json!({"consent": "refused"})])
        .await;
    call(&log_in("erik", "DE", "eu").await, "DELETE /v1/me", &[]).await;
    let people = ["new", "rita", "erik", "silent", "far", "old"];
    let mut rows = people.map(|person| json!({"person": person, "age_band": "18+", "consent": "granted", "id": "1", "item": "a", "kind": "purchase"}));
    rows[3]["consent"] = Value::Null;
    rows[4]["home"] = json!("US");
    rows[5]["at"] = json!("2001-01-01");
    let importer = log_in("ops", "FR", "eu").await;
    let route = "POST /v1/import/events";
    let found = call(&importer, route, &rows).await;
    let reason_of = |line: u32| {
        let mut left_out = found["left_out"].as_array().unwrap().iter();
        left_out.find(|rows| rows["lines"] == json!([line])).unwrap()["reason"].to_string()
    };
    assert_eq!(found["linked"], 1, "{found}");
    assert!(reason_of(3).contains("erased") && reason_of(5).contains("domain"), "{found}");
    assert_eq!(found["counted"], 3, "an old row is only counted: {found}");
    for (person, consent, events) in
        [("new", "granted", 1), ("rita", "refused", 0), ("erik", "none", 0)]
    {
        let export = call(&log_in(person, "DE", "eu").await, "GET /v1/me/export", &[]).await;
        assert_eq!(export["consent"]["consent"], consent, "{person}");
        assert_eq!(export["events"].as_array().unwrap().len(), events, "{person}");
    }
    assert_eq!(call(&importer, route, &rows).await["linked"], 0);
    assert_eq!(send(&log_in("ops", "FR", "us").await, route, "").await.0, 307);
}

#[tokio::test]
async fn a_long_export_has_all_events_in_order_and_the_decisions() {
    let bea = log_in("bea", "US-CA", "us").await;
    // With ids this long, the events fill more than one page. Digits alone would be packed as hexadecimal, which takes a
    // build for tests minutes, and starves the other stories.
    let id = |number: usize| format!(".{number:0127}");
    let mut retries = 0;
    for batch in 0..92_usize {
        let event = |n: usize| json!({"id": id(batch * 250 + n), "item": id(0), "kind": "impression", "log_id": id(0).repeat(2), "at": "2026-01-01"});
        let events = [json!({"events": (0..250).map(event).collect::<Vec<_>>()})];
        while send(&bea, "POST /v1/events", events[0].to_string()).await.0 != 200 {
            retries += 1;
            assert!(retries < 50, "the events are not stored");
        }
    }
    let slate = call(&bea, "POST /v1/recommendations", &[]).await;
    let export = call(&bea, "GET /v1/me/export", &[]).await;
    let ids =
        export["events"].as_array().unwrap().iter().map(|event| event["id"].as_str().unwrap());
    assert!(ids.eq((0..23_000).map(id)));
    let decisions = export["decisions"].as_array().unwrap();
    assert!(
        decisions.len() > 92
            && decisions.iter().any(|found| found["log_id"] == slate["decision"]["log_id"])
    );
    assert_eq!((&export["missing_nodes"], export.get("next_page")), (&json!([]), None));
    let other = call(&log_in("not-bea", "US-CA", "us").await, "GET /v1/me/export", &[]).await;
    assert_eq!(other["decisions"], json!([]));
}

#[tokio::test]
async fn a_block_from_abroad_holds_at_home() {
    for consent in ["none", "granted"] {
        let visitor = format!("visitor-{consent}");
        let home = log_in(&visitor, "US-CA", "us").await;
        let abroad = log_in(&visitor, "US-CA", "eu").await;
        call(&home, "PUT /v1/me/consent", &[json!({"consent": consent})]).await;
        for (kind, expected) in [("dislike", json!(["v1"])), ("unblock", json!([]))] {
            let events = json!({"events": [{"id": kind, "item": "v1", "kind": kind}]});
            let tell = || async {
                let (_, found) = send(&abroad, "POST /v1/events", events.to_string()).await;
                if found["errors"] == json!([]) { Ok(found) } else { Err(found.to_string()) }
            };
            let (found, _) = eventually("home takes it", Duration::from_secs(60), tell).await;
            assert_eq!(
                found["accepted"].as_u64().unwrap() + found["duplicates"].as_u64().unwrap(),
                1
            );
            assert_eq!(
                call(&home, "GET /v1/me/export", &[]).await["blocked"],
                expected,
                "{consent}"
            );
        }
    }
}
