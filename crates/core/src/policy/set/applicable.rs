//! Step 1 of a decision: finds the law that applies between a home and a location on a day.

use std::sync::Arc;

use jiff::civil::Date;

use super::{PackRef, PackResolution, PackSet, StrictReason};
use crate::ids::{DomainId, Jurisdiction};
use crate::policy::{DomainSet, EffectivePolicy, PackFile, SignalSet, Strictness as _};

/// The law of the home or of the location on a day.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JurisdictionRules {
    /// The pack of the jurisdiction, or STRICT.
    pub resolution: PackResolution,
    /// The versions that apply at the same time: the one that starts tomorrow, and the old one of a roll-out.
    pub other_versions: Vec<PackResolution>,
    /// The data residency domain of the jurisdiction, or `None` for STRICT.
    pub domain: Option<DomainId>,
    /// The domains where its data may be read and stored.
    pub reach: DomainSet,
    /// The signals that are currently suspended.
    pub suspended_signals: SignalSet,
}

impl JurisdictionRules {
    pub(super) fn new(resolution: PackResolution, others: Vec<PackResolution>, day: Date) -> Self {
        let mut rules = Self {
            domain: resolution.domain().cloned(),
            reach: resolution.reach_on(day),
            resolution,
            other_versions: Vec::new(),
            suspended_signals: SignalSet::EMPTY,
        };

        for other in others {
            if rules.versions().all(|known| *known != other) {
                rules.reach = rules.reach.intersection(&other.reach_on(day));
                rules.other_versions.push(other);
            }
        }
        rules
    }

    fn versions(&self) -> impl Iterator<Item = &PackResolution> {
        std::iter::once(&self.resolution).chain(&self.other_versions)
    }

    /// Iterates over all pack files that apply. An ancestor of two versions appears twice.
    pub fn files(&self) -> impl Iterator<Item = &Arc<PackFile>> {
        self.versions().flat_map(PackResolution::files)
    }

    /// Returns whether the pack's users are hosted in a domain other than the pack's own.
    pub fn is_hosted(&self) -> bool {
        self.domain.as_ref() != self.resolution.domain()
    }

    /// Returns whether this jurisdiction's data may be read and stored in the domain of `other`.
    pub fn can_reach(&self, other: &Self) -> bool {
        other.domain.as_ref().is_some_and(|domain| self.reach.contains(domain))
    }

    /// Returns the strictest combination of all versions that apply.
    pub(super) fn to_policy(&self) -> EffectivePolicy {
        let mut policy = self.resolution.to_policy();
        for other in &self.other_versions {
            policy = policy.meet(&other.to_policy());
        }
        policy
    }
}

/// The law that applies between two jurisdictions on a day.
///
/// Resolving it is the expensive half of a decision. A caller may cache it as long as the set and the day stay the
/// same.
#[derive(Debug, Clone, PartialEq)]
pub struct ApplicablePolicy {
    /// The law of the home.
    pub home: JurisdictionRules,
    /// The law of the location.
    pub location: JurisdictionRules,
    /// The rules and limits of both.
    pub policy: Arc<EffectivePolicy>,
    /// The packs that apply: the home's, the location's, then their ancestors.
    pub packs: Arc<[PackRef]>,
    /// Whether the home or the location counts as STRICT.
    pub jurisdiction_unknown: bool,
    /// Whether home and location have different packs, and neither is an ancestor of the other.
    pub strictest_law_applied: bool,
}

impl ApplicablePolicy {
    /// Returns the law between two jurisdictions that are already resolved.
    pub fn new(home: JurisdictionRules, location: JurisdictionRules) -> Self {
        Self {
            policy: Arc::new(home.to_policy().meet(&location.to_policy())),
            packs: collect_pack_refs(&home, &location),
            jurisdiction_unknown: home.resolution.is_strict() || location.resolution.is_strict(),
            strictest_law_applied: is_unrelated(&home.resolution, &location.resolution),
            home,
            location,
        }
    }

    pub(crate) fn suspended_signals(&self) -> SignalSet {
        self.home.suspended_signals.union(self.location.suspended_signals)
    }
}

impl PackSet {
    /// Resolves the law that applies. Unknown codes count as STRICT.
    pub fn resolve_policy(
        &self,
        home: &Jurisdiction,
        location: &Jurisdiction,
        date: Date,
    ) -> ApplicablePolicy {
        ApplicablePolicy::new(self.resolve_place(home, date), self.resolve_place(location, date))
    }

    /// Resolves the rules of one jurisdiction.
    pub fn resolve_place(&self, place: &Jurisdiction, day: Date) -> JurisdictionRules {
        let mut current = Vec::new();
        let mut upcoming = Vec::new();
        for timeline in &self.timelines {
            let today = timeline.find_pack(place, day);

            // Days are in UTC, and a law's first day starts earlier in some time zones. So tomorrow's version applies too.
            let tomorrow = timeline.find_pack(place, day.tomorrow().unwrap_or(day));
            if tomorrow != today {
                upcoming.push(tomorrow);
            }

            if has_expired(&today, day) {
                current.push(PackResolution::Strict(StrictReason::Expired));
            } else {
                current.push(today);
            }
        }

        let resolution = choose_resolution(&current);
        let mut rules = JurisdictionRules::new(resolution, [current, upcoming].concat(), day);

        let host = rules.resolution.files().iter().find_map(|file| self.hosts.get(file.pack()));
        if let Some(host) = host
            && rules.reach.contains(host)
        {
            rules.domain = Some(host.clone());
        }
        rules.suspended_signals = self.find_suspended_signals(place, &rules);
        rules
    }
}

/// Returns whether the pack or one of its ancestors has expired by `day`.
fn has_expired(resolution: &PackResolution, day: Date) -> bool {
    resolution.files().iter().any(|file| file.expires_on().is_some_and(|expiry| expiry <= day))
}

/// Returns the pack from the newest set, which comes first. The jurisdiction is STRICT if it is so in any set, or if
/// the sets put it into different domains.
fn choose_resolution(by_set: &[PackResolution]) -> PackResolution {
    if let Some(strict) = by_set.iter().find(|resolution| resolution.is_strict()) {
        return strict.clone();
    }

    match by_set.split_first() {
        Some((newest, older)) if older.iter().all(|other| other.domain() == newest.domain()) => {
            newest.clone()
        }
        _ => PackResolution::Strict(StrictReason::Moving),
    }
}

/// Returns whether neither pack is an ancestor of the other. STRICT counts as a pack that is related to no other.
fn is_unrelated(home: &PackResolution, location: &PackResolution) -> bool {
    match (home.as_pack(), location.as_pack()) {
        (Some(home), Some(location)) => {
            !home.descends_from(location) && !location.descends_from(home)
        }
        (None, None) => false,
        _ => true,
    }
}

/// Lists each pack that applies once: first those of home and location, then their ancestors.
fn collect_pack_refs(home: &JurisdictionRules, location: &JurisdictionRules) -> Arc<[PackRef]> {
    let mut packs = Vec::new();
    for version in home.versions().chain(location.versions()) {
        let pack = match version.files().first() {
            Some(file) => PackRef::from_file(file),
            None => PackRef::strict(),
        };
        push_distinct(&mut packs, pack);
    }

    for version in home.versions().chain(location.versions()) {
        for ancestor in version.files().iter().skip(1) {
            push_distinct(&mut packs, PackRef::from_file(ancestor));
        }
    }
    packs.into()
}

fn push_distinct(packs: &mut Vec<PackRef>, pack: PackRef) {
    if !packs.contains(&pack) {
        packs.push(pack);
    }
}
