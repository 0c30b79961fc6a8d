//! The replicas on this node. Those of users groups come and go.

use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_core::ids::GroupId;
use parking_lot::RwLock;

use super::RaftGroup;

/// The groups that this node is, or waits to become, a member of. Clones share them.
#[derive(Default, Clone)]
pub struct RaftGroups {
    by_id: Arc<RwLock<BTreeMap<GroupId, Arc<RaftGroup>>>>,
}

impl RaftGroups {
    /// Adds a group whose Raft has started.
    pub fn insert(&self, group: Arc<RaftGroup>) {
        self.by_id.write().insert(group.id().clone(), group);
    }

    /// Forgets a group that has left this node.
    pub fn remove(&self, id: &GroupId) {
        self.by_id.write().remove(id);
    }

    /// A group by its id.
    pub fn get(&self, id: &GroupId) -> Option<Arc<RaftGroup>> {
        self.by_id.read().get(id).cloned()
    }

    /// A group by its id, unless it is moving to or from this node.
    pub fn get_served(&self, id: &GroupId) -> Option<Arc<RaftGroup>> {
        self.get(id).filter(|group| group.is_served())
    }

    /// All groups of this moment, by id.
    pub fn iter(&self) -> impl Iterator<Item = Arc<RaftGroup>> + use<> {
        self.by_id.read().values().cloned().collect::<Vec<_>>().into_iter()
    }

    /// The same without the groups that are moving to or from this node.
    pub fn iter_served(&self) -> impl Iterator<Item = Arc<RaftGroup>> + use<> {
        let served = self.iter().filter(|it| it.id().pinned_to().is_none() || it.is_served());
        served.collect::<Vec<_>>().into_iter()
    }

    /// The users groups that this node serves, by number.
    pub fn users_groups(&self) -> impl Iterator<Item = Arc<RaftGroup>> + use<> {
        self.iter_served()
            .filter(|it| it.id().pinned_to().is_some())
            .collect::<Vec<_>>()
            .into_iter()
    }
}
