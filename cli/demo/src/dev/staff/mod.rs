//! The keys of the made-up staff, and their way into the console.

mod keys;
mod owners;
mod routes;

pub(super) use owners::write_owners;
pub(super) use routes::{build_routes, fetch_console_link};
