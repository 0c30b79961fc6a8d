//! Numbers as the report writes them.

use bailiwick_proto::v1::ReportLine;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thousands_stand_apart() {
        assert_eq!([999, 1000, 27_047_005].map(format_count), ["999", "1,000", "27,047,005"]);
        assert_eq!(format_amount(1299.999), "1,300.00");
    }
}
