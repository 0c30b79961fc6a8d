//! The groups of this node.

use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_core::ids::GroupId;

use super::RaftGroup;

/// The groups that this node is, or waits to become, a member of.
#[derive(Default, Clone)]
pub struct RaftGroups {
    by_id: BTreeMap<GroupId, Arc<RaftGroup>>,
}

impl RaftGroups {
    /// Collects the groups by their ids.
    #[must_use]
    pub fn new(groups: Vec<Arc<RaftGroup>>) -> Self {
        Self { by_id: groups.into_iter().map(|group| (group.id().clone(), group)).collect() }
    }

    /// A group by its id.
    #[must_use]
    pub fn get(&self, id: &GroupId) -> Option<&Arc<RaftGroup>> {
        self.by_id.get(id)
    }

    /// All groups, by id.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<RaftGroup>> {
        self.by_id.values()
    }

    /// The users groups, by number.
    pub fn users_groups(&self) -> impl Iterator<Item = &Arc<RaftGroup>> {
        self.iter().filter(|group| group.id().pinned_to().is_some())
    }
}
