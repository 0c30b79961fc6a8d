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

use crate::admission::admitted_request::{AdmittedRequest, locate_address, parse_address};
use crate::admission::key_quota::check_batch_size;
use crate::metrics::{RequestLabels, VariantLabels};
use crate::state::{RouterState, UNAVAILABLE_RETRY_DELAY};
use crate::topology::{ClusterView, LoadedPack};
use crate::upstream::lease::{LEASE_TIMEOUT, renew_lease};

/// The items of one part of a batch.
const PART_ITEMS_MAX: u32 = 2000;
/// A short list counts as this many items, so a part has at most 100 lists.
const LIST_ITEMS_MIN: u32 = 20;
/// The bytes of all answers of a batch. The router holds them, and their JSON, until the last one has come.
const BATCH_BYTES_MAX: usize = 32 << 20;

pub(crate) type HandlerResult<T> = Result<T, Failure>;

impl RouterState {
    /// Answers a request of any route but an upload.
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
                self.forward(admitted, &request).await?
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

    /// Checks a request and sends it to the nodes of its route.
    pub(crate) async fn forward(
        &self,
        admitted: &AdmittedRequest,
        request: &dyn AnyRequest,
    ) -> HandlerResult<Box<dyn AnyAnswer>> {
        request.check()?;
        Ok(self.call_nodes(admitted, vec![request.to_protobuf()], request.version_needed()).await?)
    }

    async fn recommend(
        &self,
        admitted: &AdmittedRequest,
        request: &v1::RecommendRequest,
    ) -> HandlerResult<EncodedList> {
        let mut list: EncodedList = self.forward(admitted, request).await?.downcast()?;
        let named = list.rest.home_edge.take().map(|url| self.replace_dead_edge(url));
        list.rest.home_edge = named.or_else(|| admitted.home_edge.clone());
        self.count_variant(&list.rest);
        Ok(list)
    }

    /// Asks for a batch in parts, each in its turn by the key's quota. So no answer outgrows a message, and the key's
    /// single requests get their turns in between.
    async fn recommend_batch(
        &self,
        admitted: &AdmittedRequest,
        batch: v1::RecommendBatchRequest,
    ) -> HandlerResult<v1::RecommendBatchResponse> {
        let (key, _) = admitted.server_key.as_ref().ok_or_else(refuse_without_key)?;
        batch.check()?;
        check_batch_size(key, batch.requests.len(), admitted.request_timeout)?;
        let mut answers = Vec::new();
        let mut bytes = 0;
        let is_answered = |it: &v1::RecommendResponse| {
            !it.error.as_ref().is_some_and(v1::BatchError::is_deferral)
        };
        while answers.len() < batch.requests.len() {
            let mut items = 0;
            let fits = |entry: &&_| {
                items += validate::count_asked_items(entry).max(LIST_ITEMS_MIN);
                items <= PART_ITEMS_MAX
            };
            let rest = batch.requests.iter().skip(answers.len());
            let requests: Vec<_> = rest.take_while(fits).cloned().collect();
            let deadline = admitted.started_at + admitted.request_timeout;
            self.key_quotas.wait_for_turn(key, requests.len() as u32, deadline).await?;
            let part: v1::RecommendBatchResponse = self
                .forward(admitted, &v1::RecommendBatchRequest { requests })
                .await?
                .downcast()?;
            let answered = answers.len();
            bytes += part.encoded_len();
            answers.extend(part.answers.into_iter().take_while(is_answered));
            if answers.len() == answered {
                return Err(Failure::broken("a node has answered no request of the batch"));
            }
            if bytes > BATCH_BYTES_MAX {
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
        let home_edge = admitted.token.is_none().then(|| self.find_own_edge()).flatten();
        Ok(v1::RecordEventsResponse { home_edge, ..response })
    }

    /// Each request of the batch counts for the key's quota.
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

    /// Counts an entry as a request of its own. A batch succeeds even if all its entries fail, which alerts must see.
    fn count_entry(&self, answer: &v1::RecordEventsResponse) {
        let outcome = answer.error_kind().map_or("ok", ErrorKind::as_str);
        let labels = RequestLabels { operation: "record_events_entry", outcome };
        self.metrics.requests.get_or_create(&labels).inc();
    }

    /// Replaces the address of an entry by its place, since no address may reach a node.
    fn replace_address(&self, entry: &mut v1::EventsBatchEntry) -> HandlerResult<()> {
        if let Some(text) = entry.address.take()
            && entry.jurisdiction.is_none()
        {
            let address = parse_address(&text)
                .ok_or_else(|| Failure::invalid_field("address", "address is not an IP address"))?;
            entry.jurisdiction = Some(locate_address(&self.config, Some(address)).to_string());
        }
        Ok(())
    }

    /// A server key mints tokens only for users of this domain.
    async fn create_token(
        &self,
        admitted: &AdmittedRequest,
        request: &dyn AnyRequest,
    ) -> HandlerResult<v1::UserToken> {
        let token: v1::UserToken = self.forward(admitted, request).await?.downcast()?;
        Ok(v1::UserToken { home_edge: self.find_own_edge().or(token.home_edge), ..token })
    }

    fn list_edges(&self, admitted: &AdmittedRequest) -> v1::ListEdgesResponse {
        let view = self.cluster_view.current();
        let place = &admitted.location;
        let today = admitted.received_at.utc_date().unwrap_or_default();
        let law = view.resolve_law(place, place, today, admitted.started_at);
        v1::ListEdgesResponse {
            edges: self.order_edges(&view, law.location.domain.as_ref()),
            location: place.to_string(),
        }
    }

    /// Prefers nodes after release 0.1. Also returns whether one of that release may have answered.
    async fn forward_to_newer(
        &self,
        admitted: &AdmittedRequest,
        request: &dyn AnyRequest,
    ) -> HandlerResult<(Box<dyn AnyAnswer>, bool)> {
        request.check()?;
        let messages = vec![request.to_protobuf()];
        let needed = request.version_needed();
        match self.call_nodes(admitted, messages, needed.max(CallVersion::SECOND)).await {
            Err(failure)
                if failure.code == FailureCode::UnknownMethod && needed == CallVersion::FIRST =>
            {
                Ok((self.forward(admitted, request).await?, true))
            }
            answer => Ok((answer?, false)),
        }
    }

    /// A node of release 0.1 asks no former home, and does not say so.
    pub(crate) async fn erase(
        &self,
        admitted: &AdmittedRequest,
    ) -> HandlerResult<v1::ErasureReceipt> {
        let (answer, is_old) = self.forward_to_newer(admitted, &v1::EraseRequest {}).await?;
        let mut receipt: v1::ErasureReceipt = answer.downcast()?;
        if is_old {
            let domains = self.cluster_view.current().domains_by_latency().into_iter();
            receipt.not_asked =
                domains.filter(|own| *own != self.local_domain).map(Into::into).collect();
        }
        Ok(receipt)
    }

    /// A node of release 0.1 exports no decisions, and does not say so.
    pub(crate) async fn export(
        &self,
        admitted: &AdmittedRequest,
        request: &v1::ExportRequest,
    ) -> HandlerResult<v1::ExportResponse> {
        let (answer, is_old) = self.forward_to_newer(admitted, request).await?;
        let mut export: v1::ExportResponse = answer.downcast()?;
        if is_old {
            let view = self.cluster_view.current();
            let own = view.nodes.iter().filter(|node| *node.domain() == self.local_domain);
            export.missing_nodes = own.map(|node| node.endpoint.site.name.to_string()).collect();
        }
        Ok(export)
    }

    /// Lists the packs that this router holds, since it enforces those.
    async fn list_policies(&self) -> HandlerResult<v1::ListPoliciesResponse> {
        let view = self.fetch_leased_view().await?;
        let policies = view.loaded_packs.iter().map(summarize_pack).collect();
        Ok(v1::ListPoliciesResponse { policies })
    }

    async fn get_policy(&self, request: &v1::GetPolicyRequest) -> HandlerResult<v1::Policy> {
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
                let message = "the packs' lease has run out; every jurisdiction counts as STRICT";
                Err(Failure::new(ErrorKind::Unavailable, message)
                    .with_retry_after(UNAVAILABLE_RETRY_DELAY))
            }
        }
    }
}

/// Checks that a guardian's token gives parental consent. A child can't give it.
fn check_guardian(
    admitted: &AdmittedRequest,
    request: &v1::PutConsentRequest,
) -> Result<(), CodedFailure> {
    if validate::validate_consent(request)?.consent != Some(Consent::Parental) {
        return Ok(());
    }
    let verified = admitted.verified.as_deref();
    let checked = match verified.filter(|verified| verified.child.is_some()) {
        Some(verified) => verified.require_scope(TokenScope::Guardian),
        None => {
            let message =
                "consent `parental` needs a token with the scope `guardian` and the claim `child`";
            Err(Failure::new(ErrorKind::Refused, message))
        }
    };
    checked.map_err(|failure| failure.with_code(FailureCode::NotGuardian))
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
