//! The choices by which a decision is made: now, or at an earlier time.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{
    Consent, ListPurpose, ParseEnumError, PersonalizationToggle as Toggle, SensitiveConsent,
};
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::store::EarlierAnswers;

use super::{PurposeSwitches, is_impossible};
use crate::{AnswerMeaning, PrivacyChoices, UserAnswer};

/// No event waits longer in a buffer.
const HISTORY_AGE_MS_MAX: i64 = 2 * DAY_MS;
/// With one more entry, the oldest two become one that has the stricter answers of both.
const HISTORY_ENTRIES_MAX: usize = 8;

/// The answers that a decision reads. Only [`super::UserPrivacyState::check_access`] and a consent receipt give those of a user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChoicesInForce {
    /// Consent to the use of stored data.
    pub consent: Consent,
    /// Consent to the use of sensitive attributes.
    pub sensitive: SensitiveConsent,
    /// The personalization switch.
    pub toggle: Toggle,
    pub(crate) purposes: PurposeSwitches,
}

impl Default for ChoicesInForce {
    fn default() -> Self {
        PrivacyChoices::default().to_in_force()
    }
}

impl ChoicesInForce {
    /// Returns the switch for a list. It is off if the user has switched off all lists, or those of this purpose.
    pub fn toggle_for(&self, purpose: ListPurpose) -> Toggle {
        match self.purposes.get(purpose) {
            Some(switch) if switch.toggle == Toggle::Off => Toggle::Off,
            _ => self.toggle,
        }
    }

    /// Returns the stricter of two answers to each question.
    pub(crate) fn restrict(self, other: Self) -> Self {
        let mut consent = choose_stricter(self.consent, other.consent);
        // A guardian's consent opens more than a child's own.
        if consent == Consent::Parental && other.consent == Consent::Granted {
            consent = other.consent;
        }
        Self {
            consent,
            sensitive: choose_stricter(self.sensitive, other.sensitive),
            toggle: choose_stricter(self.toggle, other.toggle),
            purposes: self.purposes,
        }
    }

    /// Returns these answers, but each refusal of `other` instead of one.
    pub(super) fn add_refusals(self, other: &PrivacyChoices) -> Self {
        Self {
            consent: prefer_refusal(self.consent, other.consent),
            sensitive: prefer_refusal(self.sensitive, other.sensitive),
            toggle: prefer_refusal(self.toggle, other.toggle),
            purposes: other.purposes,
        }
    }
}

fn choose_stricter<T: UserAnswer>(own: T, other: T) -> T {
    if own.meaning() == AnswerMeaning::Permits && other.meaning() == AnswerMeaning::Unanswered {
        other
    } else {
        prefer_refusal(own, other)
    }
}

fn prefer_refusal<T: UserAnswer>(own: T, other: T) -> T {
    if other.meaning() == AnswerMeaning::Refuses { other } else { own }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct HistoryEntry {
    choices: ChoicesInForce,
    until: UnixMillis,
}

/// The choices before a user's last changes, oldest first.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct ChoiceHistory(Vec<HistoryEntry>);

impl ChoiceHistory {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Notes that these choices end.
    pub(crate) fn add_entry(&mut self, choices: ChoicesInForce, until: UnixMillis) {
        self.0.retain(|entry| entry.until > until.plus_ms(-HISTORY_AGE_MS_MAX));
        if self.0.len() >= HISTORY_ENTRIES_MAX
            && let [oldest, next, ..] = self.0.as_mut_slice()
        {
            next.choices = next.choices.restrict(oldest.choices);
            self.0.remove(0);
        }
        let choices = ChoicesInForce { purposes: PurposeSwitches::default(), ..choices };
        self.0.push(HistoryEntry { choices, until });
    }

    /// Lets the choices that end at an impossible time end at `replacement`.
    pub(super) fn replace_impossible_times(&mut self, replacement: UnixMillis, now: UnixMillis) {
        for entry in &mut self.0 {
            if is_impossible(entry.until, now) {
                entry.until = replacement;
            }
        }
    }

    /// Returns the choices at a time, if they have changed since.
    pub(super) fn find_choices(&self, at: UnixMillis) -> Option<ChoicesInForce> {
        self.0.iter().find(|entry| entry.until > at).map(|entry| entry.choices)
    }

    pub(crate) fn from_rows(rows: &[EarlierAnswers]) -> Result<Self, ParseEnumError> {
        let mut entries = Vec::with_capacity(rows.len());
        for row in rows {
            let choices = ChoicesInForce {
                consent: row.consent.parse()?,
                sensitive: row.sensitive.parse()?,
                toggle: row.toggle.parse()?,
                purposes: PurposeSwitches::default(),
            };
            entries.push(HistoryEntry { choices, until: UnixMillis(row.until_ms) });
        }
        Ok(Self(entries))
    }

    pub(crate) fn to_rows(&self) -> Vec<EarlierAnswers> {
        self.0
            .iter()
            .map(|HistoryEntry { choices, until }| EarlierAnswers {
                consent: choices.consent.to_string(),
                sensitive: choices.sensitive.to_string(),
                toggle: choices.toggle.to_string(),
                until_ms: until.0,
            })
            .collect()
    }
}
