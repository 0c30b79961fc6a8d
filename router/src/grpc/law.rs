//! The service `Law` over gRPC.

use bailiwick_proto::v1;
use bailiwick_proto::v1::law_server::Law;
use tonic::Request;

use super::services::{GrpcApi, GrpcResult};

#[tonic::async_trait]
impl Law for GrpcApi {
    async fn status(&self, request: Request<v1::LawStatusRequest>) -> GrpcResult<v1::LawStatus> {
        self.forward(request).await
    }

    async fn log(&self, request: Request<v1::LawLogRequest>) -> GrpcResult<v1::LawLog> {
        self.forward(request).await
    }

    async fn create_draft(
        &self,
        request: Request<v1::SignedRequest>,
    ) -> GrpcResult<v1::PolicyDraft> {
        self.forward(request).await
    }

    async fn get_draft(
        &self,
        request: Request<v1::GetDraftRequest>,
    ) -> GrpcResult<v1::PolicyDraft> {
        self.forward(request).await
    }

    async fn get_effect(
        &self,
        request: Request<v1::DraftEffectRequest>,
    ) -> GrpcResult<v1::DraftEffect> {
        self.forward(request).await
    }

    async fn submit(&self, request: Request<v1::SignedRequest>) -> GrpcResult<v1::PolicyDraft> {
        self.forward(request).await
    }

    async fn approve(&self, request: Request<v1::SignedRequest>) -> GrpcResult<v1::PolicyDraft> {
        self.forward(request).await
    }

    async fn activate(&self, request: Request<v1::SignedRequest>) -> GrpcResult<v1::PolicyDraft> {
        self.forward(request).await
    }

    async fn discard(&self, request: Request<v1::SignedRequest>) -> GrpcResult<v1::PolicyDraft> {
        self.forward(request).await
    }

    async fn suspend(
        &self,
        request: Request<v1::SignedRequest>,
    ) -> GrpcResult<v1::PolicySuspension> {
        self.forward(request).await
    }

    async fn change_key(&self, request: Request<v1::SignedRequest>) -> GrpcResult<v1::PolicyKey> {
        self.forward(request).await
    }
}
