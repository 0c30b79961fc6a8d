//! Brings a visitor's blocks home, so that they hold everywhere. A dislike travels as a block: the rating stays here.

use std::time::Duration;

use bailiwick_auth::TokenScope;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_core::policy::{Decision, EventPlacement};
use bailiwick_net::rpc;
use bailiwick_node_users::{CommandOutcome, EventKind, UserEvent};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{DelayedBlocks, Instruction, InstructionAnswer, InstructionNotice};
use bailiwick_proto::store::ChangeOrigin;

use super::store::StoredEvents;
use super::{EventService, PendingEvents};
use crate::service::caller::VerifiedCaller;
use crate::service::outbox::NoticeSource;
use crate::service::remote_domain::FORMAT;

/// The time for a write at home.
const HOME_TIMEOUT: Duration = Duration::from_millis(500);

impl EventService {
    /// Sends the instructions among a visitor's events home, and adds the outcome to `stored`.
    pub(super) async fn send_instructions_home(
        &self,
        caller: &VerifiedCaller,
        pending: &PendingEvents,
        decision: &Decision,
        stored: &mut StoredEvents,
    ) {
        let here = self.context.domain();
        let Some(home) = decision.home_domain.as_ref().filter(|home| *home != here) else { return };
        let events: Vec<_> = pending
            .events
            .iter()
            .filter(|event| {
                // At home an undo lifts any block of its item. So one that may mean another event goes only if it found one.
                event.undo.as_ref().map_or(event.kind.is_instruction(), |target| {
                    match target.kind {
                        EventKind::Block if target.event.is_none() => true,
                        EventKind::Block | EventKind::Dislike => stored.linked.0.undone > 0,
                        _ => false,
                    }
                })
            })
            .collect();
        if events.is_empty() {
            return;
        }
        let notice = InstructionNotice {
            format: FORMAT,
            token: caller.token.clone().unwrap_or_default(),
            instructions: events.iter().copied().map(event_to_instruction).collect(),
            asked_ms: caller.requested_at.0,
        };
        let client = self.users.remote_domains.with_timeout(HOME_TIMEOUT).for_caller(caller);
        let answer = match client.call_domain::<rpc::VisitorInstructions>(home, &notice).await {
            Err(failure) if !is_final(&failure) => {
                Box::pin(self.delay_instructions(caller, pending, home, &notice.instructions)).await
            }
            answer => answer,
        };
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

    /// Leaves instructions to the outbox, if the user's pack lets this domain store them.
    async fn delay_instructions(
        &self,
        caller: &VerifiedCaller,
        pending: &PendingEvents,
        home: &DomainId,
        instructions: &[Instruction],
    ) -> Result<InstructionAnswer, Failure> {
        let policy = self.context.resolve_policy(caller.home(), caller.home());
        if !pending.shard.has_outbox() || !policy.home.reach.contains(self.context.domain()) {
            return Err(Failure::unavailable("the instructions can't wait in this domain"));
        }
        let user = pending.user();
        let source = NoticeSource {
            user: &user,
            name: self.users.encrypt_user_id(caller)?,
            requested_at: caller.stated_at,
        };
        self.users.queue_blocks(&source, home, instructions).await?;
        let accepted = u32::try_from(instructions.len()).unwrap_or(u32::MAX);
        Ok(InstructionAnswer { accepted, ..InstructionAnswer::default() })
    }

    /// Stores instructions from another domain's outbox. Their token may have expired, so none is later than its request.
    pub(in crate::service) async fn receive_delayed_blocks(
        &self,
        token: &str,
        mut blocks: DelayedBlocks,
        requested_at: UnixMillis,
    ) -> Result<(), Failure> {
        for instruction in &mut blocks.instructions {
            instruction.at_ms = Some(instruction.at_ms().min(requested_at.0));
        }
        let store = async {
            let caller = self.context.caller_from_token_at(token, requested_at)?;
            let caller = VerifiedCaller { requested_at, stated_at: requested_at, ..caller };
            caller.require_scope(TokenScope::Events)?;
            self.store_foreign_instructions(&caller, &blocks.instructions, ChangeOrigin::Outbox)
                .await
        };
        match store.await {
            Err(failure) if !is_final(&failure) => Err(failure),
            _ => Ok(()),
        }
    }

    pub(in crate::service) async fn receive_instructions(
        &self,
        notice: InstructionNotice,
    ) -> Result<InstructionAnswer, Failure> {
        let mut caller = self.context.caller_from_token(&notice.token)?;
        caller.require_scope(TokenScope::Events)?;
        caller.requested_at = UnixMillis(notice.asked_ms);
        let CommandOutcome { accepted, duplicates, erased, .. } = self
            .store_foreign_instructions(&caller, &notice.instructions, ChangeOrigin::Request)
            .await?;
        Ok(InstructionAnswer { accepted, duplicates, past: erased })
    }
}

/// Returns whether home would refuse the same instructions again.
fn is_final(failure: &Failure) -> bool {
    matches!(failure.kind, ErrorKind::Invalid | ErrorKind::Refused | ErrorKind::Unauthenticated)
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
