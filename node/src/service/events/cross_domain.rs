//! Stores the instructions and events that other domains send to a user's home.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::limits;
use bailiwick_core::policy::Decision;
use bailiwick_node_users::{CommandOutcome, CommandRefusal, CountingPolicy, EventKind, UserEvent};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::Instruction;
use bailiwick_proto::store::{ChangeOrigin, EventRecord};
use bailiwick_raft::types::LogVersion;

use super::store::add_outcome;
use super::{EventSender, EventService, PendingEvents, RecordError};
use crate::service::caller::VerifiedCaller;
use crate::service::user::access::LocalUser;

impl EventService {
    pub(in crate::service) async fn store_foreign_instructions(
        &self,
        caller: &VerifiedCaller,
        instructions: &[Instruction],
        origin: ChangeOrigin,
    ) -> Result<CommandOutcome, Failure> {
        let mut pending = self.begin_at_home(caller).await?;
        pending.shard = pending.shard.with_origin(origin);
        let now = self.clock_monitor.now()?;
        let mut total = Default::default();
        for part in instructions.chunks(limits::EVENTS_MAX) {
            let events: Vec<_> =
                part.iter().map(|one| instruction_to_event(one, now)).collect::<Result<_, _>>()?;
            let stored = self.store_instructions(&pending, &events).await;
            add_outcome(&mut total, &stored.map_err(error_to_failure)?);
            self.share_blocks(&pending, &events).await.map_err(error_to_failure)?;
        }
        if total.0.accepted > 0 {
            self.users.note_token_of_change(caller, &pending.user()).await;
        }
        Ok(total.0)
    }

    /// Stores events that `decision` links.
    pub(in crate::service) async fn store_moved_events(
        &self,
        caller: &VerifiedCaller,
        events: &[UserEvent],
        decision: &Decision,
    ) -> Result<CommandOutcome, Failure> {
        let mut pending = self.begin_at_home(caller).await?;
        let mut total = Default::default();
        pending.shard = pending.shard.with_origin(ChangeOrigin::Transfer);
        for part in events.chunks(limits::EVENTS_MAX) {
            let stored =
                self.store_linked(&pending, part, CountingPolicy::from_decision(decision)).await;
            add_outcome(&mut total, &stored.map_err(error_to_failure)?);
        }
        Ok(total.0)
    }

    async fn begin_at_home(&self, caller: &VerifiedCaller) -> Result<PendingEvents, Failure> {
        self.users.require_local_home(caller)?;
        let user = self.users.locate_user(caller).await?;
        user.shard.group.require_log_version(LogVersion::INSTRUCTIONS)?;
        Ok(self.begin_batch(caller, user))
    }

    /// Returns an empty batch for events from another domain.
    pub(super) fn begin_batch(&self, caller: &VerifiedCaller, user: LocalUser) -> PendingEvents {
        let LocalUser { key, shard } = user;
        PendingEvents {
            encrypted_user_id: None,
            key,
            shard,
            events: Vec::new(),
            sender: EventSender::Browser,
            may_be_guest: caller.is_guest(),
            facts: caller.facts_at_home(self.context.anonymous_service),
            requested_at: caller.requested_at,
            issued_at_max: caller.issued_at_max(),
            is_buffered: false,
            link_cutoff: None,
            timeout: self.context.time_limits.write_timeout,
        }
    }
}

fn instruction_to_event(
    instruction: &Instruction,
    now: UnixMillis,
) -> Result<UserEvent, CommandRefusal> {
    let Instruction { id, item, is_unblock, at_ms, .. } = instruction.clone();
    let kind = if is_unblock { EventKind::Unblock } else { EventKind::Block };
    UserEvent::from_record(&EventRecord {
        id,
        item,
        kind: kind.as_str().into(),
        at_ms: at_ms.unwrap_or(now.0),
        ..EventRecord::default()
    })
}

pub(super) fn error_to_failure(error: RecordError) -> Failure {
    match error {
        RecordError::Failed(failure) => failure,
        RecordError::NoQuorum => {
            Failure::new(ErrorKind::Uncertain, "the home has no quorum; send the request again")
        }
    }
}
