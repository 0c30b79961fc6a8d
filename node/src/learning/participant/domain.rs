//! The node that represents its domain in a session, whichever node coordinates.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, NodeId, UnixMillis};
use bailiwick_core::learning::{
    ContrastiveParams, EmbeddingModel, InteractionMatrix, TrainingRound,
};
use bailiwick_core::pinned::Pinned;
use bailiwick_core::policy::{Signal, decide_with};
use bailiwick_proto::failure::Failure;
use ring::rand::SystemRandom;

use crate::control::{self, ControlView};
use crate::learning::learner::{CALL_TIMEOUT, FederatedLearning, KeyOfferGuard, SessionId};
use crate::learning::participant::contributor::{ContributorError, MaskedContributor};
use crate::learning::participant::users::{
    DepartedUsers, TrainingDataError, may_train_on, read_interactions,
};
use crate::learning::{
    AggregationError, ItemNumbering, KeyExchange, MaskedUpdate, PrivacyTerms, RoundAttempt, RunId,
    UpdateQuota, training_options,
};
use crate::users::TrainingProfile;

/// The id, run and participants of a session.
#[derive(Debug, Clone)]
pub(crate) struct TrainingSession {
    pub(crate) id: SessionId,
    pub(crate) run: Vec<u8>,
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

impl From<TrainingDataError> for Failure {
    /// Hides the error's own text, which may contain a user's data. A failure goes to the coordinator, perhaps
    /// abroad, and into `control`.
    fn from(error: TrainingDataError) -> Self {
        Self::new(error.kind(), "the people of this domain can't be read")
    }
}

fn offload_failure(error: &std::io::Error) -> Failure {
    Failure::new(ErrorKind::Broken, error.to_string())
}

impl Participant {
    /// Reads the domain's users, and offers a key to each other domain.
    pub(crate) async fn join_session(
        learning: &Arc<FederatedLearning>,
        session: TrainingSession,
        numbering: Arc<ItemNumbering>,
    ) -> Result<Self, Failure> {
        if session.participants.get(learning.domain()) != Some(&learning.node) {
            let words = "this node does not speak for its domain in that session";
            return Err(Failure::new(ErrorKind::Refused, words));
        }
        for group in learning.groups.users_groups() {
            group.read_barrier(CALL_TIMEOUT).await?;
        }
        if learning.policy.lease_left().is_zero() {
            return Err(Failure::new(ErrorKind::Unavailable, "the lease on the packs has run out"));
        }
        let (random, domains) = (SystemRandom::new(), session.participants.keys());
        let key_exchange =
            KeyExchange::new(RunId(session.id), learning.domain(), domains, &random)?;
        let key_offer = learning.offer_keys(session.id, key_exchange.public_keys())?;
        let (reading, terms) = (Arc::clone(learning), learning.privacy_terms(&session)?);
        let run = session.run.clone();
        let read =
            learning.offload.call(move || reading.load_contributor(&numbering, terms, &run)).await;
        let contributor = read.map_err(|error| offload_failure(&error))??;
        Ok(Self {
            learning: Arc::clone(learning),
            session,
            terms,
            key_exchange: Some(key_exchange),
            contributor: Some(contributor),
            _key_offer: key_offer,
        })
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

    pub(crate) fn compute_population(&mut self, at: RoundAttempt) -> Result<MaskedUpdate, Failure> {
        Ok(self.contributor()?.compute_population(at)?)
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
        let computed = self.learning.offload.call(move || {
            let update = contributor.compute_update(at, &round, &model, people);
            (contributor, update)
        });
        let (contributor, update) = computed.await.map_err(|error| offload_failure(&error))?;
        self.contributor = Some(contributor);
        Ok(update?)
    }
}

impl FederatedLearning {
    /// The terms of the run, as the control group has them. The coordinator can't choose how noisy an update is.
    fn privacy_terms(&self, session: &TrainingSession) -> Result<PrivacyTerms, Failure> {
        let view = self.control.view();
        let run = view.training_run.as_ref().filter(|run| run.run == session.run);
        let run = run.ok_or_else(|| Failure::new(ErrorKind::Stale, "this run is not under way"))?;
        let options = training_options(&run.options.unwrap_or_default());
        let options = options.map_err(|error| Failure::new(error.kind(), error.to_string()))?;
        Ok(PrivacyTerms { options, domain_count: session.participants.len() })
    }

    fn load_contributor(
        &self,
        numbering: &ItemNumbering,
        terms: PrivacyTerms,
        run: &[u8],
    ) -> Result<MaskedContributor, TrainingDataError> {
        let (view, now) = (self.control.view(), (self.clock)());
        let budget = terms.options.budget;
        // The ledger includes this run: the coordinator records its cost before it requests anything.
        let total_epsilon = budget.map(|budget| {
            control::total_privacy_cost(&view.privacy_ledger, now).to_epsilon(budget.delta())
        });
        let since = view.models.active.as_ref().map(|model| UnixMillis(model.learned_ms));
        let departed = DepartedUsers {
            model_learned_at: since,
            run,
            missing_users_min: terms.options.people_min,
        };
        let most = terms.options.person_items_max;
        let people = self.collect_interactions(numbering, most, total_epsilon, Some(departed))?;
        Ok(MaskedContributor::new(
            people,
            self.local_domain.clone(),
            terms,
            self.update_quota(&view, terms, run),
        ))
    }

    /// The number of noisy updates that the run has paid for. `None` if its updates have no noise.
    fn update_quota(
        &self,
        view: &ControlView,
        terms: PrivacyTerms,
        run: &[u8],
    ) -> Option<UpdateQuota> {
        let budget = terms.options.budget?;
        let paid = budget.affordable_sums(
            terms.options.sum_count(),
            control::cost_of_run(&view.privacy_ledger, run),
        );
        let current = view.training_run.as_ref().filter(|current| current.run == run);
        // The population is summed before the first round.
        let rounds = current.map_or(0, |current| current.done);
        let done = if rounds == 0 { 0 } else { u64::from(rounds) + 1 };
        Some(UpdateQuota {
            counter: Arc::clone(&self.update_counter),
            run: run.to_vec(),
            done,
            paid,
        })
    }

    /// The items of this domain's users who may be trained on now. `total_epsilon` is what all sums so far, with this
    /// run's, reveal about a user. Blocks on the disk.
    pub(crate) fn collect_interactions(
        &self,
        numbering: &ItemNumbering,
        most: usize,
        total_epsilon: Option<f64>,
        departed: Option<DepartedUsers<'_>>,
    ) -> Result<Pinned<InteractionMatrix>, TrainingDataError> {
        let now = (self.clock)();
        let permits = |person: &TrainingProfile| {
            let home = &person.facts.home;
            may_train_on(
                &self.policy.resolve(home, home, now),
                person,
                &self.local_domain,
                total_epsilon,
            )
        };
        let sensitive: BTreeSet<_> = self
            .catalog
            .view()
            .iter_items()
            .filter(|(_, item)| item.is_sensitive)
            .map(|(_, item)| item.id.clone())
            .collect();
        let has_sensitive_signal = |TrainingProfile { facts, consent, .. }: &TrainingProfile| {
            let law = self.policy.resolve(&facts.home, &facts.home, now);
            decide_with(&law, &facts.to_request_facts(consent))
                .granted_signals
                .contains(Signal::Sensitive)
        };
        read_interactions(
            &self.shard_readers,
            &self.local_domain,
            numbering,
            most,
            &permits,
            &|person, item| !sensitive.contains(item) || has_sensitive_signal(person),
            departed,
        )
    }
}
