//! The services `Desk` and `Audit` over gRPC.

use bailiwick_proto::v1;
use bailiwick_proto::v1::audit_server::Audit;
use bailiwick_proto::v1::desk_server::Desk;
use tonic::Request;

use super::services::{GrpcApi, GrpcResult};

#[tonic::async_trait]
impl Desk for GrpcApi {
    async fn find(&self, request: Request<v1::DeskRequest>) -> GrpcResult<v1::UserSummary> {
        self.forward(request).await
    }

    async fn export(&self, request: Request<v1::DeskRequest>) -> GrpcResult<v1::ExportResponse> {
        self.forward(request).await
    }

    async fn erase(&self, request: Request<v1::DeskRequest>) -> GrpcResult<v1::ErasureReceipt> {
        self.forward(request).await
    }

    async fn list(&self, request: Request<v1::ListCasesRequest>) -> GrpcResult<v1::DeskCases> {
        self.forward(request).await
    }

    async fn answer(&self, request: Request<v1::AnswerCaseRequest>) -> GrpcResult<v1::DeskCase> {
        self.forward(request).await
    }
}

#[tonic::async_trait]
impl Audit for GrpcApi {
    async fn verify(&self, request: Request<v1::LogAuditRequest>) -> GrpcResult<v1::LogAudit> {
        self.forward(request).await
    }

    async fn replay(&self, request: Request<v1::LogAuditRequest>) -> GrpcResult<v1::LogAudit> {
        self.forward(request).await
    }

    async fn report(
        &self,
        request: Request<v1::AuditReportRequest>,
    ) -> GrpcResult<v1::AuditReport> {
        self.forward(request).await
    }

    async fn create_probe(
        &self,
        request: Request<v1::CreateProbeRequest>,
    ) -> GrpcResult<v1::ResidencyProbe> {
        self.forward(request).await
    }

    async fn residency(
        &self,
        request: Request<v1::ResidencyRequest>,
    ) -> GrpcResult<v1::ResidencyFindings> {
        self.forward(request).await
    }
}
