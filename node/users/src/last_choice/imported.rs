//! The choices and facts in the rows of an import.
//!
//! A file states what the shop has on record, and seldom since when. The same file may come again every night, so its
//! refusal replaces a user's own permission only if something shows that it is the later one.

use bailiwick_base::injected_bug;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{
    AgeBand, Consent, GlobalPrivacyControl, ListPurpose, PersonalizationToggle as Toggle,
    SensitiveConsent,
};
use bailiwick_proto::validate::{ChoiceTimes, ConsentChange};

use super::purposes::DatedToggle;
use super::{BEFORE_ANY_CHOICE, PurposeSwitches, UserPrivacyState};
use crate::{AnswerMeaning, ConsentPatch, StoredRequestFacts, UserAnswer};

/// The answer that a user's rows give to one question.
#[derive(Debug, Clone, Copy)]
struct ImportedAnswer<T> {
    value: T,
    /// The time at which the user gave it, if a row says so.
    answered_at: Option<UnixMillis>,
    /// The time of the latest event in a row with this answer.
    event_at: Option<UnixMillis>,
}

impl<T: UserAnswer> ImportedAnswer<T> {
    fn from_row(
        value: Option<T>,
        answered_at: Option<UnixMillis>,
        event_at: Option<UnixMillis>,
    ) -> Option<Self> {
        Some(Self { value: value?, answered_at, event_at })
    }

    fn is_refusal(&self) -> bool {
        self.value.meaning() == AnswerMeaning::Refuses
    }

    /// Returns the change for a refusal that the last import did not have. Without a time, it is made now.
    fn patch_new_refusal(
        answer: Option<Self>,
        was_refused: Option<bool>,
        now: UnixMillis,
        build_patch: impl FnOnce(Option<T>, UnixMillis) -> ConsentPatch,
    ) -> Option<ConsentPatch> {
        let refusal = answer.filter(Self::is_refusal)?;
        let is_new = refusal.answered_at.is_some() || was_refused != Some(true);
        let requested_at = refusal.answered_at.map_or(now, |at| at.min(now));
        is_new.then(|| ConsentPatch {
            requested_at,
            ..build_patch(Some(refusal.value), requested_at)
        })
    }

    /// Joins the answers of two rows. A refusal outranks a permission, and that an open question.
    fn join(earlier: Option<Self>, later: Option<Self>) -> Option<Self> {
        let (Some(earlier), Some(later)) = (earlier, later) else { return earlier.or(later) };
        Some(if earlier.value.meaning() == later.value.meaning() {
            Self {
                value: if later.is_refusal() { later.value } else { earlier.value },
                answered_at: earlier.answered_at.max(later.answered_at),
                event_at: earlier.event_at.max(later.event_at),
            }
        } else if later.is_refusal() || earlier.value.meaning() == AnswerMeaning::Unanswered {
            later
        } else {
            earlier
        })
    }
}

/// The privacy choices that the rows of one user state together.
#[derive(Debug, Clone, Copy, Default)]
pub struct ImportedChoices {
    consent: Option<ImportedAnswer<Consent>>,
    sensitive: Option<ImportedAnswer<SensitiveConsent>>,
    toggle: Option<ImportedAnswer<Toggle>>,
    advertising: Option<ImportedAnswer<Toggle>>,
    notification: Option<ImportedAnswer<Toggle>>,
}

impl ImportedChoices {
    /// Returns the choices of one row. `event_at` is the time of its event.
    pub fn from_row(row: ConsentChange, times: ChoiceTimes, event_at: Option<UnixMillis>) -> Self {
        Self {
            consent: ImportedAnswer::from_row(row.consent, times.consent, event_at),
            sensitive: ImportedAnswer::from_row(row.sensitive, times.sensitive, event_at),
            toggle: ImportedAnswer::from_row(row.toggle, times.toggle, event_at),
            advertising: ImportedAnswer::from_row(row.advertising, times.advertising, event_at),
            notification: ImportedAnswer::from_row(row.notification, times.notification, event_at),
        }
    }

    /// Adds the choices of another row.
    pub fn add_row(&mut self, row: Self) {
        self.consent = ImportedAnswer::join(self.consent, row.consent);
        self.sensitive = ImportedAnswer::join(self.sensitive, row.sensitive);
        self.toggle = ImportedAnswer::join(self.toggle, row.toggle);
        self.advertising = ImportedAnswer::join(self.advertising, row.advertising);
        self.notification = ImportedAnswer::join(self.notification, row.notification);
    }

    /// Returns the refusals among these choices.
    #[must_use]
    pub fn select_refusals(self) -> Self {
        Self {
            consent: self.consent.filter(ImportedAnswer::is_refusal),
            sensitive: self.sensitive.filter(ImportedAnswer::is_refusal),
            toggle: self.toggle.filter(ImportedAnswer::is_refusal),
            advertising: self.advertising.filter(ImportedAnswer::is_refusal),
            notification: self.notification.filter(ImportedAnswer::is_refusal),
        }
    }

    /// Returns whether any answer is a refusal.
    pub fn has_refusal(self) -> bool {
        self.select_refusals().to_answers() != ConsentChange::default()
    }

    /// Returns the answers without their times.
    pub fn to_answers(self) -> ConsentChange {
        ConsentChange {
            consent: self.consent.map(|answer| answer.value),
            sensitive: self.sensitive.map(|answer| answer.value),
            toggle: self.toggle.map(|answer| answer.value),
            advertising: self.advertising.map(|answer| answer.value),
            notification: self.notification.map(|answer| answer.value),
        }
    }
}

/// The choices of an import, as they reach a user.
#[derive(Debug, Clone, Copy)]
pub struct ImportClaim {
    pub choices: ImportedChoices,
    pub now: UnixMillis,
    /// False before log version 17, whose records can't remember an import's answers.
    pub is_remembered: bool,
}

/// A user's stored answer to one question.
struct StoredAnswer<'a, T> {
    value: &'a mut T,
    at: &'a mut UnixMillis,
    /// Whether the last import has refused, if one has answered.
    was_refused: &'a mut Option<bool>,
}

impl<T: UserAnswer> StoredAnswer<'_, T> {
    fn merge(self, stated: Option<ImportedAnswer<T>>, can_permit: bool, now: UnixMillis) {
        let Some(stated) = stated else { return };
        let has_own_answer =
            self.value.meaning() != AnswerMeaning::Unanswered && *self.at > BEFORE_ANY_CHOICE;
        let has_own_permission = has_own_answer && self.value.meaning() == AnswerMeaning::Permits;
        let answered_at = stated.answered_at.filter(|at| *at <= now).unwrap_or_default();
        let answered_at = answered_at.max(BEFORE_ANY_CHOICE);

        match stated.value.meaning() {
            AnswerMeaning::Unanswered if T::IS_SWITCH && self.was_refused.is_some() => {
                *self.was_refused = Some(false);
            }
            AnswerMeaning::Unanswered if has_own_permission => {
                self.was_refused.get_or_insert(false);
            }
            AnswerMeaning::Unanswered => {}
            AnswerMeaning::Permits => {
                let is_open = self.value.meaning() == AnswerMeaning::Unanswered;
                if can_permit && is_open && *self.at <= answered_at {
                    *self.value = stated.value;
                    *self.at = answered_at;
                }
                *self.was_refused = Some(false);
            }
            AnswerMeaning::Refuses => {
                if !has_own_answer {
                    *self.value = stated.value;
                    *self.at = answered_at.max(*self.at);
                } else if has_own_permission && self.is_older_than(stated, now) {
                    *self.value = stated.value;
                    *self.at = stated.answered_at.map_or(now, |at| at.min(now)).max(*self.at);
                }
                *self.was_refused = Some(true);
            }
        }
    }

    /// Returns whether the user gave this answer before an import's refusal.
    fn is_older_than(&self, refusal: ImportedAnswer<T>, now: UnixMillis) -> bool {
        match (refusal.answered_at, *self.was_refused) {
            (Some(at), _) if at <= now => at >= *self.at,
            (_, Some(was_refused)) => !was_refused,
            // The exporter's clock is ahead, so the refusal counts as made now.
            (Some(_), None) => true,
            (None, None) => refusal.event_at.is_some_and(|at| *self.at < at && at <= now),
        }
    }
}

impl UserPrivacyState {
    /// Returns the refusals of an import that the new home of a user who has left must get, as changes with their times.
    /// This domain no longer knows the user's answers, so only an unchanged file counts as older than those.
    pub fn list_new_refusals(&self, stated: ImportedChoices, now: UnixMillis) -> Vec<ConsentPatch> {
        let last = self.choices.imported;
        let none = ConsentPatch::default();
        let patches = [
            ImportedAnswer::patch_new_refusal(stated.consent, last.consent, now, |consent, _| {
                ConsentPatch { consent, ..none }
            }),
            ImportedAnswer::patch_new_refusal(
                stated.sensitive,
                last.sensitive,
                now,
                |sensitive, _| ConsentPatch { sensitive, ..none },
            ),
            ImportedAnswer::patch_new_refusal(stated.toggle, last.toggle, now, |toggle, _| {
                ConsentPatch { toggle, ..none }
            }),
            ImportedAnswer::patch_new_refusal(
                stated.advertising,
                last.advertising,
                now,
                |off, at| ConsentPatch { purposes: PurposeSwitches::new(off, None, at), ..none },
            ),
            ImportedAnswer::patch_new_refusal(
                stated.notification,
                last.notification,
                now,
                |off, at| ConsentPatch { purposes: PurposeSwitches::new(None, off, at), ..none },
            ),
        ];
        patches.into_iter().flatten().collect()
    }

    /// Returns whether an import's permission can't apply, because the user has left or was once erased.
    fn bars_imported_permissions(&self) -> bool {
        self.erased_at.is_some() || self.has_left()
    }

    /// Returns the time at which an import's permission counts as requested. Any erasure that this state lacks is later,
    /// and stops it. After a known one it is only noted, so that the file's next refusal counts as new.
    pub fn date_imported_permission(&self) -> UnixMillis {
        match self.tombstone {
            Some(times) if self.bars_imported_permissions() => {
                UnixMillis(times.asked_ms).max(BEFORE_ANY_CHOICE)
            }
            _ => BEFORE_ANY_CHOICE,
        }
    }

    /// Returns whether the user permits something that an import refuses.
    pub fn contradicts(&self, imported: ImportedChoices) -> bool {
        let refusals = imported.select_refusals().to_answers();
        let own = &self.choices;
        let find_switch =
            |purpose| own.purposes.get(purpose).unwrap_or(DatedToggle::UNSET).toggle.meaning();
        [
            refusals.consent.map(|_| own.consent.meaning()),
            refusals.sensitive.map(|_| own.sensitive.meaning()),
            refusals.toggle.map(|_| own.toggle.meaning()),
            refusals.advertising.map(|_| find_switch(ListPurpose::Advertising)),
            refusals.notification.map(|_| find_switch(ListPurpose::Notification)),
        ]
        .contains(&Some(AnswerMeaning::Permits))
    }

    /// Merges facts that have no time. They can lower an age, and never raise one.
    pub(super) fn merge_imported_facts(&mut self, stated: &StoredRequestFacts) {
        let facts = self.facts.get_or_insert_with(|| stated.clone());
        facts.keep_younger_age(stated);
        if facts.age_band == AgeBand::Unknown && stated.age_band == AgeBand::Adult {
            facts.age_band = stated.age_band;
            facts.age_assurance = stated.age_assurance;
        }
        if stated.gpc == GlobalPrivacyControl::Sent {
            facts.gpc = stated.gpc;
        }
    }

    /// A permission fills only its own open question, and none after an erasure or a refusal of the whole profile. A
    /// refusal applies unless the user's own answer is the later one.
    pub(super) fn merge_imported_choices(&mut self, claim: &ImportClaim) {
        let ImportClaim { choices, now, is_remembered } = *claim;
        let is_erased = self.erased_at.is_some();
        if is_erased && injected_bug!(ErasureBarsRefusal) {
            return;
        }

        let before = self.choices.clone();
        let refuses_profile =
            before.consent.meaning() == AnswerMeaning::Refuses || before.toggle == Toggle::Off;
        let can_permit = !refuses_profile && !self.bars_imported_permissions();
        let own = &mut self.choices;
        let at = &mut own.answered_at;
        let mut last = own.imported;

        let was_refused = &mut last.consent;
        let stored = StoredAnswer { value: &mut own.consent, at: &mut at.consent, was_refused };
        stored.merge(choices.consent, can_permit, now);

        let was_refused = &mut last.sensitive;
        let stored = StoredAnswer { value: &mut own.sensitive, at: &mut at.sensitive, was_refused };
        stored.merge(choices.sensitive, can_permit, now);

        let was_refused = &mut last.toggle;
        let stored = StoredAnswer { value: &mut own.toggle, at: &mut at.toggle, was_refused };
        stored.merge(choices.toggle, can_permit, now);

        for (purpose, stated, was_refused) in [
            (ListPurpose::Advertising, choices.advertising, &mut last.advertising),
            (ListPurpose::Notification, choices.notification, &mut last.notification),
        ] {
            let mut switch = own.purposes.get(purpose).unwrap_or(DatedToggle::UNSET);
            let stored =
                StoredAnswer { value: &mut switch.toggle, at: &mut switch.at, was_refused };
            stored.merge(stated, can_permit, now);
            if switch != DatedToggle::UNSET {
                own.purposes.set(purpose, switch);
            }
        }

        if *own != before {
            own.requested_at = own.requested_at.max(own.last_answered_at());
        }
        // An answer that changes nothing must not store an unknown or erased user.
        if is_remembered && (self.has_records || *own != before) {
            own.imported = last;
        }
    }
}
