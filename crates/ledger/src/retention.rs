//! The times by which data are deleted. A deletion can't be taken back, so these times are slower than the law in force.
//!
//! A shorter time counts once two people besides its author have approved it. A place whose pack has lapsed, or was
//! withdrawn, keeps the times of that pack.

use std::collections::BTreeSet;

use bailiwick_core::ids::{DomainId, Jurisdiction};
use bailiwick_core::policy::{LimitKind, PackSet, PlaceRetention};
use jiff::civil::Date;

use crate::draft::LawChange;
use crate::packs::{PackArchive, PackOrigin, PackPhase};
use crate::{Ledger, LedgerRefusal};

/// The packs whose times may delete data.
#[derive(Debug)]
pub struct RetentionLaw {
    /// The newest packs, and the same without the changes that await their review. The longer time holds.
    current: Vec<PackSet>,
    /// All versions that were ever stored, if some were withdrawn.
    former: Option<PackSet>,
}

impl RetentionLaw {
    fn list_retentions(&self, place: &Jurisdiction, day: Date) -> Vec<PlaceRetention> {
        let find = |set: &PackSet| set.find_retention(place, day);
        let current: Vec<_> = self.current.iter().filter_map(find).collect();
        if current.is_empty() { self.former.iter().filter_map(find).collect() } else { current }
    }

    /// Returns the days of a place. `None` if it never had a pack.
    pub fn find_days(&self, place: &Jurisdiction, kind: LimitKind, day: Date) -> Option<u32> {
        self.list_retentions(place, day).iter().map(|own| own.limits.get(kind)).max()
    }

    /// Returns whether a domain stores the people of a place.
    pub fn is_stored_in(&self, place: &Jurisdiction, domain: &DomainId, day: Date) -> bool {
        self.list_retentions(place, day).iter().any(|own| own.domains.contains(domain))
    }

    /// Returns the most days among the places of a domain.
    pub fn find_longest_days(&self, domain: &DomainId, kind: LimitKind, day: Date) -> u32 {
        let files = self.current.iter().chain(&self.former).flat_map(PackSet::packs);
        let places: BTreeSet<_> = files.map(|file| file.pack()).collect();
        let all = places.into_iter().flat_map(|place| self.list_retentions(place, day));
        let own = all.filter(|retention| retention.domains.contains(domain));
        own.map(|retention| retention.limits.get(kind)).max().unwrap_or(kind.built_in())
    }
}

impl Ledger {
    /// Returns the times that may delete data now.
    pub fn retention_in_force(&self) -> RetentionLaw {
        self.build_retention(&self.packs, None)
    }

    /// Returns the times as they would be once a draft has started, with two approvals.
    ///
    /// # Errors
    /// [`LedgerRefusal`] if the domain has no such draft.
    pub fn retention_with_draft(
        &self,
        domain: &DomainId,
        id: &str,
    ) -> Result<RetentionLaw, LedgerRefusal> {
        let draft = self.find_draft(domain, id)?;
        let changed = draft.is_open().then(|| self.packs_after(&draft.change));
        Ok(self.build_retention(changed.as_ref().unwrap_or(&self.packs), Some(id)))
    }

    fn build_retention(&self, packs: &PackArchive, reviewed: Option<&str>) -> RetentionLaw {
        let mut confirmed = None;
        for draft in self.drafts.values() {
            if !draft.needs_review() || Some(draft.id.as_str()) == reviewed {
                continue;
            }
            let before = confirmed.get_or_insert_with(|| packs.clone());
            match &draft.change {
                LawChange::Withdraw(pack, version) => {
                    before.set_phase(pack, *version, PackPhase::Settled);
                }
                _ => before.remove_where(|own| own.origin == PackOrigin::Draft(draft.id.clone())),
            }
        }
        let with_hosts = |set: PackSet| set.with_hosts(self.list_hosts());
        let current = std::iter::once(packs).chain(&confirmed);
        let has_withdrawn = packs.iter().any(|stored| !stored.is_current());
        RetentionLaw {
            current: current.map(|packs| with_hosts(packs.newest().set.clone())).collect(),
            former: has_withdrawn.then(|| with_hosts(packs.compile(|_| true).set)),
        }
    }
}
