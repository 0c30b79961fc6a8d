//! Compares two sets of packs over all places and days, or two single packs.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::civil::Date;

use super::compare_rules::{ChangeList, FieldChange};
use super::compile::list_turning_days;
use super::faults::make_error;
use super::{JurisdictionRules, PackResolution, PackSet, PackSetErrorKind, PackSetErrors};
use crate::ids::Jurisdiction;
use crate::policy::lattice::UpperBound;
use crate::policy::{PackFile, StrictnessChange};

/// A change of the law that some places share.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlaceChange {
    /// The codes of the places.
    pub places: BTreeSet<Jurisdiction>,
    /// The first day of the difference.
    pub from: Date,
    /// The differences.
    pub fields: Vec<FieldChange>,
}

/// Classifies a change over every place, every day from `from` on, and every request.
///
/// A place that becomes STRICT loses its duties, floors and limits. If it had any, that is no tightening.
pub fn compare_sets(old: &PackSet, new: &PackSet, from: Date) -> StrictnessChange {
    FieldChange::combine_all(diff_sets(old, new, from).iter().flat_map(|change| &change.fields))
}

/// Lists the differences that [`compare_sets`] classifies.
///
/// Each place is compared alone. That covers all pairs of home and location, since a meet keeps the order.
pub fn diff_sets(old: &PackSet, new: &PackSet, from: Date) -> Vec<PlaceChange> {
    let places = list_affected_codes(old, new);
    let mut compared: Vec<([JurisdictionRules; 2], usize)> = Vec::new();
    let mut changes: Vec<PlaceChange> = Vec::new();
    for day in &old.list_turning_days(from) | &new.list_turning_days(from) {
        for place in &places {
            let laws = [old, new].map(|set| set.resolve_place(place, day));
            let known = compared.iter().find(|(other, _)| *other == laws).map(|(_, at)| *at);
            let at = known.unwrap_or_else(|| {
                let mut list = ChangeList::default();
                list.compare_laws(&laws);
                let at = changes
                    .iter()
                    .position(|change| change.fields == list.fields)
                    .unwrap_or_else(|| {
                        changes.push(PlaceChange {
                            places: BTreeSet::new(),
                            from: day,
                            fields: list.fields,
                        });
                        changes.len() - 1
                    });
                compared.push((laws, at));
                at
            });
            if let Some(change) = changes.get_mut(at) {
                change.places.insert(place.clone());
            }
        }
    }
    changes.retain(|change| !change.fields.is_empty());
    changes
}

/// Returns the codes that can lead to a changed pack, or to one that inherits from it.
fn list_affected_codes(old: &PackSet, new: &PackSet) -> BTreeSet<Jurisdiction> {
    let mut codes = &old.list_codes() | &new.list_codes();
    let ([was], [is]) = (old.timelines.as_slice(), new.timelines.as_slice()) else { return codes };
    if old.suspensions != new.suspensions
        || old.hosts != new.hosts
        || was.unusable_packs != is.unusable_packs
    {
        return codes;
    }
    let files = || was.files().chain(is.files());
    let mut changed: BTreeSet<_> = files()
        .map(|file| file.pack())
        .filter(|pack| was.versions.get(pack) != is.versions.get(pack))
        .collect();
    while let Some(child) = files().find(|file| {
        !changed.contains(file.pack())
            && file.parent().is_some_and(|parent| changed.contains(parent))
    }) {
        changed.insert(child.pack());
    }
    let is_changed = |code: &str| {
        [was, is]
            .iter()
            .filter_map(|set| set.claims.get(code))
            .flatten()
            .any(|file| changed.contains(file.pack()))
    };
    codes.retain(|code| {
        [code, &code.to_two_letters(), &code.to_canonical()]
            .iter()
            .any(|spelling| spelling.prefixes().any(is_changed))
    });
    codes
}

/// Compares two packs as if both began on the same day, each with the parents found in its set.
///
/// # Errors
/// [`PackSetErrors`] if a parent is missing, or the parents form a ring.
pub fn diff_packs(
    old: &PackFile,
    old_set: &PackSet,
    new: &PackFile,
    new_set: &PackSet,
) -> Result<Vec<FieldChange>, PackSetErrors> {
    let from = old.effective_from().max(new.effective_from());
    let chains =
        [old_set.resolve_with_parents(old, from)?, new_set.resolve_with_parents(new, from)?];
    let mut list = ChangeList::default();
    list.compare("review_by", [old, new].map(|file| UpperBound(file.review_by())));
    if old.pack() == new.pack() {
        let codes = [old, new]
            .map(|file| file.codes().iter().map(Jurisdiction::as_str).collect::<BTreeSet<_>>());
        list.compare_by(
            "codes",
            codes.map(|codes| format!("[{}]", codes.into_iter().collect::<Vec<_>>().join(" "))),
            PartialEq::eq,
        );
    }
    let days =
        chains.iter().flat_map(PackResolution::files).flat_map(|file| list_turning_days(file));
    for day in days.map(|day| day.max(from)).collect::<BTreeSet<_>>() {
        list.compare_laws(
            &chains.clone().map(|chain| JurisdictionRules::new(chain, Vec::new(), day)),
        );
    }
    Ok(list.fields)
}

impl PackSet {
    /// Joins a pack with the parents that count on a day, or else with their first versions.
    fn resolve_with_parents(
        &self,
        file: &PackFile,
        day: Date,
    ) -> Result<PackResolution, PackSetErrors> {
        let refuse = |fault| PackSetErrors(vec![make_error(file, fault)]);
        let mut chain = vec![Arc::new(file.clone())];
        while let Some(parent) = chain.last().and_then(|file| file.parent().cloned()) {
            if chain.iter().any(|file| *file.pack() == parent) {
                return Err(refuse(PackSetErrorKind::Cycle { by: parent.to_string() }));
            }
            let found = self.timelines.iter().find_map(|set| {
                set.find_version(&parent, day).or_else(|| set.versions.get(&parent)?.first())
            });
            let missing = || refuse(PackSetErrorKind::MissingParent { parent: parent.to_string() });
            chain.push(Arc::clone(found.ok_or_else(missing)?));
        }
        Ok(PackResolution::from_chain(chain))
    }
}
