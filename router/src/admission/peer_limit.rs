//! Limits that one client can't use up alone: on connections, on bodies that still arrive, and on the bytes of answers
//! that clients have not read yet.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;

use super::client_address::{ClientAddress, ClientAddresses};

/// A limit for all peers together, and a lower one for each address.
pub(crate) struct PeerLimit {
    total_max: usize,
    per_peer_max: usize,
    clients: ClientAddresses,
    usage: Mutex<PeerUsage>,
}

/// The amounts in use.
#[derive(Default)]
struct PeerUsage {
    total: usize,
    peers: HashMap<ClientAddress, usize>,
}

/// A part of a limit that is in use. Dropping it frees that part.
pub(crate) struct PeerPermit {
    limit: Arc<PeerLimit>,
    counted_peer: Option<ClientAddress>,
    amount: usize,
}

impl PeerLimit {
    pub(crate) fn new(
        total_max: usize,
        per_peer_max: usize,
        clients: ClientAddresses,
    ) -> Arc<Self> {
        Arc::new(Self { total_max, per_peer_max, clients, usage: Mutex::default() })
    }

    /// Takes one place, unless a limit is reached. An unknown peer counts in the total only.
    pub(crate) fn try_acquire(self: &Arc<Self>, peer: Option<IpAddr>) -> Option<PeerPermit> {
        let counted_peer = self.clients.identify(peer);
        let mut usage = self.usage.lock();
        (!self.is_used_up(&usage, counted_peer))
            .then(|| self.add_usage(&mut usage, counted_peer, 1))
    }

    /// Takes `amount`, even beyond the limits.
    pub(crate) fn acquire(self: &Arc<Self>, peer: Option<IpAddr>, amount: usize) -> PeerPermit {
        self.add_usage(&mut self.usage.lock(), self.clients.identify(peer), amount)
    }

    /// Returns true if the peer may take no more.
    pub(crate) fn is_reached(&self, peer: Option<IpAddr>) -> bool {
        self.is_used_up(&self.usage.lock(), self.clients.identify(peer))
    }

    fn is_used_up(&self, usage: &PeerUsage, counted_peer: Option<ClientAddress>) -> bool {
        let by_peer = counted_peer.and_then(|peer| usage.peers.get(&peer)).copied();
        usage.total >= self.total_max || by_peer.is_some_and(|used| used >= self.per_peer_max)
    }

    fn add_usage(
        self: &Arc<Self>,
        usage: &mut PeerUsage,
        counted_peer: Option<ClientAddress>,
        amount: usize,
    ) -> PeerPermit {
        usage.total += amount;
        if let Some(peer) = counted_peer {
            *usage.peers.entry(peer).or_default() += amount;
        }
        PeerPermit { limit: Arc::clone(self), counted_peer, amount }
    }
}

impl Drop for PeerPermit {
    fn drop(&mut self) {
        let mut usage = self.limit.usage.lock();
        usage.total = usage.total.saturating_sub(self.amount);
        let Some(peer) = self.counted_peer else { return };
        if let Some(used) = usage.peers.get_mut(&peer) {
            *used = used.saturating_sub(self.amount);
            if *used == 0 {
                usage.peers.remove(&peer);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes as many places as `peers` get, and compares with `expected`.
    fn check(peers: &[&str], expected: usize) {
        let limit = PeerLimit::new(5, 2, ClientAddresses::new(&["10.0.0.0/8".parse().unwrap()]));
        let permits: Vec<_> =
            peers.iter().filter_map(|peer| limit.try_acquire(peer.parse().ok())).collect();
        assert_eq!(permits.len(), expected, "{peers:?}");
        drop(permits);
        let usage = limit.usage.lock();
        assert_eq!((usage.total, usage.peers.len()), (0, 0), "{peers:?}");
    }

    #[test]
    fn one_peer_gets_less_than_all_peers() {
        check(&["192.0.2.1"; 4], 2);
        check(&["192.0.2.1", "192.0.2.1", "::ffff:192.0.2.1", "192.0.2.2"], 3);
        check(&["2001:db8::1", "2001:db8::2", "2001:db8::3", "2001:db8:0:1::1"], 3);
        check(&["10.0.0.1"; 9], 5);
        check(&["unknown"; 9], 5);
    }

    #[test]
    fn an_amount_beyond_the_limit_closes_it_until_it_is_free() {
        let limit = PeerLimit::new(100, 50, ClientAddresses::default());
        let peer = "192.0.2.1".parse().ok();
        let other = "192.0.2.2".parse().ok();
        let permit = limit.acquire(peer, 80);
        assert!(limit.is_reached(peer) && !limit.is_reached(other));
        drop(permit);
        assert!(!limit.is_reached(peer));
    }
}
