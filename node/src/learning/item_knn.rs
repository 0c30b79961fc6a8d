//! Item neighbors of the home domain: items that its users take together, and items with similar texts. Every node
//! builds them for itself, and they never leave the domain.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::GroupId;
use bailiwick_core::learning::{HomeNeighbors, InteractionMatrix};
use bailiwick_proto::failure::Failure;
use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::FederatedLearning;
use crate::learning::participant::training_data::build_matrix;
use crate::models::ServedModel;

/// Time between two checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Item neighbors are rebuilt at this age. Users who left by then, or who may no longer be trained on, are in none.
const NEIGHBORS_AGE_MAX: Duration = Duration::from_secs(600);

/// Log index of every users group at which the served item neighbors were built.
#[derive(Debug, Default)]
pub struct NeighborListPositions(Mutex<BTreeMap<GroupId, u64>>);

impl NeighborListPositions {
    /// Log index of a group from which its users are in the item neighbors. `None` before the first build.
    #[must_use]
    pub fn get(&self, group: &GroupId) -> Option<u64> {
        self.0.lock().get(group).copied()
    }

    /// Sets the positions before the first build. Until that build is served, it may include the users of this
    /// moment.
    fn init_if_empty(&self, from: &BTreeMap<GroupId, u64>) {
        let mut made = self.0.lock();
        if made.is_empty() {
            made.clone_from(from);
        }
    }

    fn replace(&self, from: BTreeMap<GroupId, u64>) {
        *self.0.lock() = from;
    }
}

/// Background task that keeps the item neighbors up to date, over the items of the served model.
pub async fn maintain_item_neighbors(learning: Arc<FederatedLearning>) {
    let mut ticks = interval(CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut made: Option<(Instant, Vec<u8>)> = None;
    loop {
        ticks.tick().await;
        let Some(model) = learning.models.served_model() else { continue };
        let current = made
            .as_ref()
            .is_some_and(|(at, hash)| at.elapsed() < NEIGHBORS_AGE_MAX && *hash == model.sha256());
        if current || learning.policy.lease_left().is_zero() {
            continue;
        }
        let from = learning.applied_log_indexes();
        learning.neighbor_positions.init_if_empty(&from);
        match learning.build_item_neighbors(&model).await {
            Ok(neighbors) => {
                learning.catalog.serve_item_neighbors(&model, Arc::new(neighbors));
                learning.neighbor_positions.replace(from);
                made = Some((Instant::now(), model.sha256().to_vec()));
            }
            Err(failure) => tracing::warn!(%failure, "the item neighbors could not be built"),
        }
    }
}

impl FederatedLearning {
    /// The log index that this node has applied in every users group.
    fn applied_log_indexes(&self) -> BTreeMap<GroupId, u64> {
        let applied = |rows: &super::UserShardReader| *rows.reader.watch_applied_index().borrow();
        self.shard_readers.iter().map(|rows| (rows.cipher.group().clone(), applied(rows))).collect()
    }

    async fn build_item_neighbors(
        self: &Arc<Self>,
        model: &Arc<ServedModel>,
    ) -> Result<HomeNeighbors, Failure> {
        let model = Arc::clone(model);
        self.run_blocking(move |learning| {
            let users = learning.collect_histories(model.numbering(), None)?.into_iter();
            let users = build_matrix(model.numbering(), users.map(|user| (user.tag, user.items)))?;
            Ok(learning.compute_item_neighbors(&model, users))
        })
        .await
    }

    /// Builds the item neighbors of these users, as they are served beside a model. Computes for long.
    pub(crate) fn compute_item_neighbors(
        &self,
        model: &ServedModel,
        mut users: InteractionMatrix,
    ) -> HomeNeighbors {
        let weights = model.embeddings().score_weights();
        if weights.texts > 0.0 {
            users = users.with_text_neighbors(self.build_text_neighbors(model.numbering()));
        }
        HomeNeighbors::build(&users, weights)
    }
}
