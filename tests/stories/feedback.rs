//! A/B tests that move their traffic, the guard, dislikes, and the question whether a result was useful.

use std::time::Duration;

use bailiwick_cli_client::ApiClient;
use bailiwick_tests::wait::eventually;
use serde_json::{Value, json};

use crate::backend::{expect, expect_refusal, name_adult};
use crate::cluster;
use crate::report::{fetch_report, open_shop, react};

const FEEDBACK: &str = "POST /v1/feedback";

/// Returns anonymous results for visitors in a place.
async fn serve_visitors(backend: &ApiClient, row: &str, place: &str, count: usize) -> Vec<Value> {
    let entry = json!({"jurisdiction": place, "request": {"row": row, "limit": 1}});
    let batch = json!({"requests": vec![entry; count]});
    let mut answer = expect(backend, "POST /v1/recommendations/batch", batch).await;
    serde_json::from_value(answer["answers"].take()).unwrap()
}

/// Clicks each result of the better arm, and each third of the other.
async fn click_results(client: &ApiClient, results: &[Value], better_arm: &str) {
    let mut clicks = Vec::new();
    for (number, result) in results.iter().enumerate() {
        if result["arm"] == better_arm || number % 3 == 0 {
            clicks.push(react(result, &number.to_string(), &["view"])["events"][0].take());
        }
    }
    expect(client, "POST /v1/events", json!({"events": clicks})).await;
}

async fn wait_for_arm(backend: &ApiClient, row: &str, place: &str, arm: &str) {
    let look = || async {
        let results = serve_visitors(backend, row, place, 60).await;
        let others = results.iter().filter(|result| result["arm"] != arm).count();
        if others == 0 { Ok(()) } else { Err(format!("{others} results in {place} are not {arm}")) }
    };
    eventually("one arm has all traffic", Duration::from_secs(60), look).await;
}

#[tokio::test]
async fn the_better_arm_gets_the_traffic_except_in_a_country_that_it_harms() {
    let mut row = json!({"kind": "new", "experiment": {"goal": "clicks"}});
    let backend = open_shop("bandit", row.clone()).await;
    // Neither country has a pack of its own.
    let spanish = serve_visitors(&backend, "bandit", "ES", 500).await;
    click_results(&backend, &spanish, "control").await;
    let report =
        fetch_report(&backend, "bandit", "/experiments/0/guarded_groups/0", "EU-ES".into()).await;
    assert_eq!(report["experiments"][0]["goal"], "clicks");

    row["experiment"]["run"] = 2.into();
    let put = expect(&backend, "PUT /v1/rows/bandit", row).await;
    let nodes = cluster().await.node_names_in("eu");
    cluster().await.await_revision(&nodes, put["revision"].as_str().unwrap()).await;
    let report =
        fetch_report(&backend, "bandit", "/experiments/0/shares/0/share", json!(0.5)).await;
    assert_eq!(report["experiments"][0]["guarded_groups"], json!([]), "the test begins again");

    // The clicks of both countries arrive together, as on a real day.
    let mut results = Vec::new();
    for (place, better_arm) in [("ES", "control"), ("PT", "main")] {
        for (number, result) in
            serve_visitors(&backend, "bandit", place, 600).await.iter().enumerate()
        {
            if result["arm"] == better_arm || number % 3 == 0 {
                results.push(
                    react(result, &format!("{place}{number}"), &["view"])["events"][0].take(),
                );
            }
        }
    }
    // Clicks count at once, but results only after some seconds. Without the Portuguese results, Spain would decide the test.
    fetch_report(&backend, "bandit", "/rows/0/lists", 1700.into()).await;
    expect(&backend, "POST /v1/events", json!({"events": results})).await;
    let report = fetch_report(&backend, "bandit", "/experiments/0/winner", "main".into()).await;
    let test = &report["experiments"][0];
    assert_eq!((&test["share"], &test["guarded_groups"]), (&json!(0.0), &json!(["EU-ES"])));
    wait_for_arm(&backend, "bandit", "PT", "main").await;
    wait_for_arm(&backend, "bandit", "ES", "control").await;
}

#[tokio::test]
async fn one_user_s_flood_of_clicks_moves_no_share() {
    let backend =
        open_shop("flood", json!({"kind": "new", "experiment": {"goal": "clicks"}})).await;
    let results = serve_visitors(&backend, "flood", "DE", 600).await;
    let user = name_adult(&backend, "flood-user", "DE");
    click_results(&user, &results, "main").await;
    let report =
        fetch_report(&backend, "flood", "/experiments/0/result/clicks/verdict", "better".into())
            .await;
    let test = &report["experiments"][0];
    assert_eq!((&test["share"], &test["winner"]), (&json!(0.5), &Value::Null));

    let revenue = json!({"kind": "new", "experiment": {"goal": "revenue"}});
    let put = expect(&backend, "PUT /v1/rows/flood", revenue).await;
    assert_eq!(put["notices"][0]["key"], "goal_needs_prices");
}

#[tokio::test]
async fn drawn_results_answer_once_and_the_report_finds_the_share_of_yes() {
    let backend = open_shop("asking", json!({"kind": "new", "ask": 0.5, "experiment": {}})).await;
    let results = serve_visitors(&backend, "asking", "DE", 400).await;
    let (drawn, others): (Vec<_>, Vec<_>) =
        results.iter().partition(|result| result["ask"] == true);
    assert!((140..260).contains(&drawn.len()), "{}", drawn.len());
    let answer = |result: &Value, useful: bool| json!({"log_id": result["decision"]["log_id"], "useful": useful});
    let guest = cluster().await.anonymous_client("eu");
    expect_refusal(&guest, FEEDBACK, answer(others[0], true), 400, "without `ask`").await;
    expect_refusal(
        &cluster().await.anonymous_client("us"),
        FEEDBACK,
        answer(drawn[0], true),
        400,
        "home_edge",
    )
    .await;
    let without_answer = json!({"log_id": drawn[0]["decision"]["log_id"]});
    expect_refusal(&guest, FEEDBACK, without_answer, 400, "useful is missing").await;

    // One user's answers are no crowd, however many they are.
    let user = name_adult(&backend, "asking-user", "DE");
    for (number, result) in drawn.iter().enumerate().take(100) {
        if number == 30 {
            let report =
                fetch_report(&backend, "asking", "/rows/0/satisfaction/asked", drawn.len().into())
                    .await;
            assert!(report["rows"][0]["satisfaction"]["useful"].is_null(), "{report}");
        }
        let client = if number < 30 { &user } else { &guest };
        assert_eq!(
            expect(client, FEEDBACK, answer(result, number % 10 < 7)).await["counted"],
            true
        );
    }
    assert_eq!(expect(&guest, FEEDBACK, answer(drawn[0], false)).await["counted"], false);
    let expected = json!({"asked": drawn.len(), "answers": 100, "useful": 0.7});
    let report = fetch_report(&backend, "asking", "/rows/0/satisfaction", expected).await;
    assert!(report["experiments"][0]["result"]["main"]["satisfaction"]["asked"].is_number());
    assert!(report["cells"][0]["satisfaction"].is_null(), "only rows and arms have answers");
}

#[tokio::test]
async fn dislikes_count_in_the_report_and_more_of_them_is_worse() {
    let backend = open_shop("disliked", json!({"kind": "new", "experiment": {}})).await;
    let mut dislikes = Vec::new();
    for (number, result) in serve_visitors(&backend, "disliked", "DE", 600).await.iter().enumerate()
    {
        if result["arm"] == "main" || number % 4 == 0 {
            dislikes.push(react(result, &number.to_string(), &["dislike"])["events"][0].take());
        }
    }
    let user = name_adult(&backend, "disliking-user", "DE");
    expect(&user, "POST /v1/events", json!({"events": dislikes})).await;
    let report =
        fetch_report(&backend, "disliked", "/rows/0/dislikes", dislikes.len().into()).await;
    assert_eq!(report["rows"][0]["clicks"], 0);
    fetch_report(&backend, "disliked", "/experiments/0/result/dislikes/verdict", "worse".into())
        .await;
}
