//! A shop's files change a user's choices only where they are news, and bring no erased user back.

use bailiwick_tests::person::TestUser;
use serde_json::{Value, json};

use crate::backend::expect;
use crate::cluster;
use crate::erasure::{erase, send};
use crate::last_choice::staff_client;

/// Imports lines about Californians.
pub async fn import(lines: Value) -> Value {
    expect(&staff_client("US-CA", "import", "us").await, "POST /v1/import/events", lines).await
}

/// Returns the line of a view that happened a day ago.
fn build_line(person: &str, age_band: &str, consent: &str) -> Value {
    let at = jiff::Timestamp::now() - jiff::SignedDuration::from_hours(24);
    json!({
        "person": person, "age_band": age_band, "consent": consent,
        "id": age_band, "item": "a", "kind": "view", "at": at.to_string(),
    })
}

async fn read_consent(user: &TestUser<'_>) -> String {
    user.export().await.unwrap().consent.unwrap().consent
}

async fn find_user(id: &str) -> Value {
    let staff = staff_client("US-CA", "privacy:requests", "us").await;
    expect(&staff, "POST /v1/users/find", json!({"user": id, "home": "US-CA"})).await
}

#[tokio::test]
async fn a_nightly_file_withdraws_a_consent_when_it_changes_and_only_then() {
    let anna = TestUser::new(cluster().await, "nightly", "US-CA");
    anna.set_consent(json!({"consent": "granted"})).await;
    import(json!([build_line("nightly", "18+", "granted")])).await;
    let changed = json!([build_line("nightly", "18+", "withdrawn")]);
    assert_eq!(import(changed.clone()).await["conflicts"], 0);
    assert_eq!(read_consent(&anna).await, "withdrawn");

    anna.set_consent(json!({"consent": "granted"})).await;
    assert_eq!(import(changed).await["conflicts"], 1);
    assert_eq!(read_consent(&anna).await, "granted");
}

#[tokio::test]
async fn a_file_also_withdraws_a_consent_that_was_given_after_an_erasure() {
    let anna = TestUser::new(cluster().await, "returned", "US-CA");
    anna.set_consent(json!({"consent": "granted"})).await;
    erase(&anna).await;
    anna.set_consent(json!({"consent": "granted"})).await;
    for consent in ["granted", "withdrawn"] {
        import(json!([{"person": "returned", "consent": consent}])).await;
        assert_eq!(read_consent(&anna).await, consent);
    }
}

#[tokio::test]
async fn a_refusal_in_a_bad_line_is_stored_or_reported() {
    let anna = TestUser::new(cluster().await, "bad-line", "US-CA");
    anna.set_consent(json!({"consent": "granted"})).await;
    let mut bad_event = build_line("bad-line", "18+", "withdrawn");
    bad_event["kind"] = "glance".into();
    import(json!([build_line("bad-line", "18+", "granted")])).await;
    let bad_home = json!({"person": "bad-line", "home": "DE", "toggle": "off"});

    let answer = import(json!([bad_event, bad_home])).await;
    assert_eq!(answer["unstored_refusals"].as_array().unwrap().len(), 1, "{answer}");
    assert_eq!(answer["unstored_refusals"][0]["lines"], json!([2]), "{answer}");
    assert_eq!(read_consent(&anna).await, "withdrawn");
}

#[tokio::test]
async fn an_export_carries_the_time_of_a_withdrawal_into_another_cluster() {
    let cluster = cluster().await;
    let [early, old, late] = ["early", "exported", "late"]
        .map(|id| TestUser::new(cluster, &format!("dated-{id}"), "US-CA"));
    early.set_consent(json!({"consent": "granted"})).await;
    old.set_consent(json!({"consent": "withdrawn"})).await;
    let staff = staff_client("US-CA", "export", "us").await;
    let page = expect(&staff, "POST /v1/export/events", json!({"users": ["dated-exported"]})).await;
    late.set_consent(json!({"consent": "granted"})).await;

    // The same person, under two ids that stand for two new clusters.
    let mut line = page["events"][0].clone();
    for (user, id, expected, conflicts) in
        [(early, "dated-early", "withdrawn", 0), (late, "dated-late", "granted", 1)]
    {
        line["person"] = id.into();
        assert_eq!(import(json!([line])).await["conflicts"], conflicts);
        assert_eq!(read_consent(&user).await, expected);
    }
}

#[tokio::test]
async fn a_later_file_makes_no_adult_of_a_child_who_was_only_counted() {
    assert_eq!(import(json!([build_line("ten", "0-11", "none")])).await["linked"], 0);
    import(json!([{"person": "ten", "age_band": "18+"}])).await;
    assert_eq!(import(json!([build_line("ten", "18+", "none")])).await["linked"], 0);
}

#[tokio::test]
async fn dropped_data_leave_no_trace_and_only_a_new_use_is_called_one() {
    let user = TestUser::new(cluster().await, "dropped", "US-CA");
    let line = build_line("dropped", "18+", "granted");
    user.send_event("undated", "view", "a").await;
    erase(&user).await;

    let dated = json!([{"id": "1", "item": "a", "kind": "view", "at": line["at"]}]);
    let repeated = json!([{"id": "undated", "item": "a", "kind": "view"}]);
    for events in [dated, repeated] {
        assert_eq!(send(&user, events).await.past, 1);
    }
    assert_eq!(import(json!([line])).await["linked"], 0);
    let summary = find_user("dropped").await;
    assert_eq!([&summary["found"], &summary["has_new_use"]], [false, false], "{summary}");

    import(json!([build_line("dropped", "18+", "withdrawn")])).await;
    assert_eq!(read_consent(&user).await, "withdrawn");
    assert_eq!(find_user("dropped").await["has_new_use"], false);

    user.send_event("new", "view", "a").await;
    assert_eq!(find_user("dropped").await["has_new_use"], true);
}
