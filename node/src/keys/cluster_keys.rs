//! The secrets of the cluster, and what they protect: revisions of the catalog, tokens of pages, ids of lists, and the
//! locations of visits.
//!
//! Apps hold such values. So a former secret still opens them for a while, and a new one seals none until all nodes
//! have fetched it.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use bailiwick_base::clock::Clock;
use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_core::time::DAY_MS;
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_users::crypto::{DomainSecret, SecretKey};
use bailiwick_node_users::decision_log::LogIdKey;
use bailiwick_node_users::revision::RevisionKeys;
use parking_lot::RwLock;

use crate::service::recommend::page_key::PageKey;

/// A new secret seals after this time. Nodes fetch it with their leases, every ten seconds.
const SPREAD_MS: i64 = 30_000;
/// The time for which a former secret still opens revisions and tokens of pages.
pub(crate) const TOKEN_GRACE_MS: i64 = 3_600_000;
/// The same for ids of lists, whose reactions count for a week.
pub(crate) const LIST_GRACE_MS: i64 = 8 * DAY_MS;

/// The way by which a secret has come.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SecretSource {
    /// The keys directory, or the operator.
    Local,
    /// A node of another domain.
    Peer,
}

/// The keys that one secret gives.
pub(crate) struct ClusterKeys {
    secret: SecretKey,
    /// The time at which this run fetched the secret. A domain that was cut off has sealed with the former until then.
    fetched_at: Option<UnixMillis>,
    pub(crate) pages: PageKey,
    pub(crate) log_ids: LogIdKey,
    pub(crate) revisions: RevisionKeys,
    /// The key that routers get, to sign the location of a visit.
    pub(crate) locations: SecretKey,
}

impl ClusterKeys {
    fn from_secret(secret: SecretKey, home: &DomainId, domain_secret: &DomainSecret) -> Self {
        Self {
            fetched_at: None,
            pages: PageKey::new(&secret),
            log_ids: LogIdKey::new(&secret),
            revisions: RevisionKeys::new(&secret, home.clone(), domain_secret),
            locations: secret.derive_key("visit locations"),
            secret,
        }
    }
}

/// All secrets of the cluster that this node holds.
pub(crate) struct ClusterKeyRing {
    pub(crate) first: Arc<ClusterKeys>,
    /// By the domain and the number of the receipt key that each came with.
    later: RwLock<BTreeMap<DomainId, BTreeMap<u32, Arc<ClusterKeys>>>>,
    home: DomainId,
    domain_secret: DomainSecret,
    control: Arc<ControlState>,
    clock: Clock,
}

impl ClusterKeyRing {
    pub(super) fn new(
        first: &SecretKey,
        home: &DomainId,
        domain_secret: &DomainSecret,
        control: &Arc<ControlState>,
        clock: Clock,
    ) -> Self {
        Self {
            first: Arc::new(ClusterKeys::from_secret(first.clone(), home, domain_secret)),
            later: RwLock::default(),
            home: home.clone(),
            domain_secret: domain_secret.clone(),
            control: Arc::clone(control),
            clock,
        }
    }

    /// Returns whether the secret is new to this node.
    pub(super) fn add_secret(
        &self,
        from: &DomainId,
        number: u32,
        secret: SecretKey,
        source: SecretSource,
    ) -> bool {
        let mut later = self.later.write();
        let Entry::Vacant(place) = later.entry(from.clone()).or_default().entry(number) else {
            return false;
        };
        let fetched_at = (source == SecretSource::Peer).then(|| (self.clock)());
        place.insert(Arc::new(ClusterKeys {
            fetched_at,
            ..ClusterKeys::from_secret(secret, &self.home, &self.domain_secret)
        }));
        true
    }

    /// Returns the domain that has brought the secret which should seal now, if this node lacks it.
    pub(crate) fn find_missing_secret(&self) -> Option<DomainId> {
        let view = self.control.view();
        let spread = view.ledger.key_changes().iter().filter(|change| self.has_spread(change.at));
        let newest = spread.max_by_key(|change| (change.at, &change.domain))?;
        let is_held =
            self.later.read().get(&newest.domain).is_some_and(|it| it.contains_key(&newest.number));
        (!is_held).then(|| newest.domain.clone())
    }

    fn has_spread(&self, stated_at: UnixMillis) -> bool {
        stated_at.plus_ms(SPREAD_MS) <= (self.clock)()
    }

    /// Returns the secrets that this domain has brought, for the nodes of the others.
    pub(crate) fn export_secrets(&self) -> BTreeMap<u32, Vec<u8>> {
        let view = self.control.view();
        let later = self.later.read();
        let secrets = view.ledger.list_key_changes(&self.home).filter_map(|change| {
            let keys = later.get(&self.home)?.get(&change.number)?;
            Some((change.number, keys.secret.expose_secret().into()))
        });
        secrets.collect()
    }

    /// Returns the later secrets that the ledger names, each with its time, the newest first.
    fn list_later(&self) -> Vec<(UnixMillis, Arc<ClusterKeys>)> {
        let view = self.control.view();
        let later = self.later.read();
        // Statements that wait for `control` have another order on each node.
        let mut changes: Vec<_> = view.ledger.key_changes().iter().collect();
        changes.sort_by_key(|change| (change.at, &change.domain));
        let held = changes.into_iter().rev().filter_map(|change| {
            Some((change.at, Arc::clone(later.get(&change.domain)?.get(&change.number)?)))
        });
        held.collect()
    }

    /// Returns the keys that seal now.
    pub(crate) fn current_keys(&self) -> Arc<ClusterKeys> {
        let spread = self.list_later().into_iter().find(|(at, _)| self.has_spread(*at));
        spread.map_or_else(|| Arc::clone(&self.first), |(_, keys)| keys)
    }

    /// Returns the first success of `open`, or its last error. A secret counts until `grace_ms` after the next one came.
    pub(crate) fn try_each_key<T, E>(
        &self,
        grace_ms: i64,
        open: impl Fn(&ClusterKeys) -> Result<T, E>,
    ) -> Result<T, E> {
        for (at, keys) in self.list_later() {
            let opened = open(&keys);
            let came_at = keys.fetched_at.unwrap_or(at).max(at);
            if opened.is_ok() || (self.clock)().0.saturating_sub(came_at.0) > grace_ms {
                return opened;
            }
        }
        open(&self.first)
    }

    /// Returns the first result of `open` with any secret. It is for values that a node has stored.
    pub(crate) fn open_stored<T>(&self, open: impl Fn(&ClusterKeys) -> Option<T>) -> Option<T> {
        self.try_each_key(i64::MAX, |keys| open(keys).ok_or(())).ok()
    }
}
