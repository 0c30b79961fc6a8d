//! The content of a pack file, in the terms of schema 2.

use std::sync::Arc;

use jiff::civil::Date;

use crate::ids::{DomainId, Jurisdiction};
use crate::policy::{DomainSet, LegalSource, PackLimits, PackRule, ServiceSet};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PackContent {
    pub(super) pack: Jurisdiction,
    pub(super) version: u32,
    pub(super) title: String,
    pub(super) parent: Option<Jurisdiction>,
    pub(super) domain: Option<DomainId>,
    pub(super) codes: Vec<Jurisdiction>,
    pub(super) effective_from: Date,
    pub(super) review_by: Option<Date>,
    pub(super) consent_age: Option<ConsentAge>,
    pub(super) rules: Vec<Arc<PackRule>>,
    pub(super) limits: Vec<PackLimits>,
    pub(super) transfers: Vec<PackTransfer>,
    /// `None` for a file of schema 2.
    pub(crate) translation: Option<SchemaTranslation>,
}

/// The age at which a child consents alone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsentAge {
    /// The age.
    pub years: u8,
    /// The lowest age that child packs may set.
    pub lowest: Option<u8>,
    /// The law behind it.
    pub source: LegalSource,
}

/// A permission to read and store data in other domains.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PackTransfer {
    /// The domains.
    pub to: DomainSet,
    /// The last day of the permission.
    pub until: Option<Date>,
    /// The law behind it.
    pub source: LegalSource,
}

/// The facts about a file of schema 1 that schema 2 has no key for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SchemaTranslation {
    pub(super) notes: Vec<TranslationNote>,
    pub(super) effective_to: Option<Date>,
    /// The services on which an unknown age counts as 13. That binds the rules of other packs too.
    pub(crate) unknown_is_minor: ServiceSet,
    /// The translation is right only if the place has one of these domains.
    pub(crate) fitting_domains: DomainSet,
}

/// A line of schema 1 whose translation is stricter.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TranslationNote {
    /// The line, from 1.
    pub line: usize,
    /// The difference.
    pub text: &'static str,
}
