//! The sentences of reasons. Each has a key, by which an app translates it.

use bailiwick_core::ranking::{BlendPart, ExplorationOptions, Occasion, PinnedRow};
use bailiwick_proto::validate::EventKind;

use super::fit::FitKind;
use super::sources::{
    AgainSource, BoostSource, CategorySource, EditorialSource, FollowedSource, InterestSource,
    KindSource, LatestSource, PopularSource, QuerySource, TrendSource,
};

/// A reason's key and its English text. The title of an item follows the text, if the reason names one.
pub(super) type Sentence = (&'static str, &'static str);

pub(super) const SIMILAR_TO: Sentence = ("similar_to", "similar to");
const SEEN_BEFORE: &str = AgainSource::NAMES[0];
const BOUGHT_OFTEN: &str = AgainSource::NAMES[1];
const LEFT_IN_CART: &str = AgainSource::NAMES[2];

/// Returns the sentence of a fit that names its seed. `kind` is the event by which the user took the seed.
pub(super) fn sentence_with_title(fit: &FitKind, kind: Option<EventKind>) -> Sentence {
    match (fit.part, fit.occasion) {
        (BlendPart::Together | BlendPart::Next | BlendPart::Adjacent, _) => {
            ("taken_with", "people here took it along with")
        }
        (BlendPart::Orders, _) => ("bought_with", "people here bought it together with"),
        (BlendPart::Texts | BlendPart::RecentTexts, _) => {
            ("shares_with", "has something in common with")
        }
        (_, Occasion::InView) => SIMILAR_TO,
        _ => match kind.filter(|_| fit.occasion == Occasion::Profile) {
            Some(EventKind::Like) => ("you_liked", "because you liked"),
            Some(EventKind::Rate) => ("you_rated", "because you rated"),
            Some(EventKind::Follow) => ("you_follow", "because you follow"),
            Some(EventKind::Purchase) => ("you_bought", "because you bought"),
            Some(EventKind::Cart) => ("your_cart", "because you added"),
            Some(EventKind::Play) => ("you_played", "because you played"),
            Some(EventKind::View) => ("you_viewed", "because you viewed"),
            _ => ("session_item", "because this session has"),
        },
    }
}

/// Returns the sentence of a source that names no item.
pub(super) fn sentence_without_title(source: &str) -> Sentence {
    match FitKind::from_name(source).map(|fit| (fit.occasion, fit.part)) {
        Some((Occasion::Profile, _)) => ("your_history", "because of your history"),
        Some((Occasion::Session, _)) => ("this_session", "because of this session"),
        Some((_, BlendPart::Next | BlendPart::Adjacent)) => {
            ("taken_with_in_view", "people here took it along with the item in view")
        }
        Some((_, BlendPart::Orders)) => {
            ("bought_with_in_view", "people here bought it together with the item in view")
        }
        Some(_) => ("similar_to_in_view", "similar to the item in view"),
        None => match source {
            FollowedSource::NAME => ("followed", "from a source that you follow"),
            CategorySource::NAME => ("category", "in the category in view"),
            InterestSource::NAME => ("interests", "matches the interests you declared"),
            PopularSource::NAME => ("popular", "popular with many people here"),
            TrendSource::RISING => ("rising", "many people here take it now"),
            TrendSource::NEW | LatestSource::NAME => ("new", "new in the catalog"),
            ExplorationOptions::NAME => ("explored", "new, shown to find out whom it suits"),
            EditorialSource::NAME => ("editors", "chosen by the editors"),
            PinnedRow::NAME => ("pinned", "placed here by the operator"),
            BoostSource::NAME => ("boosted", "promoted by the operator"),
            QuerySource::NAME => ("query", "matches your search"),
            KindSource::SAME => ("similar_to_in_view", "similar to the item in view"),
            KindSource::COMPLETING => ("completes", "often bought with items of this kind"),
            SEEN_BEFORE => (SEEN_BEFORE, "you looked at it before"),
            BOUGHT_OFTEN => (BOUGHT_OFTEN, "you bought it more than once"),
            LEFT_IN_CART => (LEFT_IN_CART, "you left it in your cart"),
            _ => ("catalog", "from the catalog"),
        },
    }
}
