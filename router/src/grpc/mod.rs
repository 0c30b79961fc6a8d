//! The gRPC and gRPC-Web API.

pub(crate) mod api;
mod handlers;
mod health;
