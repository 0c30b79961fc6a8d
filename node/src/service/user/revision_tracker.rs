//! Reads of one's own writes: a write returns a revision, and a read that carries it waits for it.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::GroupId;
use bailiwick_core::limits;
use bailiwick_proto::failure::Failure;

use crate::cluster::RaftGroups;
use crate::control::ControlState;
use crate::revision::{GroupIncarnation, GroupRevision, RevisionKeys};

/// Mints revisions of this node's groups, and waits for them.
pub struct RevisionTracker {
    keys: RevisionKeys,
    groups: RaftGroups,
    control: Arc<ControlState>,
}

impl RevisionTracker {
    /// A tracker for `groups`.
    #[must_use]
    pub fn new(keys: RevisionKeys, groups: RaftGroups, control: Arc<ControlState>) -> Self {
        Self { keys, groups, control }
    }

    /// The id that all groups got when the cluster was created.
    fn incarnation(&self) -> GroupIncarnation {
        GroupIncarnation(self.control.view().cluster_id)
    }

    /// Returns the revision of a group of this node; `None` for a group of another domain.
    pub(in crate::service) fn mint(&self, group: &GroupId, log_index: u64) -> Option<String> {
        let incarnation = self.incarnation();
        self.keys
            .mint_revision(&GroupRevision { group: group.clone(), log_index, incarnation })
            .ok()
    }

    /// Waits until this replica has applied the revision, if there is one.
    pub(in crate::service) async fn wait_for(&self, revision: Option<&str>) -> Result<(), Failure> {
        let Some(text) = revision.filter(|text| !text.is_empty() && !self.keys.is_foreign(text))
        else {
            return Ok(());
        };
        let incarnation = |group: &GroupId| self.groups.get(group).map(|_| self.incarnation());
        let revision = self.keys.verify(text, incarnation)?;
        let Some(group) = self.groups.get(&revision.group) else { return Ok(()) };
        let timeout = Duration::from_millis(limits::REVISION_WAIT_MS_MAX);
        Ok(group.wait_applied(revision.log_index, timeout).await?)
    }
}
