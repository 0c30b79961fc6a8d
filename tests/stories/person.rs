//! A person is one under all their ids and homes, also for a shop that has only server keys.

use std::time::Duration;

use bailiwick_cli_client::ApiClient;
use bailiwick_core::policy::AgeBand;
use bailiwick_tests::catalog::item_id;
use bailiwick_tests::person::{TestUser, recommend_request};
use bailiwick_tests::wait::eventually;
use serde_json::{Value, json};

use crate::backend::{call, connect, expect, expect_refusal, name_adult, run_key, with_headers};
use crate::cluster;
use crate::erasure::{erase, held_in, move_home, send, settle, stored_abroad};
use crate::merge::{MERGE, create_users, merge};

const MOVE: &str = "POST /v1/me/move";
const EXPORT: &str = "GET /v1/me/export";

pub async fn open_backend(name: &str, domain: &str, scopes: &str) -> ApiClient {
    let key = run_key(&["create", name, "--domain", domain, "--scope", scopes]).await.unwrap();
    connect(domain, &key).await
}

async fn like_in_germany(user: &TestUser<'_>) {
    let user = user
        .clone()
        .with_receipt(user.set_consent(json!({"consent": "granted"})).await.receipt.as_ref());
    stored_abroad(&user, &json!([{"id": "abroad", "kind": "like", "item": "a"}])).await;
}

#[tokio::test]
async fn an_account_exports_its_guest_and_refuses_for_it() {
    let [account, guest] = create_users("exported", "EU-DE").await;
    guest.set_consent(json!({"consent": "granted"})).await;
    guest.send_event("1", "view", &item_id("noir", 2)).await;
    merge(&account, &guest).await;
    account.set_consent(json!({"consent": "refused"})).await;
    assert_eq!(guest.set_consent(json!({"consent": "granted"})).await.consent, "refused");
    let export = account.export().await.unwrap();
    let [exported] = &export.guests[..] else { panic!("{export:?}") };
    assert_eq!((export.events.len(), &exported.events[0].item), (0, &item_id("noir", 2)));
    assert_eq!(exported.consent.as_ref().unwrap().consent, "refused");
    assert!(export.decisions.iter().any(|decision| decision.operation == "events"));
    assert_eq!(guest.export().await.unwrap().guests, [], "a device shows nothing of the account");
    send(&account, json!([{"id": "2", "item": item_id("noir", 2), "kind": "undo", "of": "view"}]))
        .await;
    assert_eq!(guest.export().await.unwrap().profile, [], "the account's undo reaches it");
}

#[tokio::test]
async fn a_child_s_guest_gets_the_age_and_loses_what_the_law_bars() {
    let [account, guest] = create_users("young", "US-TX").await;
    let account = account.with_age(AgeBand::Twelve);
    let guest = guest.with_age(AgeBand::Unknown);
    guest.send_event("1", "view", &item_id("noir", 2)).await;
    assert!(merge(&account, &guest).await["left_behind"].as_str().unwrap().contains("erased"));
    let export = guest.export().await.unwrap();
    assert_eq!((export.facts.unwrap().age_band.as_str(), export.events.len()), ("12", 0));
}

#[tokio::test]
async fn an_imported_customer_is_no_guest_not_even_after_a_move() {
    let [alice, bob] = create_users("tablet", "US-TX").await;
    let row = json!({"person": "tablet-guest", "home": "US-TX", "id": "1", "item": "a", "kind": "like", "age_band": "18+"});
    let importer = open_backend("tablet", "us", "import").await;
    assert_eq!(expect(&importer, "POST /v1/import/events", row).await["linked"], 1);
    bob.send_event("2", "like", "b").await;
    expect_refusal(
        &alice.client_at("us"),
        MERGE,
        json!({"token": bob.mint_guest_token()}),
        403,
        "account",
    )
    .await;
    let [alice, bob] = create_users("tablet", "IN").await;
    assert!(move_home(&bob, json!({"from": "US"})).await.done);
    expect_refusal(
        &alice.client_at("in"),
        MERGE,
        json!({"token": bob.mint_guest_token()}),
        403,
        "account",
    )
    .await;
}

#[tokio::test]
async fn of_two_accounts_at_once_only_one_gets_the_guest() {
    for round in 0..4 {
        let [one, guest] = create_users(&format!("race-{round}"), "US-TX").await;
        let [other, _] = create_users(&format!("rival-{round}"), "US-TX").await;
        guest.send_event("1", "view", &item_id("noir", 2)).await;
        let token = json!({"token": guest.mint_guest_token()});
        let [first, second] = [&one, &other].map(|it| it.client_at("us"));
        let send = |client| call(client, MERGE, token.clone());
        let (first, again, second) = tokio::join!(send(&first), send(&first), send(&second));
        let statuses = [first.0, again.0, second.0];
        assert!(
            [[200, 200, 403], [403, 403, 200]].contains(&statuses),
            "{first:?} {again:?} {second:?}"
        );
        let events =
            [one.export().await.unwrap().events.len(), other.export().await.unwrap().events.len()];
        assert_eq!(events, if second.0 == 200 { [0, 1] } else { [1, 0] });
    }
}

#[tokio::test]
async fn an_erasure_reaches_the_slice_of_a_guest_without_its_token() {
    let [account, guest] = create_users("traveled", "US-CA").await;
    guest.send_event("1", "view", &item_id("noir", 2)).await;
    like_in_germany(&guest).await;
    assert!(
        merge(&account, &guest).await["left_behind"].as_str().unwrap().contains("other domains")
    );
    assert_eq!(held_in(&guest, "eu").await, "none a", "a login deletes nothing");

    let [account, guest] = create_users("traveling", "US-CA").await;
    merge(&account, &guest).await;
    like_in_germany(&guest).await;
    let receipt = erase(&account).await;
    let client = account.client_at("us");
    let look = || async {
        let report =
            expect(&client, &format!("GET /v1/erasures/{}", receipt.id), Value::Null).await;
        let slice = &report["slices"][0];
        (slice["domain"] == "eu" && slice["done"] == true).ok_or(report.to_string())
    };
    eventually("the guest's slice is erased", Duration::from_secs(60), look).await;
    assert_eq!(held_in(&guest, "eu").await, "none");
}

async fn wait_until_held(user: &TestUser<'_>, domain: &str, wanted: &str) {
    let look = || async {
        let held = held_in(user, domain).await;
        if held == wanted { Ok(()) } else { Err(held) }
    };
    eventually(wanted, Duration::from_secs(60), look).await;
}

#[tokio::test]
async fn a_refusal_with_an_old_token_follows_two_moves_and_a_consent_does_not() {
    let cluster = cluster().await;
    let [first, second, third] =
        ["US-TX", "IN", "EU-DE"].map(|home| TestUser::new(cluster, "old-token", home));
    first.set_consent(json!({"consent": "granted"})).await;
    assert!(move_home(&second, json!({"from": "US"})).await.done);
    assert!(move_home(&third, json!({"from": "IN"})).await.done);
    assert_eq!(held_in(&third, "eu").await, "granted");
    first.set_consent(json!({"consent": "withdrawn"})).await;
    wait_until_held(&third, "eu", "withdrawn").await;
    first.set_consent(json!({"consent": "granted"})).await;
    assert_eq!(held_in(&third, "eu").await, "withdrawn");
}

#[tokio::test]
async fn a_reset_reaches_the_slices_of_all_ids() {
    let [account, guest] = create_users("afresh-abroad", "US-CA").await;
    merge(&account, &guest).await;
    for user in [&account, &guest] {
        like_in_germany(user).await;
        assert_eq!(held_in(user, "eu").await, "none a");
    }
    expect(&account.client_at("us"), "POST /v1/me/reset", json!({})).await;
    for user in [&account, &guest] {
        wait_until_held(user, "eu", "none").await;
    }
}

#[tokio::test]
async fn the_key_of_a_new_home_erases_a_slice_from_before_the_move() {
    let cluster = cluster().await;
    let [old, new] = ["US-CA", "IN"].map(|home| TestUser::new(cluster, "slice-mover", home));
    like_in_germany(&old).await;
    assert!(move_home(&new, json!({"from": "US"})).await.done);
    assert_eq!(held_in(&new, "eu").await, "none a");
    let backend = open_backend("slice-movers", "in", "person").await;
    expect(&name_adult(&backend, "slice-mover", "IN"), "DELETE /v1/me", Value::Null).await;
    wait_until_held(&new, "eu", "none").await;
}

#[tokio::test]
async fn a_report_waits_for_the_files_of_a_domain_that_has_just_erased() {
    let cluster = cluster().await;
    let [traveler, former, mover] = [("twice", "US-CA"), ("mover", "IN"), ("mover", "US-TX")]
        .map(|(name, home)| TestUser::new(cluster, name, home));
    like_in_germany(&traveler).await;
    erase(&traveler).await;
    settle(&former, json!({"consent": "granted"})).await;
    assert!(move_home(&mover, json!({"from": "IN", "erase_rest": true})).await.done);
    for (user, domain) in [(&traveler, "eu"), (&mover, "in")] {
        let route = format!("GET /v1/erasures/{}", erase(user).await.id);
        let report = expect(&user.client_at("us"), &route, Value::Null).await;
        assert_eq!(
            [&report["slices"][0]["domain"], &report["slices"][0]["clean"]],
            [&json!(domain), &json!(false)]
        );
    }
}

#[tokio::test]
async fn a_key_opens_a_visitor_only_after_the_former_home_has_let_the_user_move() {
    let scopes = "recommend events person";
    let eu = open_backend("movers", "eu", scopes).await;
    let us = open_backend("movers", "us", scopes).await;
    let visitor = TestUser::new(cluster().await, "keyed", "US-CA");
    like_in_germany(&visitor).await;
    visitor.send_event("home", "like", "b").await;
    visitor.set_consent(json!({"sensitive": "no"})).await;
    let former = name_adult(&us, "keyed", "US-CA");
    let new = name_adult(&eu, "keyed", "DE");
    for _ in ["before any release", "after the release to another domain"] {
        assert_eq!(expect(&new, MOVE, json!({"from": "US"})).await["former_homes"], json!([]));
        assert_eq!(expect(&new, EXPORT, Value::Null).await["events"], json!([]));
        expect(&former, MOVE, json!({"to": "IN"})).await;
    }
    expect(&former, MOVE, json!({"to": "DE"})).await;
    let moved = expect(&new, MOVE, json!({"from": "US"})).await;
    assert_eq!(
        [&moved["done"], &moved["consent"]["sensitive"]],
        [&json!(true), &json!("no")],
        "{moved}"
    );
    assert_eq!(expect(&new, EXPORT, Value::Null).await["events"].as_array().unwrap().len(), 2);
    let view = json!({"events": [{"id": "old", "item": "c", "kind": "view"}]});
    assert_eq!(expect(&former, "POST /v1/events", view).await["stored"], "aggregate");
    let refusal = run_key(&["revoke", "movers"]).await.unwrap_err();
    assert!(refusal.contains("--domain"), "{refusal}");
    run_key(&["revoke", "movers", "--domain", "us"]).await.unwrap();
    expect(&new, EXPORT, Value::Null).await;
}

#[tokio::test]
async fn a_list_obeys_the_younger_age_at_home_abroad_and_after_a_move() {
    let cluster = cluster().await;
    let teen = TestUser::new(cluster, "teen", "US-TX").with_age(AgeBand::Fifteen);
    teen.set_consent(json!({"consent": "granted"})).await;
    teen.await_replicas().await;
    let lists = open_backend("ages", "us", "recommend").await;
    let is_minor =
        |list: &Value| list["decision"]["reason_codes"].to_string().contains("MINOR_RULE");
    let adult = name_adult(&lists, "teen", "US-TX");
    let minted = expect(&adult, "POST /v1/tokens", json!({})).await;
    let guest = with_headers(&lists, &[("x-user-age-band", "0-11")]);
    for client in [adult, connect("us", minted["token"].as_str().unwrap()).await, guest] {
        assert!(is_minor(&expect(&client, "POST /v1/recommendations", json!({})).await));
    }
    let batch = json!({"requests": [{"age_band": "0-11"}, {"user": "teen", "home": "US-TX", "age_band": "18+"}]});
    let batch = expect(&lists, "POST /v1/recommendations/batch", batch).await;
    assert!(batch["answers"].as_array().unwrap().iter().all(is_minor), "{batch}");
    let silent = teen.clone().with_age(AgeBand::Unknown);
    let abroad = silent.recommend("in", &recommend_request(1)).await.decision.unwrap();
    assert!(abroad.reason_codes.contains(&"MINOR_RULE".into()), "{abroad:?}");
    let moved = TestUser::new(cluster, "teen", "IN").with_age(AgeBand::Unknown);
    move_home(&moved, json!({"from": "US"})).await;
    assert_eq!(moved.export().await.unwrap().facts.unwrap().age_band, "15");
}
