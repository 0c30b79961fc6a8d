//! The times for which a place keeps data, and its floors. Unlike its rules, they hold on after a pack has lapsed.

use jiff::civil::Date;

use super::PackSet;
use crate::ids::{DomainId, Jurisdiction};
use crate::policy::{LimitValues, PackFile, PrivacyThresholds, Strictness as _};

/// The limits of one place, and the domains that store its people.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlaceRetention {
    /// The pack's own domain, and its host.
    pub domains: Vec<DomainId>,
    /// The limits of the pack and its ancestors.
    pub limits: LimitValues,
}

impl PackSet {
    /// Returns the strictest floors among the packs whose people a domain stores. The people of a lapsed pack are still
    /// in its counts.
    pub fn find_floors(&self, domain: &DomainId, day: Date) -> PrivacyThresholds {
        let mut thresholds = PrivacyThresholds::default();
        for pack in self.packs().map(PackFile::pack) {
            let law = self.resolve_policy(pack, pack, day);
            if law.home.domain.as_ref() == Some(domain) {
                thresholds = thresholds.meet(&law.policy.limits.privacy_thresholds());
            }
            if let Some(kept) = self.find_retention(pack, day)
                && kept.domains.contains(domain)
            {
                thresholds = thresholds.meet(&kept.limits.privacy_thresholds());
            }
        }
        thresholds
    }

    /// Returns the limits of a place on a day, whether or not its review is overdue. `None` without a pack.
    pub fn find_retention(&self, place: &Jurisdiction, day: Date) -> Option<PlaceRetention> {
        let resolution = self.timelines.first()?.find_pack(place, day);
        let files = resolution.files();
        let all = files.iter().flat_map(|file| file.limits());
        let host = files.iter().find_map(|file| self.hosts.get(file.pack()));
        Some(PlaceRetention {
            limits: LimitValues::from_chain(files.last()?.limits(), all),
            domains: resolution.domain().into_iter().chain(host).cloned().collect(),
        })
    }
}
