//! Imports past events of many users of this domain. The law decides for each user, as if they had sent the events at
//! home. The facts and choices that are stored win over those of the rows.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_auth::VerifiedToken;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, Jurisdiction, UnixMillis};
use bailiwick_core::limits;
use bailiwick_core::policy::{
    AgeAssurance, AgeBand, Consent, EventPlacement, GlobalPrivacyControl, LimitKind, decide_with,
};
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1::imports_server::Imports;
use bailiwick_proto::v1::{self, ImportEventsResponse};
use bailiwick_proto::validate::{self, CheckedEvent};
use bailiwick_raft::types::LogVersion;
use futures::StreamExt as _;
use tonic::{Request, Response, Streaming};

use super::{EventService, PendingEvents, RecordError};
use crate::control::ControlState;
use crate::crypto::UserKey;
use crate::service::UserShard;
use crate::service::grpc::{RpcResult, collect_stream};
use crate::users::{ConsentPatch, ConsentState, EventKind, StoredRequestFacts, read};

/// The users whose commands are under way at once. One sync of the log serves all of them.
const CONCURRENT_USERS: usize = 64;
/// Nobody waits for a single command of an import, so it may take longer than an app's.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// The time of a request that is older than any choice or erasure of its user. The group lets those win.
const BEFORE_ANY_CHOICE: UnixMillis = UnixMillis(1);

/// Imports past events.
pub struct ImportService {
    pub(crate) events: Arc<EventService>,
    pub(crate) control: Arc<ControlState>,
}

/// The rows of one user in one call.
struct UserRows {
    key: UserKey,
    facts: StoredRequestFacts,
    consent: Consent,
    /// The events, each with its line.
    events: Vec<(u32, CheckedEvent)>,
}

#[tonic::async_trait]
impl Imports for ImportService {
    async fn events(
        &self,
        request: Request<Streaming<v1::ImportedEvent>>,
    ) -> RpcResult<ImportEventsResponse> {
        let (caller, stream) = self.events.context.accept(request)?;
        self.events.users.require_local_user(&caller)?;
        let rows = collect_stream(stream, "events", limits::EVENTS_MAX).await?;
        let mut report = ImportEventsResponse::default();
        let users = self.group_by_user(caller.require_token()?, rows, &mut report);
        for shard in self.events.users.shards.iter() {
            shard.group.read_barrier(COMMAND_TIMEOUT).await.map_err(Failure::from)?;
        }
        let imports: Vec<_> = users.into_iter().map(|user| self.import_user(user)).collect();
        let mut parts = futures::stream::iter(imports).buffer_unordered(CONCURRENT_USERS);
        while let Some(part) = parts.next().await {
            // The rows of other users may be stored by now.
            report.add_part(
                part.map_err(|failure| Failure { kind: ErrorKind::Uncertain, ..failure })?,
                |line| line,
            );
        }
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
        Ok(Response::new(v1::ResolveHomesResponse {
            edge: self.control.view().domains.get(&domain).and_then(|found| found.edge_url.clone()),
            domain: domain.to_string(),
            homes: request.homes.into_iter().filter_map(resolve).collect(),
        }))
    }
}

impl ImportService {
    fn find_domain(&self, home: &Jurisdiction) -> Option<DomainId> {
        self.events.context.resolve_law(home, home).home.domain.clone()
    }

    /// Sorts the valid rows of this domain by user. A row of another domain leaves no trace but its line number.
    fn group_by_user(
        &self,
        token: &VerifiedToken,
        rows: Vec<v1::ImportedEvent>,
        report: &mut ImportEventsResponse,
    ) -> Vec<UserRows> {
        let mut users = BTreeMap::new();
        for (line, row) in (1..).zip(rows) {
            let checked = validate::validate_import_row(row);
            let Ok(row) = checked.map_err(|failure| report.leave_out(&failure.message, 1, [line]))
            else {
                continue;
            };
            let home = row.home.unwrap_or_else(|| token.home.clone());
            if self.find_domain(&home).as_ref() != Some(self.events.context.domain()) {
                report.leave_out("the home is not in the token's domain", 1, [line]);
                continue;
            }
            let key = self.events.users.shards.user_key(&token.issuer, &row.person);
            let user = users.entry(*key.as_bytes()).or_insert_with(|| {
                let (service, gpc) = (token.app.service, GlobalPrivacyControl::Absent);
                let facts = StoredRequestFacts {
                    location: home.clone(),
                    home,
                    service,
                    age_band: row.age_band,
                    age_assurance: AgeAssurance::Declared,
                    gpc,
                };
                UserRows { key, facts, consent: Consent::None, events: Vec::new() }
            });
            // If the rows of a user differ, the youngest age and any refusal count.
            let ages = [user.facts.age_band, row.age_band]
                .into_iter()
                .filter(|band| *band != AgeBand::Unknown);
            user.facts.age_band =
                ages.min_by_key(|band| band.lower_bound()).unwrap_or(AgeBand::Unknown);
            if user.consent == Consent::None || is_refusal(row.consent) {
                user.consent = row.consent;
            }
            user.events.push((line, row.event));
        }
        users.into_values().collect()
    }

    async fn import_user(&self, mut user: UserRows) -> Result<ImportEventsResponse, Failure> {
        let EventService { context, users, clock_monitor, .. } = &*self.events;
        let (shard, now) = (users.shards.shard_of(&user.key)?, clock_monitor.now()?);
        let consent = self.settle_consent(shard, &user).await?;
        let facts = self.settle_facts(shard, &user)?;
        let law = context.resolve_law(&facts.home, &facts.location);
        context.require_policy_lease()?;
        let request_facts = facts.to_request_facts(&consent);
        let decision = decide_with(&law, &request_facts);
        users.log_user_decision(
            "import",
            Some(user.key),
            (&facts.home, &facts.location),
            &request_facts,
            &decision,
        )?;
        let mut report = ImportEventsResponse::default();
        if shard.group.require_log_version(LogVersion::EIGHTH).is_err() {
            for (line, _) in user.events.extract_if(.., |(_, event)| event.kind == EventKind::Undo)
            {
                report.leave_out("an undo needs `cluster finalize-upgrade` first", 1, [line]);
            }
        }
        let days = law.policy.limits.get(LimitKind::EventsDays);
        let (lines, events) = drop_expired(user.events, days, now, &mut report);
        // An event without a time may be from before an erasure.
        let asked_at =
            if events.iter().all(|event| event.at.is_some()) { now } else { BEFORE_ANY_CHOICE };
        let events = self.events.to_user_events(events, now);
        let pending = PendingEvents {
            key: user.key,
            shard,
            events,
            facts,
            asked_at,
            timeout: COMMAND_TIMEOUT,
        };
        pending.check_kinds()?;
        let sent = u32::try_from(lines.len()).unwrap_or(u32::MAX);
        // The group says how many rows it left out, but not which.
        let lines_if_all = |count| lines.iter().copied().filter(move |_| count == sent);
        match self.events.store_as_decided(&pending, &decision).await {
            Ok(stored) => {
                let (total, _) = stored.total();
                let linked =
                    stored.linked.0.accepted.saturating_sub(total.undone + total.unmatched);
                (report.linked, report.counted) = (linked, stored.counted.0.accepted);
                report.undone = total.undone;
                if decision.event_placement == EventPlacement::Aggregate {
                    report.not_undone = total.unmatched;
                }
                report.duplicates = total.duplicates;
                report.leave_out(
                    "the person was erased since",
                    total.erased,
                    lines_if_all(total.erased),
                );
                let barred = sent.saturating_sub(total.accepted + total.duplicates + total.erased);
                let codes: Vec<_> = decision.reasons.iter().map(|code| code.to_string()).collect();
                report.leave_out(
                    &format!("the law allows no storage ({})", codes.join(", ")),
                    barred,
                    lines_if_all(barred),
                );
            }
            Err(RecordError::Failed(failure))
                if matches!(failure.kind, ErrorKind::Invalid | ErrorKind::Refused) =>
            {
                report.leave_out(&failure.message, sent, lines_if_all(sent));
            }
            Err(RecordError::Failed(failure)) => return Err(failure),
            Err(RecordError::NoQuorum) => {
                let words = "a group of users has no quorum; check its nodes and their disks";
                return Err(Failure::new(ErrorKind::Uncertain, words));
            }
        }
        Ok(report)
    }

    /// Returns the facts that the user's app last stated, as far as it has.
    fn settle_facts(
        &self,
        shard: &UserShard,
        user: &UserRows,
    ) -> Result<StoredRequestFacts, Failure> {
        let stored = read::read_request_facts(shard.group.reader(), &shard.cipher, &user.key)?;
        let Some(stored) = stored else { return Ok(user.facts.clone()) };
        let stored = self.events.context.open_local(&stored)?.clone();
        let StoredRequestFacts { age_band, age_assurance, .. } =
            *if stored.age_band == AgeBand::Unknown { &user.facts } else { &stored };
        Ok(StoredRequestFacts { age_band, age_assurance, ..stored })
    }

    /// Stores the rows' consent if the user has made no choice, and returns the choices that hold. A refusal also
    /// replaces a consent that an earlier row brought.
    async fn settle_consent(
        &self,
        shard: &UserShard,
        user: &UserRows,
    ) -> Result<ConsentState, Failure> {
        let EventService { context, users, .. } = &*self.events;
        let read_stored = || -> Result<_, Failure> {
            Ok(read::read_consent(shard.group.reader(), &shard.cipher, &user.key)?)
        };
        let stored = read_stored()?;
        let is_open = stored == ConsentState::default()
            || stored.asked_at == BEFORE_ANY_CHOICE && is_refusal(user.consent);
        if !is_open || stored.consent == user.consent {
            return Ok(stored);
        }
        let patch = ConsentPatch {
            consent: Some(user.consent),
            asked_at: BEFORE_ANY_CHOICE,
            ..ConsentPatch::default()
        };
        let build =
            || shard.builder.put_consent(shard.group.reader(), &user.key, patch, context.now());
        match users.propose_with_retry(shard, build).await {
            Ok((_, outcome)) => Ok(outcome.consent.unwrap_or(stored)),
            // The user has chosen meanwhile, or was erased.
            Err(failure) if failure.kind == ErrorKind::Stale => {
                shard.group.read_barrier(COMMAND_TIMEOUT).await?;
                read_stored()
            }
            Err(failure) => Err(failure),
        }
    }
}

fn is_refusal(consent: Consent) -> bool {
    matches!(consent, Consent::Refused | Consent::Withdrawn)
}

/// Reports the events that are older than the law keeps them, and returns the others. Instructions don't expire.
fn drop_expired(
    events: Vec<(u32, CheckedEvent)>,
    days: u32,
    now: UnixMillis,
    report: &mut ImportEventsResponse,
) -> (Vec<u32>, Vec<CheckedEvent>) {
    let oldest = now.plus_ms(-i64::from(days) * DAY_MS);
    let is_kept = |(_, event): &(u32, CheckedEvent)| {
        event.kind.is_instruction() || event.at.is_none_or(|at| at >= oldest)
    };
    let (kept, expired): (Vec<_>, Vec<_>) = events.into_iter().partition(is_kept);
    let reason = format!("older than the {days} days for which the law keeps events");
    report.leave_out(
        &reason,
        u32::try_from(expired.len()).unwrap_or(u32::MAX),
        expired.iter().map(|(line, _)| *line),
    );
    kept.into_iter().unzip()
}
