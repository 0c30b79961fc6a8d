//! Imports past events of many users of this domain. The law decides for each user, as if they had sent the events at
//! home. Rows can make what is stored of a user stricter, but never laxer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_auth::{TokenRefusal, VerifiedToken};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, EventId, Jurisdiction, Subject, UnixMillis};
use bailiwick_core::limits;
use bailiwick_core::policy::{
    AgeBand, Consent, Decision, EventPlacement, GlobalPrivacyControl, LimitKind, decide_with,
};
use bailiwick_core::time::DAY_MS;
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_users::{
    BEFORE_ANY_CHOICE, BuyerCensus, ChoicesInForce, DataOrigin, DataSource, EventKind, ImportClaim,
    ImportedChoices, StoredRequestFacts, UserClaim, UserEvent, UserPrivacyState,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::ChangeOrigin;
use bailiwick_proto::v1::imports_server::Imports;
use bailiwick_proto::v1::{self, ImportEventsResponse};
use bailiwick_proto::validate::{self, AttributeAccess, ImportRow, OrderCurrencies};
use bailiwick_raft::types::LogVersion;
use futures::StreamExt as _;
use tokio::task::coop::consume_budget;
use tonic::{Request, Response, Streaming};

use super::cross_domain::error_to_failure;
use super::orders::OrderLines;
use super::previous_imports::{FormerIdentities, FormerLine, NumberedRow};
use super::retractions::is_retraction;
use super::store::StoredEvents;
use super::{EventSender, EventService, PendingEvents, RecordError};
use crate::service::grpc::{RpcResult, collect_stream};
use crate::service::grpc_service::grpc_service;
use crate::service::log_decision::DecisionSubject;
use crate::service::user::access::LocalUser;

/// The users whose rows are fetched from other nodes at once.
pub(super) const CONCURRENT_USERS: usize = 64;
/// Nobody waits for a single command of an import, so it may take longer than an app's.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
const HOME_ABROAD: &str = "the person has a home in another domain";
const FORGOTTEN: &str = "the person was erased since, or started afresh";

/// Imports past events.
pub struct ImportService {
    pub(crate) events: Arc<EventService>,
    pub(crate) control: Arc<ControlState>,
}

/// The owner of some rows.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum RowOwner {
    User(Subject),
    /// The unknown buyer of the order with this number.
    Order(EventId),
}

/// The rows of one user in one call.
#[derive(Default)]
struct UserRows {
    /// The home and the age that the rows state together.
    stated: UserPrivacyState,
    choices: ImportedChoices,
    /// The events, each with its line.
    events: Vec<(u32, UserEvent)>,
    /// The lines without an event.
    choice_lines: Vec<u32>,
    /// The lines with a refusal or a child's age.
    restricting_lines: Vec<u32>,
    /// True if an event has no time. It may then be from before an erasure.
    lacks_times: bool,
    /// True if the former person of a line has refused. That may be this user, so the lines count as refused.
    has_former_refusal: bool,
    currencies: OrderCurrencies,
    former: FormerIdentities,
}

grpc_service!(
    /// Answers `/v1/import`.
    impl Imports for ImportService {
        async fn events(
            &self,
            request: Request<Streaming<v1::ImportedEvent>>,
        ) -> RpcResult<ImportEventsResponse> {
            let (caller, stream) = self.events.context.accept(request)?;
            self.events.users.require_local_user(&caller).await?;
            let rows = collect_stream(stream, "events", limits::EVENTS_MAX).await?;
            let mut report = ImportEventsResponse::default();
            let token = caller.require_token()?;
            self.events.users.shards.list_confirmed(COMMAND_TIMEOUT).await?;
            self.catch_up_with_catalog().await;
            let now = self.events.clock_monitor.now()?;
            let mut users = self.group_by_user(token, rows, now, &mut report).await?;
            for rows in users.values_mut() {
                let events = rows.events.iter_mut().map(|(_, event)| event);
                self.events.remap_order_item_ids(events.collect()).await?;
            }
            let events =
                users.values().map(|rows| rows.events.iter().map(|(_, event)| event).collect());
            let orders = self.events.read_orders(&events.into_iter().collect::<Vec<_>>()).await?;
            let mut imports: Vec<_> = users.into_iter().zip(orders).collect();
            // The users of one group follow one another, so that they share a command.
            imports.sort_by_cached_key(|((owner, _), _)| self.find_group(token, owner));
            let imports = imports
                .into_iter()
                .map(|((owner, rows), lines)| self.import_rows(token, owner, rows, lines));
            let mut parts = futures::stream::iter(imports.into_iter().collect::<Vec<_>>())
                .buffer_unordered(self.events.count_concurrent_users());
            // The rows of some users may be stored before a failure.
            let uncertain = |failure| Failure { kind: ErrorKind::Uncertain, ..failure };
            let mut lines = Vec::new();
            let mut buyers = BuyerCensus::default();
            while let Some(part) = parts.next().await {
                let (part, stored) = part.map_err(uncertain)?;
                report.add_part(part, |line| line);
                buyers.add_user(&stored.linked_purchases, &stored.counted_purchases);
                lines.extend(stored.lines);
            }
            // In the order of their hashes, the lines don't show which belong to one user.
            lines.sort_by(|a, b| a.hash.cmp(&b.hash));
            let sealing = self.events.seal_joint_pairs(buyers.into_joint_buyers(), COMMAND_TIMEOUT);
            let buyers = sealing.await.map_err(uncertain)?;
            self.events.mark_orders(&lines, &buyers).await.map_err(uncertain)?;
            Ok(Response::new(report))
        }

        async fn resolve_homes(
            &self,
            request: Request<v1::ResolveHomesRequest>,
        ) -> RpcResult<v1::ResolveHomesResponse> {
            let (caller, request) = self.events.context.accept(request)?;
            validate::validate_homes(&request)?;
            self.events.context.require_policy_lease()?;
            let no_domain =
                || Failure::new(ErrorKind::Refused, "no pack names a domain for the token's home");
            let domain = self.find_domain(caller.home()).ok_or_else(no_domain)?;
            let resolve = |code: String| {
                let domain = self.find_domain(&code.parse().ok()?)?;
                Some((code, domain.to_string()))
            };
            let view = self.control.view();
            Ok(Response::new(v1::ResolveHomesResponse {
                edge: view.domains.get(&domain).and_then(|found| found.edge_url.clone()),
                running_domains: view.domains.keys().map(DomainId::to_string).collect(),
                domain: domain.to_string(),
                homes: request.homes.into_iter().filter_map(resolve).collect(),
            }))
        }
    }
);

impl ImportService {
    /// Waits for the items that were imported a moment ago. Without a leader, this replica's catalog counts.
    async fn catch_up_with_catalog(&self) {
        let EventService { catalog_service, context, .. } = &*self.events;
        if let Some(group) = &catalog_service.group
            && !context.policy.leases.is_alone()
        {
            let _ = group.read_barrier(context.time_limits.write_timeout).await;
        }
    }

    fn find_group(&self, token: &VerifiedToken, owner: &RowOwner) -> usize {
        let EventService { users, context, .. } = &*self.events;
        users.shards.find_number(&match owner {
            RowOwner::User(subject) => {
                users.derive_person_key(&token.issuer, subject, context.domain())
            }
            RowOwner::Order(order) => users.shards.secret.unknown_buyer_key(order.as_str()),
        })
    }

    fn find_domain(&self, home: &Jurisdiction) -> Option<DomainId> {
        self.events.context.resolve_policy(home, home).home.domain.clone()
    }

    /// Sorts the valid rows of this domain by user. A row of another domain leaves no trace but its line number.
    async fn group_by_user(
        &self,
        token: &VerifiedToken,
        rows: Vec<v1::ImportedEvent>,
        now: UnixMillis,
        report: &mut ImportEventsResponse,
    ) -> Result<BTreeMap<RowOwner, UserRows>, Failure> {
        let mut valid = Vec::new();
        for (line, row) in (1..).zip(rows) {
            let choices = row.has_restriction().then(|| row.to_choices());
            let failure = match self.validate_row(token, row) {
                Ok(row) => {
                    valid.push((line, row));
                    continue;
                }
                Err(failure) => failure,
            };
            report.leave_out(&failure.message, 1, [line]);
            // A fault of the event must not cost the user their refusal.
            match choices.map(|row| self.validate_row(token, row)) {
                Some(Ok(row)) => valid.push((line, row)),
                Some(Err(failure)) => report.add_unstored_refusals(&failure.message, &[line]),
                None => {}
            }
        }

        let renames = self.events.link_renamed_users(token, &valid).await?;
        report.linked_ids = renames.linked_ids;
        // Only the former id knows where its user has moved.
        for (_, row) in &mut valid {
            if let Some(former) = row.person.as_ref().and_then(|id| renames.departed.get(id)) {
                row.person = Some(former.clone());
                row.former = None;
            }
        }

        let former_lines = self.events.find_lines_of_former_users(token, &valid).await?;
        let mut users = BTreeMap::new();
        for (line, row) in valid {
            let former_line = former_lines.get(&line).copied();
            if former_line == Some(FormerLine::Forgotten) {
                report.leave_out(FORGOTTEN, 1, [line]);
            }
            if let Err(failure) = self.add_row(token, (line, row), former_line, now, &mut users) {
                report.leave_out(&failure.message, 1, [line]);
            }
        }
        Ok(users)
    }

    fn validate_row(
        &self,
        token: &VerifiedToken,
        row: v1::ImportedEvent,
    ) -> Result<ImportRow, Failure> {
        let row = validate::validate_import_row(row)?;
        let home = row.home.as_ref().unwrap_or(&token.home);
        if self.find_domain(home).as_ref() != Some(self.events.context.domain()) {
            return Err(Failure::new(ErrorKind::Refused, "the home is not in the token's domain"));
        }
        if !token.may_speak_for(home) {
            return Err(TokenRefusal::Home.into());
        }
        Ok(row)
    }

    /// Gives a row's event to its former user, if that one has it already. Its age and refusal then hold for both users.
    fn add_row(
        &self,
        token: &VerifiedToken,
        (line, row): NumberedRow,
        former_line: Option<FormerLine>,
        now: UnixMillis,
        users: &mut BTreeMap<RowOwner, UserRows>,
    ) -> Result<(), Failure> {
        let home = row.home.unwrap_or_else(|| token.home.clone());
        let facts = StoredRequestFacts {
            location: home.clone(),
            home,
            service: token.app.service,
            age_band: row.age_band,
            age_assurance: row.age_assurance,
            gpc: if row.has_gpc {
                GlobalPrivacyControl::Sent
            } else {
                GlobalPrivacyControl::Absent
            },
            stated_at: UnixMillis(0),
        };
        let order = row.event.as_ref().and_then(|event| event.order.clone());
        let owner = row.person.map(RowOwner::User).or(order.map(RowOwner::Order));
        let owner = owner.ok_or_else(|| Failure::invalid_field("person", "person is empty"))?;
        let mut rows = users.entry(owner).or_default();
        let choices = ImportedChoices::from_row(row.choices, row.answered_at, row.at);
        rows.stated = rows.stated.merge(UserClaim::ImportedFacts(&facts))?;
        rows.choices.add_row(choices);
        if facts.is_minor() || choices.has_refusal() {
            rows.restricting_lines.push(line);
        }
        let Some(event) = row.event else {
            rows.choice_lines.push(line);
            return Ok(());
        };
        if former_line == Some(FormerLine::Forgotten) {
            return Ok(());
        }
        rows.has_former_refusal |= former_line == Some(FormerLine::Refused);
        if former_line == Some(FormerLine::Stored)
            && let Some(subject) = row.former.as_ref().and_then(|former| former.person.clone())
        {
            // A consent would link counted events under an id that the app's erasure misses.
            rows = users.entry(RowOwner::User(subject)).or_default();
            rows.stated = rows.stated.merge(UserClaim::ImportedFacts(&facts))?;
            rows.choices.add_row(choices.select_refusals());
        }
        rows.currencies.check_event("", &event)?;
        if let Some(former) = row.former
            && (!former.ids.is_empty() || former.order.is_some())
        {
            rows.former.insert(event.id.clone(), former);
        }
        rows.lacks_times |= event.at.is_none();
        rows.events.push((line, self.events.to_user_event(event, AttributeAccess::Full, now)));
        Ok(())
    }

    /// Stores the rows' choices where they hold. Returns the facts and the choices by which their events are decided,
    /// or `None` for a user of another domain.
    async fn merge_rows(
        &self,
        user: &LocalUser,
        rows: &UserRows,
        report: &mut ImportEventsResponse,
    ) -> Result<Option<(StoredRequestFacts, ChoicesInForce)>, Failure> {
        let users = &self.events.users;
        let is_abroad = |facts: &StoredRequestFacts| {
            self.find_domain(&facts.home).as_ref() != Some(self.events.context.domain())
        };
        let known = users.cached_privacy_state(user)?;
        let lives_here = !known.has_left() && !known.facts().is_some_and(is_abroad);
        if !lives_here {
            return Ok(None);
        }
        let Some(stated) = rows.stated.facts() else {
            return Ok(None);
        };
        let had_age = known.minor_age();
        let known = self.store_choices(user, rows.choices, known).await?;
        let known = known.merge(UserClaim::ImportedFacts(stated))?;
        if known.contradicts(rows.choices) {
            let lines = rows.events.len() + rows.choice_lines.len();
            report.conflicts = u32::try_from(lines).unwrap_or(u32::MAX);
        }

        // A child's age is stored even if no event is linked, so that a later file can't make an adult of the child.
        let has_facts =
            stated.age_band != AgeBand::Unknown || stated.gpc == GlobalPrivacyControl::Sent;
        let is_on_record =
            has_facts && !rows.choice_lines.is_empty() && !known.is_moved_or_erased();
        if let Some(facts) = known.facts()
            && (is_on_record || known.minor_age() != had_age)
        {
            users.note_facts(user, facts, self.events.context.now(), true).await?;
        }

        let refusals = rows.choices.select_refusals().to_answers();
        let consent = match refusals.consent {
            Some(refusal) => refusal,
            None if rows.has_former_refusal => Consent::Refused,
            None => Consent::None,
        };
        let line =
            DataOrigin { at: self.events.context.now(), source: DataSource::Import(consent) };
        let mut of_lines = known.check_access(line).choices;
        // A refusal that is not stored holds for its own lines.
        of_lines.sensitive = refusals.sensitive.unwrap_or(of_lines.sensitive);
        of_lines.toggle = refusals.toggle.unwrap_or(of_lines.toggle);
        Ok(known.facts().map(|facts| (facts.clone(), of_lines)))
    }

    /// Sends the new refusals of a user who has moved away to the new home. Returns false if a restriction can't go there.
    async fn forward_restrictions(
        &self,
        user: &LocalUser,
        rows: &UserRows,
    ) -> Result<bool, Failure> {
        let EventService { context, users, .. } = &*self.events;
        let known = users.read_known(user)?;
        // Without a memory of the last import, a nightly file would override every new consent.
        if !known.has_left()
            || user.shard.group.require_log_version(LogVersion::IMPORTED_ANSWERS).is_err()
        {
            return Ok(false);
        }

        // The refusals are queued first, because once they are stored, a repeated import finds nothing new.
        for patch in known.list_new_refusals(rows.choices, context.now()) {
            if !users.forward_refusals(user, &patch.to_refusals(), patch.requested_at).await? {
                return Ok(false);
            }
        }
        let is_age_known = rows.stated.minor_age().is_none() || known.minor_age().is_some();
        // A permission only notes that the file no longer refuses.
        if rows.choices.has_refusal() || known.has_refusal() {
            self.store_choices(user, rows.choices, known).await?;
        }
        Ok(is_age_known)
    }

    /// Merges an import's choices into those that are `known`, and returns the result.
    async fn store_choices(
        &self,
        user: &LocalUser,
        choices: ImportedChoices,
        mut known: UserPrivacyState,
    ) -> Result<UserPrivacyState, Failure> {
        let EventService { context, users, .. } = &*self.events;
        let now = context.now();
        let is_remembered =
            user.shard.group.require_log_version(LogVersion::IMPORTED_ANSWERS).is_ok();
        let refusals = choices.select_refusals();
        let has_refusal = choices.has_refusal();
        let has_others = refusals.to_answers() != choices.to_answers();

        // An erasure stops a permission from before it, and no refusal.
        for (is_stated, choices, requested_at) in
            [(has_others, choices, BEFORE_ANY_CHOICE), (has_refusal, refusals, now)]
        {
            if !is_stated {
                continue;
            }
            let claim = ImportClaim { choices, now, is_remembered };
            let merged =
                users.merge_choices(user, UserClaim::ImportedChoices(&claim), requested_at);
            known = match merged.await {
                // A tombstone is later than any row's consent.
                Err(failure) if failure.kind == ErrorKind::Stale => users.read_known(user)?,
                merged => merged?,
            };
        }
        if has_refusal {
            users.share_choices(user).await?;
        }
        Ok(known)
    }

    async fn import_rows(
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
