//! Validated ids. Each is parsed once, where it enters the system, and is valid from then on.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::limits;

/// The reason why an id was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IdError {
    /// The id has no characters.
    #[error("{what} is empty")]
    Empty {
        /// The kind of id.
        what: &'static str,
    },
    /// The id is longer than its limit.
    #[error("{what} has {len} bytes, at most {max} are allowed")]
    TooLong {
        /// The kind of id.
        what: &'static str,
        /// The bytes found.
        len: usize,
        /// The bytes allowed.
        max: usize,
    },
    /// The id has a character that is not allowed.
    #[error("{what} has a character that is not allowed at byte {at} ({allowed})")]
    InvalidCharacter {
        /// The kind of id.
        what: &'static str,
        /// The byte offset of the first such character.
        at: usize,
        /// The allowed characters, in words.
        allowed: &'static str,
    },
    /// The number is outside its range.
    #[error("{what} is {found}, it must be below {bound}")]
    OutOfRange {
        /// The kind of number.
        what: &'static str,
        /// The number found.
        found: u64,
        /// The exclusive bound.
        bound: u64,
    },
    /// The text is not a group id.
    #[error("`{text}` is not a group (control, catalog-<n>, users-<domain>-<n>)")]
    InvalidGroupId {
        /// The text, shortened.
        text: String,
    },
}

fn check(
    what: &'static str,
    text: &str,
    max: usize,
    allowed: &'static str,
    ok: fn(char) -> bool,
) -> Result<(), IdError> {
    if text.is_empty() {
        return Err(IdError::Empty { what });
    }
    if text.len() > max {
        return Err(IdError::TooLong { what, len: text.len(), max });
    }
    match text.char_indices().find(|(_, c)| !ok(*c)) {
        Some((at, _)) => Err(IdError::InvalidCharacter { what, at, allowed }),
        None => Ok(()),
    }
}

macro_rules! text_id {
    ($(#[$doc:meta])* $name:ident, $what:literal, $max:expr, $allowed:literal, $ok:expr, $debug:expr) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(try_from = "String", into = "String")]
        pub struct $name(Box<str>);

        impl $name {
            /// Checks the text and stores it.
            ///
            /// # Errors
            /// [`IdError`] if the text is empty, too long or has a character that is not allowed.
            pub fn new(text: impl Into<String>) -> Result<Self, IdError> {
                let text = text.into();
                check($what, &text, $max, $allowed, $ok)?;
                Ok(Self(text.into_boxed_str()))
            }

            /// The text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl FromStr for $name {
            type Err = IdError;
            fn from_str(text: &str) -> Result<Self, IdError> {
                Self::new(text)
            }
        }

        impl TryFrom<String> for $name {
            type Error = IdError;
            fn try_from(text: String) -> Result<Self, IdError> {
                Self::new(text)
            }
        }

        impl From<$name> for String {
            fn from(id: $name) -> Self {
                id.0.into_string()
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                let show: fn(&str, &mut fmt::Formatter<'_>) -> fmt::Result = $debug;
                show(&self.0, f)
            }
        }
    };
}

macro_rules! display {
    ($($name:ident),*) => {$(
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    )*};
}

fn fmt_plain(text: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_str(text)
}

fn fmt_redacted(_: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_str("[redacted]")
}

fn is_label_char(c: char) -> bool {
    c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-'
}

fn is_printable(c: char) -> bool {
    !c.is_control()
}

text_id!(
    /// The id of a place with its own law, such as `EU-DE`. A valid id can be unknown: without a pack it counts as
    /// STRICT.
    Jurisdiction,
    "jurisdiction",
    limits::JURISDICTION_BYTES_MAX,
    "letters, digits and `-`",
    |c| c.is_ascii_alphanumeric() || c == '-',
    fmt_plain
);
text_id!(
    /// A residency domain, such as `eu`. It is a set of places whose personal data may be stored together.
    DomainId,
    "domain",
    limits::LABEL_BYTES_MAX,
    "lower-case letters, digits and `-`",
    is_label_char,
    fmt_plain
);
text_id!(
    /// A region inside exactly one domain, where nodes run, such as `eu-west`.
    RegionId,
    "region",
    limits::LABEL_BYTES_MAX,
    "lower-case letters, digits and `-`",
    is_label_char,
    fmt_plain
);
text_id!(
    /// The name of one node process, such as `eu-west-1`.
    NodeName,
    "node name",
    limits::LABEL_BYTES_MAX,
    "lower-case letters, digits and `-`",
    is_label_char,
    fmt_plain
);
text_id!(
    /// The cluster's name. It is the trust domain of the cluster's certificates.
    ClusterName,
    "cluster name",
    limits::LABEL_BYTES_MAX,
    "lower-case letters, digits and `-`",
    is_label_char,
    fmt_plain
);
text_id!(
    /// The id of an item in the catalog.
    ItemId,
    "item id",
    limits::ITEM_ID_BYTES_MAX,
    "no control characters",
    is_printable,
    fmt_plain
);
text_id!(
    /// The id of a user, from the token's claim `sub`. It is personal: `Debug` redacts it, and it has no `Display`.
    Subject,
    "sub",
    limits::SUBJECT_BYTES_MAX,
    "no control characters",
    is_printable,
    fmt_redacted
);
text_id!(
    /// The issuer of a token.
    Issuer,
    "issuer",
    limits::ISSUER_BYTES_MAX,
    "no control characters",
    is_printable,
    fmt_plain
);
text_id!(
    /// The id that an app gave to an event. It may be linked to a user: `Debug` redacts it, and it has no `Display`.
    EventId,
    "event id",
    limits::EVENT_ID_BYTES_MAX,
    "no control characters",
    is_printable,
    fmt_redacted
);
display!(Jurisdiction, DomainId, RegionId, NodeName, ClusterName, ItemId, Issuer);

impl ItemId {
    /// Returns a number that is the same on every node. It orders items where nothing else does.
    pub fn stable_hash(&self) -> u64 {
        crate::rng::hash_text(self.as_str())
    }
}

impl Jurisdiction {
    /// Returns the id itself and its ever shorter prefixes, cut at `-`: `EU-DE`, then `EU`.
    pub fn prefixes(&self) -> impl Iterator<Item = &str> {
        std::iter::successors(Some(self.as_str()), |text| {
            text.rfind('-').and_then(|at| text.get(..at))
        })
    }
}

/// The full name of a node, such as `eu/node-1`. Each domain chooses its own names, so a name alone may be ambiguous.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId {
    /// The name inside the domain. It sorts first, so that all releases choose the same founder of a group.
    pub name: NodeName,
    pub domain: DomainId,
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.domain, self.name)
    }
}

impl FromStr for NodeId {
    type Err = IdError;

    fn from_str(text: &str) -> Result<Self, IdError> {
        let (domain, name) = text.split_once('/').unwrap_or(("", text));
        Ok(Self { name: name.parse()?, domain: domain.parse()? })
    }
}

/// One of the [`limits::USER_SLOTS`] buckets over which a keyed hash spreads users. The hash key never leaves the
/// home domain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UserSlot(u16);

impl UserSlot {
    /// Checks the slot number's range.
    ///
    /// # Errors
    /// [`IdError::OutOfRange`] if `number` is [`limits::USER_SLOTS`] or more.
    pub fn new(number: u16) -> Result<Self, IdError> {
        if number < limits::USER_SLOTS {
            Ok(Self(number))
        } else {
            Err(IdError::OutOfRange {
                what: "slot",
                found: number.into(),
                bound: limits::USER_SLOTS.into(),
            })
        }
    }

    /// Returns the slot of a keyed hash: its first eight bytes, big-endian, modulo the number of slots.
    pub fn from_hash(hash: &[u8; 32]) -> Self {
        let [a, b, c, d, e, f, g, h, ..] = *hash;
        let number = u64::from_be_bytes([a, b, c, d, e, f, g, h]) % u64::from(limits::USER_SLOTS);
        Self(u16::try_from(number).unwrap_or_default())
    }

    /// The number, below [`limits::USER_SLOTS`].
    pub fn get(self) -> u16 {
        self.0
    }
}

/// The id of a Raft group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum GroupId {
    /// The group of packs, slots, nodes and versions.
    Control,
    /// A group of items, and of manifests of models and indexes.
    Catalog(u16),
    /// A group of profiles, consent and events. It is pinned to `domain`.
    Users {
        /// The domain whose users the group stores.
        domain: DomainId,
        /// The group's number inside the domain.
        number: u16,
    },
}

impl GroupId {
    /// Returns the domain that the group's data is pinned to, or `None` if it may be stored in any domain.
    pub fn pinned_to(&self) -> Option<&DomainId> {
        match self {
            Self::Control | Self::Catalog(_) => None,
            Self::Users { domain, .. } => Some(domain),
        }
    }
}

impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Control => f.write_str("control"),
            Self::Catalog(n) => write!(f, "catalog-{n}"),
            Self::Users { domain, number } => write!(f, "users-{domain}-{number}"),
        }
    }
}

impl FromStr for GroupId {
    type Err = IdError;
    fn from_str(text: &str) -> Result<Self, IdError> {
        let bad = || IdError::InvalidGroupId { text: text.chars().take(80).collect() };
        if text == "control" {
            return Ok(Self::Control);
        }
        let (head, number) = text.rsplit_once('-').ok_or_else(bad)?;
        // Each group has one spelling: `catalog-00` would be a second name of `catalog-0`.
        let number: u16 =
            number.parse().ok().filter(|n: &u16| n.to_string() == number).ok_or_else(bad)?;
        match head.strip_prefix("users-") {
            Some(domain) => {
                let domain = DomainId::new(domain).map_err(|_| bad())?;
                Ok(Self::Users { domain, number })
            }
            None if head == "catalog" => Ok(Self::Catalog(number)),
            None => Err(bad()),
        }
    }
}

impl TryFrom<String> for GroupId {
    type Error = IdError;
    fn try_from(text: String) -> Result<Self, IdError> {
        text.parse()
    }
}

impl From<GroupId> for String {
    fn from(id: GroupId) -> Self {
        id.to_string()
    }
}

/// Milliseconds since 1970-01-01T00:00:00Z, as set by a Raft leader. The core never reads a clock.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct UnixMillis(pub i64);

impl UnixMillis {
    /// Returns the time `ms` milliseconds later (earlier if negative), saturating.
    #[must_use]
    pub fn plus_ms(self, ms: i64) -> Self {
        Self(self.0.saturating_add(ms))
    }

    /// Returns the UTC date of this time, or `None` outside the calendar's range.
    pub fn utc_date(self) -> Option<jiff::civil::Date> {
        let moment = jiff::Timestamp::from_millisecond(self.0).ok()?;
        Some(jiff::tz::TimeZone::UTC.to_datetime(moment).date())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_id_has_one_spelling() {
        for text in ["control", "catalog-0", "users-eu-0", "users-eu-west-12"] {
            assert_eq!(text.parse::<GroupId>().unwrap().to_string(), text);
        }
        for text in
            ["", "catalog", "catalog-00", "catalog--1", "users--0", "users-EU-0", "users-eu-+1"]
        {
            assert!(text.parse::<GroupId>().is_err(), "{text}");
        }
    }

    #[test]
    fn names_refuse_what_could_hurt_later() {
        assert!(ItemId::new("").is_err());
        assert!(ItemId::new("a\0b").is_err());
        assert!(ItemId::new("x".repeat(1_000_000)).is_err());
        assert!(Subject::new("x".repeat(129)).is_err());
        assert!(DomainId::new("EU").is_err());
        assert!(Jurisdiction::new("EU_DE").is_err());
    }

    #[test]
    fn prefixes_shorten_at_the_dash() {
        let id = Jurisdiction::new("US-CA-SF").unwrap();
        assert_eq!(id.prefixes().collect::<Vec<_>>(), ["US-CA-SF", "US-CA", "US"]);
    }

    #[test]
    fn personal_names_do_not_show_in_debug() {
        assert_eq!(format!("{:?}", Subject::new("alice").unwrap()), "[redacted]");
    }
}
