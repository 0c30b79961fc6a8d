//! The service that answers requests for recommendations.
//!
//! It verifies the caller and reads the user's consent. The policy then decides which data the ranking may use. The service
//! reads the profile if that is allowed, ranks the items, and logs the decision.

mod batch;
mod exploration_seed;
pub(super) mod label;
pub(crate) mod page_key;
mod popular;

use std::sync::Arc;

use bailiwick_auth::TokenScope;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, ItemId};
use bailiwick_core::policy::{
    ApplicablePolicy, Decision, HomeStatus, ListPurpose, PrivacyThresholds, ProfileRead, Ratio,
    ReasonCode, RequestFacts, Signal, SignalSet, are_events_linked_at_home, decide_with,
};
use bailiwick_core::ranking::RankingResult;
use bailiwick_core::rng::CounterRng;
use bailiwick_core::time::DAY_MS;
use bailiwick_languages::{Language, TextCatalog};
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_ranking::catalog::{CatalogView, ItemCatalog};
use bailiwick_node_ranking::recommend::{
    CachedHistory, HistoryDisclosure, PopularityCache, RecommendationInput, ReleasedExposure,
    ShownItems, build_notices, check_against_catalog, explored_to_proto, has_shop_choice,
    items_to_proto, main_parameters, recommend_items, row_exploration, row_kind, row_objectives,
    unmet_constraints_to_proto,
};
use bailiwick_proto::caller::read_caller;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::routes::PublicRequest as _;
use bailiwick_proto::store::{ExploredItem, ListLabel};
use bailiwick_proto::v1;
use bailiwick_proto::v1::recommendations_server::Recommendations;
use bailiwick_proto::validate::{self, RecommendQuery};
use prost::Message as _;
use tokio::time::Instant;
use tonic::{Request, Response};

use self::label::ResultTracking;
use super::caller::VerifiedCaller;
use super::degraded::Degradation;
use super::grpc::{MESSAGE_BYTES_MAX, RpcResult};
use super::report::exposure::ResultExposure;
use super::report::{MeasuredResult, ResultMeter};
use super::stage_meter::RequestStage;
use super::user::context::{ContextUse, UserContext, build_history};
use super::user_controls::time_to_rfc3339;
use super::{CatalogService, EventService, RevisionTracker, ServiceContext, UserAccess};
use crate::config::RankingConfig;
use crate::keys::TOKEN_GRACE_MS;
use crate::service::grpc_service::grpc_service;
use crate::shards::{CachedUser, ForwardOutcome};

/// The time for which an app may cache a feed. Policies are published a day before they take
/// effect, so a cached feed expires before its policy does.
const FEED_TTL_MS: i64 = DAY_MS;
/// The time for which an app may cache recommendations that are not a feed. It is short, because
/// their policy depends on the hour.
const NON_FEED_TTL_MS: i64 = 10 * 60 * 1000;
/// The most bytes of recommendations in one gRPC message. The rest is reserved for the last decision, and for the
/// errors of a batch.
const RESPONSE_BYTES_MAX: usize = MESSAGE_BYTES_MAX - (1 << 20);
/// The sections of the texts that a response can contain.
const TEXT_SECTIONS: [&str; 3] = ["by_shop.", "parameter.", "reason."];

/// The origin of the profile that a ranking uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ProfileSource {
    Home,
    VisitorSlice,
    Nowhere,
}

impl ProfileSource {
    fn as_str(self) -> &'static str {
        match self {
            Self::Home => "home",
            Self::VisitorSlice => "visitor_slice",
            Self::Nowhere => "none",
        }
    }
}

/// A response that still lacks its decision, with what the log and the report need to know about its ranking.
struct RankedResponse {
    response: v1::RecommendResponse,
    unmet_constraints: Vec<v1::FloorUnmet>,
    explored_items: Vec<ExploredItem>,
    measurement: Option<MeasuredResult>,
    exposure: ResultExposure,
}

/// The sender of a request, and what the policy has decided for them.
#[derive(Clone, Copy)]
pub(super) struct RecommendContext<'a> {
    pub(super) caller: &'a VerifiedCaller,
    pub(super) user: &'a UserContext,
    pub(super) policy: &'a ApplicablePolicy,
    pub(super) facts: &'a RequestFacts,
    pub(super) decision: &'a Decision,
}

/// The arguments of [`RecommendService::rank_items`].
struct RankingArgs<'a> {
    query: &'a RecommendQuery,
    /// The user's decrypted records, if the decision allows reading them.
    cached_user: Option<&'a Arc<CachedUser>>,
    /// The label for the report. It has the user's arm of an A/B test.
    label: &'a ListLabel,
    /// The items of earlier pages.
    shown_items: ShownItems,
    /// The random numbers for exploration. `None` turns exploration off.
    rng: Option<CounterRng>,
}

/// Recommends items.
pub struct RecommendService {
    pub(crate) context: Arc<ServiceContext>,
    pub(crate) users: Arc<UserAccess>,
    pub(crate) revisions: Arc<RevisionTracker>,
    pub(crate) control: Arc<ControlState>,
    pub(crate) catalog: Arc<ItemCatalog>,
    pub(crate) catalog_service: Arc<CatalogService>,
    /// The event service, which also counts served results for the report.
    pub(crate) events: Arc<EventService>,
    pub(crate) result_meter: ResultMeter,
    /// The popular items of this domain that pass the privacy threshold.
    pub(crate) popularity_cache: PopularityCache,
    /// The objectives besides relevance, and the settings of exploration.
    pub(crate) ranking: RankingConfig,
}

grpc_service!(
    /// Handles `/v1/recommendations`.
    impl Recommendations for RecommendService {
        async fn recommend(
            &self,
            request: Request<v1::RecommendRequest>,
        ) -> RpcResult<v1::RecommendResponse> {
            let claimed_caller = read_caller(request.metadata())?;
            let (_, connection, request) = request.into_parts();
            let caller = self.context.stage_meter.run_stage(RequestStage::Token, || {
                self.context.admit_caller(v1::RecommendRequest::METHOD, claimed_caller.clone())
            })?;

            let timeout = self.context.time_limits.read_timeout;
            let forwarded =
                self.users.forward_call(&caller, claimed_caller, &request, timeout).await;
            let response = match forwarded {
                ForwardOutcome::Answered(response) => response,
                _ => self.recommend_for(&caller, request).await?,
            };

            Ok(self.users.attach_routing_hint(&caller, &connection, response))
        }

        async fn recommend_batch(
            &self,
            request: Request<v1::RecommendBatchRequest>,
        ) -> RpcResult<v1::RecommendBatchResponse> {
            let (caller, batch) = self.context.accept(request)?;
            Ok(Response::new(self.handle_batch(&caller, batch).await?))
        }
    }
);

impl RecommendService {
    /// Handles one request.
    pub(super) async fn recommend_for(
        &self,
        caller: &VerifiedCaller,
        request: v1::RecommendRequest,
    ) -> Result<v1::RecommendResponse, Failure> {
        let started_at = Instant::now();
        let meter = &self.context.stage_meter;
        if !caller.is_anonymous() {
            caller.require_scope(TokenScope::Recommend)?;
        }

        // Clone the request now: validation consumes it, and exploration needs it later to derive
        // its seed.
        let exploration_request =
            self.events.is_exploration_enabled(&self.ranking).then(|| request.clone());
        let mut query = validate::validate_recommend_request(request)?;
        query.attribute_access = caller.attribute_access();
        self.wait_for_revision(&query).await?;
        self.check_query(caller, &query).await?;
        let shown_items = self.decrypt_page_token(caller, &query)?;

        // Load the user before applying the leases. Without a lease their home falls back to STRICT, but their blocked
        // items must still apply.
        let resolved_policy = self.context.resolve_policy(caller.home(), &caller.location);
        let receipt = query.receipt.as_deref();
        let load_user =
            self.users.load_user_context(caller, ContextUse::Recommend, receipt, &resolved_policy);
        let user = meter.await_stage(RequestStage::User, load_user).await?;

        let policy =
            self.context.policy.apply_leases(&resolved_policy, caller.home(), &caller.location);
        let facts = RequestFacts {
            purpose: query.purpose,
            toggle: user.choices.toggle_for(query.purpose),
            local_hour: query.local_hour,
            ..user.request_facts(caller, self.context.anonymous_service)
        };
        let decision = user.annotate(decide_with(&policy, &facts));
        let ctx = RecommendContext {
            caller,
            user: &user,
            policy: &policy,
            facts: &facts,
            decision: &decision,
        };

        let mut tracking = self.label_result(ctx, &query).await?;
        query.is_control = tracking.label.is_control;

        let (cached_user, profile_source) = self.read_profile(ctx).await?;
        let rng = exploration_request
            .and_then(|request| self.exploration_rng(ctx, request, tracking.nonce));
        let args = RankingArgs {
            query: &query,
            cached_user: cached_user.as_ref(),
            label: &tracking.label,
            shown_items,
            rng,
        };
        let RankedResponse {
            mut response,
            unmet_constraints,
            explored_items,
            measurement,
            exposure,
        } = self.rank_items(ctx, args)?;
        check_response_size(&response)?;

        if self.is_degraded(ctx, profile_source) {
            self.context.degraded_answers.count_answer(Degradation::ResultWithoutHome);
            response.notices.push(home_unreachable_notice());
        }

        // Survey replies go to `home_edge`, but only this domain can record them. So skip the survey if `home_edge` is
        // in another domain.
        let event_domain = self.event_domain(caller, &resolved_policy);
        let is_remote = event_domain.is_some_and(|domain| domain != self.context.domain());
        if response.items.is_empty() || is_remote {
            tracking.label.asking_domain = None;
        }
        response.ask = tracking.label.asking_domain.is_some().then_some(true);

        let label = complete_label(&tracking, &response, &exposure);
        let (log_id, log_id_text) = meter.run_stage(RequestStage::Log, || {
            self.users.log_recommendation(ctx, tracking.nonce, &label)
        })?;
        self.users.log_explored(&log_id, explored_items)?;

        response.decision = Some(v1::Decision {
            profile_source: profile_source.as_str().into(),
            log_id: log_id_text,
            floors_unmet: unmet_constraints,
            ..decision_to_proto(&decision)
        });
        response.arm = tracking.arm_name();
        meter.run_stage(RequestStage::Count, || {
            self.events.count_result(caller, &tracking, measurement, &exposure)
        });

        response.receipt = user.receipt;
        response.can_store_consent = Some(self.users.can_store_consent(caller, &resolved_policy));
        response.home_edge = self.edge_url(event_domain);
        response.served_by = Some(self.context.served_by());
        response.took_ms = started_at.elapsed().as_secs_f64() * 1000.0;
        Ok(response)
    }

    /// Waits until this node has applied the writes that the query's revision names. Without a policy lease, it waits only
    /// for the catalog.
    async fn wait_for_revision(&self, query: &RecommendQuery) -> Result<(), Failure> {
        let revision = query.revision.as_deref();
        if self.context.require_policy_lease().is_ok() {
            self.revisions.wait_for(revision).await?;
        } else {
            self.revisions.wait_for_catalog(revision).await?;
        }
        Ok(())
    }

    /// Checks the query against the catalog, for example that its row exists.
    async fn check_query(
        &self,
        caller: &VerifiedCaller,
        query: &RecommendQuery,
    ) -> Result<(), Failure> {
        if check_against_catalog(query, &self.catalog.view()).is_ok() {
            return Ok(());
        }

        // The row may have been defined a moment ago, so catch up with the catalog before refusing the request.
        self.catalog_service.read_latest(caller, |_| Ok(())).await?;
        check_against_catalog(query, &self.catalog.view())
    }

    /// Returns the items of earlier pages, which the query's page token lists.
    fn decrypt_page_token(
        &self,
        caller: &VerifiedCaller,
        query: &RecommendQuery,
    ) -> Result<ShownItems, Failure> {
        self.context.keys.cluster.try_each_key(TOKEN_GRACE_MS, |keys| {
            keys.pages.decrypt_token(query.page.as_deref(), caller.user_identity())
        })
    }

    /// Returns the domain to which the app should send this user's events.
    fn event_domain<'a>(
        &'a self,
        caller: &VerifiedCaller,
        policy: &'a ApplicablePolicy,
    ) -> Option<&'a DomainId> {
        // An anonymous user behind an API key has no home domain, so their clicks go to the domain that served the result.
        if caller.api_key.is_some() && caller.is_anonymous() {
            Some(self.context.domain())
        } else {
            policy.home.domain.as_ref()
        }
    }

    /// Returns whether the recommendations may be worse than those that the user's home domain would have made.
    fn is_degraded(&self, ctx: RecommendContext<'_>, profile_source: ProfileSource) -> bool {
        let RecommendContext { caller, user, policy, decision, .. } = ctx;
        if user.home_status == HomeStatus::Reachable {
            // Routers before release 0.6 send a traveler's request to the local domain even if the
            // events are stored at home. The visitor slice then lacks those events, so report the
            // response as degraded.
            return profile_source == ProfileSource::VisitorSlice
                && are_events_linked_at_home(policy);
        }

        // Treat an unknown jurisdiction as unreachable too, because it becomes unknown after a
        // minute without contact to its domain.
        let is_home_unreachable =
            decision.reasons.contains(ReasonCode::HomeUnreachable) || policy.jurisdiction_unknown;
        let home = self.context.resolve_policy(caller.home(), caller.home()).home.domain.clone();
        is_home_unreachable && home.is_some_and(|home| self.context.policy.has_domain(&home))
    }

    /// Reads the stored profile, if the decision allows this node to.
    async fn read_profile(
        &self,
        ctx: RecommendContext<'_>,
    ) -> Result<(Option<Arc<CachedUser>>, ProfileSource), Failure> {
        let RecommendContext { caller, user, policy, decision, .. } = ctx;
        let here = self.context.domain();
        let home = match &policy.home.domain {
            Some(home) if decision.profile_read != ProfileRead::Nowhere => home,
            _ => return Ok((None, ProfileSource::Nowhere)),
        };
        // A visit that stays at its location is ranked by its slice. While that domain is down, no other has the slice,
        // and the history at home must not take its place. An API key reaches only its own domain.
        if decision.profile_read == ProfileRead::Location
            && caller.api_key.is_none()
            && policy.location.domain.as_ref() != Some(here)
            && !are_events_linked_at_home(policy)
        {
            return Ok((None, ProfileSource::Nowhere));
        }

        if home == here {
            return Ok((user.cached_user.clone(), ProfileSource::Home));
        }

        // Don't redirect anonymous requests: they have no profile, and a backend always sends them
        // to its own domain.
        if caller.is_anonymous() {
            return Ok((None, ProfileSource::Nowhere));
        }

        if decision.profile_read == ProfileRead::Location
            && policy.location.domain.as_ref() == Some(here)
        {
            let cached_user = self.users.open_visitor_slice(caller).await?;
            return Ok((Some(cached_user), ProfileSource::VisitorSlice));
        }

        Err(wrong_profile_domain(home))
    }

    /// Ranks the items and explains them.
    fn rank_items(
        &self,
        ctx: RecommendContext<'_>,
        args: RankingArgs<'_>,
    ) -> Result<RankedResponse, Failure> {
        let RecommendContext { caller, user, decision, .. } = ctx;
        let RankingArgs { query, cached_user, label, shown_items, rng } = args;

        let history = self.granted_history(cached_user, &user.blocked, decision.granted_signals)?;
        let popular_items = self.popular_items(decision);
        let now = self.context.now();
        let catalog = self.catalog.view_for(query.attribute_access, now);
        let thresholds = self.privacy_thresholds(decision);

        let disclosure = if decision.location_domain.as_ref() == Some(self.context.domain()) {
            HistoryDisclosure::Named
        } else {
            HistoryDisclosure::Hidden
        };
        let exposure_release = self.events.exposure_release();
        let released_exposure = match &exposure_release {
            Some(release) if decision.granted_signals.contains(Signal::Aggregate) => {
                release.select_for(label, thresholds)
            }
            _ => ReleasedExposure::default(),
        };
        let exploration_share_max = if rng.is_some() {
            row_exploration(query, &catalog).unwrap_or(self.ranking.exploration_share_max)
        } else {
            Ratio::ZERO
        };

        let input = RecommendationInput {
            decision,
            thresholds,
            query,
            now,
            location: &caller.location,
            other_locations: &caller.other_locations,
            age_min: decision.trace.age,
            history: &history,
            disclosure,
            shown: &shown_items,
            popular: &popular_items,
            exposure: released_exposure,
            objectives: self.ranking.objectives,
            exploration_share_max,
            rng: rng.unwrap_or(CounterRng::new(0)),
        };
        let meter = &self.context.stage_meter;
        let ranking = meter.run_stage(RequestStage::Rank, || recommend_items(&input, &catalog));

        // The ranking caches what it derives from the history, so the user's entry in the cache may have grown.
        if let Some(cached_user) = cached_user {
            self.users.recount_bytes(cached_user);
        }
        for error in &ranking.source_errors {
            tracing::error!(%error, "candidate source failed");
        }

        let indices: Vec<_> = ranking.items.iter().map(|item| item.index).collect();
        let measurement = meter.run_stage(RequestStage::Measure, || {
            self.result_meter.measure_items(caller.home(), decision, &catalog, &indices)
        });
        let objectives = row_objectives(query, &catalog).unwrap_or(self.ranking.objectives);
        let exposure =
            ResultExposure::from_ranking(&ranking, &catalog, objectives.has_fair_attention());

        Ok(RankedResponse {
            response: self.build_response(caller, &input, &catalog, &ranking),
            unmet_constraints: unmet_constraints_to_proto(&ranking),
            explored_items: explored_to_proto(&ranking, &catalog),
            measurement,
            exposure,
        })
    }

    /// Fills in the fields of a response that follow from the ranking.
    fn build_response(
        &self,
        caller: &VerifiedCaller,
        input: &RecommendationInput<'_>,
        catalog: &CatalogView<'_>,
        ranking: &RankingResult,
    ) -> v1::RecommendResponse {
        let query = input.query;
        let notices = build_notices(input, catalog, ranking);

        let next_page = if ranking.has_more {
            let shown_items = ShownItems::after_page(input, catalog, ranking);
            let keys = self.context.keys.cluster.current_keys();
            keys.pages.encrypt_token(&shown_items, caller.user_identity())
        } else {
            None
        };

        let ttl_ms = if query.purpose == ListPurpose::Feed { FEED_TTL_MS } else { NON_FEED_TTL_MS };
        let expires_at = ranking.cap_at_first_expiry(catalog, input.now.plus_ms(ttl_ms));

        let texts = self.load_texts(query, ranking);
        let items = self.context.stage_meter.run_stage(RequestStage::Explain, || {
            items_to_proto(ranking, catalog, input.history, input.disclosure, query, &texts)
        });

        v1::RecommendResponse {
            expires_at: time_to_rfc3339(expires_at),
            items,
            row: query.row.clone(),
            kind: row_kind(query, catalog).map(|kind| kind.as_str().to_owned()),
            next_page,
            notices,
            main_parameters: main_parameters(ranking, &texts),
            ..v1::RecommendResponse::default()
        }
    }

    /// Returns the texts of reasons and main parameters, in the language of the request and with the shop's own wording.
    fn load_texts(&self, query: &RecommendQuery, ranking: &RankingResult) -> TextCatalog {
        let language = query.language.as_deref().and_then(Language::from_tag).unwrap_or_default();
        let shop = self.users.cached_shop();

        // Each replacement slows every lookup, so add only those that this response can need.
        let replacements = shop
            .texts
            .get(language.tag())
            .into_iter()
            .flat_map(|shop_texts| &shop_texts.texts)
            .filter(|(key, _)| TEXT_SECTIONS.iter().any(|section| key.starts_with(section)));
        let texts = TextCatalog::new(language).with_replacements(replacements);

        if !shop.name.is_empty() && has_shop_choice(ranking) {
            texts.with_shop_name(&shop.name)
        } else {
            texts
        }
    }

    /// Returns the part of the user's history that the granted signals allow. It is cached with the user's record.
    fn granted_history(
        &self,
        cached_user: Option<&Arc<CachedUser>>,
        blocked: &[ItemId],
        granted: SignalSet,
    ) -> Result<Arc<CachedHistory>, Failure> {
        let Some(cached_user) = cached_user else {
            return Ok(Arc::new(CachedHistory::from(build_history(None, blocked, granted))));
        };

        let record = self.context.open_local(&cached_user.record)?;
        Ok(cached_user.history.get_or_derive((granted, blocked.to_vec()), || {
            CachedHistory::from(build_history(Some(record), blocked, granted))
        }))
    }

    /// Returns the privacy thresholds: the stricter of the decision's and this domain's.
    pub(super) fn privacy_thresholds(&self, decision: &Decision) -> PrivacyThresholds {
        self.context.policy.release_thresholds(decision.privacy_thresholds(), self.context.now())
    }

    fn edge_url(&self, domain: Option<&DomainId>) -> Option<String> {
        self.control.view().domains.get(domain?)?.edge_url.clone()
    }
}

fn check_response_size(response: &v1::RecommendResponse) -> Result<(), Failure> {
    if response.encoded_len() <= RESPONSE_BYTES_MAX {
        return Ok(());
    }

    let message = format!(
        "the response is larger than {} MiB; lower limit, or name fewer attributes in include",
        RESPONSE_BYTES_MAX >> 20
    );
    Err(Failure::invalid_field("include", message))
}

/// Adds the item count and the explored items to the label.
fn complete_label(
    tracking: &ResultTracking,
    response: &v1::RecommendResponse,
    exposure: &ResultExposure,
) -> ListLabel {
    let is_counted = tracking.user_pseudonym.is_some();
    ListLabel {
        items: Some(response.items.len() as u32),
        explored: if is_counted { exposure.explored_hashes() } else { Vec::new() },
        ..tracking.label.clone()
    }
}

fn home_unreachable_notice() -> v1::Notice {
    v1::Notice {
        key: "home_unreachable".into(),
        text: "the user's home domain did not answer, so these recommendations could not use their profile"
            .into(),
    }
}

fn wrong_profile_domain(home: &DomainId) -> Failure {
    Failure::new(
        ErrorKind::Stale,
        format!("this profile can only be read in domain {home}; send the request to a node there"),
    )
}

/// Converts a decision for the response.
fn decision_to_proto(decision: &Decision) -> v1::Decision {
    v1::Decision {
        variant: decision.variant.to_string(),
        profile_read: decision.profile_read.to_string(),
        event_store: decision.event_placement.to_string(),
        third_party_data: if decision.can_use_third_party_data() { "yes" } else { "no" }.into(),
        reason_codes: decision.reasons.iter().map(|reason| reason.to_string()).collect(),
        packs: decision
            .packs
            .iter()
            .map(|pack| v1::PackRef {
                pack: pack.pack.to_string(),
                version: pack.version,
                hash: pack.hash.to_string(),
            })
            .collect(),
        granted: decision.granted_signals.iter().map(|signal| signal.to_string()).collect(),
        duties: decision.duties().into_iter().map(str::to_owned).collect(),
        linked_store: decision.linked_placement.to_string(),
        ..v1::Decision::default()
    }
}
