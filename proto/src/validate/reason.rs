//! The reason that an item's card showed. An impression brings it as a known key, so no app can store a text with it.

use bailiwick_core::ids::ItemId;

use super::{EventKind, ValidationResult, parse_id, validate_optional};
use crate::failure::Failure;
use crate::v1;

/// The keys with their numbers in stored rows, which are 1 to 127. A new key needs a log version.
const KEY_NUMBERS: &[(&str, u8)] = &[
    ("similar_to", 1),
    ("session_item", 2),
    ("taken_with", 3),
    ("bought_with", 4),
    ("shares_with", 5),
    ("you_liked", 6),
    ("you_rated", 7),
    ("you_follow", 8),
    ("you_bought", 9),
    ("your_cart", 10),
    ("you_played", 11),
    ("you_viewed", 12),
    ("your_history", 13),
    ("this_session", 14),
    ("taken_with_in_view", 15),
    ("bought_with_in_view", 16),
    ("similar_to_in_view", 17),
    ("explored", 18),
    ("pinned", 19),
    ("catalog", 20),
    ("completes", 21),
    ("bought_before", 22),
    ("popular", 23),
    ("rising", 24),
    ("new", 25),
    ("editors", 26),
    ("interests", 27),
    ("category", 28),
    ("followed", 29),
    ("query", 30),
    ("boosted", 31),
    ("seen_before", 32),
    ("bought_often", 33),
    ("left_in_cart", 34),
    ("unfinished", 35),
    ("next_episode", 36),
    ("popular_elsewhere", 37),
    ("taken_with_elsewhere", 38),
    ("bought_with_elsewhere", 39),
    ("taken_with_in_view_elsewhere", 40),
    ("bought_with_in_view_elsewhere", 41),
];

/// The key of a reason that a list can have, such as `you_viewed`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReasonKey(&'static (&'static str, u8));

impl ReasonKey {
    /// Lists all keys.
    pub fn list_all() -> impl Iterator<Item = Self> {
        KEY_NUMBERS.iter().map(Self)
    }

    /// Returns the key with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::list_all().find(|key| key.as_str() == name)
    }

    /// Returns the key that rows store under this number.
    #[must_use]
    pub fn from_number(number: u8) -> Option<Self> {
        Self::list_all().find(|key| key.to_number() == number)
    }

    /// Returns the key as the public API writes it.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        let Self((name, _)) = self;
        name
    }

    /// Returns whether only the row `continue` has the key. Releases before 0.6 don't know it.
    #[must_use]
    pub fn is_of_continue(self) -> bool {
        matches!(self.as_str(), "unfinished" | "next_episode")
    }

    /// Returns whether the key speaks of the users of other domains. Releases before 0.7 don't know it.
    #[must_use]
    pub fn is_of_other_domains(self) -> bool {
        self.as_str().ends_with("_elsewhere")
    }

    /// Returns the key's number in stored rows.
    #[must_use]
    pub fn to_number(self) -> u8 {
        let Self((_, number)) = self;
        *number
    }
}

/// The reason of an impression.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CardReason {
    /// The key of its sentence.
    pub key: ReasonKey,
    /// The item that the sentence names.
    pub item: Option<ItemId>,
}

/// Checks the reason of an event. Only an impression keeps it.
pub(super) fn validate_reason(
    prefix: &str,
    kind: EventKind,
    event: &v1::Event,
) -> ValidationResult<Option<CardReason>> {
    if event.reason().is_empty() && event.reason_item().is_empty() {
        return Ok(None);
    }
    let key = ReasonKey::from_name(event.reason()).ok_or_else(|| {
        let message =
            format!("{prefix}reason must be a `key` in the item's `why`, such as popular");
        Failure::invalid_field(format!("{prefix}reason"), message)
    })?;
    let item = validate_optional(event.reason_item.as_deref(), |item| {
        parse_id(&format!("{prefix}reason_item"), item)
    })?;
    Ok((kind == EventKind::Impression).then_some(CardReason { key, item }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_has_its_own_number() {
        for key in ReasonKey::list_all() {
            assert!((1..=127).contains(&key.to_number()));
            assert_eq!(ReasonKey::from_number(key.to_number()), Some(key));
        }
    }

    #[test]
    fn a_text_is_refused_without_being_repeated() {
        let event = v1::Event { reason: Some("you viewed Dune".into()), ..Default::default() };
        let refusal = validate_reason("events[2].", EventKind::Impression, &event).unwrap_err();
        assert_eq!(refusal.field.as_deref(), Some("events[2].reason"));
        assert!(!refusal.message.contains("Dune"));
    }
}
