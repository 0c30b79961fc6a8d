//! Reads of one's own writes: a write returns a revision, and a read that carries it waits for it.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::GroupId;
use bailiwick_core::limits;
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_users::revision::{GroupIncarnation, GroupRevision};
use bailiwick_proto::failure::Failure;

use crate::keys::{ReplaceableKeys, TOKEN_GRACE_MS};
use crate::shards::UserShards;

/// Mints revisions of the groups that this node reads, and waits for them.
pub struct RevisionTracker {
    keys: Arc<ReplaceableKeys>,
    shards: Arc<UserShards>,
    control: Arc<ControlState>,
}

impl RevisionTracker {
    /// A tracker for the catalog and for `shards`.
    pub fn new(
        keys: Arc<ReplaceableKeys>,
        shards: Arc<UserShards>,
        control: Arc<ControlState>,
    ) -> Self {
        Self { keys, shards, control }
    }

    /// The id that all groups got when the cluster was created.
    fn incarnation(&self) -> GroupIncarnation {
        GroupIncarnation(self.control.view().cluster_id)
    }

    /// Returns the revision of a group of this node; `None` for a group of another domain.
    pub(in crate::service) fn mint(&self, group: &GroupId, log_index: u64) -> Option<String> {
        let incarnation = self.incarnation();
        self.keys
            .cluster
            .current_keys()
            .revisions
            .mint_revision(&GroupRevision { group: group.clone(), log_index, incarnation })
            .ok()
    }

    /// Waits until the reads that follow have the revision, if there is one.
    pub(in crate::service) async fn wait_for(&self, revision: Option<&str>) -> Result<(), Failure> {
        self.wait_in_groups(revision, |_| true).await
    }

    /// Does the same for reads that open no user's rows.
    pub(in crate::service) async fn wait_for_catalog(
        &self,
        revision: Option<&str>,
    ) -> Result<(), Failure> {
        self.wait_in_groups(revision, |group| group.pinned_to().is_none()).await
    }

    async fn wait_in_groups(
        &self,
        revision: Option<&str>,
        is_read: fn(&GroupId) -> bool,
    ) -> Result<(), Failure> {
        let Some(text) = revision
            .filter(|text| !text.is_empty() && !self.keys.cluster.first.revisions.is_foreign(text))
        else {
            return Ok(());
        };
        let shards = &self.shards;
        let groups = &self.shards.groups;
        let is_known =
            |group: &GroupId| groups.get(group).is_some() || shards.find(group).is_some();
        let revision = self.keys.cluster.try_each_key(TOKEN_GRACE_MS, |keys| {
            keys.revisions.verify(text, |group| is_known(group).then(|| self.incarnation()))
        })?;
        if !is_read(&revision.group) {
            return Ok(());
        }
        let timeout = Duration::from_millis(limits::REVISION_WAIT_MS_MAX);
        if let Some(shard) = shards.find(&revision.group) {
            shard.group.wait_applied(revision.log_index, timeout).await?;
        } else if let Some(group) = groups.get(&revision.group) {
            group.wait_applied(revision.log_index, timeout).await?;
        }
        Ok(())
    }
}
