//! The regulator's report over some days, and a replay that meets a wrong decision.

use bailiwick_core::policy::AgeBand;
use bailiwick_node_users::decision_log::{PendingRecord, read_records};
use bailiwick_proto::v1;
use bailiwick_proto::v1::audit_server::Audit as _;
use bailiwick_proto::v1::person_server::Person as _;
use bailiwick_proto::v1::recommendations_server::Recommendations as _;
use tonic::Request;

use crate::retention::pass_days;
use crate::world::{TestCluster, request};

const NODE: &str = "us-east-1";
const AT_HOME: (&str, &str) = ("us", "US-CA");

fn as_auditor<T>(world: &TestCluster, message: T) -> Request<T> {
    request(world.caller("audrey", "US-CA", "audit:read"), message)
}

/// Five genres. Every second item has a creator of its own, and the first five are for adults.
async fn start_shop() -> TestCluster {
    let world = TestCluster::with_one_node().await;
    let build_item = |number: usize| v1::Item {
        item: format!("item-{number}"),
        category: vec![format!("genre-{}", number % 5)],
        creator: Some(if number.is_multiple_of(2) {
            format!("artist-{number}")
        } else {
            "studio".into()
        }),
        vector: (0..5).map(|axis| f32::from(axis == number % 5)).collect(),
        min_age: if number < 5 { 18 } else { 0 },
        ..v1::Item::default()
    };
    world.put_items((0..60).map(build_item).collect()).await;
    world
}

/// Serves 40 people of one age without a profile. The app may keep them to some creators.
async fn serve_group(world: &TestCluster, age: AgeBand, creator: &[&str]) {
    for number in 0..40 {
        let caller =
            world.caller_of_age(&format!("{age}-{number}"), "US-CA", age, "recommend person");
        let off = v1::PutConsentRequest { toggle: Some("off".into()), ..Default::default() };
        world.services(NODE).users.put_consent(request(caller.clone(), off)).await.unwrap();
        let filter = v1::Filter {
            creator: creator.iter().map(|it| (*it).into()).collect(),
            ..Default::default()
        };
        let exclude = (0..5).map(|number| format!("item-{number}")).collect();
        let asked = v1::RecommendRequest { filter: Some(filter), exclude, ..Default::default() };
        world.services(NODE).recommendations.recommend(request(caller, asked)).await.unwrap();
    }
}

/// Returns the results of a signed report's checks: the log, the replay and residency.
async fn run_checks(world: &TestCluster, day: Option<&str>) -> Vec<String> {
    let day = day.map(str::to_owned);
    let period = v1::AuditReportRequest { from: day.clone(), to: day, place: None };
    let signed = world.services(NODE).audit.sign_report(as_auditor(world, period)).await.unwrap();
    signed.into_inner().report.unwrap().checks.into_iter().map(|check| check.result).collect()
}

/// Ends the day, and returns the report of the last 30.
async fn close_day(world: &TestCluster) -> v1::AuditReport {
    pass_days(world, 2).await;
    let audit = &world.services(NODE).audit;
    audit.report(as_auditor(world, v1::AuditReportRequest::default())).await.unwrap().into_inner()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fair_ranking_shows_no_gap_and_a_planted_bias_does() {
    let world = start_shop().await;
    serve_group(&world, AgeBand::Adult, &[]).await;
    serve_group(&world, AgeBand::SixteenSeventeen, &[]).await;
    // Three people with a profile are in no figure, not even in a total.
    for number in 0..3 {
        world.put_person(&format!("rare-{number}"), AT_HOME, &["item-7".into()]).await;
        world.recommend(&format!("rare-{number}"), AT_HOME).await;
    }
    let fair = close_day(&world).await;
    let sum = |counts: &[v1::AuditCount]| counts.iter().map(|it| it.count).sum::<u64>();
    assert_eq!(
        [&fair.periods, &fair.variants, &fair.consents, &fair.answers].map(|it| sum(it)),
        [80; 4]
    );
    assert!(
        fair.alerts.is_empty() && fair.gaps.len() == 3 && fair.counterfactuals.is_empty(),
        "{fair:?}"
    );

    let city = v1::AuditReportRequest { place: Some("US-CA-LA".into()), ..Default::default() };
    let city =
        world.services(NODE).audit.report(as_auditor(&world, city)).await.unwrap().into_inner();
    assert_eq!((city.place(), sum(&city.variants)), ("US-CA", 80), "a city shows no false zeros");

    serve_group(&world, AgeBand::Adult, &[]).await;
    serve_group(&world, AgeBand::SixteenSeventeen, &["studio"]).await;
    let biased = close_day(&world).await;
    assert!(
        biased.alerts.len() == 1 && biased.alerts[0].contains("small_creators of minors"),
        "{biased:?}"
    );
    assert_eq!(sum(&biased.answers), 80, "a repeated answer is none");
    world.services(NODE).audit.raise_alerts().await.unwrap();
    let problems =
        world.services(NODE).cluster.describe_problems(bailiwick_node::machine::Severity::Warning);
    assert!(problems.iter().any(|it| it.contains("public value")), "{problems:?}");
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_age_changes_a_list_only_as_the_law_demands() {
    let world = start_shop().await;
    for number in 0..25 {
        world
            .put_person(&format!("user-{number}"), AT_HOME, &[format!("item-{}", 5 + number)])
            .await;
    }
    let minor = close_day(&world).await.counterfactuals.remove(0);
    let whole = minor.whole.unwrap();
    let beyond_law = minor.beyond_law.unwrap();
    assert!(minor.histories == 25 && whole.low > 0.0 && beyond_law.high == 0.0, "{minor:?}");
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_finds_a_sealed_decision_that_the_law_did_not_allow() {
    let world = start_shop().await;
    let audit = &world.services(NODE).audit;
    let all = || as_auditor(&world, v1::LogAuditRequest::default());
    assert_eq!(run_checks(&world, None).await, ["empty"; 3], "no decision, and no other domain");
    world.recommend("ann", AT_HOME).await;
    let right = audit.replay(all()).await.unwrap().into_inner();
    assert!(right.ok && right.replayed == 1 && right.unsealed_bytes == 0, "{right:?}");
    assert_eq!(run_checks(&world, None).await, ["passed", "passed", "empty"]);
    for unlogged in ["2001-01-01", "2099-01-01"] {
        assert_eq!(run_checks(&world, Some(unlogged)).await, ["empty"; 3]);
    }

    let file = right.heads[0].file.split_once('/').unwrap().1;
    let mut record =
        read_records(&world.data_dir(NODE).join("decisions").join(file)).unwrap().remove(0);
    record.variant = "profile_full".into();
    world
        .components(NODE)
        .context
        .decision_log
        .write(PendingRecord { record, log_days: 180 })
        .unwrap();
    assert!(audit.verify(all()).await.unwrap().into_inner().ok);
    let findings = audit.replay(all()).await.unwrap().into_inner().findings;
    assert!(
        findings.len() == 1 && findings[0].problem.contains("the log has profile_full"),
        "{findings:?}"
    );
    assert_eq!(run_checks(&world, None).await, ["passed", "failed", "empty"]);
    world.stop().await;
}
