//! The reasons for a decision.

use crate::policy::closed_enum::{EnumSet, closed_enum};

closed_enum! {
    /// A reason for a decision. The codes are ordered by text.
    pub ReasonCode, "reason code" {
        /// A rule for minors matches only because the age is not sure enough.
        AgeUnknownMinor = "AGE_UNKNOWN_MINOR",
        /// Allowed by consent.
        BasisConsent = "BASIS_CONSENT",
        /// Allowed without asking.
        BasisFree = "BASIS_FREE",
        /// Allowed, since the user did not object.
        BasisOptOut = "BASIS_OPT_OUT",
        /// Allowed by a guardian's consent.
        BasisParental = "BASIS_PARENTAL",
        /// Consent is needed, and there is none.
        ConsentMissing = "CONSENT_MISSING",
        /// Consent would change nothing.
        ConsentNoEffect = "CONSENT_NO_EFFECT",
        /// Consent was refused.
        ConsentRefused = "CONSENT_REFUSED",
        /// Consent was withdrawn.
        ConsentWithdrawn = "CONSENT_WITHDRAWN",
        /// Neither law lets the profile be read, here or at home.
        ExportBarred = "EXPORT_BARRED",
        /// The Global Privacy Control was sent.
        GpcHonored = "GPC_HONOURED",
        /// The home domain does not answer.
        HomeUnreachable = "HOME_UNREACHABLE",
        /// Home and location have different packs, and neither is an ancestor of the other.
        StrictestLawApplied = "JUR_STRICTEST",
        /// The home or the location has no usable pack.
        JurisdictionUnknown = "JUR_UNKNOWN",
        /// The user is below 18, or a rule with `below` matches.
        MinorRule = "MINOR_RULE",
        /// A guardian's consent is needed, and there is none.
        ParentalRequired = "PARENTAL_REQUIRED",
        /// A rule with `hours` matches, and nothing is sent.
        QuietHours = "QUIET_HOURS",
        /// The profile was read at home, and only the slate was sent.
        ScoredAtHome = "SCORED_AT_HOME",
        /// Sensitive attributes were left out.
        SensitiveExcluded = "SENSITIVE_EXCLUDED",
        /// The event is stored where it was collected.
        StoredAtLocation = "STORED_AT_LOCATION",
        /// No domain that both laws allow may store the event.
        StoreBarred = "STORE_BARRED",
        /// The event waits, sealed, for the home domain.
        StoreBuffered = "STORE_BUFFERED",
        /// A suspension took signals away.
        Suspended = "SUSPENDED",
        /// The user switched personalization off.
        PersonalizationOff = "USER_OFF",
    }
}

/// The reason codes of a decision. They iterate sorted by text.
pub type ReasonCodeSet = EnumSet<ReasonCode>;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::closed_enum::ClosedEnum;

    #[test]
    fn reasons_are_ordered_by_their_text() {
        assert!(ReasonCode::ALL.windows(2).all(|pair| pair[0].as_str() < pair[1].as_str()));
        assert!(ReasonCode::ALL.len() <= 32, "a set has room for 32 values");
    }
}
