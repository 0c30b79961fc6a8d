//! Loads a data set into the cluster through the public API, as an app would.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use bailiwick_cli_client::dev::{DevTokenMinter, StateLayout};
use bailiwick_cli_client::{ApiClient, ClientError, RetryBackoff};
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{
    Consent, EventPlacement, PackFile, PackSet, PackSource, PersonalizationToggle, RequestFacts,
    Service, decide_with,
};
use bailiwick_learning::learn_item_vectors;
use bailiwick_node::start::system_clock;
use bailiwick_proto::v1;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use indicatif::{ProgressBar, ProgressStyle};

use super::args::RunArgs;
use super::dataset_summary::{DatasetSummary, LoadedDataset};
use super::error::DevError;
use super::plan::ClusterPlan;
use crate::data::{self, Dataset, DatasetSource, DemoUser};

/// The length of the items' vectors.
const DIMENSIONS: usize = 64;
/// The newest items of a user that training reads.
const ITEMS_PER_USER_MAX: usize = 1000;
/// Items of one upload.
const ITEMS_PER_UPLOAD: usize = 1000;
/// Events of one request.
const EVENTS_PER_REQUEST: usize = 500;
/// Users who are loaded in parallel.
const CONCURRENT_USERS_MAX: usize = 4;
/// The deadline of a request. The machine is busy while it loads.
const DEADLINE: Duration = Duration::from_secs(30);
/// A request is repeated for this long. Other programs can keep the machine busy for minutes.
const RETRY_TIME_MAX: Duration = Duration::from_secs(300);

/// Reads the requested data set, before anything starts.
pub(super) fn read_dataset(
    args: &RunArgs,
    layout: &StateLayout,
) -> Result<Option<Dataset>, DevError> {
    let path = args.path.as_deref();
    // A plain restart must not mix the demo into the operator's own data.
    let is_plain_restart = args.data.is_none() && path.is_none() && !args.fresh;
    let held = DatasetSummary::read(layout);
    let source = match args.data.as_deref() {
        _ if args.restore.is_some() => return Ok(None),
        Some("none") => return Ok(None),
        Some(name) => name.parse()?,
        None if is_plain_restart && held.is_none() && layout.require_cluster().is_ok() => {
            eprintln!(
                "the cluster keeps its data; --data adds a data set, and --fresh starts over"
            );
            return Ok(None);
        }
        None => DatasetSource::choose_default(path),
    };
    if path.is_some() && !matches!(source, DatasetSource::MovieLens | DatasetSource::BookCrossing) {
        eprintln!("--path is not used: only movielens and bookcrossing have a folder");
    }
    let dataset = data::load(&source, path)?;
    if is_plain_restart
        && let Some(held) = held
        && held.find_version(&LoadedDataset::new(&dataset, args.people)).is_none()
    {
        eprintln!("the cluster keeps {}; --fresh starts over", held.list_names());
        return Ok(None);
    }
    for note in &dataset.read_notes {
        eprintln!("{note}");
    }
    let Dataset { name, items, users, events, .. } = &dataset;
    eprintln!("{name}: {} items, {} users, {} events", items.len(), users.len(), events.len());
    if users.len() > args.people {
        eprintln!("only {} of these users are loaded; --people sets that number", args.people);
    }
    Ok(Some(dataset))
}

/// Uploads items, users and events, unless the cluster holds them or another version of them. Returns a sentence for the
/// operator if the cluster then holds more or less than this data set.
pub(super) async fn upload_dataset(
    layout: &StateLayout,
    plan: &ClusterPlan,
    tokens: &DevTokenMinter,
    mut data: Dataset,
    progress: &ProgressBar,
    users_max: usize,
) -> Result<Option<String>, DevError> {
    let summary = DatasetSummary::read(layout).unwrap_or_default();
    let wanted = LoadedDataset::new(&data, users_max);
    let loaded = summary.find_version(&wanted);
    if let Some(loaded) = loaded.filter(|loaded| !loaded.can_be_completed_by(&wanted)) {
        if loaded.has_content_of(&wanted) {
            summary.show_examples_of(&data).write(layout)?;
        }
        return Ok(loaded.describe_difference(&wanted));
    }
    // If this is interrupted, the next run can tell which data the cluster holds in part.
    summary.clone().with_loaded(&wanted, false).write(layout)?;
    progress.set_message("training item vectors on the events that may be used for it");
    let packs = read_packs(layout)?;
    let domains: Vec<String> = plan.routers().map(|router| router.domain.clone()).collect();
    let training_domains: Vec<Option<usize>> =
        data.users.iter().map(|user| training_domain(&packs, &domains, user)).collect();
    learn_vectors(&mut data, &training_domains, domains.len())?;
    progress.finish_and_clear();
    put_items(plan, tokens, &data).await?;
    put_users(plan, tokens, &packs, &data, users_max).await?;
    summary.show_examples_of(&data).with_loaded(&wanted, true).write(layout)?;
    Ok(summary.describe_others(&wanted))
}

pub(super) fn read_packs(layout: &StateLayout) -> Result<PackSet, DevError> {
    let dir = layout.policies_dir();
    let mut sources = Vec::new();
    for entry in fs::read_dir(&dir).map_err(DevError::io_error("list", &dir))? {
        let path = entry.map_err(DevError::io_error("list", &dir))?.path();
        if path.extension().is_some_and(|ending| ending == "toml") {
            let text = fs::read_to_string(&path).map_err(DevError::io_error("read", &path))?;
            let invalid = |errors| DevError::Config(format!("{}: {errors}", path.display()));
            sources.push(PackSource::Read(PackFile::parse(&text).map_err(invalid)?.into()));
        }
    }
    Ok(PackSet::compile_lenient(sources).0)
}

fn request_facts(user: &DemoUser) -> RequestFacts {
    RequestFacts {
        age_band: user.age_band,
        consent: user.consent,
        toggle: user.toggle,
        ..RequestFacts::anonymous(Service::General)
    }
}

/// Returns the domain that stores a user's events linked to the user. Only such events may be trained on.
fn training_domain(packs: &PackSet, domains: &[String], user: &DemoUser) -> Option<usize> {
    let now: UnixMillis = system_clock();
    let law = packs.resolve_policy(&user.home, &user.home, now.utc_date()?);
    match decide_with(&law, &request_facts(user)).event_placement {
        EventPlacement::Linked(domain) => domains.iter().position(|name| name == domain.as_str()),
        _ => None,
    }
}

fn learn_vectors(
    data: &mut Dataset,
    training_domains: &[Option<usize>],
    domains: usize,
) -> Result<(), DevError> {
    let by_subject: BTreeMap<String, Option<usize>> = data
        .users
        .iter()
        .zip(training_domains)
        .map(|(user, domain)| (user.subject.as_str().to_owned(), *domain))
        .collect();
    let domain = |user: &DemoUser| by_subject.get(user.subject.as_str()).copied().flatten();
    let interactions = data.interactions_by_domain(domains, ITEMS_PER_USER_MAX, domain);
    let vectors = learn_item_vectors(&interactions, DIMENSIONS)
        .map_err(|error| DevError::Config(error.to_string()))?;
    data.set_vectors(&vectors);
    Ok(())
}

fn create_progress_bar(length: usize, what: &'static str) -> ProgressBar {
    let bar = ProgressBar::new(u64::try_from(length).unwrap_or(u64::MAX)).with_message(what);
    match ProgressStyle::with_template("{msg:>18} {wide_bar} {pos}/{len} {eta}") {
        Ok(style) => bar.with_style(style),
        Err(_) => bar,
    }
}

fn create_client(url: &str, token: &str) -> Result<ApiClient, DevError> {
    Ok(ApiClient::new(url)?.with_token(token)?.with_deadline(DEADLINE))
}

/// Repeats a request that a busy cluster did not take. Items, consents and events count once, however often they come.
async fn send_with_retries<T>(
    send: impl AsyncFn() -> Result<T, ClientError>,
) -> Result<T, ClientError> {
    let mut backoff = RetryBackoff::new(RETRY_TIME_MAX);
    loop {
        match send().await {
            Ok(answer) => return Ok(answer),
            Err(error) => backoff.wait_for_retry(error).await?,
        }
    }
}

async fn put_items(
    plan: &ClusterPlan,
    tokens: &DevTokenMinter,
    data: &Dataset,
) -> Result<(), DevError> {
    let Some(router) = plan.routers().next() else { return Ok(()) };
    let home = router.jurisdiction()?;
    let client = create_client(&router.url(), &tokens.mint_operator_token(&home)?)?;
    let bar = create_progress_bar(data.items.len(), "items");
    for items in data.items.chunks(ITEMS_PER_UPLOAD) {
        let answer = send_with_retries(|| client.put_items(items)).await?;
        if let Some(refused) = answer.errors.into_iter().next() {
            return Err(DevError::ItemRejected { line: refused.line, error: refused.error });
        }
        bar.inc(u64::try_from(items.len()).unwrap_or_default());
    }
    bar.finish_and_clear();
    Ok(())
}

async fn put_users(
    plan: &ClusterPlan,
    tokens: &DevTokenMinter,
    packs: &PackSet,
    data: &Dataset,
    users_max: usize,
) -> Result<(), DevError> {
    let mut users: Vec<(usize, &DemoUser)> = data.users.iter().enumerate().collect();
    users.sort_by_key(|(_, user)| user.example_description.is_none());
    users.truncate(users_max);
    // Only the events of these users are copied, because a data set can have millions.
    let mut events: BTreeMap<usize, Vec<v1::Event>> =
        users.iter().map(|(index, _)| (*index, Vec::new())).collect();
    for (user, event) in &data.events {
        if let Some(list) = events.get_mut(user) {
            list.push(event.clone());
        }
    }
    let jobs: Vec<(&DemoUser, Vec<v1::Event>)> = (users.into_iter())
        .map(|(index, user)| (user, events.remove(&index).unwrap_or_default()))
        .collect();
    let bar = create_progress_bar(jobs.len(), "users");
    let mut uploads = stream::iter(jobs)
        .map(|(user, events)| put_user(plan, tokens, packs, user, events))
        .buffer_unordered(CONCURRENT_USERS_MAX);
    let mut refused_count = 0;
    let mut first_refusal = None;
    while let Some(refused) = uploads.try_next().await? {
        refused_count += refused.len();
        first_refusal = first_refusal.or(refused.into_iter().next());
        bar.inc(1);
    }
    bar.finish_and_clear();
    if let Some(v1::EventError { field, error }) = first_refusal {
        eprintln!("events that the cluster left out: {refused_count}; the first: {field}: {error}");
    }
    Ok(())
}

/// Returns the home domain of a user, if this cluster has it.
fn home_domain<'a>(plan: &'a ClusterPlan, packs: &PackSet, user: &DemoUser) -> Option<&'a str> {
    let now: UnixMillis = system_clock();
    let law = packs.resolve_policy(&user.home, &user.home, now.utc_date()?);
    let domain = law.home.domain?;
    plan.router(domain.as_str()).map(|router| router.domain.as_str())
}

/// Sends a user's choices and events. Returns the errors of the events that were left out.
async fn put_user(
    plan: &ClusterPlan,
    tokens: &DevTokenMinter,
    packs: &PackSet,
    user: &DemoUser,
    events: Vec<v1::Event>,
) -> Result<Vec<v1::EventError>, DevError> {
    // Users whose domain has no nodes here are not stored anywhere.
    let Some(router) = home_domain(plan, packs, user).and_then(|domain| plan.router(domain)) else {
        return Ok(Vec::new());
    };
    let token = tokens.mint_user_token(&user.subject, &user.home, user.age_band)?;
    // The receipt tells any replica that takes the events about the consent.
    let receipt = put_consent(&router.url(), tokens, &token, user).await?;
    let client = create_client(&router.url(), &token)?;
    let mut refused = Vec::new();
    for events in events.chunks(EVENTS_PER_REQUEST) {
        let request = v1::RecordEventsRequest { events: events.to_vec(), receipt: receipt.clone() };
        let answer: v1::RecordEventsResponse =
            send_with_retries(|| client.post("/v1/events", &request)).await?;
        refused.extend(answer.errors);
    }
    Ok(refused)
}

/// Sends the user's consent and toggle. Returns the consent receipt, or `None` if there was nothing to send.
async fn put_consent(
    url: &str,
    tokens: &DevTokenMinter,
    token: &str,
    user: &DemoUser,
) -> Result<Option<String>, DevError> {
    let mut receipt = None;
    let own = v1::PutConsentRequest {
        consent: Some(user.consent)
            .filter(|c| !matches!(c, Consent::None | Consent::Parental))
            .map(|consent| consent.to_string()),
        toggle: Some(user.toggle)
            .filter(|t| *t != PersonalizationToggle::Unset)
            .map(|toggle| toggle.to_string()),
        ..v1::PutConsentRequest::default()
    };
    if own.consent.is_some() || own.toggle.is_some() {
        let client = create_client(url, token)?;
        let response: v1::Consent =
            send_with_retries(|| client.put("/v1/me/consent", &own)).await?;
        receipt = response.receipt;
    }
    if user.consent == Consent::Parental {
        let parental = v1::PutConsentRequest {
            consent: Some(Consent::Parental.to_string()),
            ..v1::PutConsentRequest::default()
        };
        let guardian = tokens.mint_guardian_token(&user.subject, &user.home)?;
        let client = create_client(url, &guardian)?;
        let response: v1::Consent =
            send_with_retries(|| client.put("/v1/me/consent", &parental)).await?;
        receipt = response.receipt;
    }
    Ok(receipt)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::cell::Cell;

    use bailiwick_cli_client::{RawResponse, parse_response};
    use tokio::time::Instant;

    use super::*;

    /// Sends a request to a cluster that answers with `status` for `busy_time`.
    async fn send_while_busy(status: u16, busy_time: Duration) -> Result<(), ClientError> {
        let began = Instant::now();
        let busy = RawResponse {
            status: http::StatusCode::from_u16(status).unwrap(),
            headers: http::HeaderMap::new(),
            body: bytes::Bytes::new(),
        };
        let send =
            async || if began.elapsed() < busy_time { parse_response(&busy) } else { Ok(()) };
        send_with_retries(send).await
    }

    #[tokio::test(start_paused = true)]
    async fn a_busy_cluster_is_waited_for_within_a_bound() {
        for status in [429, 503, 504] {
            assert!(send_while_busy(status, Duration::from_secs(120)).await.is_ok(), "{status}");
            assert!(send_while_busy(status, RETRY_TIME_MAX * 2).await.is_err(), "{status}");
        }
        assert!(send_while_busy(400, Duration::from_secs(1)).await.is_err());
    }

    #[tokio::test]
    async fn a_timeout_is_retried_and_a_bad_request_is_not() {
        let calls = Cell::new(0);
        let send = async || match calls.replace(calls.get() + 1) {
            0 => Err(ClientError::Timeout { after: DEADLINE }),
            1 => Err(ClientError::InvalidHeader { what: "token" }),
            _ => Ok(()),
        };
        assert_matches!(send_with_retries(send).await, Err(ClientError::InvalidHeader { .. }));
    }
}
