//! The logins that this router keeps in memory. A browser holds only a random id, never a token.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::UnixMillis;
use bailiwick_ledger::{PublicKey, sha256_hex};
use bailiwick_pages::console::StaffLogin;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

pub(super) const SESSION_LIFETIME: Duration = Duration::from_secs(8 * 3600);
pub(super) const SESSIONS_MAX: usize = 1024;
/// One person's logins push out only that person's older ones.
pub(super) const ACCOUNT_SESSIONS_MAX: usize = 8;

pub(super) struct StaffSession {
    pub(super) login: StaffLogin,
    /// The key of the invited browser that has logged in. The login ends when that key is revoked.
    pub(super) browser_key: Option<PublicKey>,
    /// The lock is held during a renewal, since a refresh token may work only once.
    pub(super) tokens: tokio::sync::Mutex<SessionTokens>,
}

pub(super) struct SessionTokens {
    pub(super) access: String,
    pub(super) expires: UnixMillis,
    pub(super) refresh: Option<String>,
}

struct SessionEntry {
    /// Comparing hashes tells nothing about an id by its timing.
    id_hash: String,
    began: Instant,
    session: Arc<StaffSession>,
}

/// The sessions, oldest first.
pub(super) struct SessionStore {
    entries: Mutex<Vec<SessionEntry>>,
    lifetime: Duration,
}

pub(super) fn generate_secret() -> String {
    format!("{:032x}{:032x}", rand::random::<u128>(), rand::random::<u128>())
}

impl SessionStore {
    pub(super) fn new(lifetime: Duration) -> Self {
        Self { entries: Mutex::default(), lifetime }
    }

    fn lock_living(&self) -> MutexGuard<'_, Vec<SessionEntry>> {
        let mut entries = self.entries.lock();
        entries.retain(|entry| entry.began.elapsed() < self.lifetime);
        entries
    }

    /// Stores a session, and returns its new id.
    pub(super) fn insert(&self, session: Arc<StaffSession>) -> String {
        let mut entries = self.lock_living();
        let id = generate_secret();
        let own = entries
            .iter()
            .enumerate()
            .filter(|(_, entry)| entry.session.login.account == session.login.account);
        let surplus = own.map(|(index, _)| index).nth_back(ACCOUNT_SESSIONS_MAX - 1);
        if let Some(oldest) = surplus.or((entries.len() >= SESSIONS_MAX).then_some(0)) {
            entries.remove(oldest);
        }
        entries.push(SessionEntry {
            id_hash: sha256_hex(id.as_bytes()),
            began: Instant::now(),
            session,
        });
        id
    }

    pub(super) fn get(&self, id: &str) -> Option<Arc<StaffSession>> {
        let hash = sha256_hex(id.as_bytes());
        self.lock_living()
            .iter()
            .find(|entry| entry.id_hash == hash)
            .map(|entry| Arc::clone(&entry.session))
    }

    pub(super) fn remove(&self, id: &str) -> Option<Arc<StaffSession>> {
        let hash = sha256_hex(id.as_bytes());
        self.lock_living()
            .extract_if(.., |entry| entry.id_hash == hash)
            .next()
            .map(|entry| entry.session)
    }
}
