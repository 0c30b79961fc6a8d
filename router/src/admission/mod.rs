//! Admission: the facts in a request's headers, and the limits that decide whether the request may go on.
//!
//! [`crate::state::RouterState`] holds the limits and applies them.

pub(crate) mod address_places;
pub(crate) mod admitted_request;
pub(crate) mod bearer;
pub(crate) mod client_address;
pub(crate) mod fairness;
pub(crate) mod key_quota;
pub(crate) mod limiter;
pub(crate) mod location;
pub(crate) mod peer_limit;
pub(crate) mod unread_answers;
mod waiting_line;
