//! Tests that erasures and refusals arrive without anybody's help.

use std::time::Duration;

use bailiwick_core::hash::sha256_of;
use bailiwick_core::pinned::Pinned;
use bailiwick_core::policy::Consent;
use bailiwick_node::service::UserShard;
use bailiwick_node::upkeep::ScanOrder;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::{
    CommandOutcome, ConsentPatch, GUESTS_MAX, UserErasure, UserRecord, read,
};
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::store::{MergedRecord, OutboxChange, OutboxRecord, UserRole, UsersCommand};
use bailiwick_proto::v1;
use bailiwick_proto::v1::events_server::Events as _;
use bailiwick_proto::v1::person_server::Person as _;
use bytes::Bytes;
use futures::future::join_all;
use prost::Message as _;

use crate::retention::pass_days;
use crate::world::{HOMES, TestCluster, request, until};

const US: &str = "us-east-1";
const EU: [&str; 2] = ["eu-west-1", "eu-west-2"];
/// More than the leader sends at once.
const TRAVELERS: usize = 70;

fn locate(world: &TestCluster, node: &str, name: &str) -> (UserKey, UserShard) {
    let shards = world.components(node).users.shards();
    let key = world.user_key(node, name, "us");
    (key, shards.shard_of(&key))
}

/// Returns the slice of the Californian with this id, or else the rows of the node's own resident.
fn read_record(world: &TestCluster, node: &str, name: &str) -> Option<UserRecord> {
    let components = world.components(node);
    let read_rows = |home: &str| {
        let key = world.user_key(node, name, home);
        let shard = components.users.shards().shard_of(&key);
        let record = read::read_user(shard.group.reader(), &shard.cipher, &key).unwrap();
        let record = record.into_local(&components.context.local_domain).unwrap();
        record.known.has_records().then_some(record)
    };
    read_rows("us").or_else(|| read_rows(if node == US { "us" } else { "eu" }))
}

fn has_withdrawn(world: &TestCluster, node: &str, name: &str) -> bool {
    read_record(world, node, name).is_some_and(|it| it.known.to_consent().consent == "withdrawn")
}

fn list_waiting(world: &TestCluster) -> Vec<OutboxRecord> {
    let shards = world.components(US).users.shards().list();
    let rows =
        shards.iter().flat_map(|it| read::read_outbox_page(it.group.reader(), None).unwrap().rows);
    rows.filter(|row| !row.awaits_files).collect()
}

/// Commits a command in `us`, as a request does that breaks off afterwards.
async fn commit(world: &TestCluster, shard: &UserShard, command: Pinned<Bytes>) {
    let command = command.into_local(&world.components(US).context.local_domain).unwrap();
    let committed = shard.group.replica().unwrap().propose(command, Duration::from_secs(60)).await;
    CommandOutcome::decode(&committed.unwrap().outcome).unwrap();
}

async fn choose(world: &TestCluster, name: &str, consent: &str) {
    let choice = v1::PutConsentRequest { consent: Some(consent.into()), ..Default::default() };
    let call = request(world.caller(name, "US-CA", "person"), choice);
    world.services(US).users.put_consent(call).await.unwrap();
}

async fn erase(world: &TestCluster, name: &str) {
    let call = request(world.caller(name, "US-CA", "person"), v1::EraseRequest {});
    world.services(US).users.erase(call).await.unwrap();
}

async fn log_in(world: &TestCluster, guest: &str, account: &str) {
    let guest = v1::MergeRequest { token: world.caller(guest, "US-CA", "person").token.unwrap() };
    let call = request(world.caller(account, "US-CA", "person"), guest);
    world.services(US).users.merge(call).await.unwrap();
}

async fn move_to(world: &TestCluster, name: &str, at: (&str, &str)) {
    let (domain, home) = at;
    let call = request(world.caller(name, home, "person"), v1::MoveRequest::default());
    world.services(TestCluster::of_domain(domain)).users.move_home(call).await.unwrap();
}

fn build_event(kind: &str) -> v1::Event {
    v1::Event { id: kind.into(), item: "a".into(), kind: kind.into(), ..Default::default() }
}

fn undo_like() -> v1::Event {
    v1::Event { of: Some("like".into()), ..build_event("undo") }
}

/// Sends the event of a Californian who is in the node's domain. Returns where it is stored.
async fn send_event(world: &TestCluster, name: &str, node: &str, event: v1::Event) -> String {
    let mut caller = world.caller(name, "US-CA", "events");
    if node != US {
        caller.location = "EU-DE".into();
    }
    let batch = v1::RecordEventsRequest { events: vec![event], receipt: None };
    let answer = world.services(node).events.record(request(caller, batch)).await.unwrap();
    let answer = answer.into_inner();
    assert_eq!(answer.errors, []);
    answer.stored
}

fn count_likes(world: &TestCluster, node: &str, name: &str) -> usize {
    read_record(world, node, name).unwrap().profile.explicit.len()
}

/// A busy home may fail to confirm the consent in time, so it sends until the slice is there.
async fn like_in_germany(world: &TestCluster, name: &str) {
    choose(world, name, "granted").await;
    for attempt in 0..1000 {
        let mut caller = world.caller(name, "US-CA", "events");
        caller.location = "EU-DE".into();
        let like = v1::Event {
            id: attempt.to_string(),
            item: "a".into(),
            kind: "like".into(),
            ..Default::default()
        };
        let batch = v1::RecordEventsRequest { events: vec![like], receipt: None };
        let _ = world.services(EU[0]).events.record(request(caller, batch)).await;
        if read_record(world, EU[0], name).is_some() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("{name} has no slice");
}

/// Erases as release 0.4 did: no row names the id, unless a merge has. Returns the id of the receipt.
async fn erase_without_name(world: &TestCluster, name: &str) -> String {
    let (key, shard) = locate(world, US, name);
    let now = world.clock()();
    let id = world.components(US).users.shards().erasure_id(&key, now);
    let holder_hash = sha256_of(&[&id[..], key.as_bytes()].concat());
    let erasure = UserErasure { receipt_hash: sha256_of(&id), holder_hash, ..Default::default() };
    let command = shard.builder.erase_user(&key, &erasure, now).unwrap();
    let bytes = command.into_local(&world.components(US).context.local_domain).unwrap();
    let Some(Change::Erase(mut change)) = UsersCommand::decode(bytes).unwrap().change else {
        panic!("no erasure")
    };
    change.delivery = None;
    // The id derives from this time. Without it, the erasure would get the leader's.
    change.asked_ms = now.0;
    commit(world, &shard, shard.builder.encode_command(Change::Erase(change), now)).await;
    data_encoding::HEXLOWER.encode(&id)
}

async fn has_warning(world: &TestCluster) -> bool {
    world.services(US).operator.upkeep.flush_outbox().await;
    format!("{:?}", world.services(US).cluster.local_status(&"us".parse().unwrap()))
        .contains("for domain eu, and the oldest has waited 720 h")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_outbox_outlasts_its_leader_and_a_month_and_may_be_sent_twice() {
    let mut world = TestCluster::start().await;
    let mut erased: Vec<_> = (0..TRAVELERS).map(|number| format!("traveler-{number}")).collect();
    log_in(&world, "guest", "merged").await;
    for name in
        erased.iter().map(String::as_str).chain(["merged", "nameless", "returning", "regretful"])
    {
        like_in_germany(&world, name).await;
    }
    world.put_person("emigrant", HOMES[0], &["a".into()]).await;
    erased.push("emigrant".into());
    choose(&world, "mover", "granted").await;
    move_to(&world, "mover", HOMES[0]).await;

    for node in EU {
        world.kill(node).await;
    }
    join_all(erased.iter().map(|name| erase(&world, name))).await;
    choose(&world, "mover", "withdrawn").await;
    erase_without_name(&world, "merged").await;
    erased.push("merged".into());
    let id = erase_without_name(&world, "nameless").await;
    erase_without_name(&world, "returning").await;
    // A busy node buffers the undo, and a buffer does not outlast the month.
    let mut attempts = 0..100;
    while send_event(&world, "regretful", US, undo_like()).await.starts_with("buffer") {
        attempts.next().expect("the group takes the undo");
    }
    let backup = list_waiting(&world);
    assert!(backup.len() > TRAVELERS);
    for node in [US, "in-south-1"] {
        world.kill(node).await;
    }
    world.pass(Duration::from_secs(30 * 86_400));
    for node in [US, "in-south-1"] {
        world.revive(node).await;
    }
    until("us leads again", || {
        world.leader("users-us-0").is_some() && !list_waiting(&world).is_empty()
    })
    .await;
    assert!(has_warning(&world).await);
    let foreign_view = world.services(US).cluster.local_status(&"in".parse().unwrap());
    assert!(!format!("{foreign_view:?}").contains("outbox"));

    for node in EU {
        world.revive(node).await;
    }
    world.until_ready().await;
    until("eu has erased", || erased.iter().all(|it| read_record(&world, EU[0], it).is_none()))
        .await;
    until("eu has the refusal", || has_withdrawn(&world, EU[0], "mover")).await;
    let report = request(world.caller("nameless", "US-CA", "person"), v1::GetErasureRequest { id });
    world.services(US).users.get_erasure(report).await.unwrap();
    until("the id has come", || read_record(&world, EU[0], "nameless").is_none()).await;
    choose(&world, "returning", "granted").await;
    until("a choice has brought the id", || read_record(&world, EU[0], "returning").is_none())
        .await;
    until("the undo has come", || count_likes(&world, EU[0], "regretful") == 0).await;
    until("all rows are answered", || list_waiting(&world).is_empty()).await;
    assert!(!has_warning(&world).await);

    check_second_delivery(&world, backup).await;
    check_forwarding(&world).await;
    check_guest_slices(&world).await;
    check_rows_left_behind(&world).await;
    check_delayed_block(&mut world).await;
    world.stop().await;
}

/// Puts delivered rows back, as a restore does. They must take nothing from people who have returned since.
async fn check_second_delivery(world: &TestCluster, backup: Vec<OutboxRecord>) {
    let returned = ["emigrant", "mover", "traveler-0"];
    for name in returned {
        world.put_person(name, HOMES[0], &["b".into()]).await;
    }
    for row in backup {
        let user = UserKey::from_bytes(row.row_key.clone().try_into().unwrap());
        let shard = world.components(US).users.shards().shard_of(&user);
        let change = Change::Outbox(OutboxChange { queued: vec![row], answers: Vec::new() });
        commit(world, &shard, shard.builder.encode_command(change, world.clock()())).await;
    }
    until("all rows are answered again", || list_waiting(world).is_empty()).await;
    for name in returned {
        let record = read_record(world, EU[0], name).unwrap();
        assert_eq!(
            (&*record.known.to_consent().consent, record.profile.explicit.len()),
            ("granted", 1)
        );
    }
}

/// A refusal finds the new home from a guest that the move has erased, and after a new consent at the former home.
async fn check_forwarding(world: &TestCluster) {
    log_in(world, "old-phone", "paula").await;
    for [account, speaker] in [["paula", "old-phone"], ["rita", "rita"]] {
        choose(world, account, "granted").await;
        move_to(world, account, HOMES[0]).await;
        until("the move has erased", || read_record(world, US, speaker).is_none()).await;
        if speaker == account {
            choose(world, speaker, "granted").await;
        }
        choose(world, speaker, "withdrawn").await;
        until("the new home has the refusal", || has_withdrawn(world, EU[0], account)).await;
    }
    assert!(read_record(world, EU[0], "old-phone").is_none());
    for name in ["unseen", "unseen-and-erased"] {
        let named = v1::MoveRequest { from: Some("US-CA".into()), ..Default::default() };
        let call = request(world.caller(name, HOMES[0].1, "person"), named);
        world.services(EU[0]).users.move_home(call).await.unwrap();
    }
    choose(world, "unseen", "withdrawn").await;
    until("a home without rows has forwarded", || has_withdrawn(world, EU[0], "unseen")).await;
    erase(world, "unseen-and-erased").await;
    move_to(world, "rita", ("us", "US-CA")).await;
    for name in ["rita", "unseen-and-erased"] {
        let (key, shard) = locate(world, US, name);
        assert_eq!(read::read_forwarding(shard.group.reader(), &key).unwrap(), None);
    }
}

/// A guest's slice is no person, whether it is older than the login or not. The account's undo reaches it.
async fn check_guest_slices(world: &TestCluster) {
    like_in_germany(world, "early").await;
    for guest in ["early", "late"] {
        log_in(world, guest, "tom").await;
    }
    like_in_germany(world, "late").await;
    send_event(world, "tom", US, undo_like()).await;
    for guest in ["early", "late"] {
        until("the slice is a guest's", || {
            read_record(world, EU[0], guest).unwrap().known.role() == UserRole::Guest
        })
        .await;
        until("the undo has come", || count_likes(world, EU[0], guest) == 0).await;
    }
}

/// An undo reaches what a move has left behind, but that of a German does not go to `us`.
async fn check_rows_left_behind(world: &TestCluster) {
    world.put_person("uwe", HOMES[0], &["a".into()]).await;
    move_to(world, "uwe", ("us", "US-CA")).await;
    assert_eq!(count_likes(world, EU[0], "uwe"), 1);
    send_event(world, "uwe", US, undo_like()).await;
    until("the undo has come", || count_likes(world, EU[0], "uwe") == 0).await;

    send_event(world, "sam", US, build_event("like")).await;
    move_to(world, "sam", HOMES[0]).await;
    let batch = v1::RecordEventsRequest { events: vec![undo_like()], receipt: None };
    world
        .services(EU[0])
        .events
        .record(request(world.caller("sam", "EU-DE", "events"), batch))
        .await
        .unwrap();
    for node in EU {
        world.services(node).operator.upkeep.flush_outbox().await;
    }
    assert_eq!(count_likes(world, US, "sam"), 1);
}

async fn check_delayed_block(world: &mut TestCluster) {
    world.kill(US).await;
    send_event(world, "vera", EU[0], build_event("block")).await;
    world.pass(Duration::from_secs(2 * 86_400));
    world.revive(US).await;
    world.until_ready().await;
    until("home has the block", || {
        read_record(world, US, "vera").is_some_and(|it| it.blocked_items.len() == 1)
    })
    .await;
}

async fn link(world: &TestCluster, name: &str, row: MergedRecord) {
    let (key, shard) = locate(world, US, name);
    let command =
        shard.builder.record_merge(shard.group.reader(), &key, row, world.clock()().into());
    commit(world, &shard, command.unwrap()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refusal_whose_request_broke_off_and_an_erasure_reach_1000_guests() {
    let world = TestCluster::with_one_node().await;
    let mut guests: Vec<_> = (0..GUESTS_MAX).map(|number| format!("guest-{number}")).collect();
    let (account, shard) = locate(&world, US, "anna");
    let to_account =
        MergedRecord { account: Some(account.as_bytes().into()), ..Default::default() };
    for names in guests.chunks(50) {
        join_all(names.iter().map(|name| link(&world, name, to_account.clone()))).await;
    }
    until("no guest's own row is left", || list_waiting(&world).is_empty()).await;
    let keys = guests.iter().map(|name| locate(&world, US, name).0.as_bytes().into());
    link(&world, "anna", MergedRecord { guests: keys.collect(), ..Default::default() }).await;

    // One more guest displaces the oldest that has nothing of its own.
    send_event(&world, "guest-0", US, build_event("like")).await;
    guests[1] = "one more".into();
    log_in(&world, &guests[1], "anna").await;
    assert_eq!(count_likes(&world, US, "guest-0"), 1);
    assert!(read_record(&world, US, "guest-1").is_none());

    let patch = ConsentPatch { consent: Some(Consent::Withdrawn), ..Default::default() };
    let refusal = shard.builder.put_consent(shard.group.reader(), &account, patch, world.clock()());
    commit(&world, &shard, refusal.unwrap()).await;
    until("the refusal is delivered", || list_waiting(&world).is_empty()).await;
    assert!(guests.iter().all(|name| has_withdrawn(&world, US, name)));
    erase(&world, "anna").await;
    until("the erasure is delivered", || list_waiting(&world).is_empty()).await;
    assert!(guests.iter().all(|name| read_record(&world, US, name).is_none()));
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_guest_s_refusal_expires_only_while_its_account_lists_it() {
    let world = TestCluster::with_one_node().await;
    for guest in ["listed", "detached"] {
        send_event(&world, guest, US, build_event("like")).await;
        log_in(&world, guest, "anna").await;
    }
    choose(&world, "anna", "withdrawn").await;
    until("the refusal is delivered", || list_waiting(&world).is_empty()).await;
    let dropped_guest = Some(locate(&world, US, "detached").0.as_bytes().into());
    link(&world, "anna", MergedRecord { dropped_guest, ..Default::default() }).await;

    pass_days(&world, 800).await;
    world.services(US).operator.upkeep.expire(ScanOrder::NowByThisClock).await.unwrap();
    assert!(read_record(&world, US, "listed").is_none());
    assert!(has_withdrawn(&world, US, "detached"));
    world.stop().await;
}
