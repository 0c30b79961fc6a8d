//! The sentences of reasons. Each has a key, by which an app translates it.

use bailiwick_core::ranking::{BlendPart, ExplorationOptions, Occasion, PinnedRow};
use bailiwick_proto::validate::EventKind;

use super::source_table::{FitKind, Sentence, SourceKind};

pub(super) const SIMILAR_TO: Sentence = ("similar_to", "similar to");
const SESSION_ITEM: Sentence = ("session_item", "because this session has");

/// Returns the sentence of a fit that names its seed. `kind` is the event by which the user took the seed.
pub(super) fn sentence_with_title(fit: &FitKind, kind: Option<EventKind>) -> Sentence {
    match (fit.part, fit.occasion) {
        (BlendPart::Together | BlendPart::Next | BlendPart::Adjacent, _) => {
            ("taken_with", "people here took it along with")
        }
        (BlendPart::Orders | BlendPart::Baskets, _) => {
            ("bought_with", "people here bought it together with")
        }
        (BlendPart::Texts | BlendPart::RecentTexts, _) => {
            ("shares_with", "has something in common with")
        }
        (_, Occasion::InView) => SIMILAR_TO,
        (_, Occasion::Profile) => match kind {
            Some(EventKind::Like) => ("you_liked", "because you liked"),
            Some(EventKind::Rate) => ("you_rated", "because you rated"),
            Some(EventKind::Follow) => ("you_follow", "because you follow"),
            Some(EventKind::Purchase) => ("you_bought", "because you bought"),
            Some(EventKind::Cart) => ("your_cart", "because you added"),
            Some(EventKind::Play) => ("you_played", "because you played"),
            Some(EventKind::View) => ("you_viewed", "because you viewed"),
            _ => SESSION_ITEM,
        },
        _ => SESSION_ITEM,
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
        Some((_, BlendPart::Orders | BlendPart::Baskets)) => {
            ("bought_with_in_view", "people here bought it together with the item in view")
        }
        Some(_) => ("similar_to_in_view", "similar to the item in view"),
        None => match source {
            ExplorationOptions::NAME => ("explored", "new, shown to find out whom it suits"),
            PinnedRow::NAME => ("pinned", "placed here by the operator"),
            _ => SourceKind::from_name(source)
                .map_or(("catalog", "from the catalog"), |it| it.reason),
        },
    }
}
