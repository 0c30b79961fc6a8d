//! All combinations of some values of each input.

use crate::policy::{
    AgeAssurance, AgeBand, ClosedEnum as _, Consent, EffectivePolicy, GlobalPrivacyControl,
    HomeStatus, ListPurpose, LocalHour, PersonalizationToggle, RequestFacts, SensitiveConsent,
    Service,
};

/// The values to try for each field of [`RequestFacts`].
#[derive(Debug, Clone)]
pub(crate) struct FactGrid {
    pub(super) service: Vec<Service>,
    pub(super) purpose: Vec<ListPurpose>,
    pub(super) local_hour: Vec<LocalHour>,
    pub(super) age_band: Vec<AgeBand>,
    pub(super) age_assurance: Vec<AgeAssurance>,
    pub(super) consent: Vec<Consent>,
    pub(super) toggle: Vec<PersonalizationToggle>,
    pub(super) gpc: Vec<GlobalPrivacyControl>,
    pub(super) sensitive_consent: Vec<SensitiveConsent>,
    pub(super) home_status: Vec<HomeStatus>,
}

impl FactGrid {
    pub(crate) fn all() -> Self {
        Self {
            service: Service::ALL.into(),
            purpose: ListPurpose::ALL.into(),
            local_hour: LocalHour::all().collect(),
            age_band: AgeBand::ALL.into(),
            age_assurance: AgeAssurance::ALL.into(),
            consent: Consent::ALL.into(),
            toggle: PersonalizationToggle::ALL.into(),
            gpc: vec![GlobalPrivacyControl::Absent, GlobalPrivacyControl::Sent],
            sensitive_consent: SensitiveConsent::ALL.into(),
            home_status: vec![HomeStatus::Unreachable, HomeStatus::Reachable],
        }
    }

    /// Combines the inputs that the conditions of rules read. Hours that no rule tells apart come once.
    pub(crate) fn list_situations(&self, policy: &EffectivePolicy) -> Vec<RequestFacts> {
        let hours = policy.select_distinct_hours(self.local_hour.iter().copied());
        let list: Vec<_> = self.service.iter().copied().map(RequestFacts::anonymous).collect();
        let list = vary(&list, &self.purpose, |facts| &mut facts.purpose);
        let list = vary(&list, &hours, |facts| &mut facts.local_hour);
        let list = vary(&list, &self.age_band, |facts| &mut facts.age_band);
        vary(&list, &self.age_assurance, |facts| &mut facts.age_assurance)
    }

    /// Combines the other inputs for one situation.
    pub(crate) fn list_choices(&self, situation: RequestFacts) -> Vec<RequestFacts> {
        let list = vary(&[situation], &self.consent, |facts| &mut facts.consent);
        let list = vary(&list, &self.toggle, |facts| &mut facts.toggle);
        let list = vary(&list, &self.gpc, |facts| &mut facts.gpc);
        let list = vary(&list, &self.sensitive_consent, |facts| &mut facts.sensitive_consent);
        vary(&list, &self.home_status, |facts| &mut facts.home_status)
    }
}

/// Repeats each request with each value of one field.
fn vary<T: Copy>(
    requests: &[RequestFacts],
    values: &[T],
    field: fn(&mut RequestFacts) -> &mut T,
) -> Vec<RequestFacts> {
    let mut varied = Vec::with_capacity(requests.len() * values.len());
    for mut facts in requests.iter().copied() {
        for value in values {
            *field(&mut facts) = *value;
            varied.push(facts);
        }
    }
    varied
}
