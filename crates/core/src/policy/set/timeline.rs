//! The versions of all packs. It finds the pack of a place on a day.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::civil::Date;

use super::{PackResolution, StrictReason};
use crate::ids::Jurisdiction;
use crate::policy::PackFile;

/// The most ancestors of a pack.
pub(super) const ANCESTORS_MAX: usize = 32;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct PackTimeline {
    /// The versions of each pack, the lowest first.
    pub(super) versions: BTreeMap<Jurisdiction, Vec<Arc<PackFile>>>,
    /// The versions that claim each code. The codes are in capitals.
    pub(super) claims: BTreeMap<String, Vec<Arc<PackFile>>>,
    /// The packs without a valid version, in capitals.
    pub(super) unusable_packs: BTreeSet<String>,
}

impl PackTimeline {
    pub(super) fn new<'a>(files: impl IntoIterator<Item = &'a Arc<PackFile>>) -> Self {
        let mut files: Vec<_> = files.into_iter().collect();
        files.sort_by_key(|file| (file.pack(), file.version()));
        let mut timeline = Self::default();
        for file in files {
            timeline.versions.entry(file.pack().clone()).or_default().push(Arc::clone(file));
            for code in file.codes().iter().chain([file.pack()]) {
                timeline
                    .claims
                    .entry(code.to_capitals().into())
                    .or_default()
                    .push(Arc::clone(file));
            }
        }
        timeline
    }

    pub(super) fn files(&self) -> impl Iterator<Item = &Arc<PackFile>> {
        self.versions.values().flatten()
    }

    /// Returns the version that counts on a day. The latest `effective_from` wins, then the highest version.
    pub(super) fn find_version(&self, pack: &Jurisdiction, day: Date) -> Option<&Arc<PackFile>> {
        let begun = self.versions.get(pack)?.iter().filter(|file| file.effective_from() <= day);
        begun.max_by_key(|file| (file.effective_from(), file.version()))
    }

    pub(super) fn is_in_force(&self, file: &PackFile, day: Date) -> bool {
        self.find_version(file.pack(), day).is_some_and(|found| found.version() == file.version())
    }

    /// Returns a version and its ancestors on a day. If the last one has a parent, the chain is broken or too long.
    pub(super) fn collect_chain(&self, file: &Arc<PackFile>, day: Date) -> Vec<Arc<PackFile>> {
        std::iter::successors(Some(file), |file| self.find_version(file.parent()?, day))
            .take(ANCESTORS_MAX + 1)
            .cloned()
            .collect()
    }

    /// Returns whether `file` is a version of the pack of `ancestor`, or inherits from it on a day.
    pub(super) fn is_descendant(
        &self,
        file: &Arc<PackFile>,
        ancestor: &PackFile,
        day: Date,
    ) -> bool {
        self.collect_chain(file, day).iter().any(|member| member.pack() == ancestor.pack())
    }

    /// Iterates over the versions that claim a code and count on a day.
    pub(super) fn list_claimants<'a>(
        &'a self,
        code: &str,
        day: Date,
    ) -> impl Iterator<Item = &'a Arc<PackFile>> + use<'a> {
        self.claims.get(code).into_iter().flatten().filter(move |file| self.is_in_force(file, day))
    }

    /// Finds the pack of a place among the versions that count on a day. It does not look at `review_by`.
    pub(super) fn find_pack(&self, place: &Jurisdiction, day: Date) -> PackResolution {
        match self.find_file(place, day).map(|file| self.collect_chain(file, day)) {
            Ok(chain) if chain.last().is_some_and(|root| root.parent().is_none()) => {
                PackResolution::from_chain(chain)
            }
            Ok(_) => PackResolution::Strict(StrictReason::NotInForce),
            Err(reason) => PackResolution::Strict(reason),
        }
    }

    fn find_file(&self, place: &Jurisdiction, day: Date) -> Result<&Arc<PackFile>, StrictReason> {
        let by_code = match self.find_by_prefix(&place.to_capitals(), day) {
            Err(StrictReason::Unknown) => self.find_by_prefix(&place.to_two_letters(), day),
            found => found,
        };
        // A pack of schema 1 has no `codes`. So `AT` finds such a pack `EU-AT`, even if `EU` claims the code.
        let by_spelling =
            self.find_by_prefix(&place.to_canonical(), day).ok().filter(|file| file.schema() == 1);
        match (by_code, by_spelling) {
            (Err(StrictReason::Unknown), Some(old)) => Ok(old),
            (Ok(found), Some(old))
                if old.pack().prefixes().any(|code| code == found.pack().as_str()) =>
            {
                Ok(old)
            }
            _ => by_code,
        }
    }

    fn find_by_prefix(
        &self,
        place: &Jurisdiction,
        day: Date,
    ) -> Result<&Arc<PackFile>, StrictReason> {
        for code in place.prefixes() {
            // The claimants of a valid set descend from one another, and the last descendant wins.
            let winner = self
                .list_claimants(code, day)
                .reduce(|one, other| if self.is_descendant(other, one, day) { other } else { one });
            if let Some(file) = winner {
                return Ok(file);
            }
            if self.unusable_packs.contains(code) {
                return Err(StrictReason::Unreadable);
            }
        }
        Err(StrictReason::Unknown)
    }
}
