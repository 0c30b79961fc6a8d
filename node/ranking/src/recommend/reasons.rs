//! The choice of an item's reason. The language files have the sentence of each key.

use bailiwick_core::ranking::{BlendPart, ExplorationOptions, Occasion, PinnedItem};
use bailiwick_proto::validate::EventKind;

use super::source_table::{SeededKind, SourceKind};

pub(super) const SIMILAR_TO: &str = "similar_to";
const SESSION_ITEM: &str = "session_item";

/// Returns the reason of a fit that names its seed. `kind` is the event by which the user took the seed.
pub(super) fn choose_key_with_title(fit: &SeededKind, kind: Option<EventKind>) -> &'static str {
    match (fit.part, fit.occasion) {
        (BlendPart::Together | BlendPart::Next | BlendPart::Adjacent, _) => "taken_with",
        (BlendPart::Orders | BlendPart::Baskets, _) => "bought_with",
        (BlendPart::Texts | BlendPart::RecentTexts, _) => "shares_with",
        (_, Occasion::InView) => SIMILAR_TO,
        (_, Occasion::Profile) => match kind {
            Some(EventKind::Like) => "you_liked",
            Some(EventKind::Rate) => "you_rated",
            Some(EventKind::Follow) => "you_follow",
            Some(EventKind::Purchase) => "you_bought",
            Some(EventKind::Cart) => "your_cart",
            Some(EventKind::Play) => "you_played",
            Some(EventKind::View) => "you_viewed",
            _ => SESSION_ITEM,
        },
        _ => SESSION_ITEM,
    }
}

/// Returns the reason of a source that names no item.
pub(super) fn choose_key_without_title(source: &str) -> &'static str {
    match SeededKind::from_name(source).map(|fit| (fit.occasion, fit.part)) {
        Some((Occasion::Profile, _)) => "your_history",
        Some((Occasion::Session, _)) => "this_session",
        Some((_, BlendPart::Next | BlendPart::Adjacent)) => "taken_with_in_view",
        Some((_, BlendPart::Orders | BlendPart::Baskets)) => "bought_with_in_view",
        Some(_) => "similar_to_in_view",
        None => match source {
            ExplorationOptions::NAME => "explored",
            PinnedItem::NAME => "pinned",
            _ => SourceKind::from_name(source).map_or("catalog", |it| it.reason),
        },
    }
}

/// The keys that speak of people here, each with the key that speaks of those in other domains.
const KEYS_ELSEWHERE: [(&str, &str); 5] = [
    ("popular", "popular_elsewhere"),
    ("taken_with", "taken_with_elsewhere"),
    ("bought_with", "bought_with_elsewhere"),
    ("taken_with_in_view", "taken_with_in_view_elsewhere"),
    ("bought_with_in_view", "bought_with_in_view_elsewhere"),
];

/// Returns the key of a reason that only the counts of other domains support.
pub(super) fn move_key_elsewhere(key: &'static str) -> &'static str {
    KEYS_ELSEWHERE.iter().find(|(here, _)| *here == key).map_or(key, |(_, elsewhere)| elsewhere)
}

#[cfg(test)]
mod tests {
    use bailiwick_languages::{Language, is_reason_key, is_reason_with_title};

    use super::*;
    use crate::recommend::source_table::{SEEDED_KINDS, SOURCE_KINDS};

    #[test]
    fn every_source_has_the_texts_of_its_parameter_and_its_reasons() {
        let fits = SEEDED_KINDS.iter().map(|fit| fit.name);
        let sources = fits.chain(SOURCE_KINDS.iter().map(|kind| kind.name));
        for source in sources.chain([ExplorationOptions::NAME, PinnedItem::NAME]) {
            let parameter = format!("parameter.{source}");
            assert!(Language::ENGLISH.find_text(&parameter).is_some(), "{source}");
            let key = choose_key_without_title(source);
            assert!(is_reason_key(key) && !is_reason_with_title(key), "{key}");
        }
        assert!(Language::ENGLISH.find_text("parameter.fatigue").is_some());
        for (here, elsewhere) in KEYS_ELSEWHERE {
            assert!(is_reason_key(elsewhere), "{elsewhere}");
            assert_eq!(is_reason_with_title(here), is_reason_with_title(elsewhere));
        }
        for fit in SEEDED_KINDS {
            for kind in EventKind::ALL {
                let key = choose_key_with_title(fit, Some(kind));
                assert!(is_reason_with_title(key), "{key}");
            }
        }
    }
}
