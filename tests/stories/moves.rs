//! Moves by API keys between shops whose ids can collide.

use std::time::Duration;

use bailiwick_cli_client::ApiClient;
use bailiwick_tests::wait::eventually;
use serde_json::{Value, json};

use crate::backend::{call, connect, create_known_key, expect, expect_refusal, name_adult};
use crate::imported_choices::import;

const MOVE: &str = "POST /v1/me/move";
const LONG: Duration = Duration::from_secs(60);

/// A customer, as the backend of one shop names them.
struct Customer(ApiClient);

struct ShopBackend {
    client: ApiClient,
    home: &'static str,
}

impl ShopBackend {
    async fn open(name: &str, domain: &str, home: &'static str) -> Self {
        let key = create_known_key(&format!("{name}-{domain}"), domain).await;
        Self { client: connect(domain, &key).await, home }
    }

    fn name(&self, id: &str) -> Customer {
        Customer(name_adult(&self.client, id, self.home))
    }

    /// Returns a customer who has consented, and likes one item.
    async fn settle(&self, id: &str, item: &str) -> Customer {
        let customer = self.name(id);
        expect(&customer.0, "PUT /v1/me/consent", json!({"consent": "granted"})).await;
        expect(&customer.0, "POST /v1/events", build_like(item)).await;
        customer
    }
}

fn build_like(item: &str) -> Value {
    json!({"events": [{"id": item, "kind": "like", "item": item}]})
}

fn list_items(export: &Value) -> String {
    let events = export["events"].as_array().unwrap();
    let mut items: Vec<_> = events.iter().map(|event| event["item"].as_str().unwrap()).collect();
    items.sort_unstable();
    items.join(" ")
}

impl Customer {
    async fn list_items(&self) -> String {
        list_items(&expect(&self.0, "GET /v1/me/export", Value::Null).await)
    }

    async fn open_browser(&self, at: &str) -> ApiClient {
        let minted = expect(&self.0, "POST /v1/tokens", json!({})).await;
        connect(at, minted["token"].as_str().unwrap()).await
    }

    async fn like_in_germany(&self, item: &str) {
        let browser = self.open_browser("eu").await;
        let like = || async {
            let (_, answer) = call(&browser, "POST /v1/events", build_like(item)).await;
            (answer["stored"] == "linked@eu").ok_or(answer.to_string())
        };
        eventually("the like is stored in Germany", LONG, like).await;
    }

    async fn await_slice_in_germany(&self, expected: &str) {
        let browser = self.open_browser("eu").await;
        let look = || async {
            let held = list_items(&expect(&browser, "GET /v1/me/export/local", Value::Null).await);
            (held == expected).ok_or(held)
        };
        eventually(expected, LONG, look).await;
    }
}

#[tokio::test]
async fn a_first_move_onto_an_id_with_a_history_needs_a_key_s_confirmation() {
    let us = ShopBackend::open("taken", "us", "US-TX").await;
    let india = ShopBackend::open("taken", "in", "IN").await;
    let texan = us.settle("taken-77", "boots").await;
    let indian = india.settle("taken-77", "sari").await;
    expect(&texan.0, "PUT /v1/me/consent", json!({"toggle": "on", "sensitive": "no"})).await;
    expect(&texan.0, MOVE, json!({"to": "IN"})).await;

    expect_refusal(&indian.0, MOVE, json!({"from": "US-TX"}), 403, "join_existing").await;
    let confirmed = json!({"from": "US-TX", "join_existing": true});
    expect_refusal(&indian.open_browser("in").await, MOVE, confirmed.clone(), 403, "API key").await;
    assert_eq!([texan.list_items().await, indian.list_items().await], ["boots", "sari"]);
    assert_eq!(expect(&indian.0, "GET /v1/me/consent", Value::Null).await["sensitive"], "unset");

    assert_eq!(expect(&indian.0, MOVE, confirmed).await["done"], true);
    assert_eq!([texan.list_items().await, indian.list_items().await], ["", "boots sari"]);
}

#[tokio::test]
async fn a_namesake_s_erasure_spares_a_user_who_is_only_released() {
    let us = ShopBackend::open("spared", "us", "US-TX").await;
    let india = ShopBackend::open("spared", "in", "IN").await;
    let texan = us.settle("spared-77", "boots").await;
    let indian = india.settle("spared-77", "sari").await;
    expect(&texan.0, MOVE, json!({"to": "IN"})).await;
    expect_refusal(&indian.0, MOVE, json!({"from": "US-TX"}), 403, "join_existing").await;

    let receipt = expect(&indian.0, "DELETE /v1/me", Value::Null).await;
    assert_eq!(receipt["not_asked"].as_array().unwrap().iter().find(|it| *it == "us"), None);
    assert_eq!([texan.list_items().await, indian.list_items().await], ["boots", ""]);
}

#[tokio::test]
async fn a_way_through_a_third_domain_is_a_return_and_a_namesake_s_visit_is_none() {
    let eu = ShopBackend::open("third", "eu", "DE").await;
    let us = ShopBackend::open("third", "us", "US-CA").await;
    let india = ShopBackend::open("third", "in", "IN").await;
    let german = eu.settle("third-1", "beer").await;
    expect(&german.0, MOVE, json!({"to": "IN"})).await;
    expect(&india.name("third-1").0, MOVE, json!({"from": "DE"})).await;

    let namesake = us.settle("third-1", "boots").await;
    namesake.like_in_germany("wine").await;
    expect(&namesake.0, MOVE, json!({"to": "DE"})).await;
    expect_refusal(&german.0, MOVE, json!({"from": "US-CA"}), 403, "join_existing").await;

    expect(&india.name("third-1").0, MOVE, json!({"to": "US-CA", "new_id": "third-2"})).await;
    expect(&us.name("third-2").0, MOVE, json!({"from": "IN"})).await;
    expect(&namesake.0, "DELETE /v1/me", Value::Null).await;
    expect(&us.name("third-2").0, MOVE, json!({"to": "DE", "new_id": "third-1"})).await;
    expect(&german.0, MOVE, json!({"from": "US-CA"})).await;
    assert_eq!(german.list_items().await, "beer");
}

#[tokio::test]
async fn events_since_the_release_a_repeat_and_a_return_refuse_no_move() {
    let eu = ShopBackend::open("back", "eu", "DE").await;
    let us = ShopBackend::open("back", "us", "US-TX").await;
    let german = eu.settle("back-1", "beer").await;
    expect(&german.0, MOVE, json!({"to": "US-TX"})).await;
    let texan = us.settle("back-1", "boots").await;
    // Her history may not leave `eu`, so it is still there when she returns.
    for _attempt in 0..2 {
        assert_eq!(expect(&texan.0, MOVE, json!({"from": "DE"})).await["done"], false);
        expect(&german.0, MOVE, json!({"to": "US-TX"})).await;
    }
    expect(&texan.0, MOVE, json!({"to": "DE"})).await;
    assert_eq!(expect(&german.0, MOVE, json!({"from": "US-TX"})).await["done"], true);
    assert_eq!(german.list_items().await, "beer boots");
}

#[tokio::test]
async fn a_withdrawal_in_the_former_home_s_file_follows_the_user_once() {
    let us = ShopBackend::open("filed", "us", "US-CA").await;
    let india = ShopBackend::open("filed", "in", "IN").await;
    let mover = us.settle("filed-1", "boots").await;
    expect(&mover.0, MOVE, json!({"to": "IN"})).await;
    let moved = india.name("filed-1");
    assert_eq!(expect(&moved.0, MOVE, json!({"from": "US-CA"})).await["done"], true);
    expect(&moved.0, "PUT /v1/me/consent", json!({"consent": "granted"})).await;

    let file = json!([{"person": "filed-1", "consent": "withdrawn"}]);
    for _ in 0..2 {
        import(json!([{"person": "filed-1", "consent": "granted"}])).await;
        let answer = import(file.clone()).await;
        assert_eq!(answer["unstored_refusals"], json!([]), "{answer}");
        eventually("the withdrawal arrives", LONG, || async {
            let choices = expect(&moved.0, "GET /v1/me/consent", Value::Null).await;
            (choices["consent"] == "withdrawn").ok_or(choices.to_string())
        })
        .await;

        expect(&moved.0, "PUT /v1/me/consent", json!({"consent": "granted"})).await;
        import(file.clone()).await;
        assert_eq!(expect(&moved.0, "GET /v1/me/consent", Value::Null).await["consent"], "granted");
    }
    let child = import(json!([{"person": "filed-1", "age_band": "13"}])).await;
    assert_eq!(child["unstored_refusals"][0]["lines"], json!([1]), "{child}");
}

#[tokio::test]
async fn a_move_under_a_new_id_reaches_neither_namesake() {
    let us = ShopBackend::open("new-id", "us", "US-CA").await;
    let india = ShopBackend::open("new-id", "in", "IN").await;
    let mover = us.settle("new-id-77", "boots").await;
    let neighbor = us.settle("new-id-9001", "hat").await;
    let indian = india.settle("new-id-77", "sari").await;
    mover.like_in_germany("beer").await;
    neighbor.like_in_germany("wine").await;

    let release = json!({"to": "IN", "new_id": "new-id-9001"});
    expect_refusal(&mover.open_browser("us").await, MOVE, release.clone(), 403, "API key").await;
    expect(&mover.0, MOVE, release).await;
    expect_refusal(&neighbor.0, MOVE, json!({"to": "IN"}), 403, "new_id").await;
    let confirmed = json!({"from": "US-CA", "join_existing": true});
    assert_eq!(expect(&indian.0, MOVE, confirmed).await["former_homes"], json!([]));

    let moved = india.name("new-id-9001");
    assert_eq!(expect(&moved.0, MOVE, json!({"from": "US-CA"})).await["done"], true);
    assert_eq!([moved.list_items().await, mover.list_items().await], ["boots", ""]);
    moved.await_slice_in_germany("beer").await;
    indian.await_slice_in_germany("").await;

    expect(&moved.0, "DELETE /v1/me", Value::Null).await;
    moved.await_slice_in_germany("").await;
    neighbor.await_slice_in_germany("wine").await;
    assert_eq!([neighbor.list_items().await, indian.list_items().await], ["hat", "sari"]);
}

#[tokio::test]
async fn an_erasure_under_the_new_id_reaches_what_has_stayed_under_the_former_one() {
    let eu = ShopBackend::open("stayed", "eu", "DE").await;
    let us = ShopBackend::open("stayed", "us", "US-TX").await;
    let mover = eu.settle("stayed-1", "beer").await;
    let neighbor = eu.settle("stayed-2", "wine").await;
    expect(&mover.0, MOVE, json!({"to": "US-TX", "new_id": "stayed-2"})).await;
    let moved = us.name("stayed-2");
    assert_eq!(expect(&moved.0, MOVE, json!({"from": "DE"})).await["done"], false);

    expect(&us.settle("stayed-1", "boots").await.0, "DELETE /v1/me", Value::Null).await;
    assert_eq!(mover.list_items().await, "beer");
    expect(&moved.0, "DELETE /v1/me", Value::Null).await;
    let look = || async {
        let held = mover.list_items().await;
        held.is_empty().ok_or(held)
    };
    eventually("the former home has erased her", LONG, look).await;
    assert_eq!(neighbor.list_items().await, "wine");
}
