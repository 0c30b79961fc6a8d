//! Pack files: the law of one place, in a file that a compliance officer edits, compares and signs.

mod canonical;
mod encoding;
mod entries;
mod error;
mod first_schema;
mod read;
mod reader;
mod schema;
mod value;
mod write;

use std::sync::Arc;

use jiff::civil::Date;

pub use canonical::PackHash;
pub use entries::{ConsentAge, PackTransfer, TranslationNote};
pub use error::{PackError, PackErrors};
pub use schema::PACK_FIELDS;

use self::entries::PackContent;
use super::{PackLimits, PackRule};
use crate::ids::{DomainId, Jurisdiction};

/// The most bytes of a pack file.
pub const PACK_BYTES_MAX: usize = 256 << 10;
/// The id of the built-in strictest policy. No file may use it.
pub const STRICT_ID: &str = "STRICT";

/// A pack as written in its file, checked by itself. A [`PackSet`](crate::policy::PackSet) adds the inherited fields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PackFile {
    pub(crate) content: PackContent,
    pub(crate) hash: PackHash,
    pub(crate) text: Arc<str>,
}

impl PackFile {
    /// Parses and checks a pack file.
    ///
    /// # Errors
    /// [`PackErrors`] with all errors of the file: invalid TOML, unknown or missing fields, wrong types, texts that
    /// are not allowed, and broken rules for a single pack.
    pub fn parse(text: &str) -> Result<Self, PackErrors> {
        read::parse_pack(text)
    }

    /// Parses the bytes of a file, in UTF-8 or UTF-16.
    ///
    /// # Errors
    /// [`PackErrors`], as for [`PackFile::parse`], or if the bytes are no text.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, PackErrors> {
        Self::parse(&encoding::decode_text(bytes)?)
    }

    /// Returns the likely pack id of an unreadable text.
    pub fn guess_id(text: &str) -> Option<Jurisdiction> {
        read::guess_pack_id(text)
    }

    /// Returns the pack's id, which is its jurisdiction.
    pub fn pack(&self) -> &Jurisdiction {
        &self.content.pack
    }

    /// Returns the version, from 1.
    pub fn version(&self) -> u32 {
        self.content.version
    }

    /// Returns the title for readers.
    pub fn title(&self) -> &str {
        &self.content.title
    }

    /// Returns the parent pack, or `None` for a root pack.
    pub fn parent(&self) -> Option<&Jurisdiction> {
        self.content.parent.as_ref()
    }

    /// Returns the domain that stores linked data of residents. `None` means the parent's domain.
    pub fn domain(&self) -> Option<&DomainId> {
        self.content.domain.as_ref()
    }

    /// Returns the first day in force.
    pub fn effective_from(&self) -> Date {
        self.content.effective_from
    }

    /// Returns the last day in force, if a file of schema 1 names one.
    pub fn effective_to(&self) -> Option<Date> {
        self.content.translation.as_ref()?.effective_to
    }

    /// Returns whether a file of schema 1 lets an unknown age count as 13 for the rules of other packs too.
    pub fn has_unknown_age_as_minor(&self) -> bool {
        self.content
            .translation
            .as_ref()
            .is_some_and(|translation| !translation.unknown_is_minor.is_empty())
    }

    /// Returns the day by which the pack should be reviewed.
    pub fn review_by(&self) -> Option<Date> {
        self.content.review_by
    }

    /// Returns the schema that the file is written in, 1 or 2.
    pub fn schema(&self) -> u32 {
        if self.content.translation.is_some() { 1 } else { 2 }
    }

    /// Returns the other codes of the place. A file of schema 1 names none.
    pub fn codes(&self) -> &[Jurisdiction] {
        &self.content.codes
    }

    /// Returns the age of consent, if this file sets it.
    pub fn consent_age(&self) -> Option<&ConsentAge> {
        self.content.consent_age.as_ref()
    }

    pub fn rules(&self) -> &[Arc<PackRule>] {
        &self.content.rules
    }

    pub fn limits(&self) -> &[PackLimits] {
        &self.content.limits
    }

    pub fn transfers(&self) -> &[PackTransfer] {
        &self.content.transfers
    }

    /// Returns the lines of a file of schema 1 whose translation is stricter.
    pub fn translation_notes(&self) -> &[TranslationNote] {
        self.content.translation.as_ref().map_or(&[], |translation| &translation.notes)
    }

    /// Returns the pack and version if release 0.1 accepts the text.
    pub fn id_in_first_release(text: &str) -> Option<(Jurisdiction, u32)> {
        let (mut reader, document) = read::open_document(text).ok()?;
        first_schema::read_id(&mut reader, document.get_ref())
    }

    /// Returns the SHA-256 of the canonical content. A signature covers this hash.
    pub fn hash(&self) -> PackHash {
        self.hash
    }

    /// Returns the file's text, as it was read.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the first day on which the pack has expired: day 91 after `review_by`.
    pub fn expires_on(&self) -> Option<Date> {
        self.content
            .review_by
            .map(|day| day.saturating_add(jiff::Span::new().days(REVIEW_GRACE_DAYS + 1)))
    }
}

/// The days after `review_by` on which a pack still holds.
pub const REVIEW_GRACE_DAYS: i64 = 90;
