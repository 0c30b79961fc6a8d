//! The commands of a users group: the builder that seals them, and the rules that apply them.

pub(super) mod anonymous_events;
pub(crate) mod apply;
mod baskets;
pub(super) mod builder;
mod cases;
pub(super) mod checks;
mod domain_order;
pub(super) mod erase;
mod event_rows;
mod expire;
mod key_renewal;
pub(super) mod links;
pub(crate) mod log_heads;
pub(super) mod orders;
pub(super) mod outbox;
mod reason_items;
mod reset;
pub(super) mod restored_part;
mod shop;
mod slices;
mod tallies;
mod transfer;
mod undo;
pub(super) mod user_events;
mod user_orders;
pub(crate) mod user_writer;
