//! The figures of a model in one domain. They rest on few users, so only the domain's own nodes get them.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::hash::sha256_of;
use bailiwick_learning::GroupComparison;
use bailiwick_net::{AnySender, FrameReceiver, RpcMethod, VerifiedPeer};
use bailiwick_node_ranking::blobs::BlobId;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{ModelManifest, StoredGroupFigures, StoredModelCard};
use prost::Message as _;
use tokio::time::timeout;

use super::evaluation::ModelComparison;
use crate::learning::learner::{FORMAT, FederatedLearning, draw_random_id};

/// A status waits this long for a card from another node.
const FETCH_TIMEOUT: Duration = Duration::from_secs(2);

fn group_to_proto(group: GroupComparison) -> StoredGroupFigures {
    StoredGroupFigures {
        group: group.group,
        people: group.users as u64,
        ndcg: group.new.ndcg,
        recall: group.new.recall,
        served_ndcg: group.old.map(|old| old.ndcg),
        served_recall: group.old.map(|old| old.recall),
        clear_loss: group.clear_loss,
    }
}

impl FederatedLearning {
    /// Sends a card to a peer of this domain.
    pub async fn send_card(&self, to: &VerifiedPeer, tx: AnySender, rx: FrameReceiver) {
        let is_domestic = to.domain() == self.domain();
        self.blob_transfer.serve_blob(self.models.card_store(), move |_| is_domestic, tx, rx).await;
    }

    pub(super) async fn write_card(
        self: &Arc<Self>,
        model: &ModelManifest,
        served: Option<&ModelManifest>,
        ModelComparison { groups, sampled_percent, probe_shares }: ModelComparison,
    ) -> Result<BlobId, Failure> {
        let salt = draw_random_id()?.to_vec();
        let compared_with = served.map(|served| served.sha256.clone()).unwrap_or_default();
        let model = model.clone();
        let groups = groups.into_iter().map(group_to_proto).collect();
        self.run_blocking(move |learning| {
            let blend = learning.models.read_origin(&model.sha256).and_then(|origin| origin.blend);
            let bytes = StoredModelCard {
                format: FORMAT,
                blend,
                groups,
                compared_with,
                salt,
                sampled_percent,
                probe_shares: probe_shares.0,
            }
            .encode_to_vec();
            let card = BlobId { sha256: sha256_of(&bytes), length: bytes.len() as u64 };
            learning.models.expect_file(&model.run, &card.sha256);
            let mut writer =
                learning.models.card_store().open_writer(card).map_err(Failure::broken)?;
            writer
                .write(&bytes)
                .and_then(|()| writer.finish())
                .map(|()| card)
                .map_err(Failure::broken)
        })
        .await
    }

    /// Reads a model's card, from another node if needed. `None` if no reachable node has it.
    pub(crate) async fn load_card(
        self: &Arc<Self>,
        model: &ModelManifest,
    ) -> Option<StoredModelCard> {
        let card = BlobId::from_parts(&model.card_sha256, model.card_length)?;
        let read = move |learning: &Self| {
            let path =
                learning.models.card_store().find_verified(&card).map_err(Failure::broken)?;
            Ok(path.and_then(|path| {
                StoredModelCard::decode(std::fs::read(path).ok()?.as_slice()).ok()
            }))
        };
        if let Ok(Some(found)) = self.run_blocking(read).await {
            return Some(found);
        }
        let fetch = self.blob_transfer.fetch_blob(
            RpcMethod::ModelCard,
            card,
            self.models.card_store(),
            None,
        );
        timeout(FETCH_TIMEOUT + self.order.client.group.travel_time(), fetch).await.ok()?.ok()?;
        self.run_blocking(read).await.ok()?
    }
}
