//! Waits until the cluster is ready.

use std::time::{Duration, Instant};

use bailiwick_cli_client::dev::DevTokenMinter;
use bailiwick_cli_client::{ApiClient, ClientError};
use bailiwick_proto::v1;
use indicatif::ProgressBar;
use serde::Deserialize;
use tokio::time::sleep;

use crate::dev::error::DevError;
use crate::dev::plan::{ClusterPlan, DomainPlan};

/// A cluster that needs longer than this has a fault.
const READY_TIMEOUT: Duration = Duration::from_secs(120);
/// A healthy start passes through states such as "no peer answers". So their advice is shown only after this time.
const ADVICE_DELAY: Duration = Duration::from_secs(30);
/// A region that was cut off serves again within this time.
const RETURN_TIMEOUT: Duration = Duration::from_secs(60);
/// The pause between two checks.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ReadinessReport {
    ready: bool,
    pending: Vec<String>,
}

pub(in crate::dev) async fn wait_until_ready(
    plan: &ClusterPlan,
    tokens: &DevTokenMinter,
    progress: &ProgressBar,
) -> Result<(), DevError> {
    let began = Instant::now();
    let nodes = plan.nodes().map(|node| (node.name.clone(), node.admin_address));
    let routers = plan.routers().map(|r| (format!("the router of {}", r.domain), r.admin_address));
    let mut waiting: Vec<(String, std::net::SocketAddr)> = nodes.chain(routers).collect();
    let all = waiting.len();
    while let Some((name, address)) = waiting.first() {
        let pending = fetch_pending(*address).await;
        if pending.is_empty() {
            waiting.remove(0);
            progress.set_message(format!("{} of {all} are ready", all - waiting.len()));
            continue;
        }
        if began.elapsed() > ADVICE_DELAY {
            progress.set_message(format!("{name}: {}", pending.join(", ")));
        }
        if began.elapsed() > READY_TIMEOUT {
            let pending = format!("{name}: {}", pending.join(", "));
            return Err(DevError::NotReady { after: READY_TIMEOUT, pending });
        }
        sleep(POLL_INTERVAL).await;
    }
    for router in plan.routers() {
        let home = router.jurisdiction()?;
        let client =
            ApiClient::new(&router.url())?.with_token(&tokens.mint_operator_token(&home)?)?;
        while !has_all_packs(&client).await.unwrap_or(false) {
            if began.elapsed() > READY_TIMEOUT {
                let pending = format!("the router of {}: it lacks packs", router.domain);
                return Err(DevError::NotReady { after: READY_TIMEOUT, pending });
            }
            sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

/// Waits until the running domains serve together, after one has started again. Returns false if that takes too long.
pub(in crate::dev) async fn wait_until_rejoined(running: &[&DomainPlan]) -> bool {
    let rejoined = async {
        for domain in running {
            while !has_rejoined(domain, running).await.unwrap_or(false) {
                sleep(POLL_INTERVAL).await;
            }
        }
    };
    tokio::time::timeout(RETURN_TIMEOUT, rejoined).await.is_ok()
}

/// Returns whether a domain's nodes are ready, and its router reaches every running domain.
async fn has_rejoined(domain: &DomainPlan, running: &[&DomainPlan]) -> Result<bool, ClientError> {
    for node in &domain.nodes {
        if !fetch_pending(node.admin_address).await.is_empty() {
            return Ok(false);
        }
    }
    let listed: v1::ListEdgesResponse =
        ApiClient::new(&domain.router.url())?.get("/v1/edges").await?;
    Ok(running.iter().all(|other| {
        listed.edges.iter().any(|edge| edge.domain == other.router.domain && !edge.is_down)
    }))
}

/// A router is ready with its first packs, and learns of later ones within a second.
async fn has_all_packs(router: &ApiClient) -> Result<bool, ClientError> {
    let stored: v1::LawStatus = router.get("/v1/policies/status").await?;
    let held: v1::ListPoliciesResponse = router.get("/v1/policies").await?;
    Ok(held.policies.len() == stored.packs.iter().filter(|pack| pack.state != "withdrawn").count())
}

/// Returns the steps that a process still waits for. The list is empty if the process is ready.
async fn fetch_pending(address: std::net::SocketAddr) -> Vec<String> {
    let Ok(client) = ApiClient::new(&format!("http://{address}")) else {
        return vec!["its address is not well-formed".into()];
    };
    let client = client.with_deadline(Duration::from_secs(2));
    match client.send(http::Method::GET, "/readyz", bytes::Bytes::new()).await {
        Ok(raw) if raw.status.is_success() => Vec::new(),
        Ok(raw) => {
            let read: ReadinessReport = serde_json::from_slice(&raw.body).unwrap_or_default();
            if read.pending.is_empty() { vec!["not ready".into()] } else { read.pending }
        }
        Err(error) => vec![error.to_string()],
    }
}
