//! The open connections of a process. A handshake checks a certificate only once, so a revocation must cut them.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use rustls::pki_types::{CertificateDer, UnixTime};

/// Keeps a connection on the list while it exists.
pub(crate) struct ConnectionGuard {
    /// The peer's certificates.
    pub(crate) chain: Vec<CertificateDer<'static>>,
    /// The time of the handshake. A connection outlives a certificate that was renewed since.
    pub(crate) verified_at: UnixTime,
    pub(crate) cut: Box<dyn Fn() + Send + Sync>,
}

#[derive(Default)]
pub(crate) struct OpenConnections(Mutex<Vec<Weak<ConnectionGuard>>>);

impl OpenConnections {
    pub(crate) fn add(&self, connection: &Arc<ConnectionGuard>) {
        let mut open = self.0.lock();
        open.retain(|known| known.strong_count() > 0);
        open.push(Arc::downgrade(connection));
    }

    pub(crate) fn list(&self) -> Vec<Arc<ConnectionGuard>> {
        let open = self.0.lock();
        open.iter().filter_map(Weak::upgrade).collect()
    }
}
