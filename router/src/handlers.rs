//! The handlers of the public endpoints. HTTP and gRPC share them.
//!
//! Most endpoints only [forward](RouterState::forward) their request to a node.

use std::sync::Arc;

use bailiwick_auth::TokenScope;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::policy::Consent;
use bailiwick_proto::call_version::CallVersion;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::request_check::CheckedRequest;
use bailiwick_proto::{v1, validate};
use prost::Message;

use crate::admission::admitted_request::AdmittedRequest;
use crate::metrics::VariantLabels;
use crate::state::{RouterState, UNAVAILABLE_RETRY_DELAY};
use crate::topology::{ClusterView, LoadedPack};
use crate::upstream::calls::unknown_method;
use crate::upstream::lease::{LEASE_TIMEOUT, renew_lease};

pub(crate) type HandlerResult<T> = Result<T, Failure>;

impl RouterState {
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

    /// Prefers nodes after release `be7b9ea`. Also returns whether one of that release may have answered.
    async fn forward_to_newer<R: CheckedRequest, T: Message + Default>(
        &self,
        admitted: &AdmittedRequest,
        request: &R,
    ) -> HandlerResult<(T, bool)> {
        request.check()?;
        let (messages, needed) = (vec![request.encode_to_vec().into()], request.version_needed());
        match self.call_nodes(admitted, messages, needed.max(CallVersion::SECOND)).await {
            Err(failure) if failure == unknown_method() && needed == CallVersion::FIRST => {
                Ok((self.forward(admitted, request).await?, true))
            }
            answer => Ok((answer?, false)),
        }
    }

    /// A node of release `be7b9ea` asks no former home, and does not say so.
    pub(crate) async fn erase(
        &self,
        admitted: &AdmittedRequest,
    ) -> HandlerResult<v1::ErasureReceipt> {
        let (mut receipt, is_old): (v1::ErasureReceipt, _) =
            self.forward_to_newer(admitted, &v1::EraseRequest {}).await?;
        if is_old {
            let domains = self.cluster_view.current().domains_by_latency().into_iter();
            receipt.not_asked =
                domains.filter(|own| *own != self.local_domain).map(Into::into).collect();
        }
        Ok(receipt)
    }

    /// A node of release `be7b9ea` exports no decisions, and does not say so.
    pub(crate) async fn export(
        &self,
        admitted: &AdmittedRequest,
        request: &v1::ExportRequest,
    ) -> HandlerResult<v1::ExportResponse> {
        let (mut export, is_old): (v1::ExportResponse, _) =
            self.forward_to_newer(admitted, request).await?;
        if is_old {
            let view = self.cluster_view.current();
            let own = view.nodes.iter().filter(|node| *node.domain() == self.local_domain);
            export.missing_nodes = own.map(|node| node.endpoint.site.name.to_string()).collect();
        }
        Ok(export)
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

/// Checks that a guardian's token gives parental consent. A child can't give it.
pub(crate) fn check_guardian(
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
