//! Plots as inline SVG. The numbers stand in tables too, so a screen reader skips the pictures.

use std::collections::BTreeMap;

use bailiwick_proto::v1::{Lift, Report, ReportLine, SharePoint};
use jiff::Timestamp;
use jiff::civil::Date;
use maud::{Markup, html};

use super::numbers::{format_amount, format_count, format_share};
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
    let number = |day: &str| day.parse().map_or(0, |day: Date| (day - first).get_days());
    let mut columns = Vec::new();
    for &(day, count) in days {
        columns.push(PlotColumn {
            at: number(day),
            name: day.to_owned(),
            count,
            is_earlier: false,
        });
    }
    let plot = render_scaled_columns(&columns, number(until) + 1, &[from.into(), until.into()]);
    render_panel(title, html! { p.total { (total) } (plot) })
}

/// One column of a plot.
pub(in crate::console) struct PlotColumn {
    /// The position from the left, from 0.
    pub(in crate::console) at: i32,
    pub(in crate::console) name: String,
    pub(in crate::console) count: u64,
    /// True for a column of the period that is compared with.
    pub(in crate::console) is_earlier: bool,
}

/// Returns the least of 2, 4, 6, 8, 10, 20, 40, … that a count does not exceed. Its half is a whole number.
fn round_up_scale(peak: u64) -> u64 {
    let unit = 2 * 10_u64.pow(peak.max(1).ilog10());
    peak.max(1).next_multiple_of(unit)
}

/// Renders columns in `width` positions, with a scale at the left and `ticks` below.
pub(in crate::console) fn render_scaled_columns(
    columns: &[PlotColumn],
    width: i32,
    ticks: &[String],
) -> Markup {
    let top = round_up_scale(columns.iter().map(|column| column.count).max().unwrap_or(0));
    html! { .plot {
        p.scale aria-hidden="true" { @for mark in [top, top / 2, 0] { small { (format_count(mark)) } } }
        svg.days viewBox={ "0 0 " (width) " 100" } preserveAspectRatio="none" aria-hidden="true" {
            path d={ "M0 0h" (width) "M0 50h" (width) } {}
            @for column in columns {
                @let height = 100.0 * column.count as f64 / top as f64;
                rect.earlier[column.is_earlier] x=(column.at) y=(100.0 - height) width="0.8" height=(height) {
                    title { (column.name) ": " (column.count) }
                }
            }
        }
        p.axis { @for tick in ticks { small { (tick) } } }
    } }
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

/// Renders the control's share of a test over time, as steps. One share alone gives no plot.
pub(super) fn render_shares(shares: &[SharePoint]) -> Markup {
    let parse = |point: &SharePoint| Some((point.at.parse::<Timestamp>().ok()?, point.share));
    let points: Vec<_> = shares.iter().filter_map(parse).collect();
    let [(first, start), .., (last, end)] = *points.as_slice() else { return html! {} };

    // The last step is a twentieth of the width, so that the present share shows.
    let seconds = last.duration_since(first).as_secs_f64().max(1.0);
    let mut steps = vec![format!("M0 {:.1}", 100.0 * (1.0 - start))];
    for (at, share) in points {
        let x = 95.0 * at.duration_since(first).as_secs_f64() / seconds;
        steps.push(format!("H{x:.2}V{:.1}", 100.0 * (1.0 - share)));
    }
    html! { figure.shares {
        figcaption.muted { "The control's share went from " (format_share(start)) " to " (format_share(end)) "." }
        .plot {
            p.scale aria-hidden="true" { @for mark in [1.0, 0.5, 0.0] { small { (format_share(mark)) } } }
            svg.days viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true" {
                path d="M0 0h100M0 50h100" {}
                path.steps d={ (steps.concat()) "H100" } {}
            }
            p.axis { @for at in [first, last] { small { (at.strftime("%Y-%m-%d %H:%M UTC")) } } }
        }
    } }
}
