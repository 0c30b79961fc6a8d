//! The rows, and the items that the person liked or blocked.

use maud::{Markup, html};

use super::subject::{render_cart, render_product};
use super::{CardRow, ItemCard, PageSubject, ShopView, find_initial, navigation};
use crate::icon::Icon;

pub(super) fn render_list(view: &ShopView) -> Markup {
    let aisles = navigation::render_links_and_prices(view);
    html! {
        section aria-labelledby="list" {
            @match &view.subject {
                PageSubject::Home => { (render_head(view)) (aisles) }
                PageSubject::Product(product) => { (aisles) (render_product(product)) (render_head(view)) }
                PageSubject::Cart(items) => { (aisles) (render_cart(items)) (render_head(view)) }
            }
            @for (number, row) in view.rows.iter().enumerate() { (render_row(view, row, number)) }
        }
    }
}

fn render_head(view: &ShopView) -> Markup {
    html! {
        .list-head {
            div {
                h2 #list tabindex="-1" { (view.heading) }
                p.muted {
                    span #summary { (view.summary) }
                    @if !view.steps.is_empty() { " " a.narrow-only href="#law" { "See why" } }
                }
            }
            @if !view.liked.is_empty() {
                .liked {
                    span.label { (view.liked_label) }
                    @for card in &view.liked {
                        span role="img" aria-label=(card.title) title=(card.title) { (render_cover(card)) }
                    }
                }
            }
        }
        @if !view.blocked.is_empty() && !view.is_customer {
            .blocked {
                span.label { "Blocked" }
                @for card in &view.blocked {
                    button.button name="unblock" value=(card.item) { "Unblock " (card.title) }
                }
            }
        }
    }
}

fn render_row(view: &ShopView, row: &CardRow, number: usize) -> Markup {
    let is_narrowed =
        view.address_fields.iter().any(|(name, _)| ["min", "max", "row", "item"].contains(name));
    html! {
        .row {
            @if !row.heading.is_empty() { h2 { (row.heading) } }
            @for note in &row.notes { p.note { (note) "." } }
            @if !row.cards.is_empty() {
                ol.cards {
                    @for (index, card) in row.cards.iter().enumerate() {
                        (render_card(card, (!view.is_customer).then(|| format!("{number}-{index}"))))
                    }
                }
            } @else if is_narrowed {
                p.empty.panel { "No item belongs in this row." }
            } @else {
                p.empty.panel { "There is nothing to show. Add items with " code { "bailiwick import items FILE" } "." }
            }
        }
    }
}

/// Without an id for its buttons, a card has none.
fn render_card(card: &ItemCard, button_id: Option<String>) -> Markup {
    html! {
        li.card data-item=(card.item) {
            a href=(card.address) { (render_cover(card)) h3 dir="auto" { (card.title) } }
            @if card.is_new { span.badge { "New" } }
            p.facts { span.label { (card.category) } @if let Some(price) = &card.price { span.price { (price) } } }
            p.reason { (card.reason) }
            @if let Some(id) = button_id {
                .actions {
                    @for (field, label, icon) in [("like", "Like", Icon::HEART), ("block", "Block", Icon::BLOCK)] {
                        button.button id={ (field) "-" (id) } name=(field) value=(card.item)
                            aria-label={ (label) " " (card.title) } { (icon) (label) }
                    }
                }
            }
        }
    }
}

pub(super) fn render_cover(card: &ItemCard) -> Markup {
    let tint = card.item.bytes().map(usize::from).sum::<usize>() % 7;
    html! {
        @if let Some(cover) = &card.cover {
            img.cover src=(cover) alt="" width="240" height="300";
        } @else {
            span.cover data-tint=(tint) aria-hidden="true" { (find_initial(&card.title)) }
        }
    }
}
