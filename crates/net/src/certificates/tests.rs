//! Certificates are issued, change under a running process, and are revoked.

use std::assert_matches;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bailiwick_base::clock::system_clock;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::time::{DAY, DAY_MS};
use bailiwick_proto::edge::{Credentials, Issuer, Revocation};
use rustls::pki_types::UnixTime;

use super::pki::{self, CertificateLifetimes};
use super::*;
use crate::renewal::{ProcessCertificates, is_due};
use crate::tls::{GraceScope, PeerVerifier};
use crate::{ProcessIdentity, TrustBundle};

struct Domain {
    dir: tempfile::TempDir,
    root: CertificateAuthority,
    issuer: CertificateAuthority,
    verifier: Arc<PeerVerifier>,
}

fn identity(process: &str) -> ProcessIdentity {
    format!("spiffe://demo/domain/eu/region/west/{process}").parse().unwrap()
}

fn certify(signer: &CertificateAuthority, process: &str) -> Credentials {
    signer.create_credentials(&identity(process), &[], 6 * DAY).unwrap()
}

impl Domain {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let cluster = "demo".parse().unwrap();
        let domain = "eu".parse().unwrap();
        let files =
            pki::init_domain(dir.path(), &cluster, &domain, CertificateLifetimes::default())
                .unwrap();
        let root = CertificateAuthority::load_root(&dir.path().join("eu")).unwrap();
        let issuer =
            CertificateAuthority::from_issuer(&root.create_issuer("issuer", 56 * DAY).unwrap())
                .unwrap();
        let verifier = PeerVerifier::new(&TrustBundle::load(&files.trust).unwrap()).unwrap();
        Self { dir, root, issuer, verifier }
    }

    fn accepts(&self, credentials: &Credentials) -> bool {
        self.verifier.check_own(&TlsCredentials::from_der(credentials.clone()).unwrap()).is_ok()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }
}

#[test]
fn an_issuing_key_makes_nodes_but_no_operators_and_no_invitations() {
    let eu = Domain::new();
    for (process, may_be_issued) in
        [("node/a", true), ("router/a", true), ("operator/a", false), ("invited-node/a", false)]
    {
        assert!(eu.accepts(&certify(&eu.root, process)), "{process}");
        assert_eq!(eu.accepts(&certify(&eu.issuer, process)), may_be_issued, "{process}");
    }
}

#[test]
fn a_revocation_ends_the_old_certificates_of_one_name_in_one_domain() {
    let eu = Domain::new();
    let a = certify(&eu.issuer, "node/a");
    let b = certify(&eu.issuer, "node/b");
    let is_cut = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&is_cut);
    let chain = a.chain.iter().cloned().map(Into::into).collect();
    let _open = eu.verifier.guard_connection(chain, move || flag.store(true, Ordering::Relaxed));
    let at = system_clock().plus_ms(-5000);
    let revoke = |domain: &str, name: &str, key: Vec<u8>| {
        eu.verifier.add_revocations(&[Revocation {
            domain: domain.into(),
            name: name.into(),
            key,
            at_ms: at.0,
            spared: [("b".into(), CertificateDetails::from_der(&b.chain[0]).unwrap().key_hash())]
                .into(),
        }]);
    };
    revoke("us", "a", Vec::new());
    assert!(eu.accepts(&a) && !is_cut.load(Ordering::Relaxed));
    revoke("eu", "a", Vec::new());
    assert!(!eu.accepts(&a) && eu.accepts(&b) && is_cut.load(Ordering::Relaxed));

    let key = NewKey::generate().unwrap();
    let later = eu
        .issuer
        .certify_key(&identity("node/a"), &key.public_key(), at.plus_ms(1000), DAY)
        .unwrap();
    assert!(eu.accepts(&Credentials { key: key.private_key(), ..later }));
    revoke("eu", "", eu.issuer.details.key_hash());
    assert!(eu.accepts(&b), "its key was admitted");
    assert!(
        !eu.accepts(&certify(&eu.issuer, "node/b")) && eu.accepts(&certify(&eu.root, "node/b"))
    );
}

#[test]
fn a_process_takes_a_new_certificate_but_keeps_its_own_over_a_wrong_one() {
    let eu = Domain::new();
    let write =
        |credentials: &Credentials| write_credentials(&eu.path("own"), credentials).unwrap();
    write(&certify(&eu.root, "node/a"));
    let process = ProcessCertificates::load(&eu.path("own"), &eu.path("trust")).unwrap();
    assert!(process.list_warnings()[0].contains("ends in 5 days"));
    let first = process.credentials.details();
    let half_written = Credentials { key: Vec::new(), ..certify(&eu.root, "node/a") };
    for wrong in [half_written, certify(&eu.root, "node/b"), certify(&Domain::new().root, "node/a")]
    {
        write(&wrong);
        assert!(process.reload().is_err());
        assert_eq!(process.credentials.details(), first);
    }
    write(&certify(&eu.issuer, "node/a"));
    process.reload().unwrap();
    assert_eq!(
        process.expiries().iter().map(|end| end.certificate).collect::<Vec<_>>(),
        ["own", "issuer", "root"]
    );
    assert_eq!((process.find_refusal(), process.list_warnings()), (None, vec![]));
}

#[test]
fn a_certificate_is_due_after_a_third_of_its_life_or_with_a_new_issuing_key() {
    let eu = Domain::new();
    let due = |signer, key: Vec<u8>, hours: i64| {
        let chain = TlsCredentials::from_der(certify(signer, "node/a")).unwrap().details();
        is_due(
            &chain,
            &Issuer { address: String::new(), key },
            system_clock().plus_ms(hours * 3_600_000),
        )
    };
    let key = || eu.issuer.details.key_hash();
    assert!(!due(&eu.issuer, key(), 47) && due(&eu.issuer, key(), 49));
    assert!(due(&eu.issuer, vec![1], 0));
    assert!(due(&eu.issuer, key(), -2), "a clock that ran ahead has dated it");
    assert!(!due(&eu.root, key(), 100), "the operator replaces what the root has signed");
}

#[test]
fn only_the_holder_of_a_key_can_join_with_it() {
    let joined = NewKey::generate().unwrap();
    let thief = NewKey::generate().unwrap();
    let is_proven = |by: &NewKey, invitation: &[u8]| {
        let proof = by.prove_possession(invitation).unwrap();
        is_possession_proven(&joined.public_key(), b"this one", &proof)
    };
    assert!(is_proven(&joined, b"this one"));
    assert!(!is_proven(&thief, b"this one") && !is_proven(&joined, b"another"));
    assert!(!is_possession_proven(&joined.public_key(), b"this one", &[]));
}

#[test]
fn a_grace_covers_the_ended_certificates_of_admitted_keys_for_an_hour() {
    let eu = Domain::new();
    let key = NewKey::generate().unwrap();
    let hash = hash_public_key(&key.public_key());
    let accepts = |process: &str, key: &NewKey, minutes: u64| {
        let holder = identity(process);
        let ended = eu.root.certify_key(&holder, &key.public_key(), UnixMillis(0), Duration::ZERO);
        let chain: Vec<_> = ended.unwrap().chain.into_iter().map(Into::into).collect();
        let later = Duration::from_secs(UnixTime::now().as_secs() + minutes * 60);
        eu.verifier.verify_chain(&chain, UnixTime::since_unix_epoch(later)).is_ok()
    };
    eu.verifier.begin_grace("us".parse().unwrap(), GraceScope::AnyKey);
    assert!(!accepts("router/a", &key, 1));

    let admitted = GraceScope::AdmittedKeys([("a".into(), hash.clone())].into());
    eu.verifier.begin_grace("eu".parse().unwrap(), admitted);
    assert!(accepts("router/a", &key, 1));
    assert!(!accepts("router/a", &key, 61));
    assert!(!accepts("router/a", &NewKey::generate().unwrap(), 1));
    assert!(!accepts("router/b", &key, 1) && !accepts("operator/a", &key, 1));

    let revoked = Revocation { domain: "eu".into(), key: hash, ..Revocation::default() };
    eu.verifier.add_revocations(&[revoked]);
    assert!(!accepts("router/a", &key, 1));
}

#[test]
fn a_restarted_router_still_refuses_a_revoked_node() {
    let eu = Domain::new();
    write_credentials(&eu.path("own"), &certify(&eu.issuer, "router/edge")).unwrap();
    let start = || ProcessCertificates::load(&eu.path("own"), &eu.path("trust")).unwrap();
    let stolen = TlsCredentials::from_der(certify(&eu.issuer, "node/a")).unwrap();
    let router = start();
    assert!(router.verifier.check_own(&stolen).is_ok());
    let key = stolen.details()[0].key_hash();
    let revoked = Revocation { domain: "eu".into(), key, ..Revocation::default() };
    router.verifier.add_revocations(&[revoked]);
    assert_eq!(router.save_revocations(0), 1);
    assert!(start().verifier.check_own(&stolen).is_err());
}

fn sign_page(domain: &Domain, process: &str, at: UnixMillis) -> Vec<u8> {
    let credentials = TlsCredentials::from_der(certify(&domain.issuer, process)).unwrap();
    credentials.sign_document("<p>Müller & Söhne", at).unwrap().into_bytes()
}

#[test]
fn each_byte_of_a_signed_document_counts() {
    let domain = Domain::new();
    let roots = [domain.path("eu/ca.pem")];
    let file = sign_page(&domain, "node/one", system_clock());
    assert_eq!(verify_documents(&file, &roots).unwrap()[0].node, identity("node/one"));
    for at in 0..file.len() {
        let mut changed = file.clone();
        changed[at] ^= 1;
        assert!(verify_documents(&changed, &roots).is_err(), "byte {at}");
        assert!(verify_documents(&file[..at], &roots).is_err(), "{at} bytes");
    }
    for longer in [[&file[..], b"\n"], [b"\n", &file[..]]] {
        assert!(verify_documents(&longer.concat(), &roots).is_err());
    }
}

#[test]
fn a_signed_document_verifies_with_the_line_ends_of_mail() {
    let domain = Domain::new();
    let roots = [domain.path("eu/ca.pem")];
    let file = String::from_utf8(sign_page(&domain, "node/one", system_clock())).unwrap();
    let mailed = file.replace('\n', "\r\n");
    verify_documents(mailed.as_bytes(), &roots).unwrap();
    verify_documents(format!("\r\n{mailed}").as_bytes(), &roots).unwrap_err();
}

#[test]
fn only_a_node_under_the_readers_root_signs_a_document() {
    let domain = Domain::new();
    let namesake = Domain::new();
    let roots = [domain.path("eu/ca.pem"), namesake.path("eu/ca.pem")];
    let now = system_clock();
    let foreign = sign_page(&namesake, "node/one", now);
    let both = [sign_page(&domain, "node/one", now), foreign.clone()].concat();
    assert_eq!(verify_documents(&both, &roots).unwrap()[1].root, roots[1]);
    let of_router = sign_page(&domain, "router/edge", now);
    let expired = sign_page(&domain, "node/one", now.plus_ms(7 * DAY_MS));
    for file in [foreign, both, of_router, expired] {
        let refusal = verify_documents(&file, &roots[..1]).unwrap_err();
        assert_matches!(refusal, DocumentError::Untrusted(_));
    }
}
