//! The HTTP+JSON API, with its OpenAPI document and its pages.

pub(crate) mod api;
pub(crate) mod early_refusal;
mod handlers;
pub mod openapi;
pub mod pages;
pub(crate) mod response;
mod shopper_pages;
