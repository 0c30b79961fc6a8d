//! The rows that another domain may reach, by its nodes or by the tokens of its keys.
//!
//! A domain writes the claims of its own tokens, so it can name any id. If it may not open that id's rows, the call
//! uses a **stand-in**: another row key, which only that domain reaches. So a barred id gets the same answers
//! as an unknown one, and the real user's rows stay unchanged.

use bailiwick_auth::{TokenRefusal, VerifiedToken, check_access};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_net::VerifiedPeer;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::read::{has_traces, read_last_home};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::routes::AccessRule;

use super::access::LocalUser;
use crate::service::UserAccess;
use crate::service::caller::VerifiedCaller;

impl UserAccess {
    /// Returns the rows that a token opens in a public call.
    pub(super) async fn confine_to_issuer(
        &self,
        token: &VerifiedToken,
        user: LocalUser,
    ) -> Result<LocalUser, Failure> {
        if self.can_open_rows(token, &user)? {
            return Ok(user);
        }
        match self.find_foreign_minter(token) {
            Some(domain) if self.read_new_home(&user)?.as_ref() != Some(domain) => {
                self.locate_stand_in(&user, domain.as_str().as_bytes()).await
            }
            _ => Err(TokenRefusal::Home.into()),
        }
    }

    fn find_foreign_minter<'t>(&self, token: &'t VerifiedToken) -> Option<&'t DomainId> {
        let domain = token.server_key.as_ref().map(|key| &key.domain);
        domain.filter(|domain| *domain != self.context.domain())
    }

    /// Returns whether the token's signer may speak for the stored user's home.
    fn can_open_rows(&self, token: &VerifiedToken, user: &LocalUser) -> Result<bool, Failure> {
        if !token.names_only_some_users() {
            return Ok(true);
        }
        let known = self.read_known(user)?;
        if !known.has_rows {
            let last_home = read_last_home(user.shard.group.reader(), &user.key)?;
            let domains = self.find_foreign_minter(token).zip(last_home.as_ref());
            return Ok(domains.is_none_or(|(minter, home)| minter == home));
        }
        if let Some(facts) = &known.facts {
            return Ok(token.may_speak_for(&facts.home));
        }
        // Rows of an earlier release may have no home, and so be those of any user of the domain.
        let homes = self.context.policy.list_homes(self.context.domain(), self.context.now());
        Ok(homes.iter().all(|home| token.may_speak_for(home)))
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

    pub(in crate::service) async fn record_new_home(
        &self,
        user: &LocalUser,
        domain: &DomainId,
    ) -> Result<(), Failure> {
        let LocalUser { key, shard } = user;
        let build =
            || shard.builder.record_new_home(shard.group.reader(), key, domain, self.context.now());
        let (committed, _) = self.propose_with_retry(shard, &build).await?;
        Ok(shard
            .group
            .wait_applied(committed.log_index, self.context.time_limits.write_timeout)
            .await?)
    }

    /// Returns the stand-in of a user for one asker.
    pub(in crate::service) async fn locate_stand_in(
        &self,
        user: &LocalUser,
        asker: &[u8],
    ) -> Result<LocalUser, Failure> {
        let hash =
            self.shards.secret.name_key().keyed_hash("stand-in", &[user.key.as_bytes(), asker]);
        self.locate_key(UserKey::from_bytes(sha256_of(&hash))).await
    }

    /// Returns a token's user, for a peer of the home that the token names. So a domain that only saw a traveler's
    /// token can neither fetch nor erase anything with it.
    ///
    /// A message of the outbox brings the time of its request. Its token may have expired since.
    pub(in crate::service) fn verify_home_peer(
        &self,
        from: &VerifiedPeer,
        token: &str,
        asked_at: Option<UnixMillis>,
    ) -> Result<VerifiedCaller, Failure> {
        let caller = match (self.context.caller_from_token(token), asked_at) {
            (Err(_), Some(at)) if at.0 > 0 => self.context.caller_from_token_at(token, at)?,
            (verified, _) => verified?,
        };
        check_access(AccessRule::of_method("Person/Erase"), caller.verified.as_ref())?;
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

    /// Returns the place of a token's user, for a peer of the user's home.
    pub(in crate::service) async fn locate_for_home(
        &self,
        from: &VerifiedPeer,
        token: &str,
    ) -> Result<LocalUser, Failure> {
        let caller = self.verify_home_peer(from, token, None)?;
        self.locate_for_domain(from.domain(), caller.require_token()?).await
    }

    /// Returns the rows that a verified home reaches with a token, as their leader has them. Its keys open a user from
    /// here only if it is that user's new home.
    pub(in crate::service) async fn locate_for_domain(
        &self,
        home: &DomainId,
        token: &VerifiedToken,
    ) -> Result<LocalUser, Failure> {
        let timeout = self.context.time_limits.write_timeout;
        let user = self.locate_unchecked(token).await?;
        user.shard.group.read_barrier(timeout).await?;
        let rows = user.shard.group.reader();
        let known = self.read_known(&user)?;
        let has_only_tombstone =
            !known.has_rows && (known.forgotten_at.is_some() || has_traces(rows, &user.key)?);
        let is_open = if has_only_tombstone && token.names_only_some_users() {
            read_last_home(rows, &user.key)?.as_ref() == Some(home)
        } else {
            self.can_open_rows(token, &user)? || self.read_new_home(&user)?.as_ref() == Some(home)
        };
        if is_open {
            return Ok(user);
        }
        let stand_in = self.locate_stand_in(&user, home.as_str().as_bytes()).await?;
        stand_in.shard.group.read_barrier(timeout).await?;
        Ok(stand_in)
    }
}
