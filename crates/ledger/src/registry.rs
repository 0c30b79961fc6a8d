//! The registry of nodes and of the settings that all nodes of a domain share.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::{DomainId, NodeId, UnixMillis};
use bailiwick_core::placement::NodeLocation;
use bailiwick_proto::address::HostAddress;
use bailiwick_proto::store::{PutDomain, RegisterNode};

use crate::LedgerRefusal;
use crate::refusal::require;

/// The most users groups that one domain may have.
const USERS_GROUPS_MAX: u16 = 256;

/// A node of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeRecord {
    /// The node's name, domain and region.
    pub site: NodeLocation,
    /// The node's Raft id in every group. A wiped node gets a new one.
    pub raft_id: u64,
    /// The address that peers use.
    pub peer_address: HostAddress,
    /// The address that routers use.
    pub edge_address: HostAddress,
}

impl NodeRecord {
    /// Returns the record of a registration, or `None` if a field is not well-formed.
    pub fn from_proto(node: &RegisterNode) -> Option<Self> {
        Some(Self {
            site: NodeLocation {
                name: node.name.parse().ok()?,
                domain: node.domain.parse().ok()?,
                region: node.region.parse().ok()?,
            },
            raft_id: Some(node.raft_id).filter(|id| *id != 0)?,
            peer_address: node.peer_address.parse().ok()?,
            edge_address: node.edge_address.parse().ok()?,
        })
    }

    /// Returns whether an address is a host name. Logs take those from version 6 on.
    pub fn has_host_name(&self) -> bool {
        self.peer_address.as_ip().and(self.edge_address.as_ip()).is_none()
    }
}

/// The settings of a residency domain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DomainRecord {
    /// The number of users groups. Only a restore changes it.
    pub users_groups: u16,
    /// The public URL of the domain's routers, if it has any.
    pub edge_url: Option<String>,
    /// A value derived from the row key, which is fixed. Empty in records of release 0.1.
    pub row_key_check: Vec<u8>,
}

impl DomainRecord {
    /// Reads a domain's name and settings.
    ///
    /// # Errors
    /// [`LedgerRefusal::Invalid`] with the field at fault.
    pub fn from_proto(settings: &PutDomain) -> Result<(DomainId, Self), LedgerRefusal> {
        let domain = settings.domain.parse().map_err(|e| LedgerRefusal::invalid("domain", e))?;
        let users_groups = u16::try_from(settings.users_groups).unwrap_or_default();
        let message = format!("a domain has 1 to {USERS_GROUPS_MAX}");
        let is_in_range = (1..=USERS_GROUPS_MAX).contains(&users_groups);
        require(is_in_range, LedgerRefusal::invalid("users_groups", message))?;
        let edge_url = Some(settings.edge.clone()).filter(|edge| !edge.is_empty());
        Ok((domain, Self { users_groups, edge_url, row_key_check: settings.row_key_check.clone() }))
    }

    /// Checks that a node with the settings `new` looks for each user where the other nodes do.
    ///
    /// # Errors
    /// A refusal that names the setting that differs.
    pub fn check_successor(&self, new: &PutDomain) -> Result<(), LedgerRefusal> {
        let fixed = u32::from(self.users_groups);
        let found = new.users_groups;
        let is_shard_split = new.is_divided && found.is_multiple_of(fixed);
        require(fixed == found || is_shard_split, LedgerRefusal::OtherGroupCount { found, fixed })?;
        let message = "row.key is not the domain's: copy keys_dir from another node of the domain";
        let is_same_key = self.row_key_check.is_empty() || self.row_key_check == new.row_key_check;
        require(is_same_key, LedgerRefusal::Conflict(message.into()))
    }
}

/// A number of users groups that a domain had until a restore divided them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FormerGroups {
    /// The number.
    pub count: u16,
    /// The time at which the domain stated the next one.
    pub until: UnixMillis,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct NodeRegistry {
    pub(crate) nodes: BTreeMap<NodeId, NodeRecord>,
    pub(crate) domains: BTreeMap<DomainId, DomainRecord>,
    /// The oldest first.
    pub(crate) former_groups: BTreeMap<DomainId, Vec<FormerGroups>>,
    /// The ids that nodes had before they were wiped. A group may still count their votes.
    pub(crate) former_ids: BTreeMap<u64, NodeId>,
    /// The time at which a statement made each of these ids a former one.
    pub(crate) retired_at: BTreeMap<u64, UnixMillis>,
    /// The ids of removed nodes. Their data directories never return.
    removed_ids: BTreeSet<u64>,
}

impl NodeRegistry {
    pub(crate) fn find_holder(&self, raft_id: u64) -> Option<&NodeId> {
        let present = self.nodes.iter().find(|(_, node)| node.raft_id == raft_id);
        present.map(|(node, _)| node).or_else(|| self.former_ids.get(&raft_id))
    }

    pub(crate) fn check_node(
        &self,
        signer: &DomainId,
        node: &RegisterNode,
    ) -> Result<(), LedgerRefusal> {
        let malformed = || LedgerRefusal::invalid("node", "the record is not well-formed");
        let record = NodeRecord::from_proto(node).ok_or_else(malformed)?;
        require_own(signer, &record.site.domain, "the node")?;
        let message = "this node was removed: wipe its data directory, and invite it again";
        require(
            !self.removed_ids.contains(&node.raft_id),
            LedgerRefusal::Conflict(message.into()),
        )?;
        match self.find_holder(record.raft_id).filter(|holder| **holder != record.site.node_id()) {
            Some(holder) => Err(LedgerRefusal::Conflict(format!(
                "the Raft id is that of {holder}: start this node with an empty data directory"
            ))),
            None => Ok(()),
        }
    }

    pub(crate) fn put_node(&mut self, record: NodeRecord, at: UnixMillis) {
        let raft_id = record.raft_id;
        if let Some(before) = self.nodes.insert(record.site.node_id(), record) {
            self.former_ids.insert(before.raft_id, before.site.node_id());
            self.retired_at.insert(before.raft_id, at);
        }
        self.former_ids.remove(&raft_id);
    }

    pub(crate) fn remove_node(&mut self, node: &NodeId, at: UnixMillis) {
        self.retired_at.extend(self.nodes.get(node).map(|last| (last.raft_id, at)));
        self.former_ids.extend(self.nodes.remove(node).map(|last| (last.raft_id, node.clone())));
        let ids = self.former_ids.iter().filter(|(_, holder)| *holder == node);
        self.removed_ids.extend(ids.map(|(id, _)| *id));
    }

    pub(crate) fn check_settings(
        &self,
        signer: &DomainId,
        settings: &PutDomain,
    ) -> Result<(), LedgerRefusal> {
        let (domain, _) = DomainRecord::from_proto(settings)?;
        require_own(signer, &domain, "the record")?;
        self.domains.get(&domain).map_or(Ok(()), |stored| stored.check_successor(settings))
    }

    pub(crate) fn put_settings(&mut self, domain: DomainId, record: DomainRecord, at: UnixMillis) {
        let stored = self.domains.get(&domain).map(|stored| stored.users_groups);
        if let Some(count) = stored.filter(|count| *count != record.users_groups) {
            let former = FormerGroups { count, until: at };
            self.former_groups.entry(domain.clone()).or_default().push(former);
        }
        self.domains.insert(domain, record);
    }
}

pub(crate) fn require_own(
    signer: &DomainId,
    owner: &DomainId,
    what: &str,
) -> Result<(), LedgerRefusal> {
    let refusal = LedgerRefusal::ForeignProperty { what: what.to_owned(), owner: owner.clone() };
    require(signer == owner, refusal)
}
