//! The answer of a gRPC method, and the reader of a stream of messages.

use bailiwick_proto::failure::Failure;
use tonic::{Status, Streaming};

/// Bytes of the longest message.
pub(crate) const MESSAGE_BYTES_MAX: usize = 16 << 20;

/// The answer of a gRPC method.
pub(super) type RpcResult<T> = Result<tonic::Response<T>, Status>;

/// Reads all messages of a call, which may have at most `count_max`.
pub(super) async fn collect_stream<T>(
    mut stream: Streaming<T>,
    field: &str,
    count_max: usize,
) -> Result<Vec<T>, Status> {
    let mut messages = Vec::new();
    while let Some(message) = stream.message().await? {
        if messages.len() == count_max {
            let text = format!("more than {count_max} {field} in one call");
            return Err(Failure::invalid_field(field, text).into());
        }
        messages.push(message);
    }
    Ok(messages)
}
