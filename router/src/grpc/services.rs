//! The gRPC side of each operation.

use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::request_check::CheckedRequest;
use bailiwick_proto::v1;
use bailiwick_proto::v1::cluster_server::Cluster;
use bailiwick_proto::v1::edges_server::Edges;
use bailiwick_proto::v1::events_server::Events;
use bailiwick_proto::v1::imports_server::Imports;
use bailiwick_proto::v1::items_server::Items;
use bailiwick_proto::v1::learning_server::Learning;
use bailiwick_proto::v1::person_server::Person;
use bailiwick_proto::v1::policies_server::Policies;
use bailiwick_proto::v1::probe_server::Probe;
use bailiwick_proto::v1::recommendations_server::Recommendations;
use bailiwick_proto::v1::reports_server::Reports;
use bailiwick_proto::v1::rows_server::Rows;
use bailiwick_proto::v1::tokens_server::Tokens;
use tokio::time::timeout;
use tonic::{Request, Response, Status, Streaming};

use crate::admission::admitted_request::AdmittedRequest;
use crate::state::RouterState;
use crate::upload::{BatchedUpload, ItemReport, UploadReport};

/// The services of `bailiwick.v1`.
#[derive(Clone)]
pub(crate) struct GrpcApi(pub(super) Arc<RouterState>);

fn get_admitted_request<T>(request: &Request<T>) -> Result<Arc<AdmittedRequest>, Status> {
    let found = request.extensions().get::<Arc<AdmittedRequest>>();
    found.cloned().ok_or_else(|| Status::internal("the request was not let in"))
}

pub(crate) type GrpcResult<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl Recommendations for GrpcApi {
    async fn recommend(
        &self,
        request: Request<v1::RecommendRequest>,
    ) -> GrpcResult<v1::RecommendResponse> {
        let admitted = get_admitted_request(&request)?;
        Ok(Response::new(self.0.recommend(&admitted, request.get_ref()).await?))
    }

    async fn recommend_batch(
        &self,
        request: Request<v1::RecommendBatchRequest>,
    ) -> GrpcResult<v1::RecommendBatchResponse> {
        let admitted = get_admitted_request(&request)?;
        Ok(Response::new(self.0.recommend_batch(&admitted, request.into_inner()).await?))
    }
}

#[tonic::async_trait]
impl Tokens for GrpcApi {
    async fn create(&self, request: Request<v1::CreateTokenRequest>) -> GrpcResult<v1::UserToken> {
        self.forward(request).await
    }
}

#[tonic::async_trait]
impl Edges for GrpcApi {
    async fn list(
        &self,
        request: Request<v1::ListEdgesRequest>,
    ) -> GrpcResult<v1::ListEdgesResponse> {
        Ok(Response::new(self.0.list_edges(&*get_admitted_request(&request)?)))
    }
}

#[tonic::async_trait]
impl Reports for GrpcApi {
    async fn get(&self, request: Request<v1::GetReportRequest>) -> GrpcResult<v1::Report> {
        self.forward(request).await
    }
}

#[tonic::async_trait]
impl Events for GrpcApi {
    async fn record(
        &self,
        request: Request<v1::RecordEventsRequest>,
    ) -> GrpcResult<v1::RecordEventsResponse> {
        let admitted = get_admitted_request(&request)?;
        Ok(Response::new(self.0.record_events(&admitted, request.get_ref()).await?))
    }
}

#[tonic::async_trait]
impl Person for GrpcApi {
    async fn get_consent(
        &self,
        request: Request<v1::GetConsentRequest>,
    ) -> GrpcResult<v1::Consent> {
        self.forward(request).await
    }

    async fn put_consent(
        &self,
        request: Request<v1::PutConsentRequest>,
    ) -> GrpcResult<v1::Consent> {
        let admitted = get_admitted_request(&request)?;
        Ok(Response::new(self.0.put_consent(&admitted, request.get_ref()).await?))
    }

    async fn get_interests(
        &self,
        request: Request<v1::GetInterestsRequest>,
    ) -> GrpcResult<v1::Interests> {
        self.forward(request).await
    }

    async fn put_interests(
        &self,
        request: Request<v1::PutInterestsRequest>,
    ) -> GrpcResult<v1::Interests> {
        self.forward(request).await
    }

    async fn export(&self, request: Request<v1::ExportRequest>) -> GrpcResult<v1::ExportResponse> {
        Ok(Response::new(
            self.0.export(&*get_admitted_request(&request)?, request.get_ref()).await?,
        ))
    }

    async fn export_local(
        &self,
        request: Request<v1::ExportRequest>,
    ) -> GrpcResult<v1::ExportResponse> {
        self.forward(request).await
    }

    async fn move_home(&self, request: Request<v1::MoveRequest>) -> GrpcResult<v1::MoveResponse> {
        self.forward(request).await
    }

    async fn merge(&self, request: Request<v1::MergeRequest>) -> GrpcResult<v1::MergeResponse> {
        self.forward(request).await
    }

    async fn erase(&self, request: Request<v1::EraseRequest>) -> GrpcResult<v1::ErasureReceipt> {
        Ok(Response::new(self.0.erase(&*get_admitted_request(&request)?).await?))
    }

    async fn complain(&self, request: Request<v1::ComplaintRequest>) -> GrpcResult<v1::Complaint> {
        self.forward(request).await
    }

    async fn reset(&self, request: Request<v1::ResetRequest>) -> GrpcResult<v1::ResetResponse> {
        self.forward(request).await
    }

    async fn get_erasure(
        &self,
        request: Request<v1::GetErasureRequest>,
    ) -> GrpcResult<v1::Erasure> {
        self.forward(request).await
    }
}

impl GrpcApi {
    pub(crate) async fn forward<R: CheckedRequest, T: prost::Message + Default>(
        &self,
        request: Request<R>,
    ) -> GrpcResult<T> {
        let admitted = get_admitted_request(&request)?;
        Ok(Response::new(self.0.forward(&admitted, request.get_ref()).await?))
    }

    async fn upload_stream<R: UploadReport>(
        &self,
        request: Request<Streaming<R::Row>>,
    ) -> GrpcResult<R::Answer> {
        let admitted = get_admitted_request(&request)?;
        let mut rows = request.into_inner();
        let mut upload = BatchedUpload::<R>::new(&self.0, &admitted);
        let wait = self.0.config.limits.body_timeout;
        let late = |_| Failure::new(ErrorKind::Invalid, "the next message did not come in time");
        let mut number = 0;
        while let Some(row) = timeout(wait, rows.message()).await.map_err(late)?? {
            number += 1;
            upload.add_row(number, row).await?;
        }
        Ok(Response::new(upload.finish().await?))
    }
}

#[tonic::async_trait]
impl Imports for GrpcApi {
    async fn events(
        &self,
        request: Request<Streaming<v1::ImportedEvent>>,
    ) -> GrpcResult<v1::ImportEventsResponse> {
        self.upload_stream::<v1::ImportEventsResponse>(request).await
    }

    async fn resolve_homes(
        &self,
        request: Request<v1::ResolveHomesRequest>,
    ) -> GrpcResult<v1::ResolveHomesResponse> {
        self.forward(request).await
    }
}

#[tonic::async_trait]
impl Rows for GrpcApi {
    async fn put(&self, request: Request<v1::Row>) -> GrpcResult<v1::ChangeRowResponse> {
        self.forward(request).await
    }

    async fn get(&self, request: Request<v1::GetRowRequest>) -> GrpcResult<v1::Row> {
        self.forward(request).await
    }

    async fn list(
        &self,
        request: Request<v1::ListRowsRequest>,
    ) -> GrpcResult<v1::ListRowsResponse> {
        self.forward(request).await
    }

    async fn delete(
        &self,
        request: Request<v1::DeleteRowRequest>,
    ) -> GrpcResult<v1::ChangeRowResponse> {
        self.forward(request).await
    }
}

#[tonic::async_trait]
impl Items for GrpcApi {
    async fn put(&self, request: Request<Streaming<v1::Item>>) -> GrpcResult<v1::PutItemsResponse> {
        self.upload_stream::<ItemReport<_>>(request).await
    }

    async fn patch_many(
        &self,
        request: Request<Streaming<v1::PatchItemRequest>>,
    ) -> GrpcResult<v1::PutItemsResponse> {
        self.upload_stream::<ItemReport<_>>(request).await
    }

    async fn list(
        &self,
        request: Request<v1::ListItemsRequest>,
    ) -> GrpcResult<v1::ListItemsResponse> {
        self.forward(request).await
    }

    async fn resize_vectors(
        &self,
        request: Request<v1::ResizeVectorsRequest>,
    ) -> GrpcResult<v1::ResizeVectorsResponse> {
        self.forward(request).await
    }

    async fn patch(
        &self,
        request: Request<v1::PatchItemRequest>,
    ) -> GrpcResult<v1::PatchItemResponse> {
        self.forward(request).await
    }

    async fn get(&self, request: Request<v1::GetItemRequest>) -> GrpcResult<v1::Item> {
        self.forward(request).await
    }

    async fn delete(
        &self,
        request: Request<v1::DeleteItemRequest>,
    ) -> GrpcResult<v1::DeleteItemResponse> {
        self.forward(request).await
    }
}

#[tonic::async_trait]
impl Policies for GrpcApi {
    async fn list(
        &self,
        _: Request<v1::ListPoliciesRequest>,
    ) -> GrpcResult<v1::ListPoliciesResponse> {
        Ok(Response::new(self.0.list_policies().await?))
    }

    async fn get(&self, request: Request<v1::GetPolicyRequest>) -> GrpcResult<v1::Policy> {
        Ok(Response::new(self.0.get_policy(request.get_ref()).await?))
    }
}

#[tonic::async_trait]
impl Cluster for GrpcApi {
    async fn status(
        &self,
        request: Request<v1::ClusterStatusRequest>,
    ) -> GrpcResult<v1::ClusterStatus> {
        self.forward(request).await
    }
}

#[tonic::async_trait]
impl Learning for GrpcApi {
    async fn start(
        &self,
        request: Request<v1::StartLearningRequest>,
    ) -> GrpcResult<v1::LearningStatus> {
        self.forward(request).await
    }

    async fn status(
        &self,
        request: Request<v1::LearningStatusRequest>,
    ) -> GrpcResult<v1::LearningStatus> {
        self.forward(request).await
    }

    async fn release(
        &self,
        request: Request<v1::ReleaseModelRequest>,
    ) -> GrpcResult<v1::LearningStatus> {
        self.forward(request).await
    }

    async fn roll_back(
        &self,
        request: Request<v1::RollBackModelRequest>,
    ) -> GrpcResult<v1::LearningStatus> {
        self.forward(request).await
    }
}

#[tonic::async_trait]
impl Probe for GrpcApi {
    async fn echo(&self, request: Request<v1::EchoRequest>) -> GrpcResult<v1::EchoResponse> {
        self.forward(request).await
    }
}
