//! A node checks the token of each call itself, whatever a router has found.
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use bailiwick_auth::{NewToken, TokenMinter, TokenScope, TokenVerifier, check_access};
use bailiwick_base::TaskSupervisor;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::policy::{AgeBand, Service};
use bailiwick_net::grpc::PeerInfo;
use bailiwick_node::environment::{Environment, system_clock};
use bailiwick_node::start::NodeCore;
use bailiwick_proto::call_version::CallVersion;
use bailiwick_proto::caller::write_caller;
use bailiwick_proto::edge;
use bailiwick_proto::envelope::PublicCall;
use bailiwick_proto::routes::ACCESS_RULES;
use bailiwick_testkit::network::{LinkFaults, SimNetwork};
use bailiwick_testnode::{ClusterFiles, NodePlace};
use bailiwick_testseed::draw_key;
use bytes::Bytes;
use futures::future::join_all;
use tonic::metadata::MetadataMap;
use tower::ServiceExt as _;

/// Starts a node without peers or packs, on a network in memory. Returns it with the files that it started from.
async fn start_node(root: &Path, tasks: &TaskSupervisor) -> (NodeCore, ClusterFiles) {
    let files = ClusterFiles::create(root, "test", &["eu"], Service::General, draw_key).unwrap();
    let place = NodePlace { number: 0, name: "eu-west-1", domain: "eu", region: "eu-west" };
    let mut plan = files.plan_node(place, &[]).unwrap();
    plan.config.policies_dir = None;
    let network = SimNetwork::new(1, LinkFaults::default());
    let started = plan.start(&network, plan.issue_certificate(), Environment::from_system(), tasks);
    (started.await.unwrap(), files)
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
    let path = format!("/bailiwick.v1.{method}");
    let messages = vec![Bytes::new()];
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
    let tasks = TaskSupervisor::new();
    let (node, files) = start_node(root.path(), &tasks).await;
    let verifier = TokenVerifier::open(files.tokens.clone()).unwrap();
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
        let callers = tokens(&files.minter)
            .into_iter()
            .flat_map(|token| releases.map(|r| (token.clone(), r)));
        for (token, release) in callers {
            let verified = token.as_deref().map(|t| verifier.verify(t, system_clock()).unwrap());
            let expected =
                check_access(rule, verified.as_ref()).map_err(|refusal| refusal.failure.kind);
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
    let tasks = TaskSupervisor::new();
    let (node, files) = start_node(root.path(), &tasks).await;
    let token = tokens(&files.minter).pop().flatten();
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
