//! The metrics of a node. None has a personal value.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bailiwick_net::metrics::{read_resident_bytes, register_build};
use bailiwick_node_cluster::proofs::RefusalKind;
use bailiwick_node_cluster::replication::RaftGroup;
use bailiwick_node_users::crypto::KeyRing as _;
use openraft::async_runtime::WatchReceiver as _;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

use crate::components::NodeComponents;
use crate::index_sync::GenerationEvent;
use crate::machine::{DiskSpace, NodeProblem, Severity};
use crate::service::ClusterService;

/// The metrics of one group. Position and digest are of one moment, so that those of two replicas at the same
/// position can be compared.
struct GroupMetrics {
    group: String,
    term: i64,
    applied: i64,
    digest: i64,
    leads: i64,
    has_leader: i64,
    voters: i64,
    lag: i64,
    declined_snapshots: u64,
}

impl GroupMetrics {
    fn from_group(group: &RaftGroup) -> Self {
        let raft = group.raft().metrics().borrow_watched().clone();
        let term = raft.current_term;
        let last = raft.last_log_index.unwrap_or_default();
        let matched = raft.replication.iter().flatten().map(|(_, matched)| *matched);
        let slowest =
            matched.chain([raft.last_applied]).map(|id| id.map_or(0, |id| id.index)).min();
        let state = group.reader().applied_state();
        Self {
            group: group.id().to_string(),
            term: u64_to_i64(term),
            applied: u64_to_i64(state.applied_index()),
            digest: u64_to_i64(state.hash.short_hash()),
            leads: i64::from(group.is_leader()),
            has_leader: i64::from(group.has_live_leader()),
            voters: u64_to_i64(raft.membership_config.voter_ids().count() as u64),
            lag: u64_to_i64(last.saturating_sub(slowest.unwrap_or_default())),
            declined_snapshots: group.state_machine().declined_snapshots(),
        }
    }
}

/// Reads a node's metrics when an operator's system asks for them.
pub(crate) struct NodeMetrics(Arc<NodeComponents>, Arc<ClusterService>);

impl fmt::Debug for NodeMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NodeMetrics")
    }
}

impl Collector for NodeMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        self.encode_groups(&mut encoder)?;
        self.encode_catalogue(&mut encoder)?;
        self.encode_generations(&mut encoder)?;
        self.encode_authority(&mut encoder)?;
        self.encode_machine(&mut encoder)?;
        self.encode_upkeep(&mut encoder)?;
        self.encode_audit(&mut encoder)?;
        self.encode_lists(&mut encoder)?;
        self.encode_ages(&mut encoder)
    }
}

impl NodeMetrics {
    pub(crate) fn new(components: Arc<NodeComponents>, cluster: Arc<ClusterService>) -> Self {
        Self(components, cluster)
    }

    /// Returns a registry with these metrics and those of the links.
    pub(crate) fn into_registry(self) -> Registry {
        let mut registry = Registry::with_prefix("bailiwick");
        self.0.mesh.metrics().register(&mut registry);
        self.0.context.degraded_answers.register(&mut registry);
        self.0.context.consent_answers.register(&mut registry);
        register_build(&mut registry, self.0.context.domain());
        registry.register_collector(Box::new(self));
        registry
    }

    fn encode_lists(&self, encoder: &mut DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let name = "open_users_bytes";
        let help = "Memory of the users who asked lately";
        let gauge = ConstGauge::new(u64_to_i64(self.0.users.shards().count_open_bytes() as u64));
        gauge.encode(encoder.encode_descriptor(name, help, None, MetricType::Gauge)?)?;
        let name = "list_cpu_seconds";
        let help = "Processor time of lists by stage, from a sample";
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
        self.0.context.stage_meter.estimate_times().try_for_each(|(stage, time)| {
            ConstCounter::new(time.as_secs_f64()).encode(family.encode_family(&[("stage", stage)])?)
        })
    }

    fn encode_audit(&self, encoder: &mut DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let status = &self.0.machine.audit;
        for (name, help, value) in [
            ("value_alerts", "Figures of public value outside their bounds", &status.value_alerts),
            ("late_requests", "Open requests near or past their deadline", &status.late_cases),
        ] {
            let gauge = ConstGauge::new(u64_to_i64(value.load(Ordering::Relaxed)));
            gauge.encode(encoder.encode_descriptor(name, help, None, MetricType::Gauge)?)?;
        }
        let markers = status.leaked_markers.lock().join(" ");
        if markers.is_empty() {
            return Ok(());
        }
        let name = "audit_self_test";
        let help = "A leak that an audit has injected";
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        ConstGauge::new(1).encode(family.encode_family(&[("markers", markers.as_str())])?)
    }

    fn encode_groups(&self, encoder: &mut DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let rows: Vec<GroupMetrics> =
            self.0.groups.iter().map(|group| GroupMetrics::from_group(&group)).collect();
        let mut family = |name: &str, help: &str, value: &dyn Fn(&GroupMetrics) -> i64| {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            rows.iter().try_for_each(|row| {
                let labels = [("group", row.group.as_str())];
                ConstGauge::new(value(row)).encode(family.encode_family(&labels)?)
            })
        };
        family("raft_term", "The term of each group", &|row| row.term)?;
        family("raft_applied_log_index", "The last log index applied", &|row| row.applied)?;
        family("raft_applied_digest", "Equal on replicas that applied the same", &|row| {
            row.digest
        })?;
        family("raft_voters", "The voters of each group", &|row| row.voters)?;
        family("raft_leads", "1 where this node leads", &|row| row.leads)?;
        family("raft_has_leader", "1 while the group's leader is heard", &|row| row.has_leader)?;
        family(
            "raft_lag_entries",
            "Entries not applied here, or not at a leader's slowest member",
            &|row| row.lag,
        )?;
        let name = "raft_snapshots_declined";
        let help = "Snapshots not written, mostly for lack of room";
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
        rows.iter().try_for_each(|row| {
            let labels = [("group", row.group.as_str())];
            ConstCounter::new(row.declined_snapshots).encode(family.encode_family(&labels)?)
        })
    }

    fn encode_machine(&self, encoder: &mut DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let machine = &self.0.machine;
        encode_health(encoder, &self.1.find_problems(), machine.measure_disk())?;
        let view = self.0.control.view();
        let models = view.learning_of(self.0.context.domain()).models.as_ref();
        let model_age = models.and_then(|it| it.active.as_ref()).map(|model| {
            ((self.0.context.clock)().0 - model.learned_ms).max(0).unsigned_abs() / 1000
        });
        for (name, help, value) in [
            ("model_age_seconds", "The time since the active model was learned", model_age),
            ("resident_memory_bytes", "The memory of this process", read_resident_bytes()),
            (
                "key_epoch",
                "The epoch that wraps new data keys",
                Some(machine.key_ring.current_epoch().into()),
            ),
            (
                "key_epoch_newest",
                "The newest epoch with a key here",
                Some(machine.key_ring.newest_epoch().into()),
            ),
        ] {
            if let Some(value) = value {
                ConstGauge::new(u64_to_i64(value)).encode(encoder.encode_descriptor(
                    name,
                    help,
                    None,
                    MetricType::Gauge,
                )?)?;
            }
        }
        let name = "certificate_expiry_seconds";
        let help = "The time until a certificate ends";
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        machine.certificates.iter().flat_map(|own| own.expiries()).try_for_each(|end| {
            ConstGauge::new(end.seconds_left)
                .encode(family.encode_family(&[("certificate", end.certificate)])?)
        })
    }

    fn encode_upkeep(&self, encoder: &mut DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let machine = &self.0.machine;
        let now = (self.0.context.clock)();
        // What has never happened is as old as the process.
        let status = &machine.upkeep;
        let uptime = u64_to_i64(machine.started_at.elapsed().as_secs());
        let backup_age = machine
            .config
            .storage
            .backup
            .as_ref()
            .map(|_| self.1.backup_age_seconds().unwrap_or(uptime));
        let rewrite_age = status.last_rewrite().map_or(uptime, |at| (now.0 - at.0) / 1000);
        let context = &self.0.context;
        let overdue = context.policy.read_ledger().count_overdue_reviews(context.domain(), now);
        let unreadable = status.unreadable_users.lock().values().sum();
        for (name, help, value) in [
            (
                "backup_age_seconds",
                "The age of the last good backup; 0 if none is set up",
                backup_age.unwrap_or(0),
            ),
            (
                "backup_interval_seconds",
                "The time between two copies of the log; 0 if no backup is set up",
                machine
                    .config
                    .storage
                    .backup
                    .as_ref()
                    .map_or(0, |it| u64_to_i64(it.interval.as_secs())),
            ),
            (
                "overdue_reviews",
                "Tightenings of this domain that no second person has reviewed in time",
                u64_to_i64(overdue as u64),
            ),
            (
                "rewrite_age_seconds",
                "The time since the last rewrite of the files began",
                rewrite_age,
            ),
            (
                "unreadable_users",
                "Users whose rows the last scan could not read",
                u64_to_i64(unreadable),
            ),
            (
                "outbox_age_seconds",
                "The time for which the oldest message of the outbox has waited",
                u64_to_i64(status.outbox_age_s.load(Ordering::Relaxed)),
            ),
            (
                "late_erasures",
                "Open erasures near or past their deadline",
                u64_to_i64(status.late_erasures.load(Ordering::Relaxed)),
            ),
        ] {
            ConstGauge::new(value).encode(encoder.encode_descriptor(
                name,
                help,
                None,
                MetricType::Gauge,
            )?)?;
        }
        Ok(())
    }

    fn encode_ages(&self, encoder: &mut DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let consent_age =
            self.0.groups.users_groups().filter_map(|group| group.recent_read_age()).max();
        let skew_ms = self.0.peer_statuses.median_clock_skew_ms();
        for (name, help, seconds) in [
            (
                "consent_age_seconds",
                "The age of the last consent that was read",
                consent_age.unwrap_or_default().as_secs_f64(),
            ),
            (
                "clock_skew_seconds",
                "How far this clock is ahead of its peers'",
                -(skew_ms as f64) / 1000.0,
            ),
        ] {
            ConstGauge::new(seconds).encode(encoder.encode_descriptor(
                name,
                help,
                None,
                MetricType::Gauge,
            )?)?;
        }
        let name = "raft_staleness_seconds";
        let help = "The time since a quorum confirmed this replica";
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        let mut ages = self
            .0
            .groups
            .iter()
            .filter_map(|group| Some((group.id().to_string(), group.staleness()?)));
        ages.try_for_each(|(group, age)| {
            ConstGauge::new(age.as_secs_f64())
                .encode(family.encode_family(&[("group", group.as_str())])?)
        })
    }

    fn encode_catalogue(&self, encoder: &mut DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let items = i64::try_from(self.0.catalog.view().len()).unwrap_or(i64::MAX);
        let waiting = self.0.event_buffer.usage();
        let batches = i64::try_from(waiting.batches).unwrap_or(i64::MAX);
        let lease = i64::try_from(self.0.context.policy.lease_left().as_secs()).unwrap_or(i64::MAX);
        for (name, help, value) in [
            ("catalogue_items", "Items of the catalogue", items),
            ("buffered_batches", "Batches of events that wait for their group", batches),
            ("policy_lease_seconds", "What is left of the lease on the packs", lease),
        ] {
            let metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            ConstGauge::new(value).encode(metric)?;
        }
        Ok(())
    }

    fn encode_generations(&self, encoder: &mut DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let help = "Generations of the item index, by what this node did with them";
        let kind = MetricType::Counter;
        let mut family = encoder.encode_descriptor("index_generations", help, None, kind)?;
        GenerationEvent::ALL.iter().try_for_each(|how| {
            let count = ConstCounter::new(self.0.index_sync.counters.get(*how));
            count.encode(family.encode_family(&[("how", how.as_str())])?)
        })?;
        let pending = self.0.catalog.vector_index().map_or(0, |index| index.unmerged_len());
        let help = "Vectors that wait for the next generation";
        let metric = encoder.encode_descriptor("index_pending", help, None, MetricType::Gauge)?;
        ConstGauge::new(i64::try_from(pending).unwrap_or(i64::MAX)).encode(metric)
    }

    fn encode_authority(&self, encoder: &mut DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let help = "Messages and commands of peers that were refused, by the check";
        let mut family =
            encoder.encode_descriptor("authority_refusals", help, None, MetricType::Counter)?;
        RefusalKind::ALL.iter().try_for_each(|kind| {
            let count = ConstCounter::new(self.0.refusals.get(*kind));
            count.encode(family.encode_family(&[("check", kind.as_str())])?)
        })?;
        let help = "Signed statements that this node has applied";
        let metric = encoder.encode_descriptor("ledger_position", help, None, MetricType::Gauge)?;
        ConstGauge::new(u64_to_i64(self.0.control.view().ledger.position())).encode(metric)
    }
}

/// The metrics of a node that can't start.
#[derive(Debug)]
pub(crate) struct StartFailureMetrics {
    pub(crate) data_dir: PathBuf,
}

impl Collector for StartFailureMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let disk = self.data_dir.ancestors().find_map(DiskSpace::measure);
        encode_health(
            &mut encoder,
            &[NodeProblem::blocking("start", "this node can't start")],
            disk,
        )
    }
}

fn encode_health(
    encoder: &mut DescriptorEncoder<'_>,
    problems: &[NodeProblem],
    disk: Option<DiskSpace>,
) -> Result<(), fmt::Error> {
    let is_ready = problems.iter().all(|problem| problem.severity != Severity::Blocking);
    for (name, help, value) in [
        ("ready", "1 while /readyz says so", Some(is_ready.into())),
        ("disk_free_bytes", "Free room on the data disk", disk.map(|disk| disk.free_bytes)),
        ("disk_size_bytes", "The size of the data disk", disk.map(|disk| disk.size_bytes)),
    ] {
        if let Some(value) = value {
            let metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            ConstGauge::new(u64_to_i64(value)).encode(metric)?;
        }
    }
    // Alerts read these topics, so they are there with 0 too.
    let mut counts = BTreeMap::from(["start", "backup", "expiry"].map(|topic| (topic, 0_i64)));
    for problem in problems {
        *counts.entry(problem.topic).or_default() += 1;
    }
    let help = "The problems that /readyz tells, by topic";
    let mut family = encoder.encode_descriptor("problems", help, None, MetricType::Gauge)?;
    counts.into_iter().try_for_each(|(topic, count)| {
        ConstGauge::new(count).encode(family.encode_family(&[("topic", topic)])?)
    })
}

fn u64_to_i64(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}
