//! The checks of one domain: its decision log, the report for a regulator, and the residency of other domains' data.

mod abroad;
mod checks;
mod counterfactual;
mod figures;
mod holdings;
mod logs;
mod probe;
mod replay;
mod report;
mod requests;
mod residency;
mod signing;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use bailiwick_core::ids::NodeId;
use bailiwick_proto::v1;
use bailiwick_proto::v1::audit_server::Audit;
use parking_lot::Mutex;
use tonic::{Request, Response};

use self::replay::DecisionReplayer;
use super::grpc::RpcResult;
use super::{ClusterService, RecommendService, ScanQueue, ServiceContext, UserService};
use crate::components::NodeComponents;
use crate::environment::ReportRenderer;
use crate::service::grpc_service::grpc_service;

/// The results of audits that a node's metrics show.
#[derive(Default)]
pub(crate) struct AuditStatus {
    /// The figures of public value that have left their bounds.
    pub(crate) value_alerts: AtomicU64,
    /// The open cases that near their deadline, or have passed it.
    pub(crate) late_cases: AtomicU64,
    /// The markers that a self-test leaks into the metrics for a moment.
    pub(crate) leaked_markers: Mutex<Vec<String>>,
    /// The recent searches that other domains have asked for.
    foreign_searches: Mutex<abroad::SearchQuota>,
}

/// Answers auditors.
pub struct AuditService {
    pub(crate) context: Arc<ServiceContext>,
    pub(crate) parts: Arc<NodeComponents>,
    pub(crate) users: Arc<UserService>,
    pub(crate) recommendations: Arc<RecommendService>,
    pub(crate) cluster: Arc<ClusterService>,
    pub(crate) scans: ScanQueue,
    pub(crate) render_report: ReportRenderer,
}

impl AuditService {
    /// Returns the nodes of this domain, by name.
    fn list_nodes(&self) -> Vec<NodeId> {
        let mut nodes = self.parts.users.remote_domains.domain_nodes(self.context.domain());
        nodes.sort();
        nodes
    }
}

grpc_service!(
    /// Answers `/v1/audit`.
    impl Audit for AuditService {
        async fn verify(&self, request: Request<v1::LogAuditRequest>) -> RpcResult<v1::LogAudit> {
            let (_, request) = self.context.accept_for_method("Audit/Verify", request)?;
            Ok(Response::new(self.audit_logs(&request, None).await?))
        }

        async fn replay(&self, request: Request<v1::LogAuditRequest>) -> RpcResult<v1::LogAudit> {
            let (_, request) = self.context.accept_for_method("Audit/Replay", request)?;
            let replayer = DecisionReplayer::new(self.context.policy.read_ledger());
            Ok(Response::new(self.audit_logs(&request, Some(replayer)).await?))
        }

        async fn report(
            &self,
            request: Request<v1::AuditReportRequest>,
        ) -> RpcResult<v1::AuditReport> {
            let (_, request) = self.context.accept(request)?;
            Ok(Response::new(self.build_report(&request).await?))
        }

        async fn sign_report(
            &self,
            request: Request<v1::AuditReportRequest>,
        ) -> RpcResult<v1::SignedReport> {
            let (auditor, request) = self.context.accept_for_method("Audit/SignReport", request)?;
            Ok(Response::new(self.build_signed_report(&auditor, &request).await?))
        }

        async fn create_probe(
            &self,
            request: Request<v1::CreateProbeRequest>,
        ) -> RpcResult<v1::ResidencyProbe> {
            let (auditor, _) = self.context.accept(request)?;
            Ok(Response::new(self.make_up_person(auditor.home())?))
        }

        async fn residency(
            &self,
            request: Request<v1::ResidencyRequest>,
        ) -> RpcResult<v1::ResidencyFindings> {
            let (_, request) = self.context.accept(request)?;
            Ok(Response::new(self.search_domain(&request).await?))
        }
    }
);
