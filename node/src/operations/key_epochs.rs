//! New key epochs. A node wraps under one only when every node of its domain has it: a replica that can't open a
//! command must halt.

use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_base::clock::steady_ticks;
use bailiwick_base::injected_bug;
use bailiwick_net::certificates::{FILE_CHECK_INTERVAL, FileStamps};
use bailiwick_node_users::crypto::{KeyRing as _, SealError};
use bailiwick_proto::peer::Hello;

use crate::machine::LocalMachine;
use crate::service::ClusterService;

/// Returns the newest epoch that all `peers` have, or that one of them uses already. A peer that has not said hello is
/// `None`.
fn choose_epoch(own: &BTreeMap<u32, Vec<u8>>, peers: &[Option<Hello>]) -> Option<u32> {
    let is_safe = |(epoch, check): &(&u32, &Vec<u8>)| {
        let has_key = |hello: &&Hello| hello.epoch_checks.get(epoch) == Some(check);
        let mut holders = peers.iter().flatten().filter(has_key);
        holders.clone().count() == peers.len() || holders.any(|hello| hello.epoch_in_use == **epoch)
    };
    own.iter().rev().find(is_safe).map(|(epoch, _)| *epoch)
}

/// Moves on to each epoch that has become safe. Runs until it is cancelled.
pub(crate) async fn agree_on_epoch(cluster: Arc<ClusterService>) {
    let ring = &cluster.machine.key_ring;
    let mut ticks = steady_ticks(FILE_CHECK_INTERVAL);
    loop {
        ticks.tick().await;
        let view = cluster.control.view();
        let own = cluster.context.identity.node_id();
        // A registry that is behind might lack a node.
        if ring.current_epoch() == ring.newest_epoch()
            || !cluster.order.was_view_confirmed()
            || cluster.context.policy.lease_left().is_zero()
        {
            continue;
        }
        let peers = view.nodes.keys().filter(|node| node.domain == own.domain && **node != own);
        let hellos = if injected_bug!(EpochEarly) {
            Vec::new()
        } else {
            peers
                .map(|peer| cluster.peer_statuses.read_hello(peer, |hello, _| hello.clone()))
                .collect::<Vec<_>>()
        };
        if let Some(epoch) = choose_epoch(&ring.check_values(), &hellos)
            .filter(|epoch| *epoch > ring.current_epoch())
        {
            tracing::info!(epoch, "new data keys are wrapped under a new epoch");
            ring.use_epoch(epoch);
        }
    }
}

/// Takes the keys that appear in the keys directory. Runs until it is cancelled.
pub(crate) async fn follow_key_files(machine: Arc<LocalMachine>) {
    let folder = machine.config.key_folder();
    let mut read = FileStamps::default();
    let mut ticks = steady_ticks(FILE_CHECK_INTERVAL);
    loop {
        ticks.tick().await;
        let stamps = FileStamps::read(&[&folder.dir]);
        if stamps != read {
            let added: Result<(), SealError> = folder.read_epochs().await.and_then(|keys| {
                keys.iter().try_for_each(|(epoch, key)| machine.key_ring.add_epoch(*epoch, key))?;
                machine.keys.read_files(machine.trust.current().domains.keys())
            });
            read = if added.is_ok() { stamps } else { read };
            machine.report(
                "key files",
                added.err().map(|why| format!("changed key files are not used: {why}")),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_epoch_is_used_when_all_have_the_same_key() {
        let checks =
            |keys: &[u8]| (1..).zip(keys).map(|(epoch, key)| (epoch, vec![*key])).collect();
        let peer = |keys: &[u8], epoch_in_use| {
            Some(Hello { epoch_checks: checks(keys), epoch_in_use, ..Hello::default() })
        };
        let choose = |peers: &[Option<Hello>]| choose_epoch(&checks(&[7, 8]), peers);
        assert_eq!(choose(&[peer(&[7, 8], 1), peer(&[7, 8], 1)]), Some(2));
        assert_eq!(choose(&[peer(&[7, 8], 1), peer(&[7], 1)]), Some(1));
        assert_eq!(choose(&[peer(&[7, 8], 1), peer(&[7, 9], 1)]), Some(1));
        assert_eq!(choose(&[peer(&[7, 8], 1), None]), Some(1));
        assert_eq!(choose(&[peer(&[7, 8], 2), None]), Some(2), "a restart does not go back");
    }
}
