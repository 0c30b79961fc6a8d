//! Keys, and the texts that are signed with them.

pub(crate) mod domain;
pub(crate) mod keys;
pub(crate) mod owners_file;
pub(crate) mod statement;
