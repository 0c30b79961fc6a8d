//! The people whom a visitor can be. The shop writes for nobody else, and only looks as an imported customer.

use bailiwick_cli_client::dev::DevTokenMinter;
use bailiwick_core::ids::{Jurisdiction, Subject};
use bailiwick_core::policy::AgeBand;

use super::ShopError;
use super::form::FormFields;
use crate::dev::dataset_summary::ExampleUser;

/// Made-up names for the example users of each home.
const NAMES: [(&str, &[&str]); 5] = [
    ("EU-DE", &["Lena", "Jonas", "Mika"]),
    ("EU-FR", &["Chloé"]),
    ("US-CA", &["Maya"]),
    ("US-NY", &["Sam"]),
    ("IN", &["Arjun"]),
];

#[derive(Clone)]
pub(super) struct Shopper {
    pub(super) name: String,
    pub(super) subject: Subject,
    pub(super) home: Jurisdiction,
    pub(super) age_band: AgeBand,
}

/// Returns the imported customer whom a URL names.
pub(super) fn read_customer(id: &str, query: &FormFields) -> Result<Shopper, ShopError> {
    let field = |name| query.get(name).unwrap_or_default().trim();
    let refuse =
        |name: &str, error: String| ShopError::BadCustomer(format!("{name} is wrong: {error}"));
    Ok(Shopper {
        name: id.to_owned(),
        subject: Subject::new(id.trim()).map_err(|error| refuse("id", error.to_string()))?,
        home: (field("home").parse::<Jurisdiction>())
            .map_err(|error| refuse("home", error.to_string()))?,
        age_band: field("age").parse().unwrap_or(AgeBand::Unknown),
    })
}

/// Returns the examples and a guest without a history. So a cluster without users has a shop too.
pub(super) fn name_people(examples: &[ExampleUser]) -> Vec<Shopper> {
    let mut people: Vec<Shopper> = Vec::new();
    for ExampleUser { subject, home, age_band, .. } in examples {
        let taken = people.iter().filter(|person| person.home == *home).count();
        let names = NAMES.iter().find(|(place, _)| *place == home.as_str());
        let name = names.and_then(|(_, names)| names.get(taken).copied());
        people.push(Shopper {
            name: name.unwrap_or(subject.as_str()).to_owned(),
            subject: subject.clone(),
            home: home.clone(),
            age_band: age_band.parse().unwrap_or(AgeBand::Unknown),
        });
    }
    if let (Ok(subject), Ok(home)) = (Subject::new(DevTokenMinter::GUEST), "EU-DE".parse()) {
        people.push(Shopper { name: "Guest".to_owned(), subject, home, age_band: AgeBand::Adult });
    }
    people
}
