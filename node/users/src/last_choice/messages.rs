//! A user's choices in answers, and in the messages between homes.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{ListPurpose, SensitiveConsent};
use bailiwick_proto::peer::{Handover, PassedRefusals};
use bailiwick_proto::store::{ConsentRecord, PurposeSwitch};
use bailiwick_proto::v1;
use prost::Message as _;

use super::future_times::UNKNOWN_TIME;
use super::{DataOrigin, PurposeSwitches, UserPrivacyState};
use crate::consent_receipt::ReceiptFacts;
use crate::{AnswerMeaning, AnswerTimes, CommandRefusal, ConsentPatch, PrivacyChoices, UserAnswer};

/// The error itself could show a personal value.
fn hide_unreadable<E>(_: E) -> CommandRefusal {
    CommandRefusal::malformed("the choices from another home can't be read")
}

fn refusal_to_text(answer: Option<impl UserAnswer + ToString>) -> Option<String> {
    answer.filter(|it| it.meaning() == AnswerMeaning::Refuses).map(|it| it.to_string())
}

/// Returns the time of an answer in RFC 3339, if there is an answer and its time is known.
fn date_answer(answer: impl UserAnswer, at: UnixMillis) -> Option<String> {
    if answer.meaning() == AnswerMeaning::Unanswered || at <= UNKNOWN_TIME {
        return None;
    }
    jiff::Timestamp::from_millisecond(at.0).ok().map(|time| time.to_string())
}

fn parse_refusal<T: UserAnswer + std::str::FromStr>(
    text: Option<&str>,
) -> Result<T, CommandRefusal> {
    let answer = text.map(str::parse::<T>).transpose().map_err(hide_unreadable)?;
    Ok(answer.map_or(T::UNANSWERED, T::without_permission))
}

impl ConsentPatch {
    /// Returns the answers of this change that refuse nothing, if it has any.
    pub fn without_refusals(self) -> Option<Self> {
        let patch = Self {
            consent: self.consent.filter(|it| it.meaning() != AnswerMeaning::Refuses),
            sensitive: self.sensitive.filter(|it| it.meaning() != AnswerMeaning::Refuses),
            toggle: self.toggle.filter(|it| it.meaning() != AnswerMeaning::Refuses),
            purposes: self.purposes.select(|_, it| it.toggle.meaning() != AnswerMeaning::Refuses),
            ..self
        };
        patch.has_answer().then_some(patch)
    }

    /// Returns whether each answer of this change is a refusal.
    pub fn only_refuses(&self) -> bool {
        self.without_refusals().is_none()
    }

    /// Returns the refusals of this change, if it has any.
    pub(crate) fn select_refusals(self) -> Option<Self> {
        let patch = Self {
            consent: self.consent.filter(|it| it.meaning() == AnswerMeaning::Refuses),
            sensitive: self.sensitive.filter(|it| it.meaning() == AnswerMeaning::Refuses),
            toggle: self.toggle.filter(|it| it.meaning() == AnswerMeaning::Refuses),
            purposes: self.purposes.select_off(),
            ..self
        };
        patch.has_answer().then_some(patch)
    }

    fn has_answer(&self) -> bool {
        self.consent.is_some()
            || self.sensitive.is_some()
            || self.toggle.is_some()
            || self.purposes != PurposeSwitches::default()
    }

    /// Returns the refusals of this change, for another home.
    pub fn to_refusals(&self) -> PassedRefusals {
        PassedRefusals {
            consent: refusal_to_text(self.consent),
            sensitive: refusal_to_text(self.sensitive),
            toggle: refusal_to_text(self.toggle),
            purposes_off: self.purposes.name_off(),
            ..PassedRefusals::default()
        }
    }
}

impl PrivacyChoices {
    /// Returns the answers as the user has given them.
    pub fn to_proto(&self) -> v1::Consent {
        let sensitive = match self.sensitive {
            // `na` says that nothing sensitive is known. It is no choice of the user.
            SensitiveConsent::NotApplicable => SensitiveConsent::Unset,
            other => other,
        };
        let name_switch = |purpose| self.purposes.get(purpose).map(|it| it.toggle.to_string());
        let purposes = (self.purposes != PurposeSwitches::default()).then(|| v1::PurposeSwitches {
            advertising: name_switch(ListPurpose::Advertising),
            notification: name_switch(ListPurpose::Notification),
        });
        v1::Consent {
            consent: self.consent.to_string(),
            sensitive: sensitive.to_string(),
            toggle: self.toggle.to_string(),
            purposes,
            ..v1::Consent::default()
        }
    }
}

impl UserPrivacyState {
    /// Returns the answers as the user has given them.
    pub fn to_consent(&self) -> v1::Consent {
        self.choices.to_proto()
    }

    /// Returns the answers for an export, with the times at which the user gave them.
    pub fn to_dated_consent(&self) -> v1::Consent {
        let own = &self.choices;
        let date_switch = |purpose| {
            own.purposes.get(purpose).and_then(|switch| date_answer(switch.toggle, switch.at))
        };
        let times = v1::ChoiceTimes {
            consent: date_answer(own.consent, own.answered_at.consent),
            sensitive: date_answer(own.sensitive, own.answered_at.sensitive),
            toggle: date_answer(own.toggle, own.answered_at.toggle),
            advertising: date_switch(ListPurpose::Advertising),
            notification: date_switch(ListPurpose::Notification),
        };
        let answered_at = (times != v1::ChoiceTimes::default()).then_some(times);
        v1::Consent { answered_at, ..own.to_proto() }
    }

    /// Returns what a receipt tells other domains, for a token that was issued by that time.
    pub fn to_receipt(&self, issued_at_max: Option<UnixMillis>) -> ReceiptFacts {
        ReceiptFacts {
            choices: self.check_access(DataOrigin::from_request(issued_at_max)).choices,
            revision: self.choices.revision,
            child_age: self.minor_age().map(|(band, _)| band),
        }
    }

    /// Returns the time that a notice of a reset names.
    pub fn to_reset_notice(&self) -> Option<UnixMillis> {
        self.history_deleted_until
    }

    /// Returns the choices for another home. A user with neither records nor refusals gets the choices of an unknown id.
    pub fn to_handover(&self, has_records: bool) -> Handover {
        // A tombstone from before log version 9 may be that of a move.
        let erased_at = self.erased_at.filter(|_| self.tombstone.is_some_and(|it| it.has_cause));
        let handover = Handover {
            erased_ms: erased_at.map_or(0, |at| at.0),
            forgotten_ms: self.history_deleted_until.map(|at| at.0),
            ..Handover::default()
        };
        if !has_records && !self.has_chosen() {
            return handover;
        }
        let ConsentRecord { consent, sensitive, toggle, asked_ms, answered_ms, purposes, .. } =
            self.choices.to_record();
        let purposes = purposes.iter().map(PurposeSwitch::encode_to_vec).collect();
        Handover { consent, sensitive, toggle, asked_ms, answered_ms, purposes, ..handover }
    }

    /// Reads the choices that another home has sent.
    ///
    /// # Errors
    /// [`CommandRefusal`] for a value that this release does not know, here and below.
    pub fn from_handover(handover: &Handover) -> Result<Self, CommandRefusal> {
        let erased_at = Some(UnixMillis(handover.erased_ms)).filter(|at| at.0 > 0);
        let history_deleted_until = handover.forgotten_ms.map(UnixMillis).max(erased_at);
        let known = Self { erased_at, history_deleted_until, ..Self::default() };
        if handover.consent.is_empty() {
            return Ok(known);
        }
        let purposes = handover.purposes.iter().map(|row| PurposeSwitch::decode(row.as_slice()));
        let row = ConsentRecord {
            consent: handover.consent.clone(),
            sensitive: handover.sensitive.clone(),
            toggle: handover.toggle.clone(),
            asked_ms: handover.asked_ms,
            answered_ms: handover.answered_ms.clone(),
            purposes: purposes.collect::<Result<_, _>>().map_err(hide_unreadable)?,
            ..ConsentRecord::default()
        };
        Ok(Self { choices: PrivacyChoices::from_record(&row).map_err(hide_unreadable)?, ..known })
    }

    /// Reads the refusals that another home has passed on. The user made them at this time.
    pub fn from_refusals(
        refusals: &PassedRefusals,
        at: UnixMillis,
    ) -> Result<Self, CommandRefusal> {
        let choices = PrivacyChoices {
            consent: parse_refusal(refusals.consent.as_deref())?,
            sensitive: parse_refusal(refusals.sensitive.as_deref())?,
            toggle: parse_refusal(refusals.toggle.as_deref())?,
            purposes: PurposeSwitches::from_names_off(&refusals.purposes_off, at),
            answered_at: AnswerTimes { consent: at, sensitive: at, toggle: at },
            ..PrivacyChoices::default()
        };
        Ok(Self { choices, ..Self::default() })
    }
}
