//! Takes the releases of other domains, checks them, and deletes them when this node may no longer hold them.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::clock::steady_ticks;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::DomainId;
use bailiwick_net::{AnySender, FrameReceiver, VerifiedPeer};
use bailiwick_node_ranking::models::{ModelFile, ServedLists, ServedModel};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{ListsStamp, ReceivedState, ReleaseOffer, ReleaseWish};
use bailiwick_proto::store::StoredCircleTerms;
use prost::Message as _;
use tokio::time::timeout;

use super::{CHUNK_TIMEOUT, CLOCK_SKEW_MS_MAX, RELEASE_LIFE_MS};
use crate::learning::FederatedLearning;
use crate::learning::lists::decode_lists;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The lists and the model may each have this many bytes, and [`ITEM_BYTES_MAX`] more for each item of the catalog.
const BASE_BYTES_MAX: u64 = 16 << 20;
/// An item with full lists takes about 7 KiB, and one with the longest vectors of a model about 9 KiB.
const ITEM_BYTES_MAX: u64 = 12 << 10;
const OFFER_BYTES_MAX: usize = 64 << 10;
/// No value of a trained vector is larger.
const VECTOR_VALUE_MAX: f32 = 1e6;

/// The lists and the model of another domain.
#[derive(Clone)]
pub(super) struct ReceivedRelease {
    pub(super) lists: Arc<ServedLists>,
    pub(super) model: Option<ReceivedModel>,
}

#[derive(Clone)]
pub(super) struct ReceivedModel {
    pub(super) model: Arc<ServedModel>,
    terms: Option<StoredCircleTerms>,
    /// The number of users whose data trained it.
    pub(super) people: u64,
}

pub(super) async fn delete_expired_releases(learning: &Arc<FederatedLearning>) {
    let mut ticks = steady_ticks(CHECK_INTERVAL);
    loop {
        ticks.tick().await;
        let received = learning.sharing.received.lock().clone();
        for (sender, release) in received {
            if learning.may_keep_release(&sender, &release) {
                continue;
            }
            if let Err(failure) = learning.store_release(&sender, None).await {
                tracing::error!(%sender, %failure, "received counts were not deleted");
            }
        }
    }
}

fn refuse_release(why: &str) -> Failure {
    Failure::new(ErrorKind::Refused, why)
}

/// Reads the next `length` bytes of a stream.
async fn receive_bytes(rx: &mut FrameReceiver, length: u64) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    while (bytes.len() as u64) < length {
        let chunk = timeout(CHUNK_TIMEOUT, rx.recv()).await.map_err(Failure::unavailable)?;
        let chunk = chunk.map_err(Failure::unavailable)?.filter(|chunk| !chunk.is_empty());
        bytes.extend_from_slice(&chunk.ok_or_else(|| Failure::unavailable("it ends early"))?);
    }
    Ok(bytes)
}

fn read_lists(bytes: &[u8], stamp: &ListsStamp) -> Result<ServedLists, Failure> {
    let lists = decode_lists(bytes).ok();
    let lists = lists.filter(|it| it.stamp == *stamp && it.lists.has_sound_weights());
    lists.ok_or_else(|| Failure::invalid("its counts are malformed"))
}

fn read_model(bytes: &[u8], offer: &ReleaseOffer) -> Result<ReceivedModel, Failure> {
    let malformed = || Failure::invalid("its model is malformed");
    let is_sound = |file: &ModelFile| {
        let vectors = [file.model.target_vectors(), file.model.history_vectors()];
        file.model.dimensions() > 0
            && vectors.iter().flat_map(|it| it.values()).all(|it| it.abs() <= VECTOR_VALUE_MAX)
            && sha256_of(bytes) == *offer.model_sha256
    };
    let file = ModelFile::decode(bytes).ok().filter(is_sound).ok_or_else(malformed)?;
    let terms = file.origin.terms.clone();
    let model =
        ServedModel::from_file(offer.model_sha256.clone(), file).map_err(|_| malformed())?;
    Ok(ReceivedModel { model: Arc::new(model), terms, people: offer.model_people })
}

impl FederatedLearning {
    /// Answers the offer of another domain's node.
    pub async fn receive_release(
        self: &Arc<Self>,
        from: &VerifiedPeer,
        mut tx: AnySender,
        mut rx: FrameReceiver,
    ) {
        let offer = timeout(CHUNK_TIMEOUT, rx.recv()).await.ok().and_then(Result::ok).flatten();
        let offer = offer.filter(|bytes| bytes.len() <= OFFER_BYTES_MAX);
        let Some(offer) = offer.and_then(|bytes| ReleaseOffer::decode(bytes).ok()) else { return };
        let sender = from.domain();
        let built_ms = offer.stamp.as_ref().map_or(0, |stamp| stamp.built_ms);
        match self.take_offer(sender, offer, &mut tx, &mut rx).await {
            Ok(()) => {
                self.sharing.problems.lock().remove(sender);
                tx.finish();
            }
            Err(failure) => {
                if matches!(failure.kind, ErrorKind::Refused | ErrorKind::Invalid) {
                    let problem = (built_ms, failure.clone());
                    if self.sharing.problems.lock().insert(sender.clone(), problem).is_none() {
                        tracing::warn!(%sender, %failure, "the release of another domain is refused");
                    }
                }
                let _ = tx.fail(&failure).await;
            }
        }
    }

    async fn take_offer(
        self: &Arc<Self>,
        sender: &DomainId,
        offer: ReleaseOffer,
        tx: &mut AnySender,
        rx: &mut FrameReceiver,
    ) -> Result<(), Failure> {
        let stamp = offer.stamp.clone().unwrap_or_default();
        self.check_offer(sender, &offer, &stamp)?;
        let held = self.sharing.received.lock().get(sender).cloned();
        if held.as_ref().is_some_and(|held| held.lists.stamp.built_ms > stamp.built_ms) {
            return Err(Failure::unavailable("this node has a newer release"));
        }
        let lists = held.as_ref().map(|it| Arc::clone(&it.lists)).filter(|it| it.stamp == stamp);
        let held_model = held.and_then(|held| held.model.clone());
        let held_hash = held_model.as_ref().map_or(&[][..], |it| it.model.sha256());
        let has_same_model = held_hash == offer.model_sha256;
        let wish = ReleaseWish {
            wants_lists: lists.is_none(),
            wants_model: !has_same_model && !offer.model_sha256.is_empty(),
        };
        tx.send(&wish).await.map_err(Failure::unavailable)?;
        if !wish.wants_lists && has_same_model {
            return Ok(());
        }

        let lists = match lists {
            Some(lists) => lists,
            None => {
                let bytes = receive_bytes(rx, offer.lists_length).await?;
                Arc::new(self.run_in_background(move || read_lists(&bytes, &stamp)).await?)
            }
        };
        let model = if wish.wants_model {
            let bytes = receive_bytes(rx, offer.model_length).await?;
            Some(self.run_in_background(move || read_model(&bytes, &offer)).await?)
        } else {
            held_model.filter(|_| has_same_model)
        };
        self.store_release(sender, Some(ReceivedRelease { lists, model })).await
    }

    fn check_offer(
        &self,
        sender: &DomainId,
        offer: &ReleaseOffer,
        stamp: &ListsStamp,
    ) -> Result<(), Failure> {
        if !self.can_flow(sender, self.domain()) {
            // The sender may have a statement that this node has yet to get.
            return Err(Failure::unavailable("this node takes nothing from the caller's domain"));
        }
        let now = (self.clock)().0;
        if !(now - RELEASE_LIFE_MS..=now + CLOCK_SKEW_MS_MAX).contains(&stamp.built_ms) {
            return Err(refuse_release("its time is wrong; compare the clocks of both domains"));
        }
        let bytes_max = BASE_BYTES_MAX + ITEM_BYTES_MAX * self.catalog.view().len() as u64;
        if offer.lists_length.max(offer.model_length) > bytes_max {
            return Err(refuse_release("it is too large for this catalog"));
        }
        // Clocks and catalogs catch up, but malformed bytes would be the same in each transfer.
        match self.sharing.problems.lock().get(sender) {
            Some((built_ms, why))
                if *built_ms == stamp.built_ms && why.kind == ErrorKind::Invalid =>
            {
                Err(why.clone())
            }
            _ => Ok(()),
        }
    }

    /// Replaces a sender's release, or without a new one looks at the present one. Then deletes the parts that this node may
    /// not keep, and serves the rest.
    async fn store_release(
        self: &Arc<Self>,
        sender: &DomainId,
        new: Option<ReceivedRelease>,
    ) -> Result<(), Failure> {
        let _turn = self.sharing.serving_turn.lock().await;
        let mut received = self.sharing.received.lock().clone();
        let held = received.remove(sender).map(Arc::unwrap_or_clone);
        let newest = held.into_iter().chain(new).max_by_key(|it| it.lists.stamp.built_ms);
        if let Some(mut release) = newest.filter(|it| self.may_keep_counts(sender, it)) {
            release.model.take_if(|model| !self.may_keep_model(sender, model));
            received.insert(sender.clone(), Arc::new(release));
        }
        self.run_blocking(move |learning| {
            let own = learning.catalog.view().served_lists().map(|it| it.shared().into_own());
            if let Some(own) = own {
                learning.serve_mixed_lists(own, &received)?;
            }
            // An erasure at the sender is done when this changes, so the lists come first.
            *learning.sharing.received.lock() = received;
            learning.serve_best_model();
            Ok(())
        })
        .await
    }

    fn may_keep_release(&self, sender: &DomainId, release: &ReceivedRelease) -> bool {
        self.may_keep_counts(sender, release)
            && release.model.iter().all(|model| self.may_keep_model(sender, model))
    }

    fn may_keep_counts(&self, sender: &DomainId, release: &ReceivedRelease) -> bool {
        self.can_flow(sender, self.domain())
            && release.lists.stamp.built_ms >= (self.clock)().0 - RELEASE_LIFE_MS
    }

    fn may_keep_model(&self, sender: &DomainId, model: &ReceivedModel) -> bool {
        self.can_model_flow(model.terms.as_ref(), sender, self.domain())
    }

    /// Returns whether this node has anything that a domain has sent.
    pub fn has_release_of(&self, sender: &DomainId) -> bool {
        self.sharing.received.lock().contains_key(sender)
    }

    /// Tells a caller what this node has of each domain that sends to it.
    pub(in crate::learning) fn report_received(
        &self,
        own: &ListsStamp,
        caller: &DomainId,
    ) -> Vec<ReceivedState> {
        let view = self.control.view();
        let received = self.sharing.received.lock().clone();
        let chosen_model = self.sharing.chosen_model.lock().clone();
        let open = view.domains.keys().filter(|it| self.can_flow(it, self.domain()));
        let senders = open.filter(|it| !received.contains_key(it)).chain(received.keys());
        let describe = |sender: &DomainId| {
            let release = received.get(sender);
            let mut stamp = release.map(|it| it.lists.stamp.clone());
            // The log indexes tell how much the sender's users write.
            if let Some(stamp) = stamp.as_mut().filter(|_| caller != sender) {
                stamp.positions.clear();
            }
            let served_run = own.received_runs.get(sender.as_str());
            let model = release.and_then(|it| it.model.as_ref());
            let mut nodes = view.nodes.keys().filter(|node| node.domain == *sender);
            ReceivedState {
                sender: sender.to_string(),
                is_served: stamp.as_ref().is_some_and(|it| Some(&it.run) == served_run),
                stamp,
                serves_model: model.is_some_and(|it| it.model.sha256() == chosen_model),
                is_connected: nodes.any(|node| self.mesh.is_connected(node)),
                problem: self
                    .sharing
                    .problems
                    .lock()
                    .get(sender)
                    .map(|(_, why)| why.message.clone()),
            }
        };
        senders.map(describe).collect()
    }
}
