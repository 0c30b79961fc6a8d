//! A node's first statements: its domain's key and settings, the node itself, its packs, and the first policy keys.
//!
//! While some node runs release 0.1, the log takes no statements. The node then registers unsigned, and makes its
//! statements after the last upgrade.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bailiwick_core::ids::DomainId;
use bailiwick_core::policy::PackFile;
use bailiwick_ledger::{DomainRecord, LedgerRefusal, NodeRecord, OWNERS_FILE, OwnersFile};
use bailiwick_net::{ProcessIdentity, TrustBundle};
use bailiwick_node_cluster::replication::RaftGroup;
use bailiwick_node_users::crypto::DomainSecret;
use bailiwick_node_users::read::{UserReadError, read_lineage};
use bailiwick_proto::failure::{CodedFailure, Failure, FailureCode};
use bailiwick_proto::store::control_command::Change;
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::store::{
    FirstStaff, LineageRecord, PutDomain, PutPack, RegisterNode, SetClusterVersion,
};
use bailiwick_raft::types::LogVersion;
use sha2::{Digest as _, Sha256};
use tokio::time::{Instant, sleep, timeout};

use super::pack_files::read_pack_files;
use super::{AdvertisedAddresses, NodeComponents, NodeCore, StartError};
use crate::config::NodeConfig;
use crate::service::ClusterService;

/// The version that a new cluster notes beside its id. No release reads it.
const CLUSTER_VERSION: u32 = 1;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The pause after both forms of a registration were refused.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// A member that can't catch up in this time may have been replaced, so it registers again.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
const SHARD_SPLIT_WAIT_MAX: Duration = Duration::from_secs(20);

/// The statements that a node makes from its files.
pub(super) struct NodeRegistration {
    settings: PutDomain,
    first_staff: Option<FirstStaff>,
    policies_dir: Option<PathBuf>,
    other_domains: BTreeSet<DomainId>,
}

fn read_owners(path: &Path) -> Result<OwnersFile, StartError> {
    let parsed = match std::fs::read_to_string(path) {
        Ok(text) => OwnersFile::parse(&text).map_err(|why| why.to_string()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(OwnersFile::default()),
        Err(error) => Err(error.to_string()),
    };
    parsed.map_err(|problem| StartError::Owners { path: path.to_owned(), problem })
}

impl NodeRegistration {
    pub(super) fn prepare(
        config: &NodeConfig,
        identity: &ProcessIdentity,
        bundle: &TrustBundle,
        secret: &DomainSecret,
    ) -> Result<Self, StartError> {
        let owners = read_owners(&config.trust_dir.join(OWNERS_FILE))?;
        let check = Sha256::new_with_prefix("row key check")
            .chain_update(secret.revision_key().expose_secret());
        Ok(Self {
            settings: PutDomain {
                domain: identity.domain.to_string(),
                users_groups: config.users_groups.into(),
                edge: config.edge_url.clone().unwrap_or_default(),
                row_key_check: check.finalize().to_vec(),
                is_divided: false,
            },
            first_staff: owners.domains.get(&identity.domain).map(|own| own.to_statement()),
            policies_dir: config.policies_dir.clone(),
            other_domains: bundle
                .domains
                .keys()
                .filter(|d| **d != identity.domain)
                .cloned()
                .collect(),
        })
    }

    /// Makes the statements. A node that would look for users in other places than its peers do ends.
    pub(super) fn run(
        mut self,
        core: &NodeCore,
        addresses: &AdvertisedAddresses,
    ) -> impl Future<Output = ()> + use<> {
        let parts = Arc::clone(&core.components);
        let identity = &core.components.context.identity;
        // No replica counts as served this early.
        let mut replicas = parts.groups.iter().filter(|group| group.id().pinned_to().is_some());
        self.settings.is_divided = replicas.any(|it| matches!(find_lineage(&it), Ok(Some(_))));
        let node = RegisterNode {
            name: identity.name.to_string(),
            domain: identity.domain.to_string(),
            region: identity.region.to_string(),
            raft_id: *parts.control_client.group.raft().node_id(),
            peer_address: addresses.peers.to_string(),
            edge_address: addresses.edge.to_string(),
        };
        let cluster = Arc::clone(&core.services.cluster);
        let tasks = core.tasks.clone();
        let registrar = NodeRegistrar { plan: self, node, parts, cluster };
        async move {
            if let Err(failure) = registrar.register().await {
                tasks.report_fatal_error("register", failure.message);
            }
        }
    }
}

struct NodeRegistrar {
    plan: NodeRegistration,
    node: RegisterNode,
    parts: Arc<NodeComponents>,
    cluster: Arc<ClusterService>,
}

impl NodeRegistrar {
    async fn register(&self) -> Result<(), Failure> {
        // The node stays up, since it may still have votes to hand over.
        if self.parts.context.policy.is_closed(self.parts.context.domain()) {
            return Ok(());
        }
        let client = &self.parts.control_client;
        self.compare_settings()?;
        let has_state = client.group.reader().applied_state().last_applied.is_some();
        let is_current = has_state && timeout(CATCH_UP_TIMEOUT, self.catch_up()).await.is_ok();
        while let Err(failure) = self.join_ledger().await {
            if self.commit(Change::RegisterNode(self.node.clone())).await.is_ok() {
                self.serve_unsigned().await?;
            } else {
                tracing::warn!(%failure, "the control group does not let this node in");
                sleep(RETRY_INTERVAL).await;
            }
        }
        if !(is_current && self.compare_settings()?) {
            self.state_settings(has_state).await?;
        }
        let registered =
            self.parts.control.view().nodes.get(&self.parts.context.identity.node_id()).cloned();
        if !is_current || registered != NodeRecord::from_proto(&self.node) {
            self.state(Content::Node(self.node.clone())).await?;
        }
        self.catch_up().await;
        self.compare_settings()?;
        self.name_cluster().await;
        self.state_packs().await;
        self.state_first_keys().await;
        self.cluster.has_stated_packs.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// An empty node may have started beside the restored one that is about to state another number of groups.
    async fn state_settings(&self, has_state: bool) -> Result<(), Failure> {
        let began = Instant::now();
        while let Err(failure) = self.state(Content::Settings(self.plan.settings.clone())).await {
            let may_wait = !has_state && failure.code == FailureCode::OtherGroupCount;
            if !may_wait || began.elapsed() > SHARD_SPLIT_WAIT_MAX {
                return Err(failure.into());
            }
            tracing::warn!(%failure, "the node ends, unless a restore divides the groups now");
            sleep(RETRY_INTERVAL).await;
        }
        Ok(())
    }

    async fn join_ledger(&self) -> Result<(), CodedFailure> {
        if self.parts.control.view().ledger.domain_key(self.parts.context.domain()).is_some() {
            return Ok(());
        }
        self.state(self.parts.control_client.signer.joining_content()).await.map(drop)
    }

    /// Does what release 0.1 does, and returns once the log takes statements.
    async fn serve_unsigned(&self) -> Result<(), Failure> {
        let settings = self.commit(Change::PutDomain(self.plan.settings.clone())).await;
        self.catch_up().await;
        self.compare_settings()?;
        self.name_cluster().await;
        let group = &self.parts.control_client.group;
        let is_unsigned = || group.reader().log_version() < LogVersion::LEDGER;
        for file in self.read_packs().iter().filter(|file| file.schema() == 1) {
            let is_known = self
                .parts
                .control
                .view()
                .packs
                .find_pack(file.pack(), Some(file.version()))
                .is_some();
            if !is_known
                && is_unsigned()
                && let Err(CodedFailure { failure, .. }) =
                    self.commit(Change::PutPack(PutPack { source: file.text().into() })).await
            {
                warn_of_pack(file, &failure);
            }
        }
        self.cluster.has_stated_packs.store(settings.is_ok(), Ordering::Relaxed);
        let _ = group.reader().watch_applied_index().wait_for(|_| !is_unsigned()).await;
        Ok(())
    }

    /// Returns whether the cluster has this node's settings for its domain. Fails if it has contrary ones.
    fn compare_settings(&self) -> Result<bool, LedgerRefusal> {
        let (domain, own) = DomainRecord::from_proto(&self.plan.settings)?;
        let view = self.parts.control.view();
        let is_undivided = |it: Arc<RaftGroup>| {
            it.reader().applied_state().last_applied.is_some()
                && matches!(find_lineage(&it), Ok(None))
        };
        if !view.ledger.list_former_groups(&domain).is_empty()
            && self.parts.groups.users_groups().any(is_undivided)
        {
            return Err(LedgerRefusal::Conflict(
                "this node's users are from before `restore --groups`: wipe its data directory, or restore it with --groups".into(),
            ));
        }
        let Some(stored) = view.domains.get(&domain) else { return Ok(false) };
        stored.check_successor(&self.plan.settings).map(|()| *stored == own)
    }

    async fn catch_up(&self) {
        while self.parts.control_client.group.read_barrier(RETRY_INTERVAL).await.is_err() {
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn name_cluster(&self) {
        let mut drawn = [0; 8];
        let cluster_id = self
            .parts
            .context
            .entropy
            .fill(&mut drawn)
            .map_or(1, |()| u64::from_be_bytes(drawn).max(1));
        let version = SetClusterVersion { version: CLUSTER_VERSION, cluster_id };
        if self.parts.control.view().cluster_id == 0
            && let Err(failure) = self.commit(Change::SetClusterVersion(version)).await
        {
            tracing::warn!(%failure, "the cluster got no id");
        }
    }

    fn read_packs(&self) -> Vec<PackFile> {
        let read = |dir| read_pack_files(dir, &self.plan.other_domains);
        self.plan.policies_dir.as_deref().map(read).unwrap_or_default()
    }

    /// States the packs of `policies_dir`. One may fit only after another, so refused ones get further tries.
    async fn state_packs(&self) {
        let mut files = self.read_packs();
        loop {
            let tried = files.len();
            let mut refused = Vec::new();
            for file in files {
                let stated = self
                    .state_if_new(Content::PackFile(PutPack { source: file.text().into() }))
                    .await;
                refused.extend(stated.err().map(|failure| (file, failure)));
            }
            if refused.len() == tried {
                for (file, failure) in &refused {
                    warn_of_pack(file, failure);
                }
                return;
            }
            files = refused.into_iter().map(|(file, _)| file).collect();
        }
    }

    /// States the first policy keys. Files no longer count after them, so a node without files leaves this to others.
    async fn state_first_keys(&self) {
        let ledger = Arc::clone(&self.parts.control.view().ledger);
        let domain = self.parts.context.domain();
        if ledger.has_staff(domain) {
            return;
        }
        let Some(first) = self.plan.first_staff.clone() else {
            return;
        };
        if self.plan.policies_dir.is_none() {
            return tracing::warn!("the keys of {OWNERS_FILE} wait for `bailiwick cluster trust`");
        }
        let without_claims = FirstStaff { places: Vec::new(), hosts: Vec::new(), ..first.clone() };
        let fallback = (!first.keys.is_empty()).then_some(without_claims);
        for first in std::iter::once(first).chain(fallback) {
            match self.state_if_new(Content::FirstStaff(first)).await {
                Ok(()) => return,
                Err(failure) => {
                    tracing::error!(%failure, "the jurisdictions of {OWNERS_FILE} are not claimed")
                }
            }
        }
    }

    /// Makes a statement, unless this node's own ledger has or refuses it.
    async fn state_if_new(&self, content: Content) -> Result<(), Failure> {
        let client = &self.parts.control_client;
        let statement = client.sign_statement(content, (self.parts.context.clock)());
        match self.parts.control.view().ledger.judge(&statement) {
            Err(LedgerRefusal::AlreadyStated) => return Ok(()),
            judged => judged?,
        };
        let index = self.commit(Change::Statement(statement)).await?;
        let _ =
            client.group.reader().watch_applied_index().wait_for(|applied| *applied >= index).await;
        Ok(())
    }

    /// A node that is behind does not know which of its keys the ledger names. It tries the newest first.
    async fn state(&self, content: Content) -> Result<u64, CodedFailure> {
        let signer = &self.parts.control_client.signer;
        loop {
            for key in signer.list_keys().iter().rev() {
                let now = (self.parts.context.clock)();
                let statement = signer.sign_with_key(key.number(), content.clone(), now);
                match self.commit(Change::Statement(statement)).await {
                    Err(failure) if failure.code == FailureCode::OtherKey => {}
                    done => return done,
                }
            }
            tracing::warn!(
                "this node lacks its domain's receipt key: copy keys_dir from another node"
            );
            sleep(CATCH_UP_TIMEOUT).await;
        }
    }

    async fn commit(&self, change: Change) -> Result<u64, CodedFailure> {
        self.parts.control_client.commit_with_retries(change).await
    }
}

fn find_lineage(group: &RaftGroup) -> Result<Option<LineageRecord>, UserReadError> {
    read_lineage(&group.reader().clone().into())
}

fn warn_of_pack(file: &PackFile, failure: &Failure) {
    tracing::warn!(pack = %file.pack(), version = file.version(), %failure, "a file of policies_dir is not used");
}
