//! Brings a visitor's blocks home, so that they hold everywhere. A dislike travels as a block: the rating stays here.

use std::time::Duration;

use bailiwick_auth::TokenScope;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{Decision, EventPlacement};
use bailiwick_net::rpc;
use bailiwick_node_users::{CommandOutcome, EventKind, UserEvent};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{Instruction, InstructionAnswer, InstructionNotice};

use super::EventService;
use super::store::StoredEvents;
use crate::service::caller::VerifiedCaller;
use crate::service::remote_domain::FORMAT;

/// The time for the way home and a write there. A router gives the whole request one second.
const HOME_TIMEOUT: Duration = Duration::from_millis(500);

impl EventService {
    /// Sends the instructions among a visitor's events home, and adds the outcome to `stored`.
    pub(super) async fn send_instructions_home(
        &self,
        caller: &VerifiedCaller,
        events: &[UserEvent],
        decision: &Decision,
        stored: &mut StoredEvents,
    ) {
        let here = self.context.domain();
        let Some(home) = decision.home_domain.as_ref().filter(|home| *home != here) else { return };
        let events = Vec::from_iter(events.iter().filter(|event| {
            // At home an undo lifts any block of its item. So one that may mean another event goes only if it found one.
            event.undo.as_ref().map_or(event.kind.is_instruction(), |target| match target.kind {
                EventKind::Block if target.event.is_none() => true,
                EventKind::Block | EventKind::Dislike => stored.linked.0.undone > 0,
                _ => false,
            })
        }));
        if events.is_empty() {
            return;
        }
        let notice = InstructionNotice {
            format: FORMAT,
            token: caller.token.clone().unwrap_or_default(),
            instructions: events.iter().copied().map(event_to_instruction).collect(),
            asked_ms: caller.asked_at.0,
        };
        let client = self.users.remote_domains.with_timeout(HOME_TIMEOUT);
        let answer = client.call_domain::<rpc::VisitorInstructions>(home, &notice).await;
        stored.has_lost_instructions = answer.is_err();
        // The events in the slice are in the outcome already.
        let in_slice = EventPlacement::Linked(here.clone());
        let mut left: u32 = events
            .iter()
            .map(|event| u32::from(self.place_event(decision, event) != in_slice))
            .sum();
        let answer = answer.unwrap_or_default();
        let total = &mut stored.linked.0;
        for (sum, count) in [
            (&mut total.accepted, answer.accepted),
            (&mut total.duplicates, answer.duplicates),
            (&mut total.erased, answer.past),
        ] {
            *sum += count.min(left);
            left = left.saturating_sub(count);
        }
    }

    pub(in crate::service) async fn receive_instructions(
        &self,
        notice: InstructionNotice,
    ) -> Result<InstructionAnswer, Failure> {
        let mut caller = self.context.caller_from_token(&notice.token)?;
        caller.require_scope(TokenScope::Events)?;
        caller.asked_at = UnixMillis(notice.asked_ms);
        let CommandOutcome { accepted, duplicates, erased, .. } =
            self.store_foreign_instructions(&caller, &notice.instructions).await?;
        Ok(InstructionAnswer { accepted, duplicates, past: erased })
    }
}

fn event_to_instruction(event: &UserEvent) -> Instruction {
    Instruction {
        id: event.id.as_str().to_owned(),
        item: event.item.to_string(),
        is_unblock: matches!(event.kind, EventKind::Unblock | EventKind::Undo),
        at_ms: Some(event.at.0),
        blocked_ms: 0,
    }
}
