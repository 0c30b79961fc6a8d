//! Stores the events of one user, or of one order without a customer, as the policy decides.

use bailiwick_auth::VerifiedToken;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{EventId, Subject, UnixMillis};
use bailiwick_core::policy::{Decision, EventPlacement, LimitKind, decide_with};
use bailiwick_core::time::DAY_MS;
use bailiwick_node_users::{BEFORE_ANY_CHOICE, DataOrigin, EventKind, ImportClaim, UserClaim};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::ChangeOrigin;
use bailiwick_proto::v1::ImportEventsResponse;
use bailiwick_raft::types::LogVersion;
use tokio::task::coop::consume_budget;

use super::rows::{RowOwner, UserRows};
use super::{COMMAND_TIMEOUT, FORGOTTEN, ImportService};
use crate::service::events::cross_domain::error_to_failure;
use crate::service::events::orders::OrderLines;
use crate::service::events::retractions::is_retraction;
use crate::service::events::store::StoredEvents;
use crate::service::events::{EventSender, EventService, PendingEvents, RecordError};
use crate::service::log_decision::DecisionSubject;
use crate::service::user::access::LocalUser;

const HOME_ABROAD: &str = "the person has a home in another domain";

impl ImportService {
    pub(super) async fn import_rows(
        &self,
        token: &VerifiedToken,
        owner: RowOwner,
        rows: UserRows,
        mut orders: OrderLines,
    ) -> Result<(ImportEventsResponse, StoredEvents), Failure> {
        consume_budget().await;
        for (id, line) in &mut orders {
            line.is_renumbered = rows.former.contains_key(id);
        }
        match owner {
            RowOwner::User(subject) => self.import_user(token, subject, rows, orders).await,
            RowOwner::Order(order) => self.import_unowned_order(order, rows, orders).await,
        }
    }

    /// Counts an order without a customer, under the law of the home that its rows state. No consent can link it.
    async fn import_unowned_order(
        &self,
        order: EventId,
        rows: UserRows,
        orders: OrderLines,
    ) -> Result<(ImportEventsResponse, StoredEvents), Failure> {
        let EventService { context, users, clock_monitor, .. } = &*self.events;
        let mut report = ImportEventsResponse::default();
        let (lines, events): (Vec<_>, Vec<_>) = rows.events.into_iter().unzip();
        let LocalUser { key, shard } =
            users.locate_key(users.shards.secret.unknown_buyer_key(order.as_str())).await?;
        let Some(facts) = rows.stated.facts().cloned() else {
            return Ok((report, StoredEvents::default()));
        };
        if shard.group.require_log_version(LogVersion::BASKETS).is_err() {
            let reason = "an order without a customer needs `cluster finalize-upgrade` first";
            leave_out_all(reason, lines, &mut report);
            return Ok((report, StoredEvents::default()));
        }
        let policy = context.require_policy(&facts.home, &facts.location)?;
        let claim = ImportClaim { choices: rows.choices, now: context.now(), is_remembered: false };
        let buyer = rows.stated.merge(UserClaim::ImportedChoices(&claim))?;
        let request_facts =
            facts.to_request_facts(buyer.check_access(DataOrigin::from_request(None)).choices);
        let decision = decide_with(&policy, &request_facts);
        let logged = DecisionSubject {
            operation: "import",
            user: None,
            home: &facts.home,
            location: &facts.location,
        };
        users.log_user_decision(logged, &request_facts, &decision)?;
        let pending = PendingEvents {
            key,
            shard,
            events,
            facts,
            encrypted_user_id: None,
            requested_at: clock_monitor.now()?,
            sender: EventSender::Import,
            may_be_guest: false,
            issued_at_max: None,
            is_buffered: false,
            link_cutoff: Some(UnixMillis(i64::MAX)),
            timeout: COMMAND_TIMEOUT,
        };
        let stored = self.events.store_unowned_order(&pending, &decision, &orders).await;
        let stored = stored.map_err(error_to_failure)?;
        report_outcome(&stored, &decision, &lines, &mut report);
        Ok((report, stored))
    }

    async fn import_user(
        &self,
        token: &VerifiedToken,
        subject: Subject,
        mut rows: UserRows,
        mut orders: OrderLines,
    ) -> Result<(ImportEventsResponse, StoredEvents), Failure> {
        let EventService { context, users, clock_monitor, .. } = &*self.events;
        let mut report = ImportEventsResponse::default();
        let now = clock_monitor.now()?;
        let list_lines = || {
            rows.events.iter().map(|(line, _)| line).chain(&rows.choice_lines).copied().collect()
        };
        let user = match users.locate_subject(token, &subject).await {
            Err(failure) if failure.kind != ErrorKind::Unavailable => {
                leave_out_all(&failure.message, list_lines(), &mut report);
                report.add_unstored_refusals(&failure.message, &rows.restricting_lines);
                return Ok((report, StoredEvents::default()));
            }
            found => found?.with_origin(ChangeOrigin::Import),
        };
        let Some((facts, choices)) = self.merge_rows(&user, &rows, &mut report).await? else {
            leave_out_all(HOME_ABROAD, list_lines(), &mut report);
            if !Box::pin(self.forward_restrictions(&user, &rows)).await? {
                report.add_unstored_refusals(HOME_ABROAD, &rows.restricting_lines);
            }
            return Ok((report, StoredEvents::default()));
        };
        report.choices = u32::try_from(rows.choice_lines.len()).unwrap_or(u32::MAX);
        if rows.events.is_empty() && report.choices > 0 {
            return Ok((report, StoredEvents::default()));
        }
        let policy = context.require_policy(&facts.home, &facts.location)?;
        let request_facts = facts.to_request_facts(choices);
        let decision = decide_with(&policy, &request_facts);
        let LocalUser { key, shard } = user.clone();
        if shard.group.require_log_version(LogVersion::EXPIRY).is_err() {
            let undos = rows.events.extract_if(.., |(_, event)| event.kind == EventKind::Undo);
            let lines = undos.map(|(line, _)| line).collect();
            leave_out_all("an undo needs `cluster finalize-upgrade` first", lines, &mut report);
        }
        let days = i64::from(policy.policy.limits.get(LimitKind::EventsDays));
        let needs_name = rows.events.iter().any(|(_, event)| is_retraction(event.kind));
        let name =
            needs_name.then(|| users.seal_subject(token, &subject, &facts.home)).transpose()?;
        let (lines, events): (Vec<_>, _) = rows.events.into_iter().unzip();
        let mut pending = PendingEvents {
            key,
            shard,
            events,
            facts,
            encrypted_user_id: name,
            requested_at: if rows.lacks_times { BEFORE_ANY_CHOICE } else { now },
            sender: EventSender::Import,
            may_be_guest: false,
            issued_at_max: None,
            is_buffered: false,
            link_cutoff: Some(now.plus_ms(-days * DAY_MS)),
            timeout: COMMAND_TIMEOUT,
        };

        // Rows that are only counted, or forgotten, leave no trace of their user.
        let is_linked = matches!(decision.linked_placement, EventPlacement::Linked(_))
            && !pending.events.is_empty()
            && !self.events.are_all_forgotten(&pending)?;
        let logged = DecisionSubject {
            operation: "import",
            user: is_linked.then_some(&user),
            home: &pending.facts.home,
            location: &pending.facts.location,
        };
        users.log_user_decision(logged, &request_facts, &decision)?;

        self.events.remap_undo_item_ids(&mut pending)?;
        let marks =
            self.events.inherit_former_states(&mut pending, &rows.former, &mut orders).await?;
        let mut stored = self.store_rows(&pending, &decision, lines, &orders, &mut report).await?;
        stored.lines.extend(marks);
        Ok((report, stored))
    }

    /// Stores the events of one user, and tells in the report what became of their `lines`.
    async fn store_rows(
        &self,
        pending: &PendingEvents,
        decision: &Decision,
        lines: Vec<u32>,
        orders: &OrderLines,
        report: &mut ImportEventsResponse,
    ) -> Result<StoredEvents, Failure> {
        pending.check_kinds()?;
        match self.events.store_or_redirect(pending, decision, Some(orders)).await {
            Ok(stored) => {
                report_outcome(&stored, decision, &lines, report);
                Ok(stored)
            }
            Err(RecordError::Failed(failure))
                if matches!(failure.kind, ErrorKind::Invalid | ErrorKind::Refused) =>
            {
                leave_out_all(&failure.message, lines, report);
                Ok(StoredEvents::default())
            }
            Err(RecordError::Failed(failure)) => Err(failure),
            Err(RecordError::NoQuorum) => {
                let message = "a group of users has no quorum; check its nodes and their disks";
                Err(Failure::new(ErrorKind::Uncertain, message))
            }
        }
    }
}

/// Tells in the report what became of a user's rows. The group says how many it left out, but not which.
fn report_outcome(
    stored: &StoredEvents,
    decision: &Decision,
    lines: &[u32],
    report: &mut ImportEventsResponse,
) {
    let sent = u32::try_from(lines.len()).unwrap_or(u32::MAX);
    let lines_if_all = |count: u32| {
        let named = if count == sent { lines } else { &[] };
        named.iter().copied()
    };
    let (total, _) = stored.total();
    report.linked = stored.linked.0.accepted.saturating_sub(total.undone + total.unmatched);
    report.counted = stored.counted.0.accepted;
    report.undone = total.undone;
    if decision.event_placement == EventPlacement::Aggregate {
        report.not_undone = total.unmatched;
    }
    report.duplicates = total.duplicates;
    report.leave_out(FORGOTTEN, total.erased, lines_if_all(total.erased));
    let barred = sent.saturating_sub(total.accepted + total.duplicates + total.erased);
    let codes: Vec<_> = decision.reasons.iter().map(|code| code.to_string()).collect();
    let reason = format!("the policy allows no storage ({})", codes.join(", "));
    report.leave_out(&reason, barred, lines_if_all(barred));
}

fn leave_out_all(reason: &str, lines: Vec<u32>, report: &mut ImportEventsResponse) {
    report.leave_out(reason, u32::try_from(lines.len()).unwrap_or(u32::MAX), lines);
}
