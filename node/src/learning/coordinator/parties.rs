//! The domains of a session, as the source of its sums.

use std::collections::BTreeSet;
use std::sync::Arc;

use bailiwick_core::ids::DomainId;
use bailiwick_learning::{
    DomainUpdate, InteractionMatrix, LearningError, QuantizationStep, QuantizedUpdate,
};
use bailiwick_node_users::training::TrainingDataError;
use bailiwick_proto::failure::Failure;
use futures::future::try_join_all;

use super::participant_client::{ParticipantClient, RoundWork, SessionSetup};
use super::session::SessionError;
use crate::learning::wire::model_to_chunks;
use crate::learning::{
    Census, FederatedLearning, MaskedUpdate, PrivacyTerms, RoundAttempt, SecureAggregator,
};

/// The domains that give the updates of a session.
pub(super) enum SessionParties {
    /// The coordinator's own domain alone. Its updates never leave the process, so they need no masks.
    Home { users: Arc<InteractionMatrix>, terms: PrivacyTerms },
    /// Several domains, whose masks cancel in the sum.
    Masked { clients: Vec<ParticipantClient>, domains: BTreeSet<DomainId> },
}

/// The sum of a round.
pub(super) enum RoundSum {
    Exact(DomainUpdate),
    Quantized(QuantizedUpdate),
}

impl RoundSum {
    /// Computes for long.
    pub(super) fn into_update(self) -> Result<DomainUpdate, LearningError> {
        match self {
            Self::Exact(update) => Ok(update),
            Self::Quantized(update) => update.dequantize(),
        }
    }
}

impl SessionParties {
    /// Has each domain read its users, and agree on masks with the others.
    pub(super) async fn connect(
        learning: &Arc<FederatedLearning>,
        setup: &SessionSetup,
    ) -> Result<Self, SessionError> {
        let participants = &setup.session.participants;
        if participants.len() == 1 {
            let loaded =
                learning.load_training_data(&setup.session, Arc::clone(&setup.numbering)).await;
            let (users, terms) = loaded.map_err(SessionError::NotReady)?;
            let users = users.into_local(&learning.local_domain).map_err(TrainingDataError::from);
            return Ok(Self::Home { users: Arc::new(users.map_err(Failure::from)?), terms });
        }
        let begin = |(domain, node)| ParticipantClient::connect(learning, setup, domain, node);
        let mut clients = try_join_all(participants.iter().map(begin)).await?;
        try_join_all(clients.iter_mut().map(ParticipantClient::agree_on_masks)).await?;
        Ok(Self::Masked { clients, domains: participants.keys().cloned().collect() })
    }

    pub(super) async fn sum_census(
        &mut self,
        at: RoundAttempt,
        census: Census,
        items: usize,
    ) -> Result<DomainUpdate, SessionError> {
        match self {
            Self::Home { users, terms } => Ok(terms.take_census(users, census)?),
            Self::Masked { clients, domains } => {
                let updates = try_join_all(
                    clients.iter_mut().map(|client| client.request_census(at, census, items)),
                )
                .await?;
                Ok(aggregate_updates(
                    at,
                    domains,
                    census.shape(items),
                    census.quantization_steps(),
                    updates,
                )?
                .dequantize()?)
            }
        }
    }

    /// Sums the updates of a round, each of this shape.
    pub(super) async fn sum_round(
        &mut self,
        learning: &Arc<FederatedLearning>,
        work: RoundWork,
        shape: (usize, usize),
    ) -> Result<RoundSum, SessionError> {
        match self {
            Self::Home { users, terms } => {
                let users = Arc::clone(users);
                let terms = *terms;
                let computed = learning.run_in_background(move || {
                    terms
                        .compute_update(&users, &work.round, &work.model, work.user_count)
                        .map_err(Failure::broken)
                });
                Ok(RoundSum::Exact(computed.await?))
            }
            Self::Masked { clients, domains } => {
                learning.require_lease().map_err(SessionError::NotReady)?;
                let chunks: Vec<_> = model_to_chunks(&work.model).collect();
                let updates = try_join_all(
                    clients.iter_mut().map(|client| client.request_update(&work, &chunks)),
                )
                .await?;
                Ok(RoundSum::Quantized(aggregate_updates(
                    work.attempt,
                    domains,
                    shape,
                    work.round.quantization_steps,
                    updates,
                )?))
            }
        }
    }

    /// Ends the session without an error.
    pub(super) fn finish(self) {
        if let Self::Masked { clients, .. } = self {
            for client in clients {
                client.finish();
            }
        }
    }
}

/// Adds up the updates of all participants. If one is missing, the sum is not read at all.
fn aggregate_updates(
    at: RoundAttempt,
    domains: &BTreeSet<DomainId>,
    shape: (usize, usize),
    quantization_steps: [QuantizationStep; 2],
    updates: Vec<MaskedUpdate>,
) -> Result<QuantizedUpdate, Failure> {
    let mut aggregator = SecureAggregator::new(at, domains.clone(), shape, quantization_steps)?;
    updates.into_iter().try_for_each(|update| aggregator.add_update(&update))?;
    Ok(aggregator.into_sum()?)
}
