//! Choices whose stored times lie in the future, because a clock was ahead when they were made.
//!
//! Such a time says nothing about the order of two choices. So it never stops a refusal, and it makes no permission
//! newer than one. A refusal keeps its time until the user chooses again.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::limits::RIGHT_CLOCK_SKEW_MS_MAX;

use super::purposes::DatedToggle;
use super::{BEFORE_ANY_CHOICE, UserPrivacyState};
use crate::{AnswerMeaning, CommandRefusal, ConsentPatch, PrivacyChoices, UserAnswer as _};

/// The time of a permission whose stored time can't be true. Only an import's answers are older.
pub(super) const UNKNOWN_TIME: UnixMillis = UnixMillis(BEFORE_ANY_CHOICE.0 + 1);

/// Returns whether no right clock can have shown this time yet.
pub(crate) fn is_impossible(at: UnixMillis, now: UnixMillis) -> bool {
    at > now.plus_ms(RIGHT_CLOCK_SKEW_MS_MAX)
}

/// Returns whether a request with this time was made just now, as far as clocks can tell.
pub(crate) fn is_present(at: UnixMillis, now: UnixMillis) -> bool {
    at.0.abs_diff(now.0) <= RIGHT_CLOCK_SKEW_MS_MAX.unsigned_abs()
}

impl UserPrivacyState {
    /// Returns the state in which each permission and adult age from the future is older than all that restricts.
    #[must_use]
    pub fn doubt_future_times(mut self, now: UnixMillis) -> Self {
        self.choices.doubt_future_permissions(now);
        if let Some(facts) = &mut self.facts
            && !facts.is_minor()
            && is_impossible(facts.stated_at, now)
        {
            facts.stated_at = UNKNOWN_TIME;
        }
        self
    }
}

impl PrivacyChoices {
    /// Returns the time under which `patch` follows these choices, and corrects the stored times that can't be true.
    /// `is_erased` says whether the user has ever asked for an erasure.
    ///
    /// # Errors
    /// [`CommandRefusal`] for a permission from the future that may be older than a refusal or the erasure.
    pub(crate) fn date_patch(
        &mut self,
        patch: &ConsentPatch,
        is_erased: bool,
        now: UnixMillis,
    ) -> Result<UnixMillis, CommandRefusal> {
        let stated = if patch.requested_at.0 == 0 { now } else { patch.requested_at };
        // Such a patch was derived from the stored choices, and its proposer has doubted their times in the same way.
        if patch.carried_times.is_some() {
            self.doubt_future_permissions(now);
            return Ok(stated);
        }

        let is_refusal = patch.only_refuses();
        let may_follow_refusal = self.has_refusal() || is_erased && !self.has_permission();
        if is_impossible(stated, now) && !is_refusal && may_follow_refusal {
            return Err(CommandRefusal::clock_behind());
        }

        let requested_at = if is_impossible(stated, now) { now } else { stated };
        if is_refusal || is_present(requested_at, now) {
            self.replace_impossible_times(requested_at.min(now), now);
        }

        let last_at = self.left_at.map_or(self.requested_at, |at| at.max(self.requested_at));
        Ok(if is_refusal && last_at > now {
            requested_at.max(last_at)
        } else if is_refusal || requested_at < last_at {
            requested_at
        } else {
            // A permission gets no time ahead of the leader's, so that it outranks no later refusal.
            requested_at.min(now).max(last_at)
        })
    }

    fn doubt_future_permissions(&mut self, now: UnixMillis) {
        if is_impossible(self.requested_at, now) {
            self.change_times(now, |meaning, at| match meaning {
                AnswerMeaning::Refuses => at,
                AnswerMeaning::Permits | AnswerMeaning::Unanswered => UNKNOWN_TIME,
            });
        }
    }

    fn replace_impossible_times(&mut self, replacement: UnixMillis, now: UnixMillis) {
        if is_impossible(self.requested_at, now) {
            self.change_times(now, |_, _| replacement);
        }
        self.left_at = self.left_at.map(|at| if is_impossible(at, now) { replacement } else { at });
        self.earlier.replace_impossible_times(replacement, now);
    }

    /// Gives each answer with an impossible time the one that `change` returns for it.
    fn change_times(
        &mut self,
        now: UnixMillis,
        change: impl Fn(AnswerMeaning, UnixMillis) -> UnixMillis,
    ) {
        let times = &mut self.answered_at;
        for (meaning, at) in [
            (self.consent.meaning(), &mut times.consent),
            (self.sensitive.meaning(), &mut times.sensitive),
            (self.toggle.meaning(), &mut times.toggle),
        ] {
            if is_impossible(*at, now) {
                *at = change(meaning, *at);
            }
        }
        for (purpose, switch) in self.purposes.iter() {
            if is_impossible(switch.at, now) {
                let at = change(switch.toggle.meaning(), switch.at);
                self.purposes.set(purpose, DatedToggle { at, ..switch });
            }
        }
        self.requested_at = self.last_answered_at().max(UNKNOWN_TIME);
    }
}
