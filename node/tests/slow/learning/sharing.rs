//! Tests that counts and models flow where the packs and both sides allow, and are deleted when that ends.

use std::time::{Duration, Instant};

use bailiwick_core::ids::DomainId;
use bailiwick_core::policy::DomainSet;
use bailiwick_net::{RpcMethod, RpcTarget};
use bailiwick_node::blob_transfer::open_bulk_stream;
use bailiwick_node_ranking::models::NumberedItems as _;
use bailiwick_proto::export::ReleasePart;
use bailiwick_proto::peer::{ListsStamp, ReleaseOffer};
use bailiwick_proto::v1;
use bailiwick_proto::v1::events_server::Events as _;
use bailiwick_proto::v1::learning_server::Learning as _;
use bailiwick_proto::v1::person_server::Person as _;
use bailiwick_proto::v1::recommendations_server::Recommendations as _;
use prost::Message as _;

use crate::world::learning::{ITEMS, OPEN_BORDERS, item, loaded, put_items, taken};
use crate::world::{HOMES, TestCluster, request, until};

const EU: [&str; 2] = ["eu-west-1", "eu-west-2"];
const IN: &str = "in-south-1";
const US: &str = "us-east-1";
const AMERICANS: usize = 60;
const DAY: Duration = Duration::from_secs(86_400);

fn has_release(world: &TestCluster, node: &str, sender: &str) -> bool {
    world.components(node).learning.has_release_of(&sender.parse().unwrap())
}

/// Returns whether a node's rankings read a count of an item.
fn has_count(world: &TestCluster, node: &str, name: &str) -> bool {
    let catalog = world.components(node).catalog.view();
    catalog.served_lists().is_some_and(|served| {
        let number = served.numbering.number_of(&name.parse().unwrap());
        number.is_some_and(|number| served.lists.popular.find(number).is_some())
    })
}

fn has_model(world: &TestCluster, node: &str) -> bool {
    world.components(node).catalog.view().served_model().is_some()
}

async fn find_flow(world: &TestCluster, from: &str, to: &str) -> v1::LearningFlow {
    let flows = world.learning(EU[0]).await.flows;
    flows.into_iter().find(|flow| flow.from == from && flow.to == to).unwrap()
}

async fn set_sharing(world: &TestCluster, node: &str, message: v1::SetSharingRequest) {
    let operator = world.caller("operator", &node[..2].to_uppercase(), "cluster:admin");
    world.services(node).training.set_sharing(request(operator, message)).await.unwrap();
}

/// Trains, and waits as `bailiwick learn` does.
async fn learn(world: &TestCluster, rounds: u32) {
    world.start_learning(rounds).await;
    let began = Instant::now();
    loop {
        let status = world.learning(US).await;
        let is_done =
            |it: &v1::DomainModels| it.run.as_ref().is_some_and(|it| it.phase != "running");
        let run = world.run(US).unwrap();
        if run.options.unwrap().rounds == rounds
            && status.domains.iter().all(is_done)
            && status.flows.iter().all(|flow| flow.waiting_nodes.is_empty())
            && status.run.as_ref().is_some_and(|it| it.rounds == rounds)
        {
            return;
        }
        assert!(began.elapsed() < Duration::from_secs(120), "{status:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Starts a cluster in which only Americans have liked items.
async fn start_with_americans() -> TestCluster {
    let world = TestCluster::start().await;
    put_items(&world, 0..ITEMS + 2).await;
    for person in 0..AMERICANS {
        world.put_person(&format!("us-{person}"), HOMES[2], &taken(person)).await;
    }
    world
}

async fn read_reasons(world: &TestCluster, node: &str, home: &str, row: &str) -> Vec<String> {
    let context = v1::RequestContext { item: Some(item(1)), ..Default::default() };
    let message = v1::RecommendRequest {
        row: Some(row.into()),
        context: (row != "popular").then_some(context),
        fill: Some(false),
        ..Default::default()
    };
    let call = request(world.caller("newcomer", home, "recommend"), message);
    let answer = world.services(node).recommendations.recommend(call).await.unwrap().into_inner();
    answer.items.into_iter().flat_map(|item| item.why).map(|why| why.key).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_domain_without_users_serves_its_neighbor_s_counts_and_model_while_both_agree() {
    let world = start_with_americans().await;
    learn(&world, 20).await;
    for node in EU {
        assert!(has_count(&world, node, &item(1)) && has_model(&world, node), "{node}");
        assert!(world.model_files(node).is_empty(), "nothing received is on a disk");
    }
    for (row, key) in [("popular", "popular"), ("together", "taken_with")] {
        let abroad = read_reasons(&world, EU[0], "EU-DE", row).await;
        assert!(abroad.contains(&format!("{key}_elsewhere")), "{abroad:?}");
        assert!(!abroad.iter().any(|own| own == key), "{abroad:?}");
        let at_home = read_reasons(&world, US, "US-CA", row).await;
        assert!(at_home.iter().any(|own| own == key), "{at_home:?}");
        assert!(!at_home.iter().any(|own| own.ends_with("_elsewhere")), "{at_home:?}");
    }
    let flow = find_flow(&world, "us", "eu").await;
    assert!(flow.serves_model && flow.legal_basis[0].starts_with("US: 28 CFR 202"), "{flow:?}");
    assert_eq!(find_flow(&world, "eu", "us").await.barring_packs, ["EU", "EU-DE"]);
    assert!(!has_release(&world, US, "eu") && !has_release(&world, IN, "eu"));

    // `in` has the counts of `us` too, and shares a model with it. It passes neither on.
    let is_gone = |node: &&str| !has_count(&world, node, &item(1)) && !has_model(&world, node);
    let is_back = |node: &&str| has_count(&world, node, &item(1)) && has_model(&world, node);
    let us = || Some("us".to_owned());
    let refuse = v1::SetSharingRequest { refuse: us(), ..Default::default() };
    let accept = v1::SetSharingRequest { accept: us(), ..Default::default() };
    let share = |is_on| v1::SetSharingRequest { share: Some(is_on), ..Default::default() };
    for (node, stop, state, resume) in
        [(EU[0], refuse, "refused", accept), (US, share(false), "off", share(true))]
    {
        set_sharing(&world, node, stop).await;
        until("all of us is deleted", || EU.iter().all(is_gone)).await;
        assert_eq!(find_flow(&world, "us", "eu").await.state, state);
        assert!(has_release(&world, EU[0], "in"));
        set_sharing(&world, node, resume).await;
        until("it is back", || EU.iter().all(is_back)).await;
    }
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_sensitive_item_and_no_visitor_beyond_their_pack_s_reach_is_shared() {
    let world = start_with_americans().await;
    learn(&world, 20).await;
    let sensitive = vec!["health".into()];
    world.put_items(vec![v1::Item { item: item(0), sensitive, ..Default::default() }]).await;
    // Germans and Californians look at one item each in `us`, without consent. The EU's pack does not reach `in`.
    let [of_germans, of_residents] = [item(ITEMS), item(ITEMS + 1)];
    for (home, name) in [("EU-DE", &of_germans), ("US-CA", &of_residents)] {
        for person in 0..25 {
            let mut caller = world.caller(&format!("viewer-{person}"), home, "events person");
            caller.location = "US-CA".into();
            if home == "US-CA" {
                let refusal =
                    v1::PutConsentRequest { consent: Some("refused".into()), ..Default::default() };
                let call = request(caller.clone(), refusal);
                world.services(US).users.put_consent(call).await.unwrap();
            }
            let view = v1::Event {
                id: "1".into(),
                item: name.clone(),
                kind: "view".into(),
                ..Default::default()
            };
            let call =
                request(caller, v1::RecordEventsRequest { events: vec![view], receipt: None });
            let answer = world.services(US).events.record(call).await.unwrap().into_inner();
            assert_eq!(answer.stored, "aggregate");
        }
    }
    world.pass(Duration::from_secs(3601));
    let knows_sensitive = |node| {
        let catalog = world.components(node).catalog.view();
        let model = catalog.served_model().map(|it| it.shared());
        model.is_none_or(|model| {
            model
                .numbering()
                .number_of(&item(0).parse().unwrap())
                .is_some_and(|it| model.is_known(it))
        })
    };
    until("the hourly release", || has_count(&world, IN, &of_residents) && !knows_sensitive(EU[0]))
        .await;
    assert!(knows_sensitive(US) && !has_count(&world, EU[0], &item(0)));
    for node in [US, IN, EU[0]] {
        assert!(!has_count(&world, node, &of_germans), "{node}");
    }
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_receiver_deletes_its_copy_when_a_transfer_ends_or_after_seven_silent_days() {
    let last_day =
        bailiwick_node::environment::system_clock().plus_ms(86_400_000).utc_date().unwrap();
    let mut world = loaded(&format!("{OPEN_BORDERS}until = {last_day}\n")).await;
    until("all share", || has_release(&world, IN, "eu") && has_release(&world, IN, "us")).await;
    world.kill(US).await;
    world.pass(2 * DAY);
    until("the transfer has ended", || !has_release(&world, IN, "eu")).await;
    assert!(has_release(&world, IN, "us"));
    world.pass(6 * DAY);
    until("the copy has expired", || !has_release(&world, IN, "us")).await;
    until("the own counts go on", || has_count(&world, IN, &item(1))).await;
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_erasure_waits_until_each_receiver_has_newer_counts_or_has_let_them_expire() {
    let mut world = start_with_americans().await;
    until("the first release", || EU.iter().all(|node| has_release(&world, node, "us"))).await;
    let erase = async |world: &TestCluster, name: &str| {
        // After a jump of the clocks, a node erases only once a peer has confirmed its time.
        let began = Instant::now();
        loop {
            let call = request(world.caller(name, "US-CA", "person"), v1::EraseRequest::default());
            match world.services(US).users.erase(call).await {
                Ok(receipt) => return (name.to_owned(), receipt.into_inner().id),
                Err(status) => assert!(began.elapsed() < Duration::from_secs(120), "{status}"),
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let are_lists_done = async |world: &TestCluster, (name, id): &(String, String)| {
        let message = v1::GetErasureRequest { id: id.clone() };
        let call = request(world.caller(name, "US-CA", "person"), message);
        let report = world.services(US).users.get_erasure(call).await;
        let members = report.map(|it| it.into_inner().members).unwrap_or_default();
        members.iter().flat_map(|it| &it.stores).any(|it| it.store == "lists" && it.done)
    };
    let wait_for_lists = async |world: &TestCluster, erasure: &(String, String)| {
        let began = Instant::now();
        while !are_lists_done(world, erasure).await {
            assert!(began.elapsed() < Duration::from_secs(120), "the lists are not done");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let read_time = |world: &TestCluster| {
        world.components(US).catalog.view().served_lists().unwrap().stamp.built_ms
    };

    let first = erase(&world, "us-0").await;
    let erased_ms = world.clock()().0;
    put_items(&world, 50..51).await;
    until("the own lists are newer", || read_time(&world) > erased_ms).await;
    assert!(!are_lists_done(&world, &first).await, "the receivers have older counts");
    world.pass(Duration::from_secs(3601));
    wait_for_lists(&world, &first).await;

    world.kill(EU[1]).await;
    let second = erase(&world, "us-1").await;
    world.pass(Duration::from_secs(3601));
    let renewed_ms = world.clock()().0;
    until("the own lists are newer", || read_time(&world) >= renewed_ms).await;
    assert!(!are_lists_done(&world, &second).await, "a silent node may have older counts");
    world.pass(7 * DAY);
    wait_for_lists(&world, &second).await;
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_huge_malformed_or_barred_release_is_refused() {
    let world = start_with_americans().await;
    learn(&world, 20).await;
    let offer = async |from: &str, to: &str, lists_length: u64| {
        let receiver = &world.components(to).learning.node;
        let link = world.components(from).mesh.get_or_dial(receiver).await.unwrap();
        let target = RpcTarget::without_group(RpcMethod::SharedRelease);
        let (mut tx, mut rx) = open_bulk_stream(&link, target).await.unwrap();
        let stamp = Some(ListsStamp { built_ms: world.clock()().0, ..Default::default() });
        let offer = ReleaseOffer { stamp, lists_length, ..Default::default() };
        let domain: &DomainId = &receiver.domain;
        for bytes in [offer.encode_to_vec(), vec![0xff; 9]] {
            let _ =
                tx.send(&ReleasePart::new(bytes.into(), &DomainSet::all(), domain).unwrap()).await;
        }
        loop {
            match rx.recv().await {
                Ok(frame) => assert!(frame.is_some(), "the release was taken"),
                Err(refusal) => return refusal.to_string(),
            }
        }
    };
    for (from, to, length, why) in [
        (US, EU[0], 1 << 40, "too large"),
        (US, EU[0], 9, "malformed"),
        (EU[0], US, 9, "takes nothing"),
    ] {
        let refusal = offer(from, to, length).await;
        assert!(refusal.contains(why), "{refusal}");
    }
    assert!(has_count(&world, EU[0], &item(1)) && !has_release(&world, US, "eu"));
    world.stop().await;
}
