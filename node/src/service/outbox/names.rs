//! The sealed id of a user. Each domain has its own row key for a user, so a message to another one shows a token.

use std::time::Duration;

use bailiwick_auth::{TokenUser, VerifiedToken};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{GroupId, Issuer, Jurisdiction, Subject};
use bailiwick_net::PeerCall;
use bailiwick_node_users::crypto::SealContext;
use bailiwick_node_users::read::read_sealed_name;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{OutboxRecord, Sealed, UserName};
use prost::Message;

use super::parse_domain;
use crate::service::UserAccess;
use crate::service::caller::VerifiedCaller;
use crate::service::user::access::LocalUser;

const NAME_PURPOSE: &str = "name";

pub(in crate::service) struct OpenName {
    pub(super) issuer: Issuer,
    pub(in crate::service) subject: Subject,
    pub(super) home: Jurisdiction,
    token: Option<String>,
}

fn token_to_name(token: &VerifiedToken) -> UserName {
    UserName {
        issuer: token.issuer.to_string(),
        subject: token.user_subject().as_str().to_owned(),
        home: token.home.to_string(),
        token: None,
    }
}

/// Replaces an error, whose text could show a personal value.
pub(super) fn hide_unreadable<E>(_: E) -> Failure {
    Failure::broken("a message of the outbox can't be read")
}

impl UserAccess {
    /// Seals a message under a key of the domain. It outlives its user's key, and opens in any group.
    pub(in crate::service) fn seal_for_domain(
        &self,
        purpose: &'static str,
        message: &impl Message,
    ) -> Result<Sealed, Failure> {
        let context = SealContext::new(&GroupId::Control, purpose, &[]);
        let key = self.shards.secret.name_key();
        Ok(key.seal_body(self.context.entropy.as_ref(), &context, &message.encode_to_vec())?)
    }

    pub(in crate::service) fn open_for_domain<M: Message + Default>(
        &self,
        purpose: &'static str,
        sealed: &Sealed,
    ) -> Result<M, Failure> {
        let context = SealContext::new(&GroupId::Control, purpose, &[]);
        let plain = self.shards.secret.name_key().open_body(&context, sealed)?;
        M::decode(plain.as_slice()).map_err(hide_unreadable)
    }

    /// Seals the id of a token's user.
    pub(in crate::service) fn seal_name(&self, token: &VerifiedToken) -> Result<Sealed, Failure> {
        self.seal_for_domain(NAME_PURPOSE, &token_to_name(token))
    }

    /// Seals the id of a user whom an import names.
    pub(in crate::service) fn seal_subject(
        &self,
        token: &VerifiedToken,
        subject: &Subject,
        home: &Jurisdiction,
    ) -> Result<Sealed, Failure> {
        let name = UserName {
            subject: subject.as_str().to_owned(),
            home: home.to_string(),
            ..token_to_name(token)
        };
        self.seal_for_domain(NAME_PURPOSE, &name)
    }

    /// Seals the id under which this domain and its slices know a token's user. After a move under a new id that is the
    /// stored one, since the token's id may be another person's here.
    pub(in crate::service) fn seal_name_of(
        &self,
        token: &VerifiedToken,
        user: &LocalUser,
    ) -> Result<Option<Sealed>, Failure> {
        let resident =
            self.derive_person_key(&token.issuer, token.user_subject(), self.context.domain());
        if [resident, self.derive_key(token)].contains(&user.key) {
            return self.seal_name(token).map(Some);
        }
        Ok(read_sealed_name(user.shard.group.reader(), &user.shard.cipher, &user.key)?)
    }

    /// Seals the caller's id with the token, as proof of the request.
    pub(in crate::service) fn encrypt_user_id(
        &self,
        caller: &VerifiedCaller,
    ) -> Result<Sealed, Failure> {
        let name =
            UserName { token: caller.token.clone(), ..token_to_name(caller.require_token()?) };
        self.seal_for_domain(NAME_PURPOSE, &name)
    }

    /// Seals the same id without its token.
    pub(in crate::service) fn strip_token(&self, sealed: &Sealed) -> Result<Sealed, Failure> {
        let name: UserName = self.open_for_domain(NAME_PURPOSE, sealed)?;
        self.seal_for_domain(NAME_PURPOSE, &UserName { token: None, ..name })
    }

    pub(in crate::service) fn open_name(&self, sealed: &Sealed) -> Result<OpenName, Failure> {
        let UserName { issuer, subject, home, token } =
            self.open_for_domain(NAME_PURPOSE, sealed)?;
        Ok(OpenName {
            issuer: issuer.parse().map_err(hide_unreadable)?,
            subject: subject.parse().map_err(hide_unreadable)?,
            home: home.parse().map_err(hide_unreadable)?,
            token,
        })
    }

    /// Calls a row's domain with the token of the user's request. If that domain refuses the token, this domain
    /// mints one for the same id.
    pub(super) async fn call_for_user<C: PeerCall>(
        &self,
        row: &OutboxRecord,
        within: Duration,
        to_request: impl Fn(String) -> C::Request,
    ) -> Result<C::Answer, Failure> {
        let domain = parse_domain(row)?;
        let client = self.remote_domains.with_timeout(within);
        let OpenName { issuer, subject, mut home, token } =
            self.open_name(&row.name.clone().unwrap_or_default())?;
        if let Some(token) = token {
            match client.call_domain::<C>(&domain, &to_request(token)).await {
                Err(Failure { kind: ErrorKind::Unauthenticated | ErrorKind::Refused, .. }) => {}
                answer => return answer,
            }
        }
        // A domain speaks only for its own homes, also about a user who has left.
        if self.remote_home(&home).is_some() {
            let own = self.context.policy.list_homes(self.context.domain(), self.context.now());
            home = own.into_iter().next().unwrap_or(home);
        }
        let user = TokenUser { issuer: &issuer, subject: &subject, home: &home };
        client
            .call_domain::<C>(&domain, &to_request(self.context.mint_own_token(user, "person")))
            .await
    }
}
