//! The times for which a place keeps data. Unlike its rules, they hold on after a pack has lapsed.

use jiff::civil::Date;

use super::PackSet;
use crate::ids::{DomainId, Jurisdiction};
use crate::policy::LimitValues;

/// The limits of one place, and the domains that store its people.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlaceRetention {
    /// The pack's own domain, and its host.
    pub domains: Vec<DomainId>,
    /// The limits of the pack and its ancestors.
    pub limits: LimitValues,
}

impl PackSet {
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
