//! The kinds of events.

use std::str::FromStr;

use bailiwick_core::policy::{ParseEnumError, Signal};

/// The kind of an event: an action of a user on an item. Profiles store its number, so a new one goes to the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum EventKind {
    /// The item was shown.
    Impression,
    /// The item was opened.
    View,
    /// The item was liked.
    Like,
    /// The item was disliked.
    Dislike,
    /// The item was rated. The event's `value` is the rating.
    Rate,
    /// The item was bought.
    Purchase,
    /// The item was played.
    Play,
    /// The user follows the item's creator.
    Follow,
    /// The item must never be shown to the user again.
    Block,
    /// The item was put into the cart.
    Cart,
    /// The user takes back a block or a dislike.
    Unblock,
    /// The user takes back earlier events of another kind.
    Undo,
}

impl EventKind {
    /// All kinds.
    pub const ALL: [Self; 12] = [
        Self::Impression,
        Self::View,
        Self::Like,
        Self::Dislike,
        Self::Rate,
        Self::Purchase,
        Self::Play,
        Self::Follow,
        Self::Block,
        Self::Cart,
        Self::Unblock,
        Self::Undo,
    ];

    /// Returns the word on the wire.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Impression => "impression",
            Self::View => "view",
            Self::Like => "like",
            Self::Dislike => "dislike",
            Self::Rate => "rate",
            Self::Purchase => "purchase",
            Self::Play => "play",
            Self::Follow => "follow",
            Self::Block => "block",
            Self::Cart => "cart",
            Self::Unblock => "unblock",
            Self::Undo => "undo",
        }
    }

    /// Returns the signal that the event needs to be linked to its user. Home keeps instructions without it too.
    #[must_use]
    pub fn required_signal(self) -> Signal {
        match self {
            Self::Impression | Self::View | Self::Cart | Self::Play | Self::Purchase => {
                Signal::Behavior
            }
            Self::Like | Self::Dislike | Self::Rate | Self::Block | Self::Unblock | Self::Undo => {
                Signal::Explicit
            }
            Self::Follow => Signal::Follows,
        }
    }

    /// Returns true if the user says what not to show or keep. That holds whatever the law says about profiles.
    #[must_use]
    pub fn is_instruction(self) -> bool {
        matches!(self, Self::Block | Self::Dislike | Self::Unblock | Self::Undo)
    }
}

impl FromStr for EventKind {
    type Err = ParseEnumError;

    fn from_str(text: &str) -> Result<Self, ParseEnumError> {
        Self::ALL.into_iter().find(|kind| kind.as_str() == text).ok_or_else(|| ParseEnumError {
            field: "kind",
            value: super::text::shorten_for_message(text),
            allowed: Self::ALL.map(Self::as_str).join(", "),
        })
    }
}

/// A set of kinds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct EventKindSet(
    /// One bit for each kind, by its number.
    pub u32,
);

impl EventKindSet {
    /// Returns the set with one more kind.
    #[must_use]
    pub fn with(self, kind: EventKind) -> Self {
        Self(self.0 | 1 << kind as u32)
    }

    /// Returns whether the set has a kind.
    #[must_use]
    pub fn contains(self, kind: EventKind) -> bool {
        self.with(kind) == self
    }

    /// Returns whether both sets have a kind in common.
    #[must_use]
    pub fn intersects(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }
}

impl FromIterator<EventKind> for EventKindSet {
    fn from_iter<I: IntoIterator<Item = EventKind>>(kinds: I) -> Self {
        kinds.into_iter().fold(Self::default(), Self::with)
    }
}
