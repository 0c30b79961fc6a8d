//! The gRPC side of all operations. tonic frames the messages, and the table of routes decodes them.

use std::sync::Arc;

use axum::body::Body;
use bailiwick_core::limits;
use bailiwick_proto::bytes_codec::BytesCodec;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::routes::{BodyKind, Operation};
use bytes::Bytes;
use futures::FutureExt as _;
use tokio::time::timeout;
use tonic::server::Grpc;
use tonic::{Request, Response, Status, Streaming};
use tower::service_fn;

use super::api::MESSAGE_BYTES_MAX;
use crate::admission::admitted_request::AdmittedRequest;
use crate::state::RouterState;
use crate::upload::BatchedUpload;

/// An admitted call.
#[derive(Clone)]
pub(super) struct GrpcCall {
    pub(super) state: Arc<RouterState>,
    pub(super) admitted: Arc<AdmittedRequest>,
}

impl GrpcCall {
    pub(super) async fn answer(self, request: http::Request<Body>) -> http::Response<Body> {
        let operation = self.admitted.operation;
        let bytes_max =
            if operation == Operation::Echo { MESSAGE_BYTES_MAX } else { limits::BODY_BYTES_MAX };
        let mut grpc = Grpc::new(BytesCodec).max_decoding_message_size(bytes_max);
        let response = if operation.body_kind() == BodyKind::Lines {
            let service = service_fn(move |rows| self.clone().answer_stream(rows));
            grpc.client_streaming(service, request).boxed().await
        } else {
            let service = service_fn(move |message| self.clone().answer_message(message));
            grpc.unary(service, request).boxed().await
        };
        response.map(Body::new)
    }

    async fn answer_message(self, request: Request<Bytes>) -> Result<Response<Bytes>, Status> {
        let request = self.admitted.operation.decode_request(request.into_inner())?;
        let answer =
            self.state.answer_request(&self.admitted, request).await.map_err(Failure::from)?;
        Ok(Response::new(answer.to_protobuf()))
    }

    async fn answer_stream(
        self,
        request: Request<Streaming<Bytes>>,
    ) -> Result<Response<Bytes>, Status> {
        let mut rows = request.into_inner();
        let mut upload = BatchedUpload::new(&self.state, &self.admitted)?;
        let wait = self.state.config.limits.body_timeout;
        let late = |_| Failure::invalid("the next message did not come in time");
        let mut number = 0;
        while let Some(row) = timeout(wait, rows.message()).await.map_err(late)?? {
            number += 1;
            upload.add_message(number, row).await?;
        }
        Ok(Response::new(upload.finish().await?.to_protobuf()))
    }
}
