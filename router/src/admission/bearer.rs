//! The caller behind the header `Authorization`: a user's token, or an API key with the user that it names.

use bailiwick_auth::{
    KeyMode, KeyUse, VerifiedToken, check_access, claim_to_header, is_server_key, read_named_user,
};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{Jurisdiction, UnixMillis};
use bailiwick_proto::edge::NamedUser;
use bailiwick_proto::failure::{CodedFailure, Failure};
use bailiwick_proto::routes::{AccessRule, Operation};
use http::HeaderMap;
use http::header::ORIGIN;

use crate::state::RouterState;

/// A caller whose token or key was verified.
#[derive(Default)]
pub(crate) struct VerifiedBearer {
    /// `None` for a guest, also for one on whose behalf a key asks.
    pub(crate) verified: Option<VerifiedToken>,
    /// The key itself, with the headers beside it. It goes to the nodes of its own domain alone.
    pub(crate) server_key: Option<(KeyUse, NamedUser)>,
}

impl RouterState {
    pub(crate) fn verify_bearer(
        &self,
        operation: Operation,
        bearer: Option<&str>,
        headers: &HeaderMap,
        location: &Jurisdiction,
        now: UnixMillis,
    ) -> Result<VerifiedBearer, CodedFailure> {
        let rule = operation.access_rule();
        let user = read_named_user(headers)?;
        let Some(key) = bearer.filter(|bearer| is_server_key(bearer)) else {
            if user.is_some() {
                let kind =
                    if bearer.is_some() { ErrorKind::Refused } else { ErrorKind::Unauthenticated };
                let message = "the headers X-User need an API key; a token names its user itself";
                return Err(Failure {
                    field: Some("x-user".into()),
                    ..Failure::new(kind, message)
                }
                .into());
            }
            let verified = bearer
                .map(|token| self.tokens.verify(token, now))
                .transpose()
                .map_err(Failure::from)?;
            check_access(rule, verified.as_ref())?;
            return Ok(VerifiedBearer { verified, server_key: None });
        };
        // No script can remove these two. Node.js sends `Sec-Fetch-Mode` too, so that one tells nothing.
        if headers.contains_key(ORIGIN) || headers.contains_key("sec-fetch-site") {
            let message = "an API key must not be in a browser: revoke it, and give pages tokens from POST /v1/tokens";
            return Err(Failure::new(ErrorKind::Refused, message).into());
        }
        let user = user.unwrap_or_default();
        let verified = self.tokens.verify_server_key(key, &user, location, now);
        let verified = verified.map_err(|refusal| refusal.to_key_failure(claim_to_header))?;
        let key = verified.api_key.clone().ok_or_else(|| Failure::broken("a key has no record"))?;
        if key.domain != self.local_domain {
            let view = self.cluster_view.current();
            let edge = self.find_edge(&view, &key.domain).unwrap_or("a router there".into());
            let message =
                format!("the API key belongs to domain {}: send it to {edge}", key.domain);
            return Err(Failure::new(ErrorKind::Refused, message).into());
        }
        check_access(rule, Some(&verified))?;
        let is_for_guest = key.mode == KeyMode::Alone && matches!(rule, AccessRule::Open(_));
        Ok(VerifiedBearer {
            verified: (!is_for_guest).then_some(verified),
            server_key: Some((key, user)),
        })
    }
}
