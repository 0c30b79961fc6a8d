//! Access to users: in the shards of this domain, or abroad by a signed consent receipt.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_auth::{KeyMode, KeyUse, TokenScope, VerifiedToken};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, Jurisdiction, Subject, UnixMillis};
use bailiwick_core::pinned::Pinned;
use bailiwick_core::policy::ApplicableLaw;
use bailiwick_net::SharedTrust;
use bailiwick_net::grpc::PeerInfo;
use bailiwick_node_cluster::replication::{CommittedCommand, GroupError};
use bailiwick_node_users as users;
use bailiwick_node_users::consent_receipt::LastReceipt;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::{
    BlockedItem, CommandBuildError, CommandOutcome, ConsentState, KnownUser,
};
use bailiwick_proto::edge;
use bailiwick_proto::failure::{CodedFailure, Failure};
use bailiwick_proto::routes::PublicRequest;
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::store::{ChangeOrigin, Expire, ExpireUser, UsersRefusal};
use bailiwick_raft::types::LogVersion;
use bytes::Bytes;
use futures::future::BoxFuture;
use prost::Message;
use tonic::{Extensions, Response};

use crate::service::caller::VerifiedCaller;
use crate::service::{RemoteDomainClient, ServiceContext, UserShard, UserShards};
use crate::shards::{ForwardOutcome, HolderClient};

/// A command is built again at most this often. Each time, the user was erased while it was built.
pub(in crate::service) const BUILD_ATTEMPTS_MAX: usize = 5;

/// A user of this domain, with the rows that one request has of them.
#[derive(Clone)]
pub(in crate::service) struct LocalUser {
    pub(in crate::service) key: UserKey,
    pub(in crate::service) shard: UserShard,
}

impl LocalUser {
    /// Returns the same user, for changes that have come by this way.
    pub(in crate::service) fn with_origin(&self, origin: ChangeOrigin) -> Self {
        Self { key: self.key, shard: self.shard.with_origin(origin) }
    }
}

/// Access to the users of this domain, and to the consent of all others.
pub struct UserAccess {
    pub(in crate::service) context: Arc<ServiceContext>,
    pub(in crate::service) shards: Arc<UserShards>,
    pub(in crate::service) remote_domains: RemoteDomainClient,
    pub(in crate::service) trust: SharedTrust,
}

impl UserAccess {
    /// Access to the users in `shards`. `trust` has the first receipt keys of all domains.
    pub fn new(
        context: Arc<ServiceContext>,
        shards: Arc<UserShards>,
        remote_domains: RemoteDomainClient,
        trust: SharedTrust,
    ) -> Self {
        Self { context, shards, remote_domains, trust }
    }

    /// The users of this domain, by group.
    pub fn shards(&self) -> &UserShards {
        &self.shards
    }

    /// Returns the caller's shard if this domain is the caller's home.
    pub(in crate::service) async fn require_local_user(
        &self,
        caller: &VerifiedCaller,
    ) -> Result<LocalUser, Failure> {
        self.require_local_home(caller)?;
        self.locate_confirmed_user(caller).await
    }

    /// Does the same, and also finds the rows of a user whose home has lost its pack or its host. Such a user can still
    /// export, refuse and erase.
    pub(in crate::service) async fn require_stored_user(
        &self,
        caller: &VerifiedCaller,
    ) -> Result<LocalUser, Failure> {
        if self.find_home_domain(caller)?.is_some() {
            return self.require_local_user(caller).await;
        }
        let user = self.locate_confirmed_user(caller).await?;
        self.ensure_fresh(&user).await?;
        if users::read::has_traces(user.shard.group.reader(), &user.key)? {
            Ok(user)
        } else {
            // The field lets *My data* tell this refusal from others.
            Err(Failure { field: Some("home".into()), ..self.describe_lack_of_domain(caller) })
        }
    }

    /// Checks that the cluster has the domain that the law names for the caller's home.
    pub(in crate::service) fn require_known_domain(
        &self,
        caller: &VerifiedCaller,
        law: &ApplicableLaw,
    ) -> Result<(), Failure> {
        match &law.home.domain {
            Some(home) if !self.has_domain(home) => Err(self.describe_lack_of_domain(caller)),
            _ => Ok(()),
        }
    }

    /// Returns whether the caller may give a consent, and has a home that can store it.
    pub(in crate::service) fn can_store_consent(
        &self,
        caller: &VerifiedCaller,
        law: &ApplicableLaw,
    ) -> bool {
        caller.verified.as_ref().is_some_and(|user| user.has_scope(TokenScope::Person))
            && law.home.domain.as_ref().is_some_and(|home| self.has_domain(home))
    }

    fn has_domain(&self, domain: &DomainId) -> bool {
        domain == self.context.domain() || self.context.policy.has_domain(domain)
    }

    /// Returns the domain of a home, if that is another one of the cluster.
    pub(in crate::service) fn find_other_domain(&self, home: &Jurisdiction) -> Option<DomainId> {
        let law = self.context.policy.resolve_last_known(home, home, self.context.now());
        let domain = law.home.domain.clone();
        domain.filter(|it| it != self.context.domain() && self.context.policy.has_domain(it))
    }

    /// Returns the domain in which a visitor lives, by the stored home. Rows that can't be read show nothing to anybody.
    pub(in crate::service) fn find_visitor_home(&self, user: &LocalUser) -> Option<DomainId> {
        self.find_other_domain(&self.read_known(user).ok()?.facts?.home)
    }

    /// Checks that the caller's home is in this domain.
    pub(in crate::service) fn require_local_home(
        &self,
        caller: &VerifiedCaller,
    ) -> Result<(), Failure> {
        match self.find_home_domain(caller)? {
            Some(home) if home == *self.context.domain() => Ok(()),
            Some(home) => Err(wrong_home(&home)),
            None => Err(self.describe_lack_of_domain(caller)),
        }
    }

    /// Returns the domain of the caller's home, if the law names one and the cluster has it.
    pub(in crate::service) fn find_home_domain(
        &self,
        caller: &VerifiedCaller,
    ) -> Result<Option<DomainId>, Failure> {
        let law = self.context.resolve_law(caller.home(), &caller.location);
        match law.home.domain.clone().filter(|home| self.has_domain(home)) {
            None => self.context.require_policy_lease().map(|()| None),
            found => Ok(found),
        }
    }

    /// The message names the pack, since the code in a token could be as fine as a street.
    fn describe_lack_of_domain(&self, caller: &VerifiedCaller) -> Failure {
        let law = self.context.resolve_law(caller.home(), &caller.location);
        let message = match (law.home.resolution.as_pack(), &law.home.domain) {
            (Some(pack), Some(domain)) => {
                let pack = pack.pack();
                let here = self.context.domain();
                let other_way = if law.home.reach.contains(here) {
                    format!(", or host the place with `bailiwick policy draft --host {pack}`")
                } else {
                    format!(", since the pack allows no transfer to {here}")
                };
                format!(
                    "nothing is kept for {pack}: this cluster lacks its domain {domain}; add that domain{other_way}"
                )
            }
            _ => format!(
                "no pack names a domain for this home, so nothing is kept in {}",
                self.context.domain()
            ),
        };
        Failure::new(ErrorKind::Refused, message)
    }

    /// Has a holder answer the call of a user who is at home here, if this node lacks the user's group.
    pub(in crate::service) async fn forward_call<
        T: PublicRequest + Message,
        A: Message + Default,
    >(
        &self,
        caller: &VerifiedCaller,
        stated: edge::Caller,
        request: &T,
        within: Duration,
    ) -> ForwardOutcome<A> {
        let Some(holders) = self.find_holders(caller) else { return ForwardOutcome::Declined };
        // The holder of a visitor's slice calls the home.
        let home = self.find_other_domain(caller.home());
        let within =
            within + home.map_or(Duration::ZERO, |it| self.remote_domains.travel_time(&it));
        let within_ms = u32::try_from(within.as_millis()).unwrap_or(u32::MAX);
        let timeout_ms = Some(stated.timeout_ms.map_or(within_ms, |left| left.min(within_ms)));
        Box::pin(holders.forward_call(edge::Caller { timeout_ms, ..stated }, request, within)).await
    }

    /// Adds the holders of the caller's group to an answer, unless the call came from a router of another domain.
    pub(in crate::service) fn attach_hint<A>(
        &self,
        caller: &VerifiedCaller,
        connection: &Extensions,
        answer: A,
    ) -> Response<A> {
        let mut response = Response::new(answer);
        let router = connection.get::<PeerInfo>();
        if router.is_none_or(|router| router.identity.domain == *self.context.domain())
            && let Some(holders) = self.find_holders(caller)
        {
            holders.build_hint().write_metadata(response.metadata_mut());
        }
        response
    }

    /// Returns the way to the group of a user who is at home here. `None` on a node that has all groups.
    fn find_holders(&self, caller: &VerifiedCaller) -> Option<&HolderClient> {
        let (issuer, subject) = caller.user_identity()?;
        (self.shards.lacks_groups() && self.require_local_home(caller).is_ok())
            .then(|| self.shards.holders_of(&self.shards.user_key(issuer, subject)))
    }

    /// Returns the place of the caller's rows in this domain, which need not be the caller's home.
    pub(in crate::service) async fn locate_user(
        &self,
        caller: &VerifiedCaller,
    ) -> Result<LocalUser, Failure> {
        let token = caller.require_token()?;
        self.locate_subject(token, token.user_subject()).await
    }

    /// Does the same for a call that goes on to read or change the leader's rows.
    pub(in crate::service) async fn locate_confirmed_user(
        &self,
        caller: &VerifiedCaller,
    ) -> Result<LocalUser, Failure> {
        let token = caller.require_token()?;
        let user = self.locate_unchecked(token).await?;
        if self.is_confined(token) {
            Box::pin(self.confirm_absence(&user)).await?;
        }
        self.confine_user(token, user).await
    }

    /// Catches up with the leader if this replica lacks a user. The rows on their way may be barred to the caller.
    pub(in crate::service) async fn confirm_absence(
        &self,
        user: &LocalUser,
    ) -> Result<(), Failure> {
        if !users::read::has_rows(user.shard.group.reader(), &user.key)? {
            user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        }
        Ok(())
    }

    /// Checks after a read that no barred rows have arrived since the user was located.
    pub(in crate::service) async fn recheck_user(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
    ) -> Result<(), Failure> {
        let token = caller.require_token()?;
        if self.is_confined(token)
            && Box::pin(self.confine_user(token, user.clone())).await?.key != user.key
        {
            return Err(Failure::new(ErrorKind::Unavailable, "the node is catching up; try again"));
        }
        Ok(())
    }

    /// Returns whether the stored home decides if a token opens its user's rows.
    fn is_confined(&self, token: &VerifiedToken) -> bool {
        token.names_only_some_users() || self.find_own_key(token).is_some()
    }

    /// Returns the place of a user's rows, unless the stored user lives where the token's issuer may not speak.
    pub(in crate::service) async fn locate_subject(
        &self,
        token: &VerifiedToken,
        subject: &Subject,
    ) -> Result<LocalUser, Failure> {
        let user = self.locate_key(self.shards.user_key(&token.issuer, subject)).await?;
        self.confine_user(token, user).await
    }

    async fn confine_user(
        &self,
        token: &VerifiedToken,
        user: LocalUser,
    ) -> Result<LocalUser, Failure> {
        // A key writes its user's home itself, and a visitor's slice stands under the same id as a user from here.
        if let Some(key) = self.find_own_key(token)
            && let Some(home) = self.find_visitor_home(&user)
        {
            return Err(key.refuse_foreign_user(&home));
        }
        self.confine_to_issuer(token, user).await
    }

    /// Returns the server key of this domain that has named a token's user.
    pub(in crate::service) fn find_own_key<'t>(
        &self,
        token: &'t VerifiedToken,
    ) -> Option<&'t KeyUse> {
        token.server_key.as_ref().filter(|key| {
            key.domain == *self.context.domain() && key.mode != KeyMode::Alone && !key.is_domain()
        })
    }

    /// Returns the place of the rows under a token's id, whoever may open them.
    pub(in crate::service) async fn locate_unchecked(
        &self,
        token: &VerifiedToken,
    ) -> Result<LocalUser, Failure> {
        self.locate_key(self.shards.user_key(&token.issuer, token.user_subject())).await
    }

    pub(in crate::service) async fn locate_key(&self, key: UserKey) -> Result<LocalUser, Failure> {
        let shard = self.shards.shard_of(&key);
        shard.group.open().await?;
        Ok(LocalUser { key, shard })
    }

    /// Ensures that rows read at home are at most as old as consent may be.
    pub(in crate::service) async fn ensure_fresh(&self, user: &LocalUser) -> Result<(), Failure> {
        let limits = &self.context.time_limits;
        Ok(user.shard.group.ensure_fresh(limits.consent_age_max, limits.read_timeout).await?)
    }

    /// Proposes a command and decodes its outcome. If the user was erased meanwhile, this replica catches up and the
    /// command is built again.
    pub(in crate::service) fn propose_with_retry<'a>(
        &'a self,
        shard: &'a UserShard,
        build: &'a (dyn Fn() -> Result<Pinned<Bytes>, CommandBuildError> + Sync),
    ) -> BoxFuture<'a, Result<(CommittedCommand, CommandOutcome), CodedFailure>> {
        let timeout = self.context.time_limits.write_timeout;
        Box::pin(async move {
            for _ in 0..BUILD_ATTEMPTS_MAX {
                let command =
                    self.context.open_local(&shard.group.read(|_| build()).await?)?.clone();
                let committed =
                    shard.group.propose(command, timeout).await.map_err(Failure::from)?;
                match CommandOutcome::decode(&committed.outcome) {
                    Err(refused) if refused.code == UsersRefusal::Erased => {
                        shard.group.read_barrier(timeout).await.map_err(Failure::from)?;
                    }
                    outcome => return Ok((committed, outcome?)),
                }
            }
            Err(Failure::new(ErrorKind::Overloaded, "this person is erased again and again").into())
        })
    }

    /// Proposes an unsealed change of log version 12, and waits until this replica has applied it.
    pub(in crate::service) async fn commit_plain(
        &self,
        shard: &UserShard,
        change: Change,
    ) -> Result<(u64, CommandOutcome), Failure> {
        shard.group.open().await?;
        shard.group.require_log_version(LogVersion::RIGHTS)?;
        let build = || Ok(shard.builder.encode_command(change.clone(), self.context.now()));
        let (committed, outcome) = self.propose_with_retry(shard, &build).await?;
        shard
            .group
            .wait_applied(committed.log_index, self.context.time_limits.write_timeout)
            .await?;
        Ok((committed.log_index, outcome))
    }

    /// Deletes what a user did and liked: up to a time, or else all. Returns the last log index, and the number of events.
    pub(in crate::service) async fn delete_history(
        &self,
        user: &LocalUser,
        until: Option<UnixMillis>,
    ) -> Result<(u64, u32), Failure> {
        let reset = match user.shard.group.require_log_version(LogVersion::CHOICE_RECORD) {
            Ok(()) => user.shard.builder.plan_reset(&user.key, until)?,
            Err(error) if until.is_some() => return Err(error),
            Err(_) => {
                let due = ExpireUser { row_key: user.key.as_bytes().into(), ..Default::default() };
                Change::Expire(Expire { users: vec![due], is_reset: true, ..Expire::default() })
            }
        };
        let mut events = 0;
        loop {
            let (index, outcome) = self.commit_plain(&user.shard, reset.clone()).await?;
            events += outcome.accepted;
            if !outcome.is_unfinished {
                return Ok((index, events));
            }
        }
    }

    /// Signs a receipt of a local user's consent and blocks.
    pub(in crate::service) fn issue_local_receipt(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
    ) -> Option<String> {
        caller.receipt_subject()?;
        let record = user.shard.read_user(&user.key).ok()?;
        let known = self.read_known(user).ok()?;
        let known = self.merge_caller(caller, &known).ok()?;
        let blocked = &self.context.open_local(&record).ok()?.blocked_items;
        self.issue_receipt(caller, &known, blocked, &LastReceipt::default())
    }

    /// Signs a receipt of what was just read at home. Other domains store events by it.
    pub(super) fn issue_receipt(
        &self,
        caller: &VerifiedCaller,
        known: &KnownUser,
        blocked: &[BlockedItem],
        last: &LastReceipt,
    ) -> Option<String> {
        let (user, audience) = caller.receipt_subject()?;
        let toggle = known.toggle_for_events(caller.issued_by());
        let choices = ConsentState { toggle, ..known.choices.clone() };
        let child_age = known.child_age().map(|(band, _)| band);
        let vouched = users::consent_receipt::ReceiptFacts { state: &choices, child_age };
        Some(self.context.keys.receipt_signer().sign_receipt(
            vouched,
            blocked,
            &user,
            audience,
            self.context.now(),
            last,
        ))
    }
}

fn wrong_home(home: &DomainId) -> Failure {
    Failure::new(ErrorKind::Stale, format!("this person's home is domain {home}: ask there"))
}

/// True if a group could not take a command because it lacks a quorum.
pub(in crate::service) fn lacks_quorum(error: &GroupError) -> bool {
    matches!(error, GroupError::NoLeader { .. } | GroupError::Uncertain { .. })
}
