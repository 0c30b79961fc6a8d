//! The parts of a node, put together from its groups, keys and folders.

use std::sync::Arc;

use bailiwick_auth::TokenVerifier;
use bailiwick_core::ids::GroupId;
use bailiwick_core::pinned::LocalDomain;
use bailiwick_node_cluster::policy::{LawLeases, PolicyResolver};
use bailiwick_node_cluster::replication::{
    ClockMonitor, ControlClient, HolderPlanner, PeerStatuses, RaftGroup, RaftGroups,
};
use bailiwick_node_ranking::models::ModelStore;
use bailiwick_node_ranking::recommend::PopularityCache;
use bailiwick_node_users::crypto::DomainSecret;
use bailiwick_node_users::decision_log::DecisionLog;
use bailiwick_node_users::decision_log::folder::DECISIONS_DIR;
use bailiwick_node_users::event_buffer::{BufferBounds, EventBuffer};
use bailiwick_node_users::{CommandBuilder, ItemPopularity, RecordCipher};
use bailiwick_raft::store::blocking::BlockingExecutor;

use super::NodeServices;
use super::error::StartError;
use super::groups::{DerivedViews, RunningGroups, StartContext};
use crate::backup::{BackupStore, BackupWriter};
use crate::blob_transfer::BlobTransfer;
use crate::components::NodeComponents;
use crate::config::NodeConfig;
use crate::domain_order::DomainOrder;
use crate::environment::{Environment, ReportRenderer};
use crate::index_sync::{GenerationCounters, IndexSync};
use crate::learning::checkpoint::CheckpointStore;
use crate::learning::{FederatedLearning, KeyOffers};
use crate::operations::OperatorService;
use crate::service::{
    AuditService, CatalogService, ClusterService, DecisionFinder, ErasureService, EventService,
    ImportService, LawRollout, LawService, RecommendService, RemoteDomainClient, RevisionTracker,
    ScanQueue, ServiceContext, TimeLimits, TrainingService, UserAccess, UserService,
};
use crate::shards::{CONCURRENT_BATCHES_MAX, CommandQueue, HolderClient, ShardParts, UserShards};
use crate::upkeep::Upkeep;

impl NodeComponents {
    /// Builds the services over these parts.
    pub(super) fn build_services(
        self: &Arc<Self>,
        config: &NodeConfig,
        running: &RunningGroups,
        backup: Option<BackupStore>,
        render_report: ReportRenderer,
    ) -> NodeServices {
        let offload = running.offload;
        let items = Arc::new(CatalogService {
            context: Arc::clone(&self.context),
            revisions: Arc::clone(&self.revisions),
            catalog: Arc::clone(&self.catalog),
            group: self.groups.get(&GroupId::Catalog(0)),
            signer: Arc::clone(&self.control_client.signer),
        });
        let events = Arc::new(EventService {
            context: Arc::clone(&self.context),
            users: Arc::clone(&self.users),
            revisions: Arc::clone(&self.revisions),
            buffer: Arc::clone(&self.event_buffer),
            unsent_counts: Default::default(),
            traffic_allocation: Default::default(),
            offload,
            clock_monitor: self.new_clock_monitor(),
            catalog: Arc::clone(&self.catalog),
            catalog_service: Arc::clone(&items),
        });
        let erasures = Arc::new(self.build_erasure_service(&events));
        let upkeep = Arc::new(self.build_upkeep(&erasures, running, backup.clone()));
        let cluster = Arc::new(self.build_cluster_service());
        let law = Arc::new(self.build_law_service(config, &upkeep, offload));
        let user_service = Arc::new(UserService {
            context: Arc::clone(&self.context),
            users: Arc::clone(&self.users),
            revisions: Arc::clone(&self.revisions),
            erasures: Arc::clone(&erasures),
            events: Arc::clone(&events),
            control: Arc::clone(&self.control),
            items: Arc::clone(&items),
            decisions: self.build_decision_finder(config, offload, backup),
            event_scans: ScanQueue::new(offload),
            local_edge_url: config.local_edge_url.clone(),
        });
        let recommendations = Arc::new(self.build_recommend_service(config, &items, &events));
        NodeServices {
            audit: Arc::new(AuditService {
                context: Arc::clone(&self.context),
                parts: Arc::clone(self),
                users: Arc::clone(&user_service),
                recommendations: Arc::clone(&recommendations),
                cluster: Arc::clone(&cluster),
                scans: ScanQueue::new(offload),
                render_report,
            }),
            recommendations,
            imports: Arc::new(ImportService {
                events: Arc::clone(&events),
                control: Arc::clone(&self.control),
            }),
            events,
            users: Arc::clone(&user_service),
            erasures,
            items,
            operator: Arc::new(OperatorService {
                cluster: Arc::clone(&cluster),
                statements: Arc::clone(&law.rollout),
                upkeep,
                users: user_service,
            }),
            cluster,
            training: Arc::new(self.build_training_service(&law.rollout)),
            law,
        }
    }

    fn build_recommend_service(
        &self,
        config: &NodeConfig,
        items: &Arc<CatalogService>,
        events: &Arc<EventService>,
    ) -> RecommendService {
        RecommendService {
            context: Arc::clone(&self.context),
            users: Arc::clone(&self.users),
            revisions: Arc::clone(&self.revisions),
            control: Arc::clone(&self.control),
            catalog: Arc::clone(&self.catalog),
            catalog_service: Arc::clone(items),
            events: Arc::clone(events),
            result_meter: crate::service::ResultMeter::new(
                &self.context.keys.cluster.first.log_ids,
            ),
            popularity_cache: PopularityCache::default(),
            ranking: config.ranking,
        }
    }

    fn build_erasure_service(&self, events: &Arc<EventService>) -> ErasureService {
        ErasureService {
            events: Arc::clone(events),
            context: Arc::clone(&self.context),
            users: Arc::clone(&self.users),
            revisions: Arc::clone(&self.revisions),
            mesh: Arc::clone(&self.mesh),
            learning: Arc::clone(&self.learning),
            buffer: Arc::clone(&self.event_buffer),
            upkeep: Arc::clone(&self.machine.upkeep),
            incarnations: Arc::clone(&self.machine.incarnations),
        }
    }

    fn build_upkeep(
        self: &Arc<Self>,
        erasures: &Arc<ErasureService>,
        running: &RunningGroups,
        backup: Option<BackupStore>,
    ) -> Upkeep {
        let backup = backup.zip(self.machine.config.storage.backup.clone());
        let log = || running.host.log.clone();
        Upkeep {
            parts: Arc::clone(self),
            erasures: Arc::clone(erasures),
            backup: backup.map(|(store, settings)| {
                Arc::new(BackupWriter::new(Arc::clone(self), store, settings, log()))
            }),
            log: log(),
            dir: running.host.store.data_dir().clone(),
        }
    }

    fn build_decision_finder(
        &self,
        config: &NodeConfig,
        offload: BlockingExecutor,
        backup: Option<BackupStore>,
    ) -> DecisionFinder {
        DecisionFinder {
            users: Arc::clone(&self.users),
            mesh: Arc::clone(&self.mesh),
            control: Arc::clone(&self.control),
            dir: config.data_dir.join(DECISIONS_DIR),
            sealed_lengths: Default::default(),
            backup,
            settled_logs: Default::default(),
            scans: ScanQueue::new(offload),
        }
    }

    fn new_clock_monitor(&self) -> ClockMonitor {
        ClockMonitor::new(Arc::clone(&self.context.clock), Arc::clone(&self.peer_statuses))
    }

    fn build_cluster_service(&self) -> ClusterService {
        ClusterService {
            context: Arc::clone(&self.context),
            mesh: Arc::clone(&self.mesh),
            peer_statuses: Arc::clone(&self.peer_statuses),
            groups: self.groups.clone(),
            control: Arc::clone(&self.control),
            machine: Arc::clone(&self.machine),
            order: Arc::clone(&self.order),
            has_stated_packs: false.into(),
            catalog: Arc::clone(&self.catalog),
            event_buffer: Arc::clone(&self.event_buffer),
            planner: Arc::new(HolderPlanner {
                mesh: Arc::clone(&self.mesh),
                own: self.context.identity.node_id(),
                users_groups: self.machine.config.users_groups,
                absence_max: self.machine.config.cluster.absence_max,
                started_at: self.machine.started_at,
            }),
        }
    }

    fn build_law_service(
        &self,
        config: &NodeConfig,
        upkeep: &Arc<Upkeep>,
        offload: BlockingExecutor,
    ) -> LawService {
        let rollout = LawRollout {
            context: Arc::clone(&self.context),
            mesh: Arc::clone(&self.mesh),
            control: Arc::clone(&self.control),
            client: Arc::clone(&self.control_client),
            order: Arc::clone(&self.order),
            clock: self.new_clock_monitor(),
            first_seen: Default::default(),
            staff_turn: Default::default(),
        };
        LawService::new(
            Arc::new(rollout),
            Arc::clone(upkeep),
            config.data_dir.join(DECISIONS_DIR),
            offload,
        )
    }

    fn build_training_service(&self, statements: &Arc<LawRollout>) -> TrainingService {
        TrainingService {
            context: Arc::clone(&self.context),
            learning: Arc::clone(&self.learning),
            statements: Arc::clone(statements),
        }
    }
}

impl StartContext<'_> {
    fn build_blob_transfer(&self, derived: &DerivedViews) -> Arc<BlobTransfer> {
        Arc::new(BlobTransfer {
            own_node: self.identity.node_id(),
            mesh: Arc::clone(&self.mesh),
            control: Arc::clone(&derived.control),
            offload: self.environment.offload,
        })
    }

    fn build_index_sync(
        &self,
        derived: &DerivedViews,
        groups: &RaftGroups,
        exchange: &Arc<BlobTransfer>,
    ) -> Result<IndexSync, StartError> {
        derived.index_folder.generations.prepare()?;
        Ok(IndexSync {
            signer: Arc::clone(&self.machine.keys.signer),
            blob_transfer: Arc::clone(exchange),
            groups: groups.clone(),
            catalog: Arc::clone(&derived.catalog),
            folder: Arc::clone(&derived.index_folder),
            counters: GenerationCounters::default(),
        })
    }

    fn build_learning(
        &self,
        derived: &DerivedViews,
        groups: &RaftGroups,
        exchange: &Arc<BlobTransfer>,
        law: &Arc<PolicyResolver>,
        order: &Arc<DomainOrder>,
    ) -> Result<FederatedLearning, StartError> {
        Ok(FederatedLearning {
            node: self.identity.node_id(),
            order: Arc::clone(order),
            local_domain: LocalDomain::from_certificate(self.identity.domain.clone()),
            mesh: Arc::clone(&self.mesh),
            control: Arc::clone(&derived.control),
            groups: groups.clone(),
            shards: Arc::clone(&order.shards),
            policy: Arc::clone(law),
            catalog: Arc::clone(&derived.catalog),
            blob_transfer: Arc::clone(exchange),
            models: ModelStore::open(&self.config.data_dir.join("models"))?,
            checkpoints: CheckpointStore::open(&self.config.data_dir.join("trainings"))?,
            clock: Arc::clone(&self.environment.clock),
            offload: self.environment.offload,
            key_offers: KeyOffers::default(),
            update_counter: Arc::default(),
            are_lists_wanted: false.into(),
            sharing: Default::default(),
            settings: self.config.learning.clone(),
            play_weighting: self.config.play_weighting,
        })
    }

    /// Builds the services over groups that run.
    pub(super) fn build_components(
        &self,
        secret: DomainSecret,
        verifier: TokenVerifier,
        derived: DerivedViews,
        groups: &RaftGroups,
        peer_statuses: Arc<PeerStatuses>,
    ) -> Result<NodeComponents, StartError> {
        let domain = self.identity.domain.clone();
        let unknown = || StartError::UnknownDomain(domain.to_string());
        let group = groups.get(&GroupId::Control).ok_or_else(unknown)?;
        let context = Arc::new(self.build_context(&derived, Arc::clone(&group), verifier)?);
        let control_client =
            Arc::new(ControlClient { group, signer: Arc::clone(&self.machine.keys.signer) });
        let buffer_dir = self.config.data_dir.join("buffer");
        let offload = self.environment.offload;
        let event_buffer =
            Arc::new(EventBuffer::open(&buffer_dir, BufferBounds::default(), offload)?);
        let shards = Arc::new(self.build_shards(secret, &derived, groups, &peer_statuses));
        let blobs = self.build_blob_transfer(&derived);
        let index_sync = Arc::new(self.build_index_sync(&derived, groups, &blobs)?);
        let order = Arc::new(self.build_order(&derived, &context, &shards, &control_client));
        let learning =
            Arc::new(self.build_learning(&derived, groups, &blobs, &context.policy, &order)?);
        let revisions = RevisionTracker::new(
            Arc::clone(&self.machine.keys),
            Arc::clone(&shards),
            Arc::clone(&derived.control),
        );
        let users = UserAccess::new(
            Arc::clone(&context),
            shards,
            RemoteDomainClient::new(Arc::clone(&self.mesh), Arc::clone(&derived.control)),
            self.machine.trust.clone(),
        );
        Ok(NodeComponents {
            context,
            mesh: Arc::clone(&self.mesh),
            peer_statuses,
            groups: groups.clone(),
            control: derived.control,
            control_client,
            order,
            refusals: derived.refusals,
            catalog: derived.catalog,
            users: Arc::new(users),
            revisions: Arc::new(revisions),
            event_buffer,
            learning,
            index_sync,
            machine: Arc::clone(&self.machine),
        })
    }

    fn build_order(
        &self,
        derived: &DerivedViews,
        context: &ServiceContext,
        shards: &Arc<UserShards>,
        client: &Arc<ControlClient>,
    ) -> DomainOrder {
        DomainOrder {
            node: self.identity.node_id(),
            local_domain: LocalDomain::from_certificate(self.identity.domain.clone()),
            leases: Arc::clone(&context.policy.leases),
            shards: Arc::clone(shards),
            control: Arc::clone(&derived.control),
            client: Arc::clone(client),
            mesh: Arc::clone(&self.mesh),
            machine: Arc::clone(&self.machine),
            clock: Arc::clone(&context.clock),
            timeout: context.time_limits.write_timeout,
            cursor: Default::default(),
            asked_at: Default::default(),
            listed_at: Default::default(),
        }
    }

    fn build_shards(
        &self,
        secret: DomainSecret,
        derived: &DerivedViews,
        groups: &RaftGroups,
        statuses: &Arc<PeerStatuses>,
    ) -> UserShards {
        let build_parts = |(cipher, popularity): (Arc<RecordCipher>, Arc<ItemPopularity>)| {
            let holders = HolderClient {
                group: cipher.group().clone(),
                groups: groups.clone(),
                mesh: Arc::clone(&self.mesh),
                statuses: Arc::clone(statuses),
                control: Arc::clone(&derived.control),
                failed_at: Default::default(),
                seen_index: 0.into(),
            };
            let entropy = Box::new(Arc::clone(&self.environment.entropy));
            let builder = CommandBuilder::with_entropy(Arc::clone(&cipher), entropy).into();
            ShardParts {
                cipher,
                builder,
                popularity,
                holders: holders.into(),
                queue: CommandQueue::new(self.tasks.clone()).into(),
                batch_permits: tokio::sync::Semaphore::new(CONCURRENT_BATCHES_MAX),
            }
        };
        let parts = derived.users.iter().cloned().map(build_parts).collect();
        UserShards {
            secret,
            groups: groups.clone(),
            parts,
            cached_users: Arc::clone(&derived.cached_users),
            last_shop: Default::default(),
        }
    }

    fn build_context(
        &self,
        derived: &DerivedViews,
        control_group: Arc<RaftGroup>,
        token_verifier: TokenVerifier,
    ) -> Result<ServiceContext, StartError> {
        let domain = &self.identity.domain;
        let time_limits = TimeLimits::from_request_timeout(self.config.cluster.request_timeout);
        let control = Arc::clone(&derived.control);
        let Environment { clock, entropy, offload, .. } = self.environment.clone();
        let leases = LawLeases::new(control_group, time_limits.policy_lease, Arc::clone(&clock));
        let policy = PolicyResolver::new(control, domain.clone(), Arc::new(leases));
        let decisions_dir = self.config.data_dir.join(DECISIONS_DIR);
        Ok(ServiceContext {
            stage_meter: Default::default(),
            degraded_answers: Default::default(),
            consent_answers: Default::default(),
            identity: self.identity.clone(),
            data_dir: self.config.data_dir.clone(),
            local_domain: LocalDomain::from_certificate(domain.clone()),
            policy: Arc::new(policy),
            token_verifier,
            key_adoption: Default::default(),
            keys: Arc::clone(&self.machine.keys),
            anonymous_service: self.config.anonymous_service,
            decision_log: DecisionLog::open(&decisions_dir, self.tasks, offload)?,
            time_limits,
            clock,
            entropy,
        })
    }
}
