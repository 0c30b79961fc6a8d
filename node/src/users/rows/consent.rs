//! The consent, the personalization switch and the declared interests of a user.
//!
//! A change of consent that arrives after a newer one is refused. The edge notes when the user asked, and that
//! time decides. Without it, a request held up in the network could undo a later choice. Interests have no such
//! order.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::limits;
use bailiwick_core::policy::{
    ClosedEnum as _, Consent, ParseEnumError, PersonalizationToggle, SensitiveConsent,
};
use bailiwick_proto::store::{ConsentChange, ConsentRow, InterestsRow};
use prost::Message as _;

use super::outcome::CommandRefusal;
use super::schema::{FORMAT, ROW_BYTES_MAX};

/// The current choices of a user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsentState {
    /// Consent to the use of stored data.
    pub consent: Consent,
    /// Consent to the use of sensitive attributes.
    pub sensitive: SensitiveConsent,
    /// The personalization switch.
    pub toggle: PersonalizationToggle,
    /// The log index of the last change, 0 before the first.
    pub revision: u64,
    /// The time of that change.
    pub changed_at: UnixMillis,
    /// The time at which the user asked for the current choices, by the clock of the edge that received the
    /// request.
    pub asked_at: UnixMillis,
}

impl Default for ConsentState {
    fn default() -> Self {
        Self {
            consent: Consent::None,
            // No app has asked the user, and no sensitive attribute is known.
            sensitive: SensitiveConsent::NotApplicable,
            toggle: PersonalizationToggle::Unset,
            revision: 0,
            changed_at: UnixMillis(0),
            asked_at: UnixMillis(0),
        }
    }
}

impl ConsentState {
    /// Reads a row. A value that this version doesn't know is an error, never a guess.
    pub(in crate::users) fn from_row(row: &ConsentRow) -> Result<Self, ParseEnumError> {
        Ok(Self {
            consent: row.consent.parse()?,
            sensitive: row.sensitive.parse()?,
            toggle: row.toggle.parse()?,
            revision: row.revision,
            changed_at: UnixMillis(row.changed_ms),
            asked_at: UnixMillis(row.asked_ms),
        })
    }

    pub(in crate::users) fn to_row(&self) -> ConsentRow {
        ConsentRow {
            format: FORMAT,
            consent: self.consent.as_str().to_owned(),
            sensitive: self.sensitive.as_str().to_owned(),
            toggle: self.toggle.as_str().to_owned(),
            revision: self.revision,
            changed_ms: self.changed_at.0,
            asked_ms: self.asked_at.0,
        }
    }

    /// Returns the state after `patch`. A patch that changes nothing keeps the revision.
    ///
    /// # Errors
    /// [`CommandRefusal`] if the user has made a later choice. A message may be held up, so that the app does
    /// not know the outcome of a change. That change may arrive after a later one was acknowledged, and must
    /// not undo it.
    pub(in crate::users) fn apply_patch(
        &self,
        patch: &ConsentPatch,
        revision: u64,
        changed_at: UnixMillis,
    ) -> Result<Self, CommandRefusal> {
        // An edge whose clock is ahead must not block later changes at other edges.
        let asked_at =
            if patch.asked_at.0 == 0 { changed_at } else { patch.asked_at.min(changed_at) };
        if asked_at < self.asked_at {
            return Err(CommandRefusal::superseded());
        }
        let after = Self {
            consent: patch.consent.unwrap_or(self.consent),
            sensitive: patch.sensitive.unwrap_or(self.sensitive),
            toggle: patch.toggle.unwrap_or(self.toggle),
            ..self.clone()
        };
        let after = if after == *self { after } else { Self { revision, changed_at, ..after } };
        Ok(Self { asked_at, ..after })
    }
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
    /// The time at which the user asked, by the clock of the edge that received the request. If it is 0, the
    /// time at which the change is applied counts.
    pub asked_at: UnixMillis,
}

impl ConsentPatch {
    pub(in crate::users) fn from_change(change: &ConsentChange) -> Result<Self, CommandRefusal> {
        let bad = |error: ParseEnumError| CommandRefusal::malformed(error.to_string());
        let patch = Self {
            consent: change.consent.as_deref().map(str::parse).transpose().map_err(bad)?,
            sensitive: change.sensitive.as_deref().map(str::parse).transpose().map_err(bad)?,
            toggle: change.toggle.as_deref().map(str::parse).transpose().map_err(bad)?,
            asked_at: UnixMillis(change.asked_ms),
        };
        patch.validate()
    }

    pub(in crate::users) fn to_change(self) -> ConsentChange {
        ConsentChange {
            consent: self.consent.map(|word| word.as_str().to_owned()),
            sensitive: self.sensitive.map(|word| word.as_str().to_owned()),
            toggle: self.toggle.map(|word| word.as_str().to_owned()),
            asked_ms: self.asked_at.0,
        }
    }

    /// Checks the patch. `na` means that no sensitive attribute is known, so a user can't choose it.
    pub(in crate::users) fn validate(self) -> Result<Self, CommandRefusal> {
        if self.sensitive == Some(SensitiveConsent::NotApplicable) {
            return Err(CommandRefusal::malformed("sensitive is `na`, allowed: unset, yes, no"));
        }
        Ok(self)
    }
}

/// The interests that a user has declared. A change replaces all of them.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct DeclaredInterests {
    /// Categories.
    pub categories: Vec<String>,
    /// Creators.
    pub creators: Vec<String>,
    /// Languages.
    pub languages: Vec<String>,
}

impl std::fmt::Debug for DeclaredInterests {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DeclaredInterests([redacted])")
    }
}

impl From<InterestsRow> for DeclaredInterests {
    fn from(row: InterestsRow) -> Self {
        Self { categories: row.categories, creators: row.creators, languages: row.languages }
    }
}

impl DeclaredInterests {
    /// Returns the row, if the interests are within the limits.
    pub(in crate::users) fn to_row(&self) -> Result<InterestsRow, CommandRefusal> {
        check_texts("categories", &self.categories, limits::CATEGORY_BYTES_MAX)?;
        check_texts("creators", &self.creators, limits::TITLE_BYTES_MAX)?;
        check_texts("languages", &self.languages, limits::CATEGORY_BYTES_MAX)?;
        let row = InterestsRow {
            format: FORMAT,
            categories: self.categories.clone(),
            creators: self.creators.clone(),
            languages: self.languages.clone(),
        };
        match row.encoded_len() {
            bytes if bytes > ROW_BYTES_MAX => Err(CommandRefusal::malformed(format!(
                "interests have {bytes} bytes, at most {ROW_BYTES_MAX} fit"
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
