//! Nodes in a cluster: one that sleeps, namesakes, and nodes whose files contradict the cluster.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::GroupId;
use bailiwick_node_cluster::replication::RaftGroup;
use bailiwick_raft::types::TypeConfig;
use bailiwick_testkit::network::LinkFaults;
use futures::FutureExt as _;
use openraft::async_runtime::WatchReceiver as _;
use openraft::{ChangeMembers, RaftMetrics};

use crate::world::{TestCluster, until};

/// The wall clock goes on, while the clock of timers stands still.
/// The runtime has one thread, so no refresh comes between the sleep and the look.
#[tokio::test]
async fn a_node_that_slept_knows_that_its_state_is_old() {
    let world = TestCluster::start().await;
    let node = world.components(TestCluster::of_domain("eu"));
    let group = node.groups.get(&GroupId::Control).unwrap();
    group.read_barrier(Duration::from_secs(10)).await.unwrap();
    let hour = Duration::from_secs(3600);
    world.pass(hour);
    assert!(group.staleness().unwrap() >= hour);

    // A stop that its caller gives up lets no later call panic.
    assert!(group.stop().now_or_never().is_none());
    group.stop().await;
    assert!(group.read_index_locally(hour).await.is_err());
    world.stop().await;
}

fn metrics_of(group: &RaftGroup) -> RaftMetrics<TypeConfig> {
    group.raft().metrics().borrow_watched().clone()
}

/// Returns the three voters of the catalog. The leader comes first.
async fn wait_for_catalog_voters(world: &TestCluster) -> Vec<Arc<RaftGroup>> {
    let replica_at = |name| world.components(name).groups.get(&GroupId::Catalog(0)).unwrap();
    let is_voter = |name: &&'static str| {
        let metrics = metrics_of(&replica_at(name));
        let configs = metrics.committed_membership_config.membership().get_joint_config();
        metrics.vote.committed
            && matches!(&configs[..], [ids] if ids.len() == 3 && ids.contains(&metrics.id))
    };
    until("three nodes vote", || world.alive().filter(is_voter).count() == 3).await;
    let mut voters: Vec<_> = world.alive().filter(is_voter).map(replica_at).collect();
    voters.sort_by_key(|group| !group.is_leader());
    voters
}

/// The leader's entry is still on its way when a follower stands for election. No timeout starts another election.
#[tokio::test]
async fn a_lost_attempt_to_take_the_lead_leaves_no_group_without_leader() {
    let world = TestCluster::start().await;
    let voters = wait_for_catalog_voters(&world).await;
    for group in &voters {
        group.raft().runtime_config().elect(false);
    }
    let leader = &*voters[0];
    let follower = &*voters[1];
    let before = metrics_of(&voters[0]);
    let delay = Duration::from_millis(100);
    world.net.set_faults(LinkFaults {
        delay_min: delay,
        delay_max: delay,
        ..LinkFaults::default()
    });

    let write = leader.raft().change_membership(ChangeMembers::AddNodes([].into()), true);
    let attempt = async {
        until("the entry is sent", || metrics_of(leader).last_log_index > before.last_log_index)
            .await;
        follower.take_lead(before.vote).await;
        let leads_anew = |group: &Arc<RaftGroup>| {
            group.is_leader() && metrics_of(group).current_term > before.current_term
        };
        until("the group has a leader again", || voters.iter().any(leads_anew)).await;
    };
    let _ = tokio::join!(write, attempt);
    world.stop().await;
}

/// One entry would keep the followers from voting for another lease.
#[tokio::test]
async fn a_silent_leader_sends_no_entry_and_is_replaced() {
    let world = TestCluster::start().await;
    let voters = wait_for_catalog_voters(&world).await;
    let (leader, followers) = voters.split_first().unwrap();
    leader.read_barrier(Duration::from_secs(10)).await.unwrap();
    leader.silence.set(true);

    let write = leader.raft().change_membership(ChangeMembers::AddNodes([].into()), true);
    let election = until("a follower leads", || followers.iter().any(|group| group.is_leader()));
    let (written, ()) = tokio::join!(write, election);
    assert!(written.is_err(), "{written:?}");
    world.stop().await;
}

#[tokio::test]
async fn each_domain_may_have_a_node_1() {
    let naming = |name: &str| format!("node-{}", name.rsplit('-').next().unwrap());
    let mut world = TestCluster::with_names(Default::default(), naming).await;
    world.kill("us-east-1").await;
    world.revive("us-east-1").await;
    for name in world.alive() {
        until("the node is ready", || world.services(name).cluster.unready_reasons().is_empty())
            .await;
        let nodes: Vec<_> =
            world.components(name).control.view().nodes.keys().map(ToString::to_string).collect();
        assert_eq!(nodes, ["eu/node-1", "in/node-1", "us/node-1", "eu/node-2"]);
    }
    world.stop().await;
}

#[tokio::test]
async fn a_file_on_a_node_of_us_changes_the_law_of_us_and_no_other() {
    let mut world = TestCluster::start().await;
    let dir = tempfile::tempdir().unwrap();
    let own =
        include_str!("../../../deploy/policies/US.toml").replace("version = 2", "version = 99");
    let lines = own.lines().filter(|line| !line.starts_with("codes"));
    let takeover =
        lines.collect::<Vec<_>>().join("\n").replace("pack = \"US\"", "pack = \"EU-DE\"");
    std::fs::write(dir.path().join("US.toml"), &own).unwrap();
    std::fs::write(dir.path().join("EU-DE.toml"), takeover).unwrap();
    world.kill("us-east-1").await;
    world
        .revive_with("us-east-1", |config| config.policies_dir = Some(dir.path().to_owned()))
        .await;
    until("the node is ready", || world.services("us-east-1").cluster.unready_reasons().is_empty())
        .await;
    let view = world.components("us-east-1").control.view();
    let is_stored = |pack: &str| view.packs.find_pack(&pack.parse().unwrap(), Some(99)).is_some();
    assert_eq!(["US", "EU-DE"].map(is_stored), [true, false]);
    world.stop().await;
}

#[tokio::test]
async fn a_node_with_another_number_of_users_groups_ends() {
    let mut world = TestCluster::start().await;
    for is_wiped in [false, true] {
        world.kill("eu-west-2").await;
        let started = world.revive_with("eu-west-2", |config| {
            config.users_groups = 2;
            config.data_dir.set_extension(if is_wiped { "new" } else { "" });
        });
        let fatal =
            tokio::time::timeout(Duration::from_secs(60), started.await.wait_fatal_error()).await;
        assert!(fatal.unwrap().to_string().contains("users_groups is 2, and the domain has 1"));
    }
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_stops_is_handed_no_group_until_it_has_started_again() {
    let mut world = TestCluster::start().await;
    let stopping = "us-east-1";
    let group = GroupId::Control;
    let hand_to_it = async |world: &TestCluster| {
        let Some(leader) = world.leader("control") else { return };
        let leader = world.components(leader);
        let group = leader.groups.get(&group).unwrap();
        group
            .hand_over(&leader.peer_statuses, |successor| successor.name.as_str() == stopping)
            .await;
    };
    let make_it_leader = async |world: &TestCluster| {
        while world.leader("control") != Some(stopping) {
            hand_to_it(world).await;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let limit = Duration::from_secs(60);
    tokio::time::timeout(limit, make_it_leader(&world)).await.unwrap();

    world.give_up_groups(stopping).await;
    until("another node leads", || world.leader("control").is_some_and(|it| it != stopping)).await;
    hand_to_it(&world).await;
    assert!(world.leader("control").is_some_and(|leader| leader != stopping));

    world.kill(stopping).await;
    world.revive(stopping).await;
    tokio::time::timeout(limit, make_it_leader(&world)).await.unwrap();
    world.stop().await;
}
