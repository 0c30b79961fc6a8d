//! Reads the processor time of a development cluster: the whole from Linux, and the stages from the nodes' metrics.

use std::fs;
use std::path::{Path, PathBuf};

use bailiwick_cli_client::ApiClient;
use bailiwick_cli_client::dev::StateLayout;
use http::Method;

use crate::bench::BenchError;

/// Linux tells processor time in hundredths of a second.
const TICKS_PER_SECOND: f64 = 100.0;

/// Processor time, in seconds.
#[derive(Debug, Default, PartialEq)]
pub(super) struct CpuUsage {
    pub(super) whole: f64,
    /// In the order of the metric.
    pub(super) stages: Vec<(String, f64)>,
}

impl CpuUsage {
    fn add_stage(&mut self, stage: &str, seconds: f64) {
        match self.stages.iter_mut().find(|(own, _)| own == stage) {
            Some((_, sum)) => *sum += seconds,
            None => self.stages.push((stage.to_owned(), seconds)),
        }
    }

    fn add_metrics(&mut self, text: &str) {
        let samples = text.lines().filter_map(|line| {
            line.strip_prefix("bailiwick_list_cpu_seconds_total{stage=\"")?.split_once("\"} ")
        });
        for (stage, seconds) in samples {
            self.add_stage(stage, seconds.parse().unwrap_or_default());
        }
    }

    pub(super) fn subtract_usage(mut self, before: &Self) -> Self {
        self.whole -= before.whole;
        for (stage, seconds) in &before.stages {
            self.add_stage(stage, -seconds);
        }
        self
    }
}

/// Returns the user time and system time in a process's `stat`. Its name may have blanks.
fn parse_process_time(stat: &str) -> Option<f64> {
    let times = stat.rsplit_once(") ")?.1.split(' ').skip(11).take(2);
    Some(times.map(|ticks| ticks.parse::<f64>().ok()).sum::<Option<f64>>()? / TICKS_PER_SECOND)
}

fn list_folders(parent: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(parent).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// The processes of a cluster, and the ports of its nodes' metrics.
pub(super) struct ClusterMeter {
    stat_files: Vec<PathBuf>,
    nodes: Vec<ApiClient>,
}

impl ClusterMeter {
    pub(super) fn open(layout: &StateLayout) -> Result<Self, BenchError> {
        layout.require_cluster()?;
        let members =
            list_folders(&layout.node_dir("")).chain(list_folders(&layout.router_dir("")));
        let id_files = members.map(|dir| dir.join("pid")).chain([layout.root().join("lock.pid")]);
        let ids = id_files.filter_map(|file| fs::read_to_string(file).ok());
        let stat_files = ids.map(|id| PathBuf::from(format!("/proc/{}/stat", id.trim())));
        let stat_files: Vec<_> = stat_files.filter(|file| file.exists()).collect();
        if stat_files.is_empty() {
            return Err(BenchError::Cpu(
                "it needs a running `bailiwick dev` on this Linux machine".into(),
            ));
        }
        let addresses = list_folders(&layout.node_dir("")).filter_map(|dir| {
            let settings: toml::Table =
                fs::read_to_string(dir.join("node.toml")).ok()?.parse().ok()?;
            Some(format!("http://{}", settings.get("listen")?.get("admin")?.as_str()?))
        });
        let nodes = addresses.map(|address| ApiClient::new(&address)).collect::<Result<_, _>>()?;
        Ok(Self { stat_files, nodes })
    }

    /// Returns the processor time of all processes, in seconds.
    pub(super) fn read_process_time(&self) -> Result<f64, BenchError> {
        let read_time = |file| parse_process_time(&fs::read_to_string(file).ok()?);
        let whole: Option<f64> = self.stat_files.iter().map(read_time).sum();
        whole.ok_or_else(|| BenchError::Cpu("a process of the cluster has ended".into()))
    }

    pub(super) async fn read_usage(&self) -> Result<CpuUsage, BenchError> {
        let mut usage = CpuUsage { whole: self.read_process_time()?, stages: Vec::new() };
        for node in &self.nodes {
            let metrics = node.send(Method::GET, "/metrics", Default::default()).await?;
            usage.add_metrics(&String::from_utf8_lossy(&metrics.body));
        }
        Ok(usage)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_times_of_two_nodes_add_up() {
        let read = |rank: f64| {
            let stat = "7 (a) b) S 1 7 7 0 -1 4 9 0 0 0 150 50 0 0";
            let mut usage =
                CpuUsage { whole: parse_process_time(stat).unwrap() * rank, stages: vec![] };
            let text =
                format!("# HELP\nbailiwick_list_cpu_seconds_total{{stage=\"rank\"}} {rank}\n");
            for text in [&text, &text] {
                usage.add_metrics(text);
            }
            usage
        };
        assert_eq!(
            read(1.5).subtract_usage(&read(1.0)),
            CpuUsage { whole: 1.0, stages: vec![("rank".into(), 1.0)] }
        );
    }
}
