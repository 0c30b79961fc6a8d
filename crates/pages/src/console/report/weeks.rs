//! The results of the last seven whole days, beside those of the seven before.

use bailiwick_proto::v1::{Report, ReportLine};
use jiff::civil::Date;
use maud::{Markup, html};

use super::ShownResults;
use super::numbers::format_count;
use super::plots::{PlotColumn, render_scaled_columns};
use crate::console::parts::render_panel;

const WEEK_DAYS: i32 = 7;

fn describe_change(latest: u64, earlier: u64) -> String {
    if earlier == 0 {
        return "none in the week before".to_owned();
    }
    let percent = (100.0 * (latest as f64 / earlier as f64 - 1.0)).round() as i64;
    format!("{percent:+} % on {} in the week before", format_count(earlier))
}

fn render_result(title: &str, report: &Report, count: impl Fn(&ReportLine) -> u64) -> Markup {
    let today: Date = report.until.parse().unwrap_or_default();
    let first = today.saturating_sub(jiff::Span::new().days(2 * WEEK_DAYS));
    let mut columns = Vec::new();
    let mut earlier = 0;
    let mut latest = 0;
    for line in &report.days {
        let Ok(day) = line.day().parse::<Date>() else { continue };
        if (first..today).contains(&day) {
            let at = (day - first).get_days();
            let is_earlier = at < WEEK_DAYS;
            *if is_earlier { &mut earlier } else { &mut latest } += count(line);
            columns.push(PlotColumn { at, name: day.to_string(), count: count(line), is_earlier });
        }
    }
    let ticks = [first, today.yesterday().unwrap_or_default()].map(|day| day.to_string());
    let content = html! {
        p.total { (format_count(latest)) " " small { (describe_change(latest, earlier)) } }
        (render_scaled_columns(&columns, 2 * WEEK_DAYS, &ticks))
    };
    render_panel(title, content)
}

/// Renders a report that has today and the 14 days before.
pub(in crate::console) fn render_weeks(report: &Report, is_feed: bool) -> Markup {
    let shown = ShownResults::from_report(report, is_feed);
    html! {
        h2 { "The last seven whole days " a.label href="/console/report" { "See the report" } }
        @if report.is_made_up { p.alert.calm { b { "These figures are made up." } " They are those of a simulated shop." } }
        @if report.days.iter().all(|line| line.day() == report.until) {
            p.alert.calm { "There are no results yet. A day counts once it has ended, if " (report.k_min) " people received recommendations." }
        } @else { .thirds {
            @for currency in report.revenue.keys() {
                (render_result(&format!("Revenue, {currency}"), report, |line| {
                    line.revenue.get(currency).map_or(0, |amount| amount.round() as u64)
                }))
            }
            @if shown.has_sales { (render_result("Purchases", report, |line| line.purchases)) }
            @if shown.has_plays { (render_result("Finished plays", report, |line| line.finished)) }
            (render_result("Clicks", report, |line| line.clicks))
        } }
    }
}
