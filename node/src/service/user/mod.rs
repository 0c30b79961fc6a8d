//! The services' way to a user: the shard, the consent and the profile, at home or abroad.

pub(super) mod access;
mod blocks;
mod claims;
pub(super) mod context;
pub(super) mod joining;
mod link_repair;
mod namesakes;
pub(super) mod owner;
pub(super) mod person;
pub(super) mod releases;
pub(super) mod renaming;
pub(super) mod revision_tracker;
mod slice_transfer;
