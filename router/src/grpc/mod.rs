//! The gRPC and gRPC-Web API.

pub(crate) mod api;
mod health;
mod law;
mod rights;
mod services;
