//! A visitor's slice stands under the same id as a user from here, and is barred to those who speak for that user.

use std::time::{Duration, Instant};

use bailiwick_proto::v1::desk_server::Desk;
use bailiwick_proto::v1::events_server::Events as _;
use bailiwick_proto::{edge, v1};

use crate::world::{ISSUER, TestCluster, request};

const EU: [&str; 2] = ["eu-west-1", "eu-west-2"];

/// Stores a like of the Californian Joe in Germany.
async fn leave_slice(world: &TestCluster, node: &str) {
    let joe = edge::Caller { location: "EU-DE".into(), ..world.caller("joe", "US-CA", "events") };
    let like =
        v1::Event { id: "1".into(), item: "b".into(), kind: "like".into(), ..Default::default() };
    let batch = v1::RecordEventsRequest { events: vec![like], receipt: None };
    let began = Instant::now();
    loop {
        match world.services(node).events.record(request(joe.clone(), batch.clone())).await {
            Ok(answer) if answer.get_ref().stored == "linked@eu" => return,
            late => assert!(began.elapsed() < Duration::from_secs(120), "{late:?}"),
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_lags_does_not_take_a_visitor_for_its_own_user() {
    let world = TestCluster::start().await;
    world.put_person("joe", ("us", "US-CA"), &["a".to_owned()]).await;
    let [mut leader, mut follower] = EU;
    let shards = world.components(leader).users.shards();
    let key = shards.user_key(&ISSUER.parse().unwrap(), &"joe".parse().unwrap());
    if !shards.shard_of(&key).group.replica().unwrap().is_leader() {
        std::mem::swap(&mut leader, &mut follower);
    }
    let lag = Duration::from_millis(80);
    world.net.delay_one_way(&leader.parse().unwrap(), &follower.parse().unwrap(), lag);
    leave_slice(&world, leader).await;

    let staff = world.caller("dana", "EU-DE", "privacy:requests");
    let german = v1::DeskRequest { user: "joe".into(), home: "EU-DE".into(), ..Default::default() };
    let refusal =
        Desk::find(&*world.services(follower).users, request(staff, german)).await.unwrap_err();
    let is_busy = refusal.code() == tonic::Code::Unavailable;
    assert!(is_busy || refusal.message().contains("lives in domain us"), "{refusal}");
    world.stop().await;
}
