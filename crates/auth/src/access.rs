//! The check of a caller's token. Router and node use the same one.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::failure::{CodedFailure, Failure, FailureCode};
use bailiwick_proto::routes::AccessRule;

use super::{TokenScope, VerifiedToken};

/// Checks the token of a caller by the rule of a method. `None` is a caller without a token.
///
/// # Errors
/// A [`Failure`] of kind [`ErrorKind::Unauthenticated`] without a token, and of kind [`ErrorKind::Refused`] if the
/// token lacks a scope.
pub fn check_access(rule: AccessRule, token: Option<&VerifiedToken>) -> Result<(), CodedFailure> {
    match (rule, token) {
        (AccessRule::Public, _) | (AccessRule::Open(_), None) | (AccessRule::Token, Some(_)) => {
            Ok(())
        }
        (AccessRule::Token | AccessRule::Scoped(_), None) => {
            Err(Failure::new(ErrorKind::Unauthenticated, "a bearer token is needed").into())
        }
        (AccessRule::Open(scope), Some(token)) => token
            .require_scope(scope)
            .map_err(|failure| failure.with_code(FailureCode::MissingScope)),
        (AccessRule::Scoped(scopes), Some(token)) => {
            if scopes.iter().any(|scope| token.has_scope(*scope)) {
                return Ok(());
            }
            let failure = Failure::new(ErrorKind::Refused, describe_missing_scope(scopes, token));
            Err(failure.with_code(FailureCode::MissingScope))
        }
    }
}

fn describe_missing_scope(scopes: &[TokenScope], token: &VerifiedToken) -> String {
    let guardian = TokenScope::Guardian;
    if scopes.contains(&guardian) && token.scopes.contains(&guardian) {
        return format!("the scope `{guardian}` needs the claim `child`");
    }
    let names: Vec<_> = scopes.iter().map(|scope| format!("`{scope}`")).collect();
    format!("the token lacks the scope {}", names.join(" or "))
}
