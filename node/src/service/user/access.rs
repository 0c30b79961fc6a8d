//! Access to users: in the shards of this domain, or abroad by a signed consent receipt.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_auth::TokenScope;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, Jurisdiction, UnixMillis};
use bailiwick_core::pinned::Pinned;
use bailiwick_core::policy::ApplicablePolicy;
use bailiwick_net::SharedTrust;
use bailiwick_net::grpc::PeerInfo;
use bailiwick_node_cluster::replication::{CommittedCommand, GroupError};
use bailiwick_node_users as users;
use bailiwick_node_users::consent_receipt::LastReceipt;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::{
    BlockedItem, CommandBuildError, CommandOutcome, UserPrivacyState, UserRecord,
};
use bailiwick_proto::edge;
use bailiwick_proto::failure::{CodedFailure, Failure};
use bailiwick_proto::routes::PublicRequest;
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::store::{ChangeOrigin, Expire, ExpireUser, Sealed, UsersRefusal};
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
        policy: &ApplicablePolicy,
    ) -> Result<(), Failure> {
        match &policy.home.domain {
            Some(home) if !self.has_domain(home) => Err(self.describe_lack_of_domain(caller)),
            _ => Ok(()),
        }
    }

    /// Returns whether the caller may give a consent, and has a home that can store it.
    pub(in crate::service) fn can_store_consent(
        &self,
        caller: &VerifiedCaller,
        policy: &ApplicablePolicy,
    ) -> bool {
        caller.verified_token.as_ref().is_some_and(|user| user.has_scope(TokenScope::Person))
            && policy.home.domain.as_ref().is_some_and(|home| self.has_domain(home))
    }

    fn has_domain(&self, domain: &DomainId) -> bool {
        domain == self.context.domain() || self.context.policy.has_domain(domain)
    }

    /// Returns the domain of a home, if that is another one of the cluster.
    pub(in crate::service) fn remote_home(&self, home: &Jurisdiction) -> Option<DomainId> {
        let policy = self.context.policy.resolve_last_known(home, home, self.context.now());
        let domain = policy.home.domain.clone();
        domain.filter(|it| it != self.context.domain() && self.context.policy.has_domain(it))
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
        let policy = self.context.resolve_policy(caller.home(), &caller.location);
        match policy.home.domain.clone().filter(|home| self.has_domain(home)) {
            None => self.context.require_policy_lease().map(|()| None),
            found => Ok(found),
        }
    }

    /// The message names the pack, since the code in a token could be as fine as a street.
    fn describe_lack_of_domain(&self, caller: &VerifiedCaller) -> Failure {
        let policy = self.context.resolve_policy(caller.home(), &caller.location);
        let message = match (policy.home.resolution.as_pack(), &policy.home.domain) {
            (Some(pack), Some(domain)) => {
                let pack = pack.pack();
                let here = self.context.domain();
                let other_way = if policy.home.reach.contains(here) {
                    format!(
                        ", or host the jurisdiction with `bailiwick policy draft --host {pack}`"
                    )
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
        let home = self.remote_home(caller.home());
        let within =
            within + home.map_or(Duration::ZERO, |it| self.remote_domains.travel_time(&it));
        let within_ms = u32::try_from(within.as_millis()).unwrap_or(u32::MAX);
        let timeout_ms = Some(stated.timeout_ms.map_or(within_ms, |left| left.min(within_ms)));
        Box::pin(holders.forward_call(edge::Caller { timeout_ms, ..stated }, request, within)).await
    }

    /// Adds the holders of the caller's group to an answer, unless the call came from a router of another domain.
    pub(in crate::service) fn attach_routing_hint<A>(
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
        let token = caller.verified_token.as_ref()?;
        (self.shards.lacks_groups() && self.require_local_home(caller).is_ok())
            .then(|| self.shards.holders_of(&self.derive_key(token)))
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

    /// Does the same, and waits until this replica has applied the command.
    pub(in crate::service) async fn commit_sealed(
        &self,
        shard: &UserShard,
        build: &(dyn Fn() -> Result<Pinned<Bytes>, CommandBuildError> + Sync),
    ) -> Result<(), Failure> {
        let (committed, _) = self.propose_with_retry(shard, build).await?;
        let timeout = self.context.time_limits.write_timeout;
        Ok(shard.group.wait_applied(committed.log_index, timeout).await?)
    }

    /// Returns a copy of a user's rows, as this replica has them.
    pub(in crate::service) fn read_record(&self, user: &LocalUser) -> Result<UserRecord, Failure> {
        self.context.open_local(&user.shard.read_user(&user.key)?).cloned()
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

    /// Deletes what a user did and liked, also in other domains: up to a time, or else all. `name` is the sealed id, if the
    /// caller has it. Returns the last log index, and the number of events.
    pub(in crate::service) async fn delete_history(
        &self,
        user: &LocalUser,
        until: Option<UnixMillis>,
        name: Option<Sealed>,
    ) -> Result<(u64, u32), Failure> {
        let reset = match user.shard.group.require_log_version(LogVersion::CHOICE_RECORD) {
            Ok(()) => {
                // A token has no place in a row that outlives its request.
                let stored = name.as_ref().map(|name| self.strip_token(name)).transpose()?;
                user.shard.builder.plan_reset(&user.key, until, stored)?
            }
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
                Box::pin(self.pass_on_reset(user, name)).await?;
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
        let record = self.context.open_local(&record).ok()?;
        let known = self.merge_caller(caller, &record.known).ok()?;
        let blocked = &record.blocked_items;
        self.issue_receipt(caller, &known, blocked, &LastReceipt::default())
    }

    /// Signs a receipt of what was just read at home. Other domains store events by it.
    pub(super) fn issue_receipt(
        &self,
        caller: &VerifiedCaller,
        known: &UserPrivacyState,
        blocked: &[BlockedItem],
        last: &LastReceipt,
    ) -> Option<String> {
        let (user, audience) = caller.receipt_subject()?;
        Some(self.context.keys.receipt_signer().sign_receipt(
            known.to_receipt(caller.issued_at_max()),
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
