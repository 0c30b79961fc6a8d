//! The cluster's state as a node knows it. It is derived from the control group's rows.

use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_core::ids::{DomainId, GroupId, NodeId};
use bailiwick_core::placement::NodeLocation;
use bailiwick_core::policy::PackSet;
use bailiwick_ledger::{DomainRecord, Ledger, NodeRecord};
use bailiwick_proto::edge::Issuer;
use bailiwick_proto::store::control_record::Row;
use bailiwick_proto::store::{ControlRecord, DomainLearning, DomainStatement};
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::machine::StateReader;
use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use prost::Message as _;

use super::key::ControlKey;
use super::learning::adopt_shared_row;
use super::verdicts::VerdictCache;

/// The number of rows read at a time.
const RECORDS_PER_PAGE: usize = 500;

/// The cluster's state at one moment.
#[derive(Debug, Clone)]
pub struct ControlView {
    /// The packs in force.
    pub packs: Arc<PackSet>,
    /// The verdicts of these packs.
    pub verdicts: Arc<VerdictCache>,
    /// The signed statements: those of `shared_ledger`, then the waiting ones. Packs, nodes and domains follow from them.
    pub ledger: Arc<Ledger>,
    /// The statements that `control` has ordered.
    pub shared_ledger: Arc<Ledger>,
    /// The statements that each domain has ordered, and `control` has not. Those of this node's domain come first, so
    /// that no other domain can push them aside.
    pub waiting: Vec<(DomainId, Vec<DomainStatement>)>,
    /// The run and the models that this node's domain had when it was last alone.
    pub home_learning: Option<Arc<DomainLearning>>,
    /// Nodes by domain and name.
    pub nodes: BTreeMap<NodeId, NodeRecord>,
    /// Domains by name.
    pub domains: BTreeMap<DomainId, DomainRecord>,
    /// The version of the encodings that every node may use.
    pub cluster_version: u32,
    /// The random id of the cluster's life, which all groups share.
    pub cluster_id: u64,
    /// The runs and models of the domains that have their own. [`ControlView::learning_of`] reads them.
    pub domain_learning: BTreeMap<String, Arc<DomainLearning>>,
    /// The run and the models from before learning circles.
    pub shared_learning: Arc<DomainLearning>,
    /// The log index of the last change.
    pub applied_index: u64,
}

impl Default for ControlView {
    fn default() -> Self {
        Self {
            packs: Arc::new(PackSet::empty()),
            verdicts: Arc::default(),
            ledger: Arc::default(),
            shared_ledger: Arc::default(),
            waiting: Vec::new(),
            home_learning: None,
            nodes: BTreeMap::new(),
            domains: BTreeMap::new(),
            cluster_version: 0,
            cluster_id: 0,
            domain_learning: BTreeMap::new(),
            shared_learning: Arc::default(),
            applied_index: 0,
        }
    }
}

impl ControlView {
    /// Returns the name, domain and region of every node.
    pub fn sites(&self) -> Vec<NodeLocation> {
        self.nodes.values().map(|node| node.site.clone()).collect()
    }

    /// Returns whether a node is drained or removed. It then should neither lead nor vote.
    pub fn should_rest(&self, node: &NodeId) -> bool {
        self.ledger.is_draining(node)
            || !self.nodes.contains_key(node) && self.ledger.retired_ids(node).next().is_some()
    }

    /// Returns the node that has a domain's newest issuing key.
    pub fn issuer_of(&self, domain: &DomainId) -> Option<Issuer> {
        let newest = self.ledger.issuers_of(domain).last()?;
        let node =
            self.nodes.get(&NodeId { name: newest.name.parse().ok()?, domain: domain.clone() })?;
        Some(Issuer { address: node.edge_address.to_string(), key: newest.key.clone() })
    }

    /// Returns a domain's latest run, its models, and the privacy budget spent on its people.
    pub fn learning_of(&self, domain: &DomainId) -> &DomainLearning {
        let own = self.waiting_learning().filter(|own| own.domain == domain.as_str());
        own.unwrap_or_else(|| {
            self.domain_learning.get(domain.as_str()).unwrap_or(&self.shared_learning)
        })
    }

    /// Returns the statements that a domain has ordered, and `control` has not.
    pub fn waiting_of(&self, domain: &DomainId) -> &[DomainStatement] {
        self.waiting
            .iter()
            .find(|(known, _)| known == domain)
            .map_or(&[], |(_, statements)| statements)
    }

    /// Returns whether the ledger has taken all of them.
    pub fn heeds_waiting(&self, domain: &DomainId) -> bool {
        self.waiting_of(domain).iter().all(|it| self.ledger.find_position(&it.signature).is_some())
    }

    /// Returns the learning of this node's domain, if `control` has an older one.
    pub fn waiting_learning(&self) -> Option<&DomainLearning> {
        let shared = |own: &DomainLearning| {
            self.domain_learning.get(&own.domain).map_or(0, |it| it.home_revision)
        };
        self.home_learning.as_deref().filter(|own| own.home_revision > shared(own))
    }

    /// Returns a number that changes with the view.
    pub fn version(&self) -> u64 {
        self.applied_index ^ self.ledger.fingerprint() ^ self.shared_ledger.fingerprint()
    }

    /// Returns the users groups of a domain.
    pub fn users_groups(&self, domain: &DomainId) -> impl Iterator<Item = GroupId> + use<> {
        let count = self.domains.get(domain).map_or(0, |d| d.users_groups);
        let domain = domain.clone();
        (0..count).map(move |number| GroupId::Users { domain: domain.clone(), number })
    }
}

/// The current view of the cluster, which is replaced as a whole.
#[derive(Default)]
pub struct ControlState {
    view: RwLock<Arc<ControlView>>,
    /// Held while the next view is made, so that readers need not wait.
    change_turn: Mutex<()>,
    /// The node of a tried restore. The view hides all others, so that it never calls the real cluster.
    only_node: Option<NodeId>,
}

impl ControlState {
    /// Creates an empty state. With `only_node`, its views know no other node.
    pub fn new(only_node: Option<NodeId>) -> Self {
        Self { only_node, ..Self::default() }
    }

    /// Returns the current view.
    pub fn view(&self) -> Arc<ControlView> {
        self.view.read().clone()
    }

    fn change_view(&self, change: impl FnOnce(&mut ControlView)) {
        let _turn = self.change_turn.lock();
        let mut next = ControlView::clone(&self.view());
        change(&mut next);
        if let Some(only_node) = &self.only_node {
            next.nodes.retain(|node, _| node == only_node);
        }
        *self.view.write() = Arc::new(next);
    }

    /// Replaces the statements of a domain that wait for `control`. Returns whether the ledger takes them all.
    pub fn adopt_waiting(
        &self,
        domain: &DomainId,
        is_own: bool,
        statements: &[DomainStatement],
    ) -> bool {
        if self.view().waiting_of(domain) != statements {
            self.change_view(|next| {
                next.waiting.retain(|(known, _)| known != domain);
                next.waiting.insert(
                    if is_own { 0 } else { next.waiting.len() },
                    (domain.clone(), statements.to_vec()),
                );
                next.adopt_ledger(Arc::clone(&next.shared_ledger));
            });
        }
        self.view().heeds_waiting(domain)
    }

    /// Takes the runs and models that this domain has ordered while it was alone.
    pub fn adopt_home_learning(&self, learning: Option<DomainLearning>) {
        if self.view().home_learning.as_deref() != learning.as_ref() {
            self.change_view(|next| next.home_learning = learning.map(Arc::new));
        }
    }

    /// Reads the view again from the group's rows, and returns its ledger. After an error, the view is as before.
    pub(super) fn reload(
        &self,
        reader: &StateReader,
        applied: u64,
    ) -> Result<Arc<Ledger>, StoreError> {
        let mut fresh = ControlView { applied_index: applied, ..ControlView::default() };
        let mut ledger = Ledger::default();
        let mut after = None::<Bytes>;
        loop {
            let page = reader.scan_prefix(&[], after.as_deref(), RECORDS_PER_PAGE)?;
            let Some(last) = page.last() else { break };
            after = Some(last.key.clone());
            // The keys of unsigned rows sort before those of entries.
            for row in &page {
                match decode_row(&row.key, &row.value) {
                    Some(Row::Entry(entry)) => ledger
                        .record(entry)
                        .map_err(|why| StoreError::Halted { why: why.to_string() })?,
                    Some(other) => {
                        ledger.record_unsigned(&row.key, &other);
                        fresh.apply_record(other);
                    }
                    None => {}
                }
            }
        }
        let ledger = Arc::new(ledger);
        self.change_view(|next| {
            let waiting = std::mem::take(&mut next.waiting);
            let home_learning = next.home_learning.take();
            *next = ControlView { waiting, home_learning, ..fresh };
            next.adopt_ledger(Arc::clone(&ledger));
        });
        Ok(ledger)
    }

    pub(super) fn apply_changes(
        &self,
        changed: &[(Bytes, Option<Bytes>)],
        ledger: &Arc<Ledger>,
        applied: u64,
    ) {
        self.change_view(|next| {
            next.applied_index = applied;
            // Rows of the control group are never deleted, only replaced.
            let rows = changed.iter().filter_map(|(key, value)| decode_row(key, value.as_ref()?));
            for row in rows {
                next.apply_record(row);
            }
            if !Arc::ptr_eq(&next.shared_ledger, ledger) {
                next.adopt_ledger(Arc::clone(ledger));
            }
        });
    }
}

/// Decodes a row. The keys of proofs are bare bytes, and no row in this sense.
pub(super) fn decode_row(key: &[u8], value: &[u8]) -> Option<Row> {
    match ControlKey::from_bytes(key) {
        Some(ControlKey::DomainKey(_)) => None,
        _ => ControlRecord::decode(value).ok()?.row,
    }
}

impl ControlView {
    fn apply_record(&mut self, row: Row) {
        match row {
            Row::ClusterVersion(version) => {
                self.cluster_version = version.version;
                self.cluster_id = version.cluster_id;
            }
            Row::Learning(_) | Row::Models(_) | Row::Privacy(_) => {
                adopt_shared_row(Arc::make_mut(&mut self.shared_learning), row)
            }
            Row::DomainLearning(row) => {
                self.domain_learning.insert(row.domain.clone(), Arc::new(row));
            }
            Row::Pack(_) | Row::Node(_) | Row::Domain(_) | Row::Entry(_) => {}
        }
    }

    fn adopt_ledger(&mut self, shared: Arc<Ledger>) {
        let mut ledger = Arc::clone(&shared);
        for (_, statements) in &mut self.waiting {
            statements.retain(|it| shared.find_position(&it.signature).is_none());
            for statement in statements {
                if let Ok(entry) = ledger.judge(statement) {
                    // This release has just judged the entry, so it can read it.
                    let _ = Arc::make_mut(&mut ledger).record(entry);
                }
            }
        }
        self.packs = Arc::new(ledger.law_in_force());
        self.verdicts = Arc::default();
        self.nodes = ledger.nodes().clone();
        self.domains = ledger.domains().clone();
        self.ledger = ledger;
        self.shared_ledger = shared;
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_core::ids::GroupId;
    use bailiwick_testkit::replica::BareReplica;

    use super::*;

    /// A node without some of the packs would decide by the others.
    #[test]
    fn a_view_stays_whole_when_its_rows_can_t_be_read() {
        let state = ControlState::default();
        let before = state.view();
        let reader = BareReplica::new(&GroupId::Control).into_broken_reader();
        assert!(state.reload(&reader, 2).is_err());
        assert!(Arc::ptr_eq(&state.view(), &before));
    }
}
