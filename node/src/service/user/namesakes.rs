//! One id under both an API key and a provider, while the settings don't say whether that is one person.
//!
//! To treat the two as one could erase a stranger, and to treat them as two could miss half of a person.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::failure::Failure;

use super::access::UserAccess;
use crate::service::caller::VerifiedCaller;

impl UserAccess {
    /// Fails if the caller's id has such a second user, so that a request that has missed them reports no success.
    pub(in crate::service) async fn check_namesake(
        &self,
        caller: &VerifiedCaller,
    ) -> Result<(), Failure> {
        let token = caller.require_token()?;
        let here = self.context.domain();
        let Some(other) = self.context.token_verifier.find_related_issuer(&token.issuer, here)
        else {
            return Ok(());
        };
        let namesake =
            self.locate_key(self.derive_person_key(&other, token.user_subject(), here)).await?;
        self.ensure_fresh(&namesake).await?;
        if !self.read_known(&namesake)?.has_records() {
            return Ok(());
        }
        let message = "this request may reach only a part of the user's data: the operator must set `users_of` under \
            [tokens], and then it must be sent again";
        Err(Failure::new(ErrorKind::Refused, message))
    }
}
