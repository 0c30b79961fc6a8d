//! A guest logs in, and the history of the device joins the account.

use bailiwick_core::policy::AgeBand;
use bailiwick_tests::catalog::item_id;
use bailiwick_tests::person::TestUser;
use serde_json::{Value, json};

use crate::backend::{call, connect, expect, expect_refusal, name_adult, run_key};
use crate::cluster;
use crate::erasure::erase;
use crate::owners::TOKEN_TICK;

pub const MERGE: &str = "POST /v1/me/merge";

pub async fn create_users(name: &str, home: &str) -> [TestUser<'static>; 2] {
    let cluster = cluster().await;
    ["account", "guest"].map(|role| TestUser::new(cluster, &format!("{name}-{role}"), home))
}

pub async fn merge(account: &TestUser<'_>, guest: &TestUser<'_>) -> Value {
    expect(
        &account.client_at(&account.home_domain()),
        MERGE,
        json!({"token": guest.mint_guest_token()}),
    )
    .await
}

/// Returns the consent, the switch, the kinds of the events and the number of blocks.
async fn describe(user: &TestUser<'_>) -> String {
    let export = user.export().await.unwrap();
    let kinds =
        export.events.iter().map(|event| event.kind.as_str()).filter(|kind| *kind != "block");
    let consent = export.consent.unwrap();
    let kinds = kinds.collect::<Vec<_>>().join(" ");
    format!("{} {} [{kinds}] {}", consent.consent, consent.toggle, export.blocked.len())
}

#[tokio::test]
async fn a_history_joins_once_and_an_erasure_of_either_reaches_both() {
    for eraser in ["account", "guest"] {
        let [account, guest] = create_users(&format!("erased-by-{eraser}"), "US-TX").await;
        account.send_event("1", "like", &item_id("noir", 1)).await;
        guest.send_event("1", "view", &item_id("noir", 2)).await;
        guest.send_event("2", "block", &item_id("opera", 1)).await;
        let before_login = guest.keep_token();
        tokio::time::sleep(TOKEN_TICK).await;
        let first = merge(&account, &guest).await;
        assert_eq!([&first["events"], &first["blocked"]], [1, 1], "{first}");
        let again = merge(&account, &guest).await;
        assert_eq!((&again["was_merged"], &again["events"]), (&json!(true), &json!(0)));
        assert_eq!(
            [describe(&account).await, describe(&guest).await],
            ["none unset [like view] 1", "none unset [] 0"]
        );
        guest.send_event("3", "cart", &item_id("noir", 3)).await;

        // The device's next visitor gets a new token for the same guest.
        for route in ["DELETE /v1/me", "POST /v1/me/reset"] {
            let (status, _) = call(&guest.client_at("us"), route, json!({})).await;
            assert_eq!(status, 403, "{route}");
        }
        erase(if eraser == "guest" { &before_login } else { &account }).await;
        assert_eq!([describe(&account).await, describe(&guest).await], ["none unset [] 0"; 2]);
    }
}

#[tokio::test]
async fn a_refusal_of_either_holds_for_both_and_a_consent_stays_with_its_user() {
    let [account, guest] = create_users("strict", "EU-DE").await;
    guest.set_consent(json!({"consent": "granted"})).await;
    guest.send_event("1", "view", &item_id("noir", 2)).await;
    assert!(
        merge(&account, &guest).await["left_behind"]
            .as_str()
            .unwrap()
            .contains("stays with the guest")
    );
    assert_eq!(
        [describe(&account).await, describe(&guest).await],
        ["none unset [] 0", "granted unset [view] 0"]
    );

    guest.set_consent(json!({"toggle": "off"})).await;
    account.set_consent(json!({"consent": "granted"})).await;
    assert_eq!(merge(&account, &guest).await["consent"]["toggle"], "off");
    assert_eq!(describe(&account).await, "granted off [] 0");

    // The old refusal of the device does not undo a later choice, but it still keeps the device's history out.
    account.set_consent(json!({"toggle": "on"})).await;
    merge(&account, &guest).await;
    assert_eq!(describe(&account).await, "granted on [] 0");
    account.set_consent(json!({"consent": "withdrawn"})).await;
    merge(&account, &guest).await;
    assert_eq!(describe(&guest).await, "withdrawn off [view] 0");
}

#[tokio::test]
async fn only_two_users_who_can_be_one_person_are_merged() {
    let [account, guest] = create_users("pair", "EU-DE").await;
    let [other_account, _] = create_users("sibling", "EU-DE").await;
    let [_, foreign] = create_users("foreign", "US-TX").await;
    let [child, young_guest] =
        create_users("child", "EU-DE").await.map(|user| user.with_age(AgeBand::Twelve));
    merge(&account, &guest).await;
    for (caller, token, status, message) in [
        (&account, account.mint_guest_token(), 400, "names the caller"),
        (&account, other_account.mint_token(), 403, "lacks the claim `guest`"),
        (&account, "a.b.c".to_owned(), 400, "the guest's token"),
        (&account, foreign.mint_guest_token(), 403, "another domain"),
        (&account, young_guest.mint_guest_token(), 403, "child"),
        (&child, other_account.mint_guest_token(), 403, "child"),
        (&other_account, guest.mint_guest_token(), 403, "merged with another user"),
        (&other_account, account.mint_guest_token(), 403, "merged with another user"),
        (&guest, other_account.mint_guest_token(), 403, "itself the guest"),
    ] {
        expect_refusal(&caller.client_at("eu"), MERGE, json!({"token": token}), status, message)
            .await;
    }
}

#[tokio::test]
async fn a_link_to_my_data_opens_its_page_and_nothing_that_outlasts_it() {
    let backend = connect("eu", &run_key(&["create", "links"]).await.unwrap()).await;
    let customer = name_adult(&backend, "link-guest", "DE");
    let minted = expect(&customer, "POST /v1/tokens", json!({"guest": true})).await;
    let (_, token) = minted["data_page"].as_str().unwrap().split_once('#').unwrap();
    let page = connect("eu", token).await;
    let event = |kind| json!({"events": [{"id": kind, "item": item_id("noir", 1), "kind": kind}]});
    expect(&page, "GET /v1/me/export", Value::Null).await;
    expect(&page, "POST /v1/events", event("dislike")).await;
    expect_refusal(&page, "POST /v1/recommendations", json!({}), 403, "scope").await;

    let [other, _] = create_users("link", "EU-DE").await;
    let account = other.client_at("eu");
    for (caller, route, body) in [
        (&account, MERGE, json!({"token": token})),
        (&page, MERGE, json!({"token": other.mint_token()})),
        (&page, "POST /v1/me/move", json!({})),
        (&page, "POST /v1/events", event("purchase")),
    ] {
        expect_refusal(caller, route, body, 403, "opens only that page").await;
    }
    assert_eq!(expect(&account, MERGE, json!({"token": minted["token"]})).await["blocked"], 1);
}
