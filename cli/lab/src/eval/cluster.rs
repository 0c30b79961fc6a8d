//! A real cluster behind its public API. Items, users and events are uploaded as an app would send them. The cluster
//! trains its own model, and each slate is one request.

use std::collections::BTreeMap;
use std::time::Duration;

use bailiwick_cli_client::{ApiClient, learning};
use bailiwick_core::ids::{Jurisdiction, Subject};
use bailiwick_core::policy::AgeBand;
use bailiwick_demo::dev::TempCluster;
use bailiwick_proto::v1;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use tokio::runtime::Runtime;

use super::load::{self, retry};
use super::{EvalArgs, EvalError, SlateSource};
use crate::eval::in_process::FULL_VARIANT;
use crate::eval::report::times::{StepTimes, Stopwatch};
use crate::eval::training::TrainingCost;
use crate::split::TrainTestSplit;

/// Users whose slates are requested in parallel.
const CONCURRENT_USERS_MAX: usize = 16;
/// The deadline of a request. It is long, because all nodes share this machine.
pub(super) const DEADLINE: Duration = Duration::from_secs(60);
/// The last items of a history that stand for a session.
const SESSION_ITEMS: usize = 3;

/// A cluster that has loaded the split and trained a model.
pub(super) struct TrainedCluster<'a> {
    runtime: Runtime,
    cluster: TempCluster,
    routers: Vec<DomainRouter>,
    split: &'a TrainTestSplit,
    pub(super) times: StepTimes,
    pub(super) cost: TrainingCost,
}

/// A domain's router, and the home of the users in this domain.
pub(super) struct DomainRouter {
    pub(super) home: Jurisdiction,
    pub(super) client: ApiClient,
}

/// The way in which a slate is requested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RequestMode {
    /// With the user's own token.
    User,
    /// Without a token, with the last items as the session.
    Session,
    /// Without a token, with the last item as the item in view.
    InView,
    /// With the token of a child without parental consent.
    Child,
}

/// A variant that requests all its slates in one way.
pub(super) struct ClusterVariant<'a> {
    name: &'static str,
    mode: RequestMode,
    cluster: &'a TrainedCluster<'a>,
    /// The number of slates by the variant that the decision names.
    slates_by_variant: Mutex<BTreeMap<String, usize>>,
}

pub(super) fn user_subject(user: usize) -> Result<Subject, EvalError> {
    parse_subject(&format!("person-{user}"))
}

fn parse_subject(name: &str) -> Result<Subject, EvalError> {
    Subject::new(name).map_err(|error| EvalError::ClusterRefused(error.to_string()))
}

impl<'a> TrainedCluster<'a> {
    /// Starts a cluster, loads the training items and trains a model.
    pub(super) fn start_and_train(
        split: &'a TrainTestSplit,
        args: &EvalArgs,
        say: &mut impl FnMut(&str),
    ) -> Result<Self, EvalError> {
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
        let cluster = runtime.block_on(TempCluster::start())?;
        let routers = list_domain_routers(&cluster)?;
        say("the cluster is ready");
        let loading = Stopwatch::start();
        runtime.block_on(load::upload_split(&cluster, &routers, split, say))?;
        let load = loading.elapsed();
        say(&format!("loaded in {load}"));
        let learning = Stopwatch::start();
        let request = v1::StartLearningRequest {
            rounds: args.rounds,
            dimensions: args.dimensions,
            circles: args.circles.as_ref().map(ToString::to_string),
            ..v1::StartLearningRequest::default()
        };
        let operator = create_operator_client(&cluster, &routers)?;
        let status = runtime.block_on(learning::run(&operator, &request, &mut *say))?;
        let learn = learning.elapsed();
        say(&format!("learned in {learn}"));
        let times = StepTimes { load: Some(load), learn, ask: None };
        let mut options = args.training_options();
        options.rounds = status.run.map_or(options.rounds, |run| run.done);
        let cost = TrainingCost::estimate(split.item_count(), &options);
        Ok(Self { runtime, cluster, routers, split, times, cost })
    }

    /// Returns all variants to evaluate.
    pub(super) fn variants(&self) -> Vec<Box<dyn SlateSource + '_>> {
        let of = |name, mode| {
            let slates_by_variant = Mutex::default();
            Box::new(ClusterVariant { name, mode, cluster: self, slates_by_variant })
                as Box<dyn SlateSource>
        };
        vec![
            of(FULL_VARIANT, RequestMode::User),
            of("session_only", RequestMode::Session),
            of("contextual", RequestMode::InView),
            of("popular_k", RequestMode::Child),
        ]
    }

    /// Stops the cluster.
    pub(super) fn stop(self) {
        self.runtime.block_on(self.cluster.stop());
        self.runtime.shutdown_background();
    }

    async fn request_slate(
        &self,
        mode: RequestMode,
        user: usize,
        limit: usize,
    ) -> Result<(String, Vec<u32>), EvalError> {
        let router = find_router(&self.routers, self.split.home_domain(user))?;
        let train = self.split.train_items(user);
        let newest = |most: usize| {
            let items = train.get(train.len().saturating_sub(most)..).unwrap_or_default();
            let ids = items.iter().filter_map(|item| self.split.items().get(*item as usize));
            ids.map(|item| item.id.to_string()).collect::<Vec<String>>()
        };
        let mut request = v1::RecommendRequest {
            limit: Some(u32::try_from(limit).unwrap_or(u32::MAX)),
            ..v1::RecommendRequest::default()
        };
        let client = match mode {
            RequestMode::User => {
                let token = self.cluster.tokens();
                let token =
                    token.mint_user_token(&user_subject(user)?, &router.home, AgeBand::Adult)?;
                router.client.with_token(&token)?
            }
            RequestMode::Child => {
                let subject = parse_subject(&format!("child-{user}"))?;
                let token = self.cluster.tokens().mint_user_token(
                    &subject,
                    &router.home,
                    AgeBand::UpTo11,
                )?;
                router.client.with_token(&token)?
            }
            RequestMode::Session | RequestMode::InView => router.client.clone(),
        };
        if mode != RequestMode::User {
            request.exclude = newest(bailiwick_core::limits::EXCLUDE_ITEMS_MAX);
        }
        match mode {
            RequestMode::Session => request.session = newest(SESSION_ITEMS),
            RequestMode::InView => {
                let context = v1::RequestContext { item: newest(1).pop(), ..Default::default() };
                request.context = Some(context);
            }
            RequestMode::User | RequestMode::Child => {}
        }
        let answer: v1::RecommendResponse =
            retry(|| client.post("/v1/recommendations", &request)).await?;
        let items = answer.items.iter().filter_map(|item| item.item.parse().ok()).collect();
        Ok((answer.decision.unwrap_or_default().variant, items))
    }
}

impl SlateSource for ClusterVariant<'_> {
    fn name(&self) -> &'static str {
        self.name
    }

    fn make_slates(&self, users: &[usize], limit: usize) -> Result<Vec<Vec<u32>>, EvalError> {
        let slates = users.iter().map(|&user| self.cluster.request_slate(self.mode, user, limit));
        let slates = stream::iter(slates).buffered(CONCURRENT_USERS_MAX).try_collect();
        let slates: Vec<(String, Vec<u32>)> = self.cluster.runtime.block_on(slates)?;
        let mut counts = self.slates_by_variant.lock();
        for (of, _) in &slates {
            *counts.entry(of.clone()).or_default() += 1;
        }
        Ok(slates.into_iter().map(|(_, items)| items).collect())
    }

    fn slates_by_variant(&self) -> BTreeMap<String, usize> {
        self.slates_by_variant.lock().clone()
    }
}

pub(super) fn list_domain_routers(cluster: &TempCluster) -> Result<Vec<DomainRouter>, EvalError> {
    let to_domain_router = |router: &bailiwick_demo::dev::RouterPlan| {
        let home = router.location.parse();
        let home =
            home.map_err(|_| EvalError::ClusterRefused("a router has no location".into()))?;
        Ok(DomainRouter { home, client: ApiClient::new(&router.url())?.with_deadline(DEADLINE) })
    };
    cluster.plan().routers().map(to_domain_router).collect()
}

/// Returns the router of a domain.
pub(super) fn find_router(
    routers: &[DomainRouter],
    domain: usize,
) -> Result<&DomainRouter, EvalError> {
    routers.get(domain).ok_or_else(|| EvalError::ClusterRefused("the cluster has no router".into()))
}

pub(super) fn create_operator_client(
    cluster: &TempCluster,
    routers: &[DomainRouter],
) -> Result<ApiClient, EvalError> {
    let router = find_router(routers, 0)?;
    Ok(router.client.with_token(&cluster.tokens().mint_operator_token(&router.home)?)?)
}
