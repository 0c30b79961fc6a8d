//! The switches that cut a region off. The shop sets them, and the running cluster follows.
//!
//! A cut stops all nodes of a domain. Its router keeps running, since it serves the shop, and since an edge without
//! nodes shows where a request may go instead. The switches are not stored, so `dev` always starts with every region.

use std::collections::BTreeSet;

use tokio::sync::watch;

#[derive(Default)]
struct SwitchStates {
    /// The domains whose switch says "cut off".
    wanted: BTreeSet<String>,
    /// The domains whose nodes are stopped.
    stopped: BTreeSet<String>,
}

/// A domain whose nodes don't yet follow its switch.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct PendingSwitch {
    pub(super) domain: String,
    pub(super) is_cut: bool,
}

/// The switches of all domains. Clones share them.
#[derive(Clone, Default)]
pub(in crate::dev) struct RegionSwitches(watch::Sender<SwitchStates>);

fn set_member(domains: &mut BTreeSet<String>, domain: &str, is_member: bool) {
    if is_member {
        domains.insert(domain.to_owned());
    } else {
        domains.remove(domain);
    }
}

impl RegionSwitches {
    /// Returns the domains that are cut off, or whose nodes are still stopping or starting.
    pub(in crate::dev) fn list_cut_domains(&self) -> BTreeSet<String> {
        let states = self.0.borrow();
        &states.wanted | &states.stopped
    }

    /// Sets a switch, and waits until the nodes have followed. They also follow if the caller stops waiting.
    pub(in crate::dev) async fn set_cut(&self, domain: &str, is_cut: bool) {
        self.0.send_modify(|states| set_member(&mut states.wanted, domain, is_cut));
        let mut changes = self.0.subscribe();
        // The channel can't close, since `self` is a sender.
        let _ = changes.wait_for(|states| states.wanted == states.stopped).await;
    }

    /// Waits until a switch differs from the state of its nodes.
    pub(super) async fn wait_for_change(&self) -> PendingSwitch {
        let mut changes = self.0.subscribe();
        loop {
            if let Some(pending) = changes.borrow_and_update().find_pending() {
                return pending;
            }
            let _ = changes.changed().await;
        }
    }

    /// Records that the nodes have followed a switch.
    pub(super) fn confirm_change(&self, change: &PendingSwitch) {
        self.0.send_modify(|states| set_member(&mut states.stopped, &change.domain, change.is_cut));
    }
}

impl SwitchStates {
    fn find_pending(&self) -> Option<PendingSwitch> {
        let domain = self.wanted.symmetric_difference(&self.stopped).next()?;
        Some(PendingSwitch { domain: domain.clone(), is_cut: self.wanted.contains(domain) })
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_switch_that_is_set_twice_stops_the_nodes_once() {
        let switches = RegionSwitches::default();
        for _ in 0..2 {
            assert!(switches.set_cut("eu", true).now_or_never().is_none());
        }
        let change = switches.wait_for_change().now_or_never().unwrap();
        assert_eq!(change, PendingSwitch { domain: "eu".into(), is_cut: true });

        switches.confirm_change(&change);
        assert!(switches.set_cut("eu", true).now_or_never().is_some());
        assert!(switches.wait_for_change().now_or_never().is_none());
    }

    #[test]
    fn a_region_that_is_wanted_back_while_it_stops_starts_again() {
        let switches = RegionSwitches::default();
        switches.set_cut("eu", true).now_or_never();
        let stopping = switches.wait_for_change().now_or_never().unwrap();
        switches.set_cut("eu", false).now_or_never();
        switches.confirm_change(&stopping);

        assert!(switches.list_cut_domains().contains("eu"));
        assert!(!switches.wait_for_change().now_or_never().unwrap().is_cut);
    }
}
