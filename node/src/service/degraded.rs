//! Counts the answers that are poorer than usual because other nodes did not answer in time.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;

/// The way in which an answer is poorer.
#[derive(Clone, Copy)]
pub(super) enum Degradation {
    /// A list could not use the profile at the user's home.
    ResultWithoutHome,
    /// A visitor's events were sent back, or decided without the home.
    EventsWithoutHome,
    /// No leader confirmed a read of the catalog.
    UnconfirmedRead,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct DegradationLabels {
    kind: &'static str,
}

impl Degradation {
    const ALL: [Self; 3] =
        [Self::ResultWithoutHome, Self::EventsWithoutHome, Self::UnconfirmedRead];

    fn to_labels(self) -> DegradationLabels {
        let kind = match self {
            Self::ResultWithoutHome => "list_without_home",
            Self::EventsWithoutHome => "events_without_home",
            Self::UnconfirmedRead => "unconfirmed_read",
        };
        DegradationLabels { kind }
    }
}

/// The counters of a node's degraded answers.
#[derive(Default)]
pub(crate) struct DegradedAnswers(Family<DegradationLabels, Counter>);

impl DegradedAnswers {
    pub(super) fn count_answer(&self, kind: Degradation) {
        self.0.get_or_create(&kind.to_labels()).inc();
    }

    /// Each counter begins at 0, so that a rate sees its first answers.
    pub(crate) fn register(&self, registry: &mut Registry) {
        for kind in Degradation::ALL {
            drop(self.0.get_or_create(&kind.to_labels()));
        }
        let help = "Answers that were poorer, since a home or a leader did not answer in time";
        registry.register("degraded_answers", help, self.0.clone());
    }
}
