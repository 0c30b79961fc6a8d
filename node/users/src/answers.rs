//! The meaning of a user's answers about consent, sensitive attributes and the switch.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{
    Consent, PersonalizationToggle as Toggle, SensitiveConsent as Sensitive,
};

/// The meaning of an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AnswerMeaning {
    /// The user has not decided.
    Unanswered,
    /// The user allows more than the law does by itself.
    Permits,
    /// The user objects.
    Refuses,
}

/// The times at which a user answered each question; 0 for never.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct AnswerTimes {
    /// The time of the consent to the use of stored data.
    pub consent: UnixMillis,
    /// The time of the answer about sensitive attributes.
    pub sensitive: UnixMillis,
    /// The time at which the personalization switch was set.
    pub toggle: UnixMillis,
}

impl AnswerTimes {
    /// Reads the times of a record or a message. Earlier releases wrote none.
    pub(crate) fn from_stored(stored_ms: &[i64]) -> Option<Self> {
        let [consent, sensitive, toggle] = <[i64; 3]>::try_from(stored_ms).ok()?.map(UnixMillis);
        Some(Self { consent, sensitive, toggle })
    }

    /// Returns the times as records and messages hold them.
    pub fn to_stored(self) -> Vec<i64> {
        vec![self.consent.0, self.sensitive.0, self.toggle.0]
    }

    pub(crate) fn latest(self) -> UnixMillis {
        self.consent.max(self.sensitive).max(self.toggle)
    }
}

/// The answer to one of the three questions that a user is asked.
pub trait UserAnswer: Copy {
    /// The value of an open question.
    const UNANSWERED: Self;
    /// Whether the question is a switch. A file's blank cell then means "not off", and else "not known".
    const IS_SWITCH: bool = true;

    /// Returns the meaning.
    fn meaning(self) -> AnswerMeaning;

    /// Returns the answer, or an open one instead of a permission.
    #[must_use]
    fn without_permission(self) -> Self {
        if self.meaning() == AnswerMeaning::Permits { Self::UNANSWERED } else { self }
    }
}

impl UserAnswer for Consent {
    const UNANSWERED: Self = Self::None;
    const IS_SWITCH: bool = false;

    fn meaning(self) -> AnswerMeaning {
        match self {
            Self::None => AnswerMeaning::Unanswered,
            Self::Granted | Self::Parental => AnswerMeaning::Permits,
            Self::Refused | Self::Withdrawn => AnswerMeaning::Refuses,
        }
    }
}

impl UserAnswer for Sensitive {
    const UNANSWERED: Self = Self::Unset;

    fn meaning(self) -> AnswerMeaning {
        match self {
            Self::NotApplicable | Self::Unset => AnswerMeaning::Unanswered,
            Self::Yes => AnswerMeaning::Permits,
            Self::No => AnswerMeaning::Refuses,
        }
    }
}

impl UserAnswer for Toggle {
    const UNANSWERED: Self = Self::Unset;

    fn meaning(self) -> AnswerMeaning {
        match self {
            Self::Unset => AnswerMeaning::Unanswered,
            Self::On => AnswerMeaning::Permits,
            Self::Off => AnswerMeaning::Refuses,
        }
    }
}
