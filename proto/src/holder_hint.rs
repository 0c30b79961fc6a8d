//! The nodes that hold a caller's users group, as gRPC metadata of a node's answer to a router.

use bailiwick_core::ids::NodeName;
use bailiwick_core::limits::LABEL_BYTES_MAX;
use bailiwick_core::placement::DOMAIN_VOTERS_MAX;
use tonic::metadata::MetadataMap;

const HOLDERS: &str = "bailiwick-holders";
const HINT_BYTES_MAX: usize = DOMAIN_VOTERS_MAX * (LABEL_BYTES_MAX + 1);

/// The names of a group's holders, the preferred one first. It names neither the group nor a row.
#[derive(Clone)]
pub struct HolderHint(Box<str>);

impl HolderHint {
    /// Takes as many of the names as a group has voters.
    pub fn from_names(names: &[NodeName]) -> Self {
        let names = names.iter().take(DOMAIN_VOTERS_MAX).map(NodeName::as_str);
        Self(names.collect::<Vec<_>>().join(",").into())
    }

    /// Reads the hint of an answer. A hint that is too long or no text counts as none.
    pub fn from_metadata(metadata: &MetadataMap) -> Option<Self> {
        let text = metadata.get(HOLDERS)?.to_str().ok()?;
        (text.len() <= HINT_BYTES_MAX).then(|| Self(text.into()))
    }

    /// Adds the hint to an answer.
    pub fn write_metadata(&self, metadata: &mut MetadataMap) {
        if let Ok(value) = self.0.parse() {
            metadata.insert(HOLDERS, value);
        }
    }

    /// Returns the names in their order.
    pub fn list_names(&self) -> impl Iterator<Item = &str> {
        self.0.split_terminator(',')
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_names_fit_into_a_hint_and_a_longer_text_is_ignored() {
        let texts = ["c", "a", "b", "d"].map(|letter| letter.repeat(LABEL_BYTES_MAX));
        let names = texts.clone().map(|text| NodeName::new(text).unwrap());
        let mut metadata = MetadataMap::new();
        HolderHint::from_names(&names).write_metadata(&mut metadata);
        let hint = HolderHint::from_metadata(&metadata).unwrap();
        assert_eq!(hint.list_names().collect::<Vec<_>>(), texts[..DOMAIN_VOTERS_MAX]);
        metadata.insert(HOLDERS, texts.join(",").parse().unwrap());
        assert!(HolderHint::from_metadata(&metadata).is_none());
    }
}
