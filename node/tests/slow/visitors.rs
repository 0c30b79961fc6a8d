//! A slice belongs to its visitor alone, also if a resident has the same id.

use std::time::{Duration, Instant};

use bailiwick_proto::v1::desk_server::Desk;
use bailiwick_proto::v1::events_server::Events as _;
use bailiwick_proto::{edge, v1};
use tonic::Code;

use crate::world::{TestCluster, request};

const EU: [&str; 2] = ["eu-west-1", "eu-west-2"];
const ATTEMPTS_MAX: usize = 20;

/// Stores a like of the Californian `user` in Germany.
async fn leave_slice(world: &TestCluster, node: &str, user: &str) {
    let joe = edge::Caller { location: "EU-DE".into(), ..world.caller(user, "US-CA", "events") };
    let like =
        v1::Event { id: "1".into(), item: "b".into(), kind: "like".into(), ..Default::default() };
    let batch = v1::RecordEventsRequest { events: vec![like], receipt: None };
    let began = Instant::now();
    loop {
        match world.services(node).events.record(request(joe.clone(), batch.clone())).await {
            Ok(answer) if answer.get_ref().stored == "linked@eu" => return,
            Ok(poorer) => assert!(!poorer.get_ref().stored.ends_with("@us"), "{poorer:?}"),
            Err(late) => {
                let is_late = matches!(late.code(), Code::Unavailable | Code::DeadlineExceeded);
                assert!(is_late, "{late}");
            }
        }
        assert!(began.elapsed() < Duration::from_secs(120), "the like was never linked");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Returns whether the desk finds a German `user`, or `None` if the node was too busy to answer.
async fn ask_for_german(world: &TestCluster, node: &str, user: &str) -> Option<bool> {
    let staff = world.caller("dana", "EU-DE", "privacy:requests");
    let german = v1::DeskRequest { user: user.into(), home: "EU-DE".into(), ..Default::default() };
    match Desk::find(&*world.services(node).users, request(staff, german)).await {
        Err(refusal) if refusal.code() == Code::Unavailable => None,
        summary => Some(summary.unwrap().get_ref().found),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_lags_does_not_take_a_visitor_for_its_own_user() {
    let world = TestCluster::start().await;
    // The replica lags only at the first question, so each attempt needs a new visitor.
    for attempt in 0..ATTEMPTS_MAX {
        let joe = format!("joe-{attempt}");
        world.put_person(&joe, ("us", "US-CA"), &["a".to_owned()]).await;
        let [mut leader, mut follower] = EU;
        let shards = world.components(leader).users.shards();
        let key = world.user_key(leader, &joe, "us");
        if !shards.shard_of(&key).group.replica().unwrap().is_leader() {
            std::mem::swap(&mut leader, &mut follower);
        }
        let lag = Duration::from_millis(80);
        world.net.delay_one_way(&leader.parse().unwrap(), &follower.parse().unwrap(), lag);
        leave_slice(&world, leader, &joe).await;

        if let Some(is_found) = ask_for_german(&world, follower, &joe).await {
            assert!(!is_found);
            world.stop().await;
            return;
        }
    }
    panic!("the follower was too busy for all {ATTEMPTS_MAX} questions");
}
