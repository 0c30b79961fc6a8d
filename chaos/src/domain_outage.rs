//! Takes a whole domain away under load. The other domains must answer its users as the packs allow, and must store
//! nothing about them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bailiwick_proto::v1;
use bailiwick_tests::catalog;
use bailiwick_tests::cluster::Cluster;
use bailiwick_tests::person::{TestUser, recommend_request};
use bailiwick_tests::wait::{eventually, percentile};
use futures::future::{join, join_all};
use tokio::time::sleep;

use crate::fault::{ClusterFault, FaultTarget, start_cluster};
use crate::netns::NetworkNamespaces;
use crate::report::ScenarioReport;
use crate::workload::{grant_consent, is_without_home, record_answer, user_names};
use crate::write_history::WriteHistory;
use crate::{ChaosError, invariants};

const USER_COUNT: usize = 6;
/// The pause between two requests of a client.
const REQUEST_INTERVAL: Duration = Duration::from_millis(10);
/// Until the loss is detected, answers may take half their deadline. The reported latencies start after this time.
const DETECTION_TIME: Duration = Duration::from_secs(3);
/// The domain must be back in full service this long after its restart.
const RECOVERY_TIME_MAX: Duration = Duration::from_secs(5);
const LONG: Duration = Duration::from_secs(60);

/// The arguments of `bailiwick-chaos home-gone`.
#[derive(Debug, Clone, clap::Args)]
pub struct DomainOutageArgs {
    /// Seconds for which the domain is gone.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(5..=3600))]
    pub seconds: u64,
    /// Cut the links between the domain and the others instead of killing its nodes. Needs root.
    #[arg(long)]
    pub cut: bool,
}

/// Takes `eu` away for a while. Meanwhile its users send requests to the other edges, and every answer is checked.
///
/// # Errors
/// [`ChaosError`] if no cluster can be started, or if links should be cut and there are no namespaces.
pub async fn run(
    args: &DomainOutageArgs,
    namespaces: Option<&NetworkNamespaces>,
) -> Result<ScenarioReport, ChaosError> {
    let state = tempfile::tempdir()?;
    let cluster = start_cluster(namespaces, &state.path().join("state"), &[])?;
    let target = FaultTarget { cluster: &cluster, namespaces };
    let fault = if args.cut { ClusterFault::CutOff } else { ClusterFault::DomainGone };
    if fault.needs_namespaces() && namespaces.is_none() {
        return Err(ChaosError::NeedsNamespaces);
    }
    let users = user_names(USER_COUNT);
    let mut run = ScenarioReport::new("home-gone", 0);
    catalog::load(&cluster).await;
    grant_consent(&cluster, &users).await;
    let history = Arc::new(WriteHistory::default());
    let stop = Arc::new(AtomicBool::new(false));
    let asking = join_all(
        ["us", "in"].map(|at| request_until_stopped(&cluster, &users, at, &history, &stop)),
    );
    let losing = async {
        sleep(Duration::from_secs(1)).await;
        let gone = Instant::now();
        let duration = Duration::from_secs(args.seconds);
        target.inject_domain_fault(fault, "eu", duration).await;
        target.restore_domain("eu");
        let back = wait_for_home(&cluster, &users).await;
        sleep(Duration::from_secs(1)).await;
        stop.store(true, Ordering::SeqCst);
        (gone, back)
    };
    let (answers, (gone, back)) = join(asking, losing).await;
    run.record_heal_time(back);
    let answers: Vec<TimedAnswer> = answers.into_iter().flatten().collect();
    let entries = history.lock_entries().clone();
    let mut found = entries.violations.clone();
    found.extend(entries.failures.iter().map(|(why, times)| format!("{times} x {why}")));
    if back > RECOVERY_TIME_MAX {
        found.push(format!("full service came back after {:.1} s", back.as_secs_f64()));
    }
    run.notes.extend(summarize_latency(
        &answers,
        gone + DETECTION_TIME,
        Duration::from_secs(args.seconds) - DETECTION_TIME,
    ));
    found.extend(invariants::check(&cluster, &entries).await);
    run.record_fault(0, entries.answers, found);
    Ok(run)
}

/// A request: its send time, its latency, and whether the answer came without the user's home.
struct TimedAnswer {
    at: Instant,
    took: Duration,
    without_home: bool,
}

async fn request_until_stopped(
    cluster: &Cluster,
    users: &[String],
    at: &str,
    history: &WriteHistory,
    stop: &AtomicBool,
) -> Vec<TimedAnswer> {
    let mut answers = Vec::new();
    for name in users.iter().cycle() {
        if stop.load(Ordering::SeqCst) {
            break;
        }
        let user = TestUser::new(cluster, name, "EU-DE");
        let began = Instant::now();
        let answer = user.client_at(at).post("/v1/recommendations", &recommend_request(5)).await;
        answers.extend(answer.as_ref().ok().map(|answer: &v1::RecommendResponse| TimedAnswer {
            at: began,
            took: began.elapsed(),
            without_home: is_without_home(answer),
        }));
        record_answer(history, at, &answer);
        sleep(REQUEST_INTERVAL).await;
    }
    answers
}

/// Waits until every edge uses the users' profiles again, and home accepts their events.
async fn wait_for_home(cluster: &Cluster, users: &[String]) -> Duration {
    let began = Instant::now();
    for (number, name) in users.iter().enumerate() {
        let user = TestUser::new(cluster, name, "EU-DE");
        for at in ["eu", "us", "in"] {
            eventually("a profile is used again", LONG, || async {
                let answer =
                    user.client_at(at).post("/v1/recommendations", &recommend_request(5)).await;
                let answer: v1::RecommendResponse = answer.map_err(|error| error.to_string())?;
                let variant = answer.decision.map(|decision| decision.variant).unwrap_or_default();
                if variant == "profile_std" { Ok(()) } else { Err(variant) }
            })
            .await;
        }
        let event = serde_json::json!([{ "id": format!("back-{number}"), "item": "drama-1", "kind": "view" }]);
        eventually("an event is taken again", LONG, || async {
            let raw = user.send_events("eu", &event).await?;
            if raw.status.as_u16() == 200 { Ok(()) } else { Err(raw.status.to_string()) }
        })
        .await;
    }
    began.elapsed()
}

fn summarize_latency(answers: &[TimedAnswer], from: Instant, duration: Duration) -> Vec<String> {
    let without = answers.iter().filter(|answer| answer.without_home).count();
    let after: Vec<Duration> = answers
        .iter()
        .filter(|answer| answer.at >= from && answer.at < from + duration)
        .map(|answer| answer.took)
        .collect();
    let worst = answers.iter().map(|answer| answer.took).max().unwrap_or_default();
    let mut notes = vec![format!(
        "{} answered, {without} of them without home; the slowest took {:.0} ms",
        answers.len(),
        worst.as_secs_f64() * 1e3
    )];
    if !after.is_empty() {
        notes.push(format!(
            "once the loss was noticed: p50 {:.1} ms, p99 {:.1} ms",
            percentile(&after, 50).as_secs_f64() * 1e3,
            percentile(&after, 99).as_secs_f64() * 1e3
        ));
    }
    notes
}
