//! The variants, inputs and kinds of events of the policy model, through the public interface.

use std::time::Duration;

use bailiwick_core::policy::{AgeAssurance, AgeBand};
use bailiwick_proto::v1;
use bailiwick_tests::catalog;
use bailiwick_tests::cluster::Cluster;
use bailiwick_tests::person::{TestUser, decision_to_line, item_ids, recommend_request};
use bailiwick_tests::wait::eventually;
use serde_json::json;

/// Returns the cluster, with the items of these stories.
async fn cluster() -> &'static Cluster {
    static ADDED: tokio::sync::OnceCell<()> = tokio::sync::OnceCell::const_new();
    let cluster = crate::cluster().await;
    let add_items = || async {
        let items = json!([
            {"item": "old", "creator": "Ada", "published_at": "2020-01-01", "editorial_rank": 1},
            {"item": "new", "creator": "Ada", "published_at": "2024-01-01"},
            {"item": "grown-up", "creator": "Ada", "published_at": "2025-01-01", "min_age": 18},
            {"item": "middle", "creator": "Bo", "published_at": "2022-01-01"},
            {"item": "insulin", "title": "Living with insulin", "sensitive": ["health"], "vector": catalog::item_vector(5, 0)},
        ]);
        let items: Vec<v1::Item> = serde_json::from_value(items).unwrap();
        catalog::add_items(cluster, &items).await;
    };
    ADDED.get_or_init(add_items).await;
    cluster
}

async fn list_after(user: &TestUser<'_>, revision: Option<String>) -> v1::RecommendResponse {
    user.recommend(&user.home_domain(), &v1::RecommendRequest { revision, ..recommend_request(6) })
        .await
}

async fn expect_stored_events(user: &TestUser<'_>, expected: &[&str]) {
    eventually("the events", Duration::from_secs(10), || async {
        let mut ids: Vec<_> =
            user.export().await?.events.into_iter().map(|event| event.id).collect();
        ids.sort();
        if ids == expected { Ok(()) } else { Err(format!("{ids:?}")) }
    })
    .await;
}

#[tokio::test]
async fn a_minor_gets_followed_creators_and_only_follows_and_blocks_are_kept() {
    let kim = TestUser::new(cluster().await, "kit", "US-NY").with_age(AgeBand::Fifteen);
    let events =
        ["view", "like", "follow"].map(|kind| json!({"id": kind, "kind": kind, "item": "old"}));
    let mixed: v1::RecordEventsResponse =
        bailiwick_cli_client::parse_response(&kim.send_events("us", &json!(events)).await.unwrap())
            .unwrap();
    assert_eq!((mixed.accepted, mixed.stored.as_str()), (3, "linked@us"));
    assert_eq!(kim.send_event("like-2", "like", "new").await.stored, "aggregate");
    let list =
        list_after(&kim, kim.send_event("follow-2", "follow", "middle").await.revision).await;
    assert!(decision_to_line(&list).starts_with("following,edge,aggregate"));
    assert_eq!((&item_ids(&list)[..3], list.items.len()), (&["new", "middle", "old"][..], 6));
    assert_eq!(list.items[0].why[0].signal, "fol");
    let list = list_after(&kim, kim.send_event("block", "block", "new").await.revision).await;
    assert_eq!(item_ids(&list)[..2], ["middle", "old"]);
    expect_stored_events(&kim, &["block", "follow", "follow-2"]).await;
}

#[tokio::test]
async fn nothing_is_sent_in_quiet_hours() {
    let ned = TestUser::new(cluster().await, "ned", "US-NE").with_age(AgeBand::Fifteen);
    for (purpose, local_hour, is_silent) in [
        ("notification", Some(0), true),
        ("notification", None, true),
        ("notification", Some(6), false),
        ("feed", Some(0), false),
    ] {
        let request = v1::RecommendRequest {
            purpose: Some(purpose.into()),
            local_hour,
            ..recommend_request(5)
        };
        for answer in
            [ned.recommend("us", &request).await, ned.recommend_grpc("us", &request).await]
        {
            let line = decision_to_line(&answer);
            assert_eq!(
                [answer.items.is_empty(), line.starts_with("silent"), line.contains("QUIET_HOURS")],
                [is_silent; 3],
                "{line}"
            );
        }
    }
    for (field, value) in [("purpose", json!("mail")), ("local_hour", json!(24))] {
        let body = json!({field: value}).to_string().into();
        let raw = ned
            .client_at("us")
            .send(http::Method::POST, "/v1/recommendations", body)
            .await
            .unwrap();
        assert!(raw.status == 400 && String::from_utf8_lossy(&raw.body).contains(field));
    }
}

#[tokio::test]
async fn the_token_says_how_sure_the_age_is_and_the_answer_names_duties() {
    // Brazil has no nodes here, so this list is made without the user's choices.
    let rui = TestUser::new(cluster().await, "rui", "BR").with_app("demo-social");
    for (user, is_doubted) in
        [(rui.clone(), true), (rui.with_assurance(AgeAssurance::Estimated), false)]
    {
        let answer: v1::RecommendResponse =
            user.client_at("eu").post("/v1/recommendations", &json!({})).await.unwrap();
        let line = decision_to_line(&answer);
        assert_eq!(line.contains("AGE_UNKNOWN_MINOR"), is_doubted, "{line}");
        assert!(line.starts_with("contextual") && line.contains("USER_OFF"), "{line}");
        assert!(answer.decision.unwrap().duties.contains(&"human review on request".to_owned()));
    }
}

#[tokio::test]
async fn a_sensitive_item_counts_only_with_its_own_consent() {
    let eva = TestUser::new(cluster().await, "edda", "EU-DE");
    let names_it = |list: &v1::RecommendResponse| {
        list.items.iter().any(|item| json!(item.why).to_string().contains("insulin"))
    };
    eva.set_consent(json!({"consent": "granted"})).await;
    assert_eq!(eva.send_event("before", "like", "insulin").await.stored, "aggregate");
    eva.set_consent(json!({"sensitive": "yes"})).await;
    let list = list_after(&eva, eva.send_event("after", "like", "insulin").await.revision).await;
    assert!(names_it(&list) && item_ids(&list)[0].starts_with("nature"), "{list:?}");
    expect_stored_events(&eva, &["after"]).await;
    let revision = eva.set_consent(json!({"sensitive": "no"})).await.revision;
    let list = list_after(&eva, revision.clone()).await;
    assert!(
        list.items.iter().flat_map(|item| &item.why).all(|why| why.signal != "beh"),
        "{list:?}"
    );
    let viewing =
        json!({"revision": revision, "session": ["insulin"], "context": {"item": "insulin"}});
    assert!(!names_it(&eva.recommend("eu", &serde_json::from_value(viewing).unwrap()).await));
    let item: v1::Item = eva.client_at("eu").get("/v1/items/insulin").await.unwrap();
    assert_eq!(item.sensitive, ["health"]);
}
