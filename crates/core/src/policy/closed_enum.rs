//! Enums with a fixed text for each value, and sets of their values.

use std::fmt;
use std::marker::PhantomData;

use crate::error_kind::ErrorKind;

/// The error for a text that is no value of its enum.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field} is `{value}`, allowed: {allowed}")]
pub struct ParseEnumError {
    /// The field's name.
    pub field: &'static str,
    /// The text found, shortened to 40 characters.
    pub value: String,
    /// The texts of all values.
    pub allowed: String,
}

impl ParseEnumError {
    /// Returns the error class, which is always [`ErrorKind::Invalid`].
    pub fn kind(&self) -> ErrorKind {
        ErrorKind::Invalid
    }
}

/// An enum of at most 32 values, each with a fixed text.
pub trait ClosedEnum: Copy + Ord + fmt::Debug + 'static {
    /// The name of the field that holds such a value.
    const FIELD: &'static str;
    /// All values, in order.
    const ALL: &'static [Self];

    /// Returns the value's text.
    fn as_str(self) -> &'static str;

    /// Returns the value's position in [`ClosedEnum::ALL`].
    fn index(self) -> u32;

    /// Parses a value. The text must match exactly.
    ///
    /// # Errors
    /// [`ParseEnumError`] if no value has this text. It names the field, the text and the allowed texts.
    fn parse(text: &str) -> Result<Self, ParseEnumError> {
        Self::ALL.iter().copied().find(|v| v.as_str() == text).ok_or_else(|| ParseEnumError {
            field: Self::FIELD,
            value: text.chars().take(40).collect(),
            allowed: Self::ALL.iter().map(|v| v.as_str()).collect::<Vec<_>>().join(", "),
        })
    }
}

/// Declares an enum with a text for each variant. Values are ordered as their variants are declared.
macro_rules! closed_enum {
    ($(#[$doc:meta])* $visibility:vis $name:ident, $field:literal {
        $($(#[$variant_doc:meta])* $variant:ident = $text:literal,)+
    }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(serde::Serialize, serde::Deserialize)]
        #[serde(try_from = "String", into = "String")]
        $visibility enum $name {
            $($(#[$variant_doc])* $variant,)+
        }

        impl $crate::policy::closed_enum::ClosedEnum for $name {
            const FIELD: &'static str = $field;
            const ALL: &'static [Self] = &[$(Self::$variant,)+];

            fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)+
                }
            }

            fn index(self) -> u32 {
                self as u32
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad($crate::policy::closed_enum::ClosedEnum::as_str(*self))
            }
        }

        impl std::str::FromStr for $name {
            type Err = $crate::policy::closed_enum::ParseEnumError;
            fn from_str(text: &str) -> Result<Self, Self::Err> {
                $crate::policy::closed_enum::ClosedEnum::parse(text)
            }
        }

        impl TryFrom<String> for $name {
            type Error = $crate::policy::closed_enum::ParseEnumError;
            fn try_from(text: String) -> Result<Self, Self::Error> {
                $crate::policy::closed_enum::ClosedEnum::parse(&text)
            }
        }

        impl From<$name> for String {
            fn from(value: $name) -> Self {
                $crate::policy::closed_enum::ClosedEnum::as_str(value).to_owned()
            }
        }
    };
}
pub(crate) use closed_enum;

/// A set of values of one enum. It iterates in the enum's order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EnumSet<T> {
    bits: u32,
    marker: PhantomData<T>,
}

impl<T> EnumSet<T> {
    /// The empty set.
    pub const EMPTY: Self = Self::from_bits(0);

    pub(crate) const fn from_bits(bits: u32) -> Self {
        Self { bits, marker: PhantomData }
    }

    /// Returns whether the set is empty.
    pub const fn is_empty(self) -> bool {
        self.bits == 0
    }
}

impl<T: ClosedEnum> EnumSet<T> {
    /// Returns the set of all values.
    pub fn all() -> Self {
        T::ALL.iter().copied().collect()
    }

    /// Returns the number of values in the set.
    pub fn len(self) -> usize {
        self.bits.count_ones() as usize
    }

    /// Returns whether `value` is in the set.
    pub fn contains(self, value: T) -> bool {
        self.bits & (1 << value.index()) != 0
    }

    /// Adds a value.
    pub fn insert(&mut self, value: T) {
        self.bits |= 1 << value.index();
    }

    /// Returns the values that are in both sets.
    #[must_use]
    pub fn intersection(self, other: Self) -> Self {
        Self::from_bits(self.bits & other.bits)
    }

    /// Returns the values that are in at least one of the sets.
    #[must_use]
    pub fn union(self, other: Self) -> Self {
        Self::from_bits(self.bits | other.bits)
    }

    /// Returns the values of this set that are not in `other`.
    #[must_use]
    pub fn difference(self, other: Self) -> Self {
        Self::from_bits(self.bits & !other.bits)
    }

    /// Returns whether all values of this set are in `other`.
    pub fn is_subset(self, other: Self) -> bool {
        self.difference(other).is_empty()
    }

    /// Iterates over the values in the enum's order.
    pub fn iter(self) -> impl Iterator<Item = T> {
        T::ALL.iter().copied().filter(move |value| self.contains(*value))
    }

    /// Joins the texts of the values.
    pub fn join(self, separator: &str) -> String {
        self.iter().map(ClosedEnum::as_str).collect::<Vec<_>>().join(separator)
    }
}

impl<T> Default for EnumSet<T> {
    fn default() -> Self {
        Self::EMPTY
    }
}

impl<T: ClosedEnum> FromIterator<T> for EnumSet<T> {
    fn from_iter<I: IntoIterator<Item = T>>(values: I) -> Self {
        let mut set = Self::EMPTY;
        for value in values {
            set.insert(value);
        }
        set
    }
}

impl<T: ClosedEnum> fmt::Display for EnumSet<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_empty() { f.write_str("none") } else { f.write_str(&self.join(" ")) }
    }
}

impl<T: ClosedEnum> fmt::Debug for EnumSet<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{{}}}", self.join(" "))
    }
}
