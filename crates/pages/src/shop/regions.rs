//! The regions above the list: the path of the request, the home of the data, the switches and the residency audit.

use maud::{Markup, html};

use super::{AuditResult, RegionCard, ShopView};
use crate::icon::Icon;

pub(super) fn render_regions(view: &ShopView) -> Markup {
    html! {
        section #regions aria-labelledby="regions-heading" {
            h2.spoken #regions-heading { "Regions" }
            ul { @for region in &view.regions { (render_region(region)) } }
            p #path { (view.request_path) }
            button.button #audit name="audit" value="residency"
                data-progress="A made-up traveler of each region visits every edge. Then all nodes are searched…" {
                "Run the residency audit"
            }
            @if let Some(audit) = &view.audit { (render_audit(audit)) }
        }
    }
}

/// The switch names the state that it wants, so a second press or a stale page can't undo the first.
fn render_region(region: &RegionCard) -> Markup {
    let (field, state, progress) = if region.is_cut {
        ("restore", "stopped", "Starting the nodes. That can take half a minute…")
    } else {
        ("cut", "running", "Stopping the nodes…")
    };
    html! {
        li.panel.cut-off[region.is_cut] data-domain=(region.domain) {
            h3 {
                (region.name) " "
                small { (region.node_count) @if region.node_count == 1 { " node " } @else { " nodes " } (state) }
            }
            .switches {
                button id={ "switch-" (region.domain) } name=(field) value=(region.domain) data-progress=(progress)
                    aria-pressed=(region.is_cut) aria-label={ "Cut off " (region.name) } { "Cut off" }
            }
            p.stops {
                @for (number, label) in &region.stops { span.stop { b { (number) } " " (label) } " " }
                @if let Some(data) = &region.stored_data { span.stored { (Icon::DATABASE) (data) } }
            }
        }
    }
}

fn render_audit(audit: &AuditResult) -> Markup {
    html! {
        #audit-result .alert.calm[audit.is_passed] {
            p {
                strong { @if audit.is_passed { "Data residency holds." } @else { "Data residency is not proven." } }
                " " (audit.summary)
            }
            @for finding in &audit.findings { p { (finding) } }
        }
    }
}
