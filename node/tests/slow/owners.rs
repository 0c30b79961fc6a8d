//! The rows that release 0.5 has left under a shared key, and the events that wait in the buffer while their user acts.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::policy::{AgeAssurance, AgeBand, GlobalPrivacyControl, Service};
use bailiwick_node_users::event_buffer::BufferedBatch;
use bailiwick_node_users::{CommandOutcome, CountingPolicy, StoredRequestFacts, UserEvent};
use bailiwick_proto::store::EventRecord;
use bailiwick_proto::v1;
use bailiwick_proto::v1::person_server::Person as _;

use crate::world::{TestCluster, request, until};

const EU: &str = "eu-west-1";
const US: &str = "us-east-1";

fn build_facts(world: &TestCluster, location: &str) -> StoredRequestFacts {
    StoredRequestFacts {
        home: "US-CA".parse().unwrap(),
        location: location.parse().unwrap(),
        service: Service::General,
        age_band: AgeBand::Adult,
        age_assurance: AgeAssurance::Declared,
        gpc: GlobalPrivacyControl::Absent,
        stated_at: world.clock()(),
    }
}

fn build_event(world: &TestCluster, kind: &str, item: &str) -> UserEvent {
    let at_ms = world.clock()().0;
    let row = EventRecord {
        id: item.into(),
        item: item.into(),
        kind: kind.into(),
        at_ms,
        ..Default::default()
    };
    UserEvent::from_record(&row).unwrap()
}

/// Stores a like and a block of a Californian in Germany under the key of the German with that id.
async fn leave_shared_slice(world: &TestCluster, name: &str) {
    let key = world.user_key(EU, name, "eu");
    let shard = world.components(EU).users.shards().shard_of(&key);
    let command = shard.builder.record_linked_events(
        shard.group.reader(),
        &key,
        &[build_event(world, "like", "abroad"), build_event(world, "block", "hidden")],
        Some(&build_facts(world, "EU-DE")),
        CountingPolicy::Counted,
        world.clock()(),
    );
    let command = command.unwrap().into_local(&world.components(EU).context.local_domain).unwrap();
    let within = Duration::from_secs(60);
    let committed = shard.group.replica().unwrap().propose(command, within).await.unwrap();
    assert_eq!(CommandOutcome::decode(&committed.outcome).unwrap().accepted, 2);
    shard.group.read_barrier(within).await.unwrap();
}

async fn export(world: &TestCluster, node: &str, name: &str, home: &str) -> v1::ExportResponse {
    let call = request(world.caller(name, home, "person"), v1::ExportRequest::default());
    world.services(node).users.export_local(call).await.unwrap().into_inner()
}

async fn list_items(world: &TestCluster, node: &str, name: &str, home: &str) -> Vec<String> {
    let mut items: Vec<_> =
        export(world, node, name, home).await.events.into_iter().map(|it| it.item).collect();
    items.sort();
    items
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slice_of_release_0_5_changes_over_whoever_asks_first_and_a_mixed_record_stays() {
    let world = TestCluster::start().await;
    world.put_person("mixed", ("eu", "EU-DE"), &["own".to_owned()]).await;
    for name in ["resident-first", "visitor-first", "mixed"] {
        leave_shared_slice(&world, name).await;
    }
    world.put_person("resident-first", ("eu", "EU-DE"), &["own".to_owned()]).await;
    for name in ["resident-first", "visitor-first"] {
        let slice = export(&world, EU, name, "US-CA").await;
        assert_eq!((slice.events.len(), slice.profile.len()), (2, 1), "{slice:?}");
        assert_eq!(
            (slice.blocked, slice.facts.unwrap().home),
            (vec!["hidden".into()], "US-CA".into())
        );
    }
    assert_eq!(list_items(&world, EU, "resident-first", "EU-DE").await, ["own"]);
    assert!(!export(&world, EU, "visitor-first", "EU-DE").await.found());
    assert!(!export(&world, EU, "mixed", "US-CA").await.found());
    let mixed = export(&world, EU, "mixed", "EU-DE").await;
    assert_eq!((mixed.events.len(), &*mixed.facts.unwrap().home), (3, "EU-DE"));
    world.stop().await;
}

/// Returns the batch that a node without a quorum would have made of a Californian's view.
fn hold_back(world: &TestCluster, name: &str, item: &str) -> BufferedBatch {
    world.pass(Duration::from_millis(5));
    let now = world.clock()();
    let batch = BufferedBatch {
        user_key: world.user_key(US, name, "us"),
        received_at: now,
        requested_at: now,
        issued_at_max: None,
        is_from_backend: false,
        sender_reach: Default::default(),
        name: None,
        request_facts: build_facts(world, "US-CA"),
        events: vec![build_event(world, "view", item)],
    };
    world.pass(Duration::from_millis(5));
    batch
}

async fn deliver(world: &TestCluster, batch: BufferedBatch) {
    let shard = world.components(US).users.shards().shard_of(&batch.user_key);
    let buffer = Arc::clone(&world.components(US).event_buffer);
    buffer.store_batch(&shard.cipher, &batch).unwrap();
    world.services(US).events.flush_buffer().await;
    until("the buffer is empty", || buffer.usage().batches == 0).await;
    world.services(US).operator.upkeep.flush_outbox().await;
}

async fn switch(world: &TestCluster, name: &str, toggle: &str) {
    let choice = v1::PutConsentRequest { toggle: Some(toggle.into()), ..Default::default() };
    let call = request(world.caller(name, "US-CA", "person"), choice);
    world.services(US).users.put_consent(call).await.unwrap();
}

async fn move_to(world: &TestCluster, name: &str, domain: &str, home: &str) {
    let mut caller = world.caller(name, home, "person");
    caller.asked_ms = world.clock()().0;
    let call = request(caller, v1::MoveRequest::default());
    let services = world.services(TestCluster::of_domain(domain));
    assert!(services.users.move_home(call).await.unwrap().get_ref().done);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_buffered_event_follows_its_user_and_is_linked_only_if_both_moments_allow_it() {
    let world = TestCluster::start().await;
    for name in ["objector", "guest", "account", "mover", "returner"] {
        world.put_person(name, ("us", "US-CA"), &["first".to_owned()]).await;
    }
    switch(&world, "objector", "off").await;
    let objected = hold_back(&world, "objector", "objected");
    switch(&world, "objector", "on").await;
    let allowed = hold_back(&world, "objector", "allowed");
    switch(&world, "objector", "on").await;
    let waiting = ["guest", "mover", "returner"].map(|name| hold_back(&world, name, "late"));

    let token = world.caller("guest", "US-CA", "person").token.unwrap();
    let login = request(world.caller("account", "US-CA", "person"), v1::MergeRequest { token });
    world.services(US).users.merge(login).await.unwrap();
    move_to(&world, "mover", "in", "IN").await;
    move_to(&world, "returner", "in", "IN").await;
    move_to(&world, "returner", "us", "US-CA").await;
    for batch in waiting.into_iter().chain([objected, allowed]) {
        deliver(&world, batch).await;
    }

    assert_eq!(list_items(&world, US, "objector", "US-CA").await, ["allowed", "first"]);
    assert_eq!(list_items(&world, US, "account", "US-CA").await, ["first", "first", "late"]);
    assert_eq!(list_items(&world, US, "returner", "US-CA").await, ["first", "late"]);
    let india = TestCluster::of_domain("in");
    assert_eq!(list_items(&world, india, "mover", "IN").await, ["first", "late"]);
    world.stop().await;
}
