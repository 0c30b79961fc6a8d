//! A test rig: scripted nodes over plain TCP, a router in front of them, and tokens.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::{Duration, Instant};

use axum::middleware::{Next, from_fn};
use bailiwick_auth::{NewToken, TokenMinter, TokenSettings, TokenVerifier};
use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_core::placement::NodeLocation;
use bailiwick_core::policy::{AgeBand, Service};
use bailiwick_proto::bytes_codec::BytesCodec;
use bailiwick_proto::call_version::CallVersion;
use bailiwick_proto::caller::read_caller;
use bailiwick_proto::edge::node_server::{Node, NodeServer};
use bailiwick_proto::edge::routers_server::{Routers, RoutersServer};
use bailiwick_proto::envelope::PublicCall;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::holder_hint::HolderHint;
use bailiwick_proto::validate::validate_item;
use bailiwick_proto::{edge, v1};
use bytes::Bytes;
use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use prost::Message;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::{OwnedRwLockWriteGuard, RwLock};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::server::ClientStreamingService;
use tonic::service::Routes;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Response, Status, Streaming};

use crate::*;

/// The time limit of a wait that is not under test. A busy machine is slow, and only a broken router takes longer.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

/// The reaction of a node to every call.
#[derive(Clone)]
pub(super) enum Script {
    Answer,
    Hang,
    Fail(Failure),
    /// Answers calls, but grants no lease.
    NoLease,
    /// Lacks every method that is called.
    LackMethods,
    Slow(Duration),
}

/// One call that a node received.
#[derive(Debug, Clone)]
pub(super) struct Seen {
    pub(super) method: &'static str,
    pub(super) caller: edge::Caller,
    pub(super) items: usize,
}

#[derive(Clone)]
pub(super) struct FakeNode {
    pub(super) at: NodeAddress,
    script: Arc<Mutex<Script>>,
    seen: Arc<Mutex<Vec<Seen>>>,
    pub(super) hint: Arc<Mutex<Option<HolderHint>>>,
    /// `None` for a node before release 0.6, which knows no addresses of routers.
    pub(super) edges: Arc<Mutex<Option<edge::EdgeReport>>>,
    /// True for a node of release 0.1, which knows only envelopes.
    is_old: Arc<AtomicBool>,
    /// The number of calls that an old node did not know.
    unknown_calls: Arc<AtomicUsize>,
    topology: Arc<Mutex<edge::Topology>>,
    /// The lock of [`Rig::hold_answers`]. All nodes share it.
    gate: Arc<RwLock<()>>,
}

impl FakeNode {
    pub(super) fn set(&self, script: Script) {
        *self.script.lock() = script;
    }

    pub(super) fn seen(&self) -> Vec<Seen> {
        self.seen.lock().clone()
    }

    pub(super) fn make_old(&self) {
        self.is_old.store(true, Ordering::Relaxed);
    }

    pub(super) fn unknown_calls(&self) -> usize {
        self.unknown_calls.load(Ordering::Relaxed)
    }

    async fn act(&self) -> Result<(), Status> {
        let script = self.script.lock().clone();
        match script {
            Script::Answer | Script::NoLease => Ok(()),
            Script::Hang => std::future::pending().await,
            Script::Fail(failure) => Err(failure.into()),
            Script::LackMethods => Err(Status::unimplemented("")),
            Script::Slow(time) => {
                tokio::time::sleep(time).await;
                Ok(())
            }
        }
    }

    /// Answers any method of the public services. A method that is not listed answers with an empty message.
    async fn answer(
        &self,
        path: &str,
        request: Request<Streaming<Bytes>>,
    ) -> Result<Bytes, Status> {
        let PublicCall { path, caller, messages } = self.read_call(path, request).await?;
        let operation =
            Operation::from_grpc_path(&path).ok_or_else(|| Status::unimplemented(path))?;
        let first = messages.first().cloned().unwrap_or_default();
        let (items, answer) = match operation {
            Operation::Recommend => {
                let served_by = Some(self.served_by());
                (0, encode(&v1::RecommendResponse { served_by, ..Default::default() }))
            }
            Operation::RecordEvents => self.accept_events(first),
            Operation::GetConsent => {
                let revision = v1::GetConsentRequest::decode(first).unwrap().revision;
                let consent = "none".into();
                (0, encode(&v1::Consent { consent, revision, ..Default::default() }))
            }
            Operation::Erase => {
                let id = "0123456789abcdef".repeat(2);
                (0, encode(&v1::ErasureReceipt { id, ..Default::default() }))
            }
            Operation::GetErasure => {
                let id = v1::GetErasureRequest::decode(first).unwrap().id;
                (0, encode(&v1::Erasure { id, ..Default::default() }))
            }
            Operation::GetItem => {
                let item = v1::GetItemRequest::decode(first).unwrap().item;
                (0, encode(&v1::Item { item, ..Default::default() }))
            }
            Operation::PutItems => (messages.len(), put_items(messages)),
            _ => (0, Bytes::new()),
        };
        self.seen.lock().push(Seen { method: operation.name(), caller, items });
        drop(self.gate.read().await);
        self.act().await?;
        Ok(answer)
    }

    async fn read_call(
        &self,
        path: &str,
        request: Request<Streaming<Bytes>>,
    ) -> Result<PublicCall, Status> {
        if PublicCall::is_envelope(path) {
            let envelope = request.into_inner().try_next().await?.unwrap();
            return Ok(PublicCall::from_envelope(path, envelope).unwrap().unwrap());
        }
        if self.is_old.load(Ordering::Relaxed) {
            self.unknown_calls.fetch_add(1, Ordering::Relaxed);
            return Err(Status::unimplemented(""));
        }
        let caller = read_caller(request.metadata())?;
        let messages = request.into_inner().try_collect().await?;
        let path = CallVersion::strip_known_prefix(path).unwrap_or(path);
        Ok(PublicCall { path: path.to_owned(), caller, messages })
    }

    /// Accepts events. Those of the item `later` wait for a quorum.
    fn accept_events(&self, request: Bytes) -> (usize, Bytes) {
        let events = v1::RecordEventsRequest::decode(request).unwrap().events;
        let count = events.len();
        let waits = events.iter().any(|event| event.item == "later");
        let place = if waits { "buffer" } else { "linked" };
        let answer = v1::RecordEventsResponse {
            accepted: u32::try_from(count).unwrap(),
            stored: format!("{place}@{}", self.at.site.domain),
            ..Default::default()
        };
        (count, encode(&answer))
    }

    fn served_by(&self) -> v1::ServedBy {
        let NodeLocation { name, domain, region } = &self.at.site;
        v1::ServedBy {
            node: name.to_string(),
            region: region.to_string(),
            domain: domain.to_string(),
        }
    }

    /// Builds the routes of the node's gRPC services.
    fn routes(&self) -> Routes {
        let node = self.clone();
        let call_any = move |request: axum::extract::Request| {
            let service = AnyMethod { node: node.clone(), path: request.uri().path().to_owned() };
            async move { tonic::server::Grpc::new(BytesCodec).client_streaming(service, request).await }
        };
        let public = axum::Router::new().fallback(call_any.clone());
        let services = Routes::from(public)
            .add_service(NodeServer::new(self.clone()))
            .add_service(RoutersServer::new(self.clone()));
        let open_envelope = from_fn(move |request: axum::extract::Request, next: Next| {
            let call = call_any.clone();
            async move {
                if PublicCall::is_envelope(request.uri().path()) {
                    call(request).await.map(axum::body::Body::new)
                } else {
                    next.run(request).await
                }
            }
        });
        Routes::from(services.into_axum_router().layer(open_envelope))
    }
}

fn encode(message: &impl Message) -> Bytes {
    message.encode_to_vec().into()
}

fn put_items(messages: Vec<Bytes>) -> Bytes {
    let items = messages.into_iter().map(|item| v1::Item::decode(item).unwrap());
    let mut upserted = 0;
    let mut errors = Vec::new();
    for (line, item) in (1..).zip(items) {
        match validate_item(item) {
            Ok(record) if record.title == "refused by the node" => {
                errors.push(v1::LineError { line, error: "the node says no".into() });
            }
            Ok(_) => upserted += 1,
            Err(failure) => errors.push(v1::LineError { line, error: failure.message }),
        }
    }
    encode(&v1::PutItemsResponse {
        upserted,
        errors,
        revision: Some("catalog:1".into()),
        warnings: Vec::new(),
    })
}

/// The service for all public methods.
struct AnyMethod {
    node: FakeNode,
    path: String,
}

impl ClientStreamingService<Bytes> for AnyMethod {
    type Response = Bytes;
    type Future = BoxFuture<'static, Result<Response<Bytes>, Status>>;

    fn call(&mut self, request: Request<Streaming<Bytes>>) -> Self::Future {
        let node = self.node.clone();
        let path = self.path.clone();
        Box::pin(async move {
            let mut response = Response::new(node.answer(&path, request).await?);
            if let Some(hint) = &*node.hint.lock() {
                hint.write_metadata(response.metadata_mut());
            }
            Ok(response)
        })
    }
}

#[tonic::async_trait]
impl Node for FakeNode {
    async fn get_topology(
        &self,
        request: Request<edge::GetTopologyCall>,
    ) -> Result<Response<edge::Topology>, Status> {
        self.act().await?;
        let mut topology = self.topology.lock().clone();
        if matches!(*self.script.lock(), Script::NoLease) {
            topology.lease_ms = 0;
        }
        if request.get_ref().known_version == topology.version {
            topology.packs.clear();
        }
        Ok(Response::new(topology))
    }

    async fn echo(
        &self,
        request: Request<v1::EchoRequest>,
    ) -> Result<Response<v1::EchoResponse>, Status> {
        self.act().await?;
        Ok(Response::new(v1::EchoResponse { payload: request.into_inner().payload }))
    }
}

#[tonic::async_trait]
impl Routers for FakeNode {
    async fn list_edges(
        &self,
        _: Request<edge::ListEdgesCall>,
    ) -> Result<Response<edge::EdgeReport>, Status> {
        self.act().await?;
        self.edges.lock().clone().map(Response::new).ok_or(Status::unimplemented(""))
    }

    async fn state_edge(
        &self,
        request: Request<edge::StateEdgeCall>,
    ) -> Result<Response<edge::StateEdgeAnswer>, Status> {
        let mut report = self.edges.lock();
        let report = report.as_mut().ok_or(Status::unimplemented(""))?;
        report.caller_url = request.into_inner().url;
        report.position += 1;
        Ok(Response::new(edge::StateEdgeAnswer {}))
    }
}

struct PlainTcp;

impl NodeConnector for PlainTcp {
    fn open_channel(&self, node: &NodeAddress) -> Result<Channel, String> {
        let endpoint = Endpoint::try_from(format!("http://{}", node.address)).unwrap();
        Ok(endpoint.tcp_nodelay(true).connect_timeout(WAIT_TIMEOUT).connect_lazy())
    }
}

/// A router in front of four nodes: two in `eu` and two in `us`.
pub(super) struct Rig {
    pub(super) router: Router,
    pub(super) nodes: BTreeMap<String, FakeNode>,
    pub(super) http: reqwest::Client,
    minter: TokenMinter,
    tasks: TaskSupervisor,
    _dir: tempfile::TempDir,
}

pub(super) async fn rig(local_domain: &str, location: &str) -> Rig {
    rig_with(local_domain, location, |_| {}).await
}

pub(super) async fn rig_with(
    local_domain: &str,
    location: &str,
    change: impl FnOnce(&mut RoutingConfig),
) -> Rig {
    let tasks = TaskSupervisor::new();
    let nodes = nodes(&tasks).await;
    let dir = tempfile::tempdir().unwrap();
    let issuer = "dev".parse().unwrap();
    let minter = TokenMinter::open(&dir.path().join("key.pem"), issuer, "bailiwick").unwrap();
    let jwks = dir.path().join("jwks.json");
    minter.write_jwks(&jwks).unwrap();
    let settings = TokenSettings::from_key_file(
        jwks,
        "dev".parse().unwrap(),
        [("demo".to_owned(), Service::General)].into(),
    );
    let mut routing = RoutingConfig {
        location: location.parse().unwrap(),
        seeds: nodes.values().map(|node| node.at.clone()).collect(),
        edge_urls: BTreeMap::new(),
        own_edge_url: None,
        nodes_file: None,
        address_places: None,
        trusted_proxies: Vec::new(),
        limits: RouterLimits { request_timeout: WAIT_TIMEOUT, ..RouterLimits::default() },
    };
    change(&mut routing);
    let local = || TcpListener::bind("127.0.0.1:0");
    let parts = RouterResources {
        console: None,
        importer: None,
        local_domain: local_domain.parse().unwrap(),
        routing,
        tokens: Arc::new(TokenVerifier::open(settings).unwrap()),
        connector: Box::new(PlainTcp),
        tls: None,
        certificates: None,
        public: local().await.unwrap(),
        admin: local().await.unwrap(),
    };
    let router = Router::start(parts, &tasks).unwrap();
    let no_redirects = reqwest::redirect::Policy::none();
    let http = bailiwick_auth::direct_client_builder().redirect(no_redirects).build().unwrap();
    let rig = Rig { router, nodes, http, minter, tasks, _dir: dir };
    rig.until(|rig| rig.router.unready_reasons().is_empty()).await;
    rig
}

async fn nodes(tasks: &TaskSupervisor) -> BTreeMap<String, FakeNode> {
    let topology = Arc::new(Mutex::new(edge::Topology {
        version: 1,
        packs: packs(),
        edges: [("eu", "http://eu.example:8080"), ("us", "http://us.example:8081")]
            .map(|(domain, url)| (domain.to_owned(), url.to_owned()))
            .into(),
        lease_ms: 3000,
        location_key: vec![7; 32],
        ..edge::Topology::default()
    }));
    let mut nodes = BTreeMap::new();
    let gate = Arc::default();
    for (name, domain) in [("eu-1", "eu"), ("eu-2", "eu"), ("us-1", "us"), ("us-2", "us")] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let domain: DomainId = domain.parse().unwrap();
        let region = domain.as_str().parse().unwrap();
        let site = NodeLocation { name: name.parse().unwrap(), domain, region };
        let node = FakeNode {
            at: NodeAddress { site, address: listener.local_addr().unwrap().into() },
            script: Arc::new(Mutex::new(Script::Answer)),
            seen: Arc::default(),
            hint: Arc::default(),
            edges: Arc::default(),
            is_old: Arc::default(),
            unknown_calls: Arc::default(),
            topology: Arc::clone(&topology),
            gate: Arc::clone(&gate),
        };
        topology.lock().nodes.push(edge::TopologyNode {
            draining: false,
            name: name.to_owned(),
            domain: node.at.site.domain.to_string(),
            region: node.at.site.region.to_string(),
            address: node.at.address.to_string(),
            reachable: true,
        });
        let server = tonic::transport::Server::builder().add_routes(node.routes());
        tasks.spawn_cancellable(
            "node",
            server.serve_with_incoming(TcpListenerStream::new(listener)),
        );
        nodes.insert(name.to_owned(), node);
    }
    nodes
}

fn packs() -> Vec<String> {
    let dir = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/policies");
    let entries = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let files = entries.filter(|path| path.extension().is_some_and(|e| e == "toml"));
    files.map(|path| std::fs::read_to_string(path).unwrap()).collect()
}

impl Rig {
    pub(super) async fn until(&self, done: impl Fn(&Self) -> bool) {
        let began = Instant::now();
        while !done(self) {
            assert!(began.elapsed() < WAIT_TIMEOUT, "{:?}", self.router.unready_reasons());
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Makes the nodes keep back their answers to public calls until the guard is dropped. Probes and leases go on.
    pub(super) async fn hold_answers(&self) -> OwnedRwLockWriteGuard<()> {
        Arc::clone(&self.nodes["eu-1"].gate).write_owned().await
    }

    /// Waits until the router has noticed that a domain is down, or up again.
    pub(super) async fn until_up(&self, domain: &str, wanted: bool) {
        let domain = domain.parse().unwrap();
        let view = &self.router.state.cluster_view;
        self.until(|_| view.current().reachable_domains().contains(&domain) == wanted).await;
    }

    pub(super) fn domain(&self, domain: &str) -> impl Iterator<Item = &FakeNode> {
        let wanted: DomainId = domain.parse().unwrap();
        self.nodes.values().filter(move |node| node.at.site.domain == wanted)
    }

    pub(super) fn seen(&self, method: &str) -> Vec<(String, Seen)> {
        let of = |node: &FakeNode| {
            let name = node.at.site.name.to_string();
            node.seen().into_iter().map(move |seen| (name.clone(), seen))
        };
        self.nodes.values().flat_map(of).filter(|(_, seen)| seen.method == method).collect()
    }

    pub(super) fn token(&self, home: &str, scopes: &str) -> String {
        self.token_of(home, scopes, None)
    }

    pub(super) fn token_of(&self, home: &str, scopes: &str, child: Option<&str>) -> String {
        let token = NewToken {
            subject: "alice".parse().unwrap(),
            home: home.parse().unwrap(),
            azp: "demo".into(),
            age_band: AgeBand::Adult,
            scopes: scopes.split_whitespace().map(|scope| scope.parse().unwrap()).collect(),
            child: child.map(|child| child.parse().unwrap()),
            lifetime_s: 600,
        };
        self.minter.mint(&token, now()).unwrap()
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.router.public_address())
    }

    /// Sends a request with headers and a body. Returns the status, headers and JSON of the answer.
    pub(super) async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<reqwest::Body>,
    ) -> (u16, reqwest::header::HeaderMap, Value) {
        let method = reqwest::Method::from_bytes(method.as_bytes()).unwrap();
        let mut request = self.http.request(method, self.url(path)).body(body);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let response = request.send().await.unwrap();
        let status = response.status().as_u16();
        let headers = response.headers().clone();
        let text = response.text().await.unwrap();
        (status, headers, serde_json::from_str(&text).unwrap_or(Value::String(text)))
    }

    /// Sends a request with the token of a user with this home and these scopes.
    pub(super) async fn send_as(
        &self,
        home: &str,
        scopes: &str,
        route: (&str, &str),
        body: &str,
    ) -> (u16, reqwest::header::HeaderMap, Value) {
        let (method, path) = route;
        let bearer = format!("Bearer {}", self.token(home, scopes));
        self.send(method, path, &[("authorization", &bearer)], body.to_owned()).await
    }

    pub(super) async fn admin(&self, path: &str) -> (u16, String) {
        let url = format!("http://{}{path}", self.router.admin_address());
        let response = self.http.get(url).send().await.unwrap();
        (response.status().as_u16(), response.text().await.unwrap())
    }

    pub(super) async fn channel(&self) -> Channel {
        let url = format!("http://{}", self.router.public_address());
        Endpoint::try_from(url).unwrap().connect().await.unwrap()
    }

    pub(super) async fn end(self) {
        let grace = Duration::from_secs(5);
        assert_eq!(self.router.stop(grace).await, Vec::<String>::new());
        self.tasks.shutdown(grace).await;
    }
}

pub(super) fn now() -> UnixMillis {
    bailiwick_base::clock::system_clock()
}
