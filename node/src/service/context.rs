//! The context that all services share: who this node is, whose law applies, and whose tokens count.

use std::sync::Arc;
use std::time::Duration;

use crate::keys::ReplaceableKeys;
use bailiwick_auth::TokenVerifier;
use bailiwick_base::clock::Clock;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, Jurisdiction, UnixMillis};
use bailiwick_core::pinned::{LocalDomain, Pinned};
use bailiwick_core::policy::{ApplicablePolicy, Service};
use bailiwick_net::ProcessIdentity;
use bailiwick_node_cluster::policy::PolicyResolver;
use bailiwick_node_users::crypto::EntropySource;
use bailiwick_node_users::decision_log::DecisionLog;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1;

/// A lease that ran out is renewed within about this time, if at all.
const LEASE_RETRY_DELAY: Duration = Duration::from_millis(500);

/// Time limits of reads and writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimeLimits {
    /// Consent of at most this age counts as fresh.
    pub consent_age_max: Duration,
    /// A domain's law may be used for this long after it was last confirmed. Then STRICT holds.
    pub policy_lease: Duration,
    /// The limit for asking the leader, or for a replica to catch up, in a read.
    pub read_timeout: Duration,
    /// The limit of a write.
    pub write_timeout: Duration,
    /// Events are buffered if their group has not taken them within this time. It is well below the time
    /// that a router gives a request.
    pub events_timeout: Duration,
}

impl TimeLimits {
    /// Returns the limits for the time that a router gives a request.
    pub fn from_request_timeout(timeout: Duration) -> Self {
        Self {
            consent_age_max: Duration::from_secs(1),
            policy_lease: Duration::from_secs(60),
            read_timeout: timeout * 3 / 10,
            write_timeout: timeout * 2,
            events_timeout: timeout * 7 / 10,
        }
    }
}

/// The context that all services share.
pub struct ServiceContext {
    /// The node's identity, as its certificate says.
    pub identity: ProcessIdentity,
    pub(crate) data_dir: std::path::PathBuf,
    /// The domain of this node. It opens pinned data.
    pub local_domain: LocalDomain,
    /// The packs in force.
    pub policy: Arc<PolicyResolver>,
    /// The issuers whose tokens count.
    pub token_verifier: TokenVerifier,
    /// Held while the verifier takes the keys of the ledger.
    pub key_adoption: parking_lot::Mutex<()>,
    /// Signs tokens and receipts, and seals pages, revisions and the ids of lists.
    pub keys: Arc<ReplaceableKeys>,
    /// The kind of service that a request without a token counts as.
    pub anonymous_service: Service,
    /// The log of decisions.
    pub decision_log: DecisionLog,
    pub(crate) stage_meter: super::stage_meter::StageMeter,
    pub(crate) degraded_answers: super::degraded::DegradedAnswers,
    pub(crate) consent_answers: super::report::ConsentAnswers,
    /// Limits of reads and writes.
    pub time_limits: TimeLimits,
    pub clock: Clock,
    /// The source of random ids.
    pub entropy: Arc<dyn EntropySource>,
}

impl ServiceContext {
    /// Returns `trial` or `copy` if this node's data are not those of the real cluster.
    pub(crate) fn find_copy_kind(&self) -> Option<String> {
        crate::backup::find_copy_kind(&self.data_dir).map(str::to_owned)
    }

    /// Returns the domain of this node.
    pub fn domain(&self) -> &DomainId {
        &self.identity.domain
    }

    pub(super) fn now(&self) -> UnixMillis {
        (self.clock)()
    }

    /// Returns the law between a home and a location, as this node last knew it. It tells whose users they are.
    pub(super) fn resolve_policy(
        &self,
        home: &Jurisdiction,
        location: &Jurisdiction,
    ) -> Arc<ApplicablePolicy> {
        self.policy.resolve(home, location, self.now())
    }

    /// Returns the law by which data may be stored. Under STRICT they would be lost for a cut that ends.
    pub(super) fn require_policy(
        &self,
        home: &Jurisdiction,
        location: &Jurisdiction,
    ) -> Result<Arc<ApplicablePolicy>, Failure> {
        let known = self.resolve_policy(home, location);
        self.require_policy_lease()?;
        if Arc::ptr_eq(&known, &self.policy.apply_leases(&known, home, location)) {
            return Ok(known);
        }
        let message = "the policy of the home or the location belongs to another domain, which does not answer";
        Err(Failure::unavailable(message).with_retry_after(LEASE_RETRY_DELAY))
    }

    /// Checks that the packs are confirmed. Without a lease everything counts as STRICT, which knows no home and
    /// stores nothing. A node that has just started would then refuse or lose for good what it only does not know yet.
    pub(crate) fn require_policy_lease(&self) -> Result<(), Failure> {
        if self.policy.lease_left().is_zero() {
            Err(Failure::new(ErrorKind::Unavailable, "the lease on the policy packs has run out")
                .with_retry_after(LEASE_RETRY_DELAY))
        } else {
            Ok(())
        }
    }

    /// Opens a value that is pinned to this domain.
    pub(crate) fn open_local<'a, T>(&self, pinned: &'a Pinned<T>) -> Result<&'a T, Failure> {
        let opened = pinned.get_local(&self.local_domain);
        opened.map_err(|error| Failure::new(ErrorKind::Refused, error.to_string()))
    }

    /// Returns the node, region and domain that an answer names.
    pub(super) fn served_by(&self) -> v1::ServedBy {
        v1::ServedBy {
            node: self.identity.name.to_string(),
            region: self.identity.region.to_string(),
            domain: self.identity.domain.to_string(),
        }
    }
}
