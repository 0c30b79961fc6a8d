//! Uploads the split's items and users to a cluster, as an app would send them.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bailiwick_cli_client::ApiClient;
use bailiwick_core::policy::AgeBand;
use bailiwick_core::ranking::ItemMetadata;
use bailiwick_demo::dev::TempCluster;
use bailiwick_proto::v1;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use super::EvalError;
use super::cluster::{DEADLINE, DomainRouter, create_operator_client, find_router, user_subject};
use crate::split::TrainTestSplit;

/// Users who are loaded in parallel. A group writes events that arrive together to disk together.
const CONCURRENT_USERS_MAX: usize = 128;
/// Items of one upload, and events of one request.
const ITEMS_PER_UPLOAD: usize = 1000;
const EVENTS_PER_REQUEST: usize = 500;
/// The longest time until events that nodes had to buffer on a busy machine have reached their groups.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The attempts of one request, four per second. If other work keeps a machine busy, a lease or a quorum may be
/// missing for longer than a few seconds.
const ATTEMPTS_MAX: u32 = 240;

/// Uploads all items, and the training items of the users who may be trained on.
pub(super) async fn upload_split(
    cluster: &TempCluster,
    routers: &[DomainRouter],
    split: &TrainTestSplit,
    say: &mut impl FnMut(&str),
) -> Result<(), EvalError> {
    put_items(cluster, routers, split).await?;
    put_users(cluster, routers, split, say).await
}

/// Repeats a request while the cluster is temporarily unable to take it. The ids in the requests make this safe.
pub(super) async fn retry<T, F>(mut send: impl FnMut() -> F) -> Result<T, EvalError>
where
    F: Future<Output = Result<T, bailiwick_cli_client::ClientError>>,
{
    use bailiwick_core::error_kind::ErrorKind;
    let mut attempts = 0;
    loop {
        match send().await {
            Ok(answer) => return Ok(answer),
            Err(error) => {
                attempts += 1;
                let is_temporary = matches!(
                    error.kind(),
                    ErrorKind::Unavailable | ErrorKind::Overloaded | ErrorKind::Uncertain
                );
                if !is_temporary || attempts >= ATTEMPTS_MAX {
                    return Err(error.into());
                }
                tokio::time::sleep(Duration::from_millis(250)).await;
            }
        }
    }
}

async fn put_items(
    cluster: &TempCluster,
    routers: &[DomainRouter],
    split: &TrainTestSplit,
) -> Result<(), EvalError> {
    let client = create_operator_client(cluster, routers)?;
    let to_proto = |item: &ItemMetadata| v1::Item {
        item: item.id.to_string(),
        title: item.title.to_string(),
        creator: item.creator.as_deref().map(str::to_owned),
        category: item.category.to_vec(),
        language: item.language.as_deref().map(str::to_owned),
        ..v1::Item::default()
    };
    let items: Vec<v1::Item> = split.items().iter().map(to_proto).collect();
    for part in items.chunks(ITEMS_PER_UPLOAD) {
        let answer = retry(|| client.put_items(part)).await?;
        if let Some(refused) = answer.errors.first() {
            return Err(EvalError::ClusterRefused(format!(
                "an item was refused: {}",
                refused.error
            )));
        }
    }
    Ok(())
}

async fn put_users(
    cluster: &TempCluster,
    routers: &[DomainRouter],
    split: &TrainTestSplit,
    say: &mut impl FnMut(&str),
) -> Result<(), EvalError> {
    let done = AtomicUsize::new(0);
    let at = jiff::Timestamp::now();
    let trainable_users = || split.users().filter(|&user| split.may_train_on(user));
    let count = trainable_users().count();
    let put = |user: usize| {
        let done = &done;
        async move {
            put_user(cluster, routers, split, user, at).await?;
            Ok::<usize, EvalError>(done.fetch_add(1, Ordering::Relaxed) + 1)
        }
    };
    let mut putting =
        stream::iter(trainable_users().map(put)).buffer_unordered(CONCURRENT_USERS_MAX);
    while let Some(done) = putting.try_next().await? {
        if done.is_multiple_of(2000) {
            say(&format!("{done} of {count} users are loaded"));
        }
    }
    wait_until_delivered(cluster).await
}

/// Waits until no node has buffered events for a group.
async fn wait_until_delivered(cluster: &TempCluster) -> Result<(), EvalError> {
    let began = Instant::now();
    for node in cluster.plan().nodes() {
        let client =
            ApiClient::new(&format!("http://{}", node.admin_address))?.with_deadline(DEADLINE);
        loop {
            let raw = client.send(http::Method::GET, "/metrics", bytes::Bytes::new()).await?;
            let metrics = String::from_utf8_lossy(&raw.body);
            if metrics.lines().any(|line| line == "bailiwick_buffered_batches 0") {
                break;
            }
            if began.elapsed() > DELIVERY_TIMEOUT {
                return Err(EvalError::ClusterRefused(format!(
                    "{} still buffers events",
                    node.name
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

async fn put_user(
    cluster: &TempCluster,
    routers: &[DomainRouter],
    split: &TrainTestSplit,
    user: usize,
    at: jiff::Timestamp,
) -> Result<(), EvalError> {
    let train = split.train_items(user);
    if train.is_empty() {
        return Ok(());
    }
    let router = find_router(routers, split.home_domain(user))?;
    let token =
        cluster.tokens().mint_user_token(&user_subject(user)?, &router.home, AgeBand::Adult)?;
    let client = router.client.with_token(&token)?;
    let consent = v1::PutConsentRequest {
        consent: Some("granted".into()),
        ..v1::PutConsentRequest::default()
    };
    let consent: v1::Consent = retry(|| client.put("/v1/me/consent", &consent)).await?;
    let items = train.iter().filter_map(|item| split.items().get(*item as usize));
    let events: Vec<_> =
        items.enumerate().map(|(place, item)| build_like_event(place, item, at)).collect();
    // The receipt tells any replica that takes the events about the consent.
    for part in events.chunks(EVENTS_PER_REQUEST) {
        let request =
            v1::RecordEventsRequest { events: part.to_vec(), receipt: consent.receipt.clone() };
        let answer: v1::RecordEventsResponse =
            retry(|| client.post("/v1/events", &request)).await?;
        let kept = ["linked@", "buffer@"].iter().any(|way| answer.stored.starts_with(way));
        if !kept {
            let message = format!("events of {} are stored as {}", router.home, answer.stored);
            return Err(EvalError::ClusterRefused(message));
        }
    }
    Ok(())
}

/// Builds the event of the `place`th item that a user took. A split has no order, so all events have one time.
fn build_like_event(place: usize, item: &ItemMetadata, at: jiff::Timestamp) -> v1::Event {
    v1::Event {
        id: format!("train-{place}"),
        item: item.id.to_string(),
        kind: "like".into(),
        at: Some(at.to_string()),
        ..v1::Event::default()
    }
}
