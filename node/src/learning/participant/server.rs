//! The server of a training session. It answers one stream of the coordinator in order, until either side ends it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::ItemId;
use bailiwick_learning::{ItemNumbering, QuantizationStep, TrainingRound};
use bailiwick_net::{AnySender, FrameReceiver, VerifiedPeer};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::learn_ask::Ask;
use bailiwick_proto::peer::learn_tell::Tell;
use bailiwick_proto::peer::{LearnAsk, LearnBegin, LearnReady, LearnRound, LearnTask, LearnTell};
use bailiwick_proto::store::LearningRun;
use prost::Message as _;

use crate::learning::learner::{FederatedLearning, SESSION_FORMAT};
use crate::learning::participant::domain::{Participant, TrainingSession};
use crate::learning::wire::{
    ModelAssembler, holdout_from_proto, task_from_proto, update_to_chunks,
};
use crate::learning::{Census, MaskedUpdate, RoundAttempt};

/// Maximum number of items in a run.
const ITEMS_MAX: u32 = 1 << 24;
const DIMENSIONS_MAX: u32 = 512;
const GROUPS_MAX: u32 = 1 << 16;

fn invalid_failure(message: impl Into<String>) -> Failure {
    Failure::new(ErrorKind::Invalid, message)
}

async fn receive_request(rx: &mut FrameReceiver) -> Result<Option<Ask>, Failure> {
    let frame = rx.recv().await?;
    let Some(frame) = frame else { return Ok(None) };
    let message = LearnAsk::decode(frame).map_err(|error| invalid_failure(error.to_string()))?;
    if message.format != SESSION_FORMAT {
        let found = message.format;
        return Err(invalid_failure(format!("format {found} is not known, {SESSION_FORMAT} is")));
    }
    message.ask.map(Some).ok_or_else(|| invalid_failure("the message has no request"))
}

async fn send_reply(tx: &mut AnySender, tell: Tell) -> Result<(), Failure> {
    Ok(tx.send(&LearnTell { format: SESSION_FORMAT, tell: Some(tell) }).await?)
}

async fn send_update(tx: &mut AnySender, update: &MaskedUpdate) -> Result<(), Failure> {
    for part in update_to_chunks(update) {
        send_reply(tx, Tell::Masked(part)).await?;
    }
    Ok(())
}

impl FederatedLearning {
    /// Answers the requests of a run's coordinator until the stream ends.
    pub async fn serve_session(
        self: &Arc<Self>,
        from: &VerifiedPeer,
        mut tx: AnySender,
        mut rx: FrameReceiver,
    ) {
        match self.handle_session(from, &mut tx, &mut rx).await {
            Ok(()) => tx.finish(),
            Err(failure) => {
                tracing::info!(peer = %from.name(), %failure, "a session of learning ended");
                let _ = tx.fail(&failure).await;
            }
        }
    }

    async fn handle_session(
        self: &Arc<Self>,
        from: &VerifiedPeer,
        tx: &mut AnySender,
        rx: &mut FrameReceiver,
    ) -> Result<(), Failure> {
        let Some(Ask::Begin(begin)) = receive_request(rx).await? else {
            return Err(invalid_failure("a session must begin with its id and participants"));
        };
        let run = self.require_coordinator(from, &begin.run).await?;
        let numbering = Arc::new(receive_items(rx, begin.items).await?);
        let items = numbering.len();
        let dimensions = usize::try_from(begin.dimensions).unwrap_or_default();
        let mut participant =
            Participant::join_session(self, session_from_proto(begin, run)?, numbering).await?;
        send_reply(tx, Tell::Ready(LearnReady {})).await?;
        while let Some(ask) = receive_request(rx).await? {
            match ask {
                Ask::Agree(_) => {
                    participant.agree_on_masks().await?;
                    send_reply(tx, Tell::Ready(LearnReady {})).await?;
                }
                Ask::Census(at) => {
                    let census = if at.by_item { Census::ItemUsers } else { Census::Population };
                    let at = RoundAttempt { round: at.round, attempt: at.attempt };
                    send_update(tx, &participant.take_census(at, census)?).await?;
                }
                Ask::Round(asked) => {
                    let round = round_from_proto(&asked, &participant)?;
                    let model = Arc::new(receive_model(rx, items, dimensions).await?);
                    let at = RoundAttempt { round: asked.round, attempt: asked.attempt };
                    let update = participant.compute_update(at, round, model, asked.people).await?;
                    send_update(tx, &update).await?;
                }
                Ask::Begin(_) | Ask::Items(_) | Ask::Model(_) => {
                    return Err(invalid_failure("this message is not expected now"));
                }
            }
        }
        Ok(())
    }
}

fn session_from_proto(begin: LearnBegin, run: LearningRun) -> Result<TrainingSession, Failure> {
    if begin.dimensions == 0 || begin.dimensions > DIMENSIONS_MAX {
        return Err(invalid_failure(format!(
            "{} dimensions, at most {DIMENSIONS_MAX}",
            begin.dimensions
        )));
    }
    let bad = |error: bailiwick_core::ids::IdError| invalid_failure(error.to_string());
    let participant = |(domain, node): (String, String)| {
        Ok((domain.parse().map_err(bad)?, format!("{domain}/{node}").parse().map_err(bad)?))
    };
    let participants: Result<BTreeMap<_, _>, Failure> =
        begin.parties.into_iter().map(participant).collect();
    Ok(TrainingSession {
        id: begin.session.try_into().map_err(|_| invalid_failure("a session's id has 16 bytes"))?,
        run,
        participants: participants?,
    })
}

/// Reads the parameters of a round. Those of the contrastive loss follow from the run's options.
fn round_from_proto(
    asked: &LearnRound,
    participant: &Participant,
) -> Result<TrainingRound, Failure> {
    if !(0.0..=1.0).contains(&asked.rate) || asked.groups == 0 || asked.groups > GROUPS_MAX {
        return Err(invalid_failure("the round's rate or groups are out of bounds"));
    }
    let wrong = || invalid_failure("the round's task or holdout is invalid");
    let quantization_steps = [asked.fineness_targets, asked.fineness_history]
        .map(|bits| u8::try_from(bits).ok().and_then(QuantizationStep::new));
    let [Some(targets), Some(history)] = quantization_steps else {
        return Err(invalid_failure("the round's steps are out of bounds"));
    };
    // A task that this build does not know must not be taken for another one.
    let task = LearnTask::try_from(asked.task).ok().map(task_from_proto);
    Ok(TrainingRound {
        seed: asked.seed,
        sampling_rate: asked.rate,
        groups: asked.groups,
        contrastive: participant.contrastive_params(),
        task: task.ok_or_else(wrong)?,
        holdout: asked.held.map(|held| holdout_from_proto(held).ok_or_else(wrong)).transpose()?,
        quantization_steps: [targets, history],
    })
}

async fn receive_items(rx: &mut FrameReceiver, count: u32) -> Result<ItemNumbering, Failure> {
    if count > ITEMS_MAX {
        return Err(invalid_failure(format!("{count} items, at most {ITEMS_MAX}")));
    }
    let wanted = usize::try_from(count).unwrap_or(usize::MAX);
    let mut ids = Vec::new();
    while ids.len() < wanted {
        let Some(Ask::Items(part)) = receive_request(rx).await? else {
            return Err(invalid_failure("the item ids must come now"));
        };
        for item in part.items {
            ids.push(ItemId::new(item).map_err(|error| invalid_failure(error.to_string()))?);
        }
    }
    let numbering = ItemNumbering::new(ids.clone());
    // The sender refers to items by its own numbers, so its order must be the common one.
    if numbering.item_ids() == ids {
        Ok(numbering)
    } else {
        Err(invalid_failure("the items are not in order"))
    }
}

async fn receive_model(
    rx: &mut FrameReceiver,
    items: usize,
    dimensions: usize,
) -> Result<bailiwick_learning::EmbeddingModel, Failure> {
    let mut assembler = ModelAssembler::new((items, dimensions));
    while assembler.is_incomplete() {
        let Some(Ask::Model(part)) = receive_request(rx).await? else {
            return Err(invalid_failure("the model must come now"));
        };
        assembler.push_chunk(&part)?;
    }
    assembler.finish()
}
