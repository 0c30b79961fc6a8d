//! The node that represents its domain in a session, whichever node coordinates.

use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, NodeId};
use bailiwick_learning::{ContrastiveParams, EmbeddingModel, ItemNumbering, TrainingRound};
use bailiwick_node_cluster::control;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::LearningRun;
use ring::rand::SystemRandom;

use crate::learning::circles::terms_from_proto;
use crate::learning::learner::{FederatedLearning, KeyOfferGuard, SessionId};
use crate::learning::participant::contributor::{ContributorError, MaskedContributor};
use crate::learning::{
    AggregationError, Census, KeyExchange, MaskedUpdate, PrivacyTerms, RoundAttempt, RunId,
    UpdateQuota,
};

/// The id, run and participants of a session.
#[derive(Debug, Clone)]
pub(crate) struct TrainingSession {
    pub(crate) id: SessionId,
    /// The run, as this node's own replica of `control` has it. So the coordinator can't choose the noise.
    pub(crate) run: LearningRun,
    /// The node that represents each domain.
    pub(crate) participants: BTreeMap<DomainId, NodeId>,
}

/// This node, as the representative of its domain.
pub(crate) struct Participant {
    learning: Arc<FederatedLearning>,
    session: TrainingSession,
    terms: PrivacyTerms,
    key_exchange: Option<KeyExchange>,
    contributor: Option<MaskedContributor>,
    _key_offer: KeyOfferGuard,
}

impl From<AggregationError> for Failure {
    fn from(error: AggregationError) -> Self {
        Self::new(error.kind(), error.to_string())
    }
}

impl From<ContributorError> for Failure {
    fn from(error: ContributorError) -> Self {
        Self::new(error.kind(), error.to_string())
    }
}

impl Participant {
    /// Reads the domain's users, and offers a key to each other domain.
    pub(crate) async fn join_session(
        learning: &Arc<FederatedLearning>,
        session: TrainingSession,
        numbering: Arc<ItemNumbering>,
    ) -> Result<Self, Failure> {
        if session.participants.get(learning.domain()) != Some(&learning.node) {
            let message = "this node does not speak for its domain in that session";
            return Err(Failure::new(ErrorKind::Refused, message));
        }
        let circle = terms_from_proto(session.run.terms.as_ref()).circle;
        if !session.participants.keys().all(|domain| circle.contains(domain)) {
            return Err(Failure::new(
                ErrorKind::Refused,
                "the session has a domain outside the circle",
            ));
        }
        let random = SystemRandom::new();
        let domains = session.participants.keys();
        let key_exchange =
            KeyExchange::new(RunId(session.id), learning.domain(), domains, &random)?;
        let key_offer = learning.offer_keys(session.id, key_exchange.public_keys())?;
        let (users, terms) = learning.load_training_data(&session, numbering).await?;
        let quota = learning.update_quota(terms, &session.run);
        let contributor =
            MaskedContributor::new(users, learning.local_domain.clone(), terms, quota);
        Ok(Self {
            learning: Arc::clone(learning),
            session,
            terms,
            key_exchange: Some(key_exchange),
            contributor: Some(contributor),
            _key_offer: key_offer,
        })
    }

    /// A pack may change while an update is computed, so this comes right before each one leaves.
    fn check_law(&self) -> Result<(), Failure> {
        self.learning.require_lease()?;
        self.learning.check_run(&self.session.run)
    }

    /// Parameters of the contrastive loss.
    pub(crate) fn contrastive_params(&self) -> ContrastiveParams {
        self.terms.options.contrastive
    }

    fn contributor(&mut self) -> Result<&mut MaskedContributor, Failure> {
        let lost = || Failure::new(ErrorKind::Broken, "the session is lost");
        self.contributor.as_mut().ok_or_else(lost)
    }

    /// Fetches the key of every other participant directly from it, and derives the masks.
    pub(crate) async fn agree_on_masks(&mut self) -> Result<(), Failure> {
        let twice = || Failure::new(ErrorKind::Stale, "this party has agreed already");
        let key_exchange = self.key_exchange.take().ok_or_else(twice)?;
        let own = self.learning.domain();
        let mut theirs = BTreeMap::new();
        for (domain, node) in self.session.participants.iter().filter(|(domain, _)| *domain != own)
        {
            let key = self.learning.fetch_public_key(self.session.id, domain, node).await?;
            theirs.insert(domain.clone(), key);
        }
        let masks = key_exchange.derive_masks(&theirs)?;
        self.contributor()?.set_masks(masks);
        Ok(())
    }

    pub(crate) fn take_census(
        &mut self,
        at: RoundAttempt,
        census: Census,
    ) -> Result<MaskedUpdate, Failure> {
        self.check_law()?;
        Ok(self.contributor()?.take_census(at, census)?)
    }

    pub(crate) async fn compute_update(
        &mut self,
        at: RoundAttempt,
        round: TrainingRound,
        model: Arc<EmbeddingModel>,
        people: u64,
    ) -> Result<MaskedUpdate, Failure> {
        // If this future is dropped while the update is computed, the contributor is lost, and so is the session.
        let lost = || Failure::new(ErrorKind::Broken, "the session is lost");
        let mut contributor = self.contributor.take().ok_or_else(lost)?;
        let computed = self.learning.offload.call_in_background(move || {
            let update = contributor.compute_update(at, &round, &model, people);
            (contributor, update)
        });
        let (contributor, update) = computed.await.map_err(Failure::broken)?;
        self.contributor = Some(contributor);
        self.check_law()?;
        Ok(update?)
    }
}

impl FederatedLearning {
    /// The number of noisy updates that the run has paid for. `None` if its updates have no noise.
    fn update_quota(&self, terms: PrivacyTerms, run: &LearningRun) -> Option<UpdateQuota> {
        let cost = control::cost_of_run(
            self.control.view().learning_of(self.domain()).privacy.as_ref()?,
            &run.run,
        );
        let paid = terms.options.budget?.affordable_sums(terms.options.sum_count(), cost);
        // The population is summed before the first round.
        let done = if run.done == 0 { 0 } else { u64::from(run.done) + 1 };
        Some(UpdateQuota {
            counter: Arc::clone(&self.update_counter),
            run: run.run.clone(),
            done,
            paid,
        })
    }
}
