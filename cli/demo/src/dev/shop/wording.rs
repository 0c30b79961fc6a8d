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

/// Returns a domain's name without an article, for a heading.
pub(super) fn label_domain(domain: &str) -> &str {
    name_domain(domain).trim_start_matches("the ")
}

pub(super) fn name_signal(signal: Signal) -> &'static str {
    match signal {
        Signal::Catalog => "the catalog",
        Signal::Aggregate => "popularity",
        Signal::Context => "this request",
        Signal::Session => "this session",
        Signal::Follows => "your follows",
        Signal::Explicit => "your likes",
        Signal::Behavior => "your behavior",
        Signal::ThirdParty => "third-party data",
        Signal::Sensitive => "sensitive traits",
    }
}
