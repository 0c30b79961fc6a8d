//! Small pictures beside a label. Screen readers skip them.

use maud::{Markup, Render, html};

/// An outline on a grid of 16 by 16.
pub(crate) struct Icon(&'static str);

impl Icon {
    pub(crate) const HEART: Self = Self("M8 13.5 3 8.5a3.2 3.2 0 0 1 5-4 3.2 3.2 0 0 1 5 4z");
    pub(crate) const BLOCK: Self = Self("M4 4a5.6 5.6 0 0 0 8 8 5.6 5.6 0 0 0-8-8l8 8");
    pub(crate) const CHECK: Self = Self("m4 8.5 3 3 5-6.5");
    pub(crate) const DASH: Self = Self("M4.5 8h7");
    pub(crate) const DATABASE: Self =
        Self("M3 4a5 2 0 0 0 10 0A5 2 0 0 0 3 4v8a5 2 0 0 0 10 0V4M3 8a5 2 0 0 0 10 0");
    pub(crate) const PLAY: Self = Self("M5 3v10l8-5z");
}

impl Render for Icon {
    fn render(&self) -> Markup {
        html! { svg.icon viewBox="0 0 16 16" aria-hidden="true" { path d=(self.0) {} } }
    }
}
