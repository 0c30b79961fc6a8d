//! Entry points for the fuzzer to private decoders. They exist only with the feature `fuzzing`.

use bytes::Bytes;

use crate::link::wire;

/// Decodes the bytes as the header of a stream, and as a failure that a peer sent.
pub fn decode_frames(bytes: &[u8]) {
    let bytes = Bytes::copy_from_slice(bytes);
    let _ = wire::StreamHeader::decode(bytes.clone());
    let _ = wire::decode_failure(bytes);
}
