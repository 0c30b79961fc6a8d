//! The metrics of a node. None has a personal value.

use std::fmt;
use std::sync::Arc;

use bailiwick_net::metrics::SampleType;
use openraft::async_runtime::WatchReceiver as _;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

use crate::authority::RefusalKind;
use crate::cluster::RaftGroup;
use crate::index_sync::GenerationEvent;
use crate::start::NodeComponents;

/// The metrics of one group. Position and digest are of one moment, so that those of two replicas at the same
/// position can be compared.
struct GroupMetrics {
    group: String,
    term: i64,
    applied: i64,
    digest: i64,
    leads: i64,
    declined_snapshots: u64,
}

impl GroupMetrics {
    fn from_group(group: &RaftGroup) -> Self {
        let term = group.raft().metrics().borrow_watched().current_term;
        let state = group.reader().applied_state();
        Self {
            group: group.id().to_string(),
            term: u64_to_i64(term),
            applied: u64_to_i64(state.applied_index()),
            digest: u64_to_i64(state.hash.short_hash()),
            leads: i64::from(group.is_leader()),
            declined_snapshots: group.state_machine().declined_snapshots(),
        }
    }
}

/// Reads a node's metrics when an operator's system asks for them.
pub(crate) struct NodeMetrics(Arc<NodeComponents>);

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
        self.encode_net(&mut encoder)
    }
}

impl NodeMetrics {
    pub(crate) fn new(components: Arc<NodeComponents>) -> Self {
        Self(components)
    }

    fn encode_groups(&self, encoder: &mut DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let rows: Vec<GroupMetrics> =
            self.0.groups.iter().map(|group| GroupMetrics::from_group(group)).collect();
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
        family("raft_leads", "1 where this node leads", &|row| row.leads)?;
        let (name, help) =
            ("raft_snapshots_declined", "Snapshots not written, mostly for lack of room");
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
        rows.iter().try_for_each(|row| {
            let labels = [("group", row.group.as_str())];
            ConstCounter::new(row.declined_snapshots).encode(family.encode_family(&labels)?)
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
        let pending = self.0.catalog.item_index().map_or(0, |index| index.unmerged_len());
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

    fn encode_net(&self, encoder: &mut DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let mut samples = self.0.mesh.metrics().snapshot();
        samples.sort_by_key(|sample| sample.name);
        for family in samples.chunk_by(|a, b| a.name == b.name) {
            let Some(first) = family.first() else { continue };
            let kind = match first.sample_type {
                SampleType::Counter => MetricType::Counter,
                SampleType::Gauge => MetricType::Gauge,
            };
            // A counter's suffix is the encoder's to add.
            let name = first.name.trim_end_matches("_total");
            let mut encoder = encoder.encode_descriptor(name, "Links between nodes", None, kind)?;
            for sample in family {
                let metric = encoder.encode_family(&sample.labels)?;
                match sample.sample_type {
                    SampleType::Counter => ConstCounter::new(sample.value).encode(metric)?,
                    SampleType::Gauge => {
                        ConstGauge::new(u64_to_i64(sample.value)).encode(metric)?
                    }
                }
            }
        }
        Ok(())
    }
}

fn u64_to_i64(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}
