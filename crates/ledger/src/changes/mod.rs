//! The life of a change.
//!
//! ```text
//! draft ─ submit ─ approve ─ activate ─┬─ a tightening ──────────┬─ spreading ─ active
//!                                      └─ scheduled, 24 hours ───┘
//! ```
//! People sign the first four steps. The domain's nodes state the start, and that all nodes know the change.

mod bounds;
mod check;
mod record;

use bailiwick_core::ids::{DomainId, Jurisdiction};
use bailiwick_core::policy::{Suspension, SuspensionScope};

use crate::LedgerRefusal;

/// The time from the activation of a loosening to its start.
pub(crate) const LOOSENING_WAIT_SECONDS: u32 = 24 * 60 * 60;

fn parse_suspension(
    domain: &DomainId,
    place: Option<&Jurisdiction>,
    target: &str,
) -> Result<Suspension, LedgerRefusal> {
    let whole_domain = || SuspensionScope::Domain(domain.clone());
    Ok(Suspension {
        scope: place.cloned().map_or_else(whole_domain, SuspensionScope::Place),
        target: target.parse().map_err(|error| LedgerRefusal::invalid("target", error))?,
    })
}
