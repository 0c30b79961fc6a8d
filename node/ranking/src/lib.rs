//! A node's ranking: the catalog, the models and lists that it serves, and the way from a decided request to a slate.
//!
//! The crate knows neither stored users nor other nodes. A user's history is an argument.

pub mod blobs;
pub mod catalog;
pub mod models;
pub mod recommend;
