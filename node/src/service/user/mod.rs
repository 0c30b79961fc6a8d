//! The services' way to a user: the shard, the consent and the profile, at home or abroad.

pub(super) mod access;
mod claims;
pub(super) mod context;
mod foreign_access;
pub(super) mod person;
pub(super) mod revision_tracker;
