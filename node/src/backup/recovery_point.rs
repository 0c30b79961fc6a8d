//! Tells the operator which wishes a restore has brought back. The later ones must be sent again.

use bailiwick_core::ids::{DomainId, GroupId, UnixMillis};
use bailiwick_ledger::Ledger;

use super::reader::format_time;

/// The times up to which the restored logs are whole.
#[derive(Default)]
pub(super) struct RecoveryPoint {
    /// The earliest of all users groups.
    users: Option<UnixMillis>,
    /// `None` if the ledger comes from other domains.
    ledger: Option<UnixMillis>,
}

impl RecoveryPoint {
    pub(super) fn note_group(&mut self, group: &GroupId, reached: UnixMillis) {
        if group.pinned_to().is_some() {
            self.users = Some(self.users.map_or(reached, |earlier| earlier.min(reached)));
        } else if *group == GroupId::Control {
            self.ledger = Some(reached);
        }
    }

    pub(super) fn describe(&self, domain: &DomainId, ledger: &Ledger) -> Vec<String> {
        let mut lines = Vec::from_iter(self.users.map(|at| {
            format!(
                "In {domain}, erasures, withdrawals and blocks are back up to {}. Send the later ones again.",
                format_time(at)
            )
        }));
        if let Some(at) = self.ledger {
            let keys = ledger.domains().keys().flat_map(|domain| ledger.list_server_keys(domain));
            let keys = keys
                .filter(|key| !key.is_revoked)
                .map(|key| format!("{} of {}", key.name, key.domain));
            let keys = Some(Vec::from_iter(keys).join(", ")).filter(|keys| !keys.is_empty());
            lines.push(format!(
                "Revocations, suspensions and the law are back up to {}. Repeat the later ones. Server keys in force: {}.",
                format_time(at),
                keys.as_deref().unwrap_or("none")
            ));
        }
        lines
    }
}
