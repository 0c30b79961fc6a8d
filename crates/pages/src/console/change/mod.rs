//! The pages on which staff change the law, and its record.

pub(super) mod draft;
pub(super) mod drafts;
pub(super) mod editor;
pub(super) mod effect;
pub(super) mod keys;
pub(super) mod log;
pub(super) mod outline;
pub(super) mod rule_form;
pub(super) mod suspensions;
