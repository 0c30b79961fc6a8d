//! Tests that released counts steer exploration, the attention for creators, and A/B tests.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bailiwick_proto::edge::Caller;
use bailiwick_proto::v1;
use bailiwick_proto::v1::events_server::Events as _;
use bailiwick_proto::v1::recommendations_server::Recommendations as _;
use bailiwick_proto::v1::reports_server::Reports as _;
use bailiwick_proto::v1::rows_server::Rows as _;
use serde_json::{Value, json};

use crate::world::learning::{item, put_items};
use crate::world::{HOMES, TestCluster, request, until};

const NODE: &str = "us-east-1";
const ROW: &str = "home";
const DAY: Duration = Duration::from_secs(86_400);

fn visitor(world: &TestCluster) -> Caller {
    Caller { token: None, ..world.caller("visitor", "US-CA", "recommend") }
}

async fn put_row(world: &TestCluster, mut row: Value) {
    row["name"] = ROW.into();
    let staff = world.caller("staff", "US-CA", "items:write");
    let call = request(staff, serde_json::from_value(row).unwrap());
    world.services(NODE).items.put(call).await.unwrap();
}

async fn serve_visitors(
    world: &TestCluster,
    count: usize,
    limit: u32,
) -> Vec<v1::RecommendResponse> {
    let message =
        v1::RecommendRequest { row: Some(ROW.into()), limit: Some(limit), ..Default::default() };
    let mut results = Vec::new();
    for _ in 0..count {
        let call = request(visitor(world), message.clone());
        results
            .push(world.services(NODE).recommendations.recommend(call).await.unwrap().into_inner());
    }
    results
}

async fn click_last_items(
    world: &TestCluster,
    results: impl Iterator<Item = &v1::RecommendResponse>,
) {
    let to_click = |(number, result): (usize, &v1::RecommendResponse)| v1::Event {
        id: number.to_string(),
        item: result.items.last().unwrap().item.clone(),
        kind: "view".into(),
        log_id: Some(result.decision.as_ref().unwrap().log_id.clone()),
        ..v1::Event::default()
    };
    let events = v1::RecordEventsRequest {
        events: results.enumerate().map(to_click).collect(),
        receipt: None,
    };
    world.services(NODE).events.record(request(visitor(world), events)).await.unwrap();
}

async fn read_report(world: &TestCluster) -> v1::Report {
    let call =
        request(world.caller("staff", "US-CA", "reports:read"), v1::GetReportRequest::default());
    world.services(NODE).events.get(call).await.unwrap().into_inner()
}

/// Serves visitors until their results are as expected.
async fn serve_until(
    world: &TestCluster,
    what: &str,
    limit: u32,
    is_expected: impl Fn(&[v1::RecommendResponse]) -> bool,
) {
    let began = Instant::now();
    while !is_expected(&serve_visitors(world, 50, limit).await) {
        assert!(began.elapsed() < Duration::from_secs(120), "{what}: not within two minutes");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

fn count_last_items(results: &[v1::RecommendResponse]) -> BTreeMap<&str, usize> {
    let mut counts = BTreeMap::new();
    for result in results {
        *counts.entry(result.items.last().unwrap().item.as_str()).or_default() += 1;
    }
    counts
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_visitor_has_an_own_draw_and_the_item_that_they_click_is_drawn_most() {
    let world = TestCluster::with_one_node().await;
    put_items(&world, 0..12).await;
    put_row(&world, json!({"kind": "for_you", "exploration": 0.5})).await;
    let results = serve_visitors(&world, 500, 2).await;
    let counts = count_last_items(&results);
    assert_eq!(counts.len(), 10, "{counts:?}");

    let (winner, _) = counts.first_key_value().unwrap();
    click_last_items(&world, results.iter().filter(|it| it.items[1].item == *winner)).await;
    let is_drawn_most = |results: &[_]| count_last_items(results).get(winner) > Some(&30);
    serve_until(&world, "the clicked item leads the draw", 2, is_drawn_most).await;
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fair_row_gives_a_neglected_creator_its_due() {
    let world = TestCluster::with_one_node().await;
    let to_item = |number: usize| v1::Item {
        item: item(number),
        creator: Some(if number < 4 { "large" } else { "small" }.into()),
        ..v1::Item::default()
    };
    world.put_items((0..8).map(to_item).collect()).await;
    // The small creator has 45 % of the users, but none of the four most popular items.
    for person in 0..30 {
        let items: Vec<_> = (0..if person < 25 { 8 } else { 4 }).map(item).collect();
        world.put_person(&format!("us-{person}"), HOMES[2], &items).await;
    }
    let has_all_users = || {
        let catalog = world.components(NODE).catalog.view();
        catalog.served_lists().is_some_and(|it| it.lists.user_counts.iter().sum::<u32>() == 220)
    };
    until("the tables have all users", has_all_users).await;

    put_row(&world, json!({"kind": "popular"})).await;
    serve_visitors(&world, 50, 2).await;
    assert_eq!(read_report(&world).await.rows[0].misplaced_attention, Some(0.45));

    put_row(&world, json!({"kind": "popular", "objectives": {"fair_attention": 0.2}})).await;
    let has_small_creator = |results: &[v1::RecommendResponse]| {
        let result = results.last().unwrap();
        result.items.iter().any(|own| own.item >= item(4))
            && result.main_parameters.iter().any(|own| own.key == "fair_attention")
    };
    serve_until(&world, "the small creator is shown", 2, has_small_creator).await;
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_verdict_outlasts_later_clicks_and_a_restart() {
    let mut world = TestCluster::with_one_node().await;
    put_items(&world, 0..4).await;
    put_row(&world, json!({"kind": "for_you", "experiment": {"goal": "clicks"}})).await;
    let results = serve_visitors(&world, 600, 1).await;
    let is_clicked =
        |(number, it): &(usize, &v1::RecommendResponse)| it.arm() == "main" || number % 4 == 0;
    click_last_items(&world, results.iter().enumerate().filter(is_clicked).map(|(_, it)| it)).await;
    let is_all_main =
        |results: &[v1::RecommendResponse]| results.iter().all(|it| it.arm() == "main");
    let began = Instant::now();
    while read_report(&world).await.experiments[0].shares.last().is_none_or(|it| it.share > 0.0) {
        assert!(began.elapsed() < Duration::from_secs(120), "no verdict is stored");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }

    // Now both arms have a click on each result.
    click_last_items(&world, results.iter()).await;
    world.kill(NODE).await;
    world.pass(2 * DAY);
    world.revive(NODE).await;
    world.until_ready().await;
    serve_until(&world, "the winner has all traffic", 1, is_all_main).await;
    let test = read_report(&world).await.experiments.remove(0);
    assert_eq!((test.winner(), test.share), ("main", Some(0.0)));
    assert_eq!(test.result.unwrap().clicks.unwrap().verdict, "open");
    world.stop().await;
}
