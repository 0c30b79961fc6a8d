//! Step 1 of a decision: finds the law that applies between a home and a location on a day.

use std::sync::Arc;

use jiff::civil::Date;

use super::{PackRef, PackResolution, PackSet, StrictReason};
use crate::ids::{DomainId, Jurisdiction};
use crate::policy::{DomainSet, EffectivePolicy, PackFile, SignalSet, Strictness as _};

/// The law of the home or of the location on a day.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JurisdictionRules {
    /// The pack of the place, or STRICT.
    pub resolution: PackResolution,
    /// The versions that hold beside it: the one that starts tomorrow, and the old one of a roll-out.
    pub other_versions: Vec<PackResolution>,
    /// The domain of the place, or `None` for STRICT.
    pub domain: Option<DomainId>,
    /// The domains where its data may be read and stored.
    pub reach: DomainSet,
    /// The signals that suspensions take away.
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

    /// Iterates over all files that hold. An ancestor of two versions comes twice.
    pub fn files(&self) -> impl Iterator<Item = &Arc<PackFile>> {
        self.versions().flat_map(PackResolution::files)
    }

    /// Returns whether another domain stands for the pack's own.
    pub fn is_hosted(&self) -> bool {
        self.domain.as_ref() != self.resolution.domain()
    }

    /// Returns whether the domain of `other` is in the reach.
    pub fn can_reach(&self, other: &Self) -> bool {
        other.domain.as_ref().is_some_and(|domain| self.reach.contains(domain))
    }

    pub(super) fn to_policy(&self) -> EffectivePolicy {
        self.other_versions
            .iter()
            .fold(self.resolution.to_policy(), |met, other| met.meet(&other.to_policy()))
    }
}

/// The law that applies between two places on a day.
///
/// Resolving it is the expensive half of a decision. A caller may cache it as long as the set and the day stay the
/// same.
#[derive(Debug, Clone, PartialEq)]
pub struct ApplicableLaw {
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

impl ApplicableLaw {
    /// Returns the law between two places that are resolved already.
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
    pub fn resolve_law(
        &self,
        home: &Jurisdiction,
        location: &Jurisdiction,
        date: Date,
    ) -> ApplicableLaw {
        ApplicableLaw::new(self.resolve_place(home, date), self.resolve_place(location, date))
    }

    /// Resolves the law of one place.
    pub fn resolve_place(&self, place: &Jurisdiction, day: Date) -> JurisdictionRules {
        let mut current = Vec::new();
        let mut upcoming = Vec::new();
        for timeline in &self.timelines {
            let today = timeline.find_pack(place, day);
            // A law must be in force everywhere on earth when its day begins there.
            let tomorrow = timeline.find_pack(place, day.tomorrow().unwrap_or(day));
            upcoming.extend((tomorrow != today).then_some(tomorrow));
            let has_expired =
                today.files().iter().filter_map(|file| file.expires_on()).any(|first| first <= day);
            current.push(if has_expired {
                PackResolution::Strict(StrictReason::Expired)
            } else {
                today
            });
        }
        let mut rules =
            JurisdictionRules::new(choose_resolution(&current), [current, upcoming].concat(), day);
        let host = rules.resolution.files().iter().find_map(|file| self.hosts.get(file.pack()));
        if let Some(host) = host.filter(|host| rules.reach.contains(host)) {
            rules.domain = Some(host.clone());
        }
        rules.suspended_signals = self.find_suspended_signals(place, &rules);
        rules
    }
}

/// Returns the pack in the newest set. The place is STRICT if it is so in any set, or if their domains differ.
fn choose_resolution(by_set: &[PackResolution]) -> PackResolution {
    let agreed = by_set
        .first()
        .filter(|newest| by_set.iter().all(|other| other.domain() == newest.domain()));
    by_set
        .iter()
        .find(|found| found.is_strict())
        .or(agreed)
        .cloned()
        .unwrap_or(PackResolution::Strict(StrictReason::Moving))
}

/// Returns whether neither pack is an ancestor of the other. STRICT counts as a pack that is related to no other.
fn is_unrelated(home: &PackResolution, location: &PackResolution) -> bool {
    match (home.as_pack(), location.as_pack()) {
        (Some(h), Some(l)) => !h.descends_from(l) && !l.descends_from(h),
        (None, None) => false,
        _ => true,
    }
}

fn collect_pack_refs(home: &JurisdictionRules, location: &JurisdictionRules) -> Arc<[PackRef]> {
    let chains = || home.versions().chain(location.versions()).map(PackResolution::files);
    let ancestors = chains().flat_map(|chain| chain.iter().skip(1).map(Some));
    let mut found: Vec<PackRef> = Vec::new();
    for file in chains().map(<[_]>::first).chain(ancestors) {
        let reference = file.map_or_else(PackRef::strict, |file| PackRef::from_file(file));
        if !found.contains(&reference) {
            found.push(reference);
        }
    }
    found.into()
}
