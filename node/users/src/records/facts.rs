//! The facts that the app last sent about a user.

use bailiwick_core::ids::{IdError, Jurisdiction, UnixMillis};
use bailiwick_core::policy::{
    AgeAssurance, AgeBand, ClosedEnum as _, GlobalPrivacyControl, ParseEnumError, RequestFacts,
    Service,
};
use bailiwick_proto::peer::ChildAge;
use bailiwick_proto::store::{DecisionFacts, UserRole};
use bailiwick_raft::types::LogVersion;

use super::outcome::CommandRefusal;
use crate::{ChoicesInForce, UserClaim, UserPrivacyState};

/// The facts that a decision was based on, without the choices that the user may have changed since.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredRequestFacts {
    /// The user's home jurisdiction.
    pub home: Jurisdiction,
    /// The place where the request was made.
    pub location: Jurisdiction,
    /// The kind of service.
    pub service: Service,
    /// The user's age band.
    pub age_band: AgeBand,
    /// The certainty of the age.
    pub age_assurance: AgeAssurance,
    /// Whether the global privacy control was sent.
    pub gpc: GlobalPrivacyControl,
    /// The time at which a token stated the facts; 0 for an import.
    pub stated_at: UnixMillis,
}

impl StoredRequestFacts {
    /// Returns the facts as protobuf, for commands, records and files.
    pub fn to_proto(&self) -> DecisionFacts {
        DecisionFacts {
            home: self.home.as_str().to_owned(),
            location: self.location.as_str().to_owned(),
            service: self.service.as_str().to_owned(),
            age_band: self.age_band.as_str().to_owned(),
            age_assurance: (self.age_assurance != AgeAssurance::Declared)
                .then(|| self.age_assurance.to_string()),
            gpc: self.gpc == GlobalPrivacyControl::Sent,
            stated_ms: self.stated_at.0,
        }
    }

    /// Returns the facts in the words that all replicas of a log know. Before version 4, a guessed adult age is unknown.
    pub fn for_log_version(&self, version: LogVersion) -> Self {
        let mut facts = self.clone();
        if version < LogVersion::ANSWER_TIMES {
            facts.stated_at = UnixMillis(0);
        }
        if version < LogVersion::POLICY_MODEL_2 {
            if (self.age_band, self.age_assurance) == (AgeBand::Adult, AgeAssurance::None) {
                facts.age_band = AgeBand::Unknown;
            }
            if self.service == Service::VideoOnDemand {
                facts.service = Service::General;
            }
            facts.age_assurance = AgeAssurance::Declared;
        }
        facts
    }

    /// Reads the facts from protobuf. A value that this version doesn't know is an error, never a guess.
    ///
    /// # Errors
    /// An invalid place or an unknown value.
    pub fn from_proto<E: From<IdError> + From<ParseEnumError>>(
        message: &DecisionFacts,
    ) -> Result<Self, E> {
        Ok(Self {
            home: Jurisdiction::new(message.home.as_str())?,
            location: Jurisdiction::new(message.location.as_str())?,
            stated_at: UnixMillis(message.stated_ms),
            service: message.service.parse()?,
            age_band: message.age_band.parse()?,
            age_assurance: message
                .age_assurance
                .as_deref()
                .map_or(Ok(AgeAssurance::Declared), str::parse)?,
            gpc: if message.gpc {
                GlobalPrivacyControl::Sent
            } else {
                GlobalPrivacyControl::Absent
            },
        })
    }

    /// Returns the age for another domain, if it is a child's.
    pub fn to_child_age(&self) -> Option<ChildAge> {
        self.is_minor().then(|| ChildAge {
            band: self.age_band.to_string(),
            assurance: self.age_assurance.to_string(),
            stated_ms: self.stated_at.0,
        })
    }

    /// Returns these facts with the age that another domain has told.
    ///
    /// # Errors
    /// [`CommandRefusal`] for a value that this release does not know.
    pub fn with_child_age(&self, child: &ChildAge) -> Result<Self, CommandRefusal> {
        let unreadable = |_| CommandRefusal::malformed("the age from another domain can't be read");
        Ok(Self {
            age_band: child.band.parse().map_err(unreadable)?,
            age_assurance: child.assurance.parse().map_err(unreadable)?,
            stated_at: UnixMillis(child.stated_ms),
            ..self.clone()
        })
    }

    /// Returns the input of a decision at home.
    pub fn to_request_facts(&self, choices: ChoicesInForce) -> RequestFacts {
        RequestFacts {
            age_band: self.age_band,
            age_assurance: self.age_assurance,
            consent: choices.consent,
            toggle: choices.toggle,
            gpc: self.gpc,
            sensitive_consent: choices.sensitive,
            ..RequestFacts::anonymous(self.service)
        }
    }
}

/// Returns the stored facts after a command that states some.
pub(crate) fn merge_facts(
    stored: Option<&DecisionFacts>,
    role: UserRole,
    facts: &DecisionFacts,
    log_version: LogVersion,
    now: UnixMillis,
) -> Result<Option<DecisionFacts>, CommandRefusal> {
    let parse = StoredRequestFacts::from_proto::<CommandRefusal>;
    let mut stated = parse(facts)?;
    if log_version < LogVersion::ANSWER_TIMES {
        return Ok(Some(DecisionFacts { stated_ms: 0, ..facts.clone() }));
    }
    stated.stated_at = stated.stated_at.min(now);
    let known = UserPrivacyState {
        facts: stored.map(parse).transpose()?,
        role,
        ..UserPrivacyState::default()
    };
    Ok(known.merge(UserClaim::Token(&stated))?.facts.map(|merged| merged.to_proto()))
}

impl From<IdError> for CommandRefusal {
    fn from(error: IdError) -> Self {
        Self::malformed(error.to_string())
    }
}

impl From<ParseEnumError> for CommandRefusal {
    fn from(error: ParseEnumError) -> Self {
        Self::malformed(error.to_string())
    }
}
