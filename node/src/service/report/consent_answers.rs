//! The metric behind the alert on refusals of consent. It has no place and no row, so it says nothing about a person.

use bailiwick_core::policy::{ClosedEnum as _, Consent};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;

/// The answer of a user who turns personalization off.
pub(super) const SWITCHED_OFF: &str = "switched_off";

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct AnswerLabels {
    answer: &'static str,
}

/// The counters of the privacy choices that a node has stored.
#[derive(Default)]
pub(crate) struct ConsentAnswers(Family<AnswerLabels, Counter>);

impl ConsentAnswers {
    pub(super) fn count_answer(&self, answer: &'static str) {
        self.0.get_or_create(&AnswerLabels { answer }).inc();
    }

    /// Each counter begins at 0, so that a rate sees its first answers.
    pub(crate) fn register(&self, registry: &mut Registry) {
        for answer in Consent::ALL.iter().map(|consent| consent.as_str()).chain([SWITCHED_OFF]) {
            drop(self.0.get_or_create(&AnswerLabels { answer }));
        }
        registry.register("consent_answers", "Changed privacy choices of users", self.0.clone());
    }
}
