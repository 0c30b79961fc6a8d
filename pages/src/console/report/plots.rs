//! Plots as inline SVG. The numbers stand in tables too, so a screen reader skips the pictures.

use std::collections::BTreeMap;

use bailiwick_proto::v1::{Lift, Report, ReportLine};
use jiff::civil::Date;
use maud::{Markup, html};

use super::numbers::{format_amount, format_count};
use crate::console::parts::render_panel;

/// The lift that is drawn halfway to the edge. No larger one reaches it.
const HALFWAY_LIFT: f64 = 0.3;

pub(super) fn render_days(
    title: &str,
    report: &Report,
    count: impl Fn(&ReportLine) -> u64,
) -> Markup {
    let days: Vec<_> = report.days.iter().map(|line| (line.day(), count(line))).collect();
    render_columns(title, [&report.from, &report.until], &days)
}

pub(super) fn render_revenue_days(report: &Report, currency: &str) -> Markup {
    let find_amount =
        |revenue: &BTreeMap<String, f64>| revenue.get(currency).copied().unwrap_or_default();
    let days: Vec<_> = report
        .days
        .iter()
        .map(|line| (line.day(), find_amount(&line.revenue).ceil() as u64))
        .collect();
    let total = format_amount(find_amount(&report.revenue));
    render_plot(&format!("Revenue, {currency}"), &total, [&report.from, &report.until], &days)
}

/// Renders one column a day. A day without figures stays empty.
pub(in crate::console) fn render_columns(
    title: &str,
    period: [&str; 2],
    days: &[(&str, u64)],
) -> Markup {
    render_plot(title, &format_count(days.iter().map(|(_, count)| count).sum()), period, days)
}

fn render_plot(title: &str, total: &str, [from, until]: [&str; 2], days: &[(&str, u64)]) -> Markup {
    let first = from.parse::<Date>().unwrap_or_default();
    let counts = days.iter().map(|(_, count)| *count);
    let number = |day: &str| day.parse().map_or(0, |day: Date| (day - first).get_days());
    let peak = counts.max().unwrap_or_default();
    render_panel(
        title,
        html! {
            p.total { (total) " " small { "at most " (format_count(peak)) " a day" } }
            svg.days viewBox={ "0 0 " (number(until) + 1) " 100" } preserveAspectRatio="none" aria-hidden="true" {
                @for (day, count) in days {
                    @let height = 100.0 * *count as f64 / peak.max(1) as f64;
                    rect x=(number(day)) y=(100.0 - height) width="0.8" height=(height) {
                        title { (day) ": " (count) }
                    }
                }
            }
            p.axis { small { (from) } small { (until) } }
        },
    )
}

pub(in crate::console) fn render_bar(value: f64, value_max: f64) -> Markup {
    let width = if value_max > 0.0 { 100.0 * value / value_max } else { 0.0 };
    html! { svg.bar viewBox="0 0 100 10" aria-hidden="true" { rect width=(width) height="10" {} } }
}

/// Renders an interval around its estimate, beside a line at 0.
pub(super) fn render_interval(lift: &Lift) -> Markup {
    let [low, estimate, high] = [lift.low, lift.estimate, lift.high]
        .map(|lift| 50.0 + 48.0 * lift / (lift.abs() + HALFWAY_LIFT));
    html! { svg.bar viewBox="0 0 100 10" aria-hidden="true" {
        rect.zero x="49.5" width="1" height="10" {}
        rect x=(low) y="4" width=(high - low) height="2" {}
        circle cx=(estimate) cy="5" r="2.5" {}
    } }
}
