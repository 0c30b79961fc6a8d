//! Builds the page from the cluster's answers, and compares its rows with those that the visitor saw before.

use bailiwick_pages::shop::{CardRow, ItemCard, LawStep, PageSubject, ShopView};
use bailiwick_proto::v1;

use super::actions::ClickOutcome;
use super::aisle::ShopPage;
use super::cards::{fetch_cards, fetch_product};
use super::form::FormFields;
use super::ranking::{CarriedState, EdgeAnswer, RankedRow, is_visit_only, rank_page};
use super::visit::ShopVisit;
use super::{ShopEdge, ShopError, controls, law, regions, summary, wording};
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
    let export = fetch_export(visit, visit.home_edge, "/v1/me/export").await;
    let is_unknown_customer =
        visit.is_customer && export.as_ref().is_some_and(|it| it.events.is_empty());
    let stored = export.unwrap_or_default();
    // The last page's receipt keeps consent and blocks in force while home is down.
    let carried = if form.get("person").is_none() { form.get("receipt") } else { None };
    let receipt =
        stored.consent.as_ref().and_then(|consent| consent.receipt.as_deref()).or(carried);
    let ranking =
        rank_page(visit, CarriedState { receipt, revision: click.revision.as_deref() }).await?;

    let list = match &ranking.answer {
        Some(answer) => build_list(visit, form, answer, &stored).await,
        None => ShopView { summary: describe_outage(visit).to_owned(), ..ShopView::default() },
    };
    let items: Vec<_> = list.rows.iter().flat_map(|row| &row.cards).collect();
    let notice = if is_unknown_customer && click.sentence.is_empty() {
        "No event of this customer is stored. Check the id, the home and the import's consent."
            .to_owned()
    } else if click.is_whole_notice || ranking.answer.is_none() {
        click.sentence
    } else {
        describe_change(&click.sentence, &items, &list.steps)
    };
    let shown = items.iter().map(|card| ("shown", card.item.clone()));
    let consent = if visit.is_customer { None } else { stored.consent.as_ref() };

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
            .chain(list.steps.iter().map(|step| ("step", step.answer.clone())))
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
        regions: regions::list_regions(visit, &ranking, &stored.visitor_slices),
        request_path: regions::describe_path(visit, &ranking),
        audit: click.audit,
        notice,
        blocked: fetch_cards(visit, stored.blocked.iter().take(BLOCKED_MAX)).await,
        footnotes: list_footnotes(&visit.content.summary),
        ..list
    })
}

/// Returns `None` if the edge's region does not answer.
async fn fetch_export(
    visit: &ShopVisit<'_>,
    edge: &ShopEdge,
    path: &str,
) -> Option<v1::ExportResponse> {
    visit.connect_edge(edge).ok()?.get(path).await.ok()
}

fn describe_outage(visit: &ShopVisit<'_>) -> &'static str {
    if visit.shop.edges.iter().all(|edge| visit.shop.is_cut(edge)) {
        "All regions are cut off, so no node can rank. The data are safe on their disks. Switch a region back on above."
    } else {
        "No node that may rank this request answers. If a region is cut off, switch it back on above. Otherwise reload."
    }
}

/// Returns the parts of the page that need an answer: the rows, and their explanation.
async fn build_list(
    visit: &ShopVisit<'_>,
    form: &FormFields,
    answer: &EdgeAnswer<'_>,
    stored: &v1::ExportResponse,
) -> ShopView {
    let mut rows = Vec::new();
    for row in &answer.rows {
        rows.push(build_row(visit, form, row).await);
    }
    let mut steps = law::explain_steps(visit, answer).await;
    for step in &mut steps {
        step.is_changed = form.is_new_value("step", &step.answer);
    }

    let (liked_label, likes) = if is_visit_only(&answer.decision) {
        let slice = fetch_export(visit, answer.edge, "/v1/me/export/local").await;
        ("Liked here", list_newest_likes(&slice.unwrap_or_default().events))
    } else if answer.decision.profile_source == "home" {
        ("Liked", list_newest_likes(&stored.events))
    } else {
        ("Liked, not used", list_newest_likes(&stored.events))
    };
    let requests = visit.aisle.list_requests();
    let command = requests.first().map(|(_, request)| visit.format_command(answer.edge, request));
    ShopView {
        summary: summary::summarize_answer(answer, &visit.aisle),
        liked_label,
        liked: fetch_cards(visit, &likes).await,
        rows,
        steps,
        command: command.unwrap_or_default(),
        decision_json: serde_json::to_string_pretty(&answer.decision).unwrap_or_default(),
        ..ShopView::default()
    }
}

async fn build_row(visit: &ShopVisit<'_>, form: &FormFields, row: &RankedRow) -> CardRow {
    let v1::RecommendResponse { items, notices, .. } = &row.response;
    let mut cards = fetch_cards(visit, items.iter().map(|ranked| &ranked.item)).await;
    for (card, ranked) in cards.iter_mut().zip(items) {
        card.reason = ranked.why.first().map(|why| why.text.clone()).unwrap_or_default();
        card.is_new = form.is_new_value("shown", &card.item);
    }
    // The summary and the steps already tell of a home that does not answer.
    let notices = notices.iter().filter(|notice| notice.key != "home_unreachable");
    CardRow {
        heading: row.heading,
        notes: notices.map(|notice| notice.text.clone()).collect(),
        cards,
    }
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
