//! The handlers of the public endpoints. HTTP and gRPC share them.
//!
//! Most endpoints only [forward](RouterState::forward) their request to a node.

mod export;

use std::sync::Arc;

use axum::body::Body;
use bailiwick_auth::TokenScope;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::policy::Consent;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::request_check::CheckedRequest;
use bailiwick_proto::routes::Operation;
use bailiwick_proto::{v1, validate};
use http::header::LOCATION;
use http::{HeaderValue, Response, StatusCode};
use prost::Message;

use crate::admitted_request::AdmittedRequest;
use crate::http_api::HttpInput;
use crate::http_response::{HttpFailure, to_json_response};
use crate::lease::{LEASE_TIMEOUT, renew_lease};
use crate::metrics::VariantLabels;
use crate::state::{RouterState, UNAVAILABLE_RETRY_DELAY};
use crate::topology::{ClusterView, LoadedPack};

type HandlerResult<T> = Result<T, Failure>;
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
        let revision = || input.query.get_text("revision");
        match admitted.operation {
            Operation::Recommend => {
                to_json_response(&self.recommend(admitted, &input.parse_body()?).await?)
            }
            Operation::RecordEvents => self.record_json_events(admitted, &input).await,
            Operation::GetConsent => {
                forward!(v1::GetConsentRequest { revision: revision() } => Consent)
            }
            Operation::PutConsent => {
                let request: v1::PutConsentRequest = input.parse_body()?;
                check_guardian(admitted, &request).map_err(name_guardian_scope)?;
                forward!(request => Consent)
            }
            Operation::GetInterests => {
                forward!(v1::GetInterestsRequest { revision: revision() } => Interests)
            }
            Operation::PutInterests => forward!(body PutInterestsRequest => Interests),
            Operation::Export | Operation::ExportLocal => self.stream_export(admitted, input).await,
            Operation::Erase => {
                build_erasure_response(&self.forward(admitted, &v1::EraseRequest {}).await?)
            }
            Operation::GetErasure => {
                forward!(v1::GetErasureRequest { id: input.path_parameter? } => Erasure)
            }
            Operation::MoveHome => forward!(body MoveRequest => MoveResponse),
            Operation::ResizeVectors => {
                forward!(body ResizeVectorsRequest => ResizeVectorsResponse)
            }
            Operation::ResolveHomes => forward!(body ResolveHomesRequest => ResolveHomesResponse),
            Operation::PatchItem => forward!(parse_item_patch(input)? => PatchItemResponse),
            Operation::PutItems | Operation::ImportEvents => {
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

    /// Checks a request and sends it to the nodes of its route.
    pub(crate) async fn forward<R: CheckedRequest, T: Message + Default>(
        &self,
        admitted: &AdmittedRequest,
        request: &R,
    ) -> HandlerResult<T> {
        request.check()?;
        let messages = vec![request.encode_to_vec().into()];
        self.call_nodes(admitted, messages, request.version_needed()).await
    }

    async fn record_json_events(
        &self,
        admitted: &AdmittedRequest,
        input: &HttpInput,
    ) -> HttpResult {
        let batch = validate::JsonEvents::recover(input.parse_body(), &input.body)?;
        let mut response = self.forward(admitted, &batch.request).await?;
        batch.restore_errors(&mut response);
        build_events_response(&response)
    }

    pub(crate) async fn recommend(
        &self,
        admitted: &AdmittedRequest,
        request: &v1::RecommendRequest,
    ) -> HandlerResult<v1::RecommendResponse> {
        let mut response: v1::RecommendResponse = self.forward(admitted, request).await?;
        if response.home_edge.is_none() {
            response.home_edge.clone_from(&admitted.home_edge);
        }
        if let Some(decision) = &response.decision {
            let labels = VariantLabels { variant: decision.variant.clone() };
            self.metrics.variants.get_or_create(&labels).inc();
        }
        Ok(response)
    }

    pub(crate) async fn put_consent(
        &self,
        admitted: &AdmittedRequest,
        request: &v1::PutConsentRequest,
    ) -> HandlerResult<v1::Consent> {
        check_guardian(admitted, request)?;
        self.forward(admitted, request).await
    }

    /// Lists the packs that this router holds, since it enforces those.
    pub(crate) async fn list_policies(&self) -> HandlerResult<v1::ListPoliciesResponse> {
        let view = self.fetch_leased_view().await?;
        let policies = view.loaded_packs.iter().map(summarize_pack).collect();
        Ok(v1::ListPoliciesResponse { policies })
    }

    pub(crate) async fn get_policy(
        &self,
        request: &v1::GetPolicyRequest,
    ) -> HandlerResult<v1::Policy> {
        let wanted = validate::parse_pack_name(&request.pack)?;
        let view = self.fetch_leased_view().await?;
        let found = view
            .loaded_packs
            .iter()
            .filter(|pack| *pack.file.pack() == wanted)
            .filter(|pack| request.version.is_none_or(|version| version == pack.file.version()))
            .max_by_key(|pack| pack.file.version());
        let missing =
            || Failure::new(ErrorKind::NotFound, "there is no such pack, or no such version");
        let pack = found.ok_or_else(missing)?;
        Ok(v1::Policy { summary: Some(summarize_pack(pack)), source: pack.source.clone() })
    }

    /// Asks a node first, so that staff find a pack that they have just activated.
    async fn fetch_leased_view(&self) -> HandlerResult<Arc<ClusterView>> {
        let _ = tokio::time::timeout(LEASE_TIMEOUT, renew_lease(self)).await;
        let view = self.cluster_view.current();
        match view.lease_left(tokio::time::Instant::now()) {
            Some(_) => Ok(view),
            None => {
                let words = "the packs' lease has run out; every jurisdiction counts as STRICT";
                Err(Failure::new(ErrorKind::Unavailable, words)
                    .with_retry_after(UNAVAILABLE_RETRY_DELAY))
            }
        }
    }
}

fn parse_pack_query(input: HttpInput) -> HandlerResult<v1::GetPolicyRequest> {
    let version = input.query.get_number("version")?;
    Ok(v1::GetPolicyRequest { pack: input.path_parameter?, version })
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

/// Checks that a guardian's token gives parental consent. A child can't give it.
fn check_guardian(
    admitted: &AdmittedRequest,
    request: &v1::PutConsentRequest,
) -> HandlerResult<()> {
    if validate::validate_consent(request)?.consent != Some(Consent::Parental) {
        return Ok(());
    }
    let verified = admitted.verified.as_deref();
    match verified.filter(|verified| verified.child.is_some()) {
        Some(verified) => verified.require_scope(TokenScope::Guardian),
        None => {
            let words =
                "consent `parental` needs a token with the scope `guardian` and the claim `child`";
            Err(Failure::new(ErrorKind::Refused, words))
        }
    }
}

fn name_guardian_scope(failure: Failure) -> HttpFailure {
    HttpFailure::from(failure).with_needed_scope(Some(TokenScope::Guardian))
}

fn summarize_pack(pack: &LoadedPack) -> v1::PolicySummary {
    let file = &pack.file;
    v1::PolicySummary {
        pack: file.pack().to_string(),
        version: file.version(),
        title: file.title().to_owned(),
        hash: file.hash().to_string(),
        effective_from: file.effective_from().to_string(),
        effective_to: file.effective_to().map(|day| day.to_string()),
    }
}
