//! The coordinator's client for a participant. It uses a stream, or a direct call for the coordinator's own domain.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, NodeId};
use bailiwick_learning::{EmbeddingModel, ItemNumbering, QuantizationStep, TrainingRound};
use bailiwick_net::{AnySender, FrameReceiver, RpcMethod, RpcTarget};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::learn_ask::Ask;
use bailiwick_proto::peer::learn_tell::Tell;
use bailiwick_proto::peer::{
    LearnAgree, LearnAsk, LearnBegin, LearnCensus, LearnItems, LearnRound, LearnTell,
};
use bytes::Bytes;
use prost::Message as _;
use tokio::time::timeout;

use crate::blob_transfer::open_bulk_stream;
use crate::learning::learner::{FederatedLearning, SESSION_FORMAT};
use crate::learning::participant::domain::{Participant, TrainingSession};
use crate::learning::wire::{UpdateAssembler, holdout_to_proto, task_to_proto};
use crate::learning::{Census, MaskedUpdate, RoundAttempt};

/// Time that a participant has to read its users, or to compute a round.
const STEP_TIMEOUT: Duration = Duration::from_secs(300);
/// Number of items per message. An id has at most 128 bytes.
const ITEMS_PER_MESSAGE: usize = 4096;

/// Data that every participant gets at the start of a session.
pub(crate) struct SessionSetup {
    pub(crate) session: TrainingSession,
    pub(crate) numbering: Arc<ItemNumbering>,
    pub(crate) dimensions: usize,
    /// Maximum number of items per user.
    pub(crate) person_items_max: usize,
}

/// The work of one round.
pub(crate) struct RoundWork {
    pub(crate) attempt: RoundAttempt,
    pub(crate) round: TrainingRound,
    pub(crate) model: Arc<EmbeddingModel>,
    /// Number of users of all domains.
    pub(crate) user_count: u64,
}

/// The coordinator's client for one participant of a session.
pub(crate) struct ParticipantClient {
    domain: DomainId,
    node: NodeId,
    shape: (usize, usize),
    link: ParticipantLink,
}

enum ParticipantLink {
    Local(Box<Participant>),
    Remote { tx: AnySender, rx: FrameReceiver },
}

/// The failure of a participant, with its domain and node.
#[derive(Debug, thiserror::Error)]
#[error("{node}: {failure}")]
pub(crate) struct ParticipantError {
    pub(crate) domain: DomainId,
    pub(crate) node: NodeId,
    pub(crate) failure: Failure,
}

fn timeout_failure() -> Failure {
    Failure::new(ErrorKind::Unavailable, "it did not answer in time")
}

impl ParticipantClient {
    /// Starts the session with the participant of `domain`.
    pub(crate) async fn connect(
        learning: &Arc<FederatedLearning>,
        setup: &SessionSetup,
        domain: &DomainId,
        node: &NodeId,
    ) -> Result<Self, ParticipantError> {
        let begun = async {
            if *node == learning.node {
                let session = setup.session.clone();
                let numbering = setup.numbering.clone();
                let participant = Participant::join_session(learning, session, numbering).await?;
                Ok(ParticipantLink::Local(Box::new(participant)))
            } else {
                connect_remote(learning, setup, domain, node).await
            }
        };
        let begun = timeout(STEP_TIMEOUT, begun).await.unwrap_or_else(|_| Err(timeout_failure()));
        let shape = (setup.numbering.len(), setup.dimensions);
        let domain = domain.clone();
        let node = node.clone();
        match begun {
            Ok(link) => Ok(Self { domain, node, shape, link }),
            Err(failure) => Err(ParticipantError { domain, node, failure }),
        }
    }

    fn to_participant_error(&self, failure: Failure) -> ParticipantError {
        ParticipantError { domain: self.domain.clone(), node: self.node.clone(), failure }
    }

    /// Has the participant exchange keys with the others.
    pub(crate) async fn agree_on_masks(&mut self) -> Result<(), ParticipantError> {
        let agreed = async {
            match &mut self.link {
                ParticipantLink::Local(participant) => participant.agree_on_masks().await,
                ParticipantLink::Remote { tx, rx } => {
                    send_request(tx, Ask::Agree(LearnAgree {})).await?;
                    expect_ready(rx).await
                }
            }
        };
        let agreed = timeout(STEP_TIMEOUT, agreed).await.unwrap_or_else(|_| Err(timeout_failure()));
        agreed.map_err(|failure| self.to_participant_error(failure))
    }

    /// Requests the participant's counts in a run of `items`, masked.
    pub(crate) async fn request_census(
        &mut self,
        at: RoundAttempt,
        census: Census,
        items: usize,
    ) -> Result<MaskedUpdate, ParticipantError> {
        let reply = async {
            match &mut self.link {
                ParticipantLink::Local(participant) => participant.take_census(at, census),
                ParticipantLink::Remote { tx, rx } => {
                    let request = LearnCensus {
                        round: at.round,
                        attempt: at.attempt,
                        by_item: census == Census::ItemUsers,
                    };
                    send_request(tx, Ask::Census(request)).await?;
                    let shape = census.shape(items);
                    receive_update(rx, &self.domain, at, shape, census.quantization_steps()).await
                }
            }
        };
        let reply = timeout(STEP_TIMEOUT, reply).await.unwrap_or_else(|_| Err(timeout_failure()));
        reply.map_err(|failure| self.to_participant_error(failure))
    }

    /// Requests the participant's update of a round, masked. The model is cut into chunks once for all participants.
    pub(crate) async fn request_update(
        &mut self,
        work: &RoundWork,
        model_chunks: &[Bytes],
    ) -> Result<MaskedUpdate, ParticipantError> {
        let reply = async {
            match &mut self.link {
                ParticipantLink::Local(participant) => {
                    let model = Arc::clone(&work.model);
                    participant
                        .compute_update(work.attempt, work.round, model, work.user_count)
                        .await
                }
                ParticipantLink::Remote { tx, rx } => {
                    send_request(tx, Ask::Round(round_to_proto(work))).await?;
                    for part in model_chunks {
                        send_request(tx, Ask::Model(part.clone())).await?;
                    }
                    let (items, dimensions) = self.shape;
                    let shape = work.round.update_shape(items, dimensions);
                    let steps = work.round.quantization_steps;
                    receive_update(rx, &self.domain, work.attempt, shape, steps).await
                }
            }
        };
        let reply = timeout(STEP_TIMEOUT, reply).await.unwrap_or_else(|_| Err(timeout_failure()));
        reply.map_err(|failure| self.to_participant_error(failure))
    }

    /// Ends the session without an error.
    pub(crate) fn finish(self) {
        if let ParticipantLink::Remote { tx, .. } = self.link {
            tx.finish();
        }
    }
}

async fn connect_remote(
    learning: &FederatedLearning,
    setup: &SessionSetup,
    domain: &DomainId,
    node: &NodeId,
) -> Result<ParticipantLink, Failure> {
    let link = learning.mesh.get_or_dial(node).await.map_err(Failure::unavailable)?;
    if link.peer().domain() != domain {
        return Err(Failure::new(ErrorKind::Refused, format!("{node} does not stand in {domain}")));
    }
    let target = RpcTarget::without_group(RpcMethod::LearningSession);
    let (mut tx, mut rx) = open_bulk_stream(&link, target).await?;
    send_request(&mut tx, Ask::Begin(setup_to_proto(setup))).await?;
    for part in setup.numbering.item_ids().chunks(ITEMS_PER_MESSAGE) {
        let items = part.iter().map(ToString::to_string).collect();
        send_request(&mut tx, Ask::Items(LearnItems { items })).await?;
    }
    expect_ready(&mut rx).await?;
    Ok(ParticipantLink::Remote { tx, rx })
}

fn setup_to_proto(setup: &SessionSetup) -> LearnBegin {
    let to_u32 = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    let session = &setup.session;
    LearnBegin {
        run: session.run.run.clone(),
        session: session.id.to_vec(),
        parties: session
            .participants
            .iter()
            .map(|(d, n)| (d.to_string(), n.name.to_string()))
            .collect(),
        items: to_u32(setup.numbering.len()),
        dimensions: to_u32(setup.dimensions),
        person_items_max: to_u32(setup.person_items_max),
    }
}

fn round_to_proto(work: &RoundWork) -> LearnRound {
    let RoundAttempt { round, attempt } = work.attempt;
    let TrainingRound {
        seed,
        sampling_rate: rate,
        groups,
        task,
        holdout: held,
        quantization_steps,
        ..
    } = work.round;
    let task = task_to_proto(task).into();
    let held = held.map(holdout_to_proto);
    let [fineness_targets, fineness_history] =
        quantization_steps.map(|step| step.fraction_bits().into());
    LearnRound {
        round,
        attempt,
        seed,
        rate,
        groups,
        people: work.user_count,
        task,
        held,
        fineness_targets,
        fineness_history,
    }
}

async fn send_request(tx: &mut AnySender, ask: Ask) -> Result<(), Failure> {
    let sent = tx.send(&LearnAsk { format: SESSION_FORMAT, ask: Some(ask) }).await;
    sent.map_err(Failure::unavailable)
}

async fn receive_reply(rx: &mut FrameReceiver) -> Result<Tell, Failure> {
    let frame = rx.recv().await.map_err(Failure::unavailable)?;
    let frame = frame.ok_or_else(|| Failure::unavailable("it ended the session"))?;
    let reply = LearnTell::decode(frame).ok().filter(|reply| reply.format == SESSION_FORMAT);
    let reply = reply.and_then(|reply| reply.tell);
    reply.ok_or_else(|| Failure::new(ErrorKind::Refused, "its answer can't be read"))
}

async fn expect_ready(rx: &mut FrameReceiver) -> Result<(), Failure> {
    match receive_reply(rx).await? {
        Tell::Ready(_) => Ok(()),
        Tell::Masked(_) => {
            Err(Failure::new(ErrorKind::Refused, "it sent an update that was not requested"))
        }
    }
}

async fn receive_update(
    rx: &mut FrameReceiver,
    from: &DomainId,
    at: RoundAttempt,
    shape: (usize, usize),
    quantization_steps: [QuantizationStep; 2],
) -> Result<MaskedUpdate, Failure> {
    let mut assembler = UpdateAssembler::new(shape, quantization_steps);
    while assembler.is_incomplete() {
        match receive_reply(rx).await? {
            Tell::Masked(part) => assembler.push_chunk(&part)?,
            Tell::Ready(_) => return Err(Failure::new(ErrorKind::Refused, "it sent no update")),
        }
    }
    assembler.finish(from, at)
}
