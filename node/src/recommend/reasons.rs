//! The sentences of reasons. Each has a key, by which an app translates it.

use bailiwick_core::ranking::{BlendPart, ExplorationOptions, Occasion};

use super::fit::FitKind;
use super::following::FollowedSource;
use super::sources::{CategorySource, EditorialSource, InterestSource, PopularSource};
use super::trending::TrendSource;
use crate::users::EventKind;

/// A reason's key and its English text. The title of an item follows the text, if the reason names one.
pub(super) type Sentence = (&'static str, &'static str);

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
        (_, Occasion::InView) => ("similar_to", "similar to"),
        _ => match kind.filter(|_| fit.occasion == Occasion::Profile) {
            Some(EventKind::Like) => ("you_liked", "because you liked"),
            Some(EventKind::Rate) => ("you_rated", "because you rated"),
            Some(EventKind::Follow) => ("you_follow", "because you follow"),
            Some(EventKind::Purchase) => ("you_bought", "because you bought"),
            Some(EventKind::Cart) => ("your_cart", "because your cart held"),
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
            TrendSource::NEW => ("new", "new in the catalog"),
            ExplorationOptions::NAME => ("explored", "new, shown to find out whom it suits"),
            EditorialSource::NAME => ("editors", "chosen by the editors"),
            _ => ("catalog", "from the catalog"),
        },
    }
}
