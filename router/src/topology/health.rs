//! The health and latency of each node. Consecutive failures mark a node down, and a successful probe marks it up.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The number of consecutive failures that mark a node down.
pub(crate) const FAILURES_MAX: u32 = 2;
/// The weight of the newest latency in the average.
const LATENCY_SMOOTHING: f64 = 0.2;
/// The latency assumed for a new node, in seconds. The node gets requests soon, but is not preferred.
const UNKNOWN_LATENCY_S: f64 = 0.002;
/// A node counts as awake for this long after it got a request.
const AWAKE_TIME: Duration = Duration::from_millis(3);
/// An awake node is preferred until it has this many requests in flight.
const AWAKE_REQUESTS_MAX: u32 = 3;

#[derive(Debug, Default)]
struct HealthState {
    failures: u32,
    in_flight: u32,
    latency_s: Option<f64>,
    is_draining: bool,
    lacks_lease: bool,
    answered_at: Option<Instant>,
    requested_at: Option<Instant>,
}

/// The health of one node, as this router sees it.
#[derive(Debug, Default)]
pub(crate) struct NodeHealth(Mutex<HealthState>);

impl NodeHealth {
    /// Returns true if the node may get requests. A new node counts as up.
    pub(crate) fn is_up(&self) -> bool {
        self.0.lock().failures < FAILURES_MAX
    }

    /// Returns true if the last call or probe got no answer.
    pub(crate) fn has_failed(&self) -> bool {
        self.0.lock().failures > 0
    }

    /// Returns true if the node should get requests only after all others.
    pub(crate) fn is_last_choice(&self) -> bool {
        let state = self.0.lock();
        state.is_draining || state.lacks_lease
    }

    /// Returns true if the node last granted no lease. Its lists are then STRICT, and its events wait.
    pub(crate) fn lacks_lease(&self) -> bool {
        self.0.lock().lacks_lease
    }

    pub(crate) fn set_lacks_lease(&self, lacks_lease: bool) {
        self.0.lock().lacks_lease = lacks_lease;
    }

    pub(crate) fn set_draining(&self, is_draining: bool) {
        self.0.lock().is_draining = is_draining;
    }

    /// Returns true if the node has answered within `time`, and has not failed since.
    pub(crate) fn has_answered(&self, time: Duration) -> bool {
        let state = self.0.lock();
        state.failures == 0 && state.answered_at.is_some_and(|at| at.elapsed() < time)
    }

    /// Has the node probed at the next round.
    pub(crate) fn doubt(&self) {
        self.0.lock().answered_at = None;
    }

    /// Returns true if the node got a client's request within `time`.
    pub(crate) fn was_requested(&self, time: Duration) -> bool {
        self.0.lock().requested_at.is_some_and(|at| at.elapsed() < time)
    }

    /// Returns true if the node has just got a request, answers quickly, and has room for another. Waking a second node
    /// would then cost more than the wait: short calls to one node share its wake-ups, writes and caches.
    pub(crate) fn is_awake_with_room(&self) -> bool {
        let state = self.0.lock();
        state.failures == 0
            && state.in_flight < AWAKE_REQUESTS_MAX
            && state.latency_s.is_some_and(|latency_s| latency_s < AWAKE_TIME.as_secs_f64())
            && state.requested_at.is_some_and(|at| at.elapsed() < AWAKE_TIME)
    }

    /// The exponentially weighted average latency, in seconds.
    pub(crate) fn latency_s(&self) -> f64 {
        self.0.lock().latency_s.unwrap_or(UNKNOWN_LATENCY_S)
    }

    /// The cost of one more request: the latency times the requests in flight, including that one.
    pub(crate) fn estimate_cost(&self) -> f64 {
        let state = self.0.lock();
        state.latency_s.unwrap_or(UNKNOWN_LATENCY_S) * (f64::from(state.in_flight) + 1.0)
    }

    /// Counts a request as in flight until its guard is dropped.
    pub(crate) fn track_request(&self) -> InFlightGuard<'_> {
        let mut state = self.0.lock();
        state.in_flight += 1;
        state.requested_at = Some(Instant::now());
        InFlightGuard(self)
    }

    /// Records an answer, whatever its outcome. Returns true if the node had been down.
    pub(crate) fn record_answer(&self, after: Duration) -> bool {
        let mut state = self.0.lock();
        let newest = after.as_secs_f64();
        let smoothed =
            state.latency_s.map_or(newest, |old| old + LATENCY_SMOOTHING * (newest - old));
        state.latency_s = Some(smoothed);
        state.answered_at = Some(Instant::now());
        std::mem::take(&mut state.failures) >= FAILURES_MAX
    }

    /// Records that the node did not answer. Returns true if this marks it down.
    pub(crate) fn record_failure(&self) -> bool {
        let mut state = self.0.lock();
        state.failures = state.failures.saturating_add(1);
        state.failures == FAILURES_MAX
    }
}

/// Counts one request as in flight while it exists.
pub(crate) struct InFlightGuard<'a>(&'a NodeHealth);

impl Drop for InFlightGuard<'_> {
    fn drop(&mut self) {
        let mut state = self.0.0.lock();
        state.in_flight = state.in_flight.saturating_sub(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_down_after_failures_in_a_row_and_up_after_one_answer() {
        let health = NodeHealth::default();
        assert!(health.is_up());
        assert!(!health.record_failure() && health.is_up());
        assert!(!health.record_answer(Duration::from_millis(1)), "it was not down");
        assert!(!health.record_failure() && health.is_up(), "an answer starts the count again");
        assert!(health.record_failure() && !health.is_up());
        assert!(!health.record_failure(), "it is marked once");
        assert!(health.record_answer(Duration::from_millis(1)) && health.is_up());
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_is_preferred_only_while_it_is_awake_quick_and_not_full() {
        let health = NodeHealth::default();
        health.record_answer(Duration::from_millis(1));
        assert!(!health.is_awake_with_room(), "it got no request yet");
        let mut in_flight = vec![health.track_request(), health.track_request()];
        assert!(health.is_awake_with_room());
        in_flight.push(health.track_request());
        assert!(!health.is_awake_with_room(), "it is full");
        in_flight.clear();
        tokio::time::advance(AWAKE_TIME).await;
        assert!(!health.is_awake_with_room(), "it sleeps again");
        drop(health.track_request());
        health.record_failure();
        assert!(!health.is_awake_with_room(), "it failed");
        health.record_answer(Duration::from_millis(20));
        assert!(!health.is_awake_with_room(), "it is slow");
    }

    #[test]
    fn requests_under_way_make_a_node_dearer() {
        let health = NodeHealth::default();
        health.record_answer(Duration::from_millis(10));
        let idle = health.estimate_cost();
        let in_flight = health.track_request();
        assert!(health.estimate_cost() > idle * 1.9);
        drop(in_flight);
        assert!((health.estimate_cost() - idle).abs() < 1e-9);
    }
}
