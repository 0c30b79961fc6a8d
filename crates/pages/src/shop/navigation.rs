//! The links between pages, and the two forms that lead to another page: the price range and the customer.

use bailiwick_core::policy::{AgeBand, ClosedEnum as _};
use maud::{Markup, html};

use super::ShopView;

pub(super) fn render_links_and_prices(view: &ShopView) -> Markup {
    html! {
        .aisles {
            nav aria-label="Rows" {
                @for link in &view.links {
                    a href=(link.address) aria-current=[link.is_current.then_some("page")] { (link.label) }
                }
            }
            @if view.has_prices {
                .fields-in-line {
                    (render_kept_fields(view, "prices", |name| !["min", "max"].contains(&name)))
                    @for (name, label) in [("min", "Price from"), ("max", "to")] {
                        label {
                            (label)
                            input form="prices" name=(name) type="number" min="0" step="any" value=[find_field(view, name)];
                        }
                    }
                    button.button form="prices" { "Filter" }
                }
            }
        }
    }
}

pub(super) fn render_customer_form(view: &ShopView) -> Markup {
    let age_band = find_field(view, "age").unwrap_or(AgeBand::Adult.as_str());
    html! {
        details #as-customer open[view.is_customer] {
            summary { "Look as an imported customer" }
            .fields-in-line {
                (render_kept_fields(view, "customer", |name| ["item", "row", "min", "max"].contains(&name)))
                label { "Id" input form="customer" name="customer" required value=[find_field(view, "customer")]; }
                label { "Home" input form="customer" name="home" required value=(find_field(view, "home").unwrap_or("EU-DE")); }
                label {
                    "Age"
                    select form="customer" name="age" {
                        @for band in AgeBand::ALL.iter().map(|band| band.as_str()) { option selected[band == age_band] { (band) } }
                    }
                }
                button.button form="customer" { "Look" }
            }
        }
    }
}

fn render_kept_fields(view: &ShopView, form: &str, is_kept: impl Fn(&str) -> bool) -> Markup {
    html! {
        @for (name, value) in view.address_fields.iter().filter(|(name, _)| is_kept(name)) {
            input form=(form) type="hidden" name=(name) value=(value);
        }
    }
}

fn find_field<'a>(view: &'a ShopView, name: &str) -> Option<&'a str> {
    view.address_fields.iter().find(|(own, _)| *own == name).map(|(_, value)| value.as_str())
}
