//! Server keys at a node: it keeps each to the users of its domain, and mints their tokens.

use bailiwick_auth::{
    KeyMode, TokenRole, TokenScope, TokenUser, VerifiedToken, mint_domain_token, mint_user_token,
    refuse_without_key,
};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{Jurisdiction, UnixMillis};
use bailiwick_proto::edge::NamedUser;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1::tokens_server::Tokens;
use bailiwick_proto::{v1, validate};
use tonic::{Request, Response};

use super::grpc::RpcResult;
use super::user_controls::time_to_rfc3339;
use super::{ServiceContext, UserService};
use crate::service::grpc_service::grpc_service;

impl ServiceContext {
    pub(super) fn adopt_server_keys(&self) {
        // Otherwise a slow request could put back the keys of a ledger that it read before a change.
        let _turn = self.key_adoption.lock();
        let ledger = self.policy.read_ledger();
        self.token_verifier.adopt_server_keys(ledger.fingerprint(), ledger.list_minters());
    }

    /// Verifies the token of a provider, or one that an API key has minted, as of a time.
    pub(super) fn verify_token(
        &self,
        token: &str,
        at: UnixMillis,
    ) -> Result<VerifiedToken, Failure> {
        self.adopt_server_keys();
        self.confine_to_domain(self.token_verifier.verify(token, at)?)
    }

    /// Verifies a key and the user that it names. `to_field` names the header or field that stands for a claim.
    pub(super) fn verify_server_key(
        &self,
        key: &str,
        user: &NamedUser,
        location: &Jurisdiction,
        to_field: impl Fn(&str) -> String,
    ) -> Result<VerifiedToken, Failure> {
        self.adopt_server_keys();
        let verified = self.token_verifier.verify_server_key(key, user, location, self.now());
        let verified = verified.map_err(|refusal| refusal.to_key_failure(to_field))?;
        if verified.api_key.as_ref().is_none_or(|key| key.domain != *self.domain()) {
            return Err(Failure::new(ErrorKind::Refused, "the API key belongs to another domain"));
        }
        self.confine_to_domain(verified)
    }

    /// A key writes its user's home itself. So in another domain, its token opens only the rows of users whose stored
    /// home is in the key's domain.
    fn confine_to_domain(&self, mut token: VerifiedToken) -> Result<VerifiedToken, Failure> {
        let Some(key) = token.api_key.as_ref().filter(|key| key.mode != KeyMode::Alone) else {
            return Ok(token);
        };
        let law = self.policy.resolve_last_known(&token.home, &token.home, self.now());
        let home = law.home.domain.as_ref().filter(|home| self.policy.has_domain(home));
        if let Some(home) = home.filter(|home| **home != key.domain) {
            return Err(key.refuse_foreign_user(home));
        }
        if key.domain != *self.domain() {
            let homes = self.policy.list_homes(&key.domain, self.now());
            token.homes = Some(homes.into_iter().chain(home.map(|_| token.home.clone())).collect());
        }
        Ok(token)
    }

    /// Mints a token for a user of this domain, without an API key.
    pub(super) fn mint_own_token(&self, user: TokenUser<'_>, scope: &str) -> String {
        let sign = |input: &str| self.keys.signer.sign_token(input);
        mint_domain_token(self.domain(), user, scope, self.now(), sign)
    }

    /// Returns the link to the page of a user's data, with a token of its own.
    fn mint_link(&self, edge: &str, user: &VerifiedToken) -> Option<String> {
        let mut page = VerifiedToken { role: TokenRole::DataPage, ..user.clone() };
        page.scopes.remove(&TokenScope::Recommend);
        let edge = edge.trim_end_matches('/');
        page.has_scope(TokenScope::Person).then(|| format!("{edge}/me#{}", self.mint_token(&page)))
    }

    pub(super) fn mint_token(&self, user: &VerifiedToken) -> String {
        let mut user = user.clone();
        user.scopes.retain(|scope| TokenScope::OF_USERS.contains(scope));
        mint_user_token(&user, self.now(), |input| self.keys.signer.sign_token(input))
    }
}

grpc_service!(
    /// Answers `/v1/tokens`.
    impl Tokens for UserService {
        async fn create(
            &self,
            request: Request<v1::CreateTokenRequest>,
        ) -> RpcResult<v1::UserToken> {
            let (caller, request) = self.context.accept(request)?;
            caller.api_key.as_ref().ok_or_else(refuse_without_key)?;
            let (scopes, life_s) = validate::validate_token_request(&request)?;
            let mut user = caller.require_token()?.clone();
            if !scopes.is_empty() {
                scopes.iter().try_for_each(|scope| user.require_scope(*scope))?;
                user.scopes = scopes;
            }
            user.expires = UnixMillis((self.context.now().0 / 1000 + life_s.cast_signed()) * 1000);
            let view = self.control.view();
            let home_edge =
                view.domains.get(self.context.domain()).and_then(|own| own.edge_url.clone());
            if request.guest() {
                user.role = TokenRole::Guest;
            }
            let token = self.context.mint_token(&user);
            let page_edge = home_edge.as_ref().or(self.local_edge_url.as_ref());
            Ok(Response::new(v1::UserToken {
                data_page: page_edge.and_then(|edge| self.context.mint_link(edge, &user)),
                expires_at: time_to_rfc3339(user.expires).unwrap_or_default(),
                token,
                home_edge,
            }))
        }
    }
);
