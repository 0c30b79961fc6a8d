//! The report: what users saw, opened and bought, and the experiments.

mod experiments;
mod numbers;
pub(super) mod plots;

use bailiwick_proto::v1::{Report, ReportLine};
use maud::{Markup, html};

use self::experiments::render_experiment;
use self::numbers::{format_count, render_revenue};
use self::plots::{render_bar, render_days, render_revenue_days};
use super::parts::{render_intro, render_named_variant, render_panel, render_table};
use super::text::reveal_controls;
use super::{PageQuery, StaffView};

const PERIODS: [&str; 4] = ["7", "30", "90", "180"];
const COUNT_COLUMNS: [&str; 6] =
    ["Revenue", "Clicks per 100 lists", "Purchases", "Clicks", "Impressions", "Lists"];

/// Returns the clicks that 100 lists get.
fn click_rate(line: &ReportLine) -> f64 {
    100.0 * line.clicks as f64 / line.lists.max(1) as f64
}

fn render_lines(title: &str, lines: &[ReportLine], name: fn(&ReportLine) -> Markup) -> Markup {
    let best = lines.iter().map(click_rate).fold(0.0, f64::max);
    let rows = html! { @for line in lines { tr {
        th scope="row" { (name(line)) }
        td { (render_revenue(line)) }
        td { (render_bar(click_rate(line), best)) (format!("{:.1}", click_rate(line))) }
        @for count in [line.purchases, line.clicks, line.impressions, line.lists] { td { (format_count(count)) } }
    } } };
    html! { .sums { (render_table(title, &Vec::from_iter([title].into_iter().chain(COUNT_COLUMNS)), rows)) } }
}

fn name_row(line: &ReportLine) -> Markup {
    html! { (reveal_controls(line.row())) @if let Some(purpose) = line.purpose.as_ref().filter(|it| *it != line.row()) { small { (purpose) } } }
}

/// The pack `EU` stands for the member states without a pack of their own.
fn name_place(line: &ReportLine) -> Markup {
    html! { @if line.place() == "EU" { "Rest of the EU" } @else { (line.place()) } }
}

fn render_figures(report: &Report, query: &PageQuery) -> Markup {
    let name_variant = |line: &ReportLine| render_named_variant(line.variant());
    html! {
        .thirds {
            @for currency in report.revenue.keys() {
                (render_revenue_days(report, currency))
            }
            (render_days("Purchases", report, |line| line.purchases))
            (render_days("Clicks", report, |line| line.clicks))
            @if report.revenue.is_empty() { (render_days("Impressions", report, |line| line.impressions)) }
        }
        @for experiment in &report.experiments { (render_experiment(experiment)) }
        @if query.get("row").is_none_or(String::is_empty) {
            (render_panel("By row", render_lines("Row", &report.rows, name_row)))
        }
        (render_panel("By variant", html! {
            p.muted {
                "Users who refuse get a less personal variant, as guests do. The gap between the variants estimates what "
                "a refusal costs. These users differ in other ways too, so only an experiment proves a cause. Mails are left out."
            }
            (render_lines("Variant", &report.variants, name_variant))
        }))
        (render_panel("By place", render_lines("Place", &report.places, name_place)))
        details { summary { "Each day" } (render_lines("Day", &report.days, |line| html! { (line.day()) })) }
    }
}

/// Renders the page.
pub fn render_report(view: &StaffView, report: &Report, query: &PageQuery) -> String {
    let days = query.get("days").map_or("30", String::as_str);
    view.render_page("Report", "Report", &html! {
        (render_intro(
            html! { "Do the lists " em { "pay?" } },
            html! { "Domain " (report.domain) ", " (report.from) " to " (report.until) ". Groups of fewer than "
                (report.k_min) " people are joined as (other)." },
        ))
        #report {
            @if report.is_made_up {
                p.alert.calm { b { "These figures are made up." } " They are those of a simulated shop. " a href="?made_up=false" { "Show your own" } }
            }
            form {
                label { "Days " select name="days" { @for period in PERIODS { option selected[period == days] { (period) } } } }
                label { "Row " input name="row" value=[query.get("row")] placeholder="all"; }
                button.button { "Show" }
                @if !report.is_made_up { a href="?made_up=true" { "See a made-up month" } }
            }
            @if report.incomplete_days > 0 {
                p.alert.calm { "On " (report.incomplete_days) " of these days, some lists had too few people to be shown. Their revenue stands under (other)." }
            }
            @if report.days.is_empty() {
                p.alert.calm {
                    "There is nothing to show yet. A day counts once " (report.k_min) " people have got a list."
                }
                @for experiment in &report.experiments { (render_experiment(experiment)) }
            } @else { (render_figures(report, query)) }
        }
    })
}
