//! The rows on held-back orders, beside best sellers.

use bailiwick_proto::v1::{QualityReport, RowQuality};
use maud::{Markup, html};

use super::plots::render_bar;
use crate::console::parts::render_state;
use crate::console::products::ROW_KINDS;
use crate::console::view::adapt_label;

/// Returns the question that the test puts to a row, and the orders that can put it.
fn describe_test(row: &str) -> Option<(&'static str, &'static str)> {
    let baskets = "with several products";
    let customers = "of returning customers whose history may be stored";
    Some(match row {
        "together" | "related" => {
            ("Beside one product: did it show another one of the order?", baskets)
        }
        "similar" => {
            ("The same question. This row shows alternatives, so a low share is usual.", baskets)
        }
        "cart" => ("Beside the rest of the order: did it show the missing product?", baskets),
        "for_you" => {
            ("Did it show a product of the next order that was new to the customer?", customers)
        }
        "again" => ("Did it show a product of the customer's next order?", customers),
        _ => return None,
    })
}

/// Does the same for a media service. A sitting is a user's plays without a long pause.
fn describe_play_test(row: &str) -> Option<(&'static str, &'static str)> {
    Some(match row {
        "related" | "similar" => {
            ("Beside one item: did it show another one of the sitting?", "with several items")
        }
        "for_you" => (
            "Did it show an item that the user played next?",
            "of returning users whose history may be stored",
        ),
        _ => return None,
    })
}

/// A sign test at two standard errors. It takes the most orders that can be a hit of only one list, so it is cautious.
fn judge_row(row: &RowQuality) -> &'static str {
    let gain = f64::from(row.hits) - f64::from(row.best_seller_hits);
    let hits = f64::from(row.hits) + f64::from(row.best_seller_hits);
    if gain * gain <= 4.0 * hits.min(2.0 * f64::from(row.orders) - hits) {
        "no clear difference"
    } else if gain > 0.0 {
        "better"
    } else {
        "worse"
    }
}

fn render_share(label: &str, hits: u32, orders: u32) -> Markup {
    let percent = 100.0 * f64::from(hits) / f64::from(orders.max(1));
    html! { dt { (label) } dd { (render_bar(percent, 100.0)) (format!("{percent:.0} %")) } }
}

/// Renders a part of the page Products.
pub fn render_quality(quality: &QualityReport) -> String {
    let is_of_plays = quality.is_of_plays;
    let describe = if is_of_plays { describe_play_test } else { describe_test };
    let cases = if is_of_plays { "sittings" } else { "orders" };
    let items = if is_of_plays { "items" } else { "products" };
    let part = html! { @if let Some(since) = &quality.since {
        p.muted {
            "The rows learned from your " (if is_of_plays { "plays" } else { "orders" }) " before " (since) ", and were tested on later ones. Each result had "
            (quality.limit) " " (items) ", without your pins and filters."
        }
        ul.rows { @for (kind, label) in ROW_KINDS { @if let Some((question, needed)) = describe(kind) {
            li { @if let Some(row) = quality.rows.iter().find(|row| row.row == kind) {
                div { b { (adapt_label(label, is_of_plays)) } " " (render_state(judge_row(row))) small { (question) " " (row.orders) " " (cases) "." } }
                dl {
                    (render_share("This row", row.hits, row.orders))
                    (render_share(if is_of_plays { "Most played" } else { "Best sellers" }, row.best_seller_hits, row.orders))
                }
            } @else {
                div { b { (adapt_label(label, is_of_plays)) } small { "Not tested. It needs " (quality.orders_min) " later " (cases) " " (needed) "." } }
            } }
        } } }
        small { "Trending and New change daily, so use an A/B test for them. Only an A/B test shows that a row " (if is_of_plays { "is played" } else { "sells" }) " more." }
    } @else {
        p.muted {
            "There is no result yet. The test holds back the latest quarter of your " (cases) ". It needs " (quality.orders_min)
            " of these with several " (items) " or a returning " (if is_of_plays { "user" } else { "customer" }) ", and as many from earlier days. "
            "After an upload, the result can take two minutes."
        }
    } };
    part.into_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_lead_gets_no_verdict() {
        let judge = |hits| {
            judge_row(&RowQuality { orders: 100, hits, best_seller_hits: 20, ..Default::default() })
        };
        assert_eq!([5, 25, 40].map(judge), ["worse", "no clear difference", "better"]);
    }
}
