//! Each domain is alone for days, one after the other.
//!
//! The cluster lives through the first minute of each day. The rest of the day passes in one step, for clocks and timers
//! alike. So leases end, and the daily expiry and rewrite come due.

use std::time::Duration;

use bailiwick_proto::edge::operation::Action;
use bailiwick_proto::v1;
use bailiwick_testnode::APP;
use http::Method;
use serde_json::json;
use tokio::time::{advance, sleep};

use super::new_keys::order_all;
use super::{FaultInjector, SimCluster, SimError, cut_off_domain};
use crate::sim::checks::{STANDS_ALONE, recovers};
use crate::sim::client::SimClient;
use crate::sim::cluster::ROUTERS;

const DAY: Duration = Duration::from_secs(86_400);
const DAYS_ALONE: u32 = 3;
/// The days that a run skips at most.
pub(in crate::sim) const DAYS_MAX: Duration = DAY.saturating_mul(DAYS_ALONE * ROUTERS.len() as u32);
/// Enough for elections, and for a node to start alone.
const MORNING: Duration = Duration::from_secs(30);

impl FaultInjector {
    pub(in crate::sim) async fn cut_for_days(
        &mut self,
        cluster: &mut SimCluster,
    ) -> Result<(), SimError> {
        for (_, domain, home) in ROUTERS {
            if cluster.routers.contains_key(domain) {
                self.count += 1;
                self.live_alone(cluster, domain, home).await?;
            }
        }
        Ok(())
    }

    async fn live_alone(
        &mut self,
        cluster: &mut SimCluster,
        domain: &str,
        home: &str,
    ) -> Result<(), SimError> {
        cluster.trace.add_line(format_args!("FAULT days around {domain}"));
        let consent = json!({"consent": "granted"});
        open_diary(cluster, domain, home)?.send(Method::PUT, "/v1/me/consent", &consent).await;
        cut_off_domain(&cluster.links, &cluster.list_processes(), domain);
        for day in 1..=DAYS_ALONE {
            advance(DAY).await;
            if day == 2 {
                self.cut_power_of_domain(cluster, domain).await?;
            }
            sleep(MORNING).await;
            self.check_sides(cluster, domain).await?;
            let events = json!({"events": [{"id": format!("day-{day}"), "kind": "like", "item": "shelf-1"}]});
            open_diary(cluster, domain, home)?.send(Method::POST, "/v1/events", &events).await;
            let name = format!("day-{day}");
            let hash = vec![u8::try_from(day).unwrap_or_default(); 32];
            let key = v1::ServerKey {
                name,
                hash,
                scopes: vec!["recommend".into()],
                client: APP.into(),
                quota: 1,
                ..Default::default()
            };
            order_all(cluster, domain, Action::AddServerKey(key)).await?;
        }
        cluster.links.heal();
        let mut found: Vec<_> = recovers::check(cluster).await.err().into_iter().collect();
        found.extend(find_lost_days(cluster, domain, home).await?);
        for message in found {
            self.observer.record_violation(STANDS_ALONE, message);
        }
        Ok(())
    }
}

/// Returns the client of a resident who sends one event each day.
fn open_diary(cluster: &SimCluster, domain: &str, home: &str) -> Result<SimClient, SimError> {
    let router = cluster.routers.get(domain).ok_or_else(|| SimError::from_error("no router"))?;
    Ok(SimClient::new(router, &cluster.tokens.mint("diarist", home, "events person")?))
}

/// Returns each day whose event the export lacks, or whose server key some node's ledger lacks.
async fn find_lost_days(
    cluster: &SimCluster,
    domain: &str,
    home: &str,
) -> Result<Vec<String>, SimError> {
    let export = open_diary(cluster, domain, home)?.get("/v1/me/export").await;
    let is_kept = |name: &String| {
        let mut cores = cluster.nodes.values().filter_map(|node| node.core());
        String::from_utf8_lossy(&export.body).contains(name)
            && cores.all(|core| {
                let view = core.components().control.view();
                view.shared_ledger
                    .server_keys()
                    .iter()
                    .any(|key| key.domain == domain && key.name == *name)
            })
    };
    let lost = (1..=DAYS_ALONE).map(|day| format!("day-{day}")).filter(|name| !is_kept(name));
    Ok(lost.map(|name| format!("{domain} has lost {name}")).collect())
}
