//! Shares a domain's counts and its model with each domain that all its packs reach, so that a new region starts with
//! good recommendations.
//!
//! ```text
//! the sender's leading node                         each node of a receiver
//! histories, shareable counts ─> OutgoingRelease ──> ReceivedRelease ─┬─ mixed with the own lists ──> served
//! active model ────────────────┘  offer, then chunks  (memory only)    └─ review on the own users ──> served, if better
//! ```
//! INVARIANT: an outgoing release is built from the domain's own rows and its own model, so nothing is passed on.
//! INVARIANT: the sender asks [`FederatedLearning::judge_flow`] before each chunk, and a receiver asks it each second.

mod flows;
mod outgoing;
mod receive;
mod send;
mod serve;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bailiwick_core::ids::DomainId;
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::failure::Failure;
use parking_lot::Mutex;

use self::outgoing::OutgoingRelease;
use self::receive::ReceivedRelease;
pub(in crate::learning) use self::serve::{ListMixer, ModelReview};
use super::FederatedLearning;

/// A receiver deletes a release at this age, even if it hears nothing from the sender.
const RELEASE_LIFE_MS: i64 = 7 * DAY_MS;
/// The most by which the clocks of two domains may differ.
const CLOCK_SKEW_MS_MAX: i64 = 10 * 60 * 1000;
/// The time after which a transfer that makes no progress is given up.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(60);

/// What a node has sent to other domains, and what it has received from them.
#[derive(Default)]
pub struct SharingState {
    /// The release that this node offers, while it leads its domain.
    outgoing: Mutex<Option<Arc<OutgoingRelease>>>,
    /// The same, and the earlier ones that a transfer is still sending.
    in_use: Mutex<Vec<Weak<OutgoingRelease>>>,
    received: Mutex<BTreeMap<DomainId, Arc<ReceivedRelease>>>,
    /// The time of each sender's latest release that was refused, with the reason.
    problems: Mutex<BTreeMap<DomainId, (i64, Failure)>>,
    /// The hash of the received model that has won the domain's review.
    chosen_model: Mutex<Vec<u8>>,
    /// Held while lists are mixed and served, so that an older mix can't replace a newer one.
    serving_turn: tokio::sync::Mutex<()>,
    /// Held while a model is chosen and served, for the same reason.
    model_turn: Mutex<()>,
}

/// Background task that offers this domain's release to its receivers, and deletes what this node may no longer hold.
pub async fn share_learning(learning: Arc<FederatedLearning>) {
    tokio::join!(send::offer_releases(&learning), receive::delete_expired_releases(&learning));
}
