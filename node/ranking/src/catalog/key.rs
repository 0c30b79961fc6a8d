//! The schema of the catalog: all kinds of rows, and their keys.

use bailiwick_base::injected_bug;

/// The key of a row. Its first byte is the kind, and the rest is the row's name. With an empty name, it is the prefix of
/// all rows of its kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CatalogKey<'a> {
    /// `i` + item -> `StoredItem`
    Item(&'a str),
    /// `j` + a digit + item -> a part of the item's SKUs, if they don't fit into its row. See [`super::item_rows`].
    SkuPart(&'a str),
    /// `k` + SKU -> `SkuOwnerRecord`: the item that the SKU belongs to.
    SkuOwner(&'a str),
    /// `f` + former id -> `SkuOwnerRecord`: the item that names the id in its `former_ids`.
    Successor(&'a str),
    /// `x` + id -> `StoredItem` with only `sensitive`: an id or a SKU of a sensitive item that was deleted.
    SensitiveId(&'a str),
    /// `r` + name -> `NamedRowRecord`: a row of recommendations that the operator has defined.
    NamedRow(&'a str),
    /// `d` + domain -> the public key of the domain's proofs. For a log before version 13, see [`super::domain_keys`].
    DomainKey(&'a str),
    /// `s` -> `SpaceRecord`: the vector space.
    Space,
    /// `g` -> `GenerationManifest`: the latest generation of the index.
    Generation,
    /// `p` -> `PrivateAttributesRecord`
    PrivateAttributes,
}

impl<'a> CatalogKey<'a> {
    pub(super) fn to_bytes(self) -> Vec<u8> {
        let (kind, name) = match self {
            Self::Item(item) => (b"i", item),
            Self::SkuPart(name) => (b"j", name),
            Self::SkuOwner(sku) => (b"k", sku),
            Self::Successor(former) => (b"f", former),
            Self::SensitiveId(id) => (b"x", id),
            Self::NamedRow(name) => (b"r", name),
            Self::DomainKey(domain) if injected_bug!(SharePrefix) => (b"k", domain),
            Self::DomainKey(domain) => (b"d", domain),
            Self::Space => (b"s", ""),
            Self::Generation => (b"g", ""),
            Self::PrivateAttributes => (b"p", ""),
        };
        [kind, name.as_bytes()].concat()
    }

    pub(super) fn from_bytes(key: &'a [u8]) -> Option<Self> {
        let (kind, name) = key.split_first()?;
        match (kind, std::str::from_utf8(name).ok()?) {
            (b'i', item) => Some(Self::Item(item)),
            (b'j', name) => Some(Self::SkuPart(name)),
            (b'k', domain) if injected_bug!(SharePrefix) => Some(Self::DomainKey(domain)),
            (b'k', sku) => Some(Self::SkuOwner(sku)),
            (b'f', former) => Some(Self::Successor(former)),
            (b'x', id) => Some(Self::SensitiveId(id)),
            (b'r', name) => Some(Self::NamedRow(name)),
            (b'd', domain) => Some(Self::DomainKey(domain)),
            (b's', "") => Some(Self::Space),
            (b'g', "") => Some(Self::Generation),
            (b'p', "") => Some(Self::PrivateAttributes),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::*;

    /// Returns the key of the next kind. The compiler asks for an arm when a kind is added.
    fn next_kind<'a>(key: CatalogKey<'a>, name: &'a str) -> Option<CatalogKey<'a>> {
        match key {
            CatalogKey::Item(_) => Some(CatalogKey::SkuPart(name)),
            CatalogKey::SkuPart(_) => Some(CatalogKey::SkuOwner(name)),
            CatalogKey::SkuOwner(_) => Some(CatalogKey::Successor(name)),
            CatalogKey::Successor(_) => Some(CatalogKey::SensitiveId(name)),
            CatalogKey::SensitiveId(_) => Some(CatalogKey::NamedRow(name)),
            CatalogKey::NamedRow(_) => Some(CatalogKey::DomainKey(name)),
            CatalogKey::DomainKey(_) => Some(CatalogKey::Space),
            CatalogKey::Space => Some(CatalogKey::Generation),
            CatalogKey::Generation => Some(CatalogKey::PrivateAttributes),
            CatalogKey::PrivateAttributes => None,
        }
    }

    fn list_keys(name: &str) -> impl Iterator<Item = CatalogKey<'_>> {
        std::iter::successors(Some(CatalogKey::Item(name)), move |key| next_kind(*key, name))
    }

    proptest! {
        #[test]
        fn no_key_is_of_two_kinds_whatever_its_name(name in "[a-z]{0,3}|.{0,12}") {
            for key in list_keys(&name) {
                let bytes = key.to_bytes();
                prop_assert_eq!(CatalogKey::from_bytes(&bytes), Some(key));
                let scans = list_keys("").filter(|kind| bytes.starts_with(&kind.to_bytes()));
                prop_assert_eq!(scans.count(), 1, "{:?}", key);
            }
        }
    }
}
