//! The report: what users saw, opened and bought, and the experiments.

mod experiments;
pub(super) mod numbers;
pub(super) mod plots;
pub(super) mod quality;
pub(super) mod weeks;

use bailiwick_proto::v1::{Report, ReportLine};
use maud::{Markup, html};

use self::experiments::render_experiment;
use self::numbers::{format_count, format_share, render_revenue, render_satisfaction};
use self::plots::{render_bar, render_days, render_revenue_days};
use super::parts::{render_intro, render_named_variant, render_panel, render_table};
use super::text::reveal_controls;
use super::{PageQuery, StaffView};

const PERIODS: [&str; 4] = ["7", "30", "90", "180"];
const COUNT_COLUMNS: [&str; 4] = ["Clicks per 100 results", "Clicks", "Impressions", "Results"];

/// The results that a report shows beside its clicks.
#[derive(Clone, Copy)]
struct ShownResults {
    has_sales: bool,
    has_plays: bool,
}

impl ShownResults {
    /// A feed shows sales only if it has some, and a shop shows plays only if it has some.
    fn from_report(report: &Report, is_feed: bool) -> Self {
        let total = sum_lines(&report.days);
        let has_plays = is_feed || total.plays > 0;
        Self {
            has_sales: !has_plays || total.purchases > 0 || !report.revenue.is_empty(),
            has_plays,
        }
    }
}

/// Returns the clicks that 100 lists get.
fn click_rate(line: &ReportLine) -> f64 {
    100.0 * line.clicks as f64 / line.lists.max(1) as f64
}

fn sum_lines<'a>(lines: impl IntoIterator<Item = &'a ReportLine>) -> ReportLine {
    let mut sum = ReportLine::default();
    for line in lines {
        sum.lists += line.lists;
        sum.impressions += line.impressions;
        sum.clicks += line.clicks;
        sum.purchases += line.purchases;
        sum.dislikes += line.dislikes;
        sum.plays += line.plays;
        sum.finished += line.finished;
        for (currency, amount) in &line.revenue {
            *sum.revenue.entry(currency.clone()).or_default() += amount;
        }
    }
    sum
}

fn render_lines(
    shown: ShownResults,
    title: &str,
    lines: &[ReportLine],
    name: fn(&ReportLine) -> Markup,
) -> Markup {
    let best = lines.iter().map(click_rate).fold(0.0, f64::max);
    let render_cells = |line: &ReportLine| {
        html! {
            @if shown.has_sales {
                td { (render_revenue(line)) }
                td { (format_count(line.purchases)) }
            }
            @if shown.has_plays {
                @for count in [line.finished, line.plays] { td { (format_count(count)) } }
            }
            @if line.lists == 0 {
                td.muted colspan="4" { "too few people to show their results and clicks" }
            } @else {
                td { (render_bar(click_rate(line), best)) (format!("{:.1}", click_rate(line))) }
                @for count in [line.clicks, line.impressions, line.lists] { td { (format_count(count)) } }
            }
        }
    };
    let rows = html! {
        @for line in lines { tr { th scope="row" { (name(line)) } (render_cells(line)) } }
        tr.sum { th scope="row" { "Total" } (render_cells(&sum_lines(lines))) }
    };
    let mut columns = vec![title];
    if shown.has_sales {
        columns.extend(["Revenue", "Purchases"]);
    }
    if shown.has_plays {
        columns.extend(["Finished", "Plays"]);
    }
    columns.extend(COUNT_COLUMNS);
    html! { .sums { (render_table(title, &columns, rows)) } }
}

/// Returns the variants with a line for the lists that have none there. So this table has the same total as the others.
fn list_variants(report: &Report) -> Vec<ReportLine> {
    let rest = sum_lines(report.rows.iter().filter(|line| line.purpose.is_some()));
    let mut lines = report.variants.clone();
    if rest != ReportLine::default() {
        lines.push(ReportLine {
            variant: Some("Mails, advertising and mixed groups".into()),
            ..rest
        });
    }
    lines
}

/// Says why there is no revenue.
fn explain_missing_revenue(report: &Report) -> &'static str {
    if report.days.iter().all(|day| day.purchases == 0) {
        "No purchase is attributed to a recommendation yet. Your shop must send each purchase with the log_id of the result that led to it. Uploaded orders have none."
    } else {
        "These purchases came without a price, so there is no revenue. Send price and currency with each."
    }
}

fn name_row(line: &ReportLine) -> Markup {
    html! { (reveal_controls(line.row())) @if let Some(purpose) = line.purpose.as_ref().filter(|it| *it != line.row()) { small { (purpose) } } }
}

/// Up to release 0.6, the pack `EU` stood for all member states without a pack of their own.
fn name_place(line: &ReportLine) -> Markup {
    html! { @if line.place() == "EU" { "Rest of the EU" } @else { (line.place()) } }
}

/// Renders what clicks don't tell about the rows, if there is something to tell.
fn render_public_value(rows: &[ReportLine]) -> Markup {
    let has_figures = |line: &&ReportLine| {
        line.dislikes > 0 || line.satisfaction.is_some() || line.misplaced_attention.is_some()
    };
    let rows: Vec<_> = rows.iter().filter(has_figures).collect();
    let title = "Satisfaction and fairness";
    let columns = ["Row", "Found useful", "Dislikes", "Misplaced attention"];
    html! { @if !rows.is_empty() { (render_panel(title, html! {
        p.muted {
            "A row with " code { "ask" } " asks some users whether it was useful. Misplaced attention would have to move "
            "for each creator to get as much as its share of users. The objective " code { "fair_attention" } " lowers it."
        }
        (render_table(title, &columns, html! { @for line in rows { tr {
            th scope="row" { (name_row(line)) }
            td { @if let Some(answers) = &line.satisfaction { (render_satisfaction(answers)) } @else { span.muted { "not asked" } } }
            td { (format_count(line.dislikes)) }
            td { @if let Some(share) = line.misplaced_attention { (format_share(share)) } @else { span.muted { "not known" } } }
        } } }))
    })) } }
}

fn render_figures(report: &Report, query: &PageQuery, shown: ShownResults) -> Markup {
    let name_variant = |line: &ReportLine| render_named_variant(line.variant());
    html! {
        @if shown.has_sales && report.revenue.is_empty() { p.alert.calm { (explain_missing_revenue(report)) } }
        .thirds {
            @for currency in report.revenue.keys() {
                (render_revenue_days(report, currency))
            }
            @if shown.has_sales { (render_days("Purchases", report, |line| line.purchases)) }
            @if shown.has_plays {
                (render_days("Finished plays", report, |line| line.finished))
                (render_days("Plays", report, |line| line.plays))
            }
            (render_days("Clicks", report, |line| line.clicks))
            @if report.revenue.is_empty() && !shown.has_plays { (render_days("Impressions", report, |line| line.impressions)) }
        }
        @for experiment in &report.experiments { (render_experiment(experiment, report.k_min, shown)) }
        @if query.get("row").is_none_or(String::is_empty) {
            (render_panel("By row", render_lines(shown, "Row", &report.rows, name_row)))
        }
        (render_public_value(&report.rows))
        (render_panel("By variant", html! {
            p.muted {
                "Users who refuse get a less personal variant, as guests do. The gap between the variants estimates what "
                "a refusal costs. These users differ in other ways too, so only an A/B test proves a cause."
            }
            (render_lines(shown, "Variant", &list_variants(report), name_variant))
        }))
        (render_panel("By jurisdiction", render_lines(shown, "Jurisdiction", &report.places, name_place)))
        details { summary { "Each day" } (render_lines(shown, "Day", &report.days, |line| html! { (line.day()) })) }
    }
}

/// Renders the page.
pub fn render_report(view: &StaffView, report: &Report, query: &PageQuery) -> String {
    let days = query.get("days").map_or("30", String::as_str);
    let shown = ShownResults::from_report(report, view.is_feed);
    view.render_page("Report", "Report", &html! {
        (render_intro(
            "Report",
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
                p.alert.calm { "On " (report.incomplete_days) " of these days, some results had too few people to be shown." @if shown.has_sales { " Their revenue is listed under (other)." } }
            }
            @if report.days.is_empty() {
                p.alert.calm {
                    "There is nothing to show yet. A day counts once " (report.k_min) " people have received recommendations"
                    @if shown.has_sales { ", or a recommendation has earned money" } "."
                }
                @for experiment in &report.experiments { (render_experiment(experiment, report.k_min, shown)) }
            } @else { (render_figures(report, query, shown)) }
        }
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn render_json(report: serde_json::Value, is_feed: bool) -> String {
        let report = serde_json::from_value(report).unwrap();
        render_figures(&report, &PageQuery::new(), ShownResults::from_report(&report, is_feed))
            .into_string()
    }

    #[test]
    fn a_feed_s_report_has_plays_and_asks_for_no_purchase() {
        let days = json!([{"lists": 40, "clicks": 40, "plays": 40, "finished": 17}]);
        let html = render_json(json!({"days": days, "rows": days}), true);
        assert!(html.contains("Finished plays") && html.contains("<td>17</td>"), "{html}");
        assert!(!html.to_lowercase().contains("purchase"), "{html}");
    }

    #[test]
    fn each_table_has_the_same_total_and_a_reason_for_each_gap() {
        let page = json!({"purchases": 12, "revenue": {"EUR": 700.1}});
        let mail = json!({"purpose": "notification", "purchases": 1, "revenue": {"EUR": 79.25}});
        let both = json!([page, mail]);
        let report = json!({"rows": both, "places": both, "days": both, "variants": [page], "revenue": {"EUR": 779.35}});
        let html = render_json(report, false);
        assert_eq!(html.matches("779.35").count(), 5, "the headline and four tables");
        assert_eq!(html.matches("too few people").count(), 12);
    }
}
