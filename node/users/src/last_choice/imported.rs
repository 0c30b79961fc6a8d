//! The choices and facts in the rows of an import. They have no time, so they count as older than any choice in an app.

use bailiwick_base::injected_bug;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{AgeBand, GlobalPrivacyControl, ListPurpose};
use bailiwick_proto::validate::ConsentChange;

use super::purposes::DatedToggle;
use super::{BEFORE_ANY_CHOICE, UserPrivacyState};
use crate::{AnswerMeaning, PrivacyChoices, StoredRequestFacts, UserAnswer};

impl UserPrivacyState {
    /// Returns the answers that only an import's rows have set, to merge them into the stored ones.
    pub fn to_imported_choices(&self) -> ConsentChange {
        let find_switch = |purpose| self.choices.purposes.get(purpose).map(|it| it.toggle);
        ConsentChange {
            consent: Some(self.choices.consent),
            sensitive: Some(self.choices.sensitive),
            toggle: Some(self.choices.toggle),
            advertising: find_switch(ListPurpose::Advertising),
            notification: find_switch(ListPurpose::Notification),
        }
    }

    /// Returns whether any answer is a permission.
    pub fn has_permission(&self) -> bool {
        let mut switches = self.choices.purposes.iter().map(|(_, switch)| switch.toggle.meaning());
        self.choices.has_permission() || switches.any(|meaning| meaning == AnswerMeaning::Permits)
    }

    /// Returns whether any answer is a refusal.
    pub fn has_refusal(&self) -> bool {
        let own = &self.choices;
        let switches = own.purposes.iter().map(|(_, switch)| switch.toggle.meaning());
        [own.consent.meaning(), own.sensitive.meaning(), own.toggle.meaning()]
            .into_iter()
            .chain(switches)
            .any(|meaning| meaning == AnswerMeaning::Refuses)
    }

    /// A permission counts only for a user who has never answered. A refusal answers an open question, and replaces the
    /// answer of an earlier row.
    pub(super) fn merge_import(&mut self, stated: &StoredRequestFacts, choices: ConsentChange) {
        let facts = self.facts.get_or_insert_with(|| stated.clone());
        facts.keep_younger_age(stated);
        if facts.age_band == AgeBand::Unknown && stated.age_band == AgeBand::Adult {
            facts.age_band = stated.age_band;
            facts.age_assurance = stated.age_assurance;
        }
        if stated.gpc == GlobalPrivacyControl::Sent {
            facts.gpc = stated.gpc;
        }

        let is_erased = self.erased_at.is_some();
        if is_erased && injected_bug!(ErasureBarsRefusal) {
            return;
        }
        let can_permit = self.choices == PrivacyChoices::default() && !is_erased;
        let own = &mut self.choices;
        let at = &mut own.answered_at;
        merge_answer(&mut own.consent, &mut at.consent, choices.consent, can_permit);
        merge_answer(&mut own.sensitive, &mut at.sensitive, choices.sensitive, can_permit);
        merge_answer(&mut own.toggle, &mut at.toggle, choices.toggle, can_permit);
        for (purpose, stated) in [
            (ListPurpose::Advertising, choices.advertising),
            (ListPurpose::Notification, choices.notification),
        ] {
            let mut switch = own.purposes.get(purpose).unwrap_or(DatedToggle::UNSET);
            merge_answer(&mut switch.toggle, &mut switch.at, stated, can_permit);
            if switch != DatedToggle::UNSET {
                own.purposes.set(purpose, switch);
            }
        }
        own.requested_at = own.requested_at.max(own.last_answered_at().min(BEFORE_ANY_CHOICE));
    }
}

fn merge_answer<T: UserAnswer>(
    own: &mut T,
    answered_at: &mut UnixMillis,
    stated: Option<T>,
    can_permit: bool,
) {
    let Some(stated) = stated else { return };
    let applies = match stated.meaning() {
        AnswerMeaning::Unanswered => false,
        AnswerMeaning::Permits => can_permit,
        AnswerMeaning::Refuses => {
            own.meaning() == AnswerMeaning::Unanswered || *answered_at <= BEFORE_ANY_CHOICE
        }
    };
    if applies {
        *own = stated;
        *answered_at = BEFORE_ANY_CHOICE.max(*answered_at);
    }
}
