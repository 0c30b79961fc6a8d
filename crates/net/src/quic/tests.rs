use std::path::Path;

use super::*;
use crate::certificates::pki::{self, CertificateLifetimes};
use crate::certificates::trust::TrustBundle;

/// Starts the transport of the node `name` on a free port of this machine.
fn bind(dir: &Path, name: &str, config: &QuicConfig) -> QuicTransport {
    let identity = format!("spiffe://demo/domain/eu/region/eu-west/node/{name}").parse().unwrap();
    let own = dir.join(name);
    pki::issue_certificate(dir, &identity, &[], &own, CertificateLifetimes::default()).unwrap();
    let bundle = TrustBundle::load(&dir.join(pki::TRUST_DIR)).unwrap();
    let verifier = PeerVerifier::new(&bundle).unwrap();
    let credentials = Arc::new(TlsCredentials::load(&own).unwrap());
    QuicTransport::bind("127.0.0.1:0".parse().unwrap(), verifier, credentials, config).unwrap()
}

#[tokio::test]
async fn handshakes_under_way_make_the_next_peer_prove_its_address() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = "demo".parse().unwrap();
    let domain = "eu".parse().unwrap();
    pki::init_domain(dir.path(), &cluster, &domain, CertificateLifetimes::default()).unwrap();
    let server = bind(dir.path(), "a", &QuicConfig { handshakes_max: 4, ..QuicConfig::default() });
    let client = bind(dir.path(), "b", &QuicConfig::default());
    let address = server.local_addr().unwrap();
    let dial = || client.dial(address, ExpectedPeer::AnyMember);

    // Each handshake stays where it is, because the server does not go on with it.
    let mut dials = Vec::new();
    let mut waiting = Vec::new();
    let mut proven = Vec::new();
    for _ in 0..3 {
        dials.push(dial());
        let next = server.accept_with_place().await.unwrap();
        proven.push(next.incoming.remote_address_validated());
        waiting.push(next);
    }
    assert_eq!(proven, [false, true, true]);
    tokio::select! {
        refused = dial() => assert!(refused.is_err()),
        _ = server.accept_with_place() => panic!("the last place is for a known peer"),
    }
    server.handshake_places.add_known_address(address.ip());
    dials.push(dial());
    let known = Box::new(server.accept_with_place().await.unwrap());
    let last = dials.pop().unwrap();
    let (accepted, dialed) = tokio::join!(known.complete_handshake(), last);
    assert_eq!(accepted.unwrap().peer_identity().name.as_str(), "b");
    assert_eq!(dialed.unwrap().peer_identity().name.as_str(), "a");
}
