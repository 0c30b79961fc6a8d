//! The table of the CPU that each kind of request costs.

use std::fmt;
use std::time::Duration;

use serde::Serialize;

use super::usage::CpuUsage;

/// The cost of one kind of request.
#[derive(Debug, Serialize)]
pub(super) struct RequestCost {
    request: &'static str,
    pub(super) cpu_ms: f64,
    times_echo: f64,
    per_second: f64,
    /// The latency that a single client sees.
    median_ms: f64,
    p99_ms: f64,
    /// The node's stages, and last the rest: the router, both hops, and the idle cluster.
    stages: Vec<StageCost>,
}

#[derive(Debug, Serialize)]
struct StageCost {
    stage: String,
    cpu_ms: f64,
}

impl RequestCost {
    pub(super) fn new(request: &'static str, usage: &CpuUsage, sent: u32, time: Duration) -> Self {
        let to_ms = |seconds: f64| 1000.0 * seconds / f64::from(sent.max(1));
        let rest = usage.whole - usage.stages.iter().map(|(_, seconds)| seconds).sum::<f64>();
        let stages = usage.stages.iter().cloned().chain([("rest".to_owned(), rest)]);
        Self {
            request,
            cpu_ms: to_ms(usage.whole),
            times_echo: 1.0,
            median_ms: 0.0,
            p99_ms: 0.0,
            per_second: f64::from(sent) / time.as_secs_f64(),
            stages: stages
                .map(|(stage, seconds)| StageCost { stage, cpu_ms: to_ms(seconds) })
                .collect(),
        }
    }

    pub(super) fn with_latencies(self, mut latencies: Vec<Duration>) -> Self {
        latencies.sort_unstable();
        let find_ms = |percent: usize| {
            latencies
                .get(latencies.len() * percent / 100)
                .map_or(0.0, |time| 1000.0 * time.as_secs_f64())
        };
        Self { median_ms: find_ms(50), p99_ms: find_ms(99), ..self }
    }
}

/// The cost of pgvector's search for the best 100 items.
#[derive(Debug, Serialize)]
pub(super) struct SearchCost {
    pub(super) cpu_ms: f64,
    pub(super) vectors: usize,
    pub(super) dimensions: usize,
}

#[derive(Debug, Serialize)]
pub(in crate::bench) struct CpuReport {
    requests: Vec<RequestCost>,
    pgvector: Option<SearchCost>,
}

impl CpuReport {
    /// The first request is the echo.
    pub(super) fn new(mut requests: Vec<RequestCost>, pgvector: Option<SearchCost>) -> Self {
        let echo_ms = requests.first().map_or(1.0, |echo| echo.cpu_ms);
        for cost in &mut requests {
            cost.times_echo = cost.cpu_ms / echo_ms;
        }
        Self { requests, pgvector }
    }
}

impl fmt::Display for CpuReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:28} {:>7} {:>6} {:>8}  ",
            "CPU a request, in ms", "all", "echoes", "a second"
        )?;
        let stages = self.requests.iter().take(1).flat_map(|cost| &cost.stages);
        stages.into_iter().try_for_each(|it| write!(f, " {:>7}", it.stage))?;
        write!(f, "   one client's median / p99")?;
        for cost in &self.requests {
            let RequestCost { request, cpu_ms, times_echo, per_second, stages, .. } = cost;
            write!(f, "\n{request:28} {cpu_ms:7.3} {times_echo:6.2} {per_second:8.0}  ")?;
            stages.iter().try_for_each(|it| write!(f, " {:7.3}", it.cpu_ms))?;
            write!(f, "   {:.2} / {:.2}", cost.median_ms, cost.p99_ms)?;
        }
        let (Some(SearchCost { cpu_ms, vectors, dimensions }), Some(echo)) =
            (&self.pgvector, self.requests.first())
        else {
            return Ok(());
        };
        let name = "pgvector's search alone";
        let times_echo = cpu_ms / echo.cpu_ms;
        write!(
            f,
            "\n{name:28} {cpu_ms:7.3} {times_echo:6.2}   in {vectors} vectors of {dimensions} values"
        )
    }
}
