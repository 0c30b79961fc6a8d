//! A guest's history joins an account. It is a move within one domain: refusals first, then blocks, then the history,
//! and last the guest is erased, if all has arrived. Each step can be repeated.
//!
//! Both keep a row that names the other, so that a refusal, an age, an export and an erasure reach what the guest still has
//! or gets later.

use bailiwick_auth::TokenScope;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{AgeBand, decide_with};
use bailiwick_node_users::read::{hash_head, read_erased_at, read_last_erasure};
use bailiwick_node_users::{DataOrigin, GUESTS_MAX, StoredRequestFacts, UserClaim};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::Handover;
use bailiwick_proto::store::MergedRecord;
use bailiwick_proto::v1;
use bailiwick_raft::types::LogVersion;
use futures::FutureExt as _;

use super::history::{HistorySource, MovedHistory};
use super::{UserMove, mark_half_done};
use crate::service::UserService;
use crate::service::caller::VerifiedCaller;
use crate::service::user::access::LocalUser;
use crate::service::user::joining::{JoinCause, NamedRows};

const KEPT: &str = "the policy or a choice of one of the two keeps some of the history out; it stays with the guest, until both allow it and are merged again";
const DROPPED: &str = "a policy for children or the account's reset keeps some of the history out; that part is erased";
const SLICES_STAY: &str =
    "the guest's events in other domains can't come along; they stay with the guest";
const MERGED_ELSEWHERE: &str =
    "it was merged with another user; give the device a new guest after each login";
const ACCOUNT_FULL: &str =
    "the account has 1,000 guests with a history of their own; merge those again, or start afresh";
/// A merge that is sent twice at once may find its guest erased by the other.
const ATTEMPTS_MAX: usize = 3;

/// One of the two users of a merge.
struct MergeParty<'a> {
    caller: &'a VerifiedCaller,
    user: LocalUser,
    /// The id that keeps the user's links. It differs once an import has renamed the user.
    newest_id: LocalUser,
    /// The token's facts, with the age that holds.
    facts: StoredRequestFacts,
    is_account: bool,
}

fn refuse_guest(kind: ErrorKind, problem: &str) -> Failure {
    Failure {
        field: Some("token".into()),
        ..Failure::new(kind, format!("the guest's token: {problem}"))
    }
}

impl UserService {
    pub(in crate::service) async fn merge_guest(
        &self,
        caller: &VerifiedCaller,
        request: &v1::MergeRequest,
    ) -> Result<v1::MergeResponse, Failure> {
        for _ in 1..ATTEMPTS_MAX {
            match self.try_merge(caller, request).boxed().await {
                Err(failure) if failure.kind == ErrorKind::Stale => {}
                merged => return merged,
            }
        }
        self.try_merge(caller, request).boxed().await
    }

    async fn try_merge(
        &self,
        caller: &VerifiedCaller,
        request: &v1::MergeRequest,
    ) -> Result<v1::MergeResponse, Failure> {
        let account = self.open_party(caller, self.users.require_local_user(caller).await?).await?;
        // The caller's own token is fine, so a client must not take this for a reason to renew it.
        let invalid = |failure: Failure| match failure.kind {
            ErrorKind::Unauthenticated => refuse_guest(ErrorKind::Invalid, &failure.message),
            ErrorKind::Refused | ErrorKind::Stale => {
                refuse_guest(ErrorKind::Refused, &failure.message)
            }
            _ => failure,
        };
        let guest_caller = self.context.caller_from_token(&request.token).map_err(invalid)?;
        let token = guest_caller.require_scope(TokenScope::Person).map_err(invalid)?;
        self.context.token_verifier.check_guest(token).map_err(invalid)?;
        let guest =
            self.users.require_local_user(&guest_caller).await.map_err(
                |failure| match failure.kind {
                    ErrorKind::Stale => refuse_guest(
                        ErrorKind::Refused,
                        "its home is in another domain, and no history crosses a border by a merge",
                    ),
                    _ => invalid(failure),
                },
            )?;
        let guest = self.open_party(&guest_caller, guest).await?;
        let was_merged = self.check_parties(&account, &guest).await?;
        self.join_parties(&account, &guest, was_merged).await.map_err(mark_half_done)
    }

    async fn open_party<'a>(
        &self,
        caller: &'a VerifiedCaller,
        user: LocalUser,
    ) -> Result<MergeParty<'a>, Failure> {
        user.shard.group.require_log_version(LogVersion::MERGES)?;
        user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        let known = self.users.read_known(&user)?;
        let mut stated = caller.facts_at_home(self.context.anonymous_service);
        // A token has no opt-out signal.
        stated.gpc = known.facts().map_or(stated.gpc, |stored| stored.gpc);
        Ok(MergeParty {
            caller,
            newest_id: self.users.find_newest_id(&user).await?,
            user,
            facts: known.merge(UserClaim::Token(&stated))?.facts().cloned().unwrap_or(stated),
            is_account: known.is_account(),
        })
    }

    /// Checks that the two can be one person. Returns whether they were merged before.
    async fn check_parties(
        &self,
        account: &MergeParty<'_>,
        guest: &MergeParty<'_>,
    ) -> Result<bool, Failure> {
        let own = self.users.read_merged(&account.newest_id).await?;
        let other = self.users.read_merged(&guest.user).await?;
        // A child's history must not become that of a user who may be an adult.
        let is_mixed = if guest.facts.is_minor() {
            !account.facts.is_minor()
        } else {
            guest.facts.age_band == AgeBand::Adult && account.facts.is_minor()
        };
        let problem = if account.newest_id.key == guest.newest_id.key {
            return Err(refuse_guest(
                ErrorKind::Invalid,
                "it names the caller; send the token from before the login",
            ));
        } else if is_mixed {
            "one of the two is a child and the other is not, so they are two people"
        } else if own.account.is_some() && !own.is_renamed {
            "the caller is itself the guest of another account"
        } else if !other.guests.is_empty()
            || other.account.is_some_and(|key| key != account.newest_id.key)
        {
            // Otherwise the erasure of one account would reach another through a shared device.
            MERGED_ELSEWHERE
        } else if other.is_renamed || guest.is_account && other.account.is_none() {
            "it is that of an account, with imported rows or guests of its own; send the token from before the login"
        } else {
            return Ok(other.account.is_some());
        };
        Err(refuse_guest(ErrorKind::Refused, problem))
    }

    async fn join_parties(
        &self,
        account: &MergeParty<'_>,
        guest: &MergeParty<'_>,
        was_merged: bool,
    ) -> Result<v1::MergeResponse, Failure> {
        let requested_at = account.caller.requested_at;
        let guest_time = self.choose_guest_time(guest, requested_at)?;
        self.users.note_token_of_change(account.caller, &account.user).await;
        let link = self.link_parties(account, guest, guest_time).await?;
        self.move_complaints(&guest.user, &account.user, requested_at).await?;
        let migration = self.build_migration(&guest.user, self.context.domain()).await?;
        let moved = self.bring_history(account, guest, &migration).await?;
        // A guest who is still active stays for the next merge.
        guest.user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        let seen_record = hash_head(guest.user.shard.group.reader(), &guest.user.key)?;
        let is_erased = migration.has_history
            && moved.left_behind.is_empty()
            && migration.slices.is_empty()
            && !migration.has_open_complaint
            && self.build_migration(&guest.user, self.context.domain()).await?.fingerprint
                == migration.fingerprint;
        let later = guest_time.plus_ms(1);
        if is_erased {
            let known = self.users.read_known(&guest.user)?;
            self.erasures
                .erase_merged_guest(&guest.user, account.newest_id.key, seen_record, guest_time)
                .await?;
            self.users.store_link(&guest.user, link, later).await?;
            self.users.merge_choices(&guest.user, UserClaim::Arrival(&known), later).await?;
        }
        self.users.note_facts(&guest.user, &guest.facts, later, true).await?;
        self.users.share_choices(&guest.user).await?;
        let is_kept = !is_erased
            && self.build_migration(&guest.user, self.context.domain()).await?.has_history;
        let left_behind = match (moved.left_behind.is_empty(), is_kept) {
            (false, true) => Some(KEPT),
            (false, false) => Some(DROPPED),
            (true, _) => (!migration.slices.is_empty()).then_some(SLICES_STAY),
        };
        account.user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        let consent = self.users.read_known(&account.user)?.to_consent();
        Ok(v1::MergeResponse {
            was_merged,
            events: moved.events,
            blocked: u32::try_from(migration.blocks.len()).unwrap_or(u32::MAX),
            left_behind: left_behind.map(str::to_owned),
            consent: Some(self.consent_to_proto(account.caller, &account.user, consent, None)),
        })
    }

    /// Returns the time for the guest's commands. They must follow the erasure by an earlier merge, but none that the
    /// user has asked for since.
    fn choose_guest_time(
        &self,
        guest: &MergeParty<'_>,
        requested_at: UnixMillis,
    ) -> Result<UnixMillis, Failure> {
        let erased_at = read_last_erasure(guest.user.shard.group.reader(), &guest.user.key)?;
        let wished_at = read_erased_at(guest.user.shard.group.reader(), &guest.user.key)?;
        let merged_at = if erased_at == wished_at { None } else { erased_at };
        Ok(merged_at.map_or(requested_at, |at| at.plus_ms(1).max(requested_at)))
    }

    /// Returns the guest's row.
    async fn link_parties(
        &self,
        account: &MergeParty<'_>,
        guest: &MergeParty<'_>,
        guest_time: UnixMillis,
    ) -> Result<MergedRecord, Failure> {
        let login = JoinCause::Login {
            guest_time,
            is_unmarked: !guest.caller.is_guest(),
            room: self.make_room(account, guest).await?,
        };
        let requested_at = account.caller.requested_at;
        let link = self
            .users
            .join_ids(&self.name_party(guest)?, &self.name_party(account)?, login, requested_at)
            .await?;
        link.ok_or_else(|| refuse_guest(ErrorKind::Refused, MERGED_ELSEWHERE))
    }

    fn name_party(&self, party: &MergeParty<'_>) -> Result<NamedRows, Failure> {
        let name = self.users.seal_name(party.caller.require_token()?)?;
        Ok(NamedRows { user: party.user.clone(), name })
    }

    /// Erases the oldest guest of a full account that has nothing of its own. Returns the change of the account's row,
    /// which moves the older guests to the end.
    async fn make_room(
        &self,
        account: &MergeParty<'_>,
        guest: &MergeParty<'_>,
    ) -> Result<MergedRecord, Failure> {
        let mut change = MergedRecord::default();
        let guests = self.users.read_merged(&account.newest_id).await?.guests;
        if guests.len() < GUESTS_MAX || guests.contains(&guest.user.key) {
            return Ok(change);
        }
        let own = self.read_newest_record(&account.user).await?.unwrap_or_default();
        for key in guests {
            let old = self.users.locate_key(key).await?;
            let is_needed = self.users.is_guest_of(&old, account.newest_id.key).await?
                && (self.has_own_history(&old, &own)?
                    || !self.list_complaints(&old).await?.is_empty());
            if !is_needed {
                self.erasures
                    .erase_dropped_guest(&account.newest_id, key, account.caller.requested_at)
                    .await?;
                change.dropped_guest = Some(key.as_bytes().into());
                return Ok(change);
            }
            change.guests.push(key.as_bytes().into());
        }
        Err(Failure::new(ErrorKind::Refused, ACCOUNT_FULL))
    }

    async fn bring_history(
        &self,
        account: &MergeParty<'_>,
        guest: &MergeParty<'_>,
        migration: &Handover,
    ) -> Result<MovedHistory, Failure> {
        let attempt = UserMove {
            service: self,
            caller: account.caller,
            user: account.user.clone(),
            client: self.users.remote_domains.with_timeout(super::CALL_TIMEOUT),
            erase_rest: false,
            known_user: self.users.read_known(&account.user)?,
        };
        // The guest's slices abroad stand under the guest's own id.
        attempt
            .adopt_blocks_and_slices(&Handover { slices: Vec::new(), ..migration.clone() })
            .await?;
        let record = self.read_newest_record(&guest.user).await?;
        let Some(record) = record else { return Ok(MovedHistory::default()) };
        let law = self.context.resolve_policy(&guest.facts.home, &guest.facts.home);
        let verdict =
            record.known.check_access(DataOrigin::from_request(guest.caller.issued_at_max()));
        let decision = decide_with(&law, &guest.facts.to_request_facts(verdict.choices));
        let source = HistorySource::Guest(&guest.user, &record.interests, &decision);
        attempt.fetch_history(source, migration).await
    }
}
