//! Tests a domain that has lost all others.

use std::time::{Duration, Instant};

use bailiwick_proto::edge::operation::Action;
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::store::{MachineChange, machine_change};
use bailiwick_proto::v1;
use bailiwick_proto::v1::events_server::Events as _;
use openraft::async_runtime::WatchReceiver as _;

use crate::world::learning::{asked, item, lift_eu_over_the_floor, loaded, taken};
use crate::world::{HOMES, TestCluster, request, until};

const EU: [&str; 2] = ["eu-west-1", "eu-west-2"];
const OTHERS: [&str; 2] = ["in-south-1", "us-east-1"];

/// Kills `in` and `us` as soon as they have the majority of `control`.
async fn kill_others(world: &mut TestCluster) {
    let has_three_voters = |name| {
        let metrics =
            world.components(name).control_client.group.raft().metrics().borrow_watched().clone();
        matches!(&metrics.committed_membership_config.membership().get_joint_config()[..], [ids] if ids.len() == 3)
    };
    until("each domain votes", || world.alive().all(has_three_voters)).await;
    for name in OTHERS {
        world.kill(name).await;
    }
}

async fn read_variant(world: &TestCluster, subject: &str, at: (&str, &str)) -> String {
    world.recommend(subject, at).await.decision.unwrap().variant
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_three_days_and_a_restart_alone_a_domain_serves_and_learns() {
    let mut world = loaded("").await;
    lift_eu_over_the_floor(&world).await;
    kill_others(&mut world).await;
    for name in EU {
        world.kill(name).await;
    }
    world.pass(Duration::from_secs(3 * 86_400));
    for name in EU {
        world.revive(name).await;
    }
    world.until_ready().await;

    world.put_person("newcomer", HOMES[0], &taken(0)).await;
    assert_eq!(read_variant(&world, "eu-1", HOMES[0]).await, "profile_std");
    assert_eq!(read_variant(&world, "us-1", ("eu", "US-CA")).await, "editorial");
    let mut traveler = world.caller("eu-1", "EU-DE", "events");
    traveler.location = "US-CA".into();
    let send = |kind: &str| {
        let event =
            v1::Event { id: kind.into(), item: item(1), kind: kind.into(), ..Default::default() };
        let message = v1::RecordEventsRequest { events: vec![event], receipt: None };
        world.services(EU[0]).events.record(request(traveler.clone(), message))
    };
    assert_eq!(send("block").await.unwrap().into_inner().accepted, 1);
    let refusal = send("like").await.unwrap_err();
    assert_eq!(refusal.code(), tonic::Code::Unavailable, "under STRICT it would be lost");

    let with_budget = v1::StartLearningRequest { epsilon: Some(1.0), ..asked(20) };
    assert!(world.try_start_run(with_budget).await.unwrap_err().message().contains("cut off"));
    world.start_learning(20).await;
    let model =
        world.until_served("a model of eu", |status| status.active.is_some()).await.active.unwrap();

    for name in OTHERS {
        world.revive(name).await;
    }
    world.until_ready().await;
    let is_known_abroad = || {
        let view = world.components(OTHERS[1]).control.view();
        let models = view.learning_of(&"eu".parse().unwrap()).models.clone().unwrap_or_default();
        models.active.is_some_and(|it| data_encoding::HEXLOWER.encode(&it.sha256) == model.sha256)
    };
    until("control has the model", is_known_abroad).await;
    for name in EU {
        let control = &world.components(name).control_client.group;
        until("the cut has ended", || control.staleness().is_some()).await;
    }
    world.start_learning(21).await;
    let status = world
        .until_served("the next model", |status| {
            status.before.is_some() || status.waiting.is_some()
        })
        .await;
    assert_eq!(status.domains.len(), 3);
    assert_eq!(status.privacy.unwrap().spent.len(), 2, "both runs are accounted for");
    world.stop().await;
}

fn build_key(name: &str, secret: u8) -> v1::ServerKey {
    let scopes = vec!["recommend".into()];
    v1::ServerKey {
        name: name.into(),
        hash: vec![secret; 32],
        scopes,
        quota: 1,
        ..Default::default()
    }
}

fn list_keys(world: &TestCluster, node: &str) -> Vec<u8> {
    world
        .components(node)
        .control
        .view()
        .ledger
        .server_keys()
        .iter()
        .map(|key| key.hash[0])
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_that_control_refuses_after_a_cut_holds_up_no_later_one() {
    let mut world = TestCluster::start().await;
    kill_others(&mut world).await;
    for key in [build_key("news", 4), build_key("shop", 1), build_key("mail", 2)] {
        world.services(EU[0]).operator.apply_action(Action::AddServerKey(key)).await.unwrap();
    }
    until("the other node has all keys", || list_keys(&world, EU[1]) == [4, 1, 2]).await;

    let change = Some(machine_change::Change::AddServerKey(build_key("shop", 3)));
    let signer = &world.components(EU[0]).control_client.signer;
    let rival = signer.sign_statement(Content::Machine(MachineChange { change }), world.clock()());
    for name in EU {
        world.kill(name).await;
    }
    for name in OTHERS {
        world.revive(name).await;
    }
    // Only a leader can propose for another domain. A statement counts once, however often it is sent.
    let began = Instant::now();
    while list_keys(&world, OTHERS[0]) != [3] {
        assert!(began.elapsed() < Duration::from_secs(120), "control does not take the statement");
        for name in OTHERS {
            let _ = world.components(name).control_client.commit_statement(rival.clone()).await;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }

    for name in EU {
        world.revive(name).await;
    }
    let has_passed = |node| {
        let view = world.components(node).control.view();
        view.shared_ledger.server_keys().len() == 3 && list_keys(&world, node) == [3, 4, 2]
    };
    until("all have the keys that count", || world.alive().all(has_passed)).await;
    world.until_ready().await;
    world.stop().await;
}
