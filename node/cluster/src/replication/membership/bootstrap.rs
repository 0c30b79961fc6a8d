//! The first members of each group.
//!
//! A node that no group knows yet registers through any peer. The leaders let it in as a learner. It becomes a voter
//! if placement wants that and it has caught up.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::NodeId;
use bailiwick_core::placement::{self, NodeLocation};
use bailiwick_proto::peer::Hello;
use bailiwick_raft::types::{GroupMember, LogVersion};
use futures::future::join_all;
use tokio::time::sleep;

use super::version_to_rule;
use crate::replication::hello::GATHER_INTERVAL;
use crate::replication::{PeerStatuses, RaftGroup, SeedList};

/// The peers of a wiped node dial its address again within this time: one dial, and the longest pause after it.
const LISTENING_TIME: Duration = Duration::from_secs(6);

/// Founds the groups that are this node's to found.
///
/// With a `permit`, only that file lets the node found, and only once. Without one, the seeds decide.
pub async fn found_groups(
    groups: Vec<Arc<RaftGroup>>,
    own: GroupMember,
    permit: Option<PathBuf>,
    seeds: Arc<SeedList>,
    statuses: Arc<PeerStatuses>,
) {
    let Some(permit) = permit else {
        let plan = |group: &RaftGroup| initial_members(group, &own, &seeds, &statuses);
        join_all(groups.iter().map(|group| bootstrap_group(group, plan)).collect::<Vec<_>>()).await;
        return;
    };
    if !permit.exists() {
        return;
    }
    sleep(LISTENING_TIME).await;
    let plan = |group: &RaftGroup| match (is_founded(group, &statuses), group.id().pinned_to()) {
        (true, _) => BootstrapRole::Joiner,
        // The seeds of a domain's first node are the running cluster.
        (false, None) if !seeds.is_empty() => BootstrapRole::Joiner,
        (false, _) if !seeds.is_empty() && statuses.latest_hellos().is_empty() => {
            BootstrapRole::Undecided
        }
        (false, _) => BootstrapRole::Founder([(*group.raft().node_id(), own.clone())].into()),
    };
    join_all(groups.iter().map(|group| bootstrap_group(group, plan)).collect::<Vec<_>>()).await;
    if let Err(error) = std::fs::remove_file(&permit) {
        tracing::error!(%error, file = %permit.display(), "delete the founding permit by hand");
    }
}

fn is_founded(group: &RaftGroup, statuses: &PeerStatuses) -> bool {
    let id = group.id().to_string();
    statuses.latest_hellos().values().any(|(_, hello, _)| hello.groups.contains(&id))
}

/// Returns whether the peers have registered a node of the group's domain that has not said hello. It may have joined
/// after this node's seeds were written, and hold the group.
fn awaits_holder(group: &RaftGroup, own: &NodeId, statuses: &PeerStatuses) -> bool {
    let hellos = statuses.latest_hellos();
    let registered = hellos.values().flat_map(|(_, hello, _)| hello.peer_addresses.keys());
    registered.flat_map(|node| node.parse::<NodeId>()).any(|node| {
        group.id().pinned_to() == Some(&node.domain) && node != *own && !hellos.contains_key(&node)
    })
}

async fn bootstrap_group(group: &RaftGroup, plan: impl Fn(&RaftGroup) -> BootstrapRole) {
    loop {
        if group.raft().is_initialized().await.unwrap_or(false) {
            return;
        }
        match plan(group) {
            BootstrapRole::Founder(members) => match group.raft().initialize(members).await {
                Ok(()) => tracing::info!(group = %group.id(), "initialized the group"),
                Err(error) => tracing::warn!(group = %group.id(), %error, "could not initialize"),
            },
            BootstrapRole::Undecided => {}
            BootstrapRole::Joiner => return,
        }
        sleep(GATHER_INTERVAL).await;
    }
}

enum BootstrapRole {
    /// This node initializes the group with these voters.
    Founder(BTreeMap<u64, GroupMember>),
    /// Some seeds, or other nodes of the domain, have not answered yet.
    Undecided,
    /// Another node initializes the group, or has done so.
    Joiner,
}

/// The first by name of the voters that placement wants founds a group, once every seed has answered and none has it.
/// A wiped node finds peers that have the group, so it founds no second one.
fn initial_members(
    group: &RaftGroup,
    own: &GroupMember,
    seeds: &SeedList,
    statuses: &PeerStatuses,
) -> BootstrapRole {
    let have_seeds_answered = seeds.have_all_answered();
    let hellos = statuses.latest_hellos();
    if is_founded(group, statuses) {
        return BootstrapRole::Joiner;
    }
    if !have_seeds_answered || awaits_holder(group, &own.node_id(), statuses) {
        return BootstrapRole::Undecided;
    }
    let peers = hellos.values().map(|(site, hello, _)| {
        (GroupMember::new(site.clone(), log_version_of(hello)), hello.raft_id)
    });
    let everyone: BTreeMap<NodeId, (GroupMember, u64)> = peers
        .chain([(own.clone(), *group.raft().node_id())])
        .map(|(member, id)| (member.node_id(), (member, id)))
        .collect();
    let sites: Vec<NodeLocation> =
        everyone.values().map(|(member, _)| member.clone().into()).collect();
    let versions = everyone.values().map(|(member, _)| member.log_version);
    let rule = version_to_rule(versions.fold(own.log_version, LogVersion::min));
    let voters = placement::choose_members(group.id(), &sites, rule).voters;
    if voters.first() != Some(&own.node_id()) {
        return BootstrapRole::Joiner;
    }
    let found = voters.iter().filter_map(|name| everyone.get(name));
    BootstrapRole::Founder(found.map(|(member, id)| (*id, member.clone())).collect())
}

/// Returns the newest log version that a peer applies.
pub(crate) fn log_version_of(hello: &Hello) -> LogVersion {
    LogVersion::from_number(hello.cluster_version)
}
