//! The codes of failures. A caller that acts on one cause reads the code, since the text is for people and may change.

use super::{Failure, FailureCode};

/// A failure with its code. `?` converts in both directions, so only the way to the code's reader needs this type.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[error("{failure}")]
pub struct CodedFailure {
    /// The cause.
    pub code: FailureCode,
    /// The part that an app gets.
    pub failure: Failure,
}

impl Failure {
    /// Returns the same failure with a code.
    #[must_use]
    pub fn with_code(self, code: FailureCode) -> CodedFailure {
        CodedFailure { code, failure: self }
    }
}

impl From<Failure> for CodedFailure {
    fn from(failure: Failure) -> Self {
        failure.with_code(FailureCode::Unspecified)
    }
}

impl From<CodedFailure> for Failure {
    fn from(coded: CodedFailure) -> Self {
        coded.failure
    }
}

impl FailureCode {
    /// Returns this code, or else the one that `text` stands for in a release before 0.5.
    ///
    /// No other code reads the text of a failure. These texts are released, so they don't follow today's wording.
    #[must_use]
    pub fn or_from_released_text(self, text: &str) -> Self {
        if self != Self::Unspecified {
            return self;
        }
        match text {
            "the domain is replacing its key, and nothing was changed; try again" => Self::OtherKey,
            "the signature does not fit the content and the key" => Self::WrongSignature,
            "there is no such item" => Self::NoSuchItem,
            "the clock of the group's leader is behind the router's; ask again" => {
                Self::ClockBehind
            }
            _ if text.starts_with("users_groups is ") => Self::OtherGroupCount,
            _ => Self::Unspecified,
        }
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;
    use crate::store::ItemRefusal;

    #[test]
    fn a_refusal_of_an_older_leader_gets_its_code() {
        let sent = ItemRefusal::decode(&b"\x12\x15there is no such item"[..]).unwrap();
        assert_eq!(sent.code().or_from_released_text(&sent.error), FailureCode::NoSuchItem);
        let read = |text| FailureCode::Unspecified.or_from_released_text(text);
        assert_eq!(
            read("users_groups is 2, and the domain has 1: set it to 1"),
            FailureCode::OtherGroupCount
        );
        assert_eq!(read("users_groups: a domain has 1 to 256"), FailureCode::Unspecified);
    }

    #[test]
    fn a_stated_code_counts_whatever_the_text_says() {
        let code = FailureCode::OtherKey.or_from_released_text("there is no such item");
        assert_eq!(code, FailureCode::OtherKey);
    }
}
