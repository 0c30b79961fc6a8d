//! Years of a domain's life, with clocks that are moved on day by day.

use std::path::Path;
use std::time::{Duration, Instant};

use bailiwick_core::ids::GroupId;
use bailiwick_core::time::{DAY, DAY_MS};
use bailiwick_node::learning::RetrainingSchedule;
use bailiwick_node::upkeep::{RewritePace, ScanOrder};
use bailiwick_node_users::decision_log::{list_unindexed_files, write_index};
use bailiwick_proto::v1;
use bailiwick_proto::v1::audit_server::Audit as _;
use bailiwick_proto::v1::person_server::Person as _;
use bailiwick_proto::v1::reports_server::Reports as _;

use crate::world::learning::{item, put_items};
use crate::world::{TestCluster, request};

const NODE: &str = "us-east-1";
const AT_HOME: (&str, &str) = ("us", "US-CA");

fn count_bytes(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| count_bytes(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}

async fn export(
    world: &TestCluster,
    subject: &str,
    (domain, home): (&str, &str),
) -> v1::ExportResponse {
    let call = request(world.caller(subject, home, "person"), v1::ExportRequest::default());
    world.services(TestCluster::of_domain(domain)).users.export(call).await.unwrap().into_inner()
}

/// Moves the clocks, and renews the leases that end with that.
pub async fn pass_days(world: &TestCluster, days: u32) {
    world.pass(days * DAY);
    for name in world.alive() {
        let control = world.components(name).groups.get(&GroupId::Control).unwrap();
        control.read_barrier(Duration::from_secs(60)).await.unwrap();
        world.components(name).order.renew_leases().await;
    }
}

fn items(day: u32, count: u32) -> Vec<String> {
    (0..count).map(|number| format!("item-{day:03}-{number}")).collect()
}

/// Counts and heads reach the group on timers, or when staff ask. Left to the timers, the sizes would follow the machine's speed.
async fn hand_in_counts(world: &TestCluster) {
    let staff = |scope| world.caller("audrey", "US-CA", scope);
    let events = &world.services(NODE).events;
    let audit = &world.services(NODE).audit;
    events.get(request(staff("reports:read"), Default::default())).await.unwrap();
    let log =
        audit.verify(request(staff("audit:read"), Default::default())).await.unwrap().into_inner();
    assert!(log.ok && log.records > 0, "the log verifies while its oldest files expire: {log:?}");
}

/// The node indexes its decision log once a minute, which would also make the sizes follow the machine's speed.
fn index_decisions(world: &TestCluster) {
    for path in list_unindexed_files(&world.data_dir(NODE).join("decisions")).unwrap() {
        // This fails if the node writes the same index just now.
        let _ = write_index(&path);
    }
}

/// One customer comes daily, and each day brings a visitor who never returns.
#[tokio::test(flavor = "multi_thread")]
async fn after_500_days_the_disk_has_leveled_off_and_a_refusal_still_holds() {
    let world = TestCluster::with_one_node().await;
    let services = world.services(NODE);
    let mut sizes = Vec::new();
    world.put_person("refuser", AT_HOME, &items(0, 3)).await;
    let withdrawal =
        v1::PutConsentRequest { consent: Some("withdrawn".into()), ..Default::default() };
    services
        .users
        .put_consent(request(world.caller("refuser", "US-CA", "person"), withdrawal))
        .await
        .unwrap();
    for day in 1..=500 {
        world.put_person("regular", AT_HOME, &items(day, 1)).await;
        world.put_person(&format!("visitor-{day}"), AT_HOME, &items(day, 3)).await;
        world.recommend("regular", AT_HOME).await;
        pass_days(&world, 1).await;
        services.operator.upkeep.expire(ScanOrder::Now).await.unwrap();
        if day % 20 == 0 {
            hand_in_counts(&world).await;
            services.operator.upkeep.rewrite(RewritePace::Now).await.unwrap();
            index_decisions(&world);
            let folders = ["snapshots/users-us-0", "decisions", ""];
            sizes.push(folders.map(|name| count_bytes(&world.data_dir(NODE).join(name))));
            let kept = export(&world, "regular", AT_HOME).await;
            let oldest: jiff::Timestamp = kept.events[0].at.as_ref().unwrap().parse().unwrap();
            let days = (world.clock()().0 - oldest.as_millisecond()) / DAY_MS;
            assert!((i64::from(day).min(177)..180).contains(&days), "{days} days on day {day}");
        }
    }
    let [early, before, last] = [4, 20, 24].map(|at| sizes[at]);
    println!("users, decisions and all on day 100: {early:?}, 420: {before:?}, 500: {last:?}");
    assert!(before[0] > 2 * early[0], "it has grown at first");
    assert!((0..3).all(|at| last[at] * 100 <= before[at] * 102));
    assert_eq!(export(&world, "visitor-90", AT_HOME).await.consent.unwrap().consent, "none");
    let visitor = export(&world, "visitor-200", AT_HOME).await;
    let refuser = export(&world, "refuser", AT_HOME).await;
    assert_eq!((visitor.events.len(), visitor.profile.len()), (0, 3));
    assert_eq!(
        (refuser.consent.unwrap().consent.as_str(), refuser.profile.len()),
        ("withdrawn", 0)
    );
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clock_that_jumps_a_year_deletes_nothing_until_it_is_confirmed_and_then_by_each_pack() {
    let longer = "\n[[limits]]\ncite = \"The shop has seasons\"\nstatus = \"firm\"\nevents_days = 730\nprofile_days = 730\n";
    let world = TestCluster::with_law(RetrainingSchedule::NEVER, str::to_owned, longer).await;
    let people = [("anna", ("eu", "EU-DE"), 3), ("joe", AT_HOME, 0)];
    let upkeep = |domain: &str| {
        &world.services(world.leader(&format!("users-{domain}-0")).unwrap()).operator.upkeep
    };
    for (subject, at, _) in people {
        world.put_person(subject, at, &items(0, 3)).await;
        upkeep(at.0).expire(ScanOrder::Now).await.unwrap();
    }
    pass_days(&world, 365).await;
    for (subject, at, kept) in people {
        let refusal = upkeep(at.0).expire(ScanOrder::Now).await.unwrap_err();
        assert!(refusal.message.contains("--accept-clock"), "{refusal:?}");
        assert_eq!(export(&world, subject, at).await.events.len(), 3);
        let began = Instant::now();
        // Peers confirm the new time with their next greetings.
        while let Err(failure) = upkeep(at.0).expire(ScanOrder::NowByThisClock).await {
            assert!(began.elapsed() < Duration::from_secs(120), "{failure:?}");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        assert_eq!(export(&world, subject, at).await.events.len(), kept, "{subject}");
    }
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_and_an_erasure_drop_what_the_last_list_has_kept() {
    let world = TestCluster::with_one_node().await;
    put_items(&world, 0..30).await;
    world.put_person("anna", AT_HOME, &[item(1), item(2)]).await;
    let users = &world.services(NODE).users;
    let caller = world.caller("anna", "US-CA", "person");
    let count_open_bytes = || world.components(NODE).users.shards().count_open_bytes();
    let ask_variant = || async { world.recommend("anna", AT_HOME).await.decision.unwrap().variant };
    for _ in 0..2 {
        assert_eq!(ask_variant().await, "profile_std");
    }
    assert!(count_open_bytes() > 0);

    let refusal = v1::PutConsentRequest { toggle: Some("off".into()), ..Default::default() };
    users.put_consent(request(caller.clone(), refusal)).await.unwrap();
    assert_ne!(ask_variant().await, "profile_std");
    assert!(count_open_bytes() > 0);

    users.erase(request(caller, v1::EraseRequest {})).await.unwrap();
    assert_eq!(count_open_bytes(), 0);
}
