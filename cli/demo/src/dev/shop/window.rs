//! Asks the cluster for the rows of a page, and compares them with those that the visitor saw before.

use bailiwick_languages::Language;
use bailiwick_pages::shop::{CardRow, ItemCard, LawStep, PageSubject, ShopView};
use bailiwick_proto::v1;
use serde_json::Value;

use super::actions::ClickOutcome;
use super::aisle::{ShopPage, set_field};
use super::cards::{fetch_cards, fetch_product};
use super::form::FormFields;
use super::visit::ShopVisit;
use super::{ShopError, controls, law, wording};
use crate::data::is_positive_event;
use crate::dev::dataset_summary::DatasetSummary;

const LIKED_MAX: usize = 8;
const BLOCKED_MAX: usize = 24;

pub(super) async fn build_view(
    visit: &ShopVisit<'_>,
    form: &FormFields,
    click: ClickOutcome,
) -> Result<ShopView, ShopError> {
    // The list must come even if home is down. The steps of the law then say so.
    let stored: v1::ExportResponse =
        visit.home_client.get("/v1/me/export").await.unwrap_or_default();
    // The last page's receipt keeps consent and blocks in force while home is down.
    let carried = if form.get("person").is_none() { form.get("receipt") } else { None };
    let receipt =
        stored.consent.as_ref().and_then(|consent| consent.receipt.as_deref()).or(carried);
    let mut rows = Vec::new();
    let mut first = None;
    for (heading, mut request) in visit.aisle.list_requests() {
        let command = visit.format_command(&request);
        set_field(&mut request, "receipt", receipt);
        set_field(&mut request, "revision", click.revision.clone());
        let (row, answer) = fetch_row(visit, form, heading, &request).await?;
        rows.push(row);
        first.get_or_insert((command, answer));
    }
    let (command, answer) = first.unwrap_or_default();
    let decision = answer.decision.unwrap_or_default();
    let changed_law = visit.fetch_changed_law(&decision).await;
    let law = changed_law.as_ref().unwrap_or(&visit.law);
    let mut steps =
        law::explain_steps(visit, law, &decision, &answer.served_by.unwrap_or_default());
    for step in &mut steps {
        step.is_changed = form.is_new_value("step", &step.answer);
    }
    let items: Vec<_> = rows.iter().flat_map(|row| &row.cards).collect();
    let shown = items.iter().map(|card| ("shown", card.item.clone()));
    let consent = if visit.is_customer { None } else { stored.consent.as_ref() };
    let notice = match visit.is_customer && stored.events.is_empty() {
        true => {
            "No event of this customer is stored. Check the id, the home and the import's consent."
                .into()
        }
        false if form.get("cart").or(form.get("undo")).is_some() => click.sentence,
        false => describe_change(&click.sentence, &items, &steps),
    };

    Ok(ShopView {
        address: visit.format_address(visit.aisle.page.clone()),
        subject: match &visit.aisle.page {
            ShopPage::Home(_) => PageSubject::Home,
            ShopPage::Product(item) => {
                PageSubject::Product(Box::new(fetch_product(visit, item).await))
            }
            ShopPage::Cart => PageSubject::Cart(fetch_cards(visit, &visit.aisle.cart).await),
        },
        links: controls::list_links(visit),
        has_prices: visit.aisle.price_min.or(visit.aisle.price_max).is_some()
            || items.iter().any(|card| card.price.is_some()),
        is_customer: visit.is_customer,
        address_fields: [visit.list_person_fields(), visit.aisle.list_fields()].concat(),
        hidden_fields: shown
            .chain(steps.iter().map(|step| ("step", step.answer.clone())))
            .chain(receipt.map(|receipt| ("receipt", receipt.to_owned())))
            .collect(),
        people: controls::list_people(visit),
        places: controls::list_places(visit),
        consents: controls::list_consents(visit, consent),
        switches: controls::list_switches(visit, consent),
        heading: format!(
            "For {}, in {}",
            visit.person.name,
            wording::name_place(&visit.edge.location)
        ),
        summary: Language::ENGLISH
            .find_text(&format!("variant.{}", decision.variant))
            .unwrap_or_default()
            .into(),
        notice,
        liked: fetch_cards(visit, &list_newest_likes(&stored.events)).await,
        blocked: fetch_cards(visit, stored.blocked.iter().take(BLOCKED_MAX)).await,
        rows,
        steps,
        command,
        decision_json: serde_json::to_string_pretty(&decision).unwrap_or_default(),
        footnotes: list_footnotes(&visit.content.summary),
    })
}

async fn fetch_row(
    visit: &ShopVisit<'_>,
    form: &FormFields,
    heading: &'static str,
    request: &Value,
) -> Result<(CardRow, v1::RecommendResponse), ShopError> {
    let answer: v1::RecommendResponse =
        visit.local_client.post("/v1/recommendations", request).await?;
    let mut cards = fetch_cards(visit, answer.items.iter().map(|ranked| &ranked.item)).await;
    for (card, ranked) in cards.iter_mut().zip(&answer.items) {
        card.reason = ranked.why.first().map(|why| why.text.clone()).unwrap_or_default();
        card.is_new = form.is_new_value("shown", &card.item);
    }
    let notes = answer.notices.iter().map(|notice| notice.text.clone()).collect();
    Ok((CardRow { heading, notes, cards }, answer))
}

fn list_newest_likes(events: &[v1::Event]) -> Vec<String> {
    let opinions = events.iter().filter(|event| !matches!(event.kind.as_str(), "view" | "cart"));
    let mut likes: Vec<_> = opinions.filter(|event| is_positive_event(event)).collect();
    likes.sort_by_cached_key(|event| event.at.as_ref()?.parse::<jiff::Timestamp>().ok());
    likes.iter().rev().take(LIKED_MAX).map(|event| event.item.clone()).collect()
}

fn describe_change(click: &str, items: &[&ItemCard], steps: &[LawStep]) -> String {
    match items.iter().filter(|card| card.is_new).count() {
        _ if click.is_empty() => String::new(),
        0 if steps.iter().any(|step| step.is_changed) => {
            format!("{click} The items stay, but the law decided differently.")
        }
        0 => format!("{click} No item is new."),
        1 => format!("{click} One item is new."),
        count => format!("{click} {count} of {} items are new.", items.len()),
    }
}

fn list_footnotes(summary: &DatasetSummary) -> Vec<String> {
    let source = summary.describe_source().map(|source| format!("Data: {source}."));
    let made_up =
        source.is_some().then(|| "Its users' names and its pictures are made up.".to_owned());
    let notice = "The default packs illustrate the law and are no legal advice.".to_owned();
    source.into_iter().chain(summary.made_up.clone()).chain(made_up).chain([notice]).collect()
}
