//! Policy: turns the laws of places into one decision for each request.
//!
//! A [`PackFile`] is the file that a compliance officer writes. A [`PackSet`] holds dated versions of packs,
//! compiled. [`decide`] takes a set and the [`DecisionInput`] of one request, and returns a [`Decision`]. It can't
//! fail. It can only refuse, with reasons.
//!
//! A pack is a list of rules that only restrict. The matching rules of the home and of the location all hold. While a
//! new version rolls out, the rules of both versions hold ([`PackSet::for_rollout`]).
//!
//! The rules leave signals ([`Signal`]). They determine the [`AlgorithmVariant`]. So no operator and no app can
//! choose a variant that the law forbids.

mod cases;
pub(crate) mod closed_enum;
mod decide;
mod decision;
mod domains;
mod effective;
mod file;
mod lattice;
mod limits;
mod reason_code;
mod rule;
mod set;
mod signal;
mod terms;
#[cfg(test)]
mod tests;
mod wording;

pub use cases::{
    ANSWER_COLUMNS, CaseColumns, CasePattern, CounterExample, ExpectedAnswer, PolicyCase,
    PolicyGuarantee, decision_to_cells, list_ended_guarantees, list_guarantees, shipped_cases,
};
pub use closed_enum::{ClosedEnum, EnumSet, ParseEnumError};
pub use decide::{
    are_events_linked_at_home, decide, decide_with, find_possible_profile_read,
    is_at_least_as_strict,
};
pub use decision::{
    Decision, DecisionInput, DecisionTrace, EventPlacement, GlobalPrivacyControl, HomeStatus,
    RequestFacts,
};
pub use domains::DomainSet;
pub use effective::{CombinedTerms, EffectivePolicy, ResolvedRule};
pub use file::{
    ConsentAge, PACK_BYTES_MAX, PACK_FIELDS, PackError, PackErrors, PackFile, PackHash,
    PackTransfer, REVIEW_GRACE_DAYS, STRICT_ID, TranslationNote,
};
pub use lattice::{OriginQuotas, PrivacyEpsilon, Ratio, Strictness, StrictnessChange};
pub use limits::{LimitKind, LimitValues, PackLimits, PrivacyThresholds, SupportFloor};
pub use reason_code::{ReasonCode, ReasonCodeSet};
pub use rule::{
    AgeBound, HourRange, LegalSource, PackRule, RuleConditions, RuleTerms, SignalCap, YEARS_MAX,
};
pub use set::{
    ApplicablePolicy, FieldChange, JurisdictionRules, PackRef, PackResolution, PackSet,
    PackSetError, PackSetErrorKind, PackSetErrors, PackSource, PackWarning, PlaceChange,
    PlaceRetention, ResolvedPack, SharingLaw, StrictReason, Suspension, SuspensionScope,
    SuspensionTarget, WarningKind, compare_sets, describe_gaps, diff_packs, diff_sets,
};
pub use signal::{AlgorithmVariant, Signal, SignalSet};
pub use terms::{
    ADULT_AGE, AgeAssurance, AgeBand, Consent, LegalStatus, ListPurpose, LocalHour,
    PersonalizationToggle, ProcessingBasis, ProfileRead, SensitiveConsent, Service, ServiceSet,
};
pub use wording::{
    DecisionStep, LawSentence, StepTopic, VariantWords, describe_reason, describe_variant,
    explain_decision,
};
