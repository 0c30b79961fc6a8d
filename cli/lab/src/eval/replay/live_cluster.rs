//! The cluster of a replay. It gets items and events through the public API, as those of Californian adults.

use std::time::Duration;

use bailiwick_cli_client::learning::{self, LearnError};
use bailiwick_cli_client::{ApiClient, encode_lines, parse_response};
use bailiwick_core::ids::Jurisdiction;
use bailiwick_core::limits::EVENTS_MAX;
use bailiwick_core::policy::AgeBand;
use bailiwick_demo::dev::TempCluster;
use bailiwick_proto::v1;
use jiff::Timestamp;

use super::RequestKind;
use super::history::{NO_CUSTOMER, ReplayEvent, ReplayHistory};
use crate::eval::cluster::{DomainRouter, find_router, list_domain_routers, user_subject};
use crate::eval::load::retry;
use crate::eval::{EvalArgs, EvalError, SLATE_LEN};

/// The place of the domain `us` among the routers.
const DOMAIN: usize = 1;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The longest wait until the lists include the events that were sent.
const LISTS_TIMEOUT: Duration = Duration::from_secs(600);

/// A cluster, and what it has yet to be sent.
pub(super) struct LiveCluster<'a> {
    cluster: TempCluster,
    home: Jurisdiction,
    client: ApiClient,
    history: &'a ReplayHistory,
    training: v1::StartLearningRequest,
    has_appeared: Vec<bool>,
    unsent_items: Vec<v1::Item>,
    unsent_events: Vec<ReplayEvent>,
}

fn ms_to_rfc3339(ms: i64) -> Option<String> {
    Timestamp::from_millisecond(ms).ok().map(|at| at.to_string())
}

fn event_to_proto(event: &ReplayEvent) -> v1::Event {
    let id = match event.order {
        Some(order) => format!("{order}-{}", event.item),
        None => event.at.to_string(),
    };
    let item = event.item.to_string();
    let kind = event.kind.into();
    v1::Event {
        id,
        item,
        kind,
        value: event.value,
        at: ms_to_rfc3339(event.at),
        ..v1::Event::default()
    }
}

/// Returns the numbers of the items that answer a request.
pub(super) async fn fetch_slate(
    client: &ApiClient,
    request: &v1::RecommendRequest,
) -> Result<Vec<u32>, EvalError> {
    let answer: v1::RecommendResponse =
        retry(|| client.post("/v1/recommendations", request)).await?;
    Ok(answer.items.iter().filter_map(|shown| shown.item.parse().ok()).collect())
}

impl<'a> LiveCluster<'a> {
    /// Starts a cluster for `task`, and stops it afterwards.
    pub(super) fn run_task<T>(
        history: &'a ReplayHistory,
        args: &EvalArgs,
        task: impl AsyncFnOnce(&mut Self) -> Result<T, EvalError>,
    ) -> Result<T, EvalError> {
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
        let result = runtime.block_on(async {
            let mut live = Self::start(history, args).await?;
            let result = task(&mut live).await;
            live.cluster.stop().await;
            result
        });
        runtime.shutdown_background();
        result
    }

    async fn start(history: &'a ReplayHistory, args: &EvalArgs) -> Result<Self, EvalError> {
        let cluster = TempCluster::start().await?;
        let routers = list_domain_routers(&cluster)?;
        let DomainRouter { home, client } = find_router(&routers, DOMAIN)?;
        // All users are in one domain, so a circle would only cost time.
        let rounds = args.rounds;
        let dimensions = args.dimensions;
        let circles = Some("eu,in,us".into());
        Ok(Self {
            home: home.clone(),
            client: client.clone(),
            cluster,
            history,
            training: v1::StartLearningRequest {
                rounds,
                dimensions,
                circles,
                ..Default::default()
            },
            has_appeared: vec![false; history.items.len()],
            unsent_items: Vec::new(),
            unsent_events: Vec::new(),
        })
    }

    /// Adds all items at once and without dates, as a shop's first import does.
    pub(super) fn add_catalog(&mut self) {
        self.has_appeared.fill(true);
        for (number, item) in self.history.items.iter().enumerate() {
            self.unsent_items.push(v1::Item { item: number.to_string(), ..item.clone() });
        }
    }

    pub(super) fn add_event(&mut self, event: &ReplayEvent) {
        let item = self
            .has_appeared
            .get_mut(event.item as usize)
            .zip(self.history.items.get(event.item as usize));
        if let Some((has_appeared @ false, item)) = item {
            *has_appeared = true;
            self.unsent_items.push(v1::Item {
                item: event.item.to_string(),
                published_at: ms_to_rfc3339(event.at),
                ..item.clone()
            });
        }
        self.unsent_events.push(*event);
    }

    /// Sends everything, and learns a model. Returns a sentence on the result.
    pub(super) async fn learn(&mut self) -> Result<String, EvalError> {
        self.send_all().await?;
        match learning::run(&self.operator()?, &self.training, |_| ()).await {
            Ok(status) if status.waiting.is_some() => Ok("a new model was worse, and waits".into()),
            Ok(status) if status.run.as_ref().is_some_and(|run| run.lacks_people) => {
                Ok("no new model, only lists".into())
            }
            Ok(_) => Ok("a new model is served".into()),
            Err(LearnError::RunFailed(why)) => Ok(format!("no new model: {why}")),
            Err(error) => Err(error.into()),
        }
    }

    /// Sends everything, and waits until the lists of all nodes include it.
    pub(super) async fn catch_up(&mut self) -> Result<(), EvalError> {
        let Some(sent_at) = self.send_all().await? else { return Ok(()) };
        let operator = self.operator()?;
        let began = tokio::time::Instant::now();
        while began.elapsed() < LISTS_TIMEOUT {
            let status: v1::LearningStatus = retry(|| operator.get("/v1/learning")).await?;
            let mut nodes = status
                .domains
                .iter()
                .filter(|own| own.domain == status.domain)
                .flat_map(|own| &own.nodes);
            if nodes.all(|node| {
                node.lists_at().parse().is_ok_and(|at: Timestamp| at.as_millisecond() >= sent_at)
            }) {
                return Ok(());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err(EvalError::ClusterRefused("the lists did not follow the events".into()))
    }

    /// Asks for the item of `event`. Returns its place in the slate from 0, or the largest number if it has none.
    pub(super) async fn find_place(
        &mut self,
        kind: RequestKind,
        event: &ReplayEvent,
        known: &[u32],
    ) -> Result<usize, EvalError> {
        self.send_items().await?;
        let mut request =
            v1::RecommendRequest { limit: Some(SLATE_LEN as u32), ..Default::default() };
        let mut client = self.client.clone();
        match kind {
            RequestKind::User => {
                client = self.sign_in(event.user)?;
                request.revision = self.send_events_of(event.user, &client).await?;
            }
            RequestKind::Session => request.session = known.iter().map(u32::to_string).collect(),
            RequestKind::InView => {
                request.context = Some(v1::RequestContext {
                    item: known.last().map(u32::to_string),
                    ..Default::default()
                });
            }
        }
        let slate = fetch_slate(&client, &request).await?;
        Ok(slate.iter().position(|item| *item == event.item).unwrap_or(usize::MAX))
    }

    /// Returns a client with the token of a user.
    pub(super) fn sign_in(&self, user: u32) -> Result<ApiClient, EvalError> {
        let subject = user_subject(user as usize)?;
        let token = self.cluster.tokens().mint_user_token(&subject, &self.home, AgeBand::Adult)?;
        Ok(self.client.with_token(&token)?)
    }

    fn operator(&self) -> Result<ApiClient, EvalError> {
        Ok(self.client.with_token(&self.cluster.tokens().mint_operator_token(&self.home)?)?)
    }

    async fn send_items(&mut self) -> Result<(), EvalError> {
        for items in std::mem::take(&mut self.unsent_items).chunks(EVENTS_MAX) {
            let operator = self.operator()?;
            if let Some(refused) = retry(|| operator.put_items(items)).await?.errors.first() {
                return Err(EvalError::ClusterRefused(format!(
                    "an item was refused: {}",
                    refused.error
                )));
            }
        }
        Ok(())
    }

    /// Sends the events of one user as their app would. Returns the revision of the last write.
    async fn send_events_of(
        &mut self,
        user: u32,
        client: &ApiClient,
    ) -> Result<Option<String>, EvalError> {
        let events: Vec<_> =
            self.unsent_events.extract_if(.., |event| event.user == user).collect();
        let mut revision = None;
        for events in events.chunks(EVENTS_MAX) {
            let request = v1::RecordEventsRequest {
                events: events.iter().map(event_to_proto).collect(),
                receipt: None,
            };
            let answer: v1::RecordEventsResponse =
                retry(|| client.post("/v1/events", &request)).await?;
            revision = answer.revision;
        }
        Ok(revision)
    }

    /// Imports all unsent events. Returns the time before the last call, if there was one.
    async fn send_all(&mut self) -> Result<Option<i64>, EvalError> {
        self.send_items().await?;
        let mut events = std::mem::take(&mut self.unsent_events);
        let mut sent_at = None;
        events.sort_by_key(|event| event.user);
        for events in events.chunks(EVENTS_MAX) {
            let to_row = |event: &ReplayEvent| {
                let v1::Event { id, item, kind, value, at, .. } = event_to_proto(event);
                let person = match event.user {
                    NO_CUSTOMER => String::new(),
                    user => user_subject(user as usize)?.as_str().into(),
                };
                let age_band = Some(AgeBand::Adult.to_string());
                Ok(v1::ImportedEvent {
                    person,
                    age_band,
                    id,
                    item,
                    kind,
                    value,
                    at,
                    order: event.order.map(|order| format!("order-{order}")),
                    ..Default::default()
                })
            };
            let rows =
                encode_lines(events.iter().map(to_row).collect::<Result<Vec<_>, EvalError>>()?)?;
            let importer = self.client.with_token(
                &self.cluster.tokens().mint_staff_token("importer", &self.home, "import")?,
            )?;
            sent_at = Some(Timestamp::now().as_millisecond());
            let import = || async {
                parse_response(
                    &importer.send(http::Method::POST, "/v1/import/events", rows.clone()).await?,
                )
            };
            let answer: v1::ImportEventsResponse = retry(import).await?;
            if let Some(rows) = answer.left_out.first() {
                return Err(EvalError::ClusterRefused(format!(
                    "events were left out: {}",
                    rows.reason
                )));
            }
        }
        Ok(sent_at)
    }
}
