//! The handlers of the public endpoints. HTTP and gRPC share them.
//!
//! Most endpoints only [forward](RouterState::forward) their request to a node.

use std::sync::Arc;

use bailiwick_auth::{TokenScope, refuse_without_key};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::policy::Consent;
use bailiwick_proto::call_version::CallVersion;
use bailiwick_proto::failure::{CodedFailure, Failure, FailureCode};
use bailiwick_proto::request_check::CheckedRequest;
use bailiwick_proto::routes::{AnyAnswer, AnyRequest, EncodedList, Operation};
use bailiwick_proto::{v1, validate};
use prost::Message;

use crate::admission::admitted_request::{AdmittedRequest, parse_address};
use crate::admission::key_quota::check_batch_size;
use crate::admission::location::RequestLocation;
use crate::metrics::{RequestLabels, VariantLabels};
use crate::state::{RouterState, UNAVAILABLE_RETRY_DELAY};
use crate::topology::{ClusterView, LoadedPack};
use crate::upstream::lease::{LEASE_TIMEOUT, renew_lease};

/// The most items that one chunk of a batch may ask for.
const CHUNK_ITEMS_MAX: u32 = 2000;
/// The fewest items that a request counts for in a chunk, so that a chunk has at most 100 requests.
const REQUEST_ITEMS_MIN: u32 = 20;
/// The size limit for all answers of a batch. The router keeps them in memory, with their JSON, until the last one
/// has arrived.
const BATCH_BYTES_MAX: usize = 32 << 20;

pub(crate) type HandlerResult<T> = Result<T, Failure>;

/// The result of [`RouterState::forward_to_newer`].
struct ForwardedAnswer {
    answer: Box<dyn AnyAnswer>,
    /// Whether the node that answered may run release 0.1.
    is_from_old_node: bool,
}

impl RouterState {
    /// Dispatches a request to the handler of its operation. Uploads are streamed, and don't come through here.
    pub(crate) async fn answer_request(
        &self,
        admitted: &AdmittedRequest,
        request: Box<dyn AnyRequest>,
    ) -> Result<Box<dyn AnyAnswer>, CodedFailure> {
        Ok(match admitted.operation {
            Operation::Recommend => Box::new(self.recommend(admitted, &request.downcast()?).await?),
            Operation::RecommendBatch => {
                Box::new(self.recommend_batch(admitted, request.downcast()?).await?)
            }
            Operation::RecordEvents => {
                Box::new(self.record_events(admitted, &request.downcast()?).await?)
            }
            Operation::RecordEventsBatch => {
                Box::new(self.record_events_batch(admitted, request.downcast()?).await?)
            }
            Operation::PutConsent => {
                let request = request.downcast()?;
                check_guardian(admitted, &request)?;
                if validate::validate_consent(&request)?.only_refuses() {
                    self.forward_refusal(admitted, &request).await?
                } else {
                    self.forward(admitted, &request).await?
                }
            }
            Operation::EraseUser | Operation::ChangeUser => {
                self.forward_refusal(admitted, &*request).await?
            }
            Operation::Export => Box::new(self.export(admitted, &request.downcast()?).await?),
            Operation::Erase => Box::new(self.erase(admitted).await?),
            Operation::CreateToken => Box::new(self.create_token(admitted, &*request).await?),
            Operation::ListEdges => Box::new(self.list_edges(admitted)),
            Operation::ListPolicies => Box::new(self.list_policies().await?),
            Operation::GetPolicy => Box::new(self.get_policy(&request.downcast()?).await?),
            _ => self.forward(admitted, &*request).await?,
        })
    }

    /// Validates a request and sends it to the nodes of its route.
    pub(crate) async fn forward(
        &self,
        admitted: &AdmittedRequest,
        request: &dyn AnyRequest,
    ) -> HandlerResult<Box<dyn AnyAnswer>> {
        request.check()?;
        Ok(self.call_nodes(admitted, vec![request.to_protobuf()], request.version_needed()).await?)
    }

    /// Forwards a refusal or an erasure. If this router's clock is behind, the node takes it for older than a stored
    /// choice. But its sender is still waiting, so it is the user's last word, and is sent again without a time.
    async fn forward_refusal(
        &self,
        admitted: &AdmittedRequest,
        request: &dyn AnyRequest,
    ) -> HandlerResult<Box<dyn AnyAnswer>> {
        match self.forward(admitted, request).await {
            Err(failure) if failure.kind == ErrorKind::Stale => {
                self.forward(&admitted.without_time(), request).await
            }
            answer => answer,
        }
    }

    async fn recommend(
        &self,
        admitted: &AdmittedRequest,
        request: &v1::RecommendRequest,
    ) -> HandlerResult<EncodedList> {
        let answer = match self.forward(admitted, request).await {
            // A node learns a policy up to a second before its router, and may know that only home can read the profile.
            Err(failure) if failure.kind == ErrorKind::Stale => {
                self.forward(&admitted.without_home(), request).await
            }
            answer => answer,
        };
        let mut response: EncodedList = answer?.downcast()?;

        response.rest.home_edge = match response.rest.home_edge.take() {
            Some(url) => Some(self.replace_dead_edge(url)),
            None => admitted.home_edge.clone(),
        };
        response.rest.event_edge.clone_from(&admitted.event_edge);
        self.count_variant(&response.rest);
        Ok(response)
    }

    /// Forwards a batch in chunks, so that no answer exceeds the size limit of a message. Each chunk waits for the API
    /// key's rate limit, which lets the key's single requests run in between.
    async fn recommend_batch(
        &self,
        admitted: &AdmittedRequest,
        batch: v1::RecommendBatchRequest,
    ) -> HandlerResult<v1::RecommendBatchResponse> {
        let (key, _) = admitted.server_key.as_ref().ok_or_else(refuse_without_key)?;
        batch.check()?;
        check_batch_size(key, batch.requests.len(), admitted.request_timeout)?;

        let deadline = admitted.started_at + admitted.request_timeout;
        let mut answers = Vec::new();
        let mut total_bytes = 0;
        while answers.len() < batch.requests.len() {
            let chunk = next_chunk(&batch, answers.len());
            self.key_quotas.wait_for_turn(key, chunk.requests.len() as u32, deadline).await?;
            let response: v1::RecommendBatchResponse =
                self.forward(admitted, &chunk).await?.downcast()?;
            total_bytes += response.encoded_len();

            // The next chunk starts with the first request that the node has deferred.
            let answered_before = answers.len();
            answers.extend(response.answers.into_iter().take_while(|answer| !is_deferred(answer)));
            if answers.len() == answered_before {
                return Err(Failure::broken("the node answered none of the batch's requests"));
            }
            if total_bytes > BATCH_BYTES_MAX {
                let message = format!(
                    "the answers to the first {} requests have over {} MiB; send fewer requests, or include less",
                    answers.len(),
                    BATCH_BYTES_MAX >> 20
                );
                return Err(Failure::invalid_field("requests", message));
            }
        }

        for answer in &mut answers {
            answer.home_edge = answer.home_edge.take().map(|url| self.replace_dead_edge(url));
            self.count_variant(answer);
        }
        Ok(v1::RecommendBatchResponse { answers })
    }

    fn count_variant(&self, response: &v1::RecommendResponse) {
        if let Some(decision) = &response.decision {
            let labels = VariantLabels { variant: decision.variant.clone() };
            self.metrics.variants.get_or_create(&labels).inc();
        }
    }

    pub(crate) async fn record_events(
        &self,
        admitted: &AdmittedRequest,
        request: &v1::RecordEventsRequest,
    ) -> HandlerResult<v1::RecordEventsResponse> {
        if admitted.verified.is_none() && admitted.server_key.is_none() {
            validate::check_guest_events(&request.events)?;
        }

        let response = self.forward(admitted, request).await?.downcast()?;
        let home_edge = if admitted.token.is_none() { self.own_edge() } else { None };
        Ok(v1::RecordEventsResponse { home_edge, ..response })
    }

    /// Forwards the events of many users. Each entry counts as one request against the API key's rate limit.
    pub(crate) async fn record_events_batch(
        &self,
        admitted: &AdmittedRequest,
        mut batch: v1::RecordEventsBatchRequest,
    ) -> HandlerResult<v1::RecordEventsBatchResponse> {
        let (key, _) = admitted.server_key.as_ref().ok_or_else(refuse_without_key)?;
        batch.check()?;
        check_batch_size(key, batch.requests.len(), admitted.request_timeout)?;
        let deadline = admitted.started_at + admitted.request_timeout;
        self.key_quotas.wait_for_turn(key, batch.requests.len() as u32, deadline).await?;

        // An invalid entry is sent as an empty one, so that the node's answers still line up with the entries.
        let mut failures = Vec::new();
        for entry in &mut batch.requests {
            let failure = self.replace_address(entry).err();
            if failure.is_some() {
                *entry = v1::EventsBatchEntry::default();
            }
            failures.push(failure);
        }

        let mut response: v1::RecordEventsBatchResponse =
            self.forward(admitted, &batch).await?.downcast()?;
        for (answer, failure) in response.answers.iter_mut().zip(failures) {
            if let Some(failure) = failure {
                *answer = failure.into();
            }
            self.count_entry(answer);
        }
        Ok(response)
    }

    /// Counts an entry as a request of its own. A batch succeeds even if all its entries fail, so alerts would
    /// otherwise miss these failures.
    fn count_entry(&self, answer: &v1::RecordEventsResponse) {
        let outcome = answer.error_kind().map_or("ok", ErrorKind::as_str);
        let labels = RequestLabels { operation: "record_events_entry", outcome };
        self.metrics.requests.get_or_create(&labels).inc();
    }

    /// Replaces the IP address of an entry with its jurisdiction, because nodes must never see an address.
    fn replace_address(&self, entry: &mut v1::EventsBatchEntry) -> HandlerResult<()> {
        if let Some(text) = entry.address.take()
            && entry.jurisdiction.is_none()
        {
            let address = parse_address(&text)
                .ok_or_else(|| Failure::invalid_field("address", "address is not an IP address"))?;
            entry.jurisdiction =
                Some(RequestLocation::from_address(&self.config, Some(address)).place.to_string());
        }
        Ok(())
    }

    /// Creates a user token. An API key only does so for users of its own domain, so this edge is their home edge.
    async fn create_token(
        &self,
        admitted: &AdmittedRequest,
        request: &dyn AnyRequest,
    ) -> HandlerResult<v1::UserToken> {
        let token: v1::UserToken = self.forward(admitted, request).await?.downcast()?;
        Ok(v1::UserToken { home_edge: self.own_edge().or(token.home_edge), ..token })
    }

    fn list_edges(&self, admitted: &AdmittedRequest) -> v1::ListEdgesResponse {
        let view = self.cluster_view.current();
        let location = &admitted.location.place;
        let today = admitted.received_at.utc_date().unwrap_or_default();
        let law = view.resolve_policy(location, location, today, admitted.started_at);
        // An API key can name any location, so a signature would let a browser use it too.
        let is_signed = admitted.server_key.is_none();

        v1::ListEdgesResponse {
            edges: self.order_edges(&view, law.location.domain.as_ref()),
            location: location.to_string(),
            visit_location: is_signed
                .then(|| admitted.location.to_statement(&view, admitted.received_at)),
            is_location_known: Some(admitted.location.is_known()),
        }
    }

    /// Forwards a request to a node that is newer than release 0.1, or to any node if there is none.
    async fn forward_to_newer(
        &self,
        admitted: &AdmittedRequest,
        request: &dyn AnyRequest,
    ) -> HandlerResult<ForwardedAnswer> {
        request.check()?;

        let messages = vec![request.to_protobuf()];
        let needed = request.version_needed();
        match self.call_nodes(admitted, messages, needed.max(CallVersion::SECOND)).await {
            Ok(answer) => Ok(ForwardedAnswer { answer, is_from_old_node: false }),
            Err(failure)
                if failure.code == FailureCode::UnknownMethod && needed == CallVersion::FIRST =>
            {
                let answer = self.forward(admitted, request).await?;
                Ok(ForwardedAnswer { answer, is_from_old_node: true })
            }
            Err(failure) => Err(failure.into()),
        }
    }

    pub(crate) async fn erase(
        &self,
        admitted: &AdmittedRequest,
    ) -> HandlerResult<v1::ErasureReceipt> {
        let request = v1::EraseRequest {};
        let forwarded = match self.forward_to_newer(admitted, &request).await {
            // As in `forward_refusal`.
            Err(failure) if failure.kind == ErrorKind::Stale => {
                self.forward_to_newer(&admitted.without_time(), &request).await?
            }
            forwarded => forwarded?,
        };
        let mut receipt: v1::ErasureReceipt = forwarded.answer.downcast()?;

        // A node of release 0.1 doesn't ask the user's former homes to erase, and its receipt doesn't mention that.
        if forwarded.is_from_old_node {
            let view = self.cluster_view.current();
            receipt.not_asked = view
                .domains_by_latency()
                .into_iter()
                .filter(|domain| *domain != self.local_domain)
                .map(Into::into)
                .collect();
        }
        Ok(receipt)
    }

    pub(crate) async fn export(
        &self,
        admitted: &AdmittedRequest,
        request: &v1::ExportRequest,
    ) -> HandlerResult<v1::ExportResponse> {
        let forwarded = self.forward_to_newer(admitted, request).await?;
        let mut export: v1::ExportResponse = forwarded.answer.downcast()?;

        // A node of release 0.1 leaves out the decision logs, and its export doesn't mention that.
        if forwarded.is_from_old_node {
            let view = self.cluster_view.current();
            export.missing_nodes = view
                .nodes
                .iter()
                .filter(|node| *node.domain() == self.local_domain)
                .map(|node| node.endpoint.site.name.to_string())
                .collect();
        }
        Ok(export)
    }

    /// Lists the policy packs that this router has loaded, because those are the ones that it enforces.
    async fn list_policies(&self) -> HandlerResult<v1::ListPoliciesResponse> {
        let view = self.fetch_leased_view().await?;
        let policies = view.loaded_packs.iter().map(summarize_pack).collect();
        Ok(v1::ListPoliciesResponse { policies })
    }

    async fn get_policy(&self, request: &v1::GetPolicyRequest) -> HandlerResult<v1::Policy> {
        let name = validate::parse_pack_name(&request.pack)?;
        let view = self.fetch_leased_view().await?;

        let pack = view
            .loaded_packs
            .iter()
            .filter(|pack| *pack.file.pack() == name)
            .filter(|pack| request.version.is_none_or(|version| version == pack.file.version()))
            .max_by_key(|pack| pack.file.version())
            .ok_or_else(|| {
                Failure::new(ErrorKind::NotFound, "there is no such pack, or no such version")
            })?;
        Ok(v1::Policy { summary: Some(summarize_pack(pack)), source: pack.source.clone() })
    }

    /// Returns the view of the cluster after renewing its lease, so that staff see a pack that they have just activated.
    async fn fetch_leased_view(&self) -> HandlerResult<Arc<ClusterView>> {
        // If the renewal fails, the current lease may still be valid.
        let _ = tokio::time::timeout(LEASE_TIMEOUT, renew_lease(self)).await;

        let view = self.cluster_view.current();
        if view.lease_left(tokio::time::Instant::now()).is_none() {
            let message =
                "the lease on the policy packs has expired; every jurisdiction counts as STRICT";
            return Err(Failure::new(ErrorKind::Unavailable, message)
                .with_retry_after(UNAVAILABLE_RETRY_DELAY));
        }
        Ok(view)
    }
}

/// Returns the requests from index `start` on that fit into one chunk.
fn next_chunk(batch: &v1::RecommendBatchRequest, start: usize) -> v1::RecommendBatchRequest {
    let mut requests = Vec::new();
    let mut items = 0;
    for entry in batch.requests.iter().skip(start) {
        items += validate::count_asked_items(entry).max(REQUEST_ITEMS_MIN);
        if items > CHUNK_ITEMS_MAX {
            break;
        }
        requests.push(entry.clone());
    }
    v1::RecommendBatchRequest { requests }
}

fn is_deferred(answer: &v1::RecommendResponse) -> bool {
    answer.error.as_ref().is_some_and(v1::BatchError::is_deferral)
}

/// Checks that parental consent comes with a guardian's token, so that children can't give it themselves.
fn check_guardian(
    admitted: &AdmittedRequest,
    request: &v1::PutConsentRequest,
) -> Result<(), CodedFailure> {
    if validate::validate_consent(request)?.consent != Some(Consent::Parental) {
        return Ok(());
    }

    match admitted.verified.as_deref() {
        Some(token) if token.child.is_some() => token
            .require_scope(TokenScope::Guardian)
            .map_err(|failure| failure.with_code(FailureCode::NotGuardian)),
        _ => {
            let message =
                "consent `parental` needs a token with the scope `guardian` and the claim `child`";
            Err(Failure::new(ErrorKind::Refused, message).with_code(FailureCode::NotGuardian))
        }
    }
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
