//! Builds the release that a domain sends to its receivers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::{DomainId, ItemId};
use bailiwick_core::policy::PrivacyThresholds;
use bailiwick_node_ranking::models::ModelFile;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::ListsStamp;
use bailiwick_proto::store::ModelManifest;
use bytes::Bytes;

use crate::learning::FederatedLearning;
use crate::learning::lists::encode_lists;

/// The age at which a release is built again. Two releases can differ by one user's items, so they are kept rare.
const RENEWAL_MS: u64 = 3600 * 1000;

/// The encoded lists and model that a domain offers.
pub(super) struct OutgoingRelease {
    pub(super) stamp: ListsStamp,
    pub(super) lists: Bytes,
    pub(super) model: Option<OutgoingModel>,
    terms: ReleaseTerms,
}

/// The file of the active model, without its sensitive items.
#[derive(Clone)]
pub(super) struct OutgoingModel {
    pub(super) manifest: ModelManifest,
    sensitive: BTreeSet<ItemId>,
    pub(super) sha256: Vec<u8>,
    pub(super) file: Bytes,
}

/// When one of these changes, a new release is built at once.
#[derive(PartialEq)]
struct ReleaseTerms {
    receivers: Vec<DomainId>,
    /// The latest run that has ended.
    run: Vec<u8>,
    model: Option<ModelManifest>,
    thresholds: PrivacyThresholds,
}

impl FederatedLearning {
    /// Builds a release for a new receiver, after a run, and otherwise hourly. `is_wanted` asks for one that is as new as
    /// the domain's own lists.
    pub(in crate::learning) async fn renew_release(
        self: &Arc<Self>,
        is_wanted: bool,
    ) -> Result<(), Failure> {
        let receivers = self.list_receivers();
        let own = self.lists_stamp().filter(|_| self.leads_domain() && !receivers.is_empty());
        let Some(own) = own else {
            self.withdraw_release();
            return Ok(());
        };
        let model = self.circle_view().lawful_models(self.domain()).active;
        let model = model.filter(|it| Some(&it.sha256) == self.models.served_hash().as_ref());
        let terms =
            ReleaseTerms { receivers, run: own.run, model, thresholds: self.domain_floors() };
        let now = (self.clock)();
        let last = self.sharing.outgoing.lock().clone();
        let is_current = last.as_ref().is_some_and(|last| {
            last.terms == terms
                && now.0.abs_diff(last.stamp.built_ms) < RENEWAL_MS
                && !(is_wanted && last.stamp.built_ms < own.built_ms)
        });
        if is_current || self.require_lease().is_err() {
            return Ok(());
        }

        let stamp = ListsStamp { built_ms: now.0, run: terms.run.clone(), ..ListsStamp::default() };
        let lists = self.build_shared_lists(terms.thresholds, stamp).await?;
        let last_model = last.and_then(|last| last.model.clone());
        let release = self.run_blocking(move |learning| {
            let model = match &terms.model {
                Some(manifest) => learning.prepare_model(manifest, last_model)?,
                None => None,
            };
            let encoded = learning.block_on_background(|| encode_lists(&lists))?;
            Ok(Arc::new(OutgoingRelease {
                stamp: lists.stamp,
                lists: encoded.into(),
                model,
                terms,
            }))
        });
        let release = release.await?;
        let mut in_use = self.sharing.in_use.lock();
        in_use.retain(|earlier| earlier.strong_count() > 0);
        in_use.push(Arc::downgrade(&release));
        *self.sharing.outgoing.lock() = Some(release);
        Ok(())
    }

    /// Stops offering the release.
    pub(in crate::learning) fn withdraw_release(&self) {
        *self.sharing.outgoing.lock() = None;
    }

    /// Takes the sensitive items and the figures of quality out of a model's file. Computes for long.
    fn prepare_model(
        &self,
        manifest: &ModelManifest,
        last: Option<OutgoingModel>,
    ) -> Result<Option<OutgoingModel>, Failure> {
        let sensitive = self.list_sensitive_items();
        if last.as_ref().is_some_and(|it| it.manifest == *manifest && it.sensitive == sensitive) {
            return Ok(last);
        }
        let Some(mut file) = self.models.read(manifest).map_err(Failure::broken)? else {
            return Ok(None);
        };
        file.origin.blend = None;
        let numbers = sensitive.iter().filter_map(|item| file.numbering.number_of(item));
        let learned: BTreeSet<_> = numbers.filter(|it| file.model.has_embedding(*it)).collect();
        if !learned.is_empty() {
            let model = file.model.without_items(|item| learned.contains(&item));
            let stripped = ModelFile { model, ..file };
            file = self.block_on_background(|| stripped.with_index())?.map_err(Failure::broken)?;
        }
        let file = Bytes::from(file.encode());
        let sha256 = sha256_of(&file).into();
        Ok(Some(OutgoingModel { manifest: manifest.clone(), sensitive, sha256, file }))
    }

    /// Returns the log index of each users group that the own lists and all releases on this node include.
    pub(crate) fn find_counted_positions(&self) -> Option<BTreeMap<String, u64>> {
        let mut positions = self.lists_stamp()?.positions;
        for release in self.sharing.in_use.lock().iter().filter_map(std::sync::Weak::upgrade) {
            for (group, index) in &mut positions {
                *index = release.stamp.positions.get(group).map_or(0, |sent| *sent.min(index));
            }
        }
        Some(positions)
    }
}
