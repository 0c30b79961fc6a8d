//! The person and the officer see the reason that a card had.

use bailiwick_tests::person::TestUser;
use serde_json::{Value, json};

use crate::backend::expect;
use crate::cluster;
use crate::desk::connect_officer;
use crate::erasure::move_home;
use crate::merge::{create_users, merge};

#[tokio::test]
async fn a_reason_survives_a_login_and_loses_its_item_with_an_undo() {
    let [account, guest] = create_users("reasons", "US-TX").await;
    guest.send_event("view", "view", "noir-2").await;
    // The merge needs several commands for them, and only one has the view.
    for batch in 0..3 {
        let show_card = |number| {
            json!({"id": format!("{batch}-{number}"), "kind": "impression", "item": "noir-3",
                "reason": "you_viewed", "reason_item": "noir-2"})
        };
        let events: Value = (0..500).map(show_card).collect();
        expect(&guest.client_at("us"), "POST /v1/events", json!({"events": events})).await;
    }
    merge(&account, &guest).await;
    let client = account.client_at("us");
    let request = json!({"text": "Why?", "item": "noir-3"});
    let id = expect(&client, "POST /v1/me/complaints", request).await["id"].take();
    let export = account.export().await.unwrap();
    assert_eq!(export.events.iter().filter(|event| event.reason_item() == "noir-2").count(), 1500);
    assert_eq!(export.complaints[0].reason_title(), "noir number 2");

    let officer = connect_officer("us", "US").await;
    let read_card = async || {
        let cases = expect(&officer, "GET /v1/requests", Value::Null).await;
        let case = cases["open"].as_array().unwrap().iter().find(|case| case["id"] == id).unwrap();
        ["item_title", "reason", "reason_title"]
            .map(|field| case["complaint"][field].clone())
            .into_iter()
            .collect::<Value>()
    };
    assert_eq!(read_card().await, json!(["noir number 3", "you_viewed", "noir number 2"]));
    let undo = json!({"id": "undo", "kind": "undo", "of": "view", "item": "noir-2"});
    expect(&client, "POST /v1/events", json!({"events": [undo]})).await;
    assert_eq!(read_card().await, json!(["noir number 3", "you_viewed", null]));
    assert!(
        !expect(&client, "GET /v1/me/export", Value::Null)
            .await
            .to_string()
            .contains("reason_item")
    );
    expect(&client, "POST /v1/me/reset", json!({})).await;
    assert_eq!(read_card().await, json!(["noir number 3", null, null]));
}

#[tokio::test]
async fn a_reason_moves_with_its_person_and_an_open_request_stays_with_its_desk() {
    let cluster = cluster().await;
    let [old, new] = ["US-TX", "EU-DE"].map(|home| TestUser::new(cluster, "reasons-mover", home));
    let events = json!([
        {"id": "1", "kind": "view", "item": "noir-2"},
        {"id": "2", "kind": "impression", "item": "noir-3", "reason": "you_viewed", "reason_item": "noir-2"},
    ]);
    expect(&old.client_at("us"), "POST /v1/events", json!({"events": events})).await;
    let officer = connect_officer("us", "US").await;
    let intake =
        json!({"kind": "access", "home": "US-TX", "reference": "T-mover", "note": "by mail"});
    let case = expect(&officer, "POST /v1/requests", intake).await;
    new.set_consent(json!({"consent": "granted"})).await;
    assert!(move_home(&new, json!({"from": "US-TX"})).await.done);

    let events = new.export().await.unwrap().events;
    assert!(events.iter().any(|it| it.reason() == "you_viewed" && it.reason_item() == "noir-2"));
    let cases = expect(&officer, "GET /v1/requests", Value::Null).await;
    assert!(cases["open"].as_array().unwrap().contains(&case), "{cases}");
    let abroad =
        expect(&connect_officer("eu", "EU-DE").await, "GET /v1/requests", Value::Null).await;
    assert!(!abroad.to_string().contains("T-mover"));
}
