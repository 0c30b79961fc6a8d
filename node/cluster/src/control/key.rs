//! The schema of the control group: all kinds of rows, and their keys.

/// The key of a row. Its first byte is the kind. Each value is a `ControlRecord`, except that of [`Self::DomainKey`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ControlKey<'a> {
    /// `p` + pack + 0 + version
    Pack(&'a str, u32),
    /// `n` + node name
    Node(&'a str),
    /// `d` + domain
    Domain(&'a str),
    /// `s` + position: an entry of the ledger. After the first one, the three kinds above no longer change.
    Entry(u64),
    /// `v`
    ClusterVersion,
    /// `l`: the latest training run
    Learning,
    /// `m`: the models that training produced
    Models,
    /// `e`: the privacy budget that training has spent
    Privacy,
    /// `t` + domain: its run, models and privacy budget. From log version 5 on, the three kinds above no longer change.
    DomainLearning(&'a str),
    /// `k` + domain: the public key of the domain's proofs
    DomainKey(&'a str),
}

impl<'a> ControlKey<'a> {
    pub(crate) fn to_bytes(self) -> Vec<u8> {
        match self {
            Self::Pack(pack, version) => {
                [b"p", pack.as_bytes(), b"\0", &version.to_be_bytes()].concat()
            }
            Self::Node(name) => [b"n", name.as_bytes()].concat(),
            Self::Domain(domain) => [b"d", domain.as_bytes()].concat(),
            Self::Entry(position) => [b"s".as_slice(), &position.to_be_bytes()].concat(),
            Self::ClusterVersion => b"v".to_vec(),
            Self::Learning => b"l".to_vec(),
            Self::Models => b"m".to_vec(),
            Self::Privacy => b"e".to_vec(),
            Self::DomainLearning(domain) => [b"t", domain.as_bytes()].concat(),
            Self::DomainKey(domain) => [b"k", domain.as_bytes()].concat(),
        }
    }

    pub(crate) fn from_bytes(key: &'a [u8]) -> Option<Self> {
        let to_text = |bytes| std::str::from_utf8(bytes).ok();
        match key.split_first()? {
            (b'p', rest) => {
                let (pack, version) = rest.split_last_chunk()?;
                Some(Self::Pack(to_text(pack.strip_suffix(b"\0")?)?, u32::from_be_bytes(*version)))
            }
            (b'n', name) => to_text(name).map(Self::Node),
            (b'd', domain) => to_text(domain).map(Self::Domain),
            (b's', position) => Some(Self::Entry(u64::from_be_bytes(position.try_into().ok()?))),
            (b'v', []) => Some(Self::ClusterVersion),
            (b'l', []) => Some(Self::Learning),
            (b'm', []) => Some(Self::Models),
            (b'e', []) => Some(Self::Privacy),
            (b't', domain) => to_text(domain).map(Self::DomainLearning),
            (b'k', domain) => to_text(domain).map(Self::DomainKey),
            _ => None,
        }
    }
}

/// Returns the key of the row with a domain's key.
pub(crate) fn domain_key_row(domain: &str) -> Vec<u8> {
    ControlKey::DomainKey(domain).to_bytes()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use bailiwick_testseed::properties::*;

    use super::*;

    /// Returns the key of the next kind. The compiler asks for an arm when a kind is added.
    fn next_kind<'a>(key: ControlKey<'a>, name: &'a str, number: u64) -> Option<ControlKey<'a>> {
        match key {
            ControlKey::Pack(..) => Some(ControlKey::Node(name)),
            ControlKey::Node(_) => Some(ControlKey::Domain(name)),
            ControlKey::Domain(_) => Some(ControlKey::Entry(number)),
            ControlKey::Entry(_) => Some(ControlKey::ClusterVersion),
            ControlKey::ClusterVersion => Some(ControlKey::Learning),
            ControlKey::Learning => Some(ControlKey::Models),
            ControlKey::Models => Some(ControlKey::Privacy),
            ControlKey::Privacy => Some(ControlKey::DomainLearning(name)),
            ControlKey::DomainLearning(_) => Some(ControlKey::DomainKey(name)),
            ControlKey::DomainKey(_) => None,
        }
    }

    proptest! {
        #[test]
        fn no_key_is_of_two_kinds_whatever_its_name(name in "[a-z\\x00]{0,3}|.{0,12}", version: u32, number: u64) {
            let first = ControlKey::Pack(&name, version);
            let mut letters = BTreeSet::new();
            for key in std::iter::successors(Some(first), |key| next_kind(*key, &name, number)) {
                let bytes = key.to_bytes();
                prop_assert_eq!(ControlKey::from_bytes(&bytes), Some(key));
                prop_assert!(letters.insert(bytes[0]), "{:?}", key);
            }
        }
    }
}
