//! Asks the cluster for a list, and compares it with the one that the visitor saw before.

use bailiwick_core::policy::describe_variant;
use bailiwick_pages::shop::{ItemCard, LawStep, ShopView};
use bailiwick_proto::v1;
use futures::future::join_all;

use super::actions::ClickOutcome;
use super::form::FormFields;
use super::visit::ShopVisit;
use super::{ShopError, controls, covers, law, wording};
use crate::data::is_positive_event;
use crate::dev::dataset_summary::DatasetSummary;

const LIST_LENGTH: u32 = 12;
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
    let carried = form.get("receipt").filter(|_| form.get("person").is_none());
    let fresh = stored.consent.as_ref().and_then(|consent| consent.receipt.as_deref());
    let request = v1::RecommendRequest {
        limit: Some(LIST_LENGTH),
        revision: click.revision,
        receipt: fresh.or(carried).map(str::to_owned),
        ..v1::RecommendRequest::default()
    };
    let answer: v1::RecommendResponse =
        visit.local_client.post("/v1/recommendations", &request).await?;
    let mut items =
        join_all(answer.items.iter().map(|ranked| fetch_card(visit, &ranked.item))).await;
    for (card, ranked) in items.iter_mut().zip(answer.items) {
        card.reason = ranked.why.into_iter().next().unwrap_or_default().text;
        card.is_new = form.is_new_value("shown", &card.item);
    }
    let decision = answer.decision.unwrap_or_default();
    let changed_law = visit.fetch_changed_law(&decision).await;
    let law = changed_law.as_ref().unwrap_or(&visit.law);
    let mut steps =
        law::explain_steps(visit, law, &decision, &answer.served_by.unwrap_or_default());
    for step in &mut steps {
        step.is_changed = form.is_new_value("step", &step.answer);
    }
    let shown = items.iter().map(|card| ("shown", card.item.clone()));
    Ok(ShopView {
        address: visit.format_address(),
        hidden_fields: shown
            .chain(steps.iter().map(|step| ("step", step.answer.clone())))
            .chain(request.receipt.map(|receipt| ("receipt", receipt)))
            .collect(),
        people: controls::list_people(visit),
        places: controls::list_places(visit),
        consents: controls::list_consents(visit, stored.consent.as_ref()),
        switches: controls::list_switches(visit, stored.consent.as_ref()),
        heading: format!(
            "For {}, in {}",
            visit.person.name,
            wording::name_place(&visit.edge.location)
        ),
        summary: decision
            .variant
            .parse()
            .map_or("", |variant| describe_variant(variant).for_user)
            .into(),
        notice: describe_change(&click.sentence, &items, &steps),
        liked: fetch_cards(visit, list_newest_likes(stored.events), LIKED_MAX).await,
        blocked: fetch_cards(visit, stored.blocked, BLOCKED_MAX).await,
        items,
        steps,
        command: visit.format_command(LIST_LENGTH),
        decision_json: serde_json::to_string_pretty(&decision).unwrap_or_default(),
        footnotes: list_footnotes(&visit.content.summary),
    })
}

fn list_newest_likes(mut events: Vec<v1::Event>) -> Vec<String> {
    events.sort_by_cached_key(|event| event.at.as_ref()?.parse::<jiff::Timestamp>().ok());
    events.into_iter().rev().filter(is_positive_event).map(|event| event.item).collect()
}

async fn fetch_cards(visit: &ShopVisit<'_>, ids: Vec<String>, count_max: usize) -> Vec<ItemCard> {
    join_all(ids.iter().take(count_max).map(|id| fetch_card(visit, id))).await
}

async fn fetch_card(visit: &ShopVisit<'_>, id: &str) -> ItemCard {
    let mut item = visit.fetch_item(id).await;
    let cover = covers::choose_cover(&item);
    item.category.truncate(2);
    ItemCard {
        cover,
        category: item.category.join(" · "),
        item: item.item,
        title: item.title,
        ..ItemCard::default()
    }
}

fn describe_change(click: &str, items: &[ItemCard], steps: &[LawStep]) -> String {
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
    let notice = "Names and pictures are made up. The default packs illustrate the law and are no legal advice.";
    source.into_iter().chain(summary.made_up.clone()).chain([notice.to_owned()]).collect()
}
