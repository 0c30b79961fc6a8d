//! Limits: the numbers of a pack that hold for everybody.

use std::collections::BTreeMap;

use super::closed_enum::words;
use super::{ClosedEnum as _, LegalSource, PrivacyEpsilon, Strictness};

/// The most days that a pack may name.
pub(crate) const DAYS_MAX: u32 = 36_500;

words! {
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
    #[must_use]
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
    #[must_use]
    pub fn bounds(self) -> (u32, u32) {
        match self {
            Self::AccessDays | Self::ErasureDays => (1, DAYS_MAX),
            Self::ProfileDays | Self::EventsDays | Self::LogDays => (0, DAYS_MAX),
            Self::KMin | Self::ItemSupportMin | Self::PairSupportMin => (1, 1_000_000),
        }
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
    /// Returns the number that holds. The built-in one takes part.
    #[must_use]
    pub fn get(&self, kind: LimitKind) -> u32 {
        self.numbers
            .get(&kind)
            .map_or(kind.built_in(), |named| kind.pick_stricter(*named, kind.built_in()))
    }

    /// Returns the two supports that hold.
    #[must_use]
    pub fn support_floor(&self) -> SupportFloor {
        SupportFloor {
            item_min: self.get(LimitKind::ItemSupportMin),
            pair_min: self.get(LimitKind::PairSupportMin),
        }
    }

    /// Returns whether a pack names this number itself.
    #[must_use]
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

impl Strictness for LimitValues {
    fn meet(&self, other: &Self) -> Self {
        let winner = |kind: &LimitKind| {
            let named =
                [self, other].into_iter().filter_map(|limits| limits.numbers.get(kind).copied());
            Some((*kind, named.reduce(|one, other| kind.pick_stricter(one, other))?))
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
