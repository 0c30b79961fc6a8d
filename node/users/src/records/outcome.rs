//! The outcome of a command to a users group.

use std::collections::BTreeMap;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::failure::FailureCode;
use bailiwick_proto::store::{EventRecord, LineOutcome, UsersOutcome, UsersRefusal};
use bytes::Bytes;
use prost::Message as _;

use super::consent::PrivacyChoices;
use crate::crypto::SealError;

/// Release 0.4 knows this refusal by its text, so the text must stay while that release can be in a group.
const CLOCK_BEHIND: &str = "the clock of the group's leader is behind the router's; ask again";

/// The time at which a router received a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RequestTime {
    /// By the router's clock.
    pub(crate) stated: UnixMillis,
    /// The same time, or an earlier one if the leader's clock is behind.
    pub(crate) lowered: UnixMillis,
}

/// The refusal of a command. The command changed nothing, and every replica refuses it alike.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct CommandRefusal {
    /// The kind of refusal.
    pub code: UsersRefusal,
    /// The reason in words. It contains no personal value.
    pub reason: String,
    /// The request is late only because the leader's clock is behind.
    is_clock_behind: bool,
}

impl CommandRefusal {
    fn new(code: UsersRefusal, reason: impl Into<String>) -> Self {
        Self { code, reason: reason.into(), is_clock_behind: false }
    }

    pub(crate) fn malformed(reason: impl Into<String>) -> Self {
        Self::new(UsersRefusal::Malformed, reason)
    }

    pub(crate) fn limit_exceeded(reason: impl Into<String>) -> Self {
        Self::new(UsersRefusal::Full, reason)
    }

    pub(crate) fn wrong_salt(reason: impl Into<String>) -> Self {
        Self::new(UsersRefusal::Salt, reason)
    }

    /// Returns the refusal of a request from before the user's last choice.
    pub fn superseded() -> Self {
        let reason = "a later choice is stored already; read it, and choose again";
        Self::new(UsersRefusal::Late, reason)
    }

    /// Runs a check of a request's time. The leader's clock may have lowered that time. If only this makes the request
    /// late, it is still refused, but not for good.
    pub(crate) fn check_request_time<T, E: From<Self>>(
        RequestTime { stated, lowered }: RequestTime,
        check: impl Fn(UnixMillis) -> Result<T, E>,
    ) -> Result<T, E> {
        check(lowered).or_else(|_| {
            check(stated.max(lowered))?;
            Err(Self::clock_behind().into())
        })
    }

    /// Returns the refusal of a request that can't be ordered against stored times until the clocks agree.
    pub(crate) fn clock_behind() -> Self {
        Self { is_clock_behind: true, ..Self::new(UsersRefusal::Late, CLOCK_BEHIND) }
    }

    pub(crate) fn erased() -> Self {
        let reason = "the user was erased after this command was built; build it again";
        Self::new(UsersRefusal::Erased, reason)
    }

    pub(crate) fn newer_format(found: u32, known: u32) -> Self {
        let reason = format!("the command has format {found}, this version reads up to {known}");
        Self::new(UsersRefusal::Newer, reason)
    }

    /// Refuses a change that this build does not know, and so decodes as none.
    pub(crate) fn unknown_change() -> Self {
        let reason = "the command is empty, or of a newer release".to_owned();
        Self::new(UsersRefusal::Newer, reason)
    }

    pub(crate) fn failure_code(&self) -> FailureCode {
        match self.code {
            UsersRefusal::Late if self.is_clock_behind => FailureCode::ClockBehind,
            UsersRefusal::Late => FailureCode::LaterChoice,
            _ => FailureCode::Unspecified,
        }
    }

    pub fn kind(&self) -> ErrorKind {
        match self.code {
            UsersRefusal::Late if self.is_clock_behind => ErrorKind::Unavailable,
            UsersRefusal::Malformed | UsersRefusal::Full => ErrorKind::Invalid,
            UsersRefusal::Newer
            | UsersRefusal::Salt
            | UsersRefusal::Late
            | UsersRefusal::Erased => ErrorKind::Stale,
            UsersRefusal::Sealed | UsersRefusal::None => ErrorKind::Broken,
        }
    }
}

/// An error that stops a command from being applied.
#[derive(Debug)]
pub(crate) enum ApplyError {
    /// Every replica refuses the command.
    Refused(CommandRefusal),
    /// This replica lacks a key that the others have. It must stop, or its records would differ from theirs.
    Halt(SealError),
}

impl From<CommandRefusal> for ApplyError {
    fn from(refused: CommandRefusal) -> Self {
        Self::Refused(refused)
    }
}

impl From<SealError> for ApplyError {
    fn from(error: SealError) -> Self {
        if error.is_local() {
            return Self::Halt(error);
        }
        let code = match error {
            SealError::NewerFormat { .. } => UsersRefusal::Newer,
            _ => UsersRefusal::Sealed,
        };
        Self::Refused(CommandRefusal::new(code, error.to_string()))
    }
}

/// Skips what is damaged. It is damaged on every replica, so it is no reason to keep the user. A key that is missing only
/// on this replica is an error.
pub(crate) fn skip_damaged<T>(opened: Result<T, ApplyError>) -> Result<Option<T>, ApplyError> {
    match opened {
        Err(ApplyError::Refused(_)) => Ok(None),
        opened => opened.map(Some),
    }
}

/// The outcome of a command that was applied.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct CommandOutcome {
    /// The number of new events, or of those that an expiry has deleted.
    pub accepted: u32,
    /// The number of events that were already stored.
    pub duplicates: u32,
    /// The number of events that were dropped, because they are from before an erasure.
    pub erased: u32,
    /// The number of accepted undos that took something back.
    pub undone: u32,
    /// The number of accepted undos that found nothing. They are not stored.
    pub unmatched: u32,
    /// Whether an expiry has left work for the same command again.
    pub is_unfinished: bool,
    /// The number of unreadable buckets that an expiry has deleted.
    pub damaged: u32,
    /// The purchases that were taken back, as far as a day's revenue has them.
    pub refunds: Vec<EventRecord>,
    /// The purchases that are stored or counted, by their `order_line`.
    pub lines: BTreeMap<u64, LineOutcome>,
    /// The consent after a command that changes it.
    pub consent: Option<PrivacyChoices>,
}

impl CommandOutcome {
    /// Returns the encoded outcome of each part of a shared command.
    pub fn split_shared(outcome: &[u8]) -> Vec<Bytes> {
        let parts = UsersOutcome::decode(outcome).unwrap_or_default().parts;
        parts.into_iter().map(Bytes::from).collect()
    }

    /// Decodes an outcome.
    ///
    /// # Errors
    /// [`CommandRefusal`] if the command changed nothing. Its code is `None` if the outcome is not well-formed,
    /// which no state machine writes.
    pub fn decode(outcome: &[u8]) -> Result<Self, CommandRefusal> {
        let unread = |_| CommandRefusal::new(UsersRefusal::None, "an unreadable outcome");
        let outcome = UsersOutcome::decode(outcome).map_err(unread)?;
        if outcome.refusal() != UsersRefusal::None {
            let cause = outcome.code().or_from_released_text(&outcome.refused);
            return Err(CommandRefusal {
                code: outcome.refusal(),
                reason: outcome.refused,
                is_clock_behind: cause == FailureCode::ClockBehind,
            });
        }
        let consent = outcome.consent.as_ref().map(PrivacyChoices::from_record).transpose();
        Ok(Self {
            accepted: outcome.accepted,
            duplicates: outcome.duplicates,
            erased: outcome.past,
            undone: outcome.undone,
            unmatched: outcome.unmatched,
            is_unfinished: outcome.is_unfinished,
            damaged: outcome.damaged,
            refunds: outcome.refunds,
            lines: outcome
                .lines
                .into_iter()
                .filter_map(|(line, code)| Some((line, code.try_into().ok()?)))
                .collect(),
            consent: consent.map_err(|e| CommandRefusal::malformed(e.to_string()))?,
        })
    }
}

impl From<CommandRefusal> for UsersOutcome {
    fn from(refused: CommandRefusal) -> Self {
        Self {
            refusal: refused.code.into(),
            code: refused.failure_code().into(),
            refused: refused.reason,
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_clock_is_known_by_its_code_or_by_the_text_of_an_older_leader() {
        let kind = |code: FailureCode, text: &str| {
            let outcome = UsersOutcome {
                refusal: UsersRefusal::Late.into(),
                code: code.into(),
                refused: text.to_owned(),
                ..UsersOutcome::default()
            };
            CommandOutcome::decode(&outcome.encode_to_vec()).unwrap_err().kind()
        };
        assert_eq!(kind(FailureCode::ClockBehind, "in other words"), ErrorKind::Unavailable);
        assert_eq!(kind(FailureCode::Unspecified, CLOCK_BEHIND), ErrorKind::Unavailable);
        assert_eq!(kind(FailureCode::Unspecified, "a later choice"), ErrorKind::Stale);
    }
}
