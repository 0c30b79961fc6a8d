//! Limits: the numbers of a pack that hold for everybody.

use std::collections::BTreeMap;

use super::closed_enum::closed_enum;
use super::{ClosedEnum as _, LegalSource, PrivacyEpsilon, Strictness};

/// The most days that a pack may name.
pub(crate) const DAYS_MAX: u32 = 36_500;

closed_enum! {
    /// A limit that is a whole number.
    pub LimitKind, "limit" {
        /// The days to answer a request for access.
        AccessDays = "access_days",
        /// The days to answer a request for erasure.
        ErasureDays = "erasure_days",
        /// The most days that an unused profile is kept.
        ProfileDays = "profile_days",
        /// The most days that events are kept.
        EventsDays = "events_days",
        /// The days that the decision log is kept.
        LogDays = "log_days",
        /// The fewest users behind a count.
        KMin = "k_min",
        /// The fewest users of an item that a model or a list learns from.
        ItemSupportMin = "item_support_min",
        /// The fewest users of two items that a list or a reason joins.
        PairSupportMin = "pair_support_min",
    }
}

impl LimitKind {
    /// Returns the number that holds unless a pack names a stricter one.
    pub fn built_in(self) -> u32 {
        match self {
            Self::AccessDays | Self::ErasureDays => 30,
            Self::ProfileDays => 400,
            Self::EventsDays | Self::LogDays => 180,
            Self::KMin => 20,
            Self::ItemSupportMin => 5,
            Self::PairSupportMin => 3,
        }
    }

    /// Returns the smallest and the largest number that a pack may name.
    pub fn bounds(self) -> (u32, u32) {
        match self {
            Self::AccessDays | Self::ErasureDays => (1, DAYS_MAX),
            Self::ProfileDays | Self::EventsDays | Self::LogDays => (0, DAYS_MAX),
            Self::KMin | Self::ItemSupportMin | Self::PairSupportMin => (1, 1_000_000),
        }
    }

    /// Returns whether a root pack may name a laxer number than the built-in one.
    fn is_set_by_root(self) -> bool {
        matches!(self, Self::ProfileDays | Self::EventsDays)
    }

    pub(crate) fn pick_stricter(self, one: u32, other: u32) -> u32 {
        match self {
            Self::LogDays | Self::KMin | Self::ItemSupportMin | Self::PairSupportMin => {
                one.max(other)
            }
            _ => one.min(other),
        }
    }
}

/// The numbers that one or more packs name.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LimitValues {
    pub(crate) numbers: BTreeMap<LimitKind, u32>,
    /// The largest privacy budget of learned models.
    pub dp_epsilon_max: Option<PrivacyEpsilon>,
}

impl LimitValues {
    /// Returns the limits of a pack with its ancestors, given as those of the `root` and `all` entries.
    pub(crate) fn from_chain<'a>(
        root: &[PackLimits],
        all: impl Iterator<Item = &'a PackLimits>,
    ) -> Self {
        let mut met = Self::default();
        for entry in all {
            for (kind, named) in &entry.values.numbers {
                let is_replaced =
                    kind.is_set_by_root() && root.iter().any(|it| it.values.has_named(*kind));
                let number = met.numbers.entry(*kind).or_insert(if is_replaced {
                    *named
                } else {
                    kind.built_in()
                });
                *number = kind.pick_stricter(*number, *named);
            }
            met.dp_epsilon_max =
                met.dp_epsilon_max.into_iter().chain(entry.values.dp_epsilon_max).min();
        }
        met
    }

    /// Returns the named number, or else the built-in one.
    pub fn get(&self, kind: LimitKind) -> u32 {
        self.numbers.get(&kind).copied().unwrap_or(kind.built_in())
    }

    /// Returns the two supports that hold.
    pub fn support_floor(&self) -> SupportFloor {
        SupportFloor {
            item_min: self.get(LimitKind::ItemSupportMin),
            pair_min: self.get(LimitKind::PairSupportMin),
        }
    }

    /// Returns `k_min` with the two supports.
    pub fn privacy_thresholds(&self) -> PrivacyThresholds {
        PrivacyThresholds { k_min: self.get(LimitKind::KMin), support: self.support_floor() }
    }

    /// Returns whether a pack names this number itself.
    pub fn has_named(&self, kind: LimitKind) -> bool {
        self.numbers.contains_key(&kind)
    }
}

/// The fewest users behind anything that is learned without noise.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SupportFloor {
    /// The fewest users who took an item.
    pub item_min: u32,
    /// The fewest users who took both items of a pair.
    pub pair_min: u32,
}

impl Default for SupportFloor {
    fn default() -> Self {
        LimitValues::default().support_floor()
    }
}

/// The fewest people behind the counts that a ranking reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PrivacyThresholds {
    /// The number from which all events and all items count.
    pub k_min: u32,
    /// The supports that the packs name.
    pub support: SupportFloor,
}

impl PrivacyThresholds {
    /// Returns the floor of ordinary items. It lies below `k_min` only if no pack raises that.
    pub fn for_ordinary_items(self) -> SupportFloor {
        if self.k_min > LimitKind::KMin.built_in() {
            self.for_sensitive_items()
        } else {
            self.support
        }
    }

    /// Returns the floor of a sensitive item, and of each pair with one.
    pub fn for_sensitive_items(self) -> SupportFloor {
        self.support.meet(&SupportFloor { item_min: self.k_min, pair_min: self.k_min })
    }
}

impl Default for PrivacyThresholds {
    fn default() -> Self {
        LimitValues::default().privacy_thresholds()
    }
}

impl Strictness for SupportFloor {
    fn meet(&self, other: &Self) -> Self {
        Self {
            item_min: self.item_min.max(other.item_min),
            pair_min: self.pair_min.max(other.pair_min),
        }
    }
}

impl Strictness for PrivacyThresholds {
    fn meet(&self, other: &Self) -> Self {
        Self { k_min: self.k_min.max(other.k_min), support: self.support.meet(&other.support) }
    }
}

impl Strictness for LimitValues {
    fn meet(&self, other: &Self) -> Self {
        let winner = |kind: &LimitKind| {
            let is_named = self.has_named(*kind) || other.has_named(*kind);
            is_named.then(|| (*kind, kind.pick_stricter(self.get(*kind), other.get(*kind))))
        };
        Self {
            numbers: LimitKind::ALL.iter().filter_map(winner).collect(),
            dp_epsilon_max: self.dp_epsilon_max.into_iter().chain(other.dp_epsilon_max).min(),
        }
    }
}

/// One entry of `[[limits]]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PackLimits {
    /// The numbers.
    pub values: LimitValues,
    /// The law behind them.
    pub source: LegalSource,
}
