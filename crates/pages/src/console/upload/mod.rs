//! The page that leads from a shop's exports to its first row. `upload.js` runs its steps.

mod options;
mod report;

pub use options::has_upload_option;
pub use report::{ColumnSample, ForeignRows, RoleChoice, UploadReport, render_upload_report};

use maud::{Markup, html};

use super::StaffView;
use super::parts::{render_intro, render_panel};
use super::view::adapt_label;

/// The content of an uploaded file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UploadKind {
    Products,
    Orders,
}

impl UploadKind {
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Products, Self::Orders].into_iter().find(|kind| kind.as_str() == name)
    }

    fn as_str(self) -> &'static str {
        match self {
            Self::Products => "products",
            Self::Orders => "orders",
        }
    }

    /// Returns the size of the largest file, packed or unpacked. The ids and SKUs of products stay in memory.
    pub fn size_bytes_max(self) -> u64 {
        match self {
            Self::Products => 100 << 20,
            Self::Orders => 1 << 30,
        }
    }
}

/// Renders the page. `domain` is that of the router, which reads the files.
pub fn render_upload(view: &StaffView, domain: &str) -> String {
    let lead = "Two exports are enough. You see how each is read before anything is stored.";
    let last_step = html! {
        p { "See what goes with a product, pin your own choice, and copy the HTML into your page." }
        .buttons { a.button.primary href="/console/products" { "See your rows" } }
    };
    let content = html! {
        (render_intro("Upload", lead))
        #upload {
            p.alert.calm #destination {
                "A file that you choose is read in the domain " b { (domain) } ", by a server in " (view.law.location)
                ". Your browser keeps the file, and no server stores it. Products go to all domains. "
                "Rows of people who live in another domain are counted and dropped."
            }
            (render_panel(adapt_label("1. Upload your products", view.is_feed), render_form(UploadKind::Products, view.is_feed)))
            (render_panel(adapt_label("2. Upload your orders", view.is_feed), render_form(UploadKind::Orders, view.is_feed)))
            (render_panel("3. Put a row on your page", last_step))
        }
    };
    view.render_page("Upload", "Upload", &content)
}

fn render_form(kind: UploadKind, is_feed: bool) -> Markup {
    let name = kind.as_str();
    let label = adapt_label(name, is_feed);
    html! {
        form id={ "upload-" (name) } data-kind=(name) {
            label { "File of " (label) input type="file"; }
            small {
                "CSV, JSON or XML of up to " (kind.size_bytes_max() >> 20) " MiB, or a spreadsheet of up to 50 MiB."
            }
            (options::render_options(kind))
            .report {}
            .running hidden {
                label { span {} progress {} }
                button.button type="button" { "Stop" }
            }
            output {}
            button.button.primary.store type="button" hidden { "Store the " (label) }
        }
    }
}
