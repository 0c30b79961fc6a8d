//! A node's leases: one on the law of each domain, and one on `control` for the places that no domain owns.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::clock::Clock;
use bailiwick_base::injected_bug;
use bailiwick_core::ids::DomainId;
use bailiwick_raft::types::LogVersion;
use parking_lot::Mutex;

use crate::control::ControlState;
use crate::replication::{Moment, RaftGroup};

/// A domain is alone once `control` has been silent for this long. An election takes less than half of it.
const ALONE_AFTER: Duration = Duration::from_secs(20);

/// Says for how long each domain's law may still be used.
pub struct LawLeases {
    control_group: Arc<RaftGroup>,
    /// The life of a lease.
    pub duration: Duration,
    clock: Clock,
    started_at: tokio::time::Instant,
    state: Mutex<LeaseState>,
}

#[derive(Default)]
struct LeaseState {
    /// This node has all that a domain had ordered at this moment.
    by_domain: BTreeMap<DomainId, Option<Moment>>,
    /// At this moment `control` knew no other domains, so these had ordered nothing.
    of_others: Option<Moment>,
}

impl LawLeases {
    /// Creates the leases. None is held yet.
    pub fn new(control_group: Arc<RaftGroup>, duration: Duration, clock: Clock) -> Self {
        Self {
            control_group,
            duration,
            clock,
            started_at: tokio::time::Instant::now(),
            state: Mutex::default(),
        }
    }

    /// Returns the moment by which a lease is dated.
    pub fn now(&self) -> Moment {
        Moment::now(&self.clock)
    }

    /// Returns whether domains order their own law. Until the upgrade is finalized, `control` orders all.
    pub fn has_own_order(&self) -> bool {
        self.control_group.reader().log_version() >= LogVersion::DOMAIN_ORDER
    }

    /// Returns whether this node's domain has to do without `control`. A clock that jumps does not make it so.
    pub fn is_alone(&self) -> bool {
        let silence =
            self.control_group.confirmed_at().map_or(self.started_at.elapsed(), Moment::elapsed);
        silence > ALONE_AFTER && self.has_own_order()
    }

    fn count_left(&self, confirmed: Option<Moment>, now: Moment) -> Duration {
        let duration = self.duration * if injected_bug!(LongLease) { 2 } else { 1 };
        confirmed.map_or(Duration::ZERO, |at| duration.saturating_sub(now.since(at)))
    }

    /// Returns the time left of the lease on `control`; zero once it has run out.
    pub(crate) fn control_left(&self) -> Duration {
        self.count_left(self.control_group.confirmed_at(), self.now())
    }

    /// Returns the time left of the lease on a domain's law; zero once it has run out.
    pub fn left_of(&self, domain: &DomainId) -> Duration {
        let state = self.state.lock();
        let confirmed = match state.by_domain.get(domain) {
            Some(confirmed) => *confirmed,
            None if self.has_own_order() => state.of_others,
            None => self.control_group.confirmed_at(),
        };
        self.count_left(confirmed, self.now())
    }

    /// Returns whether no lease has run out. A request then need not ask whose law its places have.
    pub(crate) fn are_all_held(&self) -> bool {
        let state = self.state.lock();
        let now = self.now();
        state
            .by_domain
            .values()
            .chain([&state.of_others])
            .all(|at| !self.count_left(*at, now).is_zero())
    }

    /// Gives each new domain a lease of its own. It begins with what `control` vouched for before the domain came.
    pub fn admit_domains(&self, control: &ControlState) {
        let mut state = self.state.lock();
        let confirmed = self.control_group.confirmed_at();
        if self.has_own_order() {
            let before = state.of_others;
            let view = control.view();
            state.by_domain.retain(|domain, _| !view.ledger.is_closed(domain));
            for domain in view.domains.keys() {
                state.by_domain.entry(domain.clone()).or_insert(before);
            }
        }
        state.of_others = confirmed;
    }

    /// Renews the lease on a domain's law, from the moment at which the domain was asked.
    pub fn renew_lease(&self, domain: &DomainId, requested_at: Moment) {
        self.state.lock().by_domain.insert(domain.clone(), Some(requested_at));
    }
}
