//! Compiles packs into a set. [`PackSet::compile`] refuses faulty versions, so it serves checks of files.
//! [`PackSet::compile_lenient`] puts them aside, so a running cluster keeps the valid ones.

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
    /// A version can't be read. The place counts as STRICT if it has no valid one.
    Unreadable(Jurisdiction),
}

/// A set of compiled packs. During a roll-out it holds the old and the new packs, and the meet of both applies.
#[derive(Debug, Clone, PartialEq)]
pub struct PackSet {
    /// The newest set comes first.
    pub(super) timelines: Vec<Arc<PackTimeline>>,
    pub(super) suspensions: Vec<Suspension>,
    /// The signals that the suspensions take, by the canonical code of their place. So their number costs no time.
    pub(super) suspended_places: BTreeMap<String, SignalSet>,
    /// The domains that stand for those of packs which the cluster lacks.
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
    /// [`PackSetErrors`], with one error for each version that [`PackSet::compile_lenient`] would put aside.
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
        let mut names = BTreeSet::new();
        for source in sources {
            match source {
                PackSource::Read(file) => files.push(file),
                PackSource::Unreadable(pack) => _ = names.insert(pack),
            }
        }
        names.extend(files.iter().map(|file| file.pack().clone()));
        let (mut timeline, errors) = faults::select_valid_versions(files);
        names.retain(|pack| !timeline.versions.contains_key(pack));
        timeline.unusable_packs = names.iter().map(|pack| pack.to_capitals().into()).collect();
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
        let mut suspended_places = BTreeMap::new();
        for Suspension { scope, target } in suspensions {
            if let SuspensionScope::Place(place) = scope {
                let code = place.to_canonical().as_str().to_owned();
                let signals: &mut SignalSet =
                    suspended_places.entry(code).or_insert(SignalSet::EMPTY);
                *signals = signals.union(target.removed_signals());
            }
        }
        Self { suspensions: suspensions.to_vec(), suspended_places, ..self.clone() }
    }

    /// Returns the same packs with these hosts, by pack. A host stands for the pack's domain while the pack reaches it.
    #[must_use]
    pub fn with_hosts(self, hosts: BTreeMap<Jurisdiction, DomainId>) -> Self {
        Self { hosts, ..self }
    }

    /// Returns a set in which the packs and suspensions of both hold. A place that has different domains in the two
    /// counts as STRICT until the roll-out is done. The hosts are those of the old set.
    pub fn for_rollout(old: &Self, new: &Self) -> Self {
        fn join<T: Clone + PartialEq>(new: &[T], old: &[T]) -> Vec<T> {
            new.iter().chain(old.iter().filter(|one| !new.contains(one))).cloned().collect()
        }
        Self { timelines: join(&new.timelines, &old.timelines), ..old.clone() }
            .with_suspensions(&join(&new.suspensions, &old.suspensions))
    }

    /// Returns whether the set holds old and new packs.
    pub fn is_rolling_out(&self) -> bool {
        self.timelines.len() > 1
    }

    /// Iterates over all valid packs, by id and version. During a roll-out this includes both sets.
    pub fn packs(&self) -> impl Iterator<Item = &PackFile> {
        let files = self.timelines.iter().flat_map(|timeline| timeline.files());
        let unique: BTreeMap<_, &PackFile> =
            files.map(|file| ((file.pack(), file.version(), file.hash), &**file)).collect();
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

    /// Returns every code that the set tells apart. Any other code has the law of one of these, or is STRICT.
    pub(crate) fn list_codes(&self) -> BTreeSet<Jurisdiction> {
        let claimed =
            self.timelines.iter().flat_map(|timeline| timeline.claims.keys()).map(String::as_str);
        let mut codes: BTreeSet<Jurisdiction> =
            claimed.chain(self.unusable_packs()).filter_map(|code| code.parse().ok()).collect();
        for suspension in &self.suspensions {
            if let SuspensionScope::Place(place) = &suspension.scope {
                codes.extend([place.to_capitals(), place.to_canonical()]);
            }
        }
        // `DE` and `DE-BY` also find the packs `EU` and `EU-DE-BY` of schema 1.
        let old_packs: Vec<_> =
            self.packs().filter(|file| file.schema() == 1).map(PackFile::pack).collect();
        if !old_packs.is_empty() {
            for short in respelled_codes() {
                let prefix = format!("{}-", short.to_canonical());
                let parts = old_packs.iter().filter_map(|pack| pack.as_str().strip_prefix(&prefix));
                codes.extend(parts.filter_map(|part| format!("{short}-{part}").parse().ok()));
                codes.insert(short);
            }
        }
        codes
    }

    /// Returns the codes that a pack takes from an ancestor on some day.
    pub fn list_shared_codes(&self) -> BTreeSet<&str> {
        let mut shared = BTreeSet::new();
        for timeline in &self.timelines {
            for (code, files) in &timeline.claims {
                let has_second_claimant = |file: &Arc<PackFile>| {
                    let claimants = timeline.list_claimants(code, file.effective_from());
                    claimants.map(|claimant| claimant.pack()).collect::<BTreeSet<_>>().len() > 1
                };
                if files.iter().any(has_second_claimant) {
                    shared.insert(code.as_str());
                }
            }
        }
        shared
    }

    /// Returns the unclaimed codes that find a pack only while it is written in schema 1.
    pub fn list_implied_codes(&self, pack: &Jurisdiction) -> Vec<Jurisdiction> {
        let is_implied = |code: &Jurisdiction| {
            self.timelines.iter().all(|timeline| {
                !timeline.claims.contains_key(code.as_str())
                    && timeline
                        .find_pack(code, Date::MAX)
                        .as_pack()
                        .is_some_and(|found| found.pack() == pack)
            })
        };
        self.list_codes().into_iter().filter(is_implied).collect()
    }

    /// Returns `from`, and every later day on which some law differs from that of the day before.
    pub(crate) fn list_turning_days(&self, from: Date) -> BTreeSet<Date> {
        self.packs().flat_map(list_turning_days).filter(|day| *day > from).chain([from]).collect()
    }
}

/// Iterates over the days on which a version begins to hold, holds alone, loses a transfer, or expires.
pub(super) fn list_turning_days(file: &PackFile) -> impl Iterator<Item = Date> {
    let ends = file.transfers().iter().filter_map(|transfer| transfer.until?.tomorrow().ok());
    ends.chain(file.effective_from().yesterday())
        .chain([file.effective_from()])
        .chain(file.expires_on())
}
