//! The HTTP side of each operation: it makes a message of the path, the query and the body, and JSON of the answer.

mod export;
mod rights;

use std::sync::Arc;

use axum::body::Body;
use bailiwick_auth::TokenScope;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::routes::Operation;
use bailiwick_proto::{v1, validate};
use http::header::LOCATION;
use http::{HeaderValue, Response, StatusCode};

use super::api::HttpInput;
use super::response::{HttpFailure, to_json_response};
use crate::admission::admitted_request::AdmittedRequest;
use crate::handlers::{HandlerResult, check_guardian};
use crate::state::RouterState;

type HttpResult = Result<Response<Body>, HttpFailure>;

impl RouterState {
    /// Answers an HTTP request. Uploads have a handler of their own, since their body is a stream.
    pub(crate) async fn answer_http(
        self: &Arc<Self>,
        admitted: &AdmittedRequest,
        input: HttpInput,
    ) -> HttpResult {
        /// Forwards a request and returns the node's answer, which is of type `$answer`, as JSON.
        macro_rules! forward {
            (body $request:ident => $answer:ident) => {
                forward!(input.parse_body::<v1::$request>()? => $answer)
            };
            ($request:expr => $answer:ident) => {
                to_json_response(&self.forward::<_, v1::$answer>(admitted, &$request).await?)
            };
        }
        let text = |name| input.query.get_text(name);
        match admitted.operation {
            Operation::Recommend => {
                to_json_response(&self.recommend(admitted, &input.parse_body()?).await?)
            }
            Operation::RecommendBatch => {
                to_json_response(&self.recommend_batch(admitted, input.parse_body()?).await?)
            }
            Operation::CreateToken => forward!(body CreateTokenRequest => UserToken),
            Operation::ListEdges => to_json_response(&self.list_edges(admitted)),
            Operation::GetReport => forward!(parse_report_query(&input)? => Report),
            Operation::Merge => forward!(body MergeRequest => MergeResponse),
            Operation::RecordEvents => self.record_json_events(admitted, &input).await,
            Operation::GetConsent => {
                forward!(v1::GetConsentRequest { revision: text("revision") } => Consent)
            }
            Operation::PutConsent => {
                let request: v1::PutConsentRequest = input.parse_body()?;
                check_guardian(admitted, &request).map_err(name_guardian_scope)?;
                forward!(request => Consent)
            }
            Operation::GetInterests => {
                forward!(v1::GetInterestsRequest { revision: text("revision") } => Interests)
            }
            Operation::PutInterests => forward!(body PutInterestsRequest => Interests),
            Operation::Export | Operation::ExportLocal => self.stream_export(admitted, input).await,
            Operation::Erase => build_erasure_response(&self.erase(admitted).await?),
            Operation::GetErasure => {
                forward!(v1::GetErasureRequest { id: input.path_parameter? } => Erasure)
            }
            Operation::Complain
            | Operation::Reset
            | Operation::FindUser
            | Operation::ExportUser
            | Operation::EraseUser
            | Operation::ListCases
            | Operation::AnswerCase
            | Operation::VerifyLog
            | Operation::ReplayLog
            | Operation::AuditReport
            | Operation::CreateProbe
            | Operation::AuditResidency => self.answer_rights(admitted, input).await,
            Operation::MoveHome => forward!(body MoveRequest => MoveResponse),
            Operation::ResizeVectors => {
                forward!(body ResizeVectorsRequest => ResizeVectorsResponse)
            }
            Operation::ResolveHomes => forward!(body ResolveHomesRequest => ResolveHomesResponse),
            Operation::PatchItem => forward!(parse_item_patch(input)? => PatchItemResponse),
            Operation::ListItems => {
                forward!(v1::ListItemsRequest { after_item: text("after_item") } => ListItemsResponse)
            }
            Operation::PutRow => forward!(parse_row(input)? => ChangeRowResponse),
            Operation::GetRow => forward!(v1::GetRowRequest { name: input.path_parameter? } => Row),
            Operation::ListRows => forward!(v1::ListRowsRequest {} => ListRowsResponse),
            Operation::DeleteRow => {
                forward!(v1::DeleteRowRequest { name: input.path_parameter? } => ChangeRowResponse)
            }
            Operation::PutItems | Operation::PatchItems | Operation::ImportEvents => {
                Err(Failure::new(ErrorKind::Broken, "an upload without lines").into())
            }
            Operation::GetItem => {
                forward!(v1::GetItemRequest { item: input.path_parameter? } => Item)
            }
            Operation::DeleteItem => {
                forward!(v1::DeleteItemRequest { item: input.path_parameter? } => DeleteItemResponse)
            }
            Operation::ListPolicies => to_json_response(&self.list_policies().await?),
            Operation::GetPolicy => {
                to_json_response(&self.get_policy(&parse_pack_query(input)?).await?)
            }
            Operation::LawStatus => forward!(v1::LawStatusRequest {} => LawStatus),
            Operation::LawLog => {
                forward!(v1::LawLogRequest { after: input.query.get_number("after")? } => LawLog)
            }
            Operation::CreateDraft => forward!(body SignedRequest => PolicyDraft),
            Operation::GetDraft => {
                forward!(v1::GetDraftRequest { id: input.path_parameter? } => PolicyDraft)
            }
            Operation::DraftEffect => forward!(parse_effect_query(input)? => DraftEffect),
            Operation::SubmitDraft
            | Operation::ApproveDraft
            | Operation::ActivateDraft
            | Operation::DiscardDraft => forward!(parse_draft_step(input)? => PolicyDraft),
            Operation::Suspend => forward!(body SignedRequest => PolicySuspension),
            Operation::ChangeKey => forward!(body SignedRequest => PolicyKey),
            Operation::ClusterStatus => forward!(v1::ClusterStatusRequest {} => ClusterStatus),
            Operation::StartLearning => forward!(body StartLearningRequest => LearningStatus),
            Operation::LearningStatus => forward!(v1::LearningStatusRequest {} => LearningStatus),
            Operation::RollBackModel => forward!(body RollBackModelRequest => LearningStatus),
            Operation::ReleaseModel => forward!(body ReleaseModelRequest => LearningStatus),
            Operation::Echo => forward!(body EchoRequest => EchoResponse),
        }
    }

    async fn record_json_events(
        &self,
        admitted: &AdmittedRequest,
        input: &HttpInput,
    ) -> HttpResult {
        let batch = validate::JsonEvents::recover(input.parse_body(), &input.body);
        if batch.is_err() && admitted.token.is_none() {
            validate::check_guest_events(&[])?;
        }
        let batch = batch?;
        let mut response = self.record_events(admitted, &batch.request).await?;
        batch.restore_errors(&mut response);
        build_events_response(&response)
    }
}

fn parse_pack_query(input: HttpInput) -> HandlerResult<v1::GetPolicyRequest> {
    let version = input.query.get_number("version")?;
    Ok(v1::GetPolicyRequest { pack: input.path_parameter?, version })
}

fn parse_report_query(input: &HttpInput) -> HandlerResult<v1::GetReportRequest> {
    Ok(v1::GetReportRequest {
        days: input.query.get_number("days")?,
        row: input.query.get_text("row"),
        made_up: input.query.get_flag("made_up")?,
    })
}

fn parse_effect_query(input: HttpInput) -> HandlerResult<v1::DraftEffectRequest> {
    let days = input.query.get_number("days")?;
    Ok(v1::DraftEffectRequest { id: input.path_parameter?, days })
}

fn parse_draft_step(input: HttpInput) -> HandlerResult<v1::SignedRequest> {
    let body = input.parse_body()?;
    Ok(v1::SignedRequest { id: Some(input.path_parameter?), ..body })
}

fn parse_item_patch(input: HttpInput) -> HandlerResult<v1::PatchItemRequest> {
    let body = input.parse_body()?;
    Ok(v1::PatchItemRequest { item: input.path_parameter?, ..body })
}

fn parse_row(input: HttpInput) -> HandlerResult<v1::Row> {
    let body = input.parse_body()?;
    Ok(v1::Row { name: input.path_parameter?, ..body })
}

/// Answers 202 for events that are buffered until their Raft group is available.
fn build_events_response(answer: &v1::RecordEventsResponse) -> HttpResult {
    let mut response = to_json_response(answer)?;
    if answer.stored.starts_with("buffer@") {
        *response.status_mut() = StatusCode::ACCEPTED;
    }
    Ok(response)
}

/// Answers 202, since the erasure continues in the background, and names the path of its progress.
fn build_erasure_response(receipt: &v1::ErasureReceipt) -> HttpResult {
    let mut response = to_json_response(receipt)?;
    *response.status_mut() = StatusCode::ACCEPTED;
    if let Ok(place) = HeaderValue::from_str(&format!("/v1/erasures/{}", receipt.id)) {
        response.headers_mut().insert(LOCATION, place);
    }
    Ok(response)
}

fn name_guardian_scope(failure: Failure) -> HttpFailure {
    HttpFailure::from(failure).with_needed_scope(Some(TokenScope::Guardian))
}
