//! The part of the generated gRPC servers that all unary methods share. Only the messages' own code is typed.

use std::pin::Pin;

use bytes::Bytes;
use prost::Message;
use tonic::body::Body;
use tonic::codegen::{Body as HttpBody, BoxFuture, StdError};
use tonic::server::{Grpc, UnaryService};
use tonic::{Request, Response, Status};

use crate::bytes_codec::BytesCodec;

type AnswerFuture = BoxFuture<Response<Bytes>, Status>;

/// A method that takes and returns encoded messages.
struct EncodedMethod(Box<dyn FnMut(Request<Bytes>) -> Result<AnswerFuture, Status> + Send>);

impl UnaryService<Bytes> for EncodedMethod {
    type Response = Bytes;
    type Future = AnswerFuture;

    fn call(&mut self, request: Request<Bytes>) -> AnswerFuture {
        (self.0)(request).unwrap_or_else(|status| Box::pin(std::future::ready(Err(status))))
    }
}

type ResponseFuture<'a> = Pin<Box<dyn Future<Output = http::Response<Body>> + Send + 'a>>;

/// Answers a call of a unary method, as [`Grpc::unary`] does with a typed codec.
pub(crate) fn serve_unary<R, S, B>(
    grpc: &mut Grpc<BytesCodec>,
    mut method: S,
    call: http::Request<B>,
) -> ResponseFuture<'_>
where
    R: Message + Default,
    S: UnaryService<R, Response: Message, Future: Send + 'static> + Send + 'static,
    B: HttpBody<Error: Into<StdError> + Send> + Send + 'static,
{
    let method = EncodedMethod(Box::new(move |request| {
        let (metadata, extensions, message) = request.into_parts();
        let message = R::decode(message).map_err(|error| Status::internal(error.to_string()))?;
        let answer = method.call(Request::from_parts(metadata, extensions, message));
        Ok(Box::pin(async move { Ok(answer.await?.map(|answer| answer.encode_to_vec().into())) }))
    }));
    Box::pin(grpc.unary(method, call))
}
