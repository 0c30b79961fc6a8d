//! A cut that outlasts all leases. Each side must serve its own users as before, and no others.

use std::time::Duration;

use bailiwick_core::ids::GroupId;
use bailiwick_core::placement::{VoterRule, choose_members};
use bailiwick_proto::edge::operation::Action;
use bailiwick_proto::v1;
use http::Method;
use rand::RngExt as _;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::new_keys::order_all;
use super::rebirth::list_sites;
use super::{FaultInjector, SimCluster, SimError, cut_off_domain};
use crate::sim::checks::STANDS_ALONE;
use crate::sim::client::SimClient;
use crate::sim::cluster::ROUTERS;

/// The two parts of the cut, in seconds. The second is enough for a node to start alone.
const FIRST_PART_S: std::ops::Range<u64> = 35..45;
const SECOND_PART: Duration = Duration::from_secs(30);
/// The drift of a domain's clocks during the cut, in milliseconds.
const DRIFT_MS: std::ops::Range<i64> = -20_000..20_000;

impl FaultInjector {
    pub(super) async fn cut_for_long(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        let victim = self.pick_node(cluster);
        let alone = cluster.find_node(victim.as_str())?.domain().to_owned();
        cluster.trace.add_line(format_args!("  around {alone}"));
        cut_off_domain(&cluster.links, &cluster.list_processes(), &alone);
        sleep(Duration::from_secs(self.dice.random_range(FIRST_PART_S))).await;
        if self.dice.random() {
            let drift_ms = self.dice.random_range(DRIFT_MS);
            cluster.trace.add_line(format_args!("  {alone} drifts by {drift_ms} ms"));
            for node in cluster.nodes_in(&alone) {
                node.set_clock_skew(drift_ms);
            }
        }
        if self.dice.random() {
            let number = self.spread_key(cluster, &alone).await?;
            order_all(cluster, &alone, Action::UseReceiptKey(number)).await?;
        }
        if self.dice.random() {
            self.cut_power_of_domain(cluster, &alone).await?;
        }
        sleep(SECOND_PART).await;
        self.check_sides(cluster, &alone).await?;
        cluster.links.heal();
        // The operator sets the clocks only once the nodes have met again.
        self.wait_duration().await;
        for node in cluster.nodes_in(&alone) {
            node.set_clock_skew(0);
        }
        Ok(())
    }

    pub(super) async fn cut_power_of_domain(
        &mut self,
        cluster: &mut SimCluster,
        domain: &str,
    ) -> Result<(), SimError> {
        let names: Vec<_> = cluster.nodes_in(domain).map(|node| node.name().clone()).collect();
        for name in &names {
            let rows = self.pick_data_loss();
            self.cut_power(cluster, name, rows).await?;
        }
        for name in &names {
            self.start_node(cluster, name).await?;
        }
        Ok(())
    }

    pub(super) async fn check_sides(
        &self,
        cluster: &SimCluster,
        alone: &str,
    ) -> Result<(), SimError> {
        let cores = cluster.nodes.values().filter_map(|node| node.core());
        let mut found: Vec<_> =
            cores.flat_map(|core| core.services().cluster.unready_reasons()).collect();
        let rule = VoterRule::NoDomainMajority;
        let voters = choose_members(&GroupId::Catalog(0), &list_sites(cluster), rule).voters;
        let own_votes = voters.iter().filter(|node| node.domain.as_str() == alone).count();
        // An erased user's event would count as one from before the erasure.
        let name = format!("robinson-{}", cluster.began.elapsed().as_secs());
        for (edge, router) in &cluster.routers {
            let side_votes = if edge == alone { own_votes } else { voters.len() - own_votes };
            for (_, domain, home) in ROUTERS {
                let scopes = "recommend events person items:write";
                let user = SimClient::new(router, &cluster.tokens.mint(&name, home, scopes)?);
                let faults = if domain == edge {
                    check_resident(&user, side_votes * 2 <= voters.len()).await
                } else if domain == alone || edge == alone {
                    check_variant(&user, "editorial").await.into_iter().collect()
                } else {
                    Vec::new()
                };
                found.extend(faults.into_iter().map(|fault| format!("{home} at {edge}: {fault}")));
            }
        }
        for message in found {
            self.observer.record_violation(STANDS_ALONE, message);
        }
        Ok(())
    }
}

async fn check_resident(user: &SimClient, lacks_majority: bool) -> Vec<String> {
    let mut found = Vec::new();
    let events = json!({"events": [{"id": "friday", "kind": "like", "item": "shelf-1"}]});
    for (method, path, body, expected) in [
        (Method::PUT, "/v1/me/consent", json!({"consent": "granted"}), "granted"),
        (Method::POST, "/v1/events", events, "linked@"),
        (Method::GET, "/v1/me/export", Value::Null, "friday"),
        (Method::POST, "/v1/recommendations", json!({}), r#""variant":"profile_"#),
        (Method::DELETE, "/v1/me", Value::Null, "signature"),
    ] {
        let answer = user.send(method, path, &body).await;
        let text = String::from_utf8_lossy(&answer.body);
        found.extend(
            (!answer.status.is_success() || !text.contains(expected))
                .then(|| format!("{path}: {text:.300}")),
        );
        // A replica may answer by rows that are a second old.
        sleep(Duration::from_secs(1)).await;
    }
    if lacks_majority {
        let item = json!({"item": "raft", "title": "A raft"}).to_string();
        let answer = user
            .send_text(Method::PUT, "/v1/items", "application/x-ndjson", item)
            .await
            .summarize();
        found.extend((!answer.starts_with("503 the catalog has no majority")).then_some(answer));
    }
    found
}

async fn check_variant(user: &SimClient, expected: &str) -> Option<String> {
    let answer = user.send(Method::POST, "/v1/recommendations", &json!({})).await;
    let variant = answer
        .parse_body::<v1::RecommendResponse>()
        .and_then(|list| list.decision)
        .map(|it| it.variant);
    (variant.as_deref() != Some(expected)).then(|| format!("{variant:?}, {}", answer.summarize()))
}
