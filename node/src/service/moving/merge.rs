//! A guest's history joins an account. It is a move within one domain: refusals first, then blocks, then the history,
//! and last the guest is erased. Each step can be repeated.
//!
//! Both keep a row that names the other, so that an erasure reaches what the guest still has or gets later.

use bailiwick_auth::TokenScope;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{AgeBand, decide_with};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::Handover;
use bailiwick_proto::store::MergedRow;
use bailiwick_proto::v1;
use bailiwick_raft::types::LogVersion;

use super::history::{HistorySource, MovedHistory};
use super::{UserMove, mark_half_done};
use crate::service::UserService;
use crate::service::caller::VerifiedCaller;
use crate::service::user::access::LocalUser;
use crate::users::{
    AnswerMeaning, CommandTime, ConsentPatch, ConsentState, StoredRequestFacts, UserAnswer,
    UserClaim,
};

const KEPT: &str = "the law or a choice of one of the two keeps the history out; it stays with the guest, until both allow it and are merged again";
const DROPPED: &str =
    "the law or a choice of one of the two keeps a part of the history out; that part is erased";

/// One of the two users of a merge.
struct MergeParty<'a> {
    caller: &'a VerifiedCaller,
    user: LocalUser,
    /// The token's facts, with the age that holds.
    facts: StoredRequestFacts,
}

fn refuse_guest(kind: ErrorKind, problem: &str) -> Failure {
    Failure {
        field: Some("token".into()),
        ..Failure::new(kind, format!("the guest's token: {problem}"))
    }
}

/// Returns the refusals of `other` that `own` lacks. After a first merge, a later answer of `own` holds.
fn take_refusals(
    own: &ConsentState,
    other: &ConsentState,
    was_merged: bool,
    asked_at: UnixMillis,
) -> Option<ConsentPatch> {
    fn take<T: UserAnswer>(own: T, other: T, is_current: bool) -> Option<T> {
        let refuses = |answer: T| answer.meaning() == AnswerMeaning::Refuses;
        (is_current && refuses(other) && !refuses(own)).then_some(other)
    }
    let is_current = |at: usize| !was_merged || other.answered_at.get(at) > own.answered_at.get(at);
    let patch = ConsentPatch {
        consent: take(own.consent, other.consent, is_current(0)),
        sensitive: take(own.sensitive, other.sensitive, is_current(1)),
        toggle: take(own.toggle, other.toggle, is_current(2)),
        ..ConsentPatch::default()
    };
    (patch != ConsentPatch::default())
        .then_some(ConsentPatch { asked_at: asked_at.max(own.asked_at), ..patch })
}

impl UserService {
    pub(in crate::service) async fn merge_guest(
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
        guest_caller.require_scope(TokenScope::Person).map_err(invalid)?;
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
        user.shard.group.require_log_version(LogVersion::ELEVENTH)?;
        user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        let (mut stated, known) =
            (caller.facts_at_home(self.context.anonymous_service), self.users.read_known(&user)?);
        // A token has no opt-out signal.
        stated.gpc = known.facts.as_ref().map_or(stated.gpc, |stored| stored.gpc);
        Ok(MergeParty {
            caller,
            user,
            facts: known.merge(UserClaim::Token(&stated))?.facts.unwrap_or(stated),
        })
    }

    /// Checks that the two can be one person. Returns whether they were merged before.
    async fn check_parties(
        &self,
        account: &MergeParty<'_>,
        guest: &MergeParty<'_>,
    ) -> Result<bool, Failure> {
        let (own, other) = (
            self.users.read_merged(&account.user).await?,
            self.users.read_merged(&guest.user).await?,
        );
        // A child's history must not become that of a user who may be an adult.
        let is_mixed = match guest.facts.is_minor() {
            true => !account.facts.is_minor(),
            false => guest.facts.age_band == AgeBand::Adult && account.facts.is_minor(),
        };
        let problem = if account.user.key == guest.user.key {
            return Err(refuse_guest(
                ErrorKind::Invalid,
                "it names the caller; send the token from before the login",
            ));
        } else if is_mixed {
            "one of the two is a child and the other is not, so they are two people"
        } else if own.account.is_some() {
            "the caller is itself the guest of another account"
        } else if !other.guests.is_empty()
            || other.account.is_some_and(|key| key != account.user.key)
        {
            // Otherwise the erasure of one account would reach another through a shared device.
            "it was merged with another user; give the device a new guest after each login"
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
        let asked_at = account.caller.asked_at;
        for (to, from) in [(account, guest), (guest, account)] {
            let refusing = self.users.read_known(&from.user)?.choices;
            self.store_refusals(&to.user, &refusing, was_merged, asked_at).await?;
        }
        let guests = vec![guest.user.key.as_bytes().to_vec()];
        self.store_merge(&account.user, MergedRow { guests, ..MergedRow::default() }, asked_at)
            .await?;
        self.users.note_token_of_change(account.caller, &account.user).await;
        let link = MergedRow {
            account: Some(account.user.key.as_bytes().to_vec()),
            ..MergedRow::default()
        };
        self.store_merge(&guest.user, link.clone(), asked_at).await?;
        let handover = self.build_handover(&guest.user, self.context.domain()).await?;
        let moved = self.bring_history(account, guest, &handover).await?;
        // The history must not count twice, as that of two people. A guest who is still active stays for the next merge.
        let is_erased = moved.events > 0
            && self.build_handover(&guest.user, self.context.domain()).await?.fingerprint
                == handover.fingerprint;
        if is_erased {
            let (known, later) = (self.users.read_known(&guest.user)?, asked_at.plus_ms(1));
            self.erasures.erase_merged_guest(guest.caller, &guest.user, asked_at).await?;
            self.users.merge_choices(&guest.user, UserClaim::Arrival(&known), later).await?;
            self.store_merge(&guest.user, link, later).await?;
        }
        self.users.note_facts(&guest.user, (&guest.facts, asked_at.plus_ms(1)), true).await?;
        let consent = self.users.read_known(&account.user)?.choices;
        Ok(v1::MergeResponse {
            was_merged,
            events: moved.events,
            blocked: u32::try_from(handover.blocks.len()).unwrap_or(u32::MAX),
            left_behind: (!moved.left_behind.is_empty())
                .then(|| if is_erased { DROPPED } else { KEPT }.to_owned()),
            consent: Some(self.consent_to_proto(account.caller, &account.user, &consent, None)),
        })
    }

    async fn bring_history(
        &self,
        account: &MergeParty<'_>,
        guest: &MergeParty<'_>,
        handover: &Handover,
    ) -> Result<MovedHistory, Failure> {
        let attempt = UserMove {
            service: self,
            caller: account.caller,
            user: account.user.clone(),
            client: self.users.remote_domains.with_timeout(super::CALL_TIMEOUT),
            erase_rest: false,
            erased_at: self.users.read_known(&account.user)?.erased_at,
        };
        // The guest's slices abroad stand under the guest's own id.
        attempt
            .adopt_blocks_and_slices(&Handover { slices: Vec::new(), ..handover.clone() })
            .await?;
        let record = self.read_newest_record(&guest.user).await?.filter(|_| handover.has_history);
        let Some(record) = record else { return Ok(MovedHistory::default()) };
        let law = self.context.resolve_law(&guest.facts.home, &guest.facts.home);
        let decision = decide_with(&law, &guest.facts.to_request_facts(&record.consent));
        let source = HistorySource::Guest(&guest.user, &record.interests, &decision);
        attempt.fetch_history(source, UnixMillis(handover.asked_ms)).await
    }

    async fn store_refusals(
        &self,
        user: &LocalUser,
        refusing: &ConsentState,
        was_merged: bool,
        asked_at: UnixMillis,
    ) -> Result<(), Failure> {
        let own = self.users.read_known(user)?.choices;
        let Some(patch) = take_refusals(&own, refusing, was_merged, asked_at) else {
            return Ok(());
        };
        self.users.merge_choices(user, UserClaim::App(&patch), asked_at).await.map(drop)
    }

    async fn store_merge(
        &self,
        user: &LocalUser,
        others: MergedRow,
        asked_at: UnixMillis,
    ) -> Result<(), Failure> {
        let (shard, when) =
            (&user.shard, CommandTime { asked_at, proposed_at: self.context.now() });
        let build =
            || shard.builder.record_merge(shard.group.reader(), &user.key, others.clone(), when);
        let (committed, _) = self.users.propose_with_retry(shard, build).await?;
        Ok(shard
            .group
            .wait_applied(committed.log_index, self.context.time_limits.write_timeout)
            .await?)
    }
}
