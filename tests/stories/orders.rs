//! A browser is not the shop: an order is its buyer's alone, under all ids and in all homes.

use bailiwick_cli_client::ApiClient;
use bailiwick_tests::catalog::item_id;
use bailiwick_tests::person::TestUser;
use serde_json::{Value, json};

use crate::backend::{expect, name_adult};
use crate::erasure::erase;
use crate::merge::{create_users, merge};
use crate::person::open_backend;

fn build_line(way: &str, order: &str) -> Value {
    json!({"id": format!("{way}-{order}"), "item": item_id("noir", 2), "kind": "purchase", "order": order})
}

async fn send_line(client: &ApiClient, line: Value) -> Value {
    expect(client, "POST /v1/events", json!({"events": [line]})).await
}

async fn buy_on_page(user: &TestUser<'_>, order: &str) -> Value {
    send_line(&user.client_at(&user.home_domain()), build_line("page", order)).await["accepted"]
        .take()
}

async fn import_order(shop: &ApiClient, person: &str, home: &str, order: &str) -> Value {
    let mut line = build_line("file", order);
    line["person"] = person.into();
    line["home"] = home.into();
    line["age_band"] = "18+".into();
    expect(shop, "POST /v1/import/events", line).await
}

#[tokio::test]
async fn a_visitor_neither_reads_an_order_nor_keeps_one_out() {
    let shop = open_backend("till", "eu", "events import").await;
    let [buyer, visitor] = create_users("till", "EU-DE").await;
    buyer.set_consent(json!({"consent": "granted"})).await;
    assert_eq!(import_order(&shop, "till-account", "DE", "till-1").await["linked"], 1);
    assert_eq!(buy_on_page(&buyer, "#till-1").await, 0, "the buyer has it");
    assert_eq!(buy_on_page(&visitor, "till-1").await, 1);

    visitor.set_consent(json!({"consent": "granted"})).await;
    for order in ["till-2", "till-3"] {
        assert_eq!(buy_on_page(&visitor, order).await, 1);
    }
    assert_eq!(import_order(&shop, "till-account", "DE", "till-2").await["linked"], 1);
    assert_eq!(buy_on_page(&buyer, "till-3").await, 1);
    assert_eq!(buyer.export().await.unwrap().events.len(), 3);
    erase(&buyer).await;
    assert_eq!(buy_on_page(&visitor, "till-1").await, 1);
}

#[tokio::test]
async fn an_order_is_stored_once_after_a_login_and_a_move() {
    let shop = open_backend("parcel", "us", "events import").await;
    let [account, guest] = create_users("parcel", "US-TX").await;
    buy_on_page(&guest, "parcel-1").await;
    merge(&account, &guest).await;
    assert_eq!(import_order(&shop, "parcel-account", "US-TX", "parcel-1").await["duplicates"], 1);

    let [_, erased] = create_users("lost-parcel", "US-TX").await;
    erased.send_event("1", "like", &item_id("noir", 2)).await;
    let mut late = build_line("backend", "parcel-2");
    late["at"] = json!(erased.export().await.unwrap().events[0].at);
    erase(&erased).await;
    assert_eq!(send_line(&name_adult(&shop, "lost-parcel-guest", "US-TX"), late).await["past"], 1);
    assert_eq!(import_order(&shop, "parcel-account", "US-TX", "parcel-2").await["linked"], 1);

    let [account, _] = create_users("parcel", "IN").await;
    account.set_consent(json!({"consent": "granted"})).await;
    expect(&account.client_at("in"), "POST /v1/me/move", json!({"from": "US"})).await;
    let shop = open_backend("parcel", "in", "events import").await;
    assert_eq!(import_order(&shop, "parcel-account", "IN", "parcel-1").await["duplicates"], 1);
    assert_eq!(account.export().await.unwrap().events.len(), 2);
}
