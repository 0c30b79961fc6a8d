//! The words that tell a user the reason codes of a decision.

use crate::policy::ReasonCode;

/// The step of the law that a reason code belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepTopic {
    /// The packs that apply.
    Law,
    /// The user's age.
    Age,
    /// Whether a profile may be used. The words answer that question.
    Basis,
    /// Whether personalization is on. The words answer that question.
    Switch,
    /// The data that a list may use.
    Signals,
    /// The place of the ranking.
    Ranking,
    /// The place of an event.
    Storage,
}

/// Returns the words for a reason code, with their step.
pub fn describe_reason(code: ReasonCode) -> (StepTopic, &'static str) {
    use ReasonCode as Code;
    use StepTopic::{Age, Basis, Law, Ranking, Signals, Storage, Switch};
    match code {
        Code::StrictestLawApplied => (Law, "Where they differ, the stricter rule wins."),
        Code::JurisdictionUnknown => (Law, "A place has no pack, so the strictest rules apply."),
        Code::AgeUnknownMinor => (Age, "An age that is not sure enough counts as a minor's."),
        Code::MinorRule => (Age, "The rule for minors applies."),
        Code::BasisConsent => (Basis, "Yes, you consented"),
        Code::BasisFree => (Basis, "Yes, without asking"),
        Code::BasisOptOut => (Basis, "Yes, until you object"),
        Code::BasisParental => (Basis, "Yes, your guardian consented"),
        Code::ConsentMissing => (Basis, "Not without your consent"),
        Code::ConsentRefused => (Basis, "No, you refused"),
        Code::ConsentWithdrawn => (Basis, "No, you withdrew your consent"),
        Code::ParentalRequired => (Basis, "Not without your guardian"),
        Code::ConsentNoEffect => (Basis, "Consent changes nothing here"),
        Code::QuietHours => (Signals, "Nothing is sent at this hour."),
        Code::Suspended => (Signals, "Staff have suspended a kind of ranking."),
        Code::PersonalizationOff => (Switch, "No, you switched it off"),
        Code::GpcHonored => (Signals, "Your Global Privacy Control is honoured."),
        Code::SensitiveExcluded => (Signals, "Sensitive traits are left out."),
        Code::ExportBarred => (Ranking, "Your profile may be read in neither place."),
        Code::HomeUnreachable => (Ranking, "Home does not answer, so your profile is not read."),
        Code::ScoredAtHome => (Ranking, "Your profile may not come here. Only the list travels."),
        Code::StoredAtLocation => (Storage, "It must stay where it was collected."),
        Code::StoreBarred => (Storage, "No place suits both laws."),
        Code::StoreBuffered => (Storage, "It waits until home answers."),
    }
}
