//! Recommendations: verifies the caller, resolves the law, reads the consent, decides, and ranks the items.

mod batch;
mod exploration_seed;
pub(super) mod label;
pub(crate) mod page_key;

use std::sync::Arc;

use bailiwick_auth::TokenScope;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, ItemId};
use bailiwick_core::policy::{
    ApplicableLaw, CountFloors, Decision, HomeStatus, ListPurpose, ProfileRead, Ratio, ReasonCode,
    RequestFacts, Signal, SignalSet, are_events_linked_at_home, decide_with,
};
use bailiwick_core::ranking::{ItemLookup as _, RankingResult};
use bailiwick_core::rng::CounterRng;
use bailiwick_core::time::DAY_MS;
use bailiwick_languages::{Language, TextCatalog};
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_ranking::catalog::ItemCatalog;
use bailiwick_node_ranking::recommend::{
    HistoryDisclosure, KeptHistory, PopularItems, PopularityCache, RecommendationInput, ShownItems,
    check_against_catalog, explored_to_proto, find_exploration, find_objectives, find_row_kind,
    has_shop_choice, items_to_proto, list_notices, main_parameters, recommend_items,
    unmet_constraints_to_proto,
};
use bailiwick_node_users::release_popular_items;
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

use super::caller::VerifiedCaller;
use super::degraded::Degradation;
use super::grpc::{MESSAGE_BYTES_MAX, RpcResult};
use super::report::exposure::ListExposure;
use super::report::{ListMeter, MeasuredList};
use super::stage_meter::RequestStage;
use super::user::context::{ContextUse, UserContext, build_history};
use super::user_controls::time_to_rfc3339;
use super::{CatalogService, EventService, RevisionTracker, ServiceContext, UserAccess};
use crate::config::RankingConfig;
use crate::keys::TOKEN_GRACE_MS;
use crate::service::grpc_service::grpc_service;
use crate::shards::{ForwardOutcome, OpenUser};

/// The time for which an app may keep a feed. A new law holds from the day before it starts, so no kept list outlives it.
const FEED_LIFE_MS: i64 = DAY_MS;
/// The same for other lists, whose law depends on the hour.
const MESSAGE_LIFE_MS: i64 = 10 * 60 * 1000;
/// The bytes of the lists in one message. The rest is for the last decision, and for the errors of a batch.
const ANSWER_BYTES_MAX: usize = MESSAGE_BYTES_MAX - (1 << 20);

/// The place where the stored profile was read.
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

/// An answer without its decision.
struct RankedResponse {
    response: v1::RecommendResponse,
    floors_unmet: Vec<v1::FloorUnmet>,
    explored: Vec<ExploredItem>,
    measured: Option<MeasuredList>,
    exposure: ListExposure,
}

/// The user for whom a list is ranked.
#[derive(Clone, Copy)]
struct RankedUser<'a> {
    caller: &'a VerifiedCaller,
    context: &'a UserContext,
    record: Option<&'a Arc<OpenUser>>,
    /// The label of the user's list, which has the arm.
    label: &'a ListLabel,
}

/// Recommends items.
pub struct RecommendService {
    pub(crate) context: Arc<ServiceContext>,
    pub(crate) users: Arc<UserAccess>,
    pub(crate) revisions: Arc<RevisionTracker>,
    pub(crate) control: Arc<ControlState>,
    pub(crate) catalog: Arc<ItemCatalog>,
    pub(crate) items: Arc<CatalogService>,
    /// Counts the lists for the report.
    pub(crate) events: Arc<EventService>,
    pub(crate) list_meter: ListMeter,
    /// The counts that this domain releases.
    pub(crate) popularity_cache: PopularityCache,
    /// The objectives besides relevance, and the settings of exploration.
    pub(crate) ranking: RankingConfig,
}

grpc_service!(
    /// Answers `/v1/recommendations`.
    impl Recommendations for RecommendService {
        async fn recommend(
            &self,
            request: Request<v1::RecommendRequest>,
        ) -> RpcResult<v1::RecommendResponse> {
            let stated = read_caller(request.metadata())?;
            let (_, connection, request) = request.into_parts();
            let admit = || self.context.admit_caller(v1::RecommendRequest::METHOD, stated.clone());
            let caller = self.context.stage_meter.run_stage(RequestStage::Token, admit)?;
            let within = self.context.time_limits.read_timeout;
            let answer = match self.users.forward_call(&caller, stated, &request, within).await {
                ForwardOutcome::Answered(answer) => answer,
                _ => self.recommend_for(&caller, request).await?,
            };
            Ok(self.users.attach_hint(&caller, &connection, answer))
        }

        async fn recommend_batch(
            &self,
            request: Request<v1::RecommendBatchRequest>,
        ) -> RpcResult<v1::RecommendBatchResponse> {
            let (caller, batch) = self.context.accept(request)?;
            Ok(Response::new(self.answer_batch(&caller, batch).await?))
        }
    }
);

impl RecommendService {
    /// Answers one request.
    pub(super) async fn recommend_for(
        &self,
        caller: &VerifiedCaller,
        request: v1::RecommendRequest,
    ) -> Result<v1::RecommendResponse, Failure> {
        let began = Instant::now();
        let meter = &self.context.stage_meter;
        if caller.verified.is_some() {
            caller.require_scope(TokenScope::Recommend)?;
        }
        let asked = self.events.is_exploration_enabled(&self.ranking).then(|| request.clone());
        let mut query = validate::validate_recommend_request(request)?;
        query.attribute_access = caller.attribute_access();
        if self.context.require_policy_lease().is_ok() {
            self.revisions.wait_for(query.revision.as_deref()).await?;
        } else {
            self.revisions.wait_for_catalog(query.revision.as_deref()).await?;
        }
        let check = || check_against_catalog(&query, &self.catalog.view());
        if check().is_err() {
            // The row may have been put a moment ago.
            self.items.read_latest(caller, |_| Ok(())).await?;
            check()?;
        }
        let shown = self.context.keys.cluster.open_with(TOKEN_GRACE_MS, |keys| {
            keys.pages.open_token(query.page.as_deref(), caller.user_identity())
        })?;
        // A user's blocks also hold while their home is STRICT for lack of a lease.
        let known = self.context.resolve_law(caller.home(), &caller.location);
        let load = self.users.load_user_context(
            caller,
            ContextUse::List,
            query.receipt.as_deref(),
            &known,
        );
        let user = meter.await_stage(RequestStage::User, load).await?;
        let law = self.context.policy.apply_leases(&known, caller.home(), &caller.location);
        let facts = RequestFacts {
            purpose: query.purpose,
            toggle: user.choices.find_toggle(query.purpose),
            local_hour: query.local_hour,
            ..user.request_facts(caller, self.context.anonymous_service)
        };
        let decision = user.annotate(decide_with(&law, &facts));
        let mut list =
            self.label_list(caller, &user, &query, &law, &decision, facts.age_band).await?;
        query.is_control = list.label.is_control;
        let (record, source) = self.read_profile(caller, &user, &decision, &law).await?;
        let draws =
            asked.and_then(|asked| self.exploration_rng(caller, &decision, asked, list.nonce));
        let ranked_for =
            RankedUser { caller, context: &user, record: record.as_ref(), label: &list.label };
        let RankedResponse { response: mut answer, floors_unmet, explored, measured, exposure } =
            self.rank_items(ranked_for, &query, shown, &decision, draws)?;
        if answer.encoded_len() > ANSWER_BYTES_MAX {
            let message = format!(
                "the list has over {} MiB; lower limit, or include less",
                ANSWER_BYTES_MAX >> 20
            );
            return Err(Failure::invalid_field("include", message));
        }
        if self.has_missed_home(caller, &user, &decision, &law, source) {
            self.context.degraded_answers.count_answer(Degradation::ListWithoutHome);
            let text = "the user's home did not answer, so this list could not use their profile";
            answer.notices.push(v1::Notice { key: "home_unreachable".into(), text: text.into() });
        }
        // A key's guest has no home but the domain that has counted the list. The clicks belong there.
        let is_key_guest = caller.server_key.is_some() && caller.verified.is_none();
        let home =
            if is_key_guest { Some(self.context.domain()) } else { known.home.domain.as_ref() };
        // An app sends the answer to `home_edge`, and only this domain could count it.
        if answer.items.is_empty() || home.is_some_and(|home| home != self.context.domain()) {
            list.label.asking_domain = None;
        }
        answer.ask = list.label.asking_domain.map(|_| true);
        let label = ListLabel {
            items: Some(answer.items.len() as u32),
            explored: list.person.map(|_| exposure.name_explored()).unwrap_or_default(),
            ..list.label.clone()
        };
        let log = || self.users.log_list(caller, &user, &facts, &decision, list.nonce, &label);
        let (log_id, text_id) = meter.run_stage(RequestStage::Log, log)?;
        self.users.log_explored(&log_id, explored)?;
        let told = decision_with_source(&decision, source, text_id);
        answer.decision = Some(v1::Decision { floors_unmet, ..told });
        answer.arm = list.name_arm();
        meter.run_stage(RequestStage::Count, || {
            self.events.count_list(caller, &list, measured, &exposure)
        });
        answer.receipt = user.receipt;
        answer.can_store_consent = Some(self.users.can_store_consent(caller, &known));
        answer.home_edge = self.home_edge_url(home);
        answer.served_by = Some(self.context.served_by());
        answer.took_ms = began.elapsed().as_secs_f64() * 1000.0;
        Ok(answer)
    }

    /// Returns whether a list may be poorer than the user's home would have made it.
    fn has_missed_home(
        &self,
        caller: &VerifiedCaller,
        user: &UserContext,
        decision: &Decision,
        law: &ApplicableLaw,
        source: ProfileSource,
    ) -> bool {
        if user.home_status == HomeStatus::Reachable {
            // A router before release 0.6 asks the location, also where the events go home.
            return source == ProfileSource::VisitorSlice && are_events_linked_at_home(law);
        }
        // After a minute without its home, a place counts as STRICT.
        let is_poorer =
            decision.reasons.contains(ReasonCode::HomeUnreachable) || law.jurisdiction_unknown;
        let home = self.context.resolve_law(caller.home(), caller.home()).home.domain.clone();
        is_poorer && home.is_some_and(|home| self.context.policy.has_domain(&home))
    }

    /// Reads the stored profile, if the decision allows this node to.
    async fn read_profile(
        &self,
        caller: &VerifiedCaller,
        user: &UserContext,
        decision: &Decision,
        law: &ApplicableLaw,
    ) -> Result<(Option<Arc<OpenUser>>, ProfileSource), Failure> {
        let home = law.home.domain.as_ref();
        match (decision.profile_read, home) {
            (ProfileRead::Nowhere, _) | (_, None) => Ok((None, ProfileSource::Nowhere)),
            (_, Some(home)) if home == self.context.domain() => {
                Ok((user.person.clone(), ProfileSource::Home))
            }
            // A server key asks in its own domain, wherever its guest is.
            _ if caller.verified.is_none() => Ok((None, ProfileSource::Nowhere)),
            (ProfileRead::Location, Some(_))
                if law.location.domain.as_ref() == Some(self.context.domain()) =>
            {
                self.read_visitor_slice(caller).await
            }
            (_, Some(home)) => Err(wrong_profile_domain(home)),
        }
    }

    /// Reads a visitor's slice. The rows at home stay there, and no link carries them here.
    async fn read_visitor_slice(
        &self,
        caller: &VerifiedCaller,
    ) -> Result<(Option<Arc<OpenUser>>, ProfileSource), Failure> {
        let user = self.users.locate_user(caller).await?;
        let age_max = self.context.time_limits.consent_age_max;
        let within = self.context.time_limits.read_timeout;
        user.shard.group.ensure_fresh(age_max, within).await?;
        let slice = self.users.open_user(&user)?;
        self.users.recheck_user(caller, &user)?;
        Ok((Some(slice), ProfileSource::VisitorSlice))
    }

    fn rank_items(
        &self,
        ranked_for: RankedUser<'_>,
        query: &RecommendQuery,
        shown: ShownItems,
        decision: &Decision,
        draws: Option<CounterRng>,
    ) -> Result<RankedResponse, Failure> {
        let RankedUser { caller, context: user, record, label } = ranked_for;
        let history = self.find_history(record, &user.blocked, decision.granted_signals)?;
        let popular = self.popular_items(decision);
        let now = self.context.now();
        let catalog = self.catalog.view_for(query.attribute_access, now);
        let disclosure = if decision.location_domain.as_ref() == Some(self.context.domain()) {
            HistoryDisclosure::Named
        } else {
            HistoryDisclosure::Hidden
        };
        let floors = self.find_floors(decision);
        let can_read_counts = decision.granted_signals.contains(Signal::Aggregate);
        let released = self.events.steering.find_exposure().filter(|_| can_read_counts);
        let request = RecommendationInput {
            decision,
            floors,
            query,
            now,
            location: &caller.location,
            age_min: decision.trace.age,
            history: &history,
            disclosure,
            shown: &shown,
            popular: &popular,
            exposure: released.as_ref().map(|it| it.select_for(label, floors)).unwrap_or_default(),
            objectives: self.ranking.objectives,
            exploration_share_max: draws.map_or(Ratio::ZERO, |_| {
                find_exploration(query, &catalog).unwrap_or(self.ranking.exploration_share_max)
            }),
            rng: draws.unwrap_or(CounterRng::new(0)),
        };
        let meter = &self.context.stage_meter;
        let ranking = meter.run_stage(RequestStage::Rank, || recommend_items(&request, &catalog));
        record.inspect(|record| self.users.shards.open_users.recount_bytes(record));
        for fault in &ranking.failures {
            tracing::error!(%fault, "a source failed");
        }
        let rows: Vec<_> = ranking.items.iter().map(|item| item.index).collect();
        let measure = || self.list_meter.measure_rows(caller.home(), decision, &catalog, &rows);
        let measured = meter.run_stage(RequestStage::Measure, measure);
        let objectives = find_objectives(query, &catalog).unwrap_or(self.ranking.objectives);
        let exposure =
            ListExposure::from_ranking(&ranking, &catalog, objectives.has_fair_attention());
        let notices = list_notices(&request, &catalog, &ranking);
        let next_page = ranking.has_more.then(|| {
            let shown = ShownItems::after_page(&request, &catalog, &ranking);
            self.context
                .keys
                .cluster
                .current_keys()
                .pages
                .seal_token(&shown, caller.user_identity())
        });
        let life_ms =
            if query.purpose == ListPurpose::Feed { FEED_LIFE_MS } else { MESSAGE_LIFE_MS };
        let ends = ranking.items.iter().filter_map(|item| catalog.metadata(item.index)?.expires);
        let texts = self.load_list_texts(query, &ranking);
        let explain = || items_to_proto(&ranking, &catalog, &history, disclosure, query, &texts);
        let answer = v1::RecommendResponse {
            expires_at: time_to_rfc3339(ends.fold(now.plus_ms(life_ms), Ord::min)),
            items: meter.run_stage(RequestStage::Explain, explain),
            row: query.row.clone(),
            kind: find_row_kind(query, &catalog).map(|kind| kind.as_str().to_owned()),
            next_page: next_page.flatten(),
            notices,
            main_parameters: main_parameters(&ranking, &texts),
            ..v1::RecommendResponse::default()
        };
        let explored = explored_to_proto(&ranking, &catalog);
        Ok(RankedResponse {
            response: answer,
            floors_unmet: unmet_constraints_to_proto(&ranking),
            explored,
            measured,
            exposure,
        })
    }

    /// Returns the texts of reasons and main parameters, in the language of the request.
    fn load_list_texts(&self, query: &RecommendQuery, ranking: &RankingResult) -> TextCatalog {
        let language = query.language.as_deref().and_then(Language::from_tag).unwrap_or_default();
        let shop = self.users.shards.cached_shop();
        let own = shop.texts.get(language.tag()).into_iter().flat_map(|own| &own.texts);
        let sections = ["by_shop.", "parameter.", "reason."];
        let own = own.filter(|(key, _)| sections.iter().any(|it| key.starts_with(it)));
        let texts = TextCatalog::new(language).with_replacements(own);
        // Replacements slow each lookup, so most lists go without.
        if shop.name.is_empty() || !has_shop_choice(ranking) {
            return texts;
        }
        texts.with_shop_name(&shop.name)
    }

    fn find_history(
        &self,
        user: Option<&Arc<OpenUser>>,
        blocked: &[ItemId],
        granted: SignalSet,
    ) -> Result<Arc<KeptHistory>, Failure> {
        let record = user.map(|user| self.context.open_local(&user.record)).transpose()?;
        let build = || KeptHistory::from(build_history(record, blocked, granted));
        Ok(match user {
            Some(user) => user.history.get_or_derive((granted, blocked.to_vec()), build),
            None => Arc::new(build()),
        })
    }

    pub(super) fn find_floors(&self, decision: &Decision) -> CountFloors {
        self.context.policy.find_release_floors(decision.count_floors(), self.context.now())
    }

    pub(super) fn popular_items(&self, decision: &Decision) -> Arc<PopularItems> {
        if !decision.granted_signals.contains(Signal::Aggregate) {
            return Arc::default();
        }
        let floors = self.find_floors(decision);
        let built_ms = self.catalog.view().served_lists().map_or(0, |lists| lists.stamp.built_ms);
        self.popularity_cache.get_or_compute(floors, built_ms, || {
            let groups = self.users.shards.list_popularity()?;
            Some(release_popular_items(groups.iter().map(Arc::as_ref), floors.k_min))
        })
    }

    fn home_edge_url(&self, home: Option<&DomainId>) -> Option<String> {
        self.control.view().domains.get(home?)?.edge_url.clone()
    }
}

fn wrong_profile_domain(home: &DomainId) -> Failure {
    Failure::new(
        ErrorKind::Stale,
        format!("this profile is read in domain {home} alone: ask a node there"),
    )
}

/// Converts a decision for the answer.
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

fn decision_with_source(
    decision: &Decision,
    source: ProfileSource,
    log_id: String,
) -> v1::Decision {
    v1::Decision { profile_source: source.as_str().into(), log_id, ..decision_to_proto(decision) }
}
