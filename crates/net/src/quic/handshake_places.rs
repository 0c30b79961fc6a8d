//! The places for incoming handshakes.
//!
//! A packet with a forged address can begin a handshake that never ends. So once a quarter of the places is taken, a
//! peer must prove its address first. The last quarter is kept for known peers. Strangers with real addresses can't
//! lock them out.

use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::sync::Arc;

use lru::LruCache;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The number of known addresses. The ones that were used longest ago are forgotten first.
const KNOWN_ADDRESSES_MAX: NonZeroUsize = NonZeroUsize::new(1024).unwrap();

/// The answer to a peer that wants to begin a handshake.
#[derive(Debug)]
pub(crate) enum HandshakeAnswer {
    /// The handshake may begin. It has its place for as long as the permit lives.
    Begin(OwnedSemaphorePermit),
    /// The peer must first prove that it has its address.
    ProveAddress,
    /// No place is free for this peer.
    Refuse,
}

pub(crate) struct HandshakePlaces {
    max: usize,
    free: Arc<Semaphore>,
    known: Mutex<LruCache<IpAddr, ()>>,
}

impl HandshakePlaces {
    pub(crate) fn new(max: usize) -> Self {
        let known = Mutex::new(LruCache::new(KNOWN_ADDRESSES_MAX));
        Self { max, free: Arc::new(Semaphore::new(max)), known }
    }

    /// Makes an address known. It belongs to a peer that this process dials, or that has proved its identity.
    pub(crate) fn add_known_address(&self, address: IpAddr) {
        self.known.lock().put(address.to_canonical(), ());
    }

    /// Decides about a peer that wants to begin a handshake.
    pub(crate) fn request(&self, address: IpAddr, is_proven: bool) -> HandshakeAnswer {
        let quarter = self.max / 4;
        let free = self.free.available_permits();
        if !is_proven && self.max.saturating_sub(free) >= quarter {
            return HandshakeAnswer::ProveAddress;
        }
        let is_known = self.known.lock().get(&address.to_canonical()).is_some();
        if free <= quarter && !is_known {
            tracing::warn!("too many handshakes: unknown peers are refused");
            return HandshakeAnswer::Refuse;
        }
        let place = Arc::clone(&self.free).try_acquire_owned();
        place.map_or(HandshakeAnswer::Refuse, HandshakeAnswer::Begin)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn strangers_prove_their_address_and_leave_places_for_known_peers() {
        let places = HandshakePlaces::new(8);
        let [stranger, peer] = [[192, 0, 2, 1], [192, 0, 2, 2]].map(IpAddr::from);
        places.add_known_address(peer);
        let mut taken = Vec::new();
        let mut count = |address, is_proven| {
            let before = taken.len();
            while let HandshakeAnswer::Begin(place) = places.request(address, is_proven) {
                taken.push(place);
            }
            taken.len() - before
        };
        assert_eq!(count(stranger, false), 2, "without a proof");
        assert_eq!(count(peer, false), 0, "its address may be forged");
        assert_eq!(count(stranger, true), 4);
        assert_eq!(count(peer, true), 2);
        drop(taken);
        assert_matches!(places.request(stranger, false), HandshakeAnswer::Begin(_));
    }
}
