//! Pack sets: dated versions of packs, compiled. They resolve the policy that applies between two places on a day.

mod applicable;
mod compare;
mod compare_rules;
mod compile;
mod error;
mod faults;
mod gaps;
mod resolved;
mod retention;
mod sharing;
mod suspension;
mod timeline;
mod warnings;

pub use applicable::{ApplicablePolicy, JurisdictionRules};
pub use compare::{PlaceChange, compare_sets, diff_packs, diff_sets};
pub use compare_rules::FieldChange;
pub use compile::{PackSet, PackSource};
pub use error::{PackSetError, PackSetErrorKind, PackSetErrors, PackWarning, WarningKind};
pub use gaps::describe_gaps;
pub use resolved::{PackRef, PackResolution, ResolvedPack, StrictReason};
pub use retention::PlaceRetention;
pub use sharing::SharingLaw;
pub use suspension::{Suspension, SuspensionScope, SuspensionTarget};
