//! Finds how many requests the nodes can take. The limit rises while they answer as fast as in quiet times, and falls
//! when they do not. Further requests get 429, except for a few in a [`WaitingLine`]. Only the nodes' own time counts,
//! so slow clients do not lower the limit.
//!
//! Queueing the excess would only slow down every request. Rejecting it keeps the latency of admitted requests low.
//! The limit rises a little in each window and falls by a factor: additive increase, multiplicative decrease, as in
//! congestion control. So the capacity of the nodes needs no configuration.
//!
//! A low limit is right for an overload that lasts, and wrong for requests that merely arrive together. So short bursts
//! may exceed it, until the first refusal shows that the load lasts.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::fairness::ClientStanding;
use super::waiting_line::WaitingLine;

/// The fewest answers in a window. A window also lasts at least [`WINDOW_DURATION_MIN`].
const WINDOW_SAMPLES_MIN: usize = 50;
const WINDOW_DURATION_MIN: Duration = Duration::from_millis(50);
/// The most latencies that are kept in a window.
const WINDOW_SAMPLES_MAX: usize = 1000;
/// The limit falls if the latency exceeds the baseline by this factor.
const LATENCY_RATIO_MAX: f64 = 1.6;
/// A smaller difference to the baseline is ignored. It comes from the machine, not from a queue.
const LATENCY_SLACK: Duration = Duration::from_micros(250);
/// The factor that lowers the limit after a slow window.
const DECREASE_FACTOR: f64 = 0.85;
/// The weight of the newest latency in the baseline, in windows without a queue.
const BASELINE_SMOOTHING: f64 = 0.05;
/// The factor by which the baseline may rise in one window, while the limit is above its lowest. A queue may then be
/// forming far below the limit, and must not become the baseline.
const BASELINE_GROWTH_MAX: f64 = 1.03;
/// The number of busy windows between probes. A probe halves the limit for one window. It corrects a baseline that
/// was measured under load.
const BUSY_WINDOWS_MAX: u32 = 100;
/// The lowest limit. A router that admits no requests could not measure any latency.
const LIMIT_MIN: usize = 2;
/// Up to this limit, one step changes the latency of saturated nodes by more than the noise of a window.
const SMALL_LIMIT_MAX: usize = 6;
/// The number of busy windows for which a small limit stays at its best. Each try of another costs time or work.
const REST_WINDOWS: u32 = 20;
/// Beside a dominant client, the others may exceed the limit by this many requests.
const OUTNUMBERED_ALLOWANCE: usize = 16;
/// The limit at the start, and for bursts.
const LIMIT_INITIAL: usize = 64;
/// Each request beyond the limit uses up this much credit, which comes back with time.
const BURST_COST: Duration = Duration::from_millis(4);
/// The credit for a burst of 64 requests.
const BURST_CREDIT_MAX: Duration = Duration::from_millis(256);
/// There are no bursts for this long after a refusal.
const OVERLOAD_MEMORY: Duration = Duration::from_millis(400);

/// A concurrency limit that adapts to the latency of the nodes.
#[derive(Debug)]
pub(crate) struct AdaptiveLimiter {
    in_flight: AtomicUsize,
    limit: AtomicUsize,
    max: usize,
    window: Mutex<LatencyWindow>,
    /// The time at which the credit for bursts is full again.
    credit_full_at: Mutex<Instant>,
    line: WaitingLine<FreedPlace>,
}

#[derive(Debug)]
struct LatencyWindow {
    began: Instant,
    latencies: Vec<Duration>,
    /// The most requests that were in flight.
    peak: usize,
    /// The median when there was no queue.
    baseline_latency: Option<Duration>,
    /// Busy windows since the last probe.
    busy_windows: u32,
    /// The limit to restore after a probe.
    limit_after_probe: Option<usize>,
    /// The limit and the median of the last window.
    last: Option<(usize, Duration)>,
    /// The number of busy windows that must pass before the limit may rise.
    rest_windows: u32,
}

/// The permit of an admitted request. Dropping it frees its place.
#[derive(Debug)]
pub(crate) struct AdmissionPermit(Arc<AdaptiveLimiter>);

/// The place of a request that has ended. It counts as taken until it is dropped, so it is kept for one that waits.
#[derive(Debug)]
struct FreedPlace(Arc<AdaptiveLimiter>);

impl AdaptiveLimiter {
    /// Creates a limiter. Its limit never exceeds `max`.
    pub(crate) fn new(max: usize) -> Arc<Self> {
        let window = LatencyWindow {
            began: Instant::now(),
            latencies: Vec::new(),
            peak: 0,
            baseline_latency: None,
            busy_windows: 0,
            limit_after_probe: None,
            last: None,
            rest_windows: 0,
        };
        Arc::new(Self {
            in_flight: AtomicUsize::new(0),
            limit: AtomicUsize::new(LIMIT_INITIAL.min(max)),
            max,
            window: Mutex::new(window),
            credit_full_at: Mutex::new(Instant::now()),
            line: WaitingLine::new(),
        })
    }

    /// Admits a request, unless the limit is reached.
    pub(crate) fn try_acquire(
        self: &Arc<Self>,
        standing: ClientStanding,
    ) -> Option<AdmissionPermit> {
        let limit = self.limit_for(standing, BURST_COST);
        let room = |now: usize| (now < limit).then_some(now + 1);
        let entered = self.in_flight.try_update(Ordering::AcqRel, Ordering::Acquire, room);
        entered.ok().map(|_| AdmissionPermit(Arc::clone(self)))
    }

    /// Returns true if a request would be admitted now.
    pub(crate) fn has_room(&self, standing: ClientStanding) -> bool {
        self.in_flight.load(Ordering::Acquire) < self.limit_for(standing, Duration::ZERO)
    }

    /// Returns the limit for one request. If the request is part of a burst, it pays `cost`.
    fn limit_for(&self, standing: ClientStanding, cost: Duration) -> usize {
        let limit = match standing {
            ClientStanding::Equal => self.limit(),
            ClientStanding::Outnumbered => self.limit() + OUTNUMBERED_ALLOWANCE,
            ClientStanding::Dominant => (self.limit() * 3 / 4).max(1),
        };
        if self.in_flight.load(Ordering::Acquire) < limit {
            return limit;
        }
        let now = Instant::now();
        let mut full_at = self.credit_full_at.lock();
        if *full_at > now + BURST_CREDIT_MAX {
            *full_at = now + BURST_CREDIT_MAX + OVERLOAD_MEMORY;
            return limit;
        }
        *full_at = now.max(*full_at) + cost;
        limit.max(LIMIT_INITIAL.min(self.max))
    }

    /// Waits a moment for a request to end. Returns true if its place has just become free.
    pub(crate) async fn wait_for_room(&self) -> bool {
        self.line.wait_for_place().await.is_some()
    }

    /// The current limit.
    pub(crate) fn limit(&self) -> usize {
        self.limit.load(Ordering::Acquire)
    }

    /// Records the latency of a node's answer. It must not include the time of a slow client.
    pub(crate) fn record_latency(&self, latency: Duration) {
        let in_flight = self.in_flight.load(Ordering::Acquire);
        let mut window = self.window.lock();
        let limit = self.limit();
        if let Some(next) = window.add_latency(latency, in_flight, limit) {
            self.limit.store(next.clamp(LIMIT_MIN.min(self.max), self.max), Ordering::Release);
        }
    }
}

impl LatencyWindow {
    /// Adds the latency of an answer. Returns a new limit if the window ends.
    fn add_latency(&mut self, latency: Duration, in_flight: usize, limit: usize) -> Option<usize> {
        self.peak = self.peak.max(in_flight);
        if self.latencies.len() < WINDOW_SAMPLES_MAX {
            self.latencies.push(latency);
        }
        if self.latencies.len() < WINDOW_SAMPLES_MIN || self.began.elapsed() < WINDOW_DURATION_MIN {
            return None;
        }
        let now = median_latency(&mut self.latencies);
        let peak = self.peak;
        self.latencies.clear();
        self.began = Instant::now();
        self.peak = 0;
        Some(self.next_limit(now, peak, limit))
    }

    fn next_limit(&mut self, now: Duration, peak: usize, limit: usize) -> usize {
        let baseline = *self.baseline_latency.get_or_insert(now);
        let last = self.last.replace((limit, now));
        if let Some(back_to) = self.limit_after_probe.take() {
            self.baseline_latency = Some(baseline.min(now));
            return back_to;
        }
        let is_slow = now > baseline.mul_f64(LATENCY_RATIO_MAX) + LATENCY_SLACK;
        let is_without_queue = if limit > LIMIT_MIN { peak * 2 <= limit } else { is_slow };
        if is_without_queue {
            // The router causes no queue here. A slow window means that the work has changed.
            // The baseline then follows it.
            let drift =
                baseline.mul_f64(1.0 - BASELINE_SMOOTHING) + now.mul_f64(BASELINE_SMOOTHING);
            let most = if limit > LIMIT_MIN { baseline.mul_f64(BASELINE_GROWTH_MAX) } else { now };
            self.baseline_latency = Some(now.min(drift).min(most));
            return limit;
        }
        self.busy_windows += 1;
        self.baseline_latency = Some(baseline.min(now));
        let is_queue = is_slow || last.is_some_and(|last| follows_limit(last, (limit, now)));
        let next = self.step_limit(limit, is_queue, last.is_some_and(|(last, _)| last > limit));
        if self.busy_windows < BUSY_WINDOWS_MAX {
            return next;
        }
        self.busy_windows = 0;
        self.limit_after_probe = Some(next);
        limit / 2
    }

    fn step_limit(&mut self, limit: usize, is_queue: bool, has_fallen: bool) -> usize {
        if is_queue {
            self.rest_windows = if limit <= LIMIT_MIN { REST_WINDOWS } else { 0 };
            return scale_limit(limit, DECREASE_FACTOR);
        }
        if self.rest_windows > 0 {
            self.rest_windows -= 1;
            return limit;
        }
        // The last fall cost throughput, so the limit before it was the best.
        if has_fallen && limit < SMALL_LIMIT_MAX {
            self.rest_windows = REST_WINDOWS;
        }
        limit + (limit / 16).max(1)
    }
}

/// Returns true if the higher of two small limits added more to the latency than to the throughput. This finds a queue
/// that the baseline hides: quiet nodes have cold caches, so they answer more slowly than busy ones.
fn follows_limit(one: (usize, Duration), other: (usize, Duration)) -> bool {
    let (low, at_low) = one.min(other);
    let (high, at_high) = one.max(other);
    let ratio = at_high.div_duration_f64(at_low);
    // The throughput is the limit divided by the latency.
    low < high && high <= SMALL_LIMIT_MAX && ratio * ratio > high as f64 / low as f64
}

#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    clippy::cast_precision_loss,
    reason = "a share of a small count"
)]
fn scale_limit(limit: usize, factor: f64) -> usize {
    (limit as f64 * factor) as usize
}

/// The median. A queue that stands raises it, while a short stall of a node does not.
fn median_latency(latencies: &mut [Duration]) -> Duration {
    let at = latencies.len() / 2;
    *latencies.select_nth_unstable(at).1
}

impl Drop for AdmissionPermit {
    fn drop(&mut self) {
        let place = FreedPlace(Arc::clone(&self.0));
        if self.0.in_flight.load(Ordering::Acquire) <= self.0.limit() {
            self.0.line.offer_place(place);
        }
    }
}

impl Drop for FreedPlace {
    fn drop(&mut self) {
        self.0.in_flight.fetch_sub(1, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::ClientStanding::{Dominant, Equal, Outnumbered};
    use super::*;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Simulates a server that handles `cores` requests at once, each in 4 ms. Further admitted requests wait.
    /// Returns the last 100 limits.
    fn list_limits(limiter: &AdaptiveLimiter, cores: usize, demand: usize) -> Vec<usize> {
        let mut limits = Vec::new();
        for _ in 0..400 {
            let mut window = limiter.window.lock();
            let limit = limiter.limit();
            let inside = demand.min(limit);
            let latency = ms(4).mul_f64((inside as f64 / cores as f64).max(1.0));
            let next = window.next_limit(latency, inside, limit).clamp(LIMIT_MIN, limiter.max);
            limiter.limit.store(next, Ordering::Release);
            limits.push(next);
        }
        limits.split_off(300)
    }

    fn settle(limiter: &AdaptiveLimiter, cores: usize, demand: usize) -> usize {
        let last = list_limits(limiter, cores, demand);
        last.iter().sum::<usize>() / last.len()
    }

    #[test]
    fn the_limit_finds_what_the_nodes_can_do() {
        for cores in [8, 32, 100] {
            let limiter = AdaptiveLimiter::new(1024);
            settle(&limiter, cores, cores / 2);
            let limit = settle(&limiter, cores, 5 * cores);
            assert!(limit >= cores && limit <= cores * 2, "{cores} at once, but {limit} let in");
        }
    }

    #[test]
    fn a_small_limit_stays_where_more_would_only_wait() {
        for cores in 1..SMALL_LIMIT_MAX {
            let limiter = AdaptiveLimiter::new(1024);
            limiter.limit.store(SMALL_LIMIT_MAX - 1, Ordering::Release);
            // Quiet nodes were slower, so the baseline alone would allow a queue.
            limiter.window.lock().baseline_latency = Some(ms(8));
            let limits = list_limits(&limiter, cores, 500);
            let best = limits.iter().filter(|limit| **limit == cores.max(LIMIT_MIN));
            assert!(best.count() >= 80, "{cores} at once, but {limits:?}");
        }
    }

    #[test]
    fn the_lowest_limit_rises_again_when_the_nodes_can_take_more() {
        let limiter = AdaptiveLimiter::new(1024);
        settle(&limiter, 1, 500);
        assert!(settle(&limiter, 32, 500) >= 32);
    }

    #[tokio::test(start_paused = true)]
    async fn a_freed_place_is_kept_for_a_waiting_request_unless_the_limit_fell() {
        for (limit, is_kept) in [(2, true), (1, false)] {
            let limiter = AdaptiveLimiter::new(2);
            let first = limiter.try_acquire(Equal);
            let _second = limiter.try_acquire(Equal);
            limiter.limit.store(limit, Ordering::Release);
            let end_first = async {
                drop(first);
                limiter.in_flight.load(Ordering::Acquire)
            };
            let (has_room, taken) = tokio::join!(biased; limiter.wait_for_room(), end_first);
            assert_eq!((has_room, taken), (is_kept, 1 + usize::from(is_kept)));
            assert_eq!(limiter.in_flight.load(Ordering::Acquire), 1);
        }
    }

    #[test]
    fn a_limit_that_began_under_load_is_right_in_the_end() {
        let limiter = AdaptiveLimiter::new(1024);
        settle(&limiter, 8, 500);
        let limit = settle(&limiter, 8, 500);
        assert!((8..=24).contains(&limit), "{limit} let in");
    }

    #[test]
    fn a_queue_that_grows_slowly_does_not_become_the_baseline() {
        let limiter = AdaptiveLimiter::new(1024);
        let mut window = limiter.window.lock();
        for waiting in 1..=16 {
            window.next_limit(ms(4) * waiting, waiting as usize, LIMIT_INITIAL);
        }
        let baseline = window.baseline_latency.unwrap();
        assert!(baseline < ms(8), "{baseline:?}");
    }

    #[test]
    fn quiet_times_leave_the_limit_alone_and_slower_work_is_learned() {
        let limiter = AdaptiveLimiter::new(1024);
        assert_eq!(settle(&limiter, 1000, 3), LIMIT_INITIAL);
        let mut window = limiter.window.lock();
        for _ in 0..200 {
            assert_eq!(window.next_limit(ms(20), 3, LIMIT_INITIAL), LIMIT_INITIAL);
        }
        assert!(window.baseline_latency.unwrap() > ms(15), "{:?}", window.baseline_latency);
    }

    #[test]
    fn no_more_enter_than_may_and_who_leaves_makes_room() {
        let limiter = AdaptiveLimiter::new(2);
        let first = limiter.try_acquire(Equal);
        let second = limiter.try_acquire(Equal);
        assert!(first.is_some() && second.is_some() && limiter.try_acquire(Equal).is_none());
        assert!(!limiter.has_room(Equal));
        drop(first);
        assert!(limiter.has_room(Equal) && limiter.try_acquire(Equal).is_some());
    }

    #[test]
    fn a_crowd_of_threads_never_exceeds_the_limit_nor_loses_room() {
        let limiter = AdaptiveLimiter::new(8);
        let limiter = &limiter;
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    for _ in 0..2000 {
                        if let Some(_permit) = limiter.try_acquire(Equal) {
                            assert!(limiter.in_flight.load(Ordering::Acquire) <= 8);
                            limiter.record_latency(ms(1));
                        }
                    }
                });
            }
        });
        assert_eq!(limiter.in_flight.load(Ordering::Acquire), 0);
    }

    #[test]
    fn work_that_became_slower_does_not_hold_the_limit_down() {
        let limiter = AdaptiveLimiter::new(1024);
        limiter.window.lock().baseline_latency = Some(Duration::from_micros(100));
        assert!(settle(&limiter, 100, 50) >= 50);
    }

    #[test]
    fn a_dominant_client_is_refused_first() {
        let limiter = AdaptiveLimiter::new(1024);
        let flood: Vec<_> = std::iter::from_fn(|| limiter.try_acquire(Dominant)).collect();
        assert_eq!(flood.len(), LIMIT_INITIAL);
        assert!(limiter.try_acquire(Outnumbered).is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_burst_passes_a_low_limit_and_a_lasting_overload_does_not() {
        let limiter = AdaptiveLimiter::new(1024);
        limiter.limit.store(LIMIT_MIN, Ordering::Release);
        let admit =
            |count| (0..count).filter_map(|_| limiter.try_acquire(Equal)).collect::<Vec<_>>().len();
        assert_eq!(admit(20), 20);
        assert!(admit(100) < LIMIT_INITIAL);
        for _ in 0..20 {
            tokio::time::advance(ms(100)).await;
            assert_eq!(admit(20), LIMIT_MIN);
        }
        tokio::time::advance(ms(1000)).await;
        assert_eq!(admit(20), 20);
    }
}
