//! Starts a training run on a cluster and waits for its model, or changes the served model.

mod error;
mod progress;

pub use error::LearnError;
pub use progress::format_progress;

use std::collections::BTreeSet;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::v1;
use tokio::time::{Instant, sleep};

use self::progress::RunProgress;
use crate::api::ApiClient;
use crate::error::ClientError;

/// The pause between two status requests.
const POLL_INTERVAL: Duration = Duration::from_millis(if cfg!(test) { 5 } else { 1000 });
/// The command gives up if the cluster does not answer for this long.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// The longest wait until a run that may have started shows.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The longest wait until all nodes serve the model. A node that needs longer has a fault.
const SERVING_TIMEOUT: Duration = Duration::from_secs(300);
/// The wait for a node that tells nothing of its lists. It may be busy building them, or down.
const SILENT_NODE_TIMEOUT: Duration = POLL_INTERVAL.saturating_mul(10);
const LEARNING_PATH: &str = "/v1/learning";

/// Returns the latest run, the served model and the other domains.
///
/// # Errors
/// The cluster's error.
pub async fn fetch_status(client: &ApiClient) -> Result<v1::LearningStatus, LearnError> {
    Ok(client.get(LEARNING_PATH).await?)
}

/// Serves the previous model again, and waits until every node of the circle does.
///
/// # Errors
/// [`LearnError::NotServed`] after a time limit, or the cluster's error.
pub async fn roll_back_model(client: &ApiClient) -> Result<v1::LearningStatus, LearnError> {
    let status = client.post("/v1/learning/rollback", &v1::RollBackModelRequest::default()).await?;
    wait_for_own_circle(client, status).await
}

/// Serves the model that waits after its review. `by` names the team that makes the decision.
///
/// # Errors
/// As [`roll_back_model`], or [`LearnError::NothingWaits`].
pub async fn release_model(
    client: &ApiClient,
    by: String,
) -> Result<v1::LearningStatus, LearnError> {
    let model = fetch_status(client).await?.waiting.ok_or(LearnError::NothingWaits)?.sha256;
    let status =
        client.post("/v1/learning/release", &v1::ReleaseModelRequest { model, by }).await?;
    wait_for_own_circle(client, status).await
}

/// Changes what the router's domain sends to other domains, or takes from them.
///
/// # Errors
/// The cluster's error.
pub async fn set_sharing(
    client: &ApiClient,
    request: &v1::SetSharingRequest,
) -> Result<v1::LearningStatus, LearnError> {
    Ok(client.post("/v1/learning/sharing", request).await?)
}

/// Starts a run in each circle, or joins those under way. Then waits until every node serves its domain's model, and
/// lists that were built after the run, with what other domains have sent. `say` receives progress messages.
///
/// # Errors
/// [`LearnError::RunFailed`] if the run fails, or builds neither a model nor lists; [`LearnError::NotStarted`] or [`LearnError::NotServed`] after a time
/// limit, or the cluster's error.
pub async fn run(
    client: &ApiClient,
    request: &v1::StartLearningRequest,
    mut say: impl FnMut(&str),
) -> Result<v1::LearningStatus, LearnError> {
    let earlier_run = start_or_join(client, request, &mut say).await?;
    let mut progress = RunProgress::default();
    let mut last_answer = Instant::now();
    let began = Instant::now();
    loop {
        match client.get::<v1::LearningStatus>(LEARNING_PATH).await {
            Ok(status) => {
                last_answer = Instant::now();
                let run = status.run.clone().filter(|run| Some(&run.run) != earlier_run.as_ref());
                if run.is_none() && began.elapsed() > START_TIMEOUT {
                    return Err(LearnError::NotStarted { after: START_TIMEOUT });
                }
                let ended = run.map_or(Ok(false), |_| progress.follow_runs(&status, &mut say));
                if !matches!(ended, Ok(false)) {
                    // A domain without a model still gets lists, such as those of its orders.
                    let served = wait_until_served(client, status, SERVING_TIMEOUT).await;
                    return if served.as_ref().is_ok_and(has_only_lists) {
                        served
                    } else {
                        ended.and(served)
                    };
                }
            }
            Err(error) if last_answer.elapsed() > SILENCE_MAX => return Err(error.into()),
            Err(_) => {}
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Starts a run, or joins one that is under way. Returns the id of an earlier run, whose result says nothing about
/// this one. A node can report it until it learns of the new run.
async fn start_or_join(
    client: &ApiClient,
    request: &v1::StartLearningRequest,
    say: &mut impl FnMut(&str),
) -> Result<Option<String>, LearnError> {
    let earlier = fetch_latest_run(client).await?;
    let result: Result<v1::LearningStatus, ClientError> = client.post(LEARNING_PATH, request).await;
    let Err(error) = result else { return Ok(earlier.map(|run| run.run)) };
    match error.kind() {
        ErrorKind::Stale | ErrorKind::Refused => {
            let latest = fetch_latest_run(client).await?;
            if !latest.as_ref().is_some_and(is_running) {
                return Err(error.into());
            }
            say("a run is under way; waiting for it");
        }
        ErrorKind::Uncertain => say("no answer to the start of the run; looking whether it began"),
        _ => return Err(error.into()),
    }
    // A run that was under way before is the one to wait for, because the cluster starts no second one beside it.
    Ok(earlier.filter(|run| !is_running(run)).map(|run| run.run))
}

async fn fetch_latest_run(client: &ApiClient) -> Result<Option<v1::LearningRun>, ClientError> {
    Ok(client.get::<v1::LearningStatus>(LEARNING_PATH).await?.run)
}

/// Returns whether the runs lacked only people, and the router's domain has learned something by counting.
fn has_only_lists(status: &v1::LearningStatus) -> bool {
    let mut runs =
        status.domains.iter().filter_map(|domain| domain.run.as_ref()).chain(&status.run);
    runs.all(|run| run.phase != "failed" || run.lacks_people)
        && status.lists.is_some_and(|lists| lists != v1::LearnedLists::default())
}

fn is_running(run: &v1::LearningRun) -> bool {
    run.phase == "running"
}

/// Waits for the nodes with the router's model alone, because no other has changed.
async fn wait_for_own_circle(
    client: &ApiClient,
    status: v1::LearningStatus,
) -> Result<v1::LearningStatus, LearnError> {
    let served = wait_until_served(
        client,
        v1::LearningStatus { domains: Vec::new(), flows: Vec::new(), ..status },
        SERVING_TIMEOUT,
    )
    .await?;
    // A busy node can miss one request, and would then seem to serve no model.
    Ok(v1::LearningStatus { nodes: served.nodes, ..fetch_status(client).await? })
}

/// Lists each node with its domain's active model. A domain whose run is not done is not waited for.
fn list_nodes(
    status: &v1::LearningStatus,
) -> impl Iterator<Item = (&v1::NodeModel, Option<&v1::LearnedModel>)> {
    let done = status
        .domains
        .iter()
        .filter(|domain| domain.run.as_ref().is_some_and(|run| run.phase == "done"));
    let models =
        done.map(|domain| (&domain.nodes, &domain.active)).chain([(&status.nodes, &status.active)]);
    models.flat_map(|(nodes, active)| nodes.iter().map(move |node| (node, active.as_ref())))
}

fn list_expected_models(status: &v1::LearningStatus) -> BTreeSet<(String, String)> {
    list_nodes(status)
        .filter_map(|(node, model)| Some((node.node.clone(), model?.sha256.clone())))
        .collect()
}

/// Lists the nodes whose lists are older than the end of their domain's run. A run that broke is not waited for.
fn list_nodes_with_old_lists(status: &v1::LearningStatus) -> impl Iterator<Item = &str> {
    status.domains.iter().flat_map(|domain| {
        let ended = domain.run.as_ref().filter(|run| run.phase == "done" || run.lacks_people);
        let is_old = move |node: &&v1::NodeModel| {
            ended.zip(node.lists_run.as_ref()).is_some_and(|(run, lists)| run.run != *lists)
        };
        domain.nodes.iter().filter(is_old).map(|node| node.node.as_str())
    })
}

/// Waits until every node serves the model that is active in `status`, and lists that go with it.
async fn wait_until_served(
    client: &ApiClient,
    mut status: v1::LearningStatus,
    timeout: Duration,
) -> Result<v1::LearningStatus, LearnError> {
    let began = Instant::now();
    // A node that lags behind can report the model before this one as active. So the first answer decides.
    let expected = list_expected_models(&status);
    loop {
        let served: BTreeSet<_> =
            list_nodes(&status).map(|(node, _)| (&node.node, node.sha256.as_ref())).collect();
        let others = expected.iter().filter(|(node, model)| !served.contains(&(node, Some(model))));
        let missing =
            others.map(|(node, _)| node.as_str()).chain(list_nodes_with_old_lists(&status));
        let receivers = status.flows.iter().flat_map(|flow| &flow.waiting_nodes);
        let missing = missing.chain(receivers.map(String::as_str));
        let missing: Vec<_> = missing.collect::<BTreeSet<_>>().into_iter().collect();
        let mut nodes = status.domains.iter().flat_map(|domain| &domain.nodes);
        let awaits_answer = nodes.any(|node| node.lists_run.is_none())
            && began.elapsed() < SILENT_NODE_TIMEOUT.min(timeout);
        if missing.is_empty() && !awaits_answer {
            return Ok(status);
        }
        if began.elapsed() >= timeout {
            return Err(LearnError::NotServed { after: timeout, nodes: missing.join(", ") });
        }
        sleep(POLL_INTERVAL).await;
        if let Ok(fresh) = client.get(LEARNING_PATH).await {
            status = fresh;
        }
    }
}

#[cfg(test)]
mod tests;
