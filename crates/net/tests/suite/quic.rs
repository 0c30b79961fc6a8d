//! The test network over real sockets. Certificates come from real CAs. Each process stands behind a gate, a UDP
//! relay that can drop every packet.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bailiwick_base::TaskSupervisor;
use bailiwick_net::pki::{self, CertificateLifetimes};
use bailiwick_net::quic::{QuicConfig, QuicError, QuicTransport};
use bailiwick_net::tls::PeerVerifier;
use bailiwick_net::transport::Transport;
use bailiwick_net::{ProcessIdentity, TlsCredentials, TrustBundle};
use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::net::UdpSocket;

use crate::world::{LONG, World};

pub struct OverQuic {
    dir: TempDir,
    open: Arc<AtomicBool>,
    relays: TaskSupervisor,
    /// The address of the process behind each gate, by the gate's address.
    behind: Mutex<BTreeMap<SocketAddr, SocketAddr>>,
}

impl Default for OverQuic {
    fn default() -> Self {
        let dir = tempfile::tempdir().unwrap();
        for domain in ["eu", "us"] {
            let domain = domain.parse().unwrap();
            pki::init_domain(
                dir.path(),
                &"demo".parse().unwrap(),
                &domain,
                CertificateLifetimes::default(),
            )
            .unwrap();
        }
        let open = Arc::new(AtomicBool::new(true));
        Self { dir, open, relays: TaskSupervisor::new(), behind: Mutex::default() }
    }
}

/// Creates credentials that the CA of domain `ca` has signed, even for an identity of another domain.
fn credentials(dir: &Path, identity: &ProcessIdentity, ca: &str) -> TlsCredentials {
    let shop = tempfile::tempdir().unwrap();
    let copy = |from: String, to: String| {
        let to = shop.path().join(to);
        std::fs::create_dir_all(to.parent().unwrap()).unwrap();
        std::fs::copy(dir.join(from), to).unwrap();
    };
    copy("trust/trust.toml".into(), "trust/trust.toml".into());
    for file in ["ca.pem", "ca.key"] {
        copy(format!("{ca}/{file}"), format!("{}/{file}", identity.domain));
    }
    let out = shop.path().join("out");
    pki::issue_certificate(
        shop.path(),
        identity,
        &["localhost".into()],
        &out,
        CertificateLifetimes::default(),
    )
    .unwrap();
    TlsCredentials::load(&out).unwrap()
}

async fn way_back(
    back: Arc<UdpSocket>,
    front: Arc<UdpSocket>,
    to: SocketAddr,
    open: Arc<AtomicBool>,
) {
    let mut packet = vec![0; 65536];
    while let Ok((len, _)) = back.recv_from(&mut packet).await {
        if open.load(Ordering::SeqCst) {
            let _ = front.send_to(&packet[..len], to).await;
        }
    }
}

impl OverQuic {
    async fn bind(&self, identity: &ProcessIdentity, ca: &str, addr: SocketAddr) -> QuicTransport {
        let bundle = TrustBundle::load(&self.dir.path().join("trust")).unwrap();
        let own = Arc::new(credentials(self.dir.path(), identity, ca));
        let config =
            QuicConfig { idle_timeout: Duration::from_millis(1500), ..QuicConfig::default() };
        let peer_verifier = PeerVerifier::new(&bundle).unwrap();
        let retries = async {
            loop {
                match QuicTransport::bind(addr, peer_verifier.clone(), own.clone(), &config) {
                    Ok(transport) => return transport,
                    // The process that left closes its socket in a task of its own, so the port may still be in use.
                    Err(QuicError::Bind { source, .. })
                        if source.kind() == std::io::ErrorKind::AddrInUse =>
                    {
                        tokio::time::sleep(Duration::from_millis(5)).await;
                    }
                    Err(error) => panic!("{error}"),
                }
            }
        };
        tokio::time::timeout(LONG, retries).await.expect("the port stays in use")
    }

    async fn relay(&self, to: SocketAddr) -> SocketAddr {
        let front = Arc::new(UdpSocket::bind("127.0.0.1:0").await.unwrap());
        let addr = front.local_addr().unwrap();
        let open = self.open.clone();
        let tasks = self.relays.clone();
        self.relays.spawn_cancellable("relay", async move {
            let mut ways: BTreeMap<SocketAddr, Arc<UdpSocket>> = BTreeMap::new();
            let mut packet = vec![0; 65536];
            loop {
                let Ok((len, from)) = front.recv_from(&mut packet).await else { continue };
                let way = match ways.entry(from) {
                    Entry::Occupied(entry) => entry.into_mut(),
                    Entry::Vacant(fresh) => {
                        let back = Arc::new(UdpSocket::bind("127.0.0.1:0").await.unwrap());
                        let way = way_back(back.clone(), front.clone(), from, open.clone());
                        tasks.spawn_cancellable("way back", way);
                        fresh.insert(back)
                    }
                };
                if open.load(Ordering::SeqCst) {
                    let _ = way.send_to(&packet[..len], to).await;
                }
            }
        });
        addr
    }
}

impl World for OverQuic {
    async fn transport(
        &self,
        identity: &ProcessIdentity,
        ca: &str,
        again_at: Option<SocketAddr>,
    ) -> (Arc<dyn Transport>, SocketAddr) {
        let old_addr = again_at.map(|gate| self.behind.lock()[&gate]);
        let addr = old_addr.unwrap_or_else(|| ([127, 0, 0, 1], 0).into());
        let transport = self.bind(identity, ca, addr).await;
        let real = transport.local_addr().unwrap();
        let gate = match again_at {
            Some(gate) => gate,
            None => self.relay(real).await,
        };
        self.behind.lock().insert(gate, real);
        (Arc::new(transport), gate)
    }

    fn cut(&self) {
        self.open.store(false, Ordering::SeqCst);
    }

    fn heal(&self) {
        self.open.store(true, Ordering::SeqCst);
    }
}
