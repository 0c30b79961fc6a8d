//! Finds the places that a change would leave STRICT, and the codes that a new version would miss.

use std::collections::{BTreeMap, BTreeSet};

use jiff::civil::Date;

use super::{PackResolution, PackSet, StrictReason};
use crate::ids::Jurisdiction;
use crate::places::name_place_code;
use crate::policy::PackFile;

const PLACES_NAMED_MAX: usize = 8;

/// Returns a warning for each gap that a change leaves from `today` on.
pub fn describe_gaps(old: &PackSet, new: &PackSet, today: Date) -> Vec<String> {
    let known: BTreeSet<_> = old.packs().map(PackFile::hash).collect();
    let mut warnings = Vec::new();
    let mut intended = BTreeMap::new();
    for file in new.packs().filter(|file| !known.contains(&file.hash())) {
        let first_day = file.effective_from().max(today);
        let codes = file.pack().list_other_codes().into_iter().chain([file.pack().clone()]);
        intended.extend(codes.map(|code| (code, first_day)));
        warnings.extend(describe_missed_codes(new, file, first_day));
    }
    let mut open = &old.list_codes() | &new.list_codes();
    open.extend(intended.keys().cloned());
    let spreading = PackSet::for_rollout(old, new);
    for day in &old.list_turning_days(today) | &new.list_turning_days(today) {
        let mut by_start = BTreeMap::<String, Vec<Jurisdiction>>::new();
        open.retain(|code| {
            let find_reason = |packs: &PackSet| match packs.resolve_place(code, day).resolution {
                PackResolution::Strict(reason) => Some(reason),
                PackResolution::Pack(_) => None,
            };
            let start = match find_reason(new) {
                Some(reason) if find_reason(old).is_none() || intended.get(code) == Some(&day) => {
                    format!("from {day}: {reason}")
                }
                None if day == today && find_reason(&spreading) == Some(StrictReason::Moving) => {
                    format!("until all nodes have the change: {}", StrictReason::Moving)
                }
                _ => return true,
            };
            by_start.entry(start).or_default().push(code.clone());
            false
        });
        warnings.extend(by_start.iter().map(|(start, codes)| {
            format!(
                "{} would be STRICT {start}. Users there get only the editors' choice, and nothing is stored.",
                name_places(codes)
            )
        }));
    }
    warnings
}

fn describe_missed_codes(packs: &PackSet, file: &PackFile, day: Date) -> Option<String> {
    let pack = file.pack();
    let is_covered = |code: &Jurisdiction| {
        packs.resolve_place(code, day).resolution.files().iter().any(|found| found.pack() == pack)
    };
    let missed = pack.list_other_codes().into_iter().filter(|code| !is_covered(code));
    let missed = missed.map(|code| format!("\"{code}\"")).collect::<Vec<_>>().join(", ");
    (!missed.is_empty() && is_covered(pack)).then(|| {
        format!("{pack} would not hold for apps that write {missed}. Add that to its `codes`.")
    })
}

fn name_places(codes: &[Jurisdiction]) -> String {
    let names = codes.iter().take(PLACES_NAMED_MAX).map(|code| {
        name_place_code(code.as_str())
            .map_or_else(|| code.to_string(), |name| format!("{name} ({code})"))
    });
    let names = names.collect::<Vec<_>>().join(", ");
    match codes.len().saturating_sub(PLACES_NAMED_MAX) {
        0 => names,
        rest => format!("{names} and {rest} more"),
    }
}
