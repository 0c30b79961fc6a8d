//! Plain words for the codes in a decision.

use bailiwick_core::ids::Jurisdiction;
use bailiwick_core::policy::Signal;

pub(super) fn name_place(place: &Jurisdiction) -> &str {
    match place.as_str() {
        "EU-DE" => "Germany",
        "EU-FR" => "France",
        "US" => "the United States",
        "US-CA" => "California",
        "US-NY" => "New York",
        "IN" => "India",
        code => code,
    }
}

pub(super) fn name_domain(domain: &str) -> &str {
    match domain {
        "eu" => "Europe",
        "us" => "the United States",
        "in" => "India",
        other => other,
    }
}

pub(super) fn name_signal(signal: Signal) -> &'static str {
    match signal {
        Signal::Catalog => "the catalog",
        Signal::Aggregate => "popularity",
        Signal::Context => "this request",
        Signal::Session => "this visit",
        Signal::Follows => "your follows",
        Signal::Explicit => "your likes",
        Signal::Behavior => "your behaviour",
        Signal::ThirdParty => "other sites",
        Signal::Sensitive => "sensitive traits",
    }
}
