//! The table of all sources of candidates: the name of each, its weight, and the key of its reason.
//!
//! The language files have their texts, as `parameter.NAME` and `reason.KEY`.

use bailiwick_core::ranking::{BlendPart, Occasion};

/// The weight of the whole blend in a slate without seeds. Declared interests and the category in view outweigh it.
pub(super) const NO_SEEDS_SHARE: f32 = 0.2;

/// The weight of an order that only decides where nothing else does.
pub(super) const FILLER_WEIGHT: f32 = 1e-6;

/// The rule by which a source gets its weight.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum SourceWeight {
    Fixed(f32),
    /// The domain learns it.
    Learned(BlendPart),
    /// It leads `similar`, unless the shop's own vectors do.
    Kinship,
    /// It is just enough to order the items that no other source scores.
    Editors,
    /// The request sets it. It is at least that of the catalog.
    Caller,
    /// It is the sum of the row's boosts.
    Boosts,
    /// It follows how often the domain's users return to an item. In the row `again` it is fixed.
    Returns,
}

/// A source that is not seeded.
pub(super) struct SourceKind {
    pub(super) name: &'static str,
    pub(super) weight: SourceWeight,
    /// The key of the reason of an item that it has brought.
    pub(super) reason: &'static str,
}

macro_rules! source_kinds {
    ($($(#[$doc:meta])* $id:ident $name:literal $weight:expr, $reason:literal;)+) => {
        $($(#[$doc])* pub(super) const $id: &str = $name;)+

        /// All sources that are not seeded.
        pub(super) const SOURCE_KINDS: &[SourceKind] = {
            use SourceWeight::*;
            &[$(SourceKind { name: $name, weight: $weight, reason: $reason }),+]
        };
    };
}

source_kinds! {
    SAME_KIND "same_kind" Kinship, "similar_to_in_view";
    COMPLETES "completes" Learned(BlendPart::Kinds), "completes";
    REPEATS "repeats" Learned(BlendPart::Repeats), "bought_before";
    SALES "sales" Learned(BlendPart::Sales), "popular";
    POPULAR "popular" Learned(BlendPart::Popular), "popular";
    /// The items that no editor chose.
    CATALOG "catalog" Fixed(FILLER_WEIGHT), "catalog";
    CANDIDATES "candidates" Caller, "catalog";
    RISING "rising" Learned(BlendPart::Rising), "rising";
    NEW "new" Learned(BlendPart::New), "new";
    EDITORIAL "editorial" Editors, "editors";
    INTERESTS "interests" Fixed(0.35), "interests";
    CATEGORY "category" Fixed(0.3), "category";
    /// Half of its weight exceeds all contextual sources together. So only the packs' minimums displace its items.
    FOLLOWED "followed" Fixed(4.0), "followed";
    LATEST "latest" Fixed(NO_SEEDS_SHARE), "new";
    /// An item with one of three words still beats the best match for a profile.
    QUERY "query" Fixed(6.0), "query";
    BOOST "boost" Boosts, "boosted";
    SEEN_BEFORE "seen_before" Returns, "seen_before";
    BOUGHT_OFTEN "bought_often" Fixed(NO_SEEDS_SHARE), "bought_often";
    BOUGHT_BEFORE "bought_before" Fixed(NO_SEEDS_SHARE), "bought_before";
    LEFT_IN_CART "left_in_cart" Fixed(NO_SEEDS_SHARE), "left_in_cart";
    UNFINISHED "unfinished" Fixed(NO_SEEDS_SHARE), "unfinished";
    NEXT_EPISODE "next_episode" Fixed(NO_SEEDS_SHARE), "next_episode";
}

impl SourceKind {
    pub(super) fn from_name(name: &str) -> Option<&'static Self> {
        SOURCE_KINDS.iter().find(|kind| kind.name == name)
    }
}

/// A source that scores items by their relevance to seeds. Its part of the blend gives its weight, and its seed
/// gives its reason.
pub(super) struct SeededKind {
    pub(super) occasion: Occasion,
    pub(super) part: BlendPart,
    pub(super) name: &'static str,
}

macro_rules! seeded_kinds {
    ($($occasion:ident $part:ident $name:literal,)+) => {
        /// All seeded sources.
        pub(super) const SEEDED_KINDS: &[SeededKind] = &[$(SeededKind {
            occasion: Occasion::$occasion,
            part: BlendPart::$part,
            name: $name,
        }),+];
    };
}

seeded_kinds! {
    Profile Model "profile",
    Profile Vectors "profile_vectors",
    Profile Together "taken_together",
    Profile Texts "similar_texts",
    Profile RecentTexts "profile_texts",
    Profile Next "profile_next",
    Profile Adjacent "profile_adjacent",
    Profile Orders "profile_orders",
    Session Model "session",
    Session Vectors "session_vectors",
    Session RecentTexts "session_texts",
    Session Next "session_next",
    Session Adjacent "session_adjacent",
    Session Orders "session_orders",
    InView Model "in_view",
    InView Vectors "in_view_vectors",
    InView RecentTexts "in_view_texts",
    InView Next "in_view_next",
    InView Adjacent "in_view_adjacent",
    InView Orders "in_view_orders",
    InView Baskets "in_view_baskets",
}

impl SeededKind {
    pub(super) fn from_name(name: &str) -> Option<&'static Self> {
        SEEDED_KINDS.iter().find(|kind| kind.name == name)
    }
}
