//! Numbers as the report writes them.

use bailiwick_proto::v1::{ReportLine, Satisfaction};
use maud::{Markup, html};

/// Writes 27047 as `27,047`.
pub(in crate::console) fn format_count(count: u64) -> String {
    match count / 1000 {
        0 => count.to_string(),
        thousands => format!("{},{:03}", format_count(thousands), count % 1000),
    }
}

pub(super) fn format_amount(amount: f64) -> String {
    let cents = (amount * 100.0).round() as u64;
    format!("{}.{:02}", format_count(cents / 100), cents % 100)
}

/// Renders each currency on a line of its own, since they never add up.
pub(super) fn render_revenue(ReportLine { revenue, purchases, .. }: &ReportLine) -> Markup {
    html! {
        @for (currency, amount) in revenue { div { (format_amount(*amount)) " " (currency) } }
        @if revenue.is_empty() { span.muted { @if *purchases == 0 { "no purchases" } @else { "no prices" } } }
    }
}

pub(super) fn format_share(share: f64) -> String {
    format!("{:.0} %", 100.0 * share)
}

/// Renders the share of yes, and how many of the asked users have answered.
pub(super) fn render_satisfaction(found: &Satisfaction) -> Markup {
    html! { @if let Some((useful, answers)) = found.useful.zip(found.answers) {
        b { (format_share(useful)) }
        small { (format_count(answers)) " answers of " (format_count(found.asked)) " asked" }
    } @else { span.muted { (format_count(found.asked)) " asked, too few answers so far" } } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thousands_stand_apart() {
        assert_eq!([999, 1000, 27_047_005].map(format_count), ["999", "1,000", "27,047,005"]);
        assert_eq!(format_amount(1299.999), "1,300.00");
    }
}
