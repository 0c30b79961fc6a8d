//! Compiles policy packs into a set.
//!
//! [`PackSet::compile`] fails if any version is invalid, which suits tools that check files.
//! [`PackSet::compile_lenient`] skips invalid versions, so that a running cluster keeps the valid ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::civil::Date;

use super::timeline::PackTimeline;
use super::{PackSetError, PackSetErrors, Suspension, SuspensionScope, faults};
use crate::ids::{DomainId, Jurisdiction};
use crate::place_code::respelled_codes;
use crate::policy::{PackFile, SignalSet};

/// A pack that was read, or the id of an unreadable one.
#[derive(Debug, Clone, PartialEq)]
pub enum PackSource {
    /// The pack was read.
    Read(Arc<PackFile>),
    /// A version can't be read. The jurisdiction counts as STRICT unless it has another, valid version.
    Unreadable(Jurisdiction),
}

/// A set of compiled packs. During a roll-out it contains the old and the new packs, and the stricter rule applies.
#[derive(Debug, Clone, PartialEq)]
pub struct PackSet {
    /// The newest set comes first.
    pub(super) timelines: Vec<Arc<PackTimeline>>,
    pub(super) suspensions: Vec<Suspension>,
    /// The suspended signals by canonical jurisdiction code, so that a lookup need not scan all suspensions.
    pub(super) suspended_places: BTreeMap<String, SignalSet>,
    /// The domain that hosts a pack's users, for packs whose own domain is not part of the cluster.
    pub(super) hosts: BTreeMap<Jurisdiction, DomainId>,
}

impl PackSet {
    /// Returns a set without packs. Every jurisdiction counts as STRICT.
    pub fn empty() -> Self {
        Self::compile_lenient([]).0
    }

    /// Compiles packs. All of them must be valid.
    ///
    /// # Errors
    /// [`PackSetErrors`], with one error for each version that [`PackSet::compile_lenient`] would skip.
    pub fn compile(files: impl IntoIterator<Item = PackFile>) -> Result<Self, PackSetErrors> {
        let (set, errors) =
            Self::compile_lenient(files.into_iter().map(Arc::new).map(PackSource::Read));
        if errors.is_empty() { Ok(set) } else { Err(PackSetErrors(errors)) }
    }

    /// Compiles all valid versions, and returns the errors of the others. A pack without a valid version is STRICT.
    pub fn compile_lenient(
        sources: impl IntoIterator<Item = PackSource>,
    ) -> (Self, Vec<PackSetError>) {
        let mut files = Vec::new();
        let mut pack_ids = BTreeSet::new();
        for source in sources {
            match source {
                PackSource::Read(file) => {
                    pack_ids.insert(file.pack().clone());
                    files.push(file);
                }
                PackSource::Unreadable(pack) => {
                    pack_ids.insert(pack);
                }
            }
        }

        let (mut timeline, errors) = faults::select_valid_versions(files);
        timeline.unusable_packs = pack_ids
            .iter()
            .filter(|pack| !timeline.versions.contains_key(*pack))
            .map(|pack| pack.to_capitals().into())
            .collect();

        let set = Self {
            timelines: vec![Arc::new(timeline)],
            suspensions: Vec::new(),
            suspended_places: BTreeMap::new(),
            hosts: BTreeMap::new(),
        };
        (set, errors)
    }

    /// Returns the same packs under these suspensions, in place of any earlier ones.
    #[must_use]
    pub fn with_suspensions(&self, suspensions: &[Suspension]) -> Self {
        let mut suspended_places: BTreeMap<String, SignalSet> = BTreeMap::new();
        for Suspension { scope, target } in suspensions {
            if let SuspensionScope::Place(place) = scope {
                let code = place.to_canonical().as_str().to_owned();
                let signals = suspended_places.entry(code).or_default();
                *signals = signals.union(target.removed_signals());
            }
        }
        Self { suspensions: suspensions.to_vec(), suspended_places, ..self.clone() }
    }

    /// Returns the same packs with these hosts, by pack. A host replaces the pack's own domain for as long as the
    /// pack allows transfers to it.
    #[must_use]
    pub fn with_hosts(self, hosts: BTreeMap<Jurisdiction, DomainId>) -> Self {
        Self { hosts, ..self }
    }

    /// Returns a set in which the packs and suspensions of both sets apply. A jurisdiction whose domain differs between
    /// them counts as STRICT until the roll-out is done. The hosts are those of the old set.
    pub fn for_rollout(old: &Self, new: &Self) -> Self {
        let timelines = concat_distinct(&new.timelines, &old.timelines);
        let suspensions = concat_distinct(&new.suspensions, &old.suspensions);
        Self { timelines, ..old.clone() }.with_suspensions(&suspensions)
    }

    /// Returns whether the set contains both old and new packs.
    pub fn is_rolling_out(&self) -> bool {
        self.timelines.len() > 1
    }

    /// Iterates over all valid packs, by id and version. During a roll-out this includes both sets.
    pub fn packs(&self) -> impl Iterator<Item = &PackFile> {
        let mut unique = BTreeMap::new();
        for file in self.timelines.iter().flat_map(|timeline| timeline.files()) {
            unique.insert((file.pack(), file.version(), file.hash), &**file);
        }
        unique.into_values()
    }

    /// Returns the given version of a pack, or the highest one.
    pub fn find_pack(&self, pack: &Jurisdiction, version: Option<u32>) -> Option<&PackFile> {
        self.packs()
            .filter(|file| file.pack() == pack && version.is_none_or(|v| v == file.version()))
            .last()
    }

    /// Iterates over the packs that count as STRICT because no version is valid.
    pub fn unusable_packs(&self) -> impl Iterator<Item = &str> {
        self.timelines.iter().flat_map(|timeline| &timeline.unusable_packs).map(String::as_str)
    }

    /// Returns every jurisdiction code that the set distinguishes. Any other code has the policy of one of these, or
    /// is STRICT.
    pub(crate) fn list_codes(&self) -> BTreeSet<Jurisdiction> {
        let mut codes: BTreeSet<Jurisdiction> = self
            .timelines
            .iter()
            .flat_map(|timeline| timeline.claims.keys())
            .map(String::as_str)
            .chain(self.unusable_packs())
            .filter_map(|code| code.parse().ok())
            .collect();

        for suspension in &self.suspensions {
            if let SuspensionScope::Place(place) = &suspension.scope {
                codes.extend([place.to_capitals(), place.to_canonical()]);
            }
        }

        // Packs of schema 1 have a second spelling: `DE` and `DE-BY` also find the packs `EU` and `EU-DE-BY`.
        let old_packs: Vec<_> =
            self.packs().filter(|file| file.schema() == 1).map(PackFile::pack).collect();
        if old_packs.is_empty() {
            return codes;
        }
        for short_code in respelled_codes() {
            let prefix = format!("{}-", short_code.to_canonical());
            for pack in &old_packs {
                if let Some(region) = pack.as_str().strip_prefix(&prefix)
                    && let Ok(code) = format!("{short_code}-{region}").parse()
                {
                    codes.insert(code);
                }
            }
            codes.insert(short_code);
        }
        codes
    }

    /// Returns the codes that both a pack and one of its ancestors claim on some day.
    pub fn list_shared_codes(&self) -> BTreeSet<&str> {
        let mut shared = BTreeSet::new();
        for timeline in &self.timelines {
            for (code, files) in &timeline.claims {
                if files
                    .iter()
                    .any(|file| count_claimants(timeline, code, file.effective_from()) > 1)
                {
                    shared.insert(code.as_str());
                }
            }
        }
        shared
    }

    /// Returns the codes that resolve to `pack` although no pack claims them. They only do so while the pack is written
    /// in schema 1.
    pub fn list_implied_codes(&self, pack: &Jurisdiction) -> Vec<Jurisdiction> {
        self.list_codes()
            .into_iter()
            .filter(|code| self.timelines.iter().all(|timeline| is_implied(timeline, code, pack)))
            .collect()
    }

    /// Returns `from`, and every later day on which some policy differs from that of the day before.
    pub(crate) fn list_turning_days(&self, from: Date) -> BTreeSet<Date> {
        self.packs().flat_map(list_turning_days).filter(|day| *day > from).chain([from]).collect()
    }
}

/// Returns `new`, followed by the elements of `old` that are not in it.
fn concat_distinct<T: Clone + PartialEq>(new: &[T], old: &[T]) -> Vec<T> {
    let only_old = old.iter().filter(|element| !new.contains(element));
    new.iter().chain(only_old).cloned().collect()
}

/// Counts the different packs that claim a code on a day.
fn count_claimants(timeline: &PackTimeline, code: &str, day: Date) -> usize {
    let packs: BTreeSet<_> = timeline.list_claimants(code, day).map(|file| file.pack()).collect();
    packs.len()
}

fn is_implied(timeline: &PackTimeline, code: &Jurisdiction, pack: &Jurisdiction) -> bool {
    if timeline.claims.contains_key(code.as_str()) {
        return false;
    }
    timeline.find_pack(code, Date::MAX).as_pack().is_some_and(|resolved| resolved.pack() == pack)
}

/// Iterates over the days on which a version changes the policy: when one of its transfers has ended, when it starts to
/// apply beside the previous version, when it applies alone, and when it expires.
pub(super) fn list_turning_days(file: &PackFile) -> impl Iterator<Item = Date> {
    file.transfers()
        .iter()
        .filter_map(|transfer| transfer.until?.tomorrow().ok())
        .chain(file.effective_from().yesterday())
        .chain([file.effective_from()])
        .chain(file.expires_on())
}
