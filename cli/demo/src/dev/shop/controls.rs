//! The choices that the shop offers.

use bailiwick_core::policy::AgeBand;
use bailiwick_pages::shop::{ChoiceButton, PageLink};
use bailiwick_proto::v1;

use super::ShopEdge;
use super::aisle::{HOME_ROWS, ShopPage};
use super::people::Shopper;
use super::visit::ShopVisit;
use super::wording::name_place;

fn create_button(field: &'static str, value: &str, label: &str, is_on: bool) -> ChoiceButton {
    ChoiceButton { field, value: value.into(), label: label.into(), detail: String::new(), is_on }
}

pub(super) fn list_people(visit: &ShopVisit<'_>) -> Vec<ChoiceButton> {
    let to_button = |Shopper { name, subject, home, age_band }: &Shopper| ChoiceButton {
        detail: match age_band {
            AgeBand::Adult => name_place(home).to_owned(),
            _ => format!("{}, {age_band}", name_place(home)),
        },
        ..create_button("person", subject.as_str(), name, *subject == visit.person.subject)
    };
    visit.content.people.iter().map(to_button).collect()
}

pub(super) fn list_places(visit: &ShopVisit<'_>) -> Vec<ChoiceButton> {
    let to_button = |ShopEdge { domain, location, .. }: &ShopEdge| {
        create_button("place", domain, name_place(location), *domain == visit.edge.domain)
    };
    visit.shop.edges.iter().map(to_button).collect()
}

/// Without `stored`, home does not answer, and can't take a new choice either.
pub(super) fn list_consents(
    visit: &ShopVisit<'_>,
    stored: Option<&v1::Consent>,
) -> Vec<ChoiceButton> {
    let Some(stored) = stored else { return Vec::new() };
    let guardian =
        (visit.person.age_band != AgeBand::Adult).then_some(("parental", "Guardian consents"));
    [("granted", "Consent"), ("refused", "Refuse"), ("none", "No answer")]
        .into_iter()
        .chain(guardian)
        .map(|(value, label)| create_button("consent", value, label, stored.consent == value))
        .collect()
}

pub(super) fn list_switches(
    visit: &ShopVisit<'_>,
    stored: Option<&v1::Consent>,
) -> Vec<ChoiceButton> {
    let switch =
        |field, label, is_on| create_button(field, if is_on { "off" } else { "on" }, label, is_on);
    let toggle = stored.map(|stored| switch("toggle", "Personalization", stored.toggle != "off"));
    toggle.into_iter().chain([switch("gpc", "Global Privacy Control", visit.sends_gpc)]).collect()
}

/// Returns the links to the rows of the home page, and to the cart.
pub(super) fn list_links(visit: &ShopVisit<'_>) -> Vec<PageLink> {
    let rows = HOME_ROWS.map(|(row, label)| (ShopPage::Home(row.to_owned()), label.to_owned()));
    let cart = (ShopPage::Cart, format!("Cart ({})", visit.aisle.cart.len()));
    let to_link = |(page, label)| PageLink {
        is_current: page == visit.aisle.page,
        address: visit.format_address(page),
        label,
    };
    rows.into_iter().chain([cart]).map(to_link).collect()
}
