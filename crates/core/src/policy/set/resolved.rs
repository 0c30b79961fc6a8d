//! A pack together with its ancestors.

use std::fmt;
use std::sync::Arc;

use jiff::civil::Date;

use crate::ids::{DomainId, Jurisdiction};
use crate::policy::{DomainSet, EffectivePolicy, PackFile, PackHash, STRICT_ID};

/// A reference to a pack that took part in a decision.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PackRef {
    /// The pack's id, or `STRICT`.
    pub pack: Arc<str>,
    /// The pack's version, or 0 for STRICT.
    pub version: u32,
    /// The hash of the pack's canonical content.
    pub hash: PackHash,
}

impl PackRef {
    pub(crate) fn from_file(file: &PackFile) -> Self {
        Self { pack: file.pack().as_str().into(), version: file.version(), hash: file.hash }
    }

    /// Returns the reference to STRICT, the built-in strictest policy.
    pub fn strict() -> Self {
        Self { pack: STRICT_ID.into(), version: 0, hash: PackHash::from_canonical_text(STRICT_ID) }
    }
}

impl fmt::Display for PackRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} version {} {}", self.pack, self.version, self.hash)
    }
}

/// The reason why a place counts as STRICT.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum StrictReason {
    /// Neither the code nor a prefix of it has a pack on the day.
    #[error("no pack on this day")]
    Unknown,
    /// No version of an ancestor counts on the day.
    #[error("a parent is not in force yet")]
    NotInForce,
    /// The pack or an ancestor is more than 90 days past its review.
    #[error("the review is overdue")]
    Expired,
    /// No version of the pack is valid.
    #[error("no version is sound")]
    Unreadable,
    /// The roll-out moves users to another domain. Until it is done, nothing is read or stored.
    #[error("the domain is changing")]
    Moving,
}

/// The pack that a home or a location resolves to, or STRICT.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PackResolution {
    /// The place has a usable pack.
    Pack(Arc<ResolvedPack>),
    /// The place counts as STRICT.
    Strict(StrictReason),
}

impl PackResolution {
    /// Returns whether the place counts as STRICT.
    pub fn is_strict(&self) -> bool {
        matches!(self, Self::Strict(_))
    }

    /// Returns the pack, or `None` for STRICT.
    pub fn as_pack(&self) -> Option<&Arc<ResolvedPack>> {
        match self {
            Self::Pack(pack) => Some(pack),
            Self::Strict(_) => None,
        }
    }

    /// Returns the files of the pack and its ancestors. STRICT has none.
    pub fn files(&self) -> &[Arc<PackFile>] {
        self.as_pack().map_or(&[], |pack| &pack.chain)
    }

    pub(super) fn from_chain(chain: Vec<Arc<PackFile>>) -> Self {
        match chain.first() {
            Some(file) => Self::Pack(Arc::new(ResolvedPack { pack: file.pack().clone(), chain })),
            None => Self::Strict(StrictReason::Unknown),
        }
    }

    /// Returns the domain that the place's packs name.
    pub fn domain(&self) -> Option<&DomainId> {
        self.as_pack()?.domain()
    }

    pub(super) fn to_policy(&self) -> EffectivePolicy {
        self.as_pack()
            .map_or_else(EffectivePolicy::strict, |pack| EffectivePolicy::from_chain(&pack.chain))
    }

    /// Returns the domains where data may be read and stored on a day.
    pub(super) fn reach_on(&self, day: Date) -> DomainSet {
        let limiting = self
            .files()
            .iter()
            .filter(|file| file.parent().is_none() || !file.transfers().is_empty());
        let reaches = limiting.map(|file| {
            let valid = file
                .transfers()
                .iter()
                .filter(|transfer| transfer.until.is_none_or(|last| day <= last));
            valid.fold(DomainSet::none(), |reach, transfer| reach.union(&transfer.to))
        });
        let abroad =
            reaches.reduce(|one, other| one.intersection(&other)).unwrap_or(DomainSet::none());
        abroad.union(&self.domain().into_iter().cloned().collect())
    }
}

/// A pack with its ancestors.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResolvedPack {
    pack: Jurisdiction,
    chain: Vec<Arc<PackFile>>,
}

impl ResolvedPack {
    /// Returns the pack's id.
    pub fn pack(&self) -> &Jurisdiction {
        &self.pack
    }

    /// Returns the domain that stores linked data of the pack's residents.
    pub fn domain(&self) -> Option<&DomainId> {
        self.chain.iter().find_map(|file| file.domain())
    }

    /// Returns whether `other` is this pack or one of its ancestors.
    pub(super) fn descends_from(&self, other: &Self) -> bool {
        self.chain.iter().any(|file| *file.pack() == other.pack)
    }
}
