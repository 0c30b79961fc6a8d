//! Keeps a move by API keys from landing on a stranger. Two shops may both have a customer `77`, and a key, unlike an
//! identity provider, does not say that they are one person.

use bailiwick_auth::{KeyMode, VerifiedToken};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, Subject, UnixMillis};
use bailiwick_node_users::read::has_events_before;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::Handover;
use bailiwick_proto::store::SliceNote;
use bailiwick_raft::types::LogVersion;

use super::{UserMove, unreadable_answer};
use crate::service::user::access::LocalUser;
use crate::service::user::releases::ForeignPerson;

const ID_TAKEN: &str = "this id had events here before the former home released the user, so it may be another \
    person's; release the user with a free `new_id`, or confirm with `join_existing` that both are one person";

/// Checks that a field comes from the shop's backend. A token that it has minted for a browser can't vouch for an id.
pub(super) fn require_key(token: &VerifiedToken, field: &str) -> Result<(), Failure> {
    if token.api_key.as_ref().is_some_and(|key| key.mode == KeyMode::ForUser) {
        return Ok(());
    }
    let failure = Failure::new(
        ErrorKind::Refused,
        format!("{field} needs an API key; send it from your backend"),
    );
    Err(Failure { field: Some(field.into()), ..failure })
}

impl UserMove<'_> {
    /// Returns the user's id at a former home.
    pub(super) fn read_former_id(&self, migration: &Handover) -> Result<Subject, Failure> {
        match &migration.former_id {
            Some(id) => id.parse().map_err(unreadable_answer),
            None => Ok(self.caller.require_token()?.user_subject().clone()),
        }
    }

    /// Refuses a first move onto an id that has a history of its own, unless `is_confirmed`. Otherwise notes that the move
    /// has begun, because its own events would look like such a history to a repeat.
    pub(super) async fn admit_arrival(
        &self,
        domain: &DomainId,
        migration: &Handover,
        is_confirmed: bool,
    ) -> Result<(), Failure> {
        let users = &self.service.users;
        let token = self.caller.require_token()?;
        let Some(released_ms) = migration.released_ms else { return Ok(()) };
        let group = &self.user.shard.group;
        if token.api_key.is_none() || group.require_log_version(LogVersion::CHECKED_MOVES).is_err()
        {
            return Ok(());
        }
        group.read_barrier(self.service.context.time_limits.write_timeout).await?;
        let former = ForeignPerson {
            issuer: &token.issuer,
            subject: &self.read_former_id(migration)?,
            domain,
        };
        if users.read_move_notes(&self.user).await?.former_selves.contains(&former.compute_hash()) {
            return Ok(());
        }
        if !self.is_return(former, migration).await?
            && self.has_events_before(UnixMillis(released_ms)).await?
        {
            if !is_confirmed {
                let failure = Failure::new(ErrorKind::Refused, ID_TAKEN);
                return Err(Failure { field: Some("join_existing".into()), ..failure });
            }
            require_key(token, "join_existing")?;
        }
        let mut former_selves = migration.former_selves.clone();
        former_selves.push(former.compute_hash());
        let note = SliceNote { domain: domain.to_string(), former_selves, ..SliceNote::default() };
        users.store_move_note(&self.user, note).await
    }

    /// Returns whether the rows here are those that the arriving person has left behind.
    async fn is_return(
        &self,
        former: ForeignPerson<'_>,
        migration: &Handover,
    ) -> Result<bool, Failure> {
        let users = &self.service.users;
        if !users.read_known(&self.user)?.has_left() {
            return Ok(false);
        }
        let here =
            ForeignPerson::from_token(self.caller.require_token()?, self.service.context.domain());
        // Only the first covers a way through a third domain, and only the second a move of release 0.6.
        Ok(migration.former_selves.contains(&here.compute_hash())
            || users.is_released_as(&self.user, former).await?)
    }

    async fn has_events_before(&self, time: UnixMillis) -> Result<bool, Failure> {
        let others = self.service.users.list_other_ids(&self.user).await?;
        for LocalUser { key, shard } in others.iter().chain([&self.user]) {
            if shard.group.read(|rows| has_events_before(rows, &shard.cipher, key, time)).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
