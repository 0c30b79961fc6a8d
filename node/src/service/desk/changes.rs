//! Objections, withdrawals and corrections that reach staff by mail or letter.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::{v1, validate};

use super::CaseKind;
use crate::service::UserService;
use crate::service::caller::VerifiedCaller;

/// Returns the choices that an objection or a withdrawal changes. None of them permits anything.
fn list_refusals(kind: CaseKind) -> v1::PutConsentRequest {
    let mut refusals = v1::PutConsentRequest::default();
    if kind == CaseKind::Objection {
        refusals.consent = Some("refused".into());
        refusals.toggle = Some("off".into());
    } else {
        refusals.consent = Some("withdrawn".into());
        refusals.sensitive = Some("no".into());
    }
    refusals
}

impl UserService {
    /// Makes the change that the user could make on the page My data. The case is stored first, as for an erasure.
    pub(super) async fn change_named_user(
        &self,
        staff: VerifiedCaller,
        change: v1::DeskChangeRequest,
    ) -> Result<v1::DeskCase, Failure> {
        let named = validate::validate_desk_change(&change)?;
        let mut call = self.open_resident(staff, self.check_request(&named)?, named).await?;
        // The home that staff have typed must not replace the one that the app has stated.
        call.subject.is_present = false;
        let kind = CaseKind::from_request(&change.kind);
        let user = self.users.require_stored_user(&call.subject).await?;
        if !self.is_known(&call.subject, &user).await? {
            // A mistyped id must close no request. But a refusal also holds for a person who has yet to come.
            if change.interests.is_some() {
                let message = "there is no such person here: check the id and the home";
                return Err(Failure::new(ErrorKind::NotFound, message));
            }
            let staff = call.staff.require_token()?;
            if self.list_issuers(staff, &call.query, self.context.domain()).len() > 1 {
                let message = "no issuer has this id yet, so name the one at which the person will log in, and ask again";
                return Err(Failure::invalid_field("issuer", message));
            }
            let case = self.describe_case(&call, &user, kind, false);
            let case = self.answer_case(&call.staff, case).await?;
            self.change_consent(&call.subject, &list_refusals(kind)).await?;
            return Ok(self.case_to_proto(case).await);
        }
        let mut request = self.match_request(&call, &user, kind).await?;
        self.store_request(&mut request).await?;
        match &change.interests {
            Some(interests) => drop(self.change_interests(&call.subject, interests).await?),
            None => drop(self.change_consent(&call.subject, &list_refusals(kind)).await?),
        }
        let case = self.complete_request(request).await?;
        Ok(self.case_to_proto(case).await)
    }
}
