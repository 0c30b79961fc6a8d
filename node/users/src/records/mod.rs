//! The records of a users group: their keys, their encryption, their content, and the batch that writes them.

pub(super) mod blocks;
pub(super) mod bucket;
pub(super) mod command_batch;
pub(super) mod consent;
pub(super) mod counters;
pub(super) mod departures;
pub(super) mod event;
pub(super) mod facts;
pub(super) mod head;
mod long_profile;
pub(super) mod outcome;
mod packed_profile;
mod packed_texts;
pub(super) mod profile;
pub(super) mod record_cipher;
pub(crate) mod resealing;
pub mod schema;
pub(super) mod showings;
pub(crate) mod tally;
pub(super) mod tombstone;
