//! The promise that acknowledged events, interests and items are still there.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use bailiwick_cli_client::ApiClient;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::v1;
use bailiwick_tests::cluster::Cluster;
use bailiwick_tests::person::TestUser;
use bailiwick_tests::wait::eventually;
use serde_json::Value;
use tokio::time::sleep;

use crate::write_history::{HistoryEntries, UserWrites};

/// Buffered events may need this long to arrive.
const DELIVERY_TIME_MAX: Duration = Duration::from_secs(30);
const LONG: Duration = Duration::from_secs(60);

/// Returns the acknowledged writes that are missing.
pub async fn check(cluster: &Cluster, entries: &HistoryEntries) -> Vec<String> {
    let mut found = Vec::new();
    for (name, writes) in &entries.users {
        let user = TestUser::new(cluster, name, "EU-DE");
        found.extend(check_events(&user, name, writes).await);
        found.extend(check_interest(&user, name, writes).await);
    }
    found.extend(check_items(cluster, entries).await);
    found
}

async fn check_events(user: &TestUser<'_>, name: &str, writes: &UserWrites) -> Option<String> {
    let began = Instant::now();
    loop {
        let kept = eventually("an export", LONG, || user.export()).await.0.events;
        let kept: BTreeSet<String> = kept.into_iter().map(|event| event.id).collect();
        let lost = find_lost_events(name, writes, &kept);
        if lost.is_none() || began.elapsed() > DELIVERY_TIME_MAX {
            return lost;
        }
        sleep(Duration::from_millis(100)).await;
    }
}

/// Returns the acknowledged events that are not stored.
pub fn find_lost_events(
    name: &str,
    writes: &UserWrites,
    kept: &BTreeSet<String>,
) -> Option<String> {
    let missing: Vec<_> =
        writes.acknowledged.iter().filter(|(id, _)| !kept.contains(*id)).collect();
    let count = missing.len();
    (count > 0).then(|| format!("{name}: {count} acknowledged events are lost: {missing:?}"))
}

/// Checks that the stored interest is the last acknowledged one, or one that was sent after it.
async fn check_interest(user: &TestUser<'_>, name: &str, writes: &UserWrites) -> Option<String> {
    let due = writes.interest_acknowledged?;
    let client = user.client_at("eu");
    let (stored, _) = eventually("the interests", LONG, || async {
        client.get::<Value>("/v1/me/interests").await.map_err(|error| error.to_string())
    })
    .await;
    let stored = stored
        .pointer("/categories/0")
        .and_then(Value::as_str)
        .and_then(|text| text.strip_prefix("c-"));
    let stored: Option<u64> = stored.and_then(|number| number.parse().ok());
    let valid = stored.is_some_and(|stored| stored >= due && Some(stored) <= writes.interest_sent);
    (!valid).then(|| format!("{name}: interest {due} was acknowledged, {stored:?} is kept"))
}

/// Checks that the acknowledged items are stored. A replica may lag, so a missing item is requested again.
async fn check_items(cluster: &Cluster, entries: &HistoryEntries) -> Vec<String> {
    let operator = cluster.operator_client("in");
    let began = Instant::now();
    let mut found = Vec::new();
    for (item, number) in &entries.items {
        while !is_stored(&operator, item, &number.to_string()).await {
            if began.elapsed() > DELIVERY_TIME_MAX {
                found.push(format!("item {item} was acknowledged, but is lost or changed"));
                break;
            }
            sleep(Duration::from_millis(100)).await;
        }
    }
    found
}

async fn is_stored(operator: &ApiClient, item: &str, title: &str) -> bool {
    let path = format!("/v1/items/{item}");
    let (kept, _) = eventually("an item is asked for", LONG, || async {
        match operator.get::<v1::Item>(&path).await {
            Ok(item) => Ok(Some(item)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error.to_string()),
        }
    })
    .await;
    kept.is_some_and(|kept| kept.title == title)
}
