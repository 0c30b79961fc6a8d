//! The rows that a caller may open. A person is a home domain and an id, and each has rows under a key of their own.
//!
//! The German `1` is a resident of `eu`. The Texan `1` who visits has a slice there, under another key. A domain writes
//! the claims of its own tokens, so `us` can name any id, and still reaches only its own people. Only a move opens a
//! resident's rows to another domain.

use bailiwick_auth::{KeyMode, KeyUse, TokenRefusal, VerifiedToken, check_access};
use bailiwick_base::injected_bug;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, Issuer, Jurisdiction, Subject, UnixMillis};
use bailiwick_net::VerifiedPeer;
use bailiwick_node_users::UserPrivacyState;
use bailiwick_node_users::crypto::{PersonId, UserKey};
use bailiwick_node_users::read::{has_records, read_last_home};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::routes::AccessRule;
use bailiwick_proto::store::Sealed;
use bailiwick_raft::types::LogVersion;

use super::access::LocalUser;
use super::releases::ForeignPerson;
use crate::service::UserAccess;
use crate::service::caller::VerifiedCaller;

/// The rows that this domain may have of another domain's user.
pub(in crate::service) struct ForeignRows {
    pub(in crate::service) slice: LocalUser,
    /// The rows of the resident with that id, if that is the same person.
    pub(in crate::service) former: Option<LocalUser>,
}

impl ForeignRows {
    pub(in crate::service) fn iter(&self) -> impl Iterator<Item = &LocalUser> {
        self.former.iter().chain([&self.slice])
    }
}

impl LocalUser {
    /// Returns whether slices have keys of their own. After an upgrade, they have once that is finalized.
    pub(in crate::service) fn has_owner(&self) -> bool {
        self.shard.group.reader().log_version() >= LogVersion::RECORD_OWNERS
    }
}

impl UserAccess {
    /// Returns the domain whose person a home makes of an id. A home without a domain stays with those who stored it.
    pub(in crate::service) fn find_owner(&self, home: &Jurisdiction) -> DomainId {
        let policy = &self.context.policy;
        let here = self.context.domain();
        let owner = match &policy.resolve_last_known(home, home, self.context.now()).home.domain {
            Some(named) if named == here || policy.has_domain(named) || policy.is_closed(named) => {
                Some(named.clone())
            }
            Some(_) => None,
            None => policy.find_owner(home),
        };
        owner.unwrap_or_else(|| here.clone())
    }

    /// Returns the key that stands for a token's user in this domain. It chooses a group, or seeds a draw.
    pub(in crate::service) fn derive_key(&self, token: &VerifiedToken) -> UserKey {
        self.derive_person_key(&token.issuer, token.user_subject(), &self.find_owner(&token.home))
    }

    pub(in crate::service) fn derive_person_key(
        &self,
        issuer: &Issuer,
        subject: &Subject,
        home: &DomainId,
    ) -> UserKey {
        self.shards.user_key(PersonId { issuer, subject, home })
    }

    /// Returns the caller's rows in this domain, which need not be the caller's home.
    pub(in crate::service) async fn locate_user(
        &self,
        caller: &VerifiedCaller,
    ) -> Result<LocalUser, Failure> {
        let token = caller.require_token()?;
        self.locate_subject(token, token.user_subject()).await
    }

    /// Returns the rows of the person who has this id in the domain of a token's home. Every caller's rows come from here.
    pub(in crate::service) async fn locate_subject(
        &self,
        token: &VerifiedToken,
        subject: &Subject,
    ) -> Result<LocalUser, Failure> {
        let owner = self.find_owner(&token.home);
        let here = self.context.domain();
        let mut user =
            self.locate_key(self.derive_person_key(&token.issuer, subject, here)).await?;
        self.separate_owners(&user, (owner == *here).then_some(&token.home)).await?;
        // Nodes of release 0.5 look for a slice under the resident's key, unless the token may not open that.
        let shares_key = !user.has_owner() || injected_bug!(ShareRows);
        if owner != *here && !(shares_key && self.can_open_rows(token, &user)?) {
            user = self.locate_key(self.shards.secret.slice_key(&user.key, &owner)).await?;
        }
        self.check_signer(token, &user).map(|()| user)
    }

    /// Does the same for a call that goes on to read or change the leader's rows.
    pub(in crate::service) async fn locate_confirmed_user(
        &self,
        caller: &VerifiedCaller,
    ) -> Result<LocalUser, Failure> {
        let token = caller.require_token()?;
        let mut user = self.locate_user(caller).await?;
        if token.names_only_some_users() && Box::pin(self.confirm_absence(&user)).await? {
            user = self.locate_user(caller).await?;
        }
        Box::pin(self.adopt_closed_slices(token, &user)).await.map(|()| user)
    }

    /// Catches up with the leader if this replica lacks a user, and says so. The rows on their way may be barred to the
    /// caller.
    pub(in crate::service) async fn confirm_absence(
        &self,
        user: &LocalUser,
    ) -> Result<bool, Failure> {
        let is_absent = !has_records(user.shard.group.reader(), &user.key)?;
        if is_absent {
            user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        }
        Ok(is_absent)
    }

    /// Checks after a read that no barred rows have arrived since the user was located.
    pub(in crate::service) fn recheck_user(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
    ) -> Result<(), Failure> {
        let token = caller.require_token()?;
        match self.check_signer(token, user) {
            // A refusal would tell another domain that the id is taken.
            Err(_) if self.find_owner(&token.home) != *self.context.domain() => {
                Err(Failure::new(ErrorKind::Unavailable, "the node is catching up; try again"))
            }
            checked => checked,
        }
    }

    /// Returns the rows of the resident with an id, for any caller. It is for messages that show nothing of them.
    pub(in crate::service) async fn locate_resident(
        &self,
        issuer: &Issuer,
        subject: &Subject,
    ) -> Result<LocalUser, Failure> {
        let key = self.derive_person_key(issuer, subject, self.context.domain());
        let user = self.locate_key(key).await?;
        self.separate_owners(&user, None).await.map(|()| user)
    }

    /// Returns the slice of the visitor from `home` who has a resident's id.
    pub(in crate::service) async fn locate_slice(
        &self,
        resident: &LocalUser,
        home: &DomainId,
    ) -> Result<LocalUser, Failure> {
        if !resident.has_owner() && self.find_visitor_home(resident).as_ref() == Some(home) {
            return Ok(resident.clone());
        }
        self.locate_key(self.shards.secret.slice_key(&resident.key, home)).await
    }

    /// Returns the rows under a key that a link, a case or a message has stored.
    pub(in crate::service) async fn locate_key(&self, key: UserKey) -> Result<LocalUser, Failure> {
        let shard = self.shards.shard_of(&key);
        shard.group.open().await?;
        Ok(LocalUser { key, shard })
    }

    /// Returns the other domain in which a user lives, by the stored home. Rows that can't be read show nothing to anybody.
    pub(in crate::service) fn find_visitor_home(&self, user: &LocalUser) -> Option<DomainId> {
        let known = self.read_known(user).ok().filter(|known| known.has_records())?;
        Some(self.find_owner(&known.facts()?.home)).filter(|home| home != self.context.domain())
    }

    /// Returns the API key of this domain that has named a token's user.
    pub(in crate::service) fn find_own_key<'t>(
        &self,
        token: &'t VerifiedToken,
    ) -> Option<&'t KeyUse> {
        token.api_key.as_ref().filter(|key| {
            key.domain == *self.context.domain() && key.mode != KeyMode::Alone && !key.is_domain()
        })
    }

    fn check_signer(&self, token: &VerifiedToken, user: &LocalUser) -> Result<(), Failure> {
        if self.can_open_rows(token, user)? {
            return Ok(());
        }
        Err(match self.find_own_key(token).zip(self.find_visitor_home(user)) {
            Some((key, home)) => key.refuse_foreign_user(&home),
            None => TokenRefusal::Home.into(),
        })
    }

    /// Returns whether the token's signer may speak for the stored user's home.
    pub(in crate::service) fn can_open_rows(
        &self,
        token: &VerifiedToken,
        user: &LocalUser,
    ) -> Result<bool, Failure> {
        if !token.names_only_some_users() {
            return Ok(true);
        }
        self.inspect_known(user, |known| self.may_speak_for(token, user, known))?
    }

    fn may_speak_for(
        &self,
        token: &VerifiedToken,
        user: &LocalUser,
        known: &UserPrivacyState,
    ) -> Result<bool, Failure> {
        let here = self.context.domain();
        if !known.has_records() {
            let minter = token.api_key.as_ref().map(|key| &key.domain).filter(|it| *it != here);
            let last_home = read_last_home(user.shard.group.reader(), &user.key)?;
            return Ok(minter.zip(last_home.as_ref()).is_none_or(|(minter, home)| minter == home));
        }
        if let Some(facts) = known.facts() {
            return Ok(token.may_speak_for(&facts.home));
        }
        // Rows without a home may be those of any user of the domain whose key they stand under.
        let is_slice = user.key == self.derive_key(token) && self.find_owner(&token.home) != *here;
        let homes = self.context.policy.list_homes(here, self.context.now());
        Ok(is_slice || homes.iter().all(|home| token.may_speak_for(home)))
    }

    /// Returns the domain to which a user has moved, or may move.
    pub(in crate::service) fn read_new_home(
        &self,
        user: &LocalUser,
    ) -> Result<Option<DomainId>, Failure> {
        let record = user.shard.read_user(&user.key)?;
        let named = self.context.open_local(&record)?.new_home.clone();
        if named.is_some() || !self.read_known(user)?.has_left() {
            return Ok(named);
        }
        let last_home = read_last_home(user.shard.group.reader(), &user.key)?;
        Ok(last_home.filter(|home| home != self.context.domain()))
    }

    /// Records that an erasure of the user must reach `domain`. `name` is the user's sealed id, for other messages to it.
    pub(in crate::service) async fn record_slice(
        &self,
        LocalUser { key, shard }: &LocalUser,
        domain: &DomainId,
        name: Option<Sealed>,
    ) -> Result<(), Failure> {
        let now = self.context.now();
        let build =
            || shard.builder.record_slice(shard.group.reader(), key, domain, name.clone(), now);
        self.propose_with_retry(shard, &build).await?;
        Ok(())
    }

    /// Returns a token's user, for a peer of the home that the token names. So a domain that only saw a traveler's
    /// token can neither fetch nor erase anything with it.
    ///
    /// A message of the outbox brings the time of its request. Its token may have expired since.
    pub(in crate::service) fn verify_home_peer(
        &self,
        from: &VerifiedPeer,
        token: &str,
        requested_at: Option<UnixMillis>,
    ) -> Result<VerifiedCaller, Failure> {
        let caller = match (self.context.caller_from_token(token), requested_at) {
            (Err(_), Some(at)) if at.0 > 0 => self.context.caller_from_token_at(token, at)?,
            (verified, _) => verified?,
        };
        check_access(AccessRule::of_method("Person/Erase"), caller.verified_token.as_ref())?;
        self.context.require_policy_lease()?;
        // The owner of a place that has lost its pack still has its users.
        let home = self
            .find_home_domain(&caller)?
            .or_else(|| self.context.policy.find_owner(caller.home()));
        if from.is_domestic() || home.as_ref() != Some(from.domain()) {
            let message = "the sender's domain is not this person's home";
            return Err(Failure::new(ErrorKind::Refused, message));
        }
        Ok(caller)
    }

    /// Returns the rows that a user has left here, for a peer of the user's new home.
    pub(in crate::service) async fn locate_for_new_home(
        &self,
        from: &VerifiedPeer,
        token: &str,
    ) -> Result<Option<LocalUser>, Failure> {
        let caller = self.verify_home_peer(from, token, None)?;
        self.locate_released(caller.require_token()?).await
    }

    /// Returns all rows of a token's user from another domain, as their leaders have them.
    pub(in crate::service) async fn locate_foreign_rows(
        &self,
        token: &VerifiedToken,
    ) -> Result<ForeignRows, Failure> {
        let former = self.locate_former(token).await?;
        let slice = self.locate_subject(token, token.user_subject()).await?;
        slice.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        Ok(ForeignRows { former: former.filter(|it| it.key != slice.key), slice })
    }

    /// Returns the resident's rows, if the token of another home is the same person's. An identity provider says so by the
    /// id. The keys of that home need a move that has begun: until then, the id may be a stranger's there.
    pub(in crate::service) async fn locate_former(
        &self,
        token: &VerifiedToken,
    ) -> Result<Option<LocalUser>, Failure> {
        let Some(user) = self.locate_released(token).await? else { return Ok(None) };
        let is_only_released = token.api_key.is_some()
            && self.read_new_home(&user)?.is_some()
            && !self.read_known(&user)?.has_left();
        Ok((!is_only_released).then_some(user))
    }

    /// Does the same for the calls of a move, which need only the release.
    async fn locate_released(&self, token: &VerifiedToken) -> Result<Option<LocalUser>, Failure> {
        let home = self.find_owner(&token.home);
        let person = ForeignPerson::from_token(token, &home);
        if let Some(user) = Box::pin(self.find_released_under_new_id(person)).await? {
            return Ok(Some(user));
        }
        let user = self.locate_resident(&token.issuer, token.user_subject()).await?;
        user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        let is_open =
            !token.names_only_some_users() || self.is_linked_to_home(token, &user).await?;
        Ok(is_open.then_some(user))
    }

    /// Returns whether a resident has moved to the domain of a token's home, or was hosted here before that domain came.
    pub(in crate::service) async fn is_linked_to_home(
        &self,
        token: &VerifiedToken,
        resident: &LocalUser,
    ) -> Result<bool, Failure> {
        let home = self.find_owner(&token.home);
        let was_hosted = self.read_known(resident)?.facts().is_some_and(|facts| {
            self.find_owner(&facts.home) == home && self.find_owner(&facts.location) == home
        });
        let was_hosted = was_hosted && has_records(resident.shard.group.reader(), &resident.key)?;
        Ok(was_hosted
            || Box::pin(self.is_released_as(resident, ForeignPerson::from_token(token, &home)))
                .await?)
    }
}
