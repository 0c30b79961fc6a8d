//! Two of three nodes are down for longer than a lease. The survivor answers each list, and buffers the events of its
//! own users. It is down while the others return, so those users can change their minds before the delivery.

use std::time::Duration;

use http::Method;
use rand::seq::SliceRandom as _;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{DataLoss, FaultInjector, SimCluster, SimError};
use crate::sim::checks::SURVIVOR_SERVES;
use crate::sim::client::{SimClient, SimResponse};

/// The time in which a router notices dead nodes.
const NOTICE_TIME: Duration = Duration::from_secs(3);
const LEASE: Duration = Duration::from_secs(60);
/// Enough for elections, and for the delivery of a minute's events.
const RETURN_TIME: Duration = Duration::from_secs(25);

fn open_client(cluster: &SimCluster, name: &str, home: &str) -> Result<SimClient, SimError> {
    let router =
        cluster.routers.get("eu").ok_or_else(|| SimError::Component("eu has no router".into()))?;
    Ok(SimClient::new(router, &cluster.tokens.mint(name, home, "recommend events person")?))
}

async fn put_consent(user: &SimClient, consent: &str) -> SimResponse {
    user.send(Method::PUT, "/v1/me/consent", &json!({"consent": consent})).await
}

async fn ask_list(user: &SimClient) -> SimResponse {
    user.send(Method::POST, "/v1/recommendations", &json!({})).await
}

async fn send_like(user: &SimClient) -> SimResponse {
    let events = json!({"events": [{"id": "undecided", "kind": "like", "item": "shelf-1"}]});
    user.send(Method::POST, "/v1/events", &events).await
}

impl FaultInjector {
    pub(super) async fn lose_quorum(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        let staying = open_client(cluster, "staying", "EU-DE")?;
        let refusing = open_client(cluster, "refusing", "EU-DE")?;
        let erasing = open_client(cluster, "erasing", "EU-DE")?;
        let visiting = open_client(cluster, "visiting", "US-CA")?;
        let residents = [&staying, &refusing, &erasing];
        for user in residents {
            self.check_answer(&put_consent(user, "granted").await, 200, "granted");
        }
        let mut lost: Vec<_> = cluster.nodes_in("eu").map(|node| node.name().clone()).collect();
        lost.shuffle(&mut self.dice);
        let Some(survivor) = lost.pop() else { return Ok(()) };
        for name in &lost {
            self.cut_power(cluster, name, DataLoss::Nothing).await?;
        }
        sleep(NOTICE_TIME).await;
        let began = Instant::now();
        while began.elapsed() < LEASE {
            self.check_answer(&ask_list(&staying).await, 200, "variant");
            sleep(Duration::from_secs(1)).await;
        }
        for user in residents {
            self.check_answer(&ask_list(user).await, 200, r#""variant":"editorial""#);
            self.check_answer(&send_like(user).await, 202, "buffer@eu");
        }
        self.check_answer(&send_like(&visiting).await, 503, "lease");

        self.cut_power(cluster, &survivor, DataLoss::Nothing).await?;
        for name in &lost {
            self.start_node(cluster, name).await?;
        }
        sleep(RETURN_TIME).await;
        self.check_answer(&put_consent(&refusing, "refused").await, 200, "refused");
        self.check_answer(
            &erasing.send(Method::DELETE, "/v1/me", &Value::Null).await,
            202,
            "signature",
        );
        sleep(Duration::from_secs(1)).await;
        self.check_answer(&put_consent(&erasing, "granted").await, 200, "granted");
        self.start_node(cluster, &survivor).await?;
        sleep(RETURN_TIME).await;
        self.check_answer(&staying.get("/v1/me/export").await, 200, "undecided");
        for user in [&refusing, &erasing] {
            self.check_answer(&user.get("/v1/me/export").await, 200, r#""events":[]"#);
        }
        Ok(())
    }

    fn check_answer(&self, answer: &SimResponse, status: u16, message: &str) {
        let text = String::from_utf8_lossy(&answer.body);
        if answer.status != status || !text.contains(message) {
            let fault =
                format!("{status} with {message} is due, not {}: {text:.300}", answer.status);
            self.observer.record_violation(SURVIVOR_SERVES, fault);
        }
    }
}
