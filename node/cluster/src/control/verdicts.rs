//! Remembers what the packs say about learning. Background tasks ask twice a second, and the law seldom changes.

use std::collections::HashMap;
use std::sync::Arc;

use bailiwick_core::ids::DomainId;
use bailiwick_core::policy::{PrivacyThresholds, SharingLaw};
use jiff::civil::Date;
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};

/// The verdicts of one set of packs.
#[derive(Debug, Default)]
pub struct VerdictCache(Mutex<(Date, LawVerdicts)>);

/// The verdicts of one day.
#[derive(Debug, Default)]
pub struct LawVerdicts {
    /// Whether a domain may hold what was learned under some terms, by their encoding.
    pub may_hold: HashMap<(Vec<u8>, DomainId), bool>,
    /// The strictest floors among the packs of this node's domain.
    pub thresholds: Option<PrivacyThresholds>,
    /// What the packs of each domain say about sharing.
    pub sharing: HashMap<DomainId, Arc<SharingLaw>>,
}

/// Other domains name terms in their calls, so their number needs a bound.
const VERDICTS_MAX: usize = 1024;

impl VerdictCache {
    /// Returns the verdicts of a day, and forgets those of another.
    pub fn lock_day(&self, day: Date) -> MappedMutexGuard<'_, LawVerdicts> {
        let mut kept = self.0.lock();
        if kept.0 != day || kept.1.may_hold.len() >= VERDICTS_MAX {
            *kept = (day, LawVerdicts::default());
        }
        MutexGuard::map(kept, |(_, verdicts)| verdicts)
    }
}
