//! Chooses example users in data sets that name none themselves.

use std::ops::RangeInclusive;

use super::{AgeBand, Consent, Dataset, DemoUser, PersonalizationToggle};

/// The number of events that makes a user a good example.
const EXAMPLE_EVENT_COUNTS: RangeInclusive<usize> = 20..=200;

/// A situation for which the operator sees an example user.
struct ExampleCriteria {
    description: &'static str,
    home: &'static str,
    matches: fn(&DemoUser) -> bool,
}

const EXAMPLE_CRITERIA: [ExampleCriteria; 6] = [
    ExampleCriteria {
        description: "a German who consents",
        home: "EU-DE",
        matches: |p| {
            is_adult(p) && p.consent == Consent::Granted && p.toggle == PersonalizationToggle::Unset
        },
    },
    ExampleCriteria {
        description: "a German who refused",
        home: "EU-DE",
        matches: |p| is_adult(p) && p.consent == Consent::Refused,
    },
    ExampleCriteria {
        description: "a Californian",
        home: "US-CA",
        matches: |p| {
            is_adult(p) && p.consent == Consent::Granted && p.toggle == PersonalizationToggle::Unset
        },
    },
    ExampleCriteria {
        description: "an Indian who consents",
        home: "IN",
        matches: |p| is_adult(p) && p.consent == Consent::Granted,
    },
    ExampleCriteria {
        description: "a German who is not yet 18",
        home: "EU-DE",
        matches: |p| !is_adult(p) && p.age_band != AgeBand::Unknown,
    },
    ExampleCriteria {
        description: "a New Yorker who switched personalisation off",
        home: "US-NY",
        matches: |p| is_adult(p) && p.toggle == PersonalizationToggle::Off,
    },
];

fn is_adult(user: &DemoUser) -> bool {
    user.age_band == AgeBand::Adult
}

/// Marks one user for each situation that the data has. It takes the first user with a good number of events, or else
/// the first user who fits.
pub(super) fn mark_examples(dataset: &mut Dataset) {
    let mut events = vec![0_usize; dataset.users.len()];
    for (user, _) in &dataset.events {
        if let Some(count) = events.get_mut(*user) {
            *count += 1;
        }
    }
    for ExampleCriteria { description, home, matches } in EXAMPLE_CRITERIA {
        let fits = |user: &DemoUser| user.home.as_str() == home && matches(user);
        let with_good_history = dataset
            .users
            .iter()
            .zip(&events)
            .position(|(user, count)| fits(user) && EXAMPLE_EVENT_COUNTS.contains(count));
        let at = with_good_history.or_else(|| dataset.users.iter().position(fits));
        if let Some(user) = at.and_then(|at| dataset.users.get_mut(at)) {
            user.example_description = Some(description.to_owned());
        }
    }
}
