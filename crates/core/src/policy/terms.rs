//! The enums that packs and requests use. Ordered ones are declared from strict to lax.

use crate::policy::closed_enum::{EnumSet, ParseEnumError, closed_enum};

closed_enum! {
    /// The basis that the use of stored data needs, from strict to lax.
    pub ProcessingBasis, "basis" {
        /// Use needs a guardian's consent.
        ParentalOptIn = "parental_opt_in",
        /// Use needs consent.
        OptIn = "opt_in",
        /// Use is allowed unless the user objects.
        OptOut = "opt_out",
        /// Use is allowed without asking. The user's switch still works.
        Free = "free",
    }
}
closed_enum! {
    /// The kind of service that sends the request.
    pub Service, "service" {
        /// Any other service.
        General = "general",
        /// A social network.
        Social = "social",
        /// A very large online platform.
        VeryLargePlatform = "vlop",
        /// Video on demand.
        VideoOnDemand = "vod",
    }
}
closed_enum! {
    /// The use that an app makes of a list.
    pub ListPurpose, "purpose" {
        /// The user asked for the list.
        Feed = "feed",
        /// The app pushes the list to the user.
        Notification = "notification",
        /// The list is advertising.
        Advertising = "advertising",
    }
}
closed_enum! {
    /// The certainty of an age, from unsure to sure.
    pub AgeAssurance, "age_assurance" {
        /// A guess.
        None = "none",
        /// The user says so.
        Declared = "declared",
        /// Estimated from a face, or from the use of an account.
        Estimated = "estimated",
        /// A document or a trusted party says so.
        Verified = "verified",
    }
}
closed_enum! {
    /// The age band of the user, as the token claims it.
    pub AgeBand, "age_band" {
        /// Below 12.
        UpTo11 = "0-11",
        /// 12.
        Twelve = "12",
        /// 13.
        Thirteen = "13",
        /// 14.
        Fourteen = "14",
        /// 15.
        Fifteen = "15",
        /// 16 or 17.
        SixteenSeventeen = "16-17",
        /// 18 and above.
        Adult = "18+",
        /// The age is not known.
        Unknown = "unknown",
    }
}
closed_enum! {
    /// The user's consent to the use of stored data.
    pub Consent, "consent" {
        /// The user was never asked or never answered.
        None = "none",
        /// The user consented.
        Granted = "granted",
        /// The user was asked and refused.
        Refused = "refused",
        /// The user consented once and took it back.
        Withdrawn = "withdrawn",
        /// A guardian consented.
        Parental = "parental",
    }
}
closed_enum! {
    /// The user's switch for personalization. Switching it on is not consent.
    pub PersonalizationToggle, "toggle" {
        /// The user never touched the switch.
        Unset = "unset",
        /// The user wants personalization.
        On = "on",
        /// No stored data may be used.
        Off = "off",
    }
}
closed_enum! {
    /// The user's consent to the use of sensitive attributes.
    pub SensitiveConsent, "sensitive_consent" {
        /// No sensitive attribute is known.
        NotApplicable = "na",
        /// The user was not asked.
        Unset = "unset",
        /// The user consented.
        Yes = "yes",
        /// The user refused.
        No = "no",
    }
}
closed_enum! {
    /// The place where the stored profile may be read.
    pub ProfileRead, "profile_read" {
        /// At the request's location.
        Location = "edge",
        /// Only in the home domain. The request is sent there, and the slate comes back.
        Home = "home",
        /// Nowhere.
        Nowhere = "no",
    }
}
closed_enum! {
    /// The legal certainty of a rule.
    pub LegalStatus, "status" {
        /// The reading of the law is settled.
        Settled = "firm",
        /// Reasonable lawyers disagree.
        Disputed = "differs",
    }
}
/// A set of kinds of service.
pub type ServiceSet = EnumSet<Service>;

impl Service {
    /// Returns whether users of the service play or read items, and don't buy them.
    pub fn is_feed(self) -> bool {
        matches!(self, Self::VideoOnDemand | Self::Social)
    }
}

/// The age from which all rules are those for adults.
pub const ADULT_AGE: u8 = 18;
/// The age that an unknown minor counts as.
pub(crate) const UNKNOWN_MINOR_AGE: u8 = 13;

/// The hour where the user is: 0 to 23, or unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LocalHour(Option<u8>);

impl LocalHour {
    /// The unknown hour. Every rule with `hours` matches it.
    pub const UNKNOWN: Self = Self(None);

    /// Returns the hour, or `None` above 23.
    pub fn new(hour: u32) -> Option<Self> {
        u8::try_from(hour).ok().filter(|hour| *hour < 24).map(|hour| Self(Some(hour)))
    }

    /// Returns the number, if it is known.
    pub fn get(self) -> Option<u8> {
        self.0
    }

    /// Iterates over the 24 hours, and then the unknown one.
    pub fn all() -> impl Iterator<Item = Self> {
        (0..24).filter_map(Self::new).chain([Self::UNKNOWN])
    }
}

impl std::str::FromStr for LocalHour {
    type Err = ParseEnumError;

    fn from_str(text: &str) -> Result<Self, ParseEnumError> {
        let hour = if text.starts_with('+') { None } else { text.parse().ok().and_then(Self::new) };
        hour.or((text == "unknown").then_some(Self::UNKNOWN)).ok_or_else(|| ParseEnumError {
            field: "local_hour",
            value: text.chars().take(40).collect(),
            allowed: "0 to 23, unknown".to_owned(),
        })
    }
}

impl std::fmt::Display for LocalHour {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0 {
            Some(hour) => hour.fmt(f),
            None => f.write_str("unknown"),
        }
    }
}

impl AgeBand {
    /// Returns the band's lower bound in years, or `None` if the age is unknown.
    pub fn lower_bound(self) -> Option<u8> {
        match self {
            Self::UpTo11 => Some(0),
            Self::Twelve => Some(12),
            Self::Thirteen => Some(13),
            Self::Fourteen => Some(14),
            Self::Fifteen => Some(15),
            Self::SixteenSeventeen => Some(16),
            Self::Adult => Some(ADULT_AGE),
            Self::Unknown => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_names_field_value_and_allowed_words() {
        let error = "17".parse::<AgeBand>().unwrap_err();
        assert_eq!(
            error.to_string(),
            "age_band is `17`, allowed: 0-11, 12, 13, 14, 15, 16-17, 18+, unknown"
        );
        assert!("Granted".parse::<Consent>().is_err(), "case matters");
        assert!("".parse::<PersonalizationToggle>().is_err());
    }
}
