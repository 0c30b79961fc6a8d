//! The `log_id` of a list: its id in the decision log, and its label.
//!
//! ```text
//! 8 random bytes | 8 bytes: the keyed hash of those and the label | the label, encrypted with the first 16 as the nonce
//! ```
//! So any node can tell a list from an invented one, and knows its row and arm, although no node keeps the list. The hash
//! doubles as a part of the nonce (a synthetic IV), since each stored impression has its `log_id` and an AEAD would make
//! that 16 bytes longer.

use bailiwick_proto::store::ListLabel;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use prost::Message as _;
use subtle::ConstantTimeEq as _;

use crate::crypto::SecretKey;

/// The key of all `log_id`s. Every node of the cluster has it.
#[derive(Debug, Clone)]
pub struct LogIdKey(SecretKey);

impl LogIdKey {
    /// Derives the key from the cluster's.
    pub fn new(cluster_key: &SecretKey) -> Self {
        Self(cluster_key.derive_key("log ids"))
    }

    /// Returns the id of a decision with this encoded label.
    pub fn derive_id(&self, nonce: [u8; 8], label: &[u8]) -> [u8; 16] {
        let mut id = self.0.compute_mac_128(&[b"id", &nonce, label]);
        for (own, byte) in id.iter_mut().zip(nonce) {
            *own = byte;
        }
        id
    }

    /// Returns whether this key has made the id of a decision with this encoded label.
    pub fn has_made(&self, id: &[u8], label: &[u8]) -> bool {
        id.first_chunk().is_some_and(|nonce| self.derive_id(*nonce, label).ct_eq(id).into())
    }

    /// Encrypts or decrypts a label.
    fn apply_stream(&self, id: &[u8], label: &[u8]) -> Vec<u8> {
        let stream = (0..=u8::MAX).flat_map(|block| self.0.compute_mac(&[b"stream", id, &[block]]));
        label.iter().zip(stream).map(|(byte, pad)| byte ^ pad).collect()
    }

    /// Returns the `log_id` as an answer has it. A decision about events has no label.
    pub fn format_id(&self, id: &[u8], label: &[u8]) -> String {
        URL_SAFE_NO_PAD.encode([id, &self.apply_stream(id, label)].concat())
    }

    /// Returns the id and the label of a list. `None` if no node of this cluster has made the text.
    pub fn open_id(&self, text: &str) -> Option<([u8; 16], ListLabel)> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (id, sealed) = bytes.split_first_chunk::<16>()?;
        let label = self.apply_stream(id, sealed);
        if !self.has_made(id, &label) {
            return None;
        }
        Some((*id, ListLabel::decode(label.as_slice()).ok()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_id_hides_its_label_and_no_letter_of_it_can_be_changed() {
        let [key, other] =
            [1, 2].map(|seed| LogIdKey::new(&SecretKey::from_slice(&[seed; 32]).unwrap()));
        let label = ListLabel {
            day: 20_815,
            row: "for_you".into(),
            place: "EU-DE".into(),
            ..Default::default()
        };
        let id = key.derive_id([7; 8], &label.encode_to_vec());
        let text = key.format_id(&id, &label.encode_to_vec());
        assert_eq!((key.open_id(&text), other.open_id(&text)), (Some((id, label)), None));
        assert!(!URL_SAFE_NO_PAD.decode(&text).unwrap().windows(5).any(|part| part == b"EU-DE"));
        for at in 0..text.len() {
            let letter = if &text[at..=at] == "A" { "B" } else { "A" };
            assert_eq!(key.open_id(&[&text[..at], letter, &text[at + 1..]].concat()), None, "{at}");
            assert_eq!(key.open_id(&text[..at]), None, "{at}");
        }
    }
}
