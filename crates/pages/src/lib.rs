//! The web pages: plain values in, HTML out. This crate knows no server and no cluster.
//!
//! All pages share one layout and one style sheet. They load nothing from another host, and have no inline script or
//! style. So [`SECURITY_HEADERS`] can forbid all of that. Only the shop may load the pictures that a catalog names,
//! and a shopper's page the shop's logo and the shopper's data in other domains.
//!
//! | module | job |
//! |---|---|
//! | `console` | the pages of staff: law, changes, cluster, upload, reports, desk and audit |
//! | `my_data` | the page on which a user sees and controls what is stored |
//! | `letters` | the answer to a request for access, and the certificate of an erasure |
//! | `reference` | the API's reference, from its OpenAPI document |
//! | `shop` | the shop of `bailiwick dev` |
//! | `layout`, `shop_identity` | the frame of every page; the shop's name, logo and contact |
//! | `assets` | the files of `crates/pages/assets/`, and the content security policy |

mod assets;
pub mod console;
mod icon;
mod layout;
pub mod letters;
mod my_data;
pub mod reference;
pub mod shop;
mod shop_identity;

pub use assets::{ASSETS, Asset, ROW_SCRIPT, SECURITY_HEADERS};
pub use layout::{SiteKind, render_problem};
pub use my_data::render_my_data;
