//! Tests erasure over the public interface.

use std::time::Duration;

use bailiwick_cli_client::RawResponse;
use bailiwick_cli_client::dev::TokenArgs;
use bailiwick_proto::v1;
use bailiwick_tests::catalog::item_id;
use bailiwick_tests::person::{TestUser, decision_to_line, recommend_request};
use bailiwick_tests::wait::eventually;
use bytes::Bytes;
use http::Method;
use serde_json::{Value, json};

use crate::cluster;

/// The time limit for steps whose duration does not matter.
const LONG: Duration = Duration::from_secs(60);

async fn ask(user: &TestUser<'_>, at: &str, method: Method, path: &str) -> RawResponse {
    user.client_at(at).send(method, path, Bytes::new()).await.unwrap()
}

/// Erases a user at home, and returns the receipt.
pub async fn erase(user: &TestUser<'_>) -> v1::ErasureReceipt {
    let raw = ask(user, &user.home_domain(), Method::DELETE, "/v1/me").await;
    assert_eq!(raw.status.as_u16(), 202, "{:?}", raw.body);
    let receipt: v1::ErasureReceipt = serde_json::from_slice(&raw.body).unwrap();
    assert_eq!(raw.headers["location"], format!("/v1/erasures/{}", receipt.id).as_str());
    receipt
}

async fn status(user: &TestUser<'_>, id: &str) -> v1::Erasure {
    user.client_at(&user.home_domain()).get(&format!("/v1/erasures/{id}")).await.unwrap()
}

/// Waits until every member says that these stores are done.
async fn done_everywhere(user: &TestUser<'_>, id: &str, stores: &[&str]) -> v1::Erasure {
    let look = || async {
        let found = status(user, id).await;
        let undone = |member: &v1::MemberErasure| {
            let store = |name: &&str| member.stores.iter().find(|store| store.store == *name);
            stores.iter().any(|name| !store(name).unwrap().done)
        };
        match found.members.iter().find(|member| undone(member)) {
            None => Ok(found),
            Some(member) => Err(format!("{member:?}")),
        }
    };
    eventually("the erasure is done", LONG, look).await.0
}

/// Sends events at home, and returns the answer.
pub async fn send(user: &TestUser<'_>, events: Value) -> v1::RecordEventsResponse {
    let raw = user.send_events(&user.home_domain(), &events).await.unwrap();
    bailiwick_cli_client::parse_response(&raw).unwrap()
}

/// Sends events in Germany until they are stored there.
pub async fn stored_abroad(user: &TestUser<'_>, events: &Value) -> v1::RecordEventsResponse {
    let look = || async {
        let raw = user.send_events("eu", events).await?;
        let answer: v1::RecordEventsResponse =
            bailiwick_cli_client::parse_response(&raw).map_err(|error| error.to_string())?;
        if answer.stored == "linked@eu" { Ok(answer) } else { Err(format!("{answer:?}")) }
    };
    eventually("events are stored in Germany", LONG, look).await.0
}

#[tokio::test]
async fn an_erased_person_is_gone_and_comes_back_as_somebody_new() {
    let cluster = cluster().await;
    let max = TestUser::new(cluster, "moritz", "EU-DE");
    max.set_consent(json!({"consent": "granted"})).await;
    let interests = json!({"categories": ["noir"]});
    let _: v1::Interests = max.client_at("eu").put("/v1/me/interests", &interests).await.unwrap();
    let happened = "2026-01-02T03:04:05Z";
    let liked = json!([
        {"id": "like-1", "kind": "like", "item": item_id("noir", 0)},
        {"id": "like-2", "kind": "like", "item": item_id("noir", 1), "at": happened},
        {"id": "block-1", "kind": "block", "item": item_id("comedy", 1)},
    ]);
    assert_eq!(send(&max, liked.clone()).await.accepted, 3);
    let kept = || async {
        let events = max.export().await?.events;
        if events.len() == 3 { Ok(()) } else { Err(format!("{events:?}")) }
    };
    // The replica that answers may be a moment behind the one that accepted the events.
    eventually("three events are kept", LONG, kept).await;

    let receipt = erase(&max).await;
    let erasure = done_everywhere(&max, &receipt.id, &["rows", "keys", "counters", "buffer"]).await;
    assert_eq!(erasure.members.len(), cluster.node_names_in("eu").len());
    assert!(erasure.members.iter().all(|member| member.reachable));
    let open: Vec<_> = erasure.members[0].stores.iter().filter(|store| !store.done).collect();
    assert!(open.iter().all(|store| store.pending.is_some() != store.kept.is_some()), "{open:?}");
    assert!(open.iter().any(|store| store.store == "log_and_snapshots"), "{open:?}");
    assert!(!erasure.done, "the files have yet to be rewritten");

    let empty = max.export().await.unwrap();
    assert_eq!((empty.events, empty.blocked, empty.facts), (vec![], vec![], None));
    assert_eq!(empty.interests.unwrap().categories, Vec::<String>::new());
    assert_eq!(empty.consent.unwrap().consent, "none");
    let list = max.recommend("eu", &recommend_request(10)).await;
    assert_eq!(decision_to_line(&list), "contextual,no,aggregate,no,CONSENT_MISSING");

    // The old events are sent again, without consent and with it. None of them may come back.
    let again = send(&max, liked.clone()).await;
    assert_eq!((again.accepted, again.duplicates, again.past), (0, 0, 3));
    max.set_consent(json!({"consent": "granted"})).await;
    let again = send(&max, liked).await;
    assert_eq!((again.accepted, again.duplicates, again.past), (0, 0, 3));
    let late = json!([{"id": "new-1", "kind": "like", "item": item_id("noir", 2), "at": happened}]);
    assert_eq!(send(&max, late).await.past, 1, "it happened before");
    assert_eq!(max.export().await.unwrap().events, vec![]);
    let new = json!([{"id": "new-2", "kind": "like", "item": item_id("opera", 2)}]);
    let new = send(&max, new).await;
    assert_eq!((new.accepted, new.past, new.stored.as_str()), (1, 0, "linked@eu"));
    let request = v1::RecommendRequest { revision: new.revision, ..recommend_request(1000) };
    let list = max.recommend("eu", &request).await;
    let from: Vec<_> =
        list.items.iter().flat_map(|i| &i.why).filter_map(|w| w.from.clone()).collect();
    assert!(from.iter().all(|item| *item == item_id("opera", 2)), "{from:?}");
    let blocked_once = list.items.iter().any(|item| item.item == item_id("comedy", 1));
    let liked_once = list.items.iter().any(|item| item.item == item_id("noir", 0));
    assert!(blocked_once && liked_once, "neither blocks nor what was seen are remembered");
}

#[tokio::test]
async fn an_erasure_is_asked_of_home_by_the_person_alone() {
    let cluster = cluster().await;
    let eva = TestUser::new(cluster, "elke", "EU-DE");
    eva.set_consent(json!({"consent": "granted"})).await;
    let away = ask(&eva, "us", Method::DELETE, "/v1/me").await;
    assert_eq!(away.status.as_u16(), 307);
    assert_eq!(away.headers["location"], format!("{}/v1/me", cluster.router_url("eu")).as_str());
    let anyone =
        cluster.anonymous_client("eu").send(Method::DELETE, "/v1/me", Bytes::new()).await.unwrap();
    assert_eq!(anyone.status.as_u16(), 401);
    for scope in ["recommend events", "cluster:admin"] {
        let args = TokenArgs { scope: scope.into(), ..cluster.token_args("elke", "EU-DE") };
        let other = cluster.anonymous_client("eu").with_token(&cluster.mint_token(&args)).unwrap();
        let raw = other.send(Method::DELETE, "/v1/me", Bytes::new()).await.unwrap();
        assert_eq!(raw.status.as_u16(), 403, "{scope}");
    }
    assert_eq!(eva.export().await.unwrap().consent.unwrap().consent, "granted", "still there");

    let receipt = erase(&eva).await;
    let path = format!("/v1/erasures/{}", receipt.id);
    let bob = TestUser::new(cluster, "bob", "EU-DE");
    let none = format!("/v1/erasures/{}", "0".repeat(32));
    for (user, at, path, expected) in [
        (&eva, "eu", &path, 200),
        (&eva, "us", &path, 307),
        (&eva, "eu", &none, 404),
        (&bob, "eu", &path, 404),
        (&eva, "eu", &"/v1/erasures/none".to_owned(), 400),
    ] {
        let raw = ask(user, at, Method::GET, path).await;
        assert_eq!(raw.status.as_u16(), expected, "{path} at {at}: {:?}", raw.body);
    }
    let raw = cluster.anonymous_client("eu").send(Method::GET, &path, Bytes::new()).await.unwrap();
    assert_eq!(raw.status.as_u16(), 401);
}

/// An American's event in Germany stays there. Home knows that this domain has a slice, and tells it about the
/// erasure.
#[tokio::test]
async fn an_erasure_reaches_the_slice_that_another_domain_holds() {
    let cluster = cluster().await;
    let joe = TestUser::new(cluster, "jay", "US-CA");
    let consent = joe.set_consent(json!({"consent": "granted"})).await;
    let joe = joe.with_receipt(consent.receipt.as_ref());
    let liked = json!([{"id": "abroad-1", "kind": "like", "item": item_id("noir", 0)}]);
    let stored = stored_abroad(&joe, &liked).await;
    assert_eq!((stored.accepted + stored.duplicates, stored.past), (1, 0));
    assert_eq!(joe.export().await.unwrap().visitor_slices, ["eu"]);

    let receipt = erase(&joe).await;
    let slices_done = || async {
        let found = status(&joe, &receipt.id).await.slices;
        if found.iter().all(|slice| slice.done) { Ok(found) } else { Err(format!("{found:?}")) }
    };
    let (slices, _) = eventually("the slice is erased", LONG, slices_done).await;
    assert_eq!(slices.iter().map(|slice| slice.domain.as_str()).collect::<Vec<_>>(), ["eu"]);
    assert!(slices[0].at.is_some());
    assert!(!slices[0].clean && slices[0].pending.is_some(), "its files are not rewritten yet");
    // The event in the slice is older than the erasure, so the other domain must not store it again.
    let consent = joe.set_consent(json!({"consent": "granted"})).await;
    let joe = joe.with_receipt(consent.receipt.as_ref());
    let again = stored_abroad(&joe, &liked).await;
    assert_eq!((again.accepted, again.duplicates, again.past), (0, 0, 1));
}

/// A user without stored data may ask for an erasure too, even twice.
#[tokio::test]
async fn who_is_unknown_may_be_erased_too() {
    let cluster = cluster().await;
    let ghost = TestUser::new(cluster, "ghost", "EU-DE");
    let one = erase(&ghost).await;
    let two = erase(&ghost).await;
    assert_ne!(one.id, two.id);
    for receipt in [one, two] {
        done_everywhere(&ghost, &receipt.id, &["rows", "keys", "counters"]).await;
    }
}

/// Stores choices, an interest, a like and a block at the user's home.
pub async fn settle(user: &TestUser<'_>, choices: Value) {
    user.set_consent(choices).await;
    let client = user.client_at(&user.home_domain());
    let interests = json!({"categories": ["noir"]});
    let _: v1::Interests = client.put("/v1/me/interests", &interests).await.unwrap();
    let events = json!([{"id": "1", "kind": "like", "item": "a"}, {"id": "2", "kind": "block", "item": "b"}]);
    assert_eq!(send(user, events).await.accepted, 2);
}

pub async fn move_home(user: &TestUser<'_>, request: Value) -> v1::MoveResponse {
    user.client_at(&user.home_domain()).post("/v1/me/move", &request).await.unwrap()
}

/// Returns the consent, likes, blocks and interests that a domain has of the user.
pub async fn held_in(user: &TestUser<'_>, domain: &str) -> String {
    let found: v1::ExportResponse =
        user.client_at(domain).get("/v1/me/export/local").await.unwrap();
    let likes =
        found.events.iter().filter(|event| event.kind == "like").map(|event| event.item.clone());
    let consent = vec![found.consent.unwrap().consent];
    [consent, likes.collect(), found.blocked, found.interests.unwrap().categories]
        .concat()
        .join(" ")
}

#[tokio::test]
async fn a_history_that_may_not_move_waits_for_the_choice_of_its_person() {
    let cluster = cluster().await;
    let [old, new] = ["EU-DE", "US-CA"].map(|home| TestUser::new(cluster, "mia", home));
    settle(&old, json!({"consent": "granted"})).await;
    old.set_consent(json!({"consent": "withdrawn"})).await;
    for _ in 0..2 {
        let moved = move_home(&new, json!({})).await;
        assert!(!moved.done && moved.former_homes[0].left_behind[0].contains("bars"), "{moved:?}");
        assert_eq!(held_in(&new, "us").await, "withdrawn b");
        assert_eq!(held_in(&new, "eu").await, "withdrawn a b noir");
    }
    assert!(move_home(&new, json!({"erase_rest": true})).await.done);
    assert_eq!(held_in(&new, "eu").await, "none");
    // The way back leads past a tombstone.
    assert!(move_home(&old, json!({"from": "US"})).await.done);
    assert_eq!([held_in(&old, "eu").await, held_in(&old, "us").await], ["withdrawn b", "none"]);
}

#[tokio::test]
async fn a_history_moves_once_the_new_law_links_it() {
    let cluster = cluster().await;
    let [old, new] = ["US-CA", "EU-DE"].map(|home| TestUser::new(cluster, "sam", home));
    settle(&old, json!({"sensitive": "no"})).await;
    let moved = move_home(&new, json!({})).await;
    assert_eq!((moved.done, moved.consent.unwrap().sensitive.as_str()), (false, "no"));
    assert_eq!(held_in(&new, "eu").await, "none b");
    new.set_consent(json!({"consent": "granted"})).await;
    // The id of the like is used again, and the block is taken back.
    send(&new, json!([{"id": "1", "kind": "unblock", "item": "b"}])).await;
    for _ in 0..2 {
        assert!(move_home(&new, json!({})).await.done);
        assert_eq!(
            [held_in(&new, "eu").await, held_in(&new, "us").await],
            ["granted a noir", "none"]
        );
    }
}

#[tokio::test]
async fn an_erasure_reaches_a_former_home_and_leaves_nothing_elsewhere() {
    let cluster = cluster().await;
    let [old, new, never] =
        ["EU-DE", "US-CA", "IN"].map(|home| TestUser::new(cluster, "kai", home));
    settle(&old, json!({"consent": "granted"})).await;
    let receipt = erase(&new).await;
    let look = || async {
        let slices = status(&new, &receipt.id).await.slices;
        let is_done = slices.iter().all(|slice| slice.done) && slices[0].domain == "eu";
        if is_done { Ok(()) } else { Err(format!("{slices:?}")) }
    };
    eventually("the former home has erased", LONG, look).await;
    assert_eq!(held_in(&new, "eu").await, "none");
    let earlier = json!([{"id": "1", "kind": "block", "item": "b", "at": "2026-01-01"}]);
    assert_eq!(send(&never, earlier).await.accepted, 1, "a tombstone would drop it");
    assert_eq!(erase(&old).await.not_asked, ["in", "us"]);
    assert_eq!(held_in(&never, "in").await, "none b");
}
