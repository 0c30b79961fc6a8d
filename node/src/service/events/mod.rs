//! Event ingestion. A policy decision says where an event may be stored. The event is then encrypted, and the node
//! acknowledges it once a quorum has it on disk.
//!
//! Before events are dropped or only counted, the node asks the Raft leader for the latest consent. A replica may be
//! one second behind, and a user who has just consented would otherwise lose these events for good.
//!
//! Events about items that are not in the catalog are stored, but not counted.

mod batch;
mod buffered;
mod cross_domain;
mod feedback;
mod import;
mod late_events;
mod orders;
mod previous_imports;
mod renamed_items;
mod retractions;
mod revenue;
mod sorting;
mod store;
mod tallies;
mod visitor_instructions;

use std::sync::Arc;
use std::time::Duration;

use bailiwick_auth::TokenScope;
use bailiwick_base::injected_bug;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, Jurisdiction, UnixMillis};
use bailiwick_core::policy::{
    ApplicablePolicy, Decision, EventPlacement, HomeStatus, PersonalizationToggle, RequestFacts,
    decide_with,
};
use bailiwick_node_cluster::replication::ClockMonitor;
use bailiwick_node_ranking::catalog::ItemCatalog;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::event_buffer::EventBuffer;
use bailiwick_node_users::{
    CommandOutcome, DataDisposition, DataOrigin, DataSource, EventKind, StoredRequestFacts,
    UserClaim, UserEvent, is_younger,
};
use bailiwick_proto::caller::read_caller;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::SliceNoticeAnswer;
use bailiwick_proto::routes::PublicRequest as _;
use bailiwick_proto::store::Sealed;
use bailiwick_proto::v1;
use bailiwick_proto::v1::events_server::Events;
use bailiwick_proto::validate::{self, AttributeAccess, CheckedEvent, EventBatch};
use bailiwick_raft::store::blocking::BlockingExecutor;
use bailiwick_raft::types::LogVersion;
use tokio::time::{Instant, timeout};
use tonic::{Request, Response};

pub use self::import::ImportService;
use super::caller::VerifiedCaller;
use super::degraded::Degradation;
use super::grpc::RpcResult;
use super::grpc_service::grpc_service;
use super::log_decision::DecisionSubject;
use super::user::access::LocalUser;
use super::user::context::{ContextUse, UserContext};
use super::{CatalogService, RevisionTracker, ServiceContext, UserAccess, UserShard};
use crate::shards::ForwardOutcome;

/// The delay before an app should retry events that failed because the user's home domain was slow to answer.
const HOME_RETRY_DELAY: Duration = Duration::from_millis(500);

/// The party that sent events.
#[derive(Clone, Copy, PartialEq, Eq)]
enum EventSender {
    /// Anybody with a user's token.
    Browser,
    /// The shop's backend, with an API key.
    Backend,
    /// The shop, in an import.
    Import,
}

/// The sender of a request with events, and the policy that applies to them.
#[derive(Clone, Copy)]
struct IngestContext<'a> {
    caller: &'a VerifiedCaller,
    policy: &'a ApplicablePolicy,
    /// The consent receipt that the app sent.
    receipt: Option<&'a str>,
}

/// The events of one request that are not stored yet.
#[derive(Clone)]
struct PendingEvents {
    key: UserKey,
    shard: UserShard,
    events: Vec<UserEvent>,
    sender: EventSender,
    /// Whether the sender may be a guest. Always true for buffered browser events, because the buffer doesn't keep the
    /// token.
    may_be_guest: bool,
    /// The user's encrypted id, if retractions must be sent on to other domains.
    encrypted_user_id: Option<Sealed>,
    facts: StoredRequestFacts,
    /// The time when the router received the events.
    requested_at: UnixMillis,
    /// The latest time at which the sender's token can have been issued, if that is known.
    issued_at_max: Option<UnixMillis>,
    /// Whether the events come from the buffer, and not directly from a request.
    is_buffered: bool,
    /// The time before which an event is too old to be linked. Only an import has one.
    link_cutoff: Option<UnixMillis>,
    /// The timeout for each Raft proposal.
    timeout: Duration,
}

impl PendingEvents {
    fn user(&self) -> LocalUser {
        LocalUser { key: self.key, shard: self.shard.clone() }
    }

    /// Returns the time and origin of an event that happened at `at`. `UserPrivacyState::check_access` compares
    /// them with the user's privacy choices and erasures.
    fn to_origin(&self, at: UnixMillis) -> DataOrigin {
        let Self { requested_at, issued_at_max, is_buffered, .. } = *self;
        DataOrigin { at, source: DataSource::Request { requested_at, issued_at_max, is_buffered } }
    }

    /// Returns whether the shard's log version is new enough to deduplicate the lines of an order.
    fn supports_order_dedup(&self) -> bool {
        self.shard.group.require_log_version(LogVersion::ORDER_CLAIMS).is_ok()
    }

    /// Checks that all replicas of the shard support the kinds of the events.
    fn check_kinds(&self) -> Result<(), Failure> {
        for event in &self.events {
            let version = match event.kind {
                EventKind::Undo => LogVersion::UNDO,
                EventKind::Cart | EventKind::Unblock => LogVersion::INSTRUCTIONS,
                _ => LogVersion::FIRST,
            };
            self.shard.group.require_log_version(version)?;
        }
        Ok(())
    }
}

/// The first destination of a user's events.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WritePath {
    /// The user's Raft group.
    Group,
    /// The user's Raft group, for an entry of a batch. This replica has caught up with the leader
    /// since the batch arrived.
    Batch,
    /// The buffer, because forwarding had an unknown outcome and a replica may have stored the events. The group drops
    /// such duplicates when the buffer delivers them.
    Buffer,
    /// The buffer, because an earlier entry of the same user and batch is waiting there.
    BehindBuffered,
}

/// The reason why a group did not store events.
enum RecordError {
    /// The group lacks a quorum, so the events may be buffered.
    NoQuorum,
    Failed(Failure),
}

impl From<Failure> for RecordError {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

/// Records events: decides where each may be stored, and buffers those whose group lacks a quorum.
pub struct EventService {
    pub(crate) context: Arc<ServiceContext>,
    pub(crate) users: Arc<UserAccess>,
    pub(crate) revisions: Arc<RevisionTracker>,
    /// The buffer for events whose Raft group lacks a quorum.
    pub(crate) buffer: Arc<EventBuffer>,
    pub(crate) unsent_counts: super::UnsentCounts,
    /// The traffic splits of A/B tests and the exposure counts that rankings use.
    pub(crate) traffic_allocation: super::report::TrafficAllocation,
    pub(crate) offload: BlockingExecutor,
    /// The clock for the timestamps of events and buffered batches.
    pub(crate) clock_monitor: ClockMonitor,
    /// The catalog. Only events about its items are counted.
    pub(crate) catalog: Arc<ItemCatalog>,
    /// The catalog's service, whose Raft group tells whether `catalog` is up to date.
    pub(crate) catalog_service: Arc<CatalogService>,
}

grpc_service!(
    /// Handles `/v1/events`.
    impl Events for EventService {
        async fn record(
            &self,
            request: Request<v1::RecordEventsRequest>,
        ) -> RpcResult<v1::RecordEventsResponse> {
            let claimed_caller = read_caller(request.metadata())?;
            let (_, connection, request) = request.into_parts();
            let caller = self
                .context
                .admit_caller(v1::RecordEventsRequest::METHOD, claimed_caller.clone())?;

            let timeout = self.context.time_limits.events_timeout;
            let forwarded =
                self.users.forward_call(&caller, claimed_caller, &request, timeout).await;
            let response = match forwarded {
                ForwardOutcome::Answered(response) => response,
                ForwardOutcome::Declined => {
                    self.record_for(&caller, request, WritePath::Group).await?
                }
                ForwardOutcome::Uncertain => {
                    self.record_for(&caller, request, WritePath::Buffer).await?
                }
            };
            Ok(self.users.attach_routing_hint(&caller, &connection, response))
        }

        async fn record_batch(
            &self,
            request: Request<v1::RecordEventsBatchRequest>,
        ) -> RpcResult<v1::RecordEventsBatchResponse> {
            let claimed_caller = read_caller(request.metadata())?;
            let (backend, batch) = self.context.accept(request)?;
            Ok(Response::new(self.handle_batch(&backend, Some(&claimed_caller), batch).await?))
        }

        async fn record_feedback(
            &self,
            request: Request<v1::FeedbackRequest>,
        ) -> RpcResult<v1::FeedbackResponse> {
            let (caller, request) = self.context.accept(request)?;
            Ok(Response::new(self.count_feedback(&caller, &request).await?))
        }
    }
);

impl EventService {
    /// Records a user's events, and counts their reactions to recommendations for the report.
    pub(super) async fn record_for(
        &self,
        caller: &VerifiedCaller,
        request: v1::RecordEventsRequest,
        path: WritePath,
    ) -> Result<v1::RecordEventsResponse, Failure> {
        // Rare paths are boxed here and below, to keep the future of the common path small.
        if caller.is_anonymous() {
            return Box::pin(self.record_guest_events(caller, request)).await;
        }

        let started_at = Instant::now();
        let mut batch = validate::validate_events(request.clone())?;
        let validation_errors = std::mem::take(&mut batch.errors);
        let mut response = match self.record_events(caller, batch, path).await {
            Ok(response) => response,
            // Report the outcome as uncertain, because the replica that we forwarded to may have
            // stored the events.
            Err(failure) if path == WritePath::Buffer => {
                return Err(Failure { kind: ErrorKind::Uncertain, ..failure });
            }
            Err(failure) => return Err(failure),
        };
        response.errors.extend(validation_errors);

        // Counting is best effort, because the events are already safe and a retry would only find duplicates. It is
        // skipped if waiting for the group has used up the request's time.
        let limits = &self.context.time_limits;
        let deadline_passed =
            response.revision.is_none() && started_at.elapsed() >= limits.events_timeout;
        if response.accepted > 0 && !deadline_passed {
            let counting = self.count_reactions(caller, &request.events, &response.errors);
            match timeout(limits.read_timeout, counting).await {
                Ok(Ok(_)) => {}
                // Only the kind is logged, so that nothing from the user's events can enter the log.
                Ok(Err(failure)) => {
                    tracing::debug!(kind = failure.kind.as_str(), "failed to count reactions");
                }
                Err(_elapsed) => tracing::debug!("timed out counting reactions"),
            }
        }
        Ok(response)
    }

    /// Stores the events where the policy decision allows it, or buffers them if that isn't possible right now.
    async fn record_events(
        &self,
        caller: &VerifiedCaller,
        batch: EventBatch,
        path: WritePath,
    ) -> Result<v1::RecordEventsResponse, Failure> {
        let token = caller.require_scope(TokenScope::Events)?;
        token.role.check_events(batch.events.iter().map(|event| event.kind))?;

        if let Err(failure) = self.context.require_policy_lease() {
            return Box::pin(self.buffer_undecided(caller, batch.events, failure)).await;
        }
        let policy = self.resolve_events_policy(&token.home, &caller.location, &batch.events)?;
        self.users.require_known_domain(caller, &policy)?;

        let local_user = match self.users.locate_user(caller).await {
            Ok(user) => user,
            Err(failure) if failure.kind == ErrorKind::Unavailable => {
                return Box::pin(self.buffer_undecided(caller, batch.events, failure)).await;
            }
            Err(failure) => return Err(failure),
        };
        let mut pending = self.prepare_events(caller, local_user.clone(), batch.events)?;
        pending.check_kinds()?;
        if path == WritePath::Batch {
            pending.timeout = self.context.time_limits.write_timeout;
        }

        let ctx = IngestContext { caller, policy: &policy, receipt: batch.receipt.as_deref() };
        let user = self.load_user(ctx, &local_user).await?;
        let mut facts = user.request_facts(caller, self.context.anonymous_service);
        let is_home_unreachable = user.home_status == HomeStatus::Unreachable;
        let must_buffer = matches!(path, WritePath::Buffer | WritePath::BehindBuffered);
        if (must_buffer || is_home_unreachable) && self.is_home(&policy) {
            return self.buffer_events(ctx, pending, facts).await;
        }

        self.remap_undo_item_ids(&mut pending)?;
        // Remap item ids from stored orders, but only for the shop's own events. Errors are
        // ignored: if the shard with the orders is down, the events keep their ids.
        if pending.sender != EventSender::Browser {
            let _ = self.remap_order_item_ids(pending.events.iter_mut().collect()).await;
        }

        facts = self.add_stored_facts(&pending, facts)?;
        if is_home_unreachable && self.could_link(&policy, facts, &pending) {
            self.context.degraded_answers.count_answer(Degradation::EventsWithoutHome);
            // Fail with a retryable error. If we succeeded without the consent, the events would be
            // stored unlinked, and the app would never send them again.
            if user.home_timed_out {
                let message = "the user's home domain did not return their consent in time; nothing was stored, so send the events again";
                return Err(Failure::unavailable(message).with_retry_after(HOME_RETRY_DELAY));
            }
        }

        let mut decision = decide_with(&policy, &facts);
        let all_linked = pending.events.iter().all(|event| self.is_linked(&decision, event));
        // This replica may not know yet that the user has just consented, so ask the leader before dropping anything.
        let is_caught_up = path == WritePath::Batch && pending.shard.group.replica().is_some();
        if !all_linked
            && !is_caught_up
            && self.is_home(&policy)
            && let Some(latest) = self.refreshed_facts(ctx, &pending).await
        {
            facts = self.add_stored_facts(&pending, latest)?;
            decision = decide_with(&policy, &facts);
        }

        let is_forgotten = self.are_all_forgotten(&pending)?;
        let subject = DecisionSubject {
            operation: "events",
            user: user.home_record.as_ref().filter(|_| !is_forgotten),
            home: caller.home(),
            location: &caller.location,
        };
        self.users.log_user_decision(subject, &facts, &decision)?;

        match self.store_events(ctx, &pending, &decision).await {
            Ok(response) => Ok(response),
            Err(RecordError::Failed(failure)) => Err(failure),
            Err(RecordError::NoQuorum) => self.buffer_events(ctx, pending, facts).await,
        }
    }

    /// Resolves the policy for these events. Instructions, such as blocking an item, are always stored at home, so a
    /// request with only instructions needs no valid policy for the location.
    fn resolve_events_policy(
        &self,
        home: &Jurisdiction,
        location: &Jurisdiction,
        events: &[CheckedEvent],
    ) -> Result<Arc<ApplicablePolicy>, Failure> {
        match self.context.require_policy(home, location) {
            Ok(policy) => Ok(policy),
            Err(_) if events.iter().all(|event| event.kind.is_instruction()) => {
                self.context.require_policy(home, home)?;
                let last_known = self.context.resolve_policy(home, location);
                Ok(self.context.policy.apply_leases(&last_known, home, location))
            }
            Err(failure) => Err(failure),
        }
    }

    fn is_linked(&self, decision: &Decision, event: &UserEvent) -> bool {
        matches!(self.place_event(decision, event), EventPlacement::Linked(_))
    }

    /// Returns whether any of the events would be linked to the user under the most permissive privacy choices.
    fn could_link(
        &self,
        policy: &ApplicablePolicy,
        facts: RequestFacts,
        pending: &PendingEvents,
    ) -> bool {
        let facts = RequestFacts { home_status: HomeStatus::Reachable, ..facts };
        let decision = decide_with(policy, &facts.most_permissive());

        // Ignore blocks and unblocks, because the outbox retries them until the home domain has them.
        pending
            .events
            .iter()
            .filter(|event| !matches!(event.target_kind(), EventKind::Block | EventKind::Unblock))
            .any(|event| self.is_linked(&decision, event))
    }

    fn prepare_events(
        &self,
        caller: &VerifiedCaller,
        user: LocalUser,
        events: Vec<CheckedEvent>,
    ) -> Result<PendingEvents, Failure> {
        let now = self.clock_monitor.now()?;

        let needs_user_id = events.iter().any(|event| retractions::is_retraction(event.kind))
            && self.users.remote_home(caller.home()).is_none();
        let encrypted_user_id =
            if needs_user_id { Some(self.users.encrypt_user_id(caller)?) } else { None };
        let sender = if caller.api_key.is_some() || injected_bug!(BrowserIsShop) {
            EventSender::Backend
        } else {
            EventSender::Browser
        };

        Ok(PendingEvents {
            key: user.key,
            shard: user.shard,
            events: events
                .into_iter()
                .map(|event| self.to_user_event(event, caller.attribute_access(), now))
                .collect(),
            sender,
            may_be_guest: caller.is_guest(),
            encrypted_user_id,
            facts: caller.facts(self.context.anonymous_service),
            requested_at: caller.requested_at,
            issued_at_max: caller.issued_at_max(),
            is_buffered: false,
            link_cutoff: None,
            timeout: self.context.time_limits.events_timeout,
        })
    }

    /// Corrects the request's facts with the stored age and opt-out signal, because a token can be outdated or lack an
    /// age.
    fn add_stored_facts(
        &self,
        pending: &PendingEvents,
        mut facts: RequestFacts,
    ) -> Result<RequestFacts, Failure> {
        let state = self.users.cached_privacy_state(&pending.user())?;
        let merged = state.merge(UserClaim::Token(&pending.facts))?;
        let effective = merged.facts().unwrap_or(&pending.facts);

        facts.gpc = effective.gpc;
        if !is_younger(facts.age_band, effective.age_band) {
            facts.age_band = effective.age_band;
            facts.age_assurance = effective.age_assurance;
        }

        // Turn personalization off if the token predates an erasure. Only the home domain checks
        // this; other domains learn it from the consent receipt.
        if self.users.remote_home(&pending.facts.home).is_none()
            && state.check_access(DataOrigin::from_request(pending.issued_at_max)).disposition
                == DataDisposition::AggregateOnly
        {
            facts.toggle = PersonalizationToggle::Off;
        }
        Ok(facts)
    }

    async fn load_user(
        &self,
        ctx: IngestContext<'_>,
        user: &LocalUser,
    ) -> Result<UserContext, Failure> {
        let usage = ContextUse::Events(user);
        self.users.load_user_context(ctx.caller, usage, ctx.receipt, ctx.policy).await
    }

    /// Reads the user's privacy choices again after catching up with the leader. Returns `None` if that fails.
    async fn refreshed_facts(
        &self,
        ctx: IngestContext<'_>,
        pending: &PendingEvents,
    ) -> Option<RequestFacts> {
        pending.shard.group.read_barrier(self.context.time_limits.read_timeout).await.ok()?;

        let user = self.load_user(ctx, &pending.user()).await.ok()?;
        (user.home_status == HomeStatus::Reachable)
            .then(|| user.request_facts(ctx.caller, self.context.anonymous_service))
    }

    /// Converts a validated event. An event about a SKU becomes one about the SKU's item, if the sender may know that item.
    fn to_user_event(
        &self,
        mut event: CheckedEvent,
        access: AttributeAccess,
        now: UnixMillis,
    ) -> UserEvent {
        if let Some(item) = self.catalog.view_for(access, now).find_sku_owner(&event.item) {
            event.item = item.clone();
        }
        new_event(event, now)
    }

    fn is_home(&self, policy: &ApplicablePolicy) -> bool {
        policy.home.domain.as_ref() == Some(self.context.domain())
    }

    async fn store_events(
        &self,
        ctx: IngestContext<'_>,
        pending: &PendingEvents,
        decision: &Decision,
    ) -> Result<v1::RecordEventsResponse, RecordError> {
        let mut placement = self.place_batch(decision, &pending.events);
        let mut is_guest_slice = false;
        match &placement {
            EventPlacement::None | EventPlacement::Aggregate => {}
            EventPlacement::Linked(domain) if domain == self.context.domain() => {
                if !self.is_home(ctx.policy) && !self.are_all_forgotten(pending)? {
                    is_guest_slice = self.notify_home(ctx).await?.is_merged_guest;
                }
                if injected_bug!(TellAbroad) {
                    self.catalog_service.leak_user_key(&pending.key).await?;
                }
            }
            EventPlacement::Linked(domain) if !self.context.policy.has_domain(domain) => {
                let message = format!(
                    "the policy requires storing these events in domain {domain}, which this cluster lacks: add it, or host the router's jurisdiction"
                );
                return Err(Failure::new(ErrorKind::Refused, message).into());
            }
            EventPlacement::Linked(domain) | EventPlacement::Buffer(domain) => {
                return Err(wrong_domain(domain).into());
            }
        }

        let mut stored = self.store_or_redirect(pending, decision, None).await?;
        if is_guest_slice
            && let Err(failure) = Box::pin(self.users.mark_guest_slice(&pending.user())).await
        {
            // Only log the failure, because the guest's next event retries this step.
            tracing::debug!(%failure, "failed to mark visitor slice of merged guest");
        }
        self.send_instructions_home(ctx.caller, pending, decision, &mut stored).await;

        let (outcome, log_index) = stored.total();
        let revision = if log_index > 0 {
            self.revisions.mint(pending.shard.group.id(), log_index)
        } else {
            None
        };
        if let Some(late_placement) = stored.late_placement.take() {
            placement = placement.max(late_placement);
        }

        let mut response = build_response(&placement, &outcome, revision);
        if stored.has_lost_instructions {
            let error = "blocks and dislikes did not reach the user's home domain; \
                send them to `home_edge`, or name their items in `exclude`"
                .to_owned();
            response.errors.push(v1::EventError { field: "events".to_owned(), error });
        }
        Ok(response)
    }

    /// Tells the user's home about a visitor's slice before the slice is created, so that an export or erasure at home
    /// always covers it.
    async fn notify_home(&self, ctx: IngestContext<'_>) -> Result<SliceNoticeAnswer, Failure> {
        let IngestContext { caller, policy, .. } = ctx;
        let home = policy.home.domain.as_ref().ok_or_else(home_not_notified)?;
        let token = caller.token.as_deref().ok_or_else(home_not_notified)?;

        let client = self.users.remote_domains.for_caller(caller);
        client.report_visitor_slice(home, token).await.ok_or_else(home_not_notified)
    }
}

fn new_event(event: CheckedEvent, now: UnixMillis) -> UserEvent {
    UserEvent {
        id: event.id,
        item: event.item,
        kind: event.kind,
        value: event.value,
        progress: event.progress,
        at: event.at.map_or(now, |at| at.min(now)),
        log_id: event.log_id,
        position: event.position,
        order: event.order,
        undo: event.undo,
        sale: event.sale,
        item_kind: None,
        is_sensitive: false,
        is_by_order: false,
        order_line: None,
        reason: event.reason,
    }
}

fn build_response(
    placement: &EventPlacement,
    outcome: &CommandOutcome,
    revision: Option<String>,
) -> v1::RecordEventsResponse {
    v1::RecordEventsResponse {
        accepted: outcome.accepted,
        duplicates: outcome.duplicates,
        // `past` counts the events that predate an erasure or a reset.
        past: outcome.erased,
        undone: outcome.undone,
        stored: placement.to_string(),
        revision,
        errors: Vec::new(),
        home_edge: None,
        error: None,
    }
}

fn home_not_notified() -> Failure {
    Failure::unavailable("the user's home domain can't be notified of this event")
        .with_retry_after(HOME_RETRY_DELAY)
}

fn wrong_domain(domain: &DomainId) -> Failure {
    Failure::new(ErrorKind::Stale, format!("this event belongs to domain {domain}: send it there"))
}
