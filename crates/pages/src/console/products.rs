//! The page for those who sell. Its script fills it from the public API, so it holds no text of the catalog.

use bailiwick_core::policy::ClosedEnum as _;
use bailiwick_core::report::TestGoal;
use maud::{Markup, html};

use super::StaffView;
use super::parts::{render_intro, render_panel};
use super::view::adapt_label;
use crate::assets::ROW_SCRIPT;

/// The built-in rows, with their labels.
pub(super) const ROW_KINDS: [(&str, &str); 10] = [
    ("together", "Bought together"),
    ("similar", "Similar"),
    ("related", "Related"),
    ("cart", "Goes with the cart"),
    ("for_you", "For you"),
    ("popular", "Popular"),
    ("trending", "Trending"),
    ("new", "New"),
    ("again", "Again"),
    ("continue", "Continue"),
];

/// Renders the page. `edge_url` is the public address of the domain's routers, and `own_url` its stand-in.
pub fn render_products(view: &StaffView, edge_url: Option<&str>, own_url: &str) -> String {
    let lead =
        "Find an item, see its rows with their reasons, and change them. A change applies at once.";
    let content = html! {
        (render_intro(adapt_label("Products", view.is_feed), lead))
        p.alert #refusal role="alert" hidden {}
        p.alert.calm #no-products hidden { (adapt_label("There are no products yet. ", view.is_feed)) a href="/console/upload" { "Upload your export" } }
        #products .columns.mirrored aria-busy="true" {
            div { (render_panel(adapt_label("Find a product", view.is_feed), render_search())) }
            div {
                section.panel #product hidden {}
                (render_panel("Preview", render_preview(view.is_feed)))
                (render_panel("Pins", render_pins()))
                (render_panel("Put this row on your page", render_snippet(edge_url, own_url)))
                (render_panel("How good are the rows?", html! { #quality {} }))
                .thirds {
                    (render_panel("Definition", render_definition(view.is_feed)))
                    (render_panel("A/B test", render_experiment(view.is_feed)))
                }
            }
        }
    };
    view.render_page("Products", "Products", &content)
}

fn render_kinds(chosen: &str, is_feed: bool) -> Markup {
    html! { @for (kind, label) in ROW_KINDS { option value=(kind) selected[kind == chosen] { (adapt_label(label, is_feed)) } } }
}

fn render_search() -> Markup {
    html! {
        form #search role="search" {
            label { "Title, category, id or SKU" input name="words" type="search" autocomplete="off"; }
        }
        ul #matches {}
        small #search-note role="status" {}
    }
}

fn render_preview(is_feed: bool) -> Markup {
    html! {
        .row-choice {
            label { "Row" select #row {
                optgroup #named-rows label="Your rows" {}
                optgroup label="Built in" { (render_kinds("together", is_feed)) }
            } }
            button.button #new-row { "New row" }
        }
        #preview {}
    }
}

fn render_pins() -> Markup {
    html! {
        ul.rows #pins {}
        form #pin {
            label { "Product to pin" input name="product" list="suggestions" required autocomplete="off"; }
            label { "Position" input name="position" type="number" min="1" value="1" required; }
            label.whole { input name="only" type="checkbox" checked; "Only with " span #pin-subject {} }
            button.button.primary { "Pin" }
            output.whole {}
        }
        datalist #suggestions {}
    }
}

fn render_snippet(edge_url: Option<&str>, own_url: &str) -> Markup {
    let edge = edge_url.unwrap_or(own_url).trim_end_matches('/');
    html! {
        @if edge_url.is_none() { p.alert.calm {
            "This address is for a trial on the router's own computer. For your visitors, put its public address there. "
            code { "bailiwick serve --edge URL" } " sets it."
        } }
        form #snippet-options {
            label { "Currency" input name="currency" maxlength="3" autocomplete="off" placeholder="EUR"; }
            label { "Link to a product" input name="link" autocomplete="off" placeholder="/products/{item}"; }
        }
        textarea #snippet readonly rows="3" aria-label="HTML of this row" data-script={ (edge) (ROW_SCRIPT.path) } {}
        small #snippet-note {}
        .buttons { button.button.primary #copy-snippet { "Copy the HTML" } }
    }
}

fn render_definition(is_feed: bool) -> Markup {
    html! {
        form #definition {
            label { "Name" input name="row" required autocomplete="off" placeholder="product-page"; }
            label { "Kind" select name="kind" { (render_kinds("together", is_feed)) } }
            label { "Price from" input name="min" type="number" step="any"; }
            label { "Price up to" input name="max" type="number" step="any"; }
            label.whole { "Only these categories, one a line" textarea name="categories" rows="2" {} }
            label.whole { input name="fill" type="checkbox" checked; "Fill the row where the data end" }
            small.whole { "Your pages ask for the row by its name. Its other settings, such as boosts, stay." }
            .buttons.whole {
                button.button.primary { "Save the row" }
                button.button #delete-row type="button" data-for="named" { "Delete the row" }
                button.button #reset-row type="button" data-for="changed" { "Reset the row" }
            }
            output.whole {}
        }
    }
}

pub(super) fn label_goal(goal: TestGoal) -> &'static str {
    match goal {
        TestGoal::Clicks => "Clicks",
        TestGoal::Plays => "Plays",
        TestGoal::Finished => "Finished plays",
        TestGoal::Purchases => "Purchases",
        TestGoal::Revenue => "Revenue",
    }
}

fn render_experiment(is_feed: bool) -> Markup {
    html! {
        form #start-experiment data-for="untested" {
            p.muted { "A share of the users gets a plain row instead, without your filter and pins. The report compares both." }
            label { "Compare with" select name="kind" { (render_kinds("popular", is_feed)) } }
            label { "Share of users, in %" input name="share" type="number" min="1" max="99" value="50" required; }
            label { "Move users to the winner, by" select name="goal" {
                option value="" { "Nothing, keep the share" }
                @for goal in TestGoal::ALL { option value=(goal) { (label_goal(*goal)) } }
            } }
            button.button.primary { "Start the A/B test" }
            output {}
        }
        form #end-experiment data-for="tested" {
            p { span.state data-state="active" { "running" } " " span #arms {} }
            p { a #result href="/console/report" { "See the result in the report" } }
            .buttons {
                button.button { "End the A/B test" }
                button.button #restart-experiment type="button" { "Restart" }
            }
            output {}
        }
    }
}
