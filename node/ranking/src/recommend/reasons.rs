//! Chooses the reason that is shown for an item. A reason is a key, and the language files have its sentence.

use bailiwick_core::ranking::{BlendPart, ExplorationOptions, Occasion, PinnedItem};
use bailiwick_proto::validate::EventKind;

use super::source_table::{SeededKind, SourceKind};

pub(super) const SIMILAR_TO: &str = "similar_to";
const SESSION_ITEM: &str = "session_item";

/// The reasons that refer to the users of this domain, each with the reason that refers to users of other domains.
const KEYS_ELSEWHERE: [(&str, &str); 5] = [
    ("popular", "popular_elsewhere"),
    ("taken_with", "taken_with_elsewhere"),
    ("bought_with", "bought_with_elsewhere"),
    ("taken_with_in_view", "taken_with_in_view_elsewhere"),
    ("bought_with_in_view", "bought_with_in_view_elsewhere"),
];

/// Returns a reason that names the seed item by its title, such as "because you liked Dune".
///
/// `seed_event` is the user's interaction with the seed, if it is in their history.
pub(super) fn choose_key_with_title(
    source: &SeededKind,
    seed_event: Option<EventKind>,
) -> &'static str {
    match (source.part, source.occasion) {
        (BlendPart::Together | BlendPart::Next | BlendPart::Adjacent, _) => "taken_with",
        (BlendPart::Orders | BlendPart::Baskets, _) => "bought_with",
        (BlendPart::Texts | BlendPart::RecentTexts, _) => "shares_with",
        (_, Occasion::InView) => SIMILAR_TO,
        (_, Occasion::Profile) => seed_event.map_or(SESSION_ITEM, event_to_key),
        _ => SESSION_ITEM,
    }
}

fn event_to_key(event: EventKind) -> &'static str {
    match event {
        EventKind::Like => "you_liked",
        EventKind::Rate => "you_rated",
        EventKind::Follow => "you_follow",
        EventKind::Purchase => "you_bought",
        EventKind::Cart => "your_cart",
        EventKind::Play => "you_played",
        EventKind::View => "you_viewed",
        _ => SESSION_ITEM,
    }
}

/// Returns a reason that names no item, such as "because of your history".
pub(super) fn choose_key_without_title(source: &str) -> &'static str {
    if let Some(seeded) = SeededKind::from_name(source) {
        return match (seeded.occasion, seeded.part) {
            (Occasion::Profile, _) => "your_history",
            (Occasion::Session, _) => "this_session",
            (_, BlendPart::Next | BlendPart::Adjacent) => "taken_with_in_view",
            (_, BlendPart::Orders | BlendPart::Baskets) => "bought_with_in_view",
            _ => "similar_to_in_view",
        };
    }

    match source {
        ExplorationOptions::NAME => "explored",
        PinnedItem::NAME => "pinned",
        _ => SourceKind::from_name(source).map_or("catalog", |kind| kind.reason),
    }
}

/// Returns the reason to show in place of `key` if only the counts of other domains support it.
pub(super) fn choose_key_elsewhere(key: &'static str) -> &'static str {
    match KEYS_ELSEWHERE.iter().find(|(here, _)| *here == key) {
        Some((_, elsewhere)) => elsewhere,
        None => key,
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_languages::{Language, is_reason_key, is_reason_with_title};

    use super::*;
    use crate::recommend::source_table::{SEEDED_KINDS, SOURCE_KINDS};

    #[test]
    fn every_source_has_the_texts_of_its_parameter_and_its_reasons() {
        let sources = SEEDED_KINDS
            .iter()
            .map(|kind| kind.name)
            .chain(SOURCE_KINDS.iter().map(|kind| kind.name))
            .chain([ExplorationOptions::NAME, PinnedItem::NAME]);
        for source in sources {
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

        for source in SEEDED_KINDS {
            for event in EventKind::ALL {
                let key = choose_key_with_title(source, Some(event));
                assert!(is_reason_with_title(key), "{key}");
            }
        }
    }
}
