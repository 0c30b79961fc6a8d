//! A simulated cluster as the host of a [`Shop`](super::shop::Shop).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use bailiwick_auth::generate_server_key;
use bailiwick_core::ids::UnixMillis;
use bailiwick_ledger::SigningKey;
use bailiwick_proto::edge::operation::Action;
use bailiwick_proto::v1::ServerKey;
use bailiwick_testnode::APP;
use tokio::time::Instant;

use super::client::SimResponse;
use super::cluster::{SimCluster, SimTokens};
use super::node::read_clock;
use super::router::EmbeddedRouter;
use super::shop::ShopHost;
use super::staff::staff_key;
use super::trace::SimTrace;
use super::wire::SimLinks;

/// The parts of a simulated cluster that a shop reaches. They outlive the faults of its nodes.
pub struct SimShopHost {
    routers: BTreeMap<String, Arc<EmbeddedRouter>>,
    tokens: SimTokens,
    links: SimLinks,
    /// The nodes of `eu`, which take an operator's orders.
    operated_nodes: Vec<SocketAddr>,
    trace: SimTrace,
    began: Instant,
}

impl SimShopHost {
    /// Creates the host on a cluster.
    pub fn new(cluster: &SimCluster) -> Self {
        Self {
            routers: cluster.routers.clone(),
            tokens: cluster.tokens.clone(),
            links: cluster.links.clone(),
            operated_nodes: cluster
                .nodes_in("eu")
                .map(|node| node.setup().config.listen_edge)
                .collect(),
            trace: cluster.trace.clone(),
            began: cluster.began,
        }
    }

    /// Gives an order to one node after the other. Returns whether one has followed it.
    async fn give_order(&self, action: Action) -> bool {
        for address in &self.operated_nodes {
            if self.links.give_order(*address, action.clone()).await {
                return true;
            }
        }
        false
    }
}

impl ShopHost for SimShopHost {
    const TAKES_VECTORS: bool = false;

    async fn send(&self, edge: &str, request: http::Request<String>) -> SimResponse {
        let line = format!("shop@{edge} {} {}", request.method(), request.uri());
        let Some(router) = self.routers.get(edge) else { return SimResponse::unreachable() };
        let answer = router.send(request).await;
        self.trace.add_line(format_args!("{line}: {}", answer.summarize()));
        answer
    }

    fn mint_token(&self, subject: &str, home: &str, scopes: &str) -> String {
        self.tokens.mint(subject, home, scopes).unwrap_or_default()
    }

    async fn create_key(&self, name: &str) -> Option<String> {
        let (secret, hash) = generate_server_key(&"eu".parse().ok()?)?;
        let scopes = ["recommend", "events", "person"].map(String::from).into();
        let key = ServerKey {
            name: name.into(),
            hash,
            scopes,
            client: APP.into(),
            quota: 1000,
            ..ServerKey::default()
        };
        self.give_order(Action::AddServerKey(key)).await.then_some(secret)
    }

    async fn revoke_key(&self, name: &str) -> bool {
        self.give_order(Action::RevokeServerKey(name.into())).await
    }

    fn staff_keys(&self) -> [SigningKey; 3] {
        [0, 1, 2].map(staff_key)
    }

    fn now(&self) -> UnixMillis {
        read_clock(self.began)
    }
}
