//! Finds the faults that show only among several packs, and the version that brings each.
//!
//! Only versions that count on the same day can be in conflict. So a code can move from one pack to another.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::civil::Date;

use super::timeline::{ANCESTORS_MAX, PackTimeline};
use super::{PackSetError, PackSetErrorKind as Fault};
use crate::policy::{
    AgeAssurance, AgeBand, AgeBound, ClosedEnum as _, EffectivePolicy, ListPurpose, PackFile,
    PackHash, RequestFacts, Service,
};

/// A fault, and the versions that may have brought it.
struct SetFault {
    kind: Fault,
    suspects: Vec<Arc<PackFile>>,
}

impl SetFault {
    fn new<'a>(kind: Fault, suspects: impl IntoIterator<Item = &'a Arc<PackFile>>) -> Self {
        Self { kind, suspects: suspects.into_iter().cloned().collect() }
    }
}

pub(super) fn make_error(file: &PackFile, fault: Fault) -> PackSetError {
    let (line, column) = file.locate_key(fault.keys()).unwrap_or((1, 1));
    PackSetError { pack: file.pack().to_string(), version: file.version(), line, column, fault }
}

/// Puts versions aside until the rest is valid. Of two files with one version, the first stays.
pub(super) fn select_valid_versions(
    files: Vec<Arc<PackFile>>,
) -> (PackTimeline, Vec<PackSetError>) {
    let mut taken = BTreeSet::new();
    let (mut files, twins): (Vec<_>, Vec<_>) =
        files.into_iter().partition(|file| taken.insert((file.pack().clone(), file.version())));
    let mut errors: Vec<_> =
        twins.iter().map(|file| make_error(file, Fault::SameVersion)).collect();
    loop {
        let timeline = PackTimeline::new(&files);
        let (plain, shared): (Vec<_>, Vec<_>) =
            find_faults(&timeline).into_iter().partition(|fault| fault.suspects.len() == 1);
        // One version can cause many shared faults, so they are judged one at a time.
        let due = if plain.is_empty() { shared.into_iter().take(1).collect() } else { plain };
        let culprits: BTreeMap<_, _> = due
            .iter()
            .filter_map(|fault| {
                choose_culprit(&timeline, fault).map(|file| (file.hash, (file, fault)))
            })
            .collect();
        if culprits.is_empty() {
            errors.sort();
            return (timeline, errors);
        }
        errors.extend(culprits.values().map(|(file, fault)| make_error(file, fault.kind.clone())));
        files.retain(|file| !culprits.contains_key(&file.hash));
    }
}

/// Chooses the suspect without which the fewest faults remain, then the latest, then the first in the list.
fn choose_culprit<'a>(timeline: &PackTimeline, fault: &'a SetFault) -> Option<&'a Arc<PackFile>> {
    if let [only] = fault.suspects.as_slice() {
        return Some(only);
    }
    fault.suspects.iter().min_by_key(|suspect| {
        let rest = PackTimeline::new(timeline.files().filter(|file| file.hash != suspect.hash));
        (find_faults(&rest).len(), Reverse(suspect.effective_from()))
    })
}

fn find_faults(timeline: &PackTimeline) -> Vec<SetFault> {
    let mut faults = Vec::new();
    for file in timeline.files() {
        if let Some(parent) = file.parent().filter(|parent| !timeline.versions.contains_key(parent))
        {
            faults.push(SetFault::new(Fault::MissingParent { parent: parent.to_string() }, [file]));
        }
    }
    let mut seen_chains = BTreeSet::new();
    let mut seen_pairs = BTreeSet::new();
    for day in timeline.files().map(|file| file.effective_from()).collect::<BTreeSet<_>>() {
        let mut with_shares = BTreeMap::new();
        for file in timeline.versions.keys().filter_map(|pack| timeline.find_version(pack, day)) {
            let mut chain = timeline.collect_chain(file, day);
            if seen_chains.insert(list_hashes(&chain)) {
                faults.extend(check_chain(timeline, &chain));
            }
            chain.retain(|file| {
                file.rules().iter().any(|rule| !rule.terms.local_share.0.is_empty())
            });
            with_shares.insert(list_hashes(&chain), chain);
        }
        for (at, one) in with_shares.values().enumerate() {
            let pairs = with_shares.values().skip(at).map(|other| [one.as_slice(), other].concat());
            faults.extend(
                pairs
                    .filter(|files| seen_pairs.insert(list_hashes(files)))
                    .filter_map(|files| check_shares(&files)),
            );
        }
        faults.extend(
            timeline
                .claims
                .iter()
                .filter(|(_, files)| files.len() > 1)
                .filter_map(|(code, _)| check_claims(timeline, code, day)),
        );
    }
    let mut seen = BTreeSet::new();
    faults.retain(|fault| seen.insert((fault.kind.clone(), list_hashes(&fault.suspects))));
    faults
}

fn list_hashes(files: &[Arc<PackFile>]) -> BTreeSet<PackHash> {
    files.iter().map(|file| file.hash).collect()
}

/// Checks the first pack of a chain against its ancestors.
fn check_chain(timeline: &PackTimeline, chain: &[Arc<PackFile>]) -> Option<SetFault> {
    if chain.last()?.parent().is_some() {
        return check_ring(timeline, chain);
    }
    let domain = chain.iter().find_map(|file| file.domain())?;
    if chain
        .iter()
        .filter_map(|file| file.content.translation.as_ref())
        .any(|old| !old.fitting_domains.contains(domain))
    {
        return Some(SetFault::new(Fault::ForeignResidency { domain: domain.to_string() }, chain));
    }
    check_consent_age(chain).map(|kind| SetFault::new(kind, chain))
}

/// Blames the member of a ring that was a root before, else one that changed its parent, else the latest.
fn check_ring(timeline: &PackTimeline, chain: &[Arc<PackFile>]) -> Option<SetFault> {
    let (file, ancestors) = chain.split_first()?;
    if ancestors.iter().all(|ancestor| ancestor.pack() != file.pack()) {
        return (list_hashes(chain).len() > ANCESTORS_MAX)
            .then(|| SetFault::new(Fault::TooDeep, [file]));
    }
    let culprit = chain.iter().max_by_key(|member| {
        let versions = timeline.versions.get(member.pack()).into_iter().flatten();
        let other_parents = versions.filter(|other| {
            other.version() < member.version() && other.parent() != member.parent()
        });
        (
            other_parents.map(|other| other.parent().is_none()).max(),
            member.effective_from(),
            member.pack(),
        )
    })?;
    Some(SetFault::new(Fault::Cycle { by: culprit.parent()?.to_string() }, [culprit]))
}

fn check_consent_age(chain: &[Arc<PackFile>]) -> Option<Fault> {
    let (file, ancestors) = chain.split_first()?;
    let child = file.pack().to_string();
    let is_inherited = ancestors.iter().any(|ancestor| ancestor.consent_age().is_some());
    let Some(own) = file.consent_age() else {
        let is_used =
            file.rules().iter().any(|rule| rule.conditions.below == Some(AgeBound::ConsentAge));
        return (is_used && !is_inherited).then_some(Fault::ConsentAgeMissing { child });
    };
    let mut bounds = ancestors
        .iter()
        .filter_map(|ancestor| {
            let age = ancestor.consent_age()?;
            Some((ancestor, age.lowest?, age.years))
        })
        .peekable();
    // Schema 1 lets any pack be the first to delegate the age.
    let is_first =
        ancestors.is_empty() || file.schema() == 1 && own.lowest.is_some() && !is_inherited;
    if bounds.peek().is_none() && !is_first {
        return Some(Fault::ConsentAgeFixed { child });
    }
    let (ancestor, lowest, highest) =
        bounds.find(|(_, lowest, highest)| !(lowest..=highest).contains(&&own.years))?;
    Some(Fault::ConsentAgeOutOfBounds {
        child,
        years: own.years,
        ancestor: ancestor.pack().to_string(),
        lowest,
        highest,
    })
}

/// Two packs may claim one code only if one descends from the other.
fn check_claims(timeline: &PackTimeline, code: &str, day: Date) -> Option<SetFault> {
    let (one, other) = timeline.list_claimants(code, day).find_map(|one| {
        let rival = timeline.list_claimants(code, day).find(|other| {
            !timeline.is_descendant(one, other, day) && !timeline.is_descendant(other, one, day)
        });
        Some((one, rival?))
    })?;
    let kind = Fault::CodeTaken {
        code: code.to_owned(),
        packs: format!("{} and {}", one.pack(), other.pack()),
    };
    // A pack that the place is no part of has the weaker claim.
    let place: crate::ids::Jurisdiction = code.parse().ok()?;
    Some(match [one, other].map(|file| place.is_within(file.pack())) {
        [true, false] => SetFault::new(kind, [other]),
        [false, true] => SetFault::new(kind, [one]),
        _ => SetFault::new(kind, [other, one]),
    })
}

fn check_shares(files: &[Arc<PackFile>]) -> Option<SetFault> {
    let policy = EffectivePolicy::from_chain(files);
    // The youngest and least sure age at an unknown hour matches the most rules.
    let request = |service, purpose| RequestFacts {
        purpose,
        age_band: AgeBand::UpTo11,
        age_assurance: AgeAssurance::None,
        ..RequestFacts::anonymous(service)
    };
    let requests = Service::ALL
        .iter()
        .flat_map(|service| ListPurpose::ALL.iter().map(|purpose| request(*service, *purpose)));
    let shares =
        requests.map(|facts| policy.local_share(&facts)).find(|shares| shares.is_infeasible())?;
    let suspects: BTreeMap<_, _> = files.iter().map(|file| (file.pack().as_str(), file)).collect();
    let packs = suspects.keys().copied().collect::<Vec<_>>().join(" and ");
    Some(SetFault::new(
        Fault::InfeasibleQuotas { sum: shares.required_total().to_string(), packs },
        suspects.into_values().rev(),
    ))
}
