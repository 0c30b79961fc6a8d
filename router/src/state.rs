//! The state that all requests share. It admits a request, decides the most that the packs could grant, and chooses
//! the route.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bailiwick_auth::{KeyMode, TokenVerifier, is_server_key};
use bailiwick_base::TaskSupervisor;
use bailiwick_base::clock::Clock;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_core::policy::{
    ApplicablePolicy, EventPlacement, HomeStatus, ProfileRead, RequestFacts, Service,
    are_events_linked_at_home, decide_with, find_possible_profile_read,
};
use bailiwick_core::routing::{
    EventHome, RequestPurpose, RequestRoute, RoutingContext, route_request,
};
use bailiwick_proto::failure::{CodedFailure, Failure};
use bailiwick_proto::routes::{BodyKind, Operation, RouteClass};
use http::request::Parts;
use parking_lot::RwLock;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout, timeout_at};

use crate::admission::admitted_request::{self, AdmittedRequest};
use crate::admission::bearer::VerifiedBearer;
use crate::admission::client_address::{ClientAddresses, peer_ip};
use crate::admission::fairness::ClientStanding;
use crate::admission::key_quota::KeyQuotas;
use crate::admission::limiter::{AdaptiveLimiter, AdmissionPermit};
use crate::admission::location::{RequestLocation, VisitContext, is_redirected};
use crate::admission::peer_limit::PeerLimit;
use crate::config::RoutingConfig;
use crate::metrics::RouterMetrics;
use crate::topology::edges::EdgeDirectory;
use crate::topology::{ClusterView, ClusterViewCell, NodeConnector};
use crate::upstream::hints::HintCache;
use crate::upstream::lease::renew_lease;

/// The retry delay after a rejection because of overload.
pub(crate) const OVERLOADED_RETRY_DELAY: Duration = Duration::from_millis(500);
/// The retry delay if no node could answer.
pub(crate) const UNAVAILABLE_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The message for a request that gets no place at the nodes.
pub(crate) const NO_ROOM: &str = "too many requests are under way";
/// The most bytes of answers that wait for their clients.
const UNREAD_BYTES_MAX: usize = 256 << 20;
/// One peer may have this many bodies on their way at once, or an eighth of all if that is more.
const PEER_BODIES_MIN: usize = 64;
/// A request waits at most this long for the quota of its API key.
const QUOTA_WAIT_MAX: Duration = Duration::from_secs(1);
/// The longest wait for the nodes to tell a new API key. It is enough to try three of them.
const KEY_WAIT_MAX: Duration = Duration::from_secs(2);

/// A new router waits this long for a lease before it is ready without one. Nodes that start need a few seconds.
const FIRST_LEASE_WAIT: Duration = Duration::from_secs(10);

/// The parts of a router, except its ports.
pub struct RouterParts {
    /// The domain that this router's certificate names.
    pub local_domain: DomainId,
    /// Location, seed nodes and limits.
    pub routing: RoutingConfig,
    /// Verifies bearer tokens.
    pub tokens: Arc<TokenVerifier>,
    /// Opens channels to nodes.
    pub connector: Box<dyn NodeConnector>,
    /// The time of day.
    pub clock: Clock,
}

/// The router's state, shared by all requests.
pub(crate) struct RouterState {
    pub(crate) config: RoutingConfig,
    pub(crate) local_domain: DomainId,
    pub(crate) tokens: Arc<TokenVerifier>,
    pub(crate) cluster_view: ClusterViewCell,
    pub(crate) edges: RwLock<EdgeDirectory>,
    /// The faults of the public certificate, each with its mend.
    pub(crate) certificate_problems: RwLock<Vec<String>>,
    pub(crate) hints: HintCache,
    pub(crate) metrics: RouterMetrics,
    /// The places at the nodes. A request takes one only while it calls nodes.
    pub(crate) request_permits: Semaphore,
    /// The share of these places that a dominant client may take with requests that have no adaptive limit.
    pub(crate) dominant_permits: Semaphore,
    pub(crate) clients: ClientAddresses,
    pub(crate) key_quotas: KeyQuotas,
    /// The limit for ranked lists.
    pub(crate) list_limiter: Arc<AdaptiveLimiter>,
    /// The limit for events. They wait for a quorum, so they are slower.
    pub(crate) event_limiter: Arc<AdaptiveLimiter>,
    /// The limit for requests whose body still arrives.
    pub(crate) arriving_bodies: Arc<PeerLimit>,
    /// The limit for the bytes of answers that clients have not taken yet.
    pub(crate) unread_bytes: Arc<PeerLimit>,
    pub(crate) draining: AtomicBool,
    pub(crate) tasks: TaskSupervisor,
    pub(crate) clock: Clock,
}

/// The concurrency permits of one request.
#[derive(Debug)]
pub(crate) struct RequestPermit<'a> {
    _total_permit: SemaphorePermit<'a>,
    _dominant_permit: Option<SemaphorePermit<'a>>,
    _class_permit: Option<AdmissionPermit>,
}

/// The reason why a request was not admitted.
#[derive(Debug)]
pub(crate) enum Rejection {
    /// The request failed.
    Failed(CodedFailure),
    /// The request belongs to another domain's router.
    Redirect {
        /// The URL of that router.
        edge: String,
        /// For events, the statement of their location.
        statement: Option<String>,
    },
}

impl From<Failure> for Rejection {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure.into())
    }
}

impl RouterState {
    pub(crate) fn new(parts: RouterParts, tasks: TaskSupervisor) -> Arc<Self> {
        let RouterParts { local_domain, routing, tokens, connector, clock } = parts;
        let requests_max = routing.limits.concurrency_max;
        let clients = ClientAddresses::new(&routing.trusted_proxies);
        let peer_bodies_max = (requests_max / 8).max(PEER_BODIES_MIN);
        Arc::new(Self {
            cluster_view: ClusterViewCell::new(
                connector,
                local_domain.clone(),
                routing.seeds.clone(),
                routing.edge_urls.clone(),
            ),
            request_permits: Semaphore::new(requests_max),
            dominant_permits: Semaphore::new(requests_max.div_ceil(16)),
            list_limiter: AdaptiveLimiter::new(requests_max),
            event_limiter: AdaptiveLimiter::new(requests_max),
            arriving_bodies: PeerLimit::new(requests_max, peer_bodies_max, clients.clone()),
            unread_bytes: PeerLimit::new(UNREAD_BYTES_MAX, UNREAD_BYTES_MAX / 4, clients.clone()),
            clients,
            key_quotas: KeyQuotas::default(),
            edges: RwLock::default(),
            certificate_problems: RwLock::default(),
            hints: HintCache::default(),
            metrics: RouterMetrics::new(&local_domain),
            draining: AtomicBool::new(false),
            config: routing,
            local_domain,
            tokens,
            clock,
            tasks,
        })
    }

    /// Admits a request by its headers alone, before its body is read. The request takes no permit yet, since its
    /// client may be slow to send the body.
    pub(crate) async fn admit_request(
        &self,
        operation: Operation,
        parts: &Parts,
    ) -> Result<AdmittedRequest, Rejection> {
        self.tokens.fetch_missing_key(&parts.headers).await;
        let bearer = admitted_request::parse_bearer_token(&parts.headers).ok().flatten();
        if let Some(bearer) = bearer
            && self.tokens.lacks_server_key(bearer)
        {
            self.ask_for_key(bearer).await?;
        }
        let admitted = self.admit_by_headers(operation, parts)?;
        if let Some((key, _)) = &admitted.server_key {
            let deadline = admitted.started_at + QUOTA_WAIT_MAX.min(admitted.request_timeout);
            self.key_quotas.wait_for_turn(key, 1, deadline).await?;
        }
        Ok(admitted)
    }

    /// Asks the nodes for a key that may have been created a moment ago. If none answers, the key may be a true one.
    pub(crate) async fn ask_for_key(&self, bearer: &str) -> Result<(), Failure> {
        let wanted_at = Instant::now();
        let _ = timeout(KEY_WAIT_MAX, renew_lease(self)).await;
        let is_answered = self.cluster_view.current().keys_asked_at >= Some(wanted_at);
        if is_answered || !self.tokens.lacks_server_key(bearer) {
            return Ok(());
        }
        Err(Failure::unavailable(
            "no node of this domain answers with the list of API keys; try again",
        ))
    }

    fn admit_by_headers(
        &self,
        operation: Operation,
        parts: &Parts,
    ) -> Result<AdmittedRequest, Rejection> {
        let headers = &parts.headers;
        let peer = peer_ip(&parts.extensions);
        let standing = parts.extensions.get().copied().unwrap_or_default();
        if !self.has_room(operation, standing) {
            return Err(self.shed_request(NO_ROOM).into());
        }
        if self.unread_bytes.is_reached(peer) {
            return Err(self.shed_request("earlier answers were not read yet").into());
        }
        let started_at = Instant::now();
        let received_at = (self.clock)();
        let token = admitted_request::parse_bearer_token(headers)?;
        // Without a token, events would be accepted, and count only for the report.
        if token.is_none() && is_redirected(&parts.uri) {
            return Err(Failure::new(ErrorKind::Unauthenticated, "a bearer token is needed").into());
        }
        let has_key = token.is_some_and(is_server_key);
        let location = RequestLocation::from_request(&self.config, headers, peer, has_key)?;
        let VerifiedBearer { verified, server_key } = self
            .verify_bearer(operation, token, headers, &location.place, received_at)
            .map_err(Rejection::Failed)?;
        let default = operation.default_timeout(self.config.limits.request_timeout);
        let stated_timeout = admitted_request::timeout(headers)?;
        let mut admitted = AdmittedRequest {
            operation,
            standing,
            token: token.map(Into::into),
            verified: verified.map(Arc::new),
            server_key,
            location,
            gpc: admitted_request::parse_gpc(headers),
            request_id: admitted_request::generate_request_id(),
            started_at,
            received_at,
            request_timeout: stated_timeout.unwrap_or(default),
            is_timeout_stated: stated_timeout.is_some(),
            round_trip: Duration::ZERO,
            route: RequestRoute::Unavailable,
            home_edge: None,
            event_edge: None,
        };
        let view = self.cluster_view.current();
        // No location has a say in a user's choices and rights, and an API key states the location itself.
        if matches!(operation.route_class(), RouteClass::List | RouteClass::Events) && !has_key {
            let visit = VisitContext {
                view: &view,
                home: admitted.verified.as_ref().map(|verified| &verified.home),
                facts: best_case_facts(&admitted),
                now: received_at,
            };
            admitted.location.add_statements(parts, &visit);
        }
        self.choose_route(&view, &mut admitted)?;
        Ok(admitted)
    }

    /// Returns the failure of a request that is refused because of load, and counts it.
    fn shed_request(&self, message: &str) -> Failure {
        self.metrics.shed.inc();
        overload_failure(message)
    }

    /// Returns true if a request would get a place at the nodes now.
    fn has_room(&self, operation: Operation, standing: ClientStanding) -> bool {
        let limiter = self.find_limiter(operation);
        self.request_permits.available_permits() > 0
            && limiter.is_none_or(|limiter| limiter.has_room(standing))
    }

    /// Waits a moment if only the adaptive limit keeps a request out. Returns true if there is room then. While one
    /// client dominates, no request waits: the others have their allowance.
    pub(crate) async fn wait_for_room(
        &self,
        operation: Operation,
        standing: ClientStanding,
    ) -> bool {
        if self.has_room(operation, standing) {
            return true;
        }
        let may_wait =
            standing == ClientStanding::Equal && self.request_permits.available_permits() > 0;
        match self.find_limiter(operation) {
            Some(limiter) if may_wait => limiter.wait_for_room().await,
            _ => false,
        }
    }

    fn find_limiter(&self, operation: Operation) -> Option<&Arc<AdaptiveLimiter>> {
        match operation.route_class() {
            RouteClass::List => Some(&self.list_limiter),
            RouteClass::Events => Some(&self.event_limiter),
            RouteClass::UserData | RouteClass::Shared => None,
        }
    }

    /// Takes a place at the nodes, for the time of the calls only. A part of an upload waits for its place, since
    /// the client would have to resume the upload.
    pub(crate) async fn acquire_permit(
        &self,
        admitted: &AdmittedRequest,
        deadline: Instant,
    ) -> Result<RequestPermit<'_>, Failure> {
        let AdmittedRequest { operation, standing, .. } = *admitted;
        let total_permit = match operation.body_kind() {
            BodyKind::Lines => {
                timeout_at(deadline, self.request_permits.acquire()).await.ok().and_then(Result::ok)
            }
            BodyKind::Message | BodyKind::Nothing => self.request_permits.try_acquire().ok(),
        };
        // The limit may be a handful. A few travelers on their long way would take all of it.
        let limiter = self.find_limiter(operation).filter(|_| !admitted.is_far());
        let permit = total_permit.and_then(|total_permit| {
            let (class_permit, dominant_permit) = match (limiter, standing) {
                (Some(limiter), _) => (Some(limiter.try_acquire(standing)?), None),
                (None, ClientStanding::Dominant) => {
                    (None, Some(self.dominant_permits.try_acquire().ok()?))
                }
                (None, _) => (None, None),
            };
            Some(RequestPermit {
                _total_permit: total_permit,
                _dominant_permit: dominant_permit,
                _class_permit: class_permit,
            })
        });
        permit.ok_or_else(|| self.shed_request(NO_ROOM))
    }

    /// Records the latency of a node's answer. The limiters derive the nodes' load from it.
    pub(crate) fn record_latency(&self, operation: Operation, latency: Duration) {
        if let Some(limiter) = self.find_limiter(operation) {
            limiter.record_latency(latency);
        }
    }

    /// Chooses the domains that may answer the request, or redirects it.
    fn choose_route(
        &self,
        view: &ClusterView,
        admitted: &mut AdmittedRequest,
    ) -> Result<(), Rejection> {
        let class = admitted.operation.route_class();
        let law = resolve_policy(view, admitted, (self.clock)());
        if matches!(class, RouteClass::Events | RouteClass::UserData)
            && view.lease_left(admitted.started_at).is_none()
            && !self.can_buffer_here(admitted, &law)
        {
            let message =
                "the packs' lease has run out, so where this person's data lives is not known";
            return Err(Failure::new(ErrorKind::Unavailable, message)
                .with_retry_after(UNAVAILABLE_RETRY_DELAY)
                .into());
        }
        let home = admitted.verified.as_ref().and(law.home.domain.as_ref());
        // A node here says why nothing is kept for a place whose domain the cluster lacks.
        let exists = |domain: &&DomainId| class == RouteClass::List || view.has_domain(domain);
        let home = home.filter(exists);
        admitted.home_edge = home.and_then(|home| self.find_edge(view, home));
        if class == RouteClass::List && admitted.server_key.is_none() {
            let domain = match choose_event_home(admitted, &law) {
                EventHome::Home => &law.home.domain,
                EventHome::Location => &law.location.domain,
            };
            admitted.event_edge = domain.as_ref().and_then(|domain| self.find_edge(view, domain));
        }
        let mut up = view.reachable_domains();
        // INVARIANT: an API key never reaches a node or an edge of another domain.
        if let Some((key, _)) = &admitted.server_key {
            let has_home = key.mode == KeyMode::ForUser || class == RouteClass::UserData;
            if let Some(home) = home.filter(|home| has_home && **home != key.domain) {
                return Err(key.refuse_foreign_user(home).into());
            }
            up.retain(|domain| *domain == key.domain);
        }
        let processors = if admitted.operation.is_local() {
            Vec::new()
        } else {
            list_processor_domains(view, &law, class)
        };
        let places = RoutingContext {
            local_domain: &self.local_domain,
            home,
            location: if admitted.server_key.is_none() {
                law.location.domain.as_ref().filter(exists)
            } else {
                None
            },
            processors: &processors,
            reachable: &up,
        };
        match route_request(choose_purpose(admitted, class, &law), &places) {
            RequestRoute::Redirect(to) => match self.find_edge(view, &to) {
                Some(edge) => {
                    let statement = (class == RouteClass::Events)
                        .then(|| admitted.location.to_statement(view, admitted.received_at));
                    Err(Rejection::Redirect { edge, statement })
                }
                None => {
                    let message = format!(
                        "this belongs to domain {to}, whose nodes name no `edge`: send it to a router there; nothing was stored"
                    );
                    Err(Failure::new(ErrorKind::Unavailable, message).into())
                }
            },
            RequestRoute::Unavailable => Err(unreachable_failure().into()),
            route @ RequestRoute::Forward(_) => {
                admitted.route = route;
                admitted.round_trip = self.max_round_trip(view, admitted, home);
                Ok(())
            }
        }
    }

    /// Returns true for events that belong to their user's home, if that is this domain.
    fn can_buffer_here(&self, admitted: &AdmittedRequest, law: &ApplicablePolicy) -> bool {
        let purpose = choose_purpose(admitted, admitted.operation.route_class(), law);
        matches!(purpose, RequestPurpose::Events { place: EventHome::Home })
            && law.home.domain.as_ref() == Some(&self.local_domain)
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.draining.load(Ordering::Relaxed)
    }

    /// The reasons why the router is not ready. Empty while it can serve any list, even a STRICT one.
    pub(crate) fn unready_reasons(&self) -> Vec<&'static str> {
        let view = self.cluster_view.current();
        let has_lease = view.lease_left(Instant::now()).is_some();
        let has_started = view.asked_at.is_some()
            || view.unconfirmed_since.is_some_and(|at| at.elapsed() > FIRST_LEASE_WAIT);
        // Under STRICT no request leaves the domain.
        let has_node =
            view.reachable_domains().iter().any(|domain| has_lease || *domain == self.local_domain);
        let reasons = [
            (self.is_draining(), "draining"),
            (!has_started, "no lease on the packs"),
            (!has_node, "no node answers"),
        ];
        reasons.into_iter().filter_map(|(holds, message)| holds.then_some(message)).collect()
    }

    /// Returns the things that keep the router from giving full answers, each with its remedy.
    pub(crate) fn list_warnings(&self) -> Vec<String> {
        let view = self.cluster_view.current();
        let domain = &self.local_domain;
        let own: Vec<_> = view.nodes.iter().filter(|node| node.domain() == domain).collect();
        let mut warnings = Vec::new();
        if !own.is_empty() && own.iter().all(|node| !node.health.is_up()) {
            let addresses = own
                .iter()
                .map(|node| node.endpoint.address.to_string())
                .collect::<Vec<_>>()
                .join(", ");
            warnings.push(format!(
"no node of {domain} answers at {addresses}: start one; if all are replaced, join with a new invitation"
));
        } else if view.lease_left(Instant::now()).is_none() {
            warnings.push(format!(
"no node of {domain} grants a lease, so recommendations are STRICT and events wait: run `bailiwick status`"
));
        }
        warnings.extend(self.edges.read().problem.clone());
        warnings.extend(self.certificate_problems.read().iter().cloned());
        warnings
    }
}

impl RouterState {
    /// The metrics in the OpenMetrics text format.
    pub(crate) fn metrics_text(&self) -> String {
        let view = self.cluster_view.current();
        let left = view.lease_left(Instant::now()).map_or(0, |left| left.as_secs());
        self.metrics.lease_seconds.set(i64::try_from(left).unwrap_or(i64::MAX));
        let up = view.nodes.iter().filter(|node| node.health.is_up()).count();
        self.metrics.nodes_up.set(i64::try_from(up).unwrap_or(i64::MAX));
        let resident = bailiwick_net::metrics::read_resident_bytes().unwrap_or_default();
        self.metrics.resident_bytes.set(i64::try_from(resident).unwrap_or(i64::MAX));
        let mut text = String::new();
        match prometheus_client::encoding::text::encode(&mut text, &self.metrics.registry) {
            Ok(()) => text,
            Err(error) => format!("# {error}\n"),
        }
    }
}

pub(crate) fn overload_failure(message: &str) -> Failure {
    Failure::new(ErrorKind::Overloaded, message).with_retry_after(OVERLOADED_RETRY_DELAY)
}

pub(crate) fn unreachable_failure() -> Failure {
    let message = "no node that may answer this can be reached; nothing was stored";
    Failure::new(ErrorKind::Unavailable, message).with_retry_after(UNAVAILABLE_RETRY_DELAY)
}

/// Resolves the law for a user's home and the request's location. For an anonymous request, the location is the home.
fn resolve_policy(
    view: &ClusterView,
    admitted: &AdmittedRequest,
    now: UnixMillis,
) -> Arc<ApplicablePolicy> {
    let location = &admitted.location.place;
    let home = admitted.verified.as_ref().map_or(location, |verified| &verified.home);
    // No pack is in force on a date outside the calendar.
    let on = now.utc_date().unwrap_or(jiff::civil::Date::MIN);
    if admitted.operation.route_class() == RouteClass::Events {
        return view.resolve_last_known(home, location, on);
    }
    view.resolve_policy(home, location, on, admitted.started_at)
}

fn choose_purpose(
    admitted: &AdmittedRequest,
    class: RouteClass,
    law: &ApplicablePolicy,
) -> RequestPurpose {
    if admitted.verified.is_none() {
        return match class {
            RouteClass::List => RequestPurpose::Recommend { read: ProfileRead::Nowhere },
            _ => RequestPurpose::Shared,
        };
    }
    match class {
        RouteClass::Shared => RequestPurpose::Shared,
        RouteClass::UserData => RequestPurpose::UserData,
        RouteClass::List => {
            let read = match find_possible_profile_read(law, &best_case_facts(admitted)) {
                ProfileRead::Location if are_events_linked_at_home(law) => ProfileRead::Home,
                read => read,
            };
            RequestPurpose::Recommend { read }
        }
        RouteClass::Events => RequestPurpose::Events { place: choose_event_home(admitted, law) },
    }
}

fn choose_event_home(admitted: &AdmittedRequest, law: &ApplicablePolicy) -> EventHome {
    if law.home.domain == law.location.domain {
        return EventHome::Home;
    }
    match decide_with(law, &best_case_facts(admitted)).linked_placement {
        EventPlacement::Linked(domain) if law.home.domain.as_ref() != Some(&domain) => {
            EventHome::Location
        }
        _ => EventHome::Home,
    }
}

/// Returns the facts of the request's headers, with the choices that grant the most.
fn best_case_facts(admitted: &AdmittedRequest) -> RequestFacts {
    let asking = match &admitted.verified {
        Some(verified) => RequestFacts {
            age_band: verified.age_band,
            age_assurance: verified.age_assurance,
            ..RequestFacts::anonymous(verified.app.service)
        },
        None => RequestFacts::anonymous(Service::General),
    };
    RequestFacts { gpc: admitted.gpc, home_status: HomeStatus::Reachable, ..asking }
        .most_permissive()
}

/// The domains that may process the request, nearest first. Personal data may go only where both laws allow it.
fn list_processor_domains(
    view: &ClusterView,
    law: &ApplicablePolicy,
    class: RouteClass,
) -> Vec<DomainId> {
    let may = |domain: &DomainId| {
        class == RouteClass::Shared
            || law.home.reach.contains(domain) && law.location.reach.contains(domain)
    };
    view.domains_by_latency().into_iter().filter(may).collect()
}
