//! Finds out that a node has returned with an older copy of its disk, for example a snapshot of its volume.
//!
//! Such a node has forgotten votes and entries. A whole domain that returns so would serve erased users, and withdrawn
//! consents. So each node counts up a watermark on its disk, and tells its peers. A peer that shows it a later
//! watermark than the disk has ends the node.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::TaskSupervisor;
use bailiwick_core::ids::NodeId;
use bailiwick_node_cluster::replication::PeerStatuses;
use bailiwick_node_users::crypto::{DomainSecret, SecretKey};
use bailiwick_proto::peer::Hello;
use bailiwick_proto::store::{DiskMark, DiskMarks, PeerMarks};
use bailiwick_raft::store::checked_file::{read_checked, write_checked};
use parking_lot::Mutex;
use prost::Message as _;
use tokio::time::{Instant, sleep};

use crate::environment::Environment;
use crate::start::StartError;

/// The watermark advances this often. A disk that is older by less may pass.
const WATERMARK_INTERVAL: Duration = Duration::from_secs(10);
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// The same in the first seconds. The node must end before its domain's other older disks have elected a leader.
const FIRST_LOOK_INTERVAL: Duration = Duration::from_millis(100);
const WATERMARK_BYTES_MAX: usize = 128;
/// The most former runs that a disk remembers.
const FORMER_RUNS_MAX: usize = 32;
/// The name of the file in the data directory.
pub(crate) const WATERMARKS_FILE: &str = "marks";

/// Reads the watermarks of a data directory, unless it is known as an older one. Damaged watermarks count as none.
pub(crate) fn read_watermarks(data_dir: &Path) -> Result<DiskMarks, StartError> {
    let file = data_dir.join(WATERMARKS_FILE);
    let bytes = read_checked(&file).ok().flatten().unwrap_or_default();
    let watermarks = DiskMarks::decode(bytes.as_slice()).unwrap_or_default();
    if watermarks.is_outdated { Err(StartError::OlderDisk(file)) } else { Ok(watermarks) }
}

/// The watermarks of this node's disk, and those of its peers.
pub(crate) struct DiskHistory {
    file: PathBuf,
    key: SecretKey,
    /// The count that the disk had at the start, with the id and the time of this run.
    start: DiskMark,
    watermarks: Mutex<DiskMarks>,
}

impl DiskHistory {
    /// Begins a run. A data directory without watermarks begins a new series.
    pub(crate) fn open(
        data_dir: &Path,
        secret: &DomainSecret,
        environment: &Environment,
    ) -> Result<Self, StartError> {
        let file = data_dir.join(WATERMARKS_FILE);
        let watermarks = read_watermarks(data_dir)?;
        let mut drawn = [0; 8];
        environment.entropy.fill(&mut drawn)?;
        let run = u64::from_be_bytes(drawn);
        let at_ms = (environment.clock)().0;
        Ok(Self::begin_run(
            file,
            secret.revision_key().derive_key("disk marks"),
            watermarks,
            run,
            at_ms,
        ))
    }

    fn begin_run(
        file: PathBuf,
        key: SecretKey,
        mut watermarks: DiskMarks,
        run: u64,
        at_ms: i64,
    ) -> Self {
        let last =
            watermarks.own.clone().unwrap_or(DiskMark { series: run, ..DiskMark::default() });
        watermarks.former_runs.splice(..0, watermarks.own.clone());
        watermarks.former_runs.truncate(FORMER_RUNS_MAX);
        Self {
            file,
            key,
            start: DiskMark { run, at_ms, ..last },
            watermarks: Mutex::new(watermarks),
        }
    }

    fn compute_mac(&self, watermark: &DiskMark) -> Vec<u8> {
        self.key
            .compute_mac_128(&[&DiskMark { mac: Vec::new(), ..*watermark }.encode_to_vec()])
            .into()
    }

    /// Returns the hello with the watermarks that a peer gets.
    pub(crate) fn add_watermarks(&self, peer: &NodeId, hello: Hello) -> Hello {
        let watermarks = self.watermarks.lock();
        Hello {
            disk_mark: watermarks.own.as_ref().map(DiskMark::encode_to_vec).unwrap_or_default(),
            heard_marks: watermarks
                .peers
                .get(&peer.to_string())
                .map(PeerMarks::encode_to_vec)
                .unwrap_or_default(),
            ..hello
        }
    }

    /// Returns whether a peer has heard of more than this disk had at the start. Without its hello, it may have.
    pub(crate) fn is_doubted_by(&self, hello: Option<&Hello>) -> bool {
        let Some(hello) = hello else { return self.start.count > 0 };
        let heard = PeerMarks::decode(hello.heard_marks.as_slice()).unwrap_or_default();
        // A watermark from after the start is this run's own, or that of a clone.
        heard.latest.iter().chain(&heard.of_former_run).any(|watermark| {
            watermark.series == self.start.series
                && watermark.run != self.start.run
                && watermark.count > self.find_last_count(watermark.run)
                && watermark.at_ms < self.start.at_ms
                && watermark.mac == self.compute_mac(watermark)
        })
    }

    /// Returns how far a run has come on this disk. For an unknown run, that is how far the disk had come.
    fn find_last_count(&self, run: u64) -> u64 {
        let watermarks = self.watermarks.lock();
        watermarks.former_runs.iter().find(|last| last.run == run).unwrap_or(&self.start).count
    }

    /// Keeps the last watermark of a peer's former run too. An older disk's first hello must not displace it.
    fn remember_watermark(&self, peer: &NodeId, hello: &Hello) {
        let watermark = DiskMark::decode(hello.disk_mark.as_slice()).ok();
        let Some(watermark) =
            watermark.filter(|it| it.count > 0 && it.encoded_len() <= WATERMARK_BYTES_MAX)
        else {
            return;
        };
        let mut watermarks = self.watermarks.lock();
        let heard = watermarks.peers.entry(peer.to_string()).or_default();
        if let Some(former) = heard.latest.take().filter(|former| former.run != watermark.run) {
            let is_ahead =
                |kept: &DiskMark| kept.series == former.series && kept.count > former.count;
            heard.of_former_run = heard.of_former_run.take().filter(is_ahead).or(Some(former));
        }
        heard.latest = Some(watermark);
    }

    /// Returns the file's next content.
    fn advance_watermark(&self, at_ms: i64) -> DiskMarks {
        let watermarks = self.watermarks.lock().clone();
        let count = watermarks.own.as_ref().map_or(0, |own| own.count) + 1;
        let watermark = DiskMark { count, at_ms, ..self.start.clone() };
        DiskMarks {
            own: Some(DiskMark { mac: self.compute_mac(&watermark), ..watermark }),
            ..watermarks
        }
    }

    /// Returns whether the disk has taken the watermarks. A full one has a warning of its own.
    async fn write_watermarks(&self, watermarks: &DiskMarks, environment: &Environment) -> bool {
        let file = self.file.clone();
        let bytes = watermarks.encode_to_vec();
        matches!(environment.offload.call(move || write_checked(&file, &bytes)).await, Ok(Ok(())))
    }

    /// Advances the watermark, and ends the node if its disk is an older one.
    pub(crate) async fn maintain_watermarks(
        self: Arc<Self>,
        statuses: Arc<PeerStatuses>,
        environment: Environment,
        tasks: TaskSupervisor,
    ) {
        let began = Instant::now();
        let mut due_at = Instant::now();
        loop {
            let doubting =
                statuses.select_peers(|hello| self.is_doubted_by(Some(hello)).then_some(()));
            if !doubting.is_empty() {
                let outdated = DiskMarks { is_outdated: true, ..self.watermarks.lock().clone() };
                self.write_watermarks(&outdated, &environment).await;
                return tasks.report_fatal_error(
                    "disk",
                    StartError::OlderDisk(self.file.clone()).to_string(),
                );
            }
            for ((), peer) in statuses.select_peers(|_| Some(())) {
                statuses.read_hello(&peer, |hello, _| self.remember_watermark(&peer, hello));
            }
            if Instant::now() >= due_at {
                // Peers hear of a watermark only once it is on the disk.
                let next = self.advance_watermark((environment.clock)().0);
                if self.write_watermarks(&next, &environment).await {
                    self.watermarks.lock().own = next.own;
                }
                due_at = Instant::now() + WATERMARK_INTERVAL;
            }
            sleep(if began.elapsed() < WATERMARK_INTERVAL {
                FIRST_LOOK_INTERVAL
            } else {
                LOOK_INTERVAL
            })
            .await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Starts a node of the domain with this secret. The number of the run also gives its time.
    fn start_node(secret: u8, disk: DiskMarks, run: u64) -> DiskHistory {
        DiskHistory::begin_run(
            PathBuf::new(),
            SecretKey::new([secret; 32]),
            disk,
            run,
            run.cast_signed() * 100,
        )
    }

    /// Advances a node's watermark, and tells the witness. Returns the node's disk.
    fn run_for_a_while(node: &DiskHistory, witness: &DiskHistory) -> DiskMarks {
        let name = "eu/a".parse().unwrap();
        let disk = node.advance_watermark(node.start.at_ms + 1);
        node.watermarks.lock().own.clone_from(&disk.own);
        witness.remember_watermark(&name, &node.add_watermarks(&name, Hello::default()));
        disk
    }

    fn is_doubted(node: &DiskHistory, witness: &DiskHistory) -> bool {
        node.is_doubted_by(Some(
            &witness.add_watermarks(&"eu/a".parse().unwrap(), Hello::default()),
        ))
    }

    #[test]
    fn an_older_disk_is_found_however_often_it_starts_and_the_newer_one_may_return() {
        let witness = start_node(2, DiskMarks::default(), 1);
        let first = start_node(1, DiskMarks::default(), 1);
        let [older, _, _, _, newer] = [(); 5].map(|()| run_for_a_while(&first, &witness));
        assert!(!is_doubted(&first, &witness));
        for run in 2..5 {
            let returned = start_node(1, older.clone(), run);
            run_for_a_while(&returned, &witness);
            assert!(is_doubted(&returned, &witness), "run {run}");
        }
        assert!(!is_doubted(&start_node(1, newer, 5), &witness));
    }

    #[test]
    fn an_older_disk_that_has_served_alone_for_long_is_found_after_the_cut() {
        let [witness, neighbor, first] =
            [2, 1, 1].map(|secret| start_node(secret, DiskMarks::default(), 1));
        let [older, _] = [(); 2].map(|()| run_for_a_while(&first, &witness));
        let alone = start_node(1, older, 2);
        let [.., latest] = [(); 5].map(|()| run_for_a_while(&alone, &neighbor));
        assert!(is_doubted(&start_node(1, latest, 3), &witness));
    }

    #[test]
    fn neither_another_domain_nor_a_clone_can_end_a_node() {
        let witness = start_node(2, DiskMarks::default(), 1);
        let last = run_for_a_while(&start_node(1, DiskMarks::default(), 1), &witness);
        let node = start_node(1, last.clone(), 5);
        for other in [start_node(2, last.clone(), 2), start_node(1, last, 6)] {
            run_for_a_while(&other, &witness);
            assert!(!is_doubted(&node, &witness));
        }
    }
}
