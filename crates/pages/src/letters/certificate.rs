//! The certificate of an erasure, on one page. It says no more than the signed report does.

use bailiwick_proto::erasure_store::ErasureStore;
use bailiwick_proto::v1;
use maud::{Markup, html};

use super::LetterHead;

/// Returns the line of the table that has a store. A store of a later release counts among the copies.
fn store_to_key(store: &str) -> &'static str {
    use ErasureStore as Store;
    match Store::from_name(store) {
        Some(Store::Rows | Store::Keys | Store::Counters) => "certificate.data",
        Some(Store::Buffer | Store::Lists | Store::LogAndSnapshots) | None => "certificate.copies",
        Some(Store::Backups) => "certificate.backups",
        Some(Store::Marks | Store::Orders) => "certificate.hashes",
        Some(Store::Tombstone) => "certificate.tombstone",
        Some(Store::Requests) => "letter.cases",
        Some(Store::Decisions) => "letter.decisions",
    }
}

const LINE_KEYS: [&str; 7] = [
    "certificate.data",
    "certificate.copies",
    "certificate.backups",
    "certificate.hashes",
    "certificate.tombstone",
    "letter.cases",
    "letter.decisions",
];

/// Renders a line as the member has it that is furthest behind.
fn render_line(head: &LetterHead, erasure: &v1::Erasure, key: &str) -> Markup {
    let texts = &head.texts;
    let stores = erasure.members.iter().flat_map(|member| &member.stores);
    let open = stores.filter(|store| store_to_key(&store.store) == key && !store.done);
    let last = open.max_by_key(|store| store.until());
    // A domain without a backup reports that store as done, so only a backup that still has data is named.
    if key == "certificate.backups" && last.is_none() {
        return html! {};
    }
    html! { tr {
        th scope="row" { (texts.find_text(key)) }
        td { @match last {
            None => { b { (texts.find_text("certificate.erased")) } }
            Some(store) if store.kept.is_some() => {
                (texts.format_text("certificate.kept", &[("date", &head.format_day(store.until()))]))
            }
            Some(_) => { (texts.find_text("certificate.pending")) }
        } }
    } }
}

/// Returns the domains that the erasure does not cover, or may not.
fn list_uncovered_domains(summary: &v1::UserSummary) -> Vec<String> {
    let others = summary.former_homes.iter().filter(|home| !home.is_erasable);
    let mut domains: Vec<_> = others.map(|home| home.domain.clone()).collect();
    domains.extend_from_slice(&summary.not_asked);
    domains.extend_from_slice(&summary.unreachable);
    domains
}

/// Returns the home that is stored about a person. After an erasure, only the desk's cases have one.
pub fn find_stored_home(summary: &v1::UserSummary) -> Option<&str> {
    let of_app = summary.facts.as_ref().map(|facts| facts.home.as_str());
    let of_cases = summary.cases.iter().filter_map(|case| case.home.as_deref());
    of_app.or_else(|| of_cases.max_by_key(|home| home.len()))
}

/// Renders the certificate as one HTML file. Returns `None` if no data of the user were erased.
pub fn render_certificate(head: &LetterHead, summary: &v1::UserSummary) -> Option<String> {
    let texts = &head.texts;
    let erasure = summary.erasure.as_ref().filter(|it| it.found != Some(false))?;
    let case = summary.cases.iter().find(|case| {
        let is_same_day = case.answered_at().get(..10) == erasure.erased_at.get(..10);
        case.kind == "erasure" && case.found && (case.due_at == erasure.due_at() || is_same_day)
    });
    // A person who erased their data themselves has no case.
    let own_request = v1::DeskCase { received_at: erasure.asked_at.clone(), ..Default::default() };
    let progress = if erasure.done { "certificate.complete" } else { "certificate.deadline" };
    let content = html! {
        p.lead {
            (texts.format_text("certificate.done", &[("date", &head.format_day(&erasure.erased_at))])) " "
            (texts.format_text(progress, &[("date", &head.format_day(erasure.due_at()))])) " "
            (texts.find_text("certificate.proof"))
        }
        @if summary.has_new_use() { p { b { (texts.find_text("certificate.new_data")) } } }
        dl {
            (head.render_request_fields(Some(case.unwrap_or(&own_request))))
            (head.render_field("certificate.by", &head.shop.name))
            (head.render_field("certificate.receipt", &erasure.id))
        }
        h2 { (texts.find_text("certificate.state_title")) }
        table { tbody {
            @for key in LINE_KEYS { (render_line(head, erasure, key)) }
            @for slice in &erasure.slices { tr {
                th scope="row" { (head.format_places("certificate.slice", std::slice::from_ref(&slice.domain)).unwrap_or_default()) }
                td { @if slice.clean { b { (texts.find_text("certificate.erased")) } } @else { (texts.find_text("certificate.pending")) } }
            } }
        } }
        p { (texts.find_text("letter.refusal_stays")) " " (texts.find_text("certificate.other_law")) }
        @if let Some(others) = head.format_places("certificate.not_covered", &list_uncovered_domains(summary)) { p { (others) } }
        details { summary { (texts.find_text("certificate.signature")) } pre dir="ltr" { (erasure.signature()) } }
    };
    let title = if erasure.done { "certificate.title" } else { "certificate.interim_title" };
    Some(head.render_around(title, &content))
}
