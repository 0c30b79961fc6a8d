//! A user's move to another domain. The new home fetches the instructions, then the history, and last has the former
//! home erase. Each step can be repeated, so a move keeps no state.
//!
//! A history that can't come along stays until the user decides. The answer can't carry it, since it passes through
//! the new domain.

mod arrival;
mod former_home;
mod history;
mod merge;
mod profile;
mod search;

use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_core::policy::DomainSet;
use bailiwick_net::rpc;
use bailiwick_node_users::{
    DataDisposition, DataOrigin, DataSource, UserClaim, UserPrivacyState, UserRecord,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{
    FormerErasureRequest, Handover, HandoverRequest, Instruction, SliceErasureRequest,
};
use bailiwick_proto::store::{ChangeOrigin, MergedRecord};
use bailiwick_proto::{v1, validate};
use bailiwick_raft::types::LogVersion;

use self::history::{HistorySource, MovedHistory};
use super::caller::VerifiedCaller;
use super::remote_domain::FORMAT;
use super::user::access::LocalUser;
use super::{RemoteDomainClient, UserService};
use crate::join::join_all;

/// A former home may have to read a million events for one answer.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);
const BARRED: &str =
    "the policy of the former home bars sending events and interests to the new one";
const GUESTS_STAY: &str = "a merged guest has a history of its own, which can't come along";
const COMPLAINT_WAITS: &str = "a complaint waits for its answer at the former home";
const RELEASE_ADVICE: &str = "first send the move with `to` and a key of the former home";
const ADVICE: &str = "The former home keeps your data for now. GET /v1/me/export/local at its edge returns them. \
    A move with `erase_rest` erases them, and so does DELETE /v1/me.";

/// One attempt to move a user to this domain.
struct UserMove<'a> {
    service: &'a UserService,
    caller: &'a VerifiedCaller,
    user: LocalUser,
    client: RemoteDomainClient,
    erase_rest: bool,
    /// The user's choices, merged from all homes. Nothing that is forgotten comes along.
    known_user: UserPrivacyState,
}

impl UserService {
    pub(super) async fn move_user(
        &self,
        caller: &VerifiedCaller,
        request: &v1::MoveRequest,
    ) -> Result<v1::MoveResponse, Failure> {
        if let Some(to) = validate::parse_new_home(request)? {
            return self.release_user(caller, &to, validate::parse_new_id(request)?).await;
        }
        let (user, visited_from) = self.locate_arrival(caller).await?;
        let (domains, not_asked) = self.choose_domains(caller, request)?;
        let client = self.users.remote_domains.with_timeout(CALL_TIMEOUT);
        let erase_rest = request.erase_rest;
        let mut attempt = UserMove {
            service: self,
            caller,
            user,
            client,
            erase_rest,
            known_user: UserPrivacyState::default(),
        };
        let mut answer = v1::MoveResponse {
            not_asked: not_asked.iter().map(DomainId::to_string).collect(),
            ..v1::MoveResponse::default()
        };
        let asked = attempt.build_request(Vec::new());
        let calls: Vec<_> = domains
            .iter()
            .map(|domain| attempt.client.call_domain::<rpc::UserHandover>(domain, &asked))
            .collect();
        let mut migrations = Vec::new();
        let mut former_homes = Vec::new();
        let mut ages = Vec::new();
        for (domain, migration) in domains.iter().zip(join_all(calls).await) {
            let Ok(migration) = migration else {
                answer.unreachable.push(domain.to_string());
                continue;
            };
            let former = UserPrivacyState::from_handover(&migration)?;
            former_homes.push(former.doubt_future_times(self.context.now()));
            ages.extend(migration.child.clone());
            migrations.extend((!migration.fingerprint.is_empty()).then_some((domain, migration)));
        }
        if let Some(home) = visited_from.filter(|home| migrations.iter().all(|(it, _)| *it != home))
        {
            let message =
                format!("this user lives in {home}: {RELEASE_ADVICE}, and name it in `from` here");
            return Err(Failure::new(ErrorKind::Refused, message));
        }
        if migrations.is_empty() && !answer.unreachable.is_empty() {
            let message = format!(
                "nothing has moved, since these domains did not answer: {}; try again later",
                answer.unreachable.join(", ")
            );
            return Err(Failure::new(ErrorKind::Unavailable, message));
        }
        for (domain, migration) in &migrations {
            Box::pin(attempt.admit_arrival(domain, migration, request.join_existing)).await?;
        }
        // INVARIANT: all instructions are stored before any history is, and before any former home erases.
        attempt.known_user = attempt.adopt_choices(&former_homes).await.map_err(mark_half_done)?;
        self.users.end_forwarding(&attempt.user).await.map_err(mark_half_done)?;
        let stated = caller.facts_at_home(self.context.anonymous_service);
        for age in &ages {
            let former = stated.with_child_age(age)?;
            let noted = self.users.note_facts(&attempt.user, &former, caller.requested_at, true);
            noted.await.map_err(mark_half_done)?;
        }
        for (domain, migration) in &migrations {
            attempt.adopt_own_slice(domain, migration).await.map_err(mark_half_done)?;
            attempt.adopt_facts(migration).await.map_err(mark_half_done)?;
            attempt.adopt_blocks_and_slices(migration).await.map_err(mark_half_done)?;
        }
        self.users.share_choices(&attempt.user).await?;
        // A named home without rows has given out tokens all the same, which can still bring a refusal or events.
        // It keeps no address for a key's user.
        let is_of_provider = !caller.require_token()?.names_only_some_users();
        if request.from.is_some() && migrations.is_empty() && is_of_provider {
            for domain in &domains {
                attempt.leave_rows_behind(domain).await.map_err(mark_half_done)?;
            }
        }
        for (domain, migration) in migrations {
            let former = attempt.leave_home(domain, migration).await;
            if !former.as_ref().is_ok_and(|former| former.erased) {
                attempt.leave_rows_behind(domain).await.map_err(mark_half_done)?;
            }
            answer.former_homes.push(former.map_err(mark_half_done)?);
        }
        let caught_up =
            attempt.user.shard.group.read_barrier(self.context.time_limits.write_timeout).await;
        caught_up.map_err(|error| mark_half_done(error.into()))?;
        let known = self.users.read_known(&attempt.user)?;
        if known.has_records() {
            self.users.note_token_of_change(caller, &attempt.user).await;
        }
        answer.consent =
            Some(self.consent_to_proto(caller, &attempt.user, known.to_consent(), None));
        answer.done =
            answer.unreachable.is_empty() && answer.former_homes.iter().all(|former| former.erased);
        Ok(answer)
    }

    /// Returns the place of a user who moves here. Until an upgrade is finalized, a visitor's slice may stand there. For a
    /// key's user, it then also returns the domain that must hand the user over before the key may open the slice.
    async fn locate_arrival(
        &self,
        caller: &VerifiedCaller,
    ) -> Result<(LocalUser, Option<DomainId>), Failure> {
        self.users.require_local_home(caller)?;
        let token = caller.require_token()?;
        let user = self.users.locate_resident(&token.issuer, token.user_subject()).await?;
        if token.api_key.is_none() || user.has_owner() {
            return Ok((self.users.locate_confirmed_user(caller).await?, None));
        }
        self.users.confirm_absence(&user).await?;
        let visited_from = self.users.find_visitor_home(&user);
        Ok((user, visited_from))
    }

    /// Returns the domains to ask, and the others. Without `from`, data must be allowed to flow in one direction at least.
    fn choose_domains(
        &self,
        caller: &VerifiedCaller,
        request: &v1::MoveRequest,
    ) -> Result<(Vec<DomainId>, Vec<DomainId>), Failure> {
        let here = self.context.domain();
        let others = self.users.remote_domains.list_other_domains(here).into_iter();
        if let Some(place) = validate::parse_former_home(request)? {
            let unknown = || {
                Failure::invalid_field("from", "from has no pack; write a code such as DE or US-CA")
            };
            let named = self
                .context
                .resolve_policy(&place, &place)
                .home
                .domain
                .clone()
                .ok_or_else(unknown)?;
            return Ok(others.partition(|domain| *domain == named));
        }
        let law = self.context.resolve_policy(caller.home(), caller.home());
        Ok(others.partition(|domain| {
            law.home.reach.contains(domain)
                || self.find_common_reach(domain).is_some_and(|reach| reach.contains(here))
        }))
    }

    /// Returns the domains that all packs of a domain reach.
    fn find_common_reach(&self, domain: &DomainId) -> Option<DomainSet> {
        let view = self.control.view();
        let laws =
            view.packs.packs().map(|file| self.context.resolve_policy(file.pack(), file.pack()));
        let own = laws.filter(|law| law.home.domain.as_ref() == Some(domain));
        own.map(|law| law.home.reach.clone()).reduce(|common, reach| common.intersection(&reach))
    }

    /// Reads a user's rows as the group's leader has them.
    async fn read_newest_record(&self, user: &LocalUser) -> Result<Option<UserRecord>, Failure> {
        user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        Ok(Some(self.users.read_record(user)?).filter(|record| record.known.has_records()))
    }
}

impl UserMove<'_> {
    fn build_request(&self, after: Vec<u8>) -> HandoverRequest {
        HandoverRequest {
            format: FORMAT,
            token: self.caller.token.clone().unwrap_or_default(),
            after,
            has_moved: false,
            forgotten_ms: None,
            address: None,
        }
    }

    async fn read_record(&self) -> Result<UserRecord, Failure> {
        Ok(self.service.read_newest_record(&self.user).await?.unwrap_or_default())
    }

    /// Stores the choices of former homes. Returns all that is known then.
    async fn adopt_choices(
        &self,
        former_homes: &[UserPrivacyState],
    ) -> Result<UserPrivacyState, Failure> {
        let users = &self.service.users;
        self.user.shard.group.read_barrier(self.service.context.time_limits.write_timeout).await?;
        // One change for all homes, or a permission would hold until the next home's refusal is stored.
        let merge = |all: UserPrivacyState, former| all.merge(UserClaim::Arrival(former));
        let former = former_homes.iter().try_fold(UserPrivacyState::default(), merge)?;
        let claim = UserClaim::Arrival(&former);
        // Ids that were renamed here have left together, and return together.
        for alias in users.list_aliases(&self.user).await? {
            users.merge_choices(&alias, claim, self.caller.requested_at).await?;
        }
        users.merge_choices(&self.user, claim, self.caller.requested_at).await
    }

    /// Takes the slice that the user has here from visits. The former home has just named the user as this one.
    async fn adopt_own_slice(
        &self,
        former_home: &DomainId,
        migration: &Handover,
    ) -> Result<(), Failure> {
        let users = &self.service.users;
        let issuer = &self.caller.require_token()?.issuer;
        let namesake = users.locate_resident(issuer, &self.read_former_id(migration)?).await?;
        let slice = users.locate_slice(&namesake, former_home).await?;
        users.transfer_slice(&slice, &self.user, self.caller.home()).await
    }

    /// Makes this domain the home of rows that it has, and stores the mark of an account.
    async fn adopt_facts(&self, migration: &Handover) -> Result<(), Failure> {
        let service = self.service;
        let requested_at = self.caller.requested_at;
        let stated = self.caller.facts_at_home(service.context.anonymous_service);
        if migration.is_account
            && self.user.shard.group.require_log_version(LogVersion::PERSONS).is_ok()
        {
            service.users.store_link(&self.user, MergedRecord::default(), requested_at).await?;
        }
        service.users.note_facts(&self.user, &stated, requested_at, false).await
    }

    async fn adopt_blocks_and_slices(&self, migration: &Handover) -> Result<(), Failure> {
        // An earlier release tells no time.
        let is_left = |own: &&Instruction| {
            let block =
                DataOrigin { at: UnixMillis(own.blocked_ms), source: DataSource::MovedBlock };
            own.blocked_ms == 0
                || self.known_user.check_access(block).disposition == DataDisposition::Kept
        };
        let blocks: Vec<_> = migration.blocks.iter().filter(is_left).cloned().collect();
        let stored = self.service.events.store_foreign_instructions(
            self.caller,
            &blocks,
            ChangeOrigin::Request,
        );
        if stored.await?.erased > 0 {
            return Err(Failure::new(ErrorKind::Stale, "this person was erased during the move"));
        }
        for domain in &migration.slices {
            let domain: DomainId = domain.parse().map_err(unreadable_answer)?;
            if domain != *self.service.context.domain() {
                self.record_slice(&domain).await?;
            }
        }
        Ok(())
    }

    async fn record_slice(&self, domain: &DomainId) -> Result<(), Failure> {
        let users = &self.service.users;
        let name = users.seal_name(self.caller.require_token()?)?;
        users.record_slice(&self.user, domain, Some(name)).await
    }

    /// Tells a former home that its rows stay behind, and notes that an erasure must reach them.
    async fn leave_rows_behind(&self, domain: &DomainId) -> Result<(), Failure> {
        self.record_slice(domain).await?;
        self.leave_address(domain).await
    }

    /// Tells a former home where to send later refusals.
    async fn leave_address(&self, domain: &DomainId) -> Result<(), Failure> {
        let request = HandoverRequest {
            has_moved: true,
            address: Some(self.service.users.seal_address(&self.user)?),
            forgotten_ms: self.known_user.to_reset_notice().map(|at| at.0),
            ..self.build_request(Vec::new())
        };
        let answer = self.client.call_domain::<rpc::UserHandover>(domain, &request);
        answer.await.map(drop).map_err(|_| unfinished_move(domain))
    }

    /// Fetches the history. The former home erases if nothing is left, or if the user gives up the rest.
    async fn leave_home(
        &self,
        domain: &DomainId,
        migration: Handover,
    ) -> Result<v1::FormerHome, Failure> {
        let mut moved = MovedHistory::default();
        if migration.is_in_reach {
            moved = self.fetch_history(HistorySource::FormerHome(domain), &migration).await?;
        } else if migration.has_history {
            moved.left_behind.insert(BARRED);
        }
        moved.left_behind.extend(migration.has_guest_history.then_some(GUESTS_STAY));
        moved.left_behind.extend(migration.has_open_complaint.then_some(COMPLAINT_WAITS));
        let erased = self.erase_rest || moved.left_behind.is_empty();
        if erased {
            // Without a time, the erasure would seem older than each choice, and spare the guests.
            let caller = self.caller;
            let asked =
                if caller.requested_at.0 == 0 { caller.stated_at } else { caller.requested_at };
            let erasure = SliceErasureRequest {
                format: FORMAT,
                token: self.caller.token.clone().unwrap_or_default(),
                receipt: sha256_of(&self.service.users.shards.erasure_id(&self.user.key, asked))
                    .to_vec(),
                asked_ms: asked.0,
            };
            let request = FormerErasureRequest {
                erasure: Some(erasure),
                fingerprint: Some(migration.fingerprint),
                address: Some(self.service.users.seal_address(&self.user)?),
            };
            let erased = self.client.call_domain::<rpc::FormerErasure>(domain, &request);
            erased.await.map_err(|_| unfinished_move(domain))?;
        }
        Ok(v1::FormerHome {
            domain: domain.to_string(),
            edge: self
                .service
                .control
                .view()
                .domains
                .get(domain)
                .and_then(|found| found.edge_url.clone()),
            blocked: u32::try_from(migration.blocks.len()).unwrap_or(u32::MAX),
            events: moved.events,
            left_behind: moved.left_behind.into_iter().map(String::from).collect(),
            erased,
            advice: (!erased).then(|| ADVICE.to_owned()),
        })
    }
}

/// `unavailable` would promise that nothing was stored.
fn mark_half_done(failure: Failure) -> Failure {
    match failure.kind {
        ErrorKind::Unavailable | ErrorKind::Overloaded => {
            Failure { kind: ErrorKind::Uncertain, ..failure }
        }
        _ => failure,
    }
}

fn unfinished_move(domain: &DomainId) -> Failure {
    let message =
        format!("the move from domain {domain} is not finished; nothing is lost, so send it again");
    Failure::new(ErrorKind::Uncertain, message)
}

/// The error itself could show a personal value.
fn unreadable_answer<E>(_: E) -> Failure {
    Failure::new(ErrorKind::Broken, "the answer of the former home can't be read")
}
