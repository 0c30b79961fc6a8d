//! Entry points of the fuzzer to this crate's private decoders. Only with the feature `fuzzing`.

use bailiwick_proto::store::ReceiptBody;
use prost::Message as _;

use crate::{consent_receipt, event_buffer, revision};

/// Decodes a command of a users group, and a buffered batch.
pub fn decode_stored_values(bytes: &[u8]) {
    let _ = crate::commands::apply::decode_command(bytes);
    let _ = event_buffer::batch::decode_file(bytes);
}

/// Decodes what clients carry: a receipt, as it is and as if its signature held, and a revision.
pub fn decode_client_texts(text: &str) {
    let _ = consent_receipt::ReceiptKeys::default().verify_signature(text);
    let _ = revision::parse_revision(text);
    if let Ok(body) = ReceiptBody::decode(text.as_bytes()) {
        let _ = consent_receipt::parse_claims(&body);
    }
}
