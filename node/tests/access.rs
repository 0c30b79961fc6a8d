//! A node checks the token of each call itself, whatever a router has found.
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use bailiwick_auth::{
    NewToken, TokenMinter, TokenScope, TokenSettings, TokenVerifier, check_access,
};
use bailiwick_base::TaskSupervisor;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::Issuer;
use bailiwick_core::policy::{AgeBand, Service};
use bailiwick_net::grpc::PeerInfo;
use bailiwick_net::trust::DomainTrust;
use bailiwick_net::{ExpectedPeer, ProcessIdentity, TrustBundle};
use bailiwick_node::config::{NodeConfig, RankingConfig};
use bailiwick_node::environment::{Environment, system_clock};
use bailiwick_node::learning::LearningSettings;
use bailiwick_node::start::{AdvertisedAddresses, NodeCore, NodeParts};
use bailiwick_node_users::crypto::{SecretKey, keys};
use bailiwick_proto::call_version::CallVersion;
use bailiwick_proto::caller::write_caller;
use bailiwick_proto::edge;
use bailiwick_proto::envelope::PublicCall;
use bailiwick_proto::routes::ACCESS_RULES;
use bailiwick_testkit::network::{LinkFaults, SimIdentity, SimNetwork};
use bytes::Bytes;
use futures::future::join_all;
use tonic::metadata::MetadataMap;
use tower::ServiceExt as _;

fn token_settings(root: &Path) -> (TokenMinter, TokenSettings) {
    let (issuer, jwks): (Issuer, _) = ("test".parse().unwrap(), root.join("jwks.json"));
    let minter = TokenMinter::open(&root.join("key.pem"), issuer.clone(), "bailiwick").unwrap();
    minter.write_jwks(&jwks).unwrap();
    let clients = [("demo".to_owned(), Service::General)].into();
    let settings = TokenSettings::from_key_file(jwks, issuer, clients);
    (minter, settings)
}

fn node_config(root: &Path, tokens: TokenSettings) -> NodeConfig {
    NodeConfig {
        data_dir: root.join("data"),
        keys_dir: root.join("keys"),
        cluster_key: root.join("cluster.key"),
        credentials_dir: PathBuf::new(),
        trust_dir: PathBuf::new(),
        policies_dir: None,
        listen_peers: "10.0.0.1:7000".parse().unwrap(),
        listen_edge: "10.0.0.1:7001".parse().unwrap(),
        listen_admin: "10.0.0.1:7002".parse().unwrap(),
        advertise_peers: None,
        advertise_edge: None,
        seeds: Vec::new(),
        users_groups: 1,
        edge_url: None,
        tokens,
        anonymous_service: Service::General,
        state_cache_bytes: Some(1 << 20),
        snapshot_every: 10_000,
        log_segment_bytes: 1 << 20,
        learning: LearningSettings::default(),
        ranking: RankingConfig::default(),
        cluster: Default::default(),
        storage: Default::default(),
    }
}

/// Starts a node without peers, on a network in memory.
async fn start_node(root: &Path, tokens: TokenSettings, tasks: &TaskSupervisor) -> NodeCore {
    let config = node_config(root, tokens);
    let receipt_key =
        keys::create_with_receipt_seed(&config.keys_dir, &SecretKey::new([1; 32])).unwrap();
    keys::create_cluster_secret(&config.cluster_key).unwrap();
    let trust = DomainTrust { ca: Vec::new(), receipt_key };
    let domains = BTreeMap::from([("eu".parse().unwrap(), trust)]);
    let bundle = TrustBundle { cluster: "test".parse().unwrap(), domains };
    let identity: ProcessIdentity =
        "spiffe://test/domain/eu/region/eu-west/node/eu-west-1".parse().unwrap();
    let sim_identity = SimIdentity::with_own_ca(identity.clone());
    let net = SimNetwork::new(1, LinkFaults::default());
    let transport =
        net.bind_transport(config.listen_peers, sim_identity, ExpectedPeer::AnyMember).unwrap();
    let parts = NodeParts {
        config: &config,
        identity,
        bundle: &bundle,
        certificates: None,
        verifier: TokenVerifier::open(config.tokens.clone()).unwrap(),
        transport: Arc::new(transport),
        addresses: AdvertisedAddresses {
            peers: config.listen_peers.into(),
            edge: config.listen_edge.into(),
        },
        environment: Environment::from_system(),
    };
    NodeCore::open(parts, tasks.child("node")).await.unwrap()
}

/// The release of the router that calls.
#[derive(Debug, Clone, Copy)]
enum RouterRelease {
    /// Release 0.1, which sends caller and request in one message.
    First,
    /// This release, with a call that needs a node of this version.
    Present(CallVersion),
}

/// Calls a method with an empty message, as a router does. Returns the code and the message of the refusal.
async fn call(
    routes: Router,
    method: &str,
    token: Option<String>,
    release: RouterRelease,
) -> (String, String) {
    let caller = edge::Caller { token, location: "EU-DE".into(), ..edge::Caller::default() };
    let (path, messages) = (format!("/bailiwick.v1.{method}"), vec![Bytes::new()]);
    let call = PublicCall { path, caller, messages };
    // The first release lacks the newer methods.
    let release =
        call.to_envelope().map_or(RouterRelease::Present(CallVersion::FIRST), |_| release);
    let (path, message, metadata) = match release {
        RouterRelease::First => {
            let (path, envelope) = call.to_envelope().unwrap();
            (path, envelope, MetadataMap::new())
        }
        RouterRelease::Present(version) => {
            let mut metadata = MetadataMap::new();
            write_caller(&mut metadata, call.caller);
            (version.prefix_path(&call.path), Bytes::new(), metadata)
        }
    };
    let mut request = http::Request::post(path);
    *request.headers_mut().unwrap() = metadata.into_headers();
    let request = request.header("content-type", "application/grpc");
    let length = u32::try_from(message.len()).unwrap().to_be_bytes();
    let body = [&[0], length.as_slice(), &message].concat();
    let answer = routes.oneshot(request.body(Body::from(body)).unwrap()).await.unwrap();
    let text = |name: &str| {
        let value = answer.headers().get(name).map(|value| value.to_str().unwrap().to_owned());
        value.unwrap_or_default()
    };
    (text("grpc-status"), text("grpc-message"))
}

/// The tokens to try: none, one for each scope, a guardian's without a child, and one for all scopes.
fn tokens(minter: &TokenMinter) -> Vec<Option<String>> {
    let mint = |scopes: &[TokenScope], child: Option<&str>| {
        let token = NewToken {
            subject: "gina".parse().unwrap(),
            home: "EU-DE".parse().unwrap(),
            azp: "demo".into(),
            age_band: AgeBand::Adult,
            scopes: scopes.iter().copied().collect::<BTreeSet<_>>(),
            child: child.map(|child| child.parse().unwrap()),
            lifetime_s: 3600,
        };
        Some(minter.mint(&token, system_clock()).unwrap())
    };
    let mut tokens: Vec<_> = TokenScope::ALL.iter().map(|scope| mint(&[*scope], None)).collect();
    tokens.extend([None, mint(&[TokenScope::Guardian], Some("kim")), mint(&TokenScope::ALL, None)]);
    tokens
}

#[tokio::test(flavor = "multi_thread")]
async fn every_method_takes_the_tokens_that_the_table_of_scopes_names() {
    let root = tempfile::tempdir().unwrap();
    let (minter, settings) = token_settings(root.path());
    let verifier = TokenVerifier::open(settings.clone()).unwrap();
    let tasks = TaskSupervisor::new();
    let node = start_node(root.path(), settings, &tasks).await;
    let routes = node.services().build_routes().into_axum_router();
    // Routers answer for packs and edges themselves. The probe is for routers, which have certificates.
    let is_served = |method: &str| {
        !method.starts_with("Policies/") && !["Probe/Echo", "Edges/List"].contains(&method)
    };
    let mut calls = Vec::new();
    for (method, rule) in ACCESS_RULES.into_iter().filter(|(method, _)| is_served(method)) {
        let releases = [
            RouterRelease::First,
            RouterRelease::Present(CallVersion::FIRST),
            RouterRelease::Present(CallVersion::NEWEST),
        ];
        let callers =
            tokens(&minter).into_iter().flat_map(|token| releases.map(|r| (token.clone(), r)));
        for (token, release) in callers {
            let verified = token.as_deref().map(|t| verifier.verify(t, system_clock()).unwrap());
            let expected = check_access(rule, verified.as_ref()).map_err(|failure| failure.kind);
            let answer = call(routes.clone(), method, token, release);
            calls.push(async move { ((method, release), verified, expected, answer.await) });
        }
    }
    for (method, token, expected, (code, message)) in join_all(calls).await {
        let found = match code.as_str() {
            "16" => Err(ErrorKind::Unauthenticated),
            "7" if message.contains("scope") => Err(ErrorKind::Refused),
            "12" => panic!("{method:?} is not served"),
            _ => Ok(()),
        };
        assert_eq!(found, expected, "{method:?} {token:?}: {code} {message}");
    }
    node.crash().await;
    tasks.shutdown(Duration::from_millis(1)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_s_controls_are_closed_to_routers_of_other_domains() {
    let root = tempfile::tempdir().unwrap();
    let ((minter, settings), tasks) = (token_settings(root.path()), TaskSupervisor::new());
    let node = start_node(root.path(), settings, &tasks).await;
    let token = tokens(&minter).pop().flatten();
    for (domain, method, is_closed) in
        [("eu", "Person/Export", false), ("us", "Person/Export", true), ("us", "Items/Get", false)]
    {
        let identity = format!("spiffe://test/domain/{domain}/region/r/router/r").parse().unwrap();
        let peer = PeerInfo {
            identity,
            certificate: [].into(),
            remote_addr: "10.0.0.2:1".parse().unwrap(),
        };
        let routes = node.services().build_routes().into_axum_router().layer(axum::Extension(peer));
        for release in [RouterRelease::First, RouterRelease::Present(CallVersion::NEWEST)] {
            let (_, message) = call(routes.clone(), method, token.clone(), release).await;
            assert_eq!(message.contains("router"), is_closed, "{domain} {method}: {message}");
        }
    }
    node.crash().await;
    tasks.shutdown(Duration::from_millis(1)).await;
}
