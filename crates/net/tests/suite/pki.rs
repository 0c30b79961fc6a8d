//! Tests from `pki init` to a gRPC call: a server accepts only the peers that it expects.

use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::{TaskSupervisor, secret};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_net::grpc::{self, AcceptLimits, ChannelFactory, PeerInfo};
use bailiwick_net::pki::{self, CertificateLifetimes};
use bailiwick_net::tls::{ALPN_GRPC, PeerVerifier};
use bailiwick_net::{ExpectedPeer, ProcessIdentity, ProcessRole, TlsCredentials, TrustBundle};
use base64::Engine as _;
use ring::signature::{ED25519, Ed25519KeyPair, UnparsedPublicKey};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tonic::body::Body;

fn identity(text: &str) -> ProcessIdentity {
    format!("spiffe://demo/{text}").parse().unwrap()
}

fn node() -> ProcessIdentity {
    identity("domain/eu/region/eu-west/node/eu-west-1")
}

fn router() -> ProcessIdentity {
    identity("domain/us/region/us-east/router/us-edge-1")
}

fn pki() -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    for domain in ["eu", "us"] {
        init(dir.path(), "demo", domain).unwrap();
    }
    dir
}

fn init(dir: &Path, cluster: &str, domain: &str) -> Result<pki::DomainFiles, pki::PkiError> {
    pki::init_domain(
        dir,
        &cluster.parse().unwrap(),
        &domain.parse().unwrap(),
        CertificateLifetimes::default(),
    )
}

fn issue(
    dir: &Path,
    identity: &ProcessIdentity,
    lifetimes: CertificateLifetimes,
) -> TlsCredentials {
    let out = dir.join("issued").join(identity.name.as_str());
    pki::issue_certificate(
        dir,
        identity,
        &["localhost".into(), "127.0.0.1".into()],
        &out,
        lifetimes,
    )
    .unwrap();
    TlsCredentials::load(&out).unwrap()
}

fn judge(dir: &Path) -> Arc<PeerVerifier> {
    PeerVerifier::new(&TrustBundle::load(&dir.join(pki::TRUST_DIR)).unwrap()).unwrap()
}

#[test]
fn what_is_issued_says_who_it_is_for() {
    let dir = pki();
    let credentials = issue(dir.path(), &node(), CertificateLifetimes::default());
    assert_eq!(*credentials.identity(), node());
    assert_eq!(credentials.local_domain().domain().as_str(), "eu");
    let mode = |path: &str| dir.path().join(path).metadata().unwrap().permissions().mode() & 0o777;
    for key in ["eu/ca.key", "eu/receipt.key", "issued/eu-west-1/key.pem"] {
        assert_eq!(mode(key), 0o600, "{key}");
    }
}

#[test]
fn a_key_that_others_may_read_is_refused() {
    let dir = pki();
    issue(dir.path(), &node(), CertificateLifetimes::default());
    let out = dir.path().join("issued/eu-west-1");
    std::fs::set_permissions(out.join("key.pem"), std::fs::Permissions::from_mode(0o644)).unwrap();
    let error = TlsCredentials::load(&out).err().unwrap();
    assert_eq!(error.kind(), ErrorKind::Refused);
    assert!(error.to_string().contains("key.pem") && error.to_string().contains("chmod 600"));
}

#[test]
fn nothing_is_made_twice_nor_for_another_cluster() {
    let dir = pki();
    let before = secret::read(&dir.path().join("eu/ca.key")).unwrap().expose().to_vec();
    assert_eq!(init(dir.path(), "demo", "eu").unwrap_err().kind(), ErrorKind::Stale);
    assert_eq!(init(dir.path(), "other", "jp").unwrap_err().kind(), ErrorKind::Invalid);
    assert_eq!(secret::read(&dir.path().join("eu/ca.key")).unwrap().expose(), before);
    let stranger: ProcessIdentity =
        "spiffe://other/domain/eu/region/eu-west/node/n".parse().unwrap();
    let out = dir.path().join("out");
    let error =
        pki::issue_certificate(dir.path(), &stranger, &[], &out, CertificateLifetimes::default())
            .unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Invalid, "{error}");
    let nowhere = identity("domain/jp/region/jp-east/node/n");
    let error =
        pki::issue_certificate(dir.path(), &nowhere, &[], &out, CertificateLifetimes::default())
            .unwrap_err();
    assert!(error.to_string().contains("jp/ca.pem"), "{error}");
}

#[test]
fn a_receipt_signed_with_the_private_key_is_verified_with_the_bundle() {
    let dir = pki();
    let secret = secret::read(&dir.path().join("eu/receipt.key")).unwrap();
    let signature = Ed25519KeyPair::from_seed_unchecked(secret.expose()).unwrap().sign(b"granted");
    let bundle = TrustBundle::load(&dir.path().join("trust")).unwrap();
    let verified = |domain: &str| {
        let key = bundle.domains[&domain.parse().unwrap()].receipt_key;
        UnparsedPublicKey::new(&ED25519, key).verify(b"granted", signature.as_ref()).is_ok()
    };
    assert!(verified("eu"));
    assert!(!verified("us"), "no domain signs for another");
}

#[test]
fn one_ca_may_not_speak_for_two_domains() {
    let dir = pki();
    let trust = dir.path().join("trust");
    let text = std::fs::read_to_string(trust.join("trust.toml")).unwrap();
    std::fs::write(trust.join("trust.toml"), text.replace("us.pem", "eu.pem")).unwrap();
    let error = TrustBundle::load(&trust).unwrap_err().to_string();
    assert!(error.contains("one CA speaks for both eu and us"), "{error}");
}

/// Starts a gRPC server that answers every call with the caller's identity, in a header.
async fn serve(
    dir: &Path,
    own: &ProcessIdentity,
    expected_peer: ExpectedPeer,
    tasks: &TaskSupervisor,
) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    let credentials = issue(dir, own, CertificateLifetimes::default());
    let tls = judge(dir).server_config(&credentials, expected_peer, ALPN_GRPC).unwrap();
    let incoming =
        grpc::accept_connections(listener, tls, judge(dir), AcceptLimits::default(), tasks);
    let service = tower::service_fn(|request: http::Request<Body>| async move {
        let peer = request.extensions().get::<PeerInfo>().unwrap().identity.to_string();
        let peer = base64::engine::general_purpose::STANDARD.encode(peer);
        let answer = http::Response::builder()
            .header("content-type", "application/grpc")
            .header("grpc-status", "0")
            .header("peer", peer);
        Ok::<_, !>(answer.body(Body::empty()).unwrap())
    });
    let server = tonic::transport::Server::builder();
    let stop = tasks.cancellation_token().cancelled_owned();
    tasks.spawn("server", async move {
        server.serve_with_incoming_shutdown(service, incoming, stop).await.unwrap();
    });
    addr
}

async fn who_am_i(
    dir: &Path,
    own: TlsCredentials,
    to: SocketAddr,
    expected_peer: ExpectedPeer,
) -> Result<String, String> {
    use tower::{Service as _, ServiceExt as _};
    let channels = ChannelFactory::new(judge(dir), Arc::new(own), Duration::from_secs(10));
    let mut channel = channels.create_channel(to, expected_peer).unwrap();
    let request = http::Request::post("http://x/who.Am/I").body(Body::empty()).unwrap();
    let ready = channel.ready().await.map_err(|error| format!("{error:?}"))?;
    let answer = ready.call(request).await.map_err(|error| format!("{error:?}"))?;
    let peer = answer.headers()["peer"].as_bytes();
    let peer = base64::engine::general_purpose::STANDARD.decode(peer).unwrap();
    Ok(String::from_utf8(peer).unwrap())
}

#[tokio::test]
async fn a_grpc_server_knows_who_calls() {
    let dir = pki();
    let tasks = TaskSupervisor::new();
    let addr = serve(dir.path(), &node(), ExpectedPeer::Role(ProcessRole::Router), &tasks).await;
    let own = issue(dir.path(), &router(), CertificateLifetimes::default());
    let expected_peer = ExpectedPeer::RoleInDomain(ProcessRole::Node, "eu".parse().unwrap());
    let caller = who_am_i(dir.path(), own, addr, expected_peer).await;
    assert_eq!(caller, Ok(router().to_string()));
    assert!(tasks.shutdown(Duration::from_secs(10)).await.is_empty());
}

#[tokio::test]
async fn a_grpc_client_speaks_only_to_whom_it_expects() {
    let dir = pki();
    let tasks = TaskSupervisor::new();
    let addr = serve(dir.path(), &node(), ExpectedPeer::Role(ProcessRole::Router), &tasks).await;
    let expected_peer = ExpectedPeer::RoleInDomain(ProcessRole::Node, "us".parse().unwrap());
    let own = issue(dir.path(), &router(), CertificateLifetimes::default());
    let refused = who_am_i(dir.path(), own, addr, expected_peer).await.unwrap_err();
    assert!(refused.contains("expected any node in us"), "{refused}");
}

#[tokio::test]
async fn a_grpc_server_answers_only_whom_it_expects() {
    let dir = pki();
    let tasks = TaskSupervisor::new();
    let addr = serve(dir.path(), &node(), ExpectedPeer::Role(ProcessRole::Router), &tasks).await;
    let other = identity("domain/eu/region/eu-west/node/eu-west-2");
    let own = issue(dir.path(), &other, CertificateLifetimes::default());
    assert!(who_am_i(dir.path(), own, addr, ExpectedPeer::AnyMember).await.is_err());
}

#[tokio::test]
async fn a_certificate_that_has_run_out_is_refused() {
    let dir = pki();
    let tasks = TaskSupervisor::new();
    let addr = serve(dir.path(), &node(), ExpectedPeer::AnyMember, &tasks).await;
    let expired =
        CertificateLifetimes { process: Duration::ZERO, ..CertificateLifetimes::default() };
    let own = issue(dir.path(), &router(), expired);
    // Certificates expire at whole seconds, so this one may still be valid for the rest of the current second.
    let retries = async {
        loop {
            let own = TlsCredentials::load(&dir.path().join("issued/us-edge-1")).unwrap();
            if who_am_i(dir.path(), own, addr, ExpectedPeer::AnyMember).await.is_err() {
                return;
            }
        }
    };
    drop(own);
    tokio::time::timeout(Duration::from_secs(30), retries)
        .await
        .expect("the certificate is still valid");
}

/// A peer that connects and stays silent does not delay other peers.
#[tokio::test]
async fn a_silent_peer_does_not_hold_up_the_next() {
    let dir = pki();
    let tasks = TaskSupervisor::new();
    let addr = serve(dir.path(), &node(), ExpectedPeer::AnyMember, &tasks).await;
    let mut silent = Vec::new();
    for _ in 0..8 {
        silent.push(tokio::net::TcpStream::connect(addr).await.unwrap());
    }
    let own = issue(dir.path(), &router(), CertificateLifetimes::default());
    let caller = who_am_i(dir.path(), own, addr, ExpectedPeer::AnyMember).await;
    assert_eq!(caller, Ok(router().to_string()));
    drop(silent);
}

#[test]
fn a_former_root_still_vouches_for_its_receipt_keys_on_a_machine_that_joins() {
    use bailiwick_net::certificates::CertificateAuthority;
    let [dir, joined] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [eu, us] = ["eu", "us"].map(|name| name.parse().unwrap());
    for domain in [&eu, &us] {
        bailiwick_net::pki::init_domain(
            dir.path(),
            &"demo".parse().unwrap(),
            domain,
            Default::default(),
        )
        .unwrap();
    }
    let root = CertificateAuthority::load_root(&dir.path().join("us")).unwrap();
    let signature = root.vouch_for_key(b"a key").unwrap();
    let mut bundle = TrustBundle::load(&dir.path().join("trust")).unwrap();
    assert!(!bundle.domains[&eu].has_vouched(b"a key", &signature));

    let former = bundle.domains.remove(&us).unwrap().ca;
    bundle.domains.get_mut(&eu).unwrap().former_ca = former;
    let empty = TrustBundle { domains: Default::default(), ..bundle.clone() };
    empty.with_entries(&bundle.to_entries()).unwrap().save(joined.path()).unwrap();
    let trust = &TrustBundle::load(joined.path()).unwrap().domains[&eu];
    assert!(trust.has_vouched(b"a key", &signature) && !trust.has_vouched(b"another", &signature));
}
