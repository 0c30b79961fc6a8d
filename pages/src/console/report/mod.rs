//! The report: what users saw, opened and bought, and the experiments.

mod experiments;
pub(super) mod plots;

use bailiwick_proto::v1::{Report, ReportLine};
use maud::{Markup, html};

use self::experiments::render_experiment;
use self::plots::{render_bar, render_days};
use super::parts::{render_intro, render_named_variant, render_panel, render_table};
use super::text::reveal_controls;
use super::{PageQuery, StaffView};

const PERIODS: [&str; 4] = ["7", "30", "90", "180"];
const COUNT_COLUMNS: [&str; 5] =
    ["Lists", "Impressions", "Clicks", "Purchases", "Clicks per 100 lists"];

/// Returns the clicks that 100 lists get.
fn click_rate(line: &ReportLine) -> f64 {
    100.0 * line.clicks as f64 / line.lists.max(1) as f64
}

fn render_lines(title: &str, lines: &[ReportLine], name: fn(&ReportLine) -> Markup) -> Markup {
    let best = lines.iter().map(click_rate).fold(0.0, f64::max);
    let rows = html! { @for line in lines { tr {
        th scope="row" { (name(line)) }
        @for count in [line.lists, line.impressions, line.clicks, line.purchases] { td { (count) } }
        td { (render_bar(click_rate(line), best)) (format!("{:.1}", click_rate(line))) }
    } } };
    render_table(title, &Vec::from_iter([title].into_iter().chain(COUNT_COLUMNS)), rows)
}

fn render_figures(report: &Report, query: &PageQuery) -> Markup {
    let name_variant = |line: &ReportLine| render_named_variant(line.variant());
    html! {
        .thirds {
            (render_days("Impressions", report, |line| line.impressions))
            (render_days("Clicks", report, |line| line.clicks))
            (render_days("Purchases", report, |line| line.purchases))
        }
        @if query.get("row").is_none_or(String::is_empty) {
            (render_panel("By row", render_lines("Row", &report.rows, |line| html! { (reveal_controls(line.row())) })))
        }
        (render_panel("By variant", html! {
            p.muted {
                "Users who refuse get a less personal variant, as guests do. The gap between the variants estimates what "
                "a refusal costs. These users differ in other ways too, so only an experiment proves a cause."
            }
            (render_lines("Variant", &report.variants, name_variant))
        }))
        (render_panel("By place", render_lines("Place", &report.places, |line| html! { (line.place()) })))
        details { summary { "Each day" } (render_lines("Day", &report.days, |line| html! { (line.day()) })) }
    }
}

/// Renders the page.
#[must_use]
pub fn render_report(view: &StaffView, report: &Report, query: &PageQuery) -> String {
    let days = query.get("days").map_or("30", String::as_str);
    view.render_page("Report", "Report", &html! {
        (render_intro(
            html! { "Do the lists " em { "pay?" } },
            html! { "Domain " (report.domain) ", " (report.from) " to " (report.until) ". No figure rests on fewer than "
                (report.k_min) " people. Smaller groups are joined as (other)." },
        ))
        #report {
            form {
                label { "Days " select name="days" { @for period in PERIODS { option selected[period == days] { (period) } } } }
                label { "Row " input name="row" value=[query.get("row")] placeholder="all"; }
                button.button { "Show" }
            }
            @if report.incomplete_days > 0 {
                p.alert.calm { "Days on which some users are left out, since they were too few: " (report.incomplete_days) "." }
            }
            @if report.days.is_empty() {
                p.alert.calm { "There is nothing to show yet. A day counts once " (report.k_min) " people have got a list." }
            } @else { (render_figures(report, query)) }
            @for experiment in &report.experiments { (render_experiment(experiment)) }
        }
    })
}
