//! The checks of public requests that need no state.
//!
//! A router applies them before it forwards a request, and the node applies them again. So neither refuses a call that
//! the other allows.

use bailiwick_core::ids::DomainId;
use bailiwick_core::limits::{LOG_ID_BYTES_MAX, REPORT_DAYS_MAX, VECTOR_DIMENSIONS_MAX};
use prost::Message;

use crate::call_version::CallVersion;
use crate::failure::Failure;
pub use crate::routes::{ACCESS_RULES, AccessRule, PublicRequest};
use crate::{v1, validate};

/// A public request that can be checked without the state of a node.
pub trait CheckedRequest: Message {
    /// Checks the request.
    ///
    /// # Errors
    /// A failure of kind `invalid` that names the field.
    fn check(&self) -> Result<(), Failure>;

    /// Returns the oldest version of a node that heeds every restriction in this request.
    fn version_needed(&self) -> CallVersion {
        CallVersion::FIRST
    }
}

/// Implements the check of each request by an expression.
macro_rules! checked_requests {
    ($($request:ident: $check:expr;)+) => {
        $(impl CheckedRequest for v1::$request {
            fn check(&self) -> Result<(), Failure> {
                let check: fn(&Self) -> Result<(), Failure> = $check;
                check(self)
            }
        })+
    };
}

checked_requests! {
    RecordEventsRequest: |r| validate::validate_events(r.clone()).map(drop);
    GetConsentRequest: |r| validate::validate_revision(r.revision.clone()).map(drop);
    GetInterestsRequest: |r| validate::validate_revision(r.revision.clone()).map(drop);
    PutInterestsRequest: |r| validate::validate_interests(r).map(drop);
    EraseRequest: |_| Ok(());
    ResetRequest: |_| Ok(());
    ComplaintRequest: validate::check_complaint;
    DeskRequest: |r| validate::validate_desk_request(r).map(drop);
    DeskChangeRequest: |r| validate::validate_desk_change(r).map(drop);
    ListCasesRequest: |_| Ok(());
    OpenCaseRequest: |r| validate::validate_open_request(r).map(drop);
    LetterFactsRequest: |r| validate::validate_letter_request(r).map(drop);
    AnswerCaseRequest: |r| validate::parse_erasure_id(&r.id).and(validate::check_free_text("answer", &r.answer));
    LogAuditRequest: |r| validate::parse_period(r.from(), r.to()).map(drop);
    AuditReportRequest: |r| validate::parse_period(r.from(), r.to()).map(drop);
    CreateProbeRequest: |_| Ok(());
    ResidencyRequest: validate::check_probes;
    GetErasureRequest: |r| validate::parse_erasure_id(&r.id).map(drop);
    GetItemRequest: |r| validate::parse_item_id(&r.item).map(drop);
    DeleteItemRequest: |r| validate::parse_item_id(&r.item).map(drop);
    ListItemsRequest: |request| request.includes_vectors().map(drop);
    RecommendBatchRequest: validate::check_batch_size;
    CreateTokenRequest: |r| validate::validate_token_request(r).map(drop);
    MergeRequest: |r| if r.token.is_empty() {
        Err(Failure::invalid_field("token", "token is missing; it is the guest's token"))
    } else {
        Ok(())
    };
    GetReportRequest: |r| match r.days {
        None | Some(1..=REPORT_DAYS_MAX) => Ok(()),
        Some(_) => Err(Failure::invalid_field("days", format!("days must be 1 to {REPORT_DAYS_MAX}"))),
    };
    GetRowRequest: |r| validate::parse_row_name("name", r.name.clone()).map(drop);
    DeleteRowRequest: |r| validate::parse_row_name("name", r.name.clone()).map(drop);
    ListRowsRequest: |_| Ok(());
    GetShopRequest: |request| request.includes_history().map(drop);
    Shop: |r| validate::validate_shop(r.clone()).map(drop);
    ListEdgesRequest: |_| Ok(());
    ListPoliciesRequest: |_| Ok(());
    GetPolicyRequest: |r| validate::parse_pack_name(&r.pack).map(drop);
    ResizeVectorsRequest: |r| match r.dimensions as usize {
        1..=VECTOR_DIMENSIONS_MAX => Ok(()),
        _ => Err(Failure::invalid_field("dimensions", format!("dimensions must be 1 to {VECTOR_DIMENSIONS_MAX}"))),
    };
    ExportEventsRequest: |r| validate::validate_exported_users(r).map(drop);
    ResolveHomesRequest: validate::validate_homes;
    ClusterStatusRequest: |_| Ok(());
    ListServerKeysRequest: |_| Ok(());
    RevokeServerKeyRequest: |_| Ok(());
    LawStatusRequest: |_| Ok(());
    LawLogRequest: |_| Ok(());
    GetDraftRequest: |_| Ok(());
    DraftEffectRequest: |r| match r.days {
        None | Some(1..=31) => Ok(()),
        Some(_) => Err(Failure::invalid_field("days", "days must be 1 to 31")),
    };
    SignedRequest: check_signed_fields;
    LearningStatusRequest: |_| Ok(());
    EchoRequest: validate::validate_echo;
}

impl CheckedRequest for v1::RecommendRequest {
    fn check(&self) -> Result<(), Failure> {
        validate::validate_recommend_request(self.clone()).map(drop)
    }

    fn version_needed(&self) -> CallVersion {
        let has_cart_or_words =
            |own: &v1::RequestContext| !own.items.is_empty() || !own.query().is_empty();
        let is_as_released = self.row().is_empty()
            && self.page().is_empty()
            && [&self.include, &self.hide, &self.candidates].iter().all(|list| list.is_empty())
            && self.filter.iter().all(|filter| filter.attributes.is_empty())
            && !self.context.iter().any(has_cart_or_words);
        match self.purpose() {
            _ if !self.distinct().is_empty()
                || self.row() == validate::RowKind::Continue.as_str() =>
            {
                CallVersion::EIGHTH
            }
            _ if !is_as_released => CallVersion::FIFTH,
            "" | "feed" => CallVersion::FIRST,
            _ => CallVersion::THIRD,
        }
    }
}

impl CheckedRequest for v1::RecordEventsBatchRequest {
    fn check(&self) -> Result<(), Failure> {
        validate::check_events_batch(self)
    }

    fn version_needed(&self) -> CallVersion {
        CallVersion::NINTH
    }
}

impl CheckedRequest for v1::FeedbackRequest {
    fn check(&self) -> Result<(), Failure> {
        if self.log_id.is_empty() || self.log_id.len() > LOG_ID_BYTES_MAX {
            let message = "log_id must be the `decision.log_id` of a result with `ask`";
            return Err(Failure::invalid_field("log_id", message));
        }
        match self.useful {
            Some(_) => Ok(()),
            None => Err(Failure::invalid_field("useful", "useful is missing; send true or false")),
        }
    }

    fn version_needed(&self) -> CallVersion {
        CallVersion::NINTH
    }
}

impl CheckedRequest for v1::Row {
    fn check(&self) -> Result<(), Failure> {
        validate::validate_row(self).map(drop)
    }

    fn version_needed(&self) -> CallVersion {
        match validate::validate_row(self) {
            Ok(row) if row.has_source_settings() || row.has_feedback_fields() => CallVersion::NINTH,
            Ok(row) if row.has_feed_fields() => CallVersion::EIGHTH,
            _ if self.experiment.is_some() => CallVersion::SIXTH,
            _ => CallVersion::FIRST,
        }
    }
}

impl CheckedRequest for v1::PatchItemRequest {
    fn check(&self) -> Result<(), Failure> {
        validate::validate_patch(self.clone()).map(drop)
    }

    fn version_needed(&self) -> CallVersion {
        match validate::validate_patch(self.clone()) {
            Ok(patch) if patch.is_availability_only() => CallVersion::FIRST,
            _ if self.hidden.is_some() => CallVersion::TENTH,
            _ if !self.former_ids.is_empty() => CallVersion::NINTH,
            _ if self.series.is_some() || self.episode.is_some() => CallVersion::EIGHTH,
            _ => CallVersion::FIFTH,
        }
    }
}

impl CheckedRequest for v1::ListAttributesRequest {
    fn check(&self) -> Result<(), Failure> {
        Ok(())
    }

    fn version_needed(&self) -> CallVersion {
        CallVersion::TENTH
    }
}

impl CheckedRequest for v1::ChangeAttributesRequest {
    fn check(&self) -> Result<(), Failure> {
        validate::validate_attribute_change(self).map(drop)
    }

    fn version_needed(&self) -> CallVersion {
        CallVersion::TENTH
    }
}

impl CheckedRequest for v1::CreateServerKeyRequest {
    fn check(&self) -> Result<(), Failure> {
        validate::validate_key_request(self).map(drop)
    }

    fn version_needed(&self) -> CallVersion {
        if self.service().is_empty() { CallVersion::FIRST } else { CallVersion::EIGHTH }
    }
}

impl CheckedRequest for v1::PutConsentRequest {
    fn check(&self) -> Result<(), Failure> {
        validate::validate_consent(self).map(drop)
    }

    fn version_needed(&self) -> CallVersion {
        if self.purposes.is_some() { CallVersion::EIGHTH } else { CallVersion::FIRST }
    }
}

impl CheckedRequest for v1::MoveRequest {
    fn check(&self) -> Result<(), Failure> {
        validate::parse_former_home(self)?;
        validate::parse_new_home(self)?;
        validate::parse_new_id(self).map(drop)
    }

    fn version_needed(&self) -> CallVersion {
        if self.new_id.is_some() { CallVersion::NINTH } else { CallVersion::FIRST }
    }
}

impl CheckedRequest for v1::ExportRequest {
    fn check(&self) -> Result<(), Failure> {
        validate::parse_decisions_before(self).map(drop)
    }

    fn version_needed(&self) -> CallVersion {
        if self.page().is_empty() { CallVersion::FIRST } else { CallVersion::THIRD }
    }
}

impl CheckedRequest for v1::StartLearningRequest {
    fn check(&self) -> Result<(), Failure> {
        validate::parse_circles(self).map(drop)
    }

    fn version_needed(&self) -> CallVersion {
        CallVersion::FOURTH
    }
}

fn check_model_hash(field: &str, text: &str) -> Result<(), Failure> {
    if text.len() == 64 && text.bytes().all(|b| b.is_ascii_hexdigit()) {
        Ok(())
    } else {
        Err(Failure::invalid_field(field, format!("{field} must be the sha256 of a model")))
    }
}

impl CheckedRequest for v1::ReleaseModelRequest {
    fn check(&self) -> Result<(), Failure> {
        check_model_hash("model", &self.model)?;
        if (1..=64).contains(&self.by.chars().count()) && !self.by.contains(char::is_control) {
            Ok(())
        } else {
            Err(Failure::invalid_field(
                "by",
                "by must name a team or role in one line of 1 to 64 characters",
            ))
        }
    }
}

impl CheckedRequest for v1::SetSharingRequest {
    fn check(&self) -> Result<(), Failure> {
        for (field, domain) in [("refuse", &self.refuse), ("accept", &self.accept)] {
            if domain.as_ref().is_some_and(|name| DomainId::new(name).is_err()) {
                let message = format!("{field} must name a domain, such as us");
                return Err(Failure::invalid_field(field, message));
            }
        }
        match (self.share, &self.refuse, &self.accept) {
            (Some(_), None, None) | (None, Some(_), None) | (None, None, Some(_)) => Ok(()),
            _ => Err(Failure::invalid_field("share", "send one of share, refuse and accept")),
        }
    }
}

impl CheckedRequest for v1::RollBackModelRequest {
    fn check(&self) -> Result<(), Failure> {
        self.from.as_deref().map_or(Ok(()), |hash| check_model_hash("from", hash))
    }

    fn version_needed(&self) -> CallVersion {
        if self.from.is_some() { CallVersion::SECOND } else { CallVersion::FIRST }
    }
}

fn check_signed_fields(request: &v1::SignedRequest) -> Result<(), Failure> {
    let v1::SignedRequest { statement, key, signature, .. } = request;
    let fields = [("statement", statement), ("key", key), ("signature", signature)];
    let Some((field, _)) = fields.into_iter().find(|(_, text)| text.is_empty()) else {
        return Ok(());
    };
    let message = format!("{field} is missing; the console and `bailiwick policy` sign changes");
    Err(Failure::invalid_field(field, message))
}
