//! Serves what other domains have sent: their counts mixed with the own lists, and the best of all models.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bailiwick_core::ids::{DomainId, ItemId};
use bailiwick_core::policy::PrivacyThresholds;
use bailiwick_learning::{DomainLists, ItemNumbering, ReceivedLists};
use bailiwick_node_ranking::models::{ServedLists, ServedModel};
use bailiwick_proto::failure::Failure;

use super::receive::{ReceivedModel, ReceivedRelease};
use crate::learning::FederatedLearning;

/// Mixes the received counts into lists of one numbering.
pub(in crate::learning) struct ListMixer {
    /// The lists of each sender, with the own number of each of their items.
    senders: Vec<(Arc<ServedLists>, Vec<Option<u32>>)>,
    thresholds: PrivacyThresholds,
}

impl ListMixer {
    /// Computes for long.
    pub(in crate::learning) fn mix_lists(&self, own: DomainLists) -> DomainLists {
        if self.senders.is_empty() { own } else { self.mix_copy(&own) }
    }

    fn mix_copy(&self, own: &DomainLists) -> DomainLists {
        let received = self
            .senders
            .iter()
            .map(|(sent, numbers)| ReceivedLists { lists: &sent.lists, numbers });
        own.mix_with(&received.collect::<Vec<_>>(), self.thresholds)
    }
}

/// The models among which the domain has last chosen, by their hashes.
#[derive(Default, PartialEq)]
pub(in crate::learning) struct ModelReview {
    own: Option<Vec<u8>>,
    received: BTreeSet<Vec<u8>>,
}

impl FederatedLearning {
    pub(in crate::learning) fn list_sensitive_items(&self) -> BTreeSet<ItemId> {
        let catalog = self.catalog.view();
        let sensitive = catalog.iter_items().filter(|(_, item)| item.is_sensitive);
        let ids = sensitive.map(|(_, item)| &item.id);
        ids.flat_map(|id| catalog.former_ids().list_for_item(id).iter().chain([id]))
            .cloned()
            .collect()
    }

    /// Returns the mixer of all that this node has received.
    pub(in crate::learning) fn prepare_mixer(&self, numbering: &ItemNumbering) -> ListMixer {
        let received = self.sharing.received.lock().clone();
        self.prepare_mixer_for(numbering, &received)
    }

    fn prepare_mixer_for(
        &self,
        numbering: &ItemNumbering,
        received: &BTreeMap<DomainId, Arc<ReceivedRelease>>,
    ) -> ListMixer {
        let mut mixer = ListMixer { senders: Vec::new(), thresholds: self.domain_floors() };
        let with_counts = received.values().map(|release| &release.lists);
        for sent in with_counts.filter(|sent| !sent.lists.is_empty()) {
            // An item may have become sensitive since the sender built its release.
            let sensitive = self.list_sensitive_items();
            let numbers = sent.numbering.item_ids().iter().map(|item| {
                if sensitive.contains(item) { None } else { numbering.number_of(item) }
            });
            mixer.senders.push((Arc::clone(sent), numbers.collect()));
        }
        mixer
    }

    /// Serves the domain's own lists, mixed with those that this node has received, and the model that they name.
    pub(in crate::learning) async fn serve_lists(
        self: &Arc<Self>,
        own: ServedLists,
    ) -> Result<(), Failure> {
        let _turn = self.sharing.serving_turn.lock().await;
        self.run_blocking(move |learning| {
            learning.choose_model(own.stamp.received_model.clone());
            let received = learning.sharing.received.lock().clone();
            learning.serve_mixed_lists(Arc::new(own), &received)
        })
        .await
    }

    /// Computes for long.
    pub(super) fn serve_mixed_lists(
        &self,
        own: Arc<ServedLists>,
        received: &BTreeMap<DomainId, Arc<ReceivedRelease>>,
    ) -> Result<(), Failure> {
        let mixer = self.prepare_mixer_for(&own.numbering, received);
        if mixer.senders.is_empty() {
            self.catalog.serve_lists(own);
            return Ok(());
        }
        self.catalog.serve_lists(Arc::new(ServedLists {
            lists: self.block_on_background(|| mixer.mix_copy(&own.lists))?,
            numbering: Arc::clone(&own.numbering),
            trends: own.trends.clone(),
            blends: own.blends,
            stamp: own.stamp.clone(),
            unmixed: Some(own),
        }));
        Ok(())
    }

    /// Returns the run of each release that this node has received.
    pub(in crate::learning) fn list_received_runs(&self) -> BTreeMap<String, Vec<u8>> {
        let received = self.sharing.received.lock();
        received
            .iter()
            .map(|(sender, it)| (sender.to_string(), it.lists.stamp.run.clone()))
            .collect()
    }

    fn list_received_models(&self) -> Vec<ReceivedModel> {
        self.sharing.received.lock().values().filter_map(|it| it.model.clone()).collect()
    }

    /// Returns the hash of the received model that is served in place of the own one, or nothing.
    pub(in crate::learning) fn read_chosen_model(&self) -> Vec<u8> {
        self.sharing.chosen_model.lock().clone()
    }

    fn choose_model(&self, sha256: Vec<u8>) {
        *self.sharing.chosen_model.lock() = sha256;
        self.serve_best_model();
    }

    /// Lets rankings use the chosen model if this node has it, and otherwise the domain's own.
    pub(in crate::learning) fn serve_best_model(&self) {
        let _turn = self.sharing.model_turn.lock();
        let chosen = self.read_chosen_model();
        let mut received = self.list_received_models().into_iter().map(|it| it.model);
        let best = received.find(|it| it.sha256() == chosen).or(self.models.served_model());
        let served = self.catalog.view().served_model().map(|it| it.shared());
        if best.as_deref().map(ServedModel::sha256) != served.as_deref().map(ServedModel::sha256) {
            self.catalog.serve_model(best);
        }
    }

    /// Chooses among the own model and the received ones, unless these are still those of the `last` review.
    pub(in crate::learning) async fn review_received_models(
        self: &Arc<Self>,
        last: &mut ModelReview,
    ) -> Result<(), Failure> {
        let own = self.models.served_model();
        let mut candidates = self.list_received_models();
        let review = ModelReview {
            own: own.as_ref().map(|model| model.sha256().to_vec()),
            received: candidates.iter().map(|it| it.model.sha256().to_vec()).collect(),
        };
        if review == *last {
            return Ok(());
        }
        // The domains of one circle send the same model.
        candidates.sort_by(|a, b| a.model.sha256().cmp(b.model.sha256()));
        candidates.dedup_by(|a, b| a.model.sha256() == b.model.sha256());

        let manifest = self.circle_view().lawful_models(self.domain()).active;
        let card = match &manifest {
            Some(manifest) if !candidates.is_empty() => self.load_card(manifest).await,
            _ => None,
        };
        let mut best = own.map(|model| (model, manifest.map_or(0, |it| it.people)));
        let mut chosen = Vec::new();
        for ReceivedModel { model, people, .. } in candidates {
            let is_better = match &best {
                Some((rival, rival_people)) => {
                    let verdict = self.is_better_model(&model, rival, card.clone()).await?;
                    // With too few users for a test, the model of more people is the better guess.
                    verdict.unwrap_or(people > *rival_people)
                }
                None => true,
            };
            if is_better {
                chosen = model.sha256().to_vec();
                best = Some((model, people));
            }
        }
        self.run_blocking(move |learning| {
            learning.choose_model(chosen);
            Ok(())
        })
        .await?;
        *last = review;
        Ok(())
    }
}
