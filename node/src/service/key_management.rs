//! Lets a domain's staff make and revoke its API keys, as `bailiwick key` lets its operators.

use std::time::Duration;

use bailiwick_auth::{STAFF_KEY_PREFIX, TokenScope, generate_server_key};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::limits::KEY_QUOTA_DEFAULT;
use bailiwick_proto::edge::operation::Action;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1;
use bailiwick_proto::v1::server_keys_server::ServerKeys;
use bailiwick_proto::validate::validate_key_request;
use futures::FutureExt as _;
use tokio::time::timeout;
use tonic::{Request, Response};

use super::grpc::RpcResult;
use super::user_controls::time_to_rfc3339;
use crate::operations::OperatorService;
use crate::service::grpc_service::grpc_service;

const LEDGER_COPY_TIMEOUT: Duration = Duration::from_secs(5);

grpc_service!(
    /// Answers `/v1/keys`.
    impl ServerKeys for OperatorService {
        async fn list(
            &self,
            request: Request<v1::ListServerKeysRequest>,
        ) -> RpcResult<v1::ServerKeyList> {
            self.cluster.context.accept(request)?;
            Ok(Response::new(self.list_server_keys()))
        }

        async fn create(
            &self,
            request: Request<v1::CreateServerKeyRequest>,
        ) -> RpcResult<v1::ServerKeyList> {
            let (caller, request) = self.cluster.context.accept(request)?;
            let admin = self.cluster.context.require_domain_admin(&caller)?;
            let scopes = validate_key_request(&request)?;
            if request.name.starts_with(STAFF_KEY_PREFIX) {
                let message = "name begins with `staff-`, which only `bailiwick staff invite` may use: choose another";
                return Err(Failure::invalid_field("name", message).into());
            }
            for scope in scopes.iter().filter(|scope| !TokenScope::OF_USERS.contains(scope)) {
                caller.require_scope(*scope)?;
            }
            let (secret, hash) = generate_server_key(self.cluster.context.domain())
                .ok_or_else(|| Failure::broken("the system gives no random numbers"))?;
            // A key must not reach the users of another issuer through a new key.
            let users_of = admin.api_key.as_ref().map(|_| admin.issuer.to_string());
            let key = v1::ServerKey {
                name: request.name.clone(),
                hash,
                scopes: scopes.iter().map(ToString::to_string).collect(),
                client: request.client().to_owned(),
                service: request.service().to_owned(),
                users_of: users_of.unwrap_or_default(),
                quota: KEY_QUOTA_DEFAULT,
                ..v1::ServerKey::default()
            };
            self.apply_action(Action::AddServerKey(key)).boxed().await?;
            tracing::info!(key = request.name, issuer = %admin.signer, "staff made an API key");
            Ok(Response::new(v1::ServerKeyList { secret: Some(secret), ..self.list_server_keys() }))
        }

        async fn revoke(
            &self,
            request: Request<v1::RevokeServerKeyRequest>,
        ) -> RpcResult<v1::ServerKeyList> {
            let (caller, v1::RevokeServerKeyRequest { name }) =
                self.cluster.context.accept(request)?;
            let admin = self.cluster.context.require_domain_admin(&caller)?;
            if admin.api_key.as_ref().is_some_and(|own| own.name == name) {
                let message = "you are using this key, so revoking it would lock you out; `bailiwick key revoke` can do it";
                return Err(Failure::new(ErrorKind::Refused, message).into());
            }
            self.apply_action(Action::RevokeServerKey(name.clone())).boxed().await?;
            tracing::info!(key = name, issuer = %admin.signer, "staff revoked an API key");
            let notices: Vec<_> = self.back_up_revocation().await.into_iter().collect();
            Ok(Response::new(v1::ServerKeyList { notices, ..self.list_server_keys() }))
        }
    }
);

impl OperatorService {
    fn list_server_keys(&self) -> v1::ServerKeyList {
        let view = self.cluster.control.view();
        let keys = view.ledger.list_server_keys(self.cluster.context.domain());
        let keys = keys.map(|key| v1::ServerKeySummary {
            name: key.name.clone(),
            scopes: key.scopes.clone(),
            created_at: time_to_rfc3339(UnixMillis(key.created_ms)).unwrap_or_default(),
            is_revoked: key.is_revoked,
            service: self.cluster.context.token_verifier.resolve_key_service(key).service,
        });
        v1::ServerKeyList { keys: keys.collect(), ..v1::ServerKeyList::default() }
    }

    /// Copies the ledger to the backup. Returns a notice if that fails, or is the task of another node.
    async fn back_up_revocation(&self) -> Option<v1::Notice> {
        let copied = timeout(LEDGER_COPY_TIMEOUT, self.upkeep.backup.as_ref()?.copy_ledger()).await;
        (!matches!(copied, Ok(Ok(true)))).then(|| v1::Notice {
            key: "not_backed_up".into(),
            text: "until the next round of the backup, a restore would bring the key back".into(),
        })
    }
}
