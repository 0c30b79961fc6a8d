//! The consent, the personalization switch and the declared interests of a user.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::limits;
use bailiwick_core::policy::{
    ClosedEnum as _, Consent, ParseEnumError, PersonalizationToggle, SensitiveConsent,
};
use bailiwick_proto::store::{ConsentChange, ConsentRecord, ImportedRefusals, InterestsRecord};
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use super::outcome::{CommandRefusal, RequestTime};
use super::schema::{FORMAT, RECORD_BYTES_MAX};
use crate::last_choice::ChoiceHistory;
use crate::{
    AnswerMeaning, AnswerTimes, ChoicesInForce, PurposeSwitches, UserAnswer, UserClaim,
    UserPrivacyState,
};

/// The current choices of a user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PrivacyChoices {
    /// Consent to the use of stored data.
    pub(crate) consent: Consent,
    /// Consent to the use of sensitive attributes.
    pub(crate) sensitive: SensitiveConsent,
    /// The personalization switch.
    pub(crate) toggle: PersonalizationToggle,
    /// The log index of the last change, 0 before the first.
    pub(crate) revision: u64,
    /// The time of that change.
    pub(crate) changed_at: UnixMillis,
    /// The time at which the user asked for the current choices, by the clock of the edge that received the
    /// request.
    pub(crate) requested_at: UnixMillis,
    /// The time of each answer.
    pub(crate) answered_at: AnswerTimes,
    /// The time at which the user moved to another domain. The records here teach nothing since.
    pub(crate) left_at: Option<UnixMillis>,
    pub(crate) purposes: PurposeSwitches,
    pub(crate) earlier: ChoiceHistory,
    /// The last answers of imports. A file that repeats its refusal overrides no later permission.
    pub(crate) imported: ImportedRefusals,
}

impl Default for PrivacyChoices {
    fn default() -> Self {
        Self {
            consent: Consent::None,
            // No app has asked the user, and no sensitive attribute is known.
            sensitive: SensitiveConsent::NotApplicable,
            toggle: PersonalizationToggle::Unset,
            revision: 0,
            changed_at: UnixMillis(0),
            requested_at: UnixMillis(0),
            answered_at: AnswerTimes::default(),
            left_at: None,
            purposes: PurposeSwitches::default(),
            earlier: ChoiceHistory::default(),
            imported: ImportedRefusals::default(),
        }
    }
}

impl PrivacyChoices {
    /// Reads a record. A value that this version doesn't know is an error, never a guess.
    pub(crate) fn from_record(row: &ConsentRecord) -> Result<Self, ParseEnumError> {
        let consent: Consent = row.consent.parse()?;
        let sensitive: SensitiveConsent = row.sensitive.parse()?;
        let toggle: PersonalizationToggle = row.toggle.parse()?;
        // A record from before log version 9 has one time for all its answers.
        let date = |meaning| {
            UnixMillis(if meaning == AnswerMeaning::Unanswered { 0 } else { row.asked_ms })
        };
        let answered_at = AnswerTimes::from_stored(&row.answered_ms).unwrap_or(AnswerTimes {
            consent: date(consent.meaning()),
            sensitive: date(sensitive.meaning()),
            toggle: date(toggle.meaning()),
        });
        Ok(Self {
            consent,
            sensitive,
            toggle,
            answered_at,
            left_at: parse_optional_time(row.left_ms),
            revision: row.revision,
            changed_at: UnixMillis(row.changed_ms),
            requested_at: UnixMillis(row.asked_ms),
            purposes: PurposeSwitches::from_rows(&row.purposes)?,
            earlier: ChoiceHistory::from_rows(&row.earlier)?,
            imported: row.imported.unwrap_or_default(),
        })
    }

    pub(crate) fn to_record(&self) -> ConsentRecord {
        ConsentRecord {
            answered_ms: self.answered_at.to_stored(),
            left_ms: self.left_at.map_or(0, |at| at.0),
            format: FORMAT,
            consent: self.consent.as_str().to_owned(),
            sensitive: self.sensitive.as_str().to_owned(),
            toggle: self.toggle.as_str().to_owned(),
            revision: self.revision,
            changed_ms: self.changed_at.0,
            purposes: self.purposes.to_rows(),
            earlier: self.earlier.to_rows(),
            imported: Some(self.imported).filter(|it| *it != ImportedRefusals::default()),
            asked_ms: self.requested_at.0,
        }
    }

    /// Returns the answers by which requests are decided. A former home hears of no refusal, so there the switch is off.
    pub(crate) fn to_in_force(&self) -> ChoicesInForce {
        let Self { consent, sensitive, purposes, .. } = *self;
        let toggle = if self.left_at.is_some() { PersonalizationToggle::Off } else { self.toggle };
        ChoicesInForce { consent, sensitive, toggle, purposes }
    }

    pub(crate) fn last_answered_at(&self) -> UnixMillis {
        self.purposes.iter().map(|(_, switch)| switch.at).fold(self.answered_at.latest(), Ord::max)
    }

    /// Returns whether one of the answers permits something.
    pub(crate) fn has_permission(&self) -> bool {
        [self.consent.meaning(), self.sensitive.meaning(), self.toggle.meaning()]
            .contains(&AnswerMeaning::Permits)
    }

    /// Returns the meaning of each answer, including the switches of single purposes.
    pub(crate) fn list_meanings(&self) -> impl Iterator<Item = AnswerMeaning> {
        let switches = self.purposes.iter().map(|(_, switch)| switch.toggle.meaning());
        [self.consent.meaning(), self.sensitive.meaning(), self.toggle.meaning()]
            .into_iter()
            .chain(switches)
    }

    pub(crate) fn has_refusal(&self) -> bool {
        self.list_meanings().any(|meaning| meaning == AnswerMeaning::Refuses)
    }

    /// Returns the state after `patch`. A patch that changes nothing keeps the revision.
    ///
    /// # Errors
    /// [`CommandRefusal`] if the user has made a later choice.
    pub(crate) fn apply_patch(
        &self,
        patch: &ConsentPatch,
        context: PatchContext,
    ) -> Result<Self, CommandRefusal> {
        let PatchContext { revision, version, changed_at, doubts_future_times, is_erased } =
            context;
        let mut known = UserPrivacyState { choices: self.clone(), ..UserPrivacyState::default() };
        let requested_at = if doubts_future_times {
            known.choices.date_patch(patch, is_erased, changed_at)?
        } else if patch.requested_at.0 == 0 {
            changed_at
        } else {
            // An edge whose clock is ahead must not block later changes at other edges.
            patch.requested_at.min(changed_at)
        };
        let merge =
            |requested_at| known.merge(UserClaim::App(&ConsentPatch { requested_at, ..*patch }));
        let time = RequestTime { stated: patch.requested_at, lowered: requested_at };
        let mut after = CommandRefusal::check_request_time(time, merge)?.choices;
        // Replicas of release 0.3 end a departure with any answer about consent, and with no other.
        if version < LogVersion::PERSONS && patch.carried_times.is_none() {
            after.left_at = if patch.consent.is_none() { self.left_at } else { None };
        }
        let effect = |state: &Self| (state.consent, state.sensitive, state.toggle, state.left_at);
        if effect(&after) != effect(self) && version >= LogVersion::RECORD_OWNERS {
            // The times in a merged patch are those of other ids and homes.
            let until = if patch.carried_times.is_some() { changed_at } else { requested_at };
            after
                .earlier
                .add_entry(self.to_in_force(), after.left_at.map_or(until, |at| at.max(until)));
        }
        let is_same = effect(&after) == effect(self) && after.purposes == self.purposes;
        Ok(if is_same { after } else { Self { revision, changed_at, ..after } })
    }

    /// Returns the patch that leads to `merged`, if that differs. The group refuses it after a later choice.
    pub(crate) fn derive_patch(&self, merged: &Self) -> Option<ConsentPatch> {
        (merged != self).then(|| ConsentPatch {
            consent: Some(merged.consent).filter(|new| *new != self.consent),
            sensitive: Some(merged.sensitive).filter(|new| *new != self.sensitive),
            toggle: Some(merged.toggle).filter(|new| *new != self.toggle),
            purposes: merged
                .purposes
                .select(|purpose, new| self.purposes.get(purpose) != Some(new)),
            requested_at: merged.requested_at.max(crate::BEFORE_ANY_CHOICE),
            carried_times: Some(CarriedTimes {
                answered_at: merged.answered_at,
                left_at: merged.left_at,
            }),
            imported: Some(merged.imported).filter(|new| *new != self.imported),
        })
    }
}

/// The command in which a patch is applied.
#[derive(Clone, Copy)]
pub(crate) struct PatchContext {
    /// The command's log index.
    pub(crate) revision: u64,
    pub(crate) version: LogVersion,
    pub(crate) changed_at: UnixMillis,
    pub(crate) doubts_future_times: bool,
    /// Whether the user has ever asked for an erasure.
    pub(crate) is_erased: bool,
}

fn parse_optional_time(ms: i64) -> Option<UnixMillis> {
    (ms > 0).then_some(UnixMillis(ms))
}

/// A change of a user's choices. Absent fields stay as they are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ConsentPatch {
    /// Consent to the use of stored data.
    pub consent: Option<Consent>,
    /// Consent to the use of sensitive attributes.
    pub sensitive: Option<SensitiveConsent>,
    /// The personalization switch.
    pub toggle: Option<PersonalizationToggle>,
    /// The switches of single purposes.
    pub purposes: PurposeSwitches,
    /// The time at which the user asked, by the clock of the edge that received the request. If it is 0, the
    /// time at which the change is applied counts.
    pub requested_at: UnixMillis,
    /// The timestamps of the answers, if the patch comes from a move or an import.
    pub carried_times: Option<CarriedTimes>,
    /// The last answers of imports, if an import changes them.
    pub imported: Option<ImportedRefusals>,
}

/// The timestamps that a patch brings from a move or an import.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CarriedTimes {
    /// The time of each answer.
    pub answered_at: AnswerTimes,
    /// The time at which the user moved away, if they have.
    pub left_at: Option<UnixMillis>,
}

impl ConsentPatch {
    /// Returns whether the patch permits something.
    pub fn has_permission(&self) -> bool {
        let meanings = [
            self.consent.map(UserAnswer::meaning),
            self.sensitive.map(UserAnswer::meaning),
            self.toggle.map(UserAnswer::meaning),
        ];
        meanings.contains(&Some(AnswerMeaning::Permits))
    }

    pub(crate) fn from_change(change: &ConsentChange) -> Result<Self, CommandRefusal> {
        let bad = |error: ParseEnumError| CommandRefusal::malformed(error.to_string());
        let patch = Self {
            consent: change.consent.as_deref().map(str::parse).transpose().map_err(bad)?,
            sensitive: change.sensitive.as_deref().map(str::parse).transpose().map_err(bad)?,
            toggle: change.toggle.as_deref().map(str::parse).transpose().map_err(bad)?,
            purposes: PurposeSwitches::from_rows(&change.purposes).map_err(bad)?,
            requested_at: UnixMillis(change.asked_ms),
            carried_times: AnswerTimes::from_stored(&change.answered_ms).map(|answered_at| {
                CarriedTimes { answered_at, left_at: change.left_ms.and_then(parse_optional_time) }
            }),
            imported: change.imported,
        };
        patch.validate()
    }

    pub(crate) fn to_change(self) -> ConsentChange {
        ConsentChange {
            consent: self.consent.map(|choice| choice.as_str().to_owned()),
            sensitive: self.sensitive.map(|choice| choice.as_str().to_owned()),
            toggle: self.toggle.map(|choice| choice.as_str().to_owned()),
            asked_ms: self.requested_at.0,
            answered_ms: self
                .carried_times
                .map(|times| times.answered_at.to_stored())
                .unwrap_or_default(),
            purposes: self.purposes.to_rows(),
            left_ms: self.carried_times.and_then(|times| Some(times.left_at?.0)),
            imported: self.imported,
        }
    }

    /// Checks the patch. `na` means that no sensitive attribute is known, so a user can't choose it.
    pub(crate) fn validate(self) -> Result<Self, CommandRefusal> {
        if self.sensitive == Some(SensitiveConsent::NotApplicable) {
            return Err(CommandRefusal::malformed("sensitive is `na`, allowed: unset, yes, no"));
        }
        Ok(self)
    }
}

/// The interests that a user has declared. A change replaces all of them.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct DeclaredInterests {
    pub categories: Vec<String>,
    pub creators: Vec<String>,
    pub languages: Vec<String>,
}

impl std::fmt::Debug for DeclaredInterests {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DeclaredInterests([redacted])")
    }
}

impl From<InterestsRecord> for DeclaredInterests {
    fn from(row: InterestsRecord) -> Self {
        Self { categories: row.categories, creators: row.creators, languages: row.languages }
    }
}

impl DeclaredInterests {
    /// Returns the record, if the interests are within the limits.
    pub(crate) fn to_record(&self) -> Result<InterestsRecord, CommandRefusal> {
        check_texts("categories", &self.categories, limits::CATEGORY_BYTES_MAX)?;
        check_texts("creators", &self.creators, limits::TITLE_BYTES_MAX)?;
        check_texts("languages", &self.languages, limits::CATEGORY_BYTES_MAX)?;
        let row = InterestsRecord {
            format: FORMAT,
            categories: self.categories.clone(),
            creators: self.creators.clone(),
            languages: self.languages.clone(),
        };
        match row.encoded_len() {
            bytes if bytes > RECORD_BYTES_MAX => Err(CommandRefusal::malformed(format!(
                "interests have {bytes} bytes, at most {RECORD_BYTES_MAX} fit"
            ))),
            _ => Ok(row),
        }
    }
}

fn check_texts(what: &str, list: &[String], bytes_max: usize) -> Result<(), CommandRefusal> {
    if list.len() > limits::CATEGORIES_MAX {
        let reason =
            format!("{what} has {} entries, at most {}", list.len(), limits::CATEGORIES_MAX);
        return Err(CommandRefusal::malformed(reason));
    }
    match list.iter().position(|text| text.is_empty() || text.len() > bytes_max) {
        Some(at) => Err(CommandRefusal::malformed(format!(
            "{what}[{at}] is empty or over {bytes_max} bytes"
        ))),
        None => Ok(()),
    }
}
