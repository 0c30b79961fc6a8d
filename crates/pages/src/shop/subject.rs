//! The product or the cart that stands above a page's rows.

use maud::{Markup, html};

use super::items::render_cover;
use super::{ItemCard, ProductDetails};

pub(super) fn render_product(product: &ProductDetails) -> Markup {
    let card = &product.card;
    html! {
        article.product.panel {
            (render_cover(card))
            div {
                p.label { (card.category) }
                h2 dir="auto" { (card.title) }
                @if let Some(price) = &card.price { p.price { (price) } }
                p.description dir="auto" { (product.description) }
                @for (name, value) in &product.facts { p { span.label { (name) } " " (value) } }
                p.buy {
                    @if product.is_available {
                        button.button.primary #add name="cart" value=(card.item) { "Add to cart" }
                    } @else {
                        b { "Sold out" }
                    }
                    @if let Some(link) = &product.link { a href=(link) { "Open in your shop" } }
                }
            }
        }
    }
}

pub(super) fn render_cart(items: &[ItemCard]) -> Markup {
    html! {
        article.cart.panel {
            h2 { "Your cart" }
            @if items.is_empty() { p.muted { "It is empty. Open a product, and add it." } }
            @for card in items {
                p {
                    (render_cover(card))
                    a href=(card.address) dir="auto" { (card.title) }
                    span.price { (card.price.as_deref().unwrap_or_default()) }
                    button.button name="undo" value=(card.item) aria-label={ "Remove " (card.title) } { "Remove" }
                }
            }
        }
    }
}
