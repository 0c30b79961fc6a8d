//! The table of all sources of candidates: the name of each, its weight, and its texts for users.

use bailiwick_core::ranking::{BlendPart, Occasion};

/// A reason's key and its English text. The title of an item follows the text, if the reason names one.
pub(super) type Sentence = (&'static str, &'static str);

/// The weight of the whole blend in a slate without seeds. Declared interests and the category in view outweigh it.
pub(super) const NO_SEEDS_SHARE: f32 = 0.2;

/// The rule by which a source gets its weight.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum SourceWeight {
    Fixed(f32),
    /// The domain learns it.
    Learned(BlendPart),
    /// It is 1 in the rows that ask the source, and shrinks with the item's fits.
    Kinship,
    /// It is just enough to order the items that no other source scores.
    Editors,
    /// It is the sum of the row's boosts.
    Boosts,
}

/// A source that fits no seeds.
pub(super) struct SourceKind {
    pub(super) name: &'static str,
    pub(super) weight: SourceWeight,
    /// Its text in `main_parameters`.
    pub(super) description: &'static str,
    /// The reason of an item that it has brought.
    pub(super) reason: Sentence,
}

macro_rules! source_kinds {
    ($($(#[$doc:meta])* $id:ident $name:literal $weight:expr, $description:literal, $reason:expr;)+) => {
        $($(#[$doc])* pub(super) const $id: &str = $name;)+

        /// All sources that fit no seeds.
        pub(super) const SOURCE_KINDS: &[SourceKind] = {
            use SourceWeight::*;
            &[$(SourceKind { name: $name, weight: $weight, description: $description, reason: $reason }),+]
        };
    };
}

source_kinds! {
    SAME_KIND "same_kind" Kinship, "the kind of the item in view",
        ("similar_to_in_view", "similar to the item in view");
    COMPLETES "completes" Learned(BlendPart::Kinds), "the kinds that people here buy with it",
        ("completes", "of a kind that goes with this kind");
    REPEATS "repeats" Learned(BlendPart::Repeats), "how often you bought an item",
        ("bought_before", "you bought it before");
    RECENT_REPEATS "recent_repeats" Learned(BlendPart::RecentRepeats), "what you bought lately",
        ("bought_before", "you bought it before");
    SALES "sales" Learned(BlendPart::Sales), "recent sales here",
        ("popular", "popular with many people here");
    POPULAR "popular" Learned(BlendPart::Popular), "popularity here",
        ("popular", "popular with many people here");
    /// The items that no editor chose.
    CATALOG "catalog" Fixed(1e-6), "the rest of the catalog, newest first",
        ("catalog", "from the catalog");
    RISING "rising" Learned(BlendPart::Rising), "what many people here take now",
        ("rising", "many people here take it now");
    NEW "new" Learned(BlendPart::New), "new items",
        ("new", "new in the catalog");
    EDITORIAL "editorial" Editors, "the editors' choice",
        ("editors", "chosen by the editors");
    INTERESTS "interests" Fixed(0.35), "your declared interests",
        ("interests", "matches the interests you declared");
    CATEGORY "category" Fixed(0.3), "the category in view",
        ("category", "in the category in view");
    /// Half of its weight exceeds all contextual sources together. So only the packs' minimums displace its items.
    FOLLOWED "followed" Fixed(4.0), "the sources that you follow",
        ("followed", "from a source that you follow");
    LATEST "latest" Fixed(NO_SEEDS_SHARE), "the date of each item",
        ("new", "new in the catalog");
    /// An item with one of three words still beats the best fit to a profile.
    QUERY "query" Fixed(6.0), "the words of your search",
        ("query", "matches your search");
    BOOST "boost" Boosts, "the operator's boosts",
        ("boosted", "promoted by the operator");
    SEEN_BEFORE "seen_before" Fixed(NO_SEEDS_SHARE), "what you viewed",
        ("seen_before", "you looked at it before");
    BOUGHT_OFTEN "bought_often" Fixed(NO_SEEDS_SHARE), "what you buy repeatedly",
        ("bought_often", "you bought it more than once");
    BOUGHT_BEFORE "bought_before" Fixed(NO_SEEDS_SHARE), "what you bought once",
        ("bought_before", "you bought it before");
    LEFT_IN_CART "left_in_cart" Fixed(NO_SEEDS_SHARE), "what you left in the cart",
        ("left_in_cart", "you left it in your cart");
}

impl SourceKind {
    pub(super) fn from_name(name: &str) -> Option<&'static Self> {
        SOURCE_KINDS.iter().find(|kind| kind.name == name)
    }
}

/// A source that fits items to seeds. Its part of the blend gives its weight, and its seed gives its reason.
pub(super) struct FitKind {
    pub(super) occasion: Occasion,
    pub(super) part: BlendPart,
    pub(super) name: &'static str,
    pub(super) description: &'static str,
}

macro_rules! fit_kinds {
    ($($occasion:ident $part:ident $name:literal $description:literal,)+) => {
        /// All sources that fit items to seeds.
        pub(super) const FIT_KINDS: &[FitKind] = &[$(FitKind {
            occasion: Occasion::$occasion,
            part: BlendPart::$part,
            name: $name,
            description: $description,
        }),+];
    };
}

fit_kinds! {
    Profile Model "profile" "similarity to your history",
    Profile Vectors "profile_vectors" "similarity of content to your history",
    Profile Together "taken_together" "what people here took along",
    Profile Texts "similar_texts" "what items share with your history",
    Profile RecentTexts "profile_texts" "what items share with your last ones",
    Profile Next "profile_next" "what people here took after your last items",
    Profile Adjacent "profile_adjacent" "what people here took right after your last item",
    Profile Orders "profile_orders" "what people here bought with your last items",
    Session Model "session" "similarity to this session",
    Session Vectors "session_vectors" "similarity of content to this session",
    Session RecentTexts "session_texts" "what items share with this session",
    Session Next "session_next" "what people here took after this session's items",
    Session Adjacent "session_adjacent" "what people here took right after this session's last item",
    Session Orders "session_orders" "what people here bought with this session's items",
    InView Model "in_view" "similarity to the item in view",
    InView Vectors "in_view_vectors" "similarity of content to the item in view",
    InView RecentTexts "in_view_texts" "what items share with the item in view",
    InView Next "in_view_next" "what people here took after the item in view",
    InView Adjacent "in_view_adjacent" "what people here took right after the item in view",
    InView Orders "in_view_orders" "what people here bought with the item in view",
    InView Baskets "in_view_baskets" "what completes such an order here",
}

impl FitKind {
    pub(super) fn from_name(name: &str) -> Option<&'static Self> {
        FIT_KINDS.iter().find(|kind| kind.name == name)
    }
}
