//! The changes of a domain's own law, in sentences.

use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_core::policy::PackFile;
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::v1;

use super::guarantees::FOUNDING_MS;
use crate::Ledger;
use crate::ledger::open_statement;
use crate::packs::{PackOrigin, StoredPack};
use crate::signing::statement::format_time;

fn list_sentences(file: Option<&PackFile>, other: Option<&PackFile>) -> Vec<String> {
    let sentences = file.into_iter().flat_map(|file| file.describe_entries_beyond(other));
    sentences.map(|sentence| format!("{} ({})", sentence.text, sentence.cite)).collect()
}

impl Ledger {
    /// Returns the time at which a domain began. The ledger does not know it if the cluster is older than the ledger.
    pub fn find_founding(&self, domain: &DomainId) -> Option<UnixMillis> {
        if self.first_packs.iter().next().is_some() {
            return None;
        }
        for (statement, at) in self.list_statements(0).zip(self.list_statement_times()) {
            if let Ok((origin, Some(Content::Join(_)))) = open_statement(statement)
                && origin.domain == *domain
            {
                return Some(at);
            }
        }
        None
    }

    /// Returns the versions of the packs that a domain owns, in the order of their arrival.
    pub fn report_changes(&self, domain: &DomainId) -> Vec<v1::PackChange> {
        let times: Vec<_> = self.list_statement_times().collect();
        let founded_by = self.find_founding(domain).map(|at| at.plus_ms(FOUNDING_MS));
        let mut versions: Vec<_> = self.packs.iter().collect();
        versions.retain(|stored| self.find_owner(stored.file.pack()).as_ref() == Some(domain));
        versions.sort_by_key(|stored| stored.position);
        let mut changes = Vec::new();
        for stored in versions {
            // The packs from before the ledger have no statement.
            let index = usize::try_from(stored.position).ok().and_then(|it| it.checked_sub(1));
            let Some(&at) = index.and_then(|index| times.get(index)) else { continue };
            let file = &*stored.file;
            let is_initial = matches!(stored.origin, PackOrigin::File(_)) && Some(at) <= founded_by;
            let mut change = v1::PackChange {
                at: format_time(at),
                pack: file.pack().to_string(),
                title: file.title().to_owned(),
                version: file.version(),
                effective_from: file.effective_from().to_string(),
                is_initial,
                ..v1::PackChange::default()
            };
            if !is_initial {
                let base = self.find_replaced(stored);
                change.added = list_sentences(Some(file), base);
                change.removed = list_sentences(base, Some(file));
            }
            changes.push(change);
        }
        changes
    }

    /// Returns the version that held before this one. A withdrawn one does not count.
    fn find_replaced(&self, stored: &StoredPack) -> Option<&PackFile> {
        let earlier = self.packs.versions_of(stored.file.pack()).filter(|other| {
            other.position < stored.position
                && other.file.effective_from() <= stored.file.effective_from()
                && other.is_current()
        });
        let files = earlier.map(|other| &*other.file);
        files.max_by_key(|file| (file.effective_from(), file.version()))
    }
}
