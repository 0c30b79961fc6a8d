//! A user's last choice holds, whichever way and home it came by. And a token opens only its own domain.

use bailiwick_cli_client::dev::TokenArgs;
use bailiwick_cli_client::{ApiClient, parse_response};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::policy::AgeBand;
use bailiwick_proto::v1;
use bailiwick_tests::catalog::item_id;
use bailiwick_tests::person::{TestUser, recommend_request};
use bytes::Bytes;
use http::Method;
use serde_json::{Value, json};

use crate::backend::expect;
use crate::cluster;
use crate::erasure::{erase, held_in, move_home, send, settle};
use crate::merge::{create_users, merge};

pub async fn staff_client(home: &str, scope: &str, at: &str) -> ApiClient {
    let cluster = cluster().await;
    let args = TokenArgs { scope: scope.into(), ..cluster.token_args("staff", home) };
    cluster.anonymous_client(at).with_token(&cluster.mint_token(&args)).unwrap()
}

/// Imports views. Each row is a person, an age and a consent.
async fn import(home: &str, at: &str, rows: &[(&str, &str, &str)]) -> v1::ImportEventsResponse {
    let to_row = |(number, (person, age, consent)): (usize, &(&str, &str, &str))| {
        let id = format!("{number}-{age}-{consent}");
        json!({"person": person, "age_band": age, "consent": consent, "id": id, "item": "a", "kind": "view"})
    };
    let body = rows.iter().enumerate().map(to_row).collect::<Value>().to_string();
    let client = staff_client(home, "import", at).await;
    parse_response(&client.send(Method::POST, "/v1/import/events", body.into()).await.unwrap())
        .unwrap()
}

#[tokio::test]
async fn a_move_brings_back_nothing_that_was_erased() {
    let cluster = cluster().await;
    let [old, new] = ["US-TX", "EU-DE"].map(|home| TestUser::new(cluster, "tara", home));
    settle(&old, json!({"consent": "granted", "sensitive": "yes", "toggle": "on"})).await;
    new.set_consent(json!({"consent": "withdrawn"})).await;
    erase(&new).await;
    let v1::Consent { sensitive, toggle, .. } = move_home(&new, json!({})).await.consent.unwrap();
    assert_eq!([held_in(&new, "eu").await, sensitive, toggle], ["withdrawn", "unset", "unset"]);
}

#[tokio::test]
async fn a_refusal_outlives_an_erasure_and_follows_a_later_move() {
    let cluster = cluster().await;
    let [old, new] = ["US-TX", "IN"].map(|home| TestUser::new(cluster, "tilda", home));
    old.set_consent(json!({"toggle": "off"})).await;
    erase(&old).await;
    assert_eq!(import("US-TX", "us", &[("tilda", "18+", "granted")]).await.linked, 0);
    assert_eq!(old.export().await.unwrap().consent.unwrap().toggle, "off");
    assert_eq!(move_home(&new, json!({"from": "US"})).await.consent.unwrap().toggle, "off");
}

#[tokio::test]
async fn no_import_at_a_new_home_undoes_a_reset_or_an_undo() {
    let cluster = cluster().await;
    let undo = json!({"events": [{"id": "u", "item": "a", "kind": "undo", "of": "view"}]});
    for (name, route, body) in
        [("resets", "POST /v1/me/reset", json!({})), ("undoes", "POST /v1/events", undo)]
    {
        let [old, new] = ["US-TX", "IN"].map(|home| TestUser::new(cluster, name, home));
        let rows = [(name, "18+", "granted")];
        assert_eq!(import("US-TX", "us", &rows).await.linked, 1);
        expect(&old.client_at("us"), route, body).await;
        assert_eq!(import("US-TX", "us", &rows).await.linked, 0, "{name}");
        assert!(move_home(&new, json!({"from": "US"})).await.done);
        assert_eq!(import("IN", "in", &rows).await.linked, 0, "{name}");
    }
}

#[tokio::test]
async fn a_profile_follows_a_login_and_a_move_and_what_is_undone_stays_so() {
    let [account, guest] = create_users("carried", "US-TX").await;
    let [mover, _] = create_users("carried", "IN").await;
    let list_items = async |user: &TestUser<'_>| {
        user.export().await.unwrap().profile.into_iter().map(|it| it.item).collect::<Vec<_>>()
    };
    // This event is too old to come along, so only the profile can bring its item.
    let at = (jiff::Timestamp::now() - jiff::SignedDuration::from_hours(200 * 24)).to_string();
    send(&guest, json!([{"id": "1", "item": "a", "kind": "purchase", "at": at}, {"id": "2", "item": "b", "kind": "like"}])).await;
    account.set_consent(json!({"consent": "granted"})).await;
    assert!(merge(&account, &guest).await["left_behind"].as_str().unwrap().contains("stays"));
    assert_eq!(guest.export().await.unwrap().events.len(), 2);
    assert!(!move_home(&mover, json!({"from": "US"})).await.done);
    assert_eq!(list_items(&mover).await, ["b", "a"]);
    let undos = json!([{"id": "3", "item": "a", "kind": "undo", "of": "purchase"}, {"id": "4", "item": "b", "kind": "undo", "of": "like"}]);
    let undo_count = send(&mover, undos).await.accepted;
    // Each undo is on its way to the former home. If it arrives during the move, the answer asks to repeat that.
    let client = mover.client_at("in");
    let request = json!({"from": "US", "erase_rest": true});
    let mut moved: Result<v1::MoveResponse, _> = client.post("/v1/me/move", &request).await;
    for _ in 0..undo_count {
        if moved.as_ref().is_err_and(|error| error.kind() == ErrorKind::Uncertain) {
            moved = client.post("/v1/me/move", &request).await;
        }
    }
    assert!(moved.unwrap().done);
    assert!(list_items(&mover).await.is_empty());
}

#[tokio::test]
async fn a_history_returns_to_the_home_that_it_has_left() {
    let cluster = cluster().await;
    let [old, new] = ["US-TX", "IN"].map(|home| TestUser::new(cluster, "returns", home));
    settle(&old, json!({"consent": "granted"})).await;
    assert!(move_home(&new, json!({"from": "US"})).await.done);
    assert!(move_home(&old, json!({"from": "IN"})).await.done);
    assert_eq!(held_in(&old, "us").await, "granted a b noir");
}

#[tokio::test]
async fn rows_that_stay_behind_keep_no_consent_until_their_user_returns() {
    let cluster = cluster().await;
    let [old, new] = ["EU-DE", "US-TX"].map(|home| TestUser::new(cluster, "uwe", home));
    settle(&old, json!({"consent": "granted"})).await;
    for _ in 0..2 {
        move_home(&new, json!({})).await;
        assert_eq!(
            [held_in(&new, "eu").await, held_in(&new, "us").await],
            ["none a b noir", "granted b"]
        );
    }
    assert_eq!(import("EU-DE", "eu", &[("uwe", "18+", "granted")]).await.left_out[0].count, 1);
    assert_eq!(move_home(&old, json!({})).await.consent.unwrap().consent, "granted");
}

#[tokio::test]
async fn a_corrected_age_is_stored_by_any_request() {
    let adult = TestUser::new(cluster().await, "wim", "EU-DE");
    settle(&adult, json!({"consent": "granted"})).await;
    adult.await_replicas().await;
    let stored_age = || async { adult.export().await.unwrap().facts.unwrap().age_band };
    adult.clone().with_age(AgeBand::Fourteen).recommend("eu", &recommend_request(1)).await;
    assert_eq!(stored_age().await, "14");
    assert_eq!(import("EU-DE", "eu", &[("wim", "13", "granted")]).await.linked, 0);
    assert_eq!(stored_age().await, "13");
    let child = TestUser::new(cluster().await, "xenia", "EU-DE").with_age(AgeBand::Twelve);
    child.send_event("1", "view", "a").await;
    assert_eq!(import("EU-DE", "eu", &[("xenia", "18+", "granted")]).await.linked, 0);
}

#[tokio::test]
async fn a_row_that_refuses_is_never_linked() {
    let [texan, german] = [("yves", "US-TX"), ("zora", "EU-DE")];
    let cluster = cluster().await;
    let [yves, zora] = [texan, german].map(|(name, home)| TestUser::new(cluster, name, home));
    yves.set_consent(json!({"sensitive": "no"})).await;
    assert_eq!(import("US-TX", "us", &[("yves", "18+", "refused")]).await.linked, 0);
    assert_eq!(held_in(&yves, "us").await, "refused");
    zora.set_consent(json!({"consent": "granted"})).await;
    let report = import("EU-DE", "eu", &[("zora", "18+", "withdrawn")]).await;
    assert_eq!((report.linked, report.conflicts), (0, 1));
    // The two rows of one person stand on both sides of the end of a batch.
    let mut rows = vec![("filler", "15", "none"); 999];
    rows.extend([("last", "18+", "granted"), ("last", "13", "withdrawn")]);
    assert_eq!(import("EU-DE", "eu", &rows).await.linked, 0);
    let counted = TestUser::new(cluster, "filler", "EU-DE").export().await.unwrap();
    assert_eq!(counted.decisions, []);
    assert_eq!(counted.facts.unwrap().age_band, "15", "a child's age is always stored");
}

#[tokio::test]
async fn a_time_that_can_t_be_true_counts_as_that_of_arrival() {
    let cluster = cluster().await;
    let times =
        [("", "0001-01-01T00:00:00Z"), ("", "1970-01-01T00:00:00Z"), ("2099-01-01T00:00:00Z", "")];
    for (number, (liked, disliked)) in times.into_iter().enumerate() {
        let user = TestUser::new(cluster, &format!("clock-{number}"), "US-CA");
        send(&user, json!([{"id": "1", "kind": "like", "item": item_id("noir", 3), "at": liked}]))
            .await;
        send(
            &user,
            json!([{"id": "2", "kind": "dislike", "item": item_id("noir", 3), "at": disliked}]),
        )
        .await;
        let events = user.export().await.unwrap().events;
        assert_eq!(
            events.iter().map(|event| &*event.kind).collect::<Vec<_>>(),
            ["like", "dislike"]
        );
    }
}

#[tokio::test]
async fn a_place_without_its_domain_is_hosted_or_told_so() {
    let cluster = cluster().await;
    let grant = Bytes::from(json!({"consent": "granted"}).to_string());
    let view = json!([{"id": "1", "kind": "view", "item": "a"}]);
    for home in ["GB", "CH"] {
        let user = TestUser::new(cluster, &format!("hosted-{home}"), home);
        let put = user.client_at("eu").send(Method::PUT, "/v1/me/consent", grant.clone()).await;
        assert_eq!(put.unwrap().status, 200);
        let sent: v1::RecordEventsResponse =
            parse_response(&user.send_events("eu", &view).await.unwrap()).unwrap();
        assert_eq!(sent.stored, "linked@eu");
    }
    let user = TestUser::new(cluster, "unhosted", "BR");
    let put = user.client_at("eu").send(Method::PUT, "/v1/me/consent?_=17", grant).await.unwrap();
    for answer in [put, user.send_events("eu", &view).await.unwrap()] {
        let text = String::from_utf8_lossy(&answer.body);
        assert!(answer.status == 403 && text.contains("--host BR"), "{text}");
    }
}

#[tokio::test]
async fn staff_act_only_in_the_domain_of_their_home() {
    for path in ["/v1/cluster", "/v1/learning", "/v1/policies/status"] {
        for (home, expected) in [("EU-FR", 200), ("US-CA", 403)] {
            let client = staff_client(home, "cluster:admin policy:read", "eu").await;
            let answer = client.send(Method::GET, path, Bytes::new()).await.unwrap();
            assert_eq!(answer.status, expected, "{path} {home}");
        }
    }
}
