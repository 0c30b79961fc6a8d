//! The policy resolver: finds the law for a home and a location, and trusts its packs only for the time of a lease.

mod leases;

pub use leases::LawLeases;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bailiwick_base::clock::{Clock, steady_ticks};
use bailiwick_base::injected_bug;
use bailiwick_core::ids::{DomainId, Jurisdiction, UnixMillis};
use bailiwick_core::policy::{
    ApplicablePolicy, JurisdictionRules, LimitKind, PackSet, PrivacyThresholds, SharingLaw,
    Strictness as _, SupportFloor,
};
use bailiwick_ledger::{Ledger, RetentionLaw};
use jiff::civil::Date;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::control::ControlState;
use crate::replication::PeerStatuses;

/// The most pairs of home and location whose resolved law is cached.
const PAIRS_MAX: usize = 4096;
/// The ledger of a peer that was stopped no longer counts after this time.
const HELLO_AGE_MS_MAX: i64 = 120_000;
const COMPARISON_INTERVAL: Duration = Duration::from_secs(1);

/// Resolves the law for a home and a location. It caches the result until the packs or the day change.
pub struct PolicyResolver {
    control: Arc<ControlState>,
    domain: DomainId,
    /// The leases on the law of each domain.
    pub leases: Arc<LawLeases>,
    /// True while another node of the domain knows statements that this one lacks.
    is_disputed: AtomicBool,
    cache: Mutex<ResolverCache>,
    /// The times of retention, with the ledger that they follow from.
    retention: Mutex<Option<(Arc<Ledger>, Arc<RetentionLaw>)>>,
}

#[derive(Default)]
struct ResolverCache {
    packs: Option<Arc<PackSet>>,
    day: Option<Date>,
    pairs: HashMap<(Jurisdiction, Jurisdiction), Arc<ApplicablePolicy>>,
}

impl PolicyResolver {
    /// A resolver for a node of `domain`.
    pub fn new(control: Arc<ControlState>, domain: DomainId, leases: Arc<LawLeases>) -> Self {
        let (cache, retention) = Default::default();
        Self { control, domain, leases, is_disputed: false.into(), cache, retention }
    }

    /// Returns the time left of the lease on this domain's law; zero once it has expired.
    pub fn lease_left(&self) -> Duration {
        if self.is_disputed.load(Ordering::Relaxed) {
            Duration::ZERO
        } else {
            self.leases.left_of(&self.domain)
        }
    }

    /// Ends the lease while this node's ledger is not that of its domain. A leader can't forge statements, but it could
    /// show each node other ones, and confirm them all. Runs until it is cancelled.
    pub async fn compare_ledgers(self: Arc<Self>, peers: Arc<PeerStatuses>, clock: Clock) {
        let mut agreed_at = Instant::now();
        let mut ticks = steady_ticks(COMPARISON_INTERVAL);
        loop {
            let own = Arc::clone(&self.control.view().shared_ledger);
            let hellos = peers.latest_hellos();
            let since = clock().plus_ms(-HELLO_AGE_MS_MAX);
            let domestic = hellos
                .iter()
                .filter(|(peer, (_, _, at))| peer.domain == self.domain && *at > since);
            let heads =
                domestic.filter_map(|(peer, (_, hello, _))| Some((peer, hello.ledger.as_ref()?)));
            let differing =
                heads.filter(|(_, head)| !own.extends(head)).min_by_key(|(_, head)| head.position);
            // Without `control` no node can catch up.
            if differing.is_none() || self.leases.is_alone() {
                agreed_at = Instant::now();
            }
            // A node that is only behind gets the time of a lease to catch up.
            let dispute = differing.filter(|(_, head)| {
                head.position <= own.position() || agreed_at.elapsed() > self.leases.duration
            });
            let was_disputed = self.is_disputed.swap(dispute.is_some(), Ordering::Relaxed);
            if let Some((peer, _)) = dispute
                && !was_disputed
            {
                tracing::error!(%peer, "a node of this domain has another ledger; STRICT holds");
            }
            ticks.tick().await;
        }
    }

    /// Returns the ledger as this node has it.
    pub fn read_ledger(&self) -> Arc<Ledger> {
        Arc::clone(&self.control.view().ledger)
    }

    /// Returns the domain whose staff may change the law of a place.
    pub fn find_owner(&self, place: &Jurisdiction) -> Option<DomainId> {
        self.control.view().ledger.find_owner(place)
    }

    /// Returns the packs whose people live in a domain.
    pub fn list_homes(&self, domain: &DomainId, now: UnixMillis) -> Vec<Jurisdiction> {
        let packs = Arc::clone(&self.control.view().packs);
        let is_own = |pack: &Jurisdiction| {
            self.resolve_last_known(pack, pack, now).home.domain.as_ref() == Some(domain)
        };
        packs.packs().map(|file| file.pack().clone()).filter(is_own).collect()
    }

    /// Returns the times by which data are deleted.
    pub fn read_retention(&self) -> Arc<RetentionLaw> {
        let ledger = self.read_ledger();
        let mut cached = self.retention.lock();
        cached.take_if(|(source, _)| !Arc::ptr_eq(source, &ledger));
        let build = || (Arc::clone(&ledger), ledger.retention_in_force().into());
        let (_, law) = cached.get_or_insert_with(build);
        Arc::clone(law)
    }

    /// Returns the days for which a place keeps data. `None` if it never had a pack.
    pub fn find_days(&self, place: &Jurisdiction, kind: LimitKind, now: UnixMillis) -> Option<u32> {
        self.read_retention().find_days(place, kind, now.utc_date()?)
    }

    /// Returns the most days for which a place of this domain keeps data.
    pub fn find_longest_days(&self, kind: LimitKind, now: UnixMillis) -> u32 {
        let today = now.utc_date().unwrap_or_default();
        self.read_retention().find_longest_days(&self.domain, kind, today)
    }

    /// Returns the strictest floors among the packs of this domain. They hold without a lease too.
    pub fn find_floors(&self, now: UnixMillis) -> PrivacyThresholds {
        let view = self.control.view();
        let day = now.utc_date().unwrap_or_default();
        let mut verdicts = view.verdicts.lock_day(day);
        *verdicts.thresholds.get_or_insert_with(|| view.packs.find_floors(&self.domain, day))
    }

    /// Returns the floors under which this domain releases counts to a reader, whose own packs may ask for more.
    pub fn release_thresholds(
        &self,
        of_reader: PrivacyThresholds,
        now: UnixMillis,
    ) -> PrivacyThresholds {
        if injected_bug!(NoCountRelease) {
            return PrivacyThresholds {
                k_min: 1,
                support: SupportFloor { item_min: 1, pair_min: 1 },
            };
        }
        self.find_floors(now).meet(&of_reader)
    }

    /// Returns what the packs of a domain say about sharing its counts and models, as this node last knew them.
    pub fn find_sharing_law(&self, domain: &DomainId, now: UnixMillis) -> Arc<SharingLaw> {
        let view = self.control.view();
        let day = now.utc_date().unwrap_or_default();
        let mut verdicts = view.verdicts.lock_day(day);
        let law = verdicts.sharing.entry(domain.clone());
        Arc::clone(law.or_insert_with(|| Arc::new(view.packs.find_sharing_law(domain, day))))
    }

    /// Returns whether the events of a user of `home` may feed this domain's counts. The user's own pack must reach each
    /// domain to which these could go.
    pub fn can_count(&self, home: &Jurisdiction, now: UnixMillis) -> bool {
        let home = &self.resolve_last_known(home, home, now).home;
        home.domain.as_ref() == Some(&self.domain)
            || self.find_sharing_law(&self.domain, now).can_count_visitor(&home.reach)
            || injected_bug!(CountAllVisitors)
    }

    /// Returns whether the cluster has no other domain than this one.
    pub fn is_only_domain(&self, domain: &DomainId) -> bool {
        self.control.view().domains.keys().all(|other| other == domain)
    }

    /// Returns whether a domain has closed.
    pub fn is_closed(&self, domain: &DomainId) -> bool {
        self.control.view().ledger.is_closed(domain)
    }

    /// Returns whether the cluster has a domain.
    pub fn has_domain(&self, domain: &DomainId) -> bool {
        self.control.view().domains.contains_key(domain)
    }

    /// Returns the law that a decision must obey: a place is STRICT without a lease on each domain that may change it.
    pub fn apply_leases(
        &self,
        known: &Arc<ApplicablePolicy>,
        home: &Jurisdiction,
        location: &Jurisdiction,
    ) -> Arc<ApplicablePolicy> {
        if self.leases.are_all_held() {
            return Arc::clone(known);
        }
        let find_strict = |place, rules| {
            (!self.is_leased(place, rules))
                .then(|| PackSet::empty().resolve_place(place, Date::ZERO))
        };
        match (find_strict(home, &known.home), find_strict(location, &known.location)) {
            (None, None) => Arc::clone(known),
            (home, location) => Arc::new(ApplicablePolicy::new(
                home.unwrap_or_else(|| known.home.clone()),
                location.unwrap_or_else(|| known.location.clone()),
            )),
        }
    }

    fn is_leased(&self, place: &Jurisdiction, rules: &JurisdictionRules) -> bool {
        let view = self.control.view();
        let places = rules.files().map(|file| file.pack()).chain([place]);
        let host = rules.domain.clone().filter(|domain| view.domains.contains_key(domain));
        let mut authors =
            places.filter_map(|place| view.shared_ledger.find_owner(place)).chain(host).peekable();
        match authors.peek() {
            Some(_) => authors.all(|domain| !self.leases.left_of(&domain).is_zero()),
            None => rules.resolution.is_strict() || !self.leases.control_left().is_zero(),
        }
    }

    /// Returns the law as this node last knew it. If the lease on this domain's law has run out, or `now` has no date,
    /// every place counts as STRICT.
    pub fn resolve(
        &self,
        home: &Jurisdiction,
        location: &Jurisdiction,
        now: UnixMillis,
    ) -> Arc<ApplicablePolicy> {
        if self.lease_left().is_zero() {
            return Arc::new(PackSet::empty().resolve_policy(home, location, Date::ZERO));
        }
        self.resolve_last_known(home, location, now)
    }

    /// Does the same without a lease too. The result tells whose users they are, and must grant nothing.
    pub fn resolve_last_known(
        &self,
        home: &Jurisdiction,
        location: &Jurisdiction,
        now: UnixMillis,
    ) -> Arc<ApplicablePolicy> {
        let Some(day) = now.utc_date() else {
            return Arc::new(PackSet::empty().resolve_policy(home, location, Date::ZERO));
        };
        let packs = Arc::clone(&self.control.view().packs);
        let mut cache = self.cache.lock();
        cache.reset_if_changed(&packs, day);
        let pair = (home.clone(), location.clone());
        let law = cache.pairs.entry(pair);
        Arc::clone(law.or_insert_with(|| Arc::new(packs.resolve_policy(home, location, day))))
    }
}

impl ResolverCache {
    fn reset_if_changed(&mut self, packs: &Arc<PackSet>, day: Date) {
        let same = self.packs.as_ref().is_some_and(|held| Arc::ptr_eq(held, packs));
        if !same || self.day != Some(day) || self.pairs.len() >= PAIRS_MAX {
            *self = Self { packs: Some(Arc::clone(packs)), day: Some(day), pairs: HashMap::new() };
        }
    }
}
