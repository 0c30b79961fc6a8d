//! Finds warnings for compliance officers. They don't make a pack invalid.

use jiff::civil::Date;

use super::{PackSet, PackWarning, WarningKind};
use crate::policy::PackFile;

impl PackSet {
    /// Returns the warnings on a day: reviews that are missing or due, ended transfers, and stricter translations.
    pub fn warnings_on(&self, day: Date) -> Vec<PackWarning> {
        let mut warnings = Vec::new();
        for file in self.packs() {
            let mut notes: Vec<_> = file
                .translation_notes()
                .iter()
                .cloned()
                .map(WarningKind::StricterTranslation)
                .collect();
            if self
                .timelines
                .iter()
                .any(|timeline| timeline.is_in_force(file, day.max(file.effective_from())))
            {
                // A version of schema 1 that ends when its successor starts needs no review.
                let end = file.effective_to().and(file.expires_on());
                let has_successor = end.is_some_and(|end| {
                    self.timelines.iter().all(|timeline| !timeline.is_in_force(file, end))
                });
                if !has_successor {
                    notes.extend(check_review(file, day));
                }
                notes.extend(file.transfers().iter().filter_map(|transfer| {
                    let ended = transfer.until.filter(|last| *last < day)?.to_string();
                    Some(WarningKind::TransferEnded { domains: transfer.to.to_string(), ended })
                }));
            }
            warnings.extend(notes.into_iter().map(|note| PackWarning {
                pack: file.pack().clone(),
                version: file.version(),
                note,
            }));
        }
        warnings
    }
}

fn check_review(file: &PackFile, day: Date) -> Option<WarningKind> {
    let Some((due, first)) = file.review_by().zip(file.expires_on()) else {
        return Some(WarningKind::NoReview);
    };
    let expires = first.to_string();
    if first <= day {
        Some(WarningKind::Expired { expires })
    } else {
        (due < day).then(|| WarningKind::ReviewDue { due: due.to_string(), expires })
    }
}
