//! The meaning of a user's answers about consent, sensitive attributes and the switch.

use bailiwick_core::policy::{
    Consent, PersonalizationToggle as Toggle, SensitiveConsent as Sensitive,
};

/// The meaning of an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AnswerMeaning {
    /// The user has not decided.
    Open,
    /// The user allows more than the law does by itself.
    Permits,
    /// The user objects.
    Refuses,
}

/// The answer to one of the three questions that a user is asked.
pub trait UserAnswer: Copy {
    /// The value of an open question.
    const OPEN: Self;

    /// Returns the meaning.
    fn meaning(self) -> AnswerMeaning;

    /// Returns the answer, or an open one instead of a permission.
    #[must_use]
    fn without_permission(self) -> Self {
        if self.meaning() == AnswerMeaning::Permits { Self::OPEN } else { self }
    }
}

impl UserAnswer for Consent {
    const OPEN: Self = Self::None;

    fn meaning(self) -> AnswerMeaning {
        match self {
            Self::None => AnswerMeaning::Open,
            Self::Granted | Self::Parental => AnswerMeaning::Permits,
            Self::Refused | Self::Withdrawn => AnswerMeaning::Refuses,
        }
    }
}

impl UserAnswer for Sensitive {
    const OPEN: Self = Self::Unset;

    fn meaning(self) -> AnswerMeaning {
        match self {
            Self::NotApplicable | Self::Unset => AnswerMeaning::Open,
            Self::Yes => AnswerMeaning::Permits,
            Self::No => AnswerMeaning::Refuses,
        }
    }
}

impl UserAnswer for Toggle {
    const OPEN: Self = Self::Unset;

    fn meaning(self) -> AnswerMeaning {
        match self {
            Self::Unset => AnswerMeaning::Open,
            Self::On => AnswerMeaning::Permits,
            Self::Off => AnswerMeaning::Refuses,
        }
    }
}
