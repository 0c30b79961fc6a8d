//! The shop window of `bailiwick dev`. It works without its script, which only saves the reloads.

mod controls;
mod items;
mod law;
mod navigation;
mod regions;
mod subject;
mod view;

use maud::html;
pub use view::{
    AuditResult, CardRow, ChoiceButton, ItemCard, LawStep, PageLink, PageSubject, ProductDetails,
    RegionCard, ShopView,
};

use crate::assets::SHOP_SCRIPT;
use crate::layout::{PageFrame, SiteKind};

/// The content security policy of the shop. It allows the pictures that a catalog names.
pub const CONTENT_POLICY: &str = "default-src 'self'; img-src 'self' https: http:; object-src 'none'; base-uri 'none'; \
                                  form-action 'self'; frame-ancestors 'none'";

/// Renders the shop.
pub fn render_shop(view: &ShopView) -> String {
    let is_home = matches!(view.subject, PageSubject::Home);
    let content = html! {
        // A product or a cart comes first on its page, so only a screen reader gets the heading there.
        .intro[is_home].spoken[!is_home] {
            h1 { "One shop, " em { "under the law of each place." } }
            p { "Like, refuse, travel or cut a region off. The cluster on your machine ranks again, and says why." }
        }
        form #shop .home[is_home] method="post" action=(view.address) {
            @for (name, value) in &view.hidden_fields { input type="hidden" name=(name) value=(value); }
            (controls::render_controls(view))
            (regions::render_regions(view))
            .window {
                (items::render_list(view))
                @if !view.steps.is_empty() { (law::render_law(view)) }
            }
        }
        // Forms can't nest. The fields of these two stand inside the shop's form, and name them.
        form #prices action="/" {}
        form #customer action="/" {}
        p #notice role="status" { (view.notice) }
    };
    let frame = PageFrame {
        site: SiteKind::Development,
        title: "Shop",
        script: Some(SHOP_SCRIPT),
        footnotes: &view.footnotes,
    };
    frame.render_around(&content)
}

/// Returns the first letter or digit of a text, in upper case.
fn find_initial(text: &str) -> String {
    text.chars().filter(|c| c.is_alphanumeric()).take(1).flat_map(char::to_uppercase).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_in_a_catalog_stays_text() {
        let text = || r#""><marquee>"#.to_owned();
        let card = ItemCard {
            item: text(),
            title: text(),
            address: text(),
            price: Some(text()),
            category: text(),
            cover: Some(text()),
            reason: text(),
            is_new: true,
        };
        let page = render_shop(&ShopView {
            hidden_fields: vec![("shown", text())],
            notice: text(),
            command: text(),
            address_fields: vec![("item", text()), ("min", text()), ("customer", text())],
            has_prices: true,
            subject: PageSubject::Product(Box::new(ProductDetails {
                card: card.clone(),
                description: text(),
                facts: vec![(text(), text())],
                link: Some(text()),
                is_available: true,
            })),
            rows: vec![CardRow {
                heading: "Similar",
                notes: vec![text()],
                cards: vec![card.clone()],
            }],
            regions: vec![RegionCard { stored_data: Some(text()), ..RegionCard::default() }],
            request_path: text(),
            audit: Some(AuditResult { is_passed: false, summary: text(), findings: vec![text()] }),
            liked: vec![card.clone()],
            blocked: vec![card],
            footnotes: vec![text()],
            ..ShopView::default()
        });
        assert!(!page.contains("<marquee") && page.contains("&quot;&gt;&lt;marquee&gt;"));
    }

    #[test]
    fn a_product_stands_before_the_heading_of_its_rows() {
        let subject = PageSubject::Product(Box::default());
        let page = render_shop(&ShopView { subject, ..ShopView::default() });
        assert!(page.find("<article").unwrap() < page.find("list-head").unwrap());
    }

    #[test]
    fn an_empty_list_says_how_to_fill_it() {
        let view = ShopView { rows: vec![CardRow::default()], ..ShopView::default() };
        assert!(render_shop(&view).contains("bailiwick import items"));
    }

    #[test]
    fn an_initial_skips_punctuation() {
        assert_eq!(["'école", "東京", "…"].map(find_initial), ["É", "東", ""]);
    }
}
