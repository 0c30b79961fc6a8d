//! The client of a router's HTTP+JSON API, for all commands and tests. Apps use the packages in `clients/`.
//!
//! [`RouterArgs`] are the flags that name a router and a token. Without them a command finds the cluster of
//! `bailiwick dev` through [`dev`], and that of `bailiwick serve` through [`ServeFolder`].
//!
//! | module | job |
//! |---|---|
//! | `api`, `response`, `retry` | one call, its answer, and its repetition |
//! | `args`, `token_source` | the shared flags, and the origin of a token |
//! | `dev`, `serve_folder` | the folders of the two local clusters |
//! | `learning` | starts a training run, and waits for its model |
//! | `residency` | the audit that searches each domain for the others' personal data |
//! | `staff_key` | the file with a person's signing key |
//! | `visit` | a user's calls to several edges, with one location |

mod api;
mod args;
pub mod dev;
mod error;
pub mod learning;
mod pinned_certificate;
pub mod residency;
mod response;
mod retry;
mod serve_folder;
pub mod staff_key;
mod token_source;
mod visit;

pub use api::{ApiClient, encode_lines};
pub use args::RouterArgs;
pub use error::ClientError;
pub use response::{RawResponse, parse_response};
pub use retry::RetryBackoff;
pub use serve_folder::ServeFolder;
pub use visit::UserVisit;
