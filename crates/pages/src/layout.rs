//! The frame around every page: head, navigation and footer.

use maud::{DOCTYPE, Markup, PreEscaped, html};

use crate::assets::{Asset, LOGO, STYLE};

/// The kind of server, which decides the pages that exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SiteKind {
    /// A router in production. It has nothing at `/`.
    Production,
    /// `bailiwick dev`, which also has the shop.
    Development,
    /// The admin port, for a person who is logged in. Its pages bring their own tabs.
    Console,
    /// The admin port, for anybody.
    Entrance,
    /// The public page of the law.
    PublicLaw,
}

impl SiteKind {
    /// Returns the address of a file. The pages of the public port may stand below a proxy's path.
    pub(crate) fn locate(self, asset: Asset) -> &'static str {
        if self == Self::Production { asset.path.trim_start_matches('/') } else { asset.path }
    }

    fn links(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::Production => &[("docs", "API reference")],
            Self::Development => {
                &[("/", "Shop"), ("/staff", "Console"), ("/docs", "API reference")]
            }
            Self::Console | Self::Entrance => &[("/console", "Console")],
            Self::PublicLaw => &[("/law", "The law in force")],
        }
    }
}

/// The parts in which the frames of two pages differ.
pub(crate) struct PageFrame<'a> {
    pub(crate) site: SiteKind,
    /// The title. A link of the navigation with this label counts as the current one.
    pub(crate) title: &'a str,
    pub(crate) script: Option<Asset>,
    pub(crate) footnotes: &'a [String],
}

impl PageFrame<'_> {
    pub(crate) fn render_around(&self, content: &Markup) -> String {
        let links = html! { @for (path, label) in self.site.links() {
            a href=(path) aria-current=[(*label == self.title).then_some("page")] { (label) }
        } };
        self.render_with_links(&links, content)
    }

    pub(crate) fn render_with_links(&self, links: &Markup, content: &Markup) -> String {
        let page = html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    title { (self.title) " · Bailiwick" }
                    link rel="icon" href=(self.site.locate(LOGO));
                    link rel="stylesheet" href=(self.site.locate(STYLE));
                    @if let Some(script) = self.script { script type="module" src=(self.site.locate(script)) {} }
                }
                body {
                    header.masthead {
                        a.skip href="#content" { "Skip to the content" }
                        span.brand { img src=(self.site.locate(LOGO)) alt="" width="26" height="26"; "Bailiwick" }
                        nav aria-label="Pages" { (links) }
                    }
                    main #content tabindex="-1" { (content) }
                    footer {
                        @for note in self.footnotes { p { (note) } }
                        p { "Bailiwick " (env!("CARGO_PKG_VERSION")) }
                    }
                }
            }
        };
        page.into_string()
    }
}

/// Renders a file that needs no server: it has its style in it, and runs no script.
pub(crate) fn render_file(title: &str, content: &Markup) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta http-equiv="content-security-policy" content="default-src 'none'; style-src 'unsafe-inline'";
                title { (title) }
                style { (PreEscaped(STYLE.text)) }
            }
            body.file { main.console { (content) } }
        }
    };
    page.into_string()
}

/// Renders a page that says what went wrong and what to do.
pub fn render_problem(site: SiteKind, title: &str, advice: &str) -> String {
    let content = html! { .intro { h1 { (title) } p #problem { (advice) } } };
    PageFrame { site, title, script: None, footnotes: &[] }.render_around(&content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_development_site_links_to_the_shop() {
        let has_link = |site| render_problem(site, "", "").contains(r#"href="/""#);
        assert!(has_link(SiteKind::Development) && !has_link(SiteKind::Production));
    }
}
