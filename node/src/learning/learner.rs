//! The node's federated-learning service: its parts, and its answers to peers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::clock::Clock;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, NodeId};
use bailiwick_core::pinned::LocalDomain;
use bailiwick_net::{Mesh, VerifiedPeer, rpc};
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_cluster::policy::PolicyResolver;
use bailiwick_node_cluster::replication::RaftGroups;
use bailiwick_node_ranking::catalog::ItemCatalog;
use bailiwick_node_ranking::models::ModelStore;
use bailiwick_node_users::PlayWeighting;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{LearnKey, LearnKeyRequest, Serving, ServingRequest};
use bailiwick_proto::store::LearningRun;
use bailiwick_proto::store::circle_command::Action;
use bailiwick_raft::store::blocking::BlockingExecutor;
use parking_lot::Mutex;
use ring::rand::{SecureRandom as _, SystemRandom};

use super::checkpoint::CheckpointStore;
use super::circles::terms_from_proto;
use super::{LearningSettings, SharingState, UpdateCounter};
use crate::blob_transfer::BlobTransfer;
use crate::domain_order::DomainOrder;
use crate::shards::UserShards;

/// Version of the messages between nodes.
pub(crate) const FORMAT: u32 = 1;
/// Version of the messages of a session. Version 4 counts the users of each item first.
pub(crate) const SESSION_FORMAT: u32 = 4;
/// Time limit for a call to a peer, and for a read barrier of a group.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// A status asks all nodes at once which model they serve.
const SERVING_TIMEOUT: Duration = Duration::from_millis(800);
/// Maximum number of sessions that a node takes part in at one time.
const SESSIONS_MAX: usize = 4;

/// The id of a session. A run gets a new one for each session.
pub(crate) type SessionId = [u8; 16];

type KeysBySession = BTreeMap<SessionId, BTreeMap<DomainId, Vec<u8>>>;

/// Public keys that a node made for the participants of its sessions.
#[derive(Default)]
pub struct KeyOffers(Mutex<KeysBySession>);

/// The node's federated-learning service.
pub struct FederatedLearning {
    /// The node, as its certificate names it.
    pub node: NodeId,
    /// Domain of the node.
    pub local_domain: LocalDomain,
    /// Proposes the commands about runs and models.
    pub order: Arc<DomainOrder>,
    /// Connections to peers.
    pub mesh: Arc<Mesh>,
    /// State of the control group: runs, models, nodes and domains.
    pub control: Arc<ControlState>,
    /// Raft groups that run on this node.
    pub groups: RaftGroups,
    /// The users of this domain.
    pub shards: Arc<UserShards>,
    /// Resolves the policy for a user.
    pub policy: Arc<PolicyResolver>,
    /// The item catalog.
    pub catalog: Arc<ItemCatalog>,
    /// Transfers files between nodes.
    pub blob_transfer: Arc<BlobTransfer>,
    /// The models on this node's disk.
    pub models: ModelStore,
    /// The checkpoints on this node's disk.
    pub checkpoints: CheckpointStore,
    /// The way in which the lists' popularity counts plays.
    pub play_weighting: PlayWeighting,
    pub clock: Clock,
    /// Runs work that blocks or computes for long.
    pub offload: BlockingExecutor,
    /// Public keys of this node's sessions.
    pub key_offers: KeyOffers,
    /// Counts the noisy updates that this node gave.
    pub update_counter: Arc<UpdateCounter>,
    /// True while an operator waits for new lists.
    pub are_lists_wanted: std::sync::atomic::AtomicBool,
    /// The releases that go to other domains, and those that have come from them.
    pub sharing: SharingState,
    /// The node's settings.
    pub settings: LearningSettings,
}

pub(crate) fn draw_random_id() -> Result<[u8; 16], Failure> {
    let mut id = [0; 16];
    SystemRandom::new()
        .fill(&mut id)
        .map(|()| id)
        .map_err(|_| Failure::broken("no random id could be drawn"))
}

/// Withdraws the keys of a session when it is dropped.
pub(crate) struct KeyOfferGuard {
    learning: Arc<FederatedLearning>,
    session: SessionId,
}

impl Drop for KeyOfferGuard {
    fn drop(&mut self) {
        self.learning.key_offers.0.lock().remove(&self.session);
    }
}

impl FederatedLearning {
    /// The domain of this node.
    pub fn domain(&self) -> &DomainId {
        self.local_domain.domain()
    }

    /// Offers keys to the participants of a session until the guard is dropped. Each participant can fetch only its
    /// own.
    pub(crate) fn offer_keys(
        self: &Arc<Self>,
        session: SessionId,
        public: BTreeMap<DomainId, Vec<u8>>,
    ) -> Result<KeyOfferGuard, Failure> {
        let mut offered = self.key_offers.0.lock();
        if offered.len() >= SESSIONS_MAX || offered.contains_key(&session) {
            return Err(Failure::new(ErrorKind::Overloaded, "too many sessions of learning"));
        }
        offered.insert(session, public);
        Ok(KeyOfferGuard { learning: Arc::clone(self), session })
    }

    /// Returns this domain's run, if the peer coordinates it and the law allows it.
    pub(crate) async fn require_coordinator(
        &self,
        from: &VerifiedPeer,
        run: &[u8],
    ) -> Result<LearningRun, Failure> {
        self.order.confirm_view(CALL_TIMEOUT).await?;
        let is_coordinator = |current: &LearningRun| {
            current.run == run
                && current.coordinator == from.node_id().to_string()
                && terms_from_proto(current.terms.as_ref()).circle.contains(from.domain())
        };
        let refusal =
            || Failure::new(ErrorKind::Refused, "the sender does not coordinate a run under way");
        let current = self
            .circle_view()
            .latest_run(self.domain())
            .cloned()
            .filter(is_coordinator)
            .ok_or_else(refusal)?;
        self.check_run(&current).map(|()| current)
    }

    /// Changes this domain's run or models, on the node's own account.
    ///
    /// # Errors
    /// [`Failure`] if the group refuses the change, or can't be reached.
    pub async fn propose_action(&self, action: Action) -> Result<(), Failure> {
        self.order.commit_action(action, "the learning of a node").await
    }

    /// Runs work that blocks on the disk, or takes locks that requests need.
    pub(crate) async fn run_blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let learning = Arc::clone(self);
        self.offload.call(move || work(&learning)).await.map_err(Failure::broken)?
    }

    /// Runs a long computation that takes no such lock. It gives way to requests.
    pub(crate) async fn run_in_background<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        self.offload.call_in_background(work).await.map_err(Failure::broken)?
    }

    /// Does the same from within [`Self::run_blocking`].
    pub(crate) fn block_on_background<T: Send>(
        &self,
        work: impl FnOnce() -> T + Send,
    ) -> Result<T, Failure> {
        self.offload.block_on_background(work).map_err(Failure::broken)
    }

    pub(crate) fn control_group(
        &self,
    ) -> Result<Arc<bailiwick_node_cluster::replication::RaftGroup>, Failure> {
        let group = self.groups.get(&bailiwick_core::ids::GroupId::Control);
        group.ok_or_else(|| Failure::new(ErrorKind::Broken, "no control group runs here"))
    }

    /// Returns the key made for the caller's domain, as its certificate names it. No caller gets another key.
    pub(crate) fn answer_key_request(
        &self,
        from: &VerifiedPeer,
        request: LearnKeyRequest,
    ) -> Result<LearnKey, Failure> {
        let offered = self.key_offers.0.lock();
        let session: Option<SessionId> = request.session.try_into().ok();
        let keys = session.and_then(|session| offered.get(&session));
        let public = keys.and_then(|keys| keys.get(from.domain())).cloned();
        let public = public.ok_or_else(|| {
            Failure::new(ErrorKind::NotFound, "no key was made for this domain in that session")
        })?;
        Ok(LearnKey { public })
    }

    /// Fetches the key that a participant made for this domain, directly from that participant. So the coordinator
    /// can't replace it.
    pub(crate) async fn fetch_public_key(
        &self,
        session: SessionId,
        domain: &DomainId,
        node: &NodeId,
    ) -> Result<Vec<u8>, Failure> {
        if node.domain != *domain {
            let message = format!("{node} does not stand in {domain}");
            return Err(Failure::new(ErrorKind::Refused, message));
        }
        let request = LearnKeyRequest { format: FORMAT, session: session.to_vec() };
        Ok(self.mesh.call::<rpc::LearningKey>(node, &request, CALL_TIMEOUT).await?.public)
    }

    pub(crate) fn report_serving(&self, caller: &DomainId) -> Serving {
        let sha256 = self.models.served_hash();
        let lists = self.lists_stamp().unwrap_or_default();
        Serving {
            sha256: sha256.unwrap_or_default(),
            received: self.report_received(&lists, caller),
            lists_run: Some(lists.run),
            lists_ms: lists.built_ms,
        }
    }

    /// The model and the lists that a node serves. `None` if it does not answer.
    pub async fn fetch_serving(&self, node: &NodeId) -> Option<Serving> {
        if *node == self.node {
            return Some(self.report_serving(self.domain()));
        }
        let request = ServingRequest { format: FORMAT };
        self.mesh.call_promptly::<rpc::ServedModel>(node, &request, SERVING_TIMEOUT).await.ok()
    }
}
