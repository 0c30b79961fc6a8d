//! The certificate of an erasure, on one page. It says no more than the signed report does.

use bailiwick_core::places::name_domain;
use bailiwick_proto::v1;
use maud::{Markup, html};

use crate::console::parts::{render_intro, render_table};
use crate::console::text::{capitalize, format_time, reveal_controls};
use crate::layout::render_file;

pub(super) fn describe_progress(erasure: &v1::Erasure) -> String {
    if erasure.done {
        "The erasure is complete.".to_owned()
    } else {
        format!("Copies in files remain for now. All must be gone by {:.10}.", erasure.due_at())
    }
}

/// Renders a store as the member has it that is furthest behind.
fn render_store(erasure: &v1::Erasure, store: &v1::StoreErasure) -> Markup {
    let all = erasure.members.iter().flat_map(|member| &member.stores);
    let open =
        all.filter(|own| own.store == store.store && !own.done).max_by_key(|own| own.until());
    html! { tr {
        th.prose scope="row" { (capitalize(&store.what)) }
        td.prose { @match open {
            None => { b { "Gone" } }
            Some(open) => {
                b { @if open.kept.is_some() { "Kept" } @else { "Waits" } }
                @if let Some(until) = &open.until { (format!(" until {until:.10}")) }
                ": " (open.kept()) (open.pending())
            }
        } }
    } }
}

/// Renders the certificate as a file. Without an erasure, the file says so.
pub fn render_certificate(request: &v1::DeskRequest, summary: &v1::UserSummary) -> String {
    let user = reveal_controls(&request.user);
    let Some(erasure) = summary.erasure.as_ref().filter(|it| it.found != Some(false)) else {
        return render_file(
            "No erasure",
            &render_intro("No erasure", format!("No data of “{user}” were erased.")),
        );
    };
    let title =
        if erasure.done { "Certificate of erasure" } else { "Interim certificate of erasure" };
    let case = summary.cases.iter().find(|case| case.kind == "erasure" && case.found);
    let case = case.filter(|case| case.answered_at().get(..10) == erasure.erased_at.get(..10));
    let nodes =
        Vec::from_iter(erasure.members.iter().filter(|it| it.reachable).map(|it| it.node.as_str()));
    let facts = [
        ("Person", user.clone()),
        ("Requested", format_time(case.map_or(&erasure.asked_at, |case| &case.received_at))),
        ("Erased", format_time(&erasure.erased_at)),
        ("Carried out by", case.map_or("the person".to_owned(), |case| reveal_controls(case.by()))),
        ("Confirmed by", format!("{} in {}", nodes.join(", "), name_domain(&summary.domain))),
        ("Receipt", erasure.id.clone()),
    ];
    let rows = html! {
        @for store in erasure.members.iter().take(1).flat_map(|member| &member.stores) { (render_store(erasure, store)) }
        @for slice in &erasure.slices { tr {
            th.prose scope="row" { "Data in " (name_domain(&slice.domain)) }
            td.prose { @if slice.clean { b { "Gone" } } @else { b { "Waits" } ": " (slice.pending()) } }
        } }
    };
    render_file(
        title,
        &html! { .certificate {
            (render_intro(title, format!("The recommender no longer uses these data. {}", describe_progress(erasure))))
            @if summary.consent.is_some() { p.alert { "The person has used the service since, so new data are stored." } }
            dl.fields { @for (name, value) in facts { dt { (name) } dd { (value) } } }
            (render_table("Stores", &["Data", "State"], rows))
            p.muted {
                "The erasure covers the guests that were merged with this person. "
                (super::describe_other_homes(summary).join(" "))
            }
            details { summary { "The domain's signature of this report (JWS)" } pre { (erasure.signature()) } }
        } },
    )
}
