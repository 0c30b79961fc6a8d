//! Offers a domain's release to each node of its receivers, and sends the parts that a node lacks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::clock::steady_ticks;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, NodeId};
use bailiwick_net::{AnySender, RpcMethod, RpcTarget};
use bailiwick_proto::export::ReleasePart;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{ReleaseOffer, ReleaseWish};
use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use prost::Message as _;
use tokio::time::{Instant, timeout};

use super::CHUNK_TIMEOUT;
use super::outgoing::{OutgoingModel, OutgoingRelease};
use crate::blob_transfer::open_bulk_stream;
use crate::learning::FederatedLearning;
use crate::learning::circles::terms_from_proto;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The same release is offered again after this time, since a node that has restarted has lost it.
const OFFER_INTERVAL: Duration = Duration::from_secs(5);
const CHUNK_BYTES: usize = 64 << 10;
/// The time that a node has to decode and serve a release.
const SERVING_TIMEOUT: Duration = Duration::from_secs(600);

/// The offers to one node.
#[derive(Default)]
struct NodeOffers {
    is_under_way: bool,
    /// The time of the release whose offer ended last, and the time of that end.
    last: Option<(i64, Instant)>,
}

impl NodeOffers {
    /// Returns the time at which an offer of this release last ended.
    fn find_end(&self, release: &OutgoingRelease) -> Option<Instant> {
        self.last.filter(|(built_ms, _)| *built_ms == release.stamp.built_ms).map(|(_, at)| at)
    }
}

/// Each node has a transfer of its own, so a slow one delays no other.
pub(super) async fn offer_releases(learning: &FederatedLearning) {
    let mut offers = BTreeMap::<NodeId, NodeOffers>::new();
    let mut transfers = FuturesUnordered::new();
    // It stays in use until its successor has gone round, so `cluster compact` returns only when the receivers have that.
    let mut last_delivered = None;
    let mut ticks = steady_ticks(CHECK_INTERVAL);
    loop {
        tokio::select! {
            biased;
            Some((node, built_ms)) = transfers.next() => {
                let last = Some((built_ms, Instant::now()));
                offers.insert(node, NodeOffers { is_under_way: false, last });
                continue;
            }
            _ = ticks.tick() => {}
        }
        let Some(release) = learning.sharing.outgoing.lock().clone() else {
            last_delivered.take();
            continue;
        };
        let receivers = learning.list_receivers();
        let view = learning.control.view();
        let nodes = view.nodes.keys().filter(|node| receivers.contains(&node.domain));
        let mut has_gone_round = true;
        for node in nodes.filter(|node| learning.mesh.is_connected(node)) {
            let own = offers.entry(node.clone()).or_default();
            let ended_at = own.find_end(&release);
            has_gone_round &= ended_at.is_some();
            if own.is_under_way || ended_at.is_some_and(|at| at.elapsed() < OFFER_INTERVAL) {
                continue;
            }
            own.is_under_way = true;
            let node = node.clone();
            let release = Arc::clone(&release);
            transfers.push(async move {
                if let Err(failure) = learning.send_release(&node, &release).await {
                    tracing::debug!(%node, %failure, "the shared counts were not sent");
                }
                (node, release.stamp.built_ms)
            });
        }
        if has_gone_round {
            last_delivered.replace(release);
        }
    }
}

impl FederatedLearning {
    async fn send_release(&self, node: &NodeId, release: &OutgoingRelease) -> Result<(), Failure> {
        let to = &node.domain;
        let model = release.model.as_ref().filter(|model| self.can_send_model(model, to));
        let offer = ReleaseOffer {
            stamp: Some(release.stamp.clone()),
            lists_length: release.lists.len() as u64,
            model_sha256: model.map(|it| it.sha256.clone()).unwrap_or_default(),
            model_length: model.map_or(0, |it| it.file.len() as u64),
            model_people: model.map_or(0, |it| it.manifest.people),
        };
        let link = self.mesh.get_or_dial(node).await.map_err(Failure::unavailable)?;
        let target = RpcTarget::without_group(RpcMethod::SharedRelease);
        let (mut tx, mut rx) = open_bulk_stream(&link, target).await?;
        self.send_part(&mut tx, to, offer.encode_to_vec().into()).await?;
        let wish = timeout(CHUNK_TIMEOUT, rx.recv()).await.map_err(Failure::unavailable)?;
        let wish = wish.map_err(Failure::unavailable)?.unwrap_or_default();
        let wish = ReleaseWish::decode(wish).map_err(Failure::unavailable)?;

        if wish.wants_lists {
            for chunk in release.lists.chunks(CHUNK_BYTES) {
                self.send_part(&mut tx, to, release.lists.slice_ref(chunk)).await?;
            }
        }
        if let Some(model) = model.filter(|_| wish.wants_model) {
            for chunk in model.file.chunks(CHUNK_BYTES) {
                if !self.can_send_model(model, to) {
                    return Err(refuse_transfer(to));
                }
                self.send_part(&mut tx, to, model.file.slice_ref(chunk)).await?;
            }
        }
        tx.finish();
        // Until the receiver reports its copy, an erasure must find the release here.
        let end = timeout(SERVING_TIMEOUT, rx.recv()).await.map_err(Failure::unavailable)?;
        end.map(drop).map_err(Failure::unavailable)
    }

    /// The sender must know the current law and choice of each domain whose people have trained the model.
    fn can_send_model(&self, model: &OutgoingModel, to: &DomainId) -> bool {
        let terms = model.manifest.terms.as_ref();
        let circle = terms_from_proto(terms).circle;
        circle.domains().iter().all(|domain| !self.order.leases.left_of(domain).is_zero())
            && self.can_model_flow(terms, self.domain(), to)
    }

    async fn send_part(
        &self,
        tx: &mut AnySender,
        to: &DomainId,
        bytes: Bytes,
    ) -> Result<(), Failure> {
        self.require_lease()?;
        let part = ReleasePart::new(bytes, &self.find_sharing_reach(self.domain()), to);
        let part = part.filter(|_| self.can_flow(self.domain(), to));
        let part = part.ok_or_else(|| refuse_transfer(to))?;
        let sent = timeout(CHUNK_TIMEOUT, tx.send(&part)).await.map_err(Failure::unavailable)?;
        sent.map_err(Failure::unavailable)
    }
}

fn refuse_transfer(to: &DomainId) -> Failure {
    Failure::new(ErrorKind::Refused, format!("this release may no longer go to {to}"))
}
