//! The one function that reads a user's choices, to decide whether a datum may be stored, linked or shown.

use bailiwick_base::injected_bug;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{Consent, PersonalizationToggle as Toggle};

use super::{BEFORE_ANY_CHOICE, ChoicesInForce, UserPrivacyState};
use crate::{AnswerMeaning, UserAnswer as _};

/// Something about a user that is to be stored, linked or shown.
#[derive(Debug, Clone, Copy)]
pub struct DataOrigin {
    /// The time at which it happened.
    pub at: UnixMillis,
    pub source: DataSource,
}

impl DataOrigin {
    /// Returns the datum of a request about the present, such as a list, a login or new interests.
    pub fn from_request(issued_at_max: Option<UnixMillis>) -> Self {
        let at = UnixMillis(i64::MAX);
        Self {
            at,
            source: DataSource::Request { requested_at: at, issued_at_max, is_buffered: false },
        }
    }
}

/// The way by which a datum comes, or the place where it would be shown.
#[derive(Debug, Clone, Copy)]
pub enum DataSource {
    /// An app or a backend sends it.
    Request {
        /// The time at which the edge got the request. It is unknown up to [`BEFORE_ANY_CHOICE`].
        requested_at: UnixMillis,
        /// The latest time at which its token can have been issued.
        issued_at_max: Option<UnixMillis>,
        /// Whether it has waited for its group.
        is_buffered: bool,
    },
    /// A line of an import, with the consent that its file states.
    Import(Consent),
    /// A login or a move brings it. Its time is true.
    Transfer,
    /// A move brings this block. It outlasts a reset.
    MovedBlock,
    /// A command stores it. Erasures by a login or a move count too, since the sender knew nothing of them.
    Command {
        /// True for an imported event without a time of its own.
        lacks_time: bool,
        /// True for a block and an unblock.
        outlasts_reset: bool,
    },
    /// The user's own export would show this logged decision.
    OwnDecision,
    /// The export of the user's account would show it.
    AccountExport,
}

/// The fate of a datum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataDisposition {
    /// It may be stored and shown, as far as the law allows that with the verdict's choices.
    Kept,
    /// It is from before a login or a move, and belongs to the account or the new home.
    Late,
    /// Its token is from before an erasure. It may be counted, but begins no new profile.
    AggregateOnly,
    /// It is from before an erasure or a reset.
    Forgotten,
    /// It is not the account's to see.
    Hidden,
}

/// The answer about a datum.
#[derive(Debug, Clone, Copy)]
pub struct AccessVerdict {
    pub disposition: DataDisposition,
    /// The choices by which the law decides about it.
    pub choices: ChoicesInForce,
}

impl UserPrivacyState {
    /// Says whether a datum may be stored, linked or shown.
    pub fn check_access(&self, DataOrigin { at, source }: DataOrigin) -> AccessVerdict {
        let mut choices = self.choices.to_in_force();
        let tombstone = self.tombstone.unwrap_or_default();
        let is_forgotten = Some(at) <= self.history_deleted_until.max(self.erased_at);
        let forget_if =
            |is_due| if is_due { DataDisposition::Forgotten } else { DataDisposition::Kept };
        let disposition = match source {
            DataSource::Request { .. } if is_forgotten => DataDisposition::Forgotten,
            DataSource::Request { requested_at, issued_at_max, is_buffered } => {
                let requested_at =
                    if requested_at <= BEFORE_ANY_CHOICE { at } else { requested_at };
                return self.judge_request(at, requested_at, issued_at_max, is_buffered);
            }
            DataSource::Import(stated) => {
                // A refusal that is not stored holds for its own lines.
                if stated.meaning() == AnswerMeaning::Refuses {
                    choices.consent = stated;
                }
                forget_if(is_forgotten)
            }
            DataSource::Transfer if Some(at) <= self.history_deleted_until => {
                DataDisposition::Forgotten
            }
            DataSource::Transfer if Some(at) <= self.handed_over_at => DataDisposition::Late,
            DataSource::Transfer => DataDisposition::Kept,
            DataSource::MovedBlock => forget_if(Some(at) <= self.erased_at),
            DataSource::Command { lacks_time, outlasts_reset } => {
                let is_reset = tombstone.reset_until.is_some_and(|until| at <= until || lacks_time);
                forget_if(is_reset && !outlasts_reset || at.0 <= tombstone.applied_ms)
            }
            DataSource::OwnDecision => forget_if(at.0 <= tombstone.applied_ms),
            DataSource::AccountExport if self.shown_until.is_some_and(|until| at > until) => {
                DataDisposition::Hidden
            }
            DataSource::AccountExport => forget_if(
                !injected_bug!(ShowErasedDecisions)
                    && (Some(at) <= self.erased_at
                        || tombstone.is_user_requested && at.0 <= tombstone.applied_ms),
            ),
        };
        AccessVerdict { disposition, choices }
    }

    fn judge_request(
        &self,
        at: UnixMillis,
        requested_at: UnixMillis,
        issued_at_max: Option<UnixMillis>,
        is_buffered: bool,
    ) -> AccessVerdict {
        let present = self.choices.to_in_force();
        let find_choices = |at| self.choices.earlier.find_choices(at).unwrap_or(present);
        let is_token_old = issued_at_max.is_some() && issued_at_max < self.erased_at;
        if is_token_old && self.is_moved_or_erased() && !injected_bug!(BelieveOldToken) {
            let choices = ChoicesInForce { toggle: Toggle::Off, ..present };
            return AccessVerdict { disposition: DataDisposition::AggregateOnly, choices };
        }
        // A user who has moved away and back has left a tombstone that would drop what has waited all along.
        let left_at = self.tombstone.and_then(|it| it.moved_at).filter(|_| is_buffered);
        match self.handed_over_at.max(left_at) {
            Some(end) if at.min(requested_at) <= end && !injected_bug!(DropLateEvents) => {
                let then = find_choices(requested_at.min(end.plus_ms(-1)));
                AccessVerdict {
                    disposition: DataDisposition::Late,
                    choices: then.add_refusals(&self.choices),
                }
            }
            _ if is_buffered => AccessVerdict {
                disposition: DataDisposition::Kept,
                choices: present.restrict(find_choices(requested_at)),
            },
            _ => AccessVerdict { disposition: DataDisposition::Kept, choices: present },
        }
    }
}
