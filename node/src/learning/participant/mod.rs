//! A domain's side of a training run: it computes an update from its users and masks it.

pub(crate) mod contributor;
pub(crate) mod domain;
pub(crate) mod key_exchange;
pub(crate) mod masks;
pub(crate) mod server;
pub(crate) mod terms;
pub(crate) mod training_data;
pub(crate) mod update_quota;

#[cfg(test)]
mod tests;
