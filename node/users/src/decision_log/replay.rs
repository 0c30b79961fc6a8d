//! Reads the inputs of a logged decision, so that it can be decided again.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{
    AgeAssurance, DecisionInput, GlobalPrivacyControl, HomeStatus, ListPurpose, LocalHour,
    RequestFacts,
};
use bailiwick_proto::store::DecisionRecord;

/// Returns the inputs of a record, or `None` if it is no decision.
pub fn record_to_input(record: &DecisionRecord) -> Option<DecisionInput> {
    let facts = RequestFacts {
        service: record.service.parse().ok()?,
        purpose: record.purpose.as_deref().map_or(Ok(ListPurpose::Feed), str::parse).ok()?,
        local_hour: record.local_hour.map_or(Some(LocalHour::UNKNOWN), LocalHour::new)?,
        age_band: record.age_band.parse().ok()?,
        age_assurance: record
            .age_assurance
            .as_deref()
            .map_or(Ok(AgeAssurance::Declared), str::parse)
            .ok()?,
        consent: record.consent.parse().ok()?,
        toggle: record.toggle.parse().ok()?,
        gpc: if record.gpc { GlobalPrivacyControl::Sent } else { GlobalPrivacyControl::Absent },
        sensitive_consent: record.sensitive.parse().ok()?,
        home_status: if record.home_unreachable {
            HomeStatus::Unreachable
        } else {
            HomeStatus::Reachable
        },
    };
    Some(DecisionInput {
        date: UnixMillis(record.at_ms).utc_date()?,
        home: record.home.parse().ok()?,
        location: record.location.parse().ok()?,
        facts,
    })
}

#[cfg(test)]
mod tests {
    use bailiwick_core::policy::Service;

    use super::*;

    #[test]
    fn old_and_new_records_give_their_inputs() {
        let [home, location, service, age_band, consent, toggle, sensitive] =
            ["DE", "US", "general", "unknown", "none", "unset", "na"].map(String::from);
        let old = DecisionRecord {
            home,
            location,
            service,
            age_band,
            consent,
            toggle,
            sensitive,
            ..DecisionRecord::default()
        };
        assert_eq!(record_to_input(&old).unwrap().facts, RequestFacts::anonymous(Service::General));
        let new = DecisionRecord {
            purpose: Some("notification".into()),
            local_hour: Some(0),
            age_assurance: Some("none".into()),
            ..old
        };
        let facts = record_to_input(&new).unwrap().facts;
        assert_eq!(
            (facts.purpose, facts.local_hour.get(), facts.age_assurance),
            (ListPurpose::Notification, Some(0), AgeAssurance::None)
        );
        assert_eq!(
            record_to_input(&DecisionRecord {
                operation: "explored".into(),
                ..DecisionRecord::default()
            }),
            None
        );
    }
}
