//! Calls to nodes, with failover. The router tries one node after the other until the deadline, and never two at once.
//! It retries a write only if the previous attempt provably had no effect.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::distance::allow_travel_time;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::DomainId;
use bailiwick_core::policy::HomeStatus;
use bailiwick_core::routing::{RequestRoute, RouteTarget};
use bailiwick_proto::call_version::CallVersion;
use bailiwick_proto::envelope::PublicCall;
use bailiwick_proto::failure::{CodedFailure, Failure, FailureCode};
use bailiwick_proto::holder_hint::HolderHint;
use bailiwick_proto::routes::{AnyAnswer, CallEffect, Operation, RouteClass};
use bytes::Bytes;
use rand::RngExt as _;
use tokio::time::Instant;
use tonic::{Code, Status};

use super::hints::{HintKey, choose_replica};
use crate::admission::admitted_request::AdmittedRequest;
use crate::metrics::{CallLabels, CallOutcome};
use crate::state::{RouterState, UNAVAILABLE_RETRY_DELAY, unreachable_failure};
use crate::topology::node_client::{is_from_service, is_provably_unsent};
use crate::topology::{ClusterView, UpstreamNode};

/// The most nodes that one request calls in one domain.
const NODES_PER_TARGET: usize = 2;

/// The time that a healthy node needs at most to answer a probe.
const PROBE_TIMEOUT: Duration = Duration::from_millis(300);
/// The minimum timeout for probing a node in another domain. The first probe has no measured round trip to go by, and
/// must also set up the connection.
const FOREIGN_PROBE_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// One node to call, and its rank in the route.
struct UpstreamAttempt {
    node: Arc<UpstreamNode>,
    home_status: HomeStatus,
    rank: AttemptRank,
    /// The key of the user's replica hint. `None` without a user, and for a node of another domain.
    hint_key: Option<HintKey>,
}

/// The rank of a node in the route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AttemptRank {
    /// The node is in the first of several domains, so it must leave part of the timeout to the others.
    FirstOfSeveral,
    /// The node is in a later domain, or the route has only one.
    Other,
}

/// The result of one attempt.
enum AttemptResult {
    /// An answer, or a failure that must not be retried on another node.
    Settled(Result<Box<dyn AnyAnswer>, Failure>),
    /// Another node may succeed. This attempt had no effect, or was a read.
    TryNext(CodedFailure),
}

impl RouterState {
    /// Sends a request to the nodes of its route, one after the other, until one of them settles it.
    ///
    /// `messages` are the encoded request, which only nodes that support `version` accept. The request's timeout
    /// starts here, because reading the body has a timeout of its own.
    pub(crate) async fn call_nodes(
        &self,
        admitted: &AdmittedRequest,
        messages: Vec<Bytes>,
        version: CallVersion,
    ) -> Result<Box<dyn AnyAnswer>, CodedFailure> {
        let deadline = Instant::now() + admitted.time_for_nodes();
        let version = version.max(admitted.version_needed());
        let _permit = self.acquire_permit(admitted, deadline).await?;

        let is_personal = admitted.operation.route_class() != RouteClass::Shared;
        let hint_key = match admitted.verified.as_deref() {
            Some(token) if is_personal => Some(self.hints.hash_user(token)),
            _ => None,
        };
        let attempts = self.plan_attempts(admitted, hint_key, version);

        let mut last_failure = unreachable_failure().into();
        for (index, attempt) in attempts.iter().enumerate() {
            let started_at = Instant::now();
            let time_left = deadline.saturating_duration_since(started_at);
            let is_last = index + 1 == attempts.len();
            let timeout = attempt_timeout(admitted, attempt.rank, is_last, time_left);
            if timeout.is_zero() {
                continue;
            }
            if index > 0 {
                self.metrics.fallbacks.inc();
            }

            let call = PublicCall {
                path: version.prefix_path(&admitted.operation.grpc_path()),
                caller: admitted.to_caller(attempt.home_status, timeout),
                messages: messages.clone(),
            };
            match self.attempt_call(attempt, admitted.operation, call, timeout).await {
                AttemptResult::Settled(result) => {
                    if result.is_ok() && !admitted.is_far() {
                        self.record_latency(admitted.operation, started_at.elapsed());
                    }
                    return Ok(result?);
                }
                AttemptResult::TryNext(failure) => last_failure = failure,
            }
        }
        Err(last_failure)
    }

    /// Chooses up to two nodes in each domain, in the order of the route. If older nodes don't support the call, it may
    /// try all nodes, because only a few may have been upgraded.
    fn plan_attempts(
        &self,
        admitted: &AdmittedRequest,
        hint_key: Option<HintKey>,
        version: CallVersion,
    ) -> Vec<UpstreamAttempt> {
        let RequestRoute::Forward(targets) = &admitted.route else {
            return Vec::new();
        };
        let view = self.cluster_view.current();
        let effect = admitted.operation.effect();
        let nodes_per_target =
            if version == CallVersion::FIRST { NODES_PER_TARGET } else { view.nodes.len() };

        let mut attempts = Vec::new();
        for (index, target) in targets.iter().enumerate() {
            let rank = if index == 0 && targets.len() > 1 {
                AttemptRank::FirstOfSeveral
            } else {
                AttemptRank::Other
            };
            // INVARIANT: a router keeps no hint about a user of another domain.
            let hint_key = if target.domain == self.local_domain { hint_key } else { None };
            let hint = hint_key.and_then(|key| self.hints.find_hint(key));

            let home_status = target.home_status;
            for node in pick_nodes(&view, target, nodes_per_target, hint.as_ref(), effect) {
                attempts.push(UpstreamAttempt { node, home_status, rank, hint_key });
            }
        }
        attempts
    }

    async fn attempt_call(
        &self,
        attempt: &UpstreamAttempt,
        operation: Operation,
        call: PublicCall,
        timeout: Duration,
    ) -> AttemptResult {
        let node = &attempt.node;
        let started_at = Instant::now();
        let in_flight = node.health.track_request();
        let call_result = tokio::time::timeout(timeout, node.client.call(call, timeout)).await;
        drop(in_flight);

        let effect = operation.effect();
        let (outcome, result) = match call_result {
            Ok(Ok(response)) => {
                if let Some(key) = attempt.hint_key
                    && let Some(hint) = HolderHint::from_metadata(response.metadata())
                {
                    self.hints.store_hint(key, hint);
                }
                match operation.decode_answer(response.into_inner()) {
                    Ok(answer) => (CallOutcome::Answered, AttemptResult::Settled(Ok(answer))),
                    Err(error) => classify_status(Status::internal(error.to_string()), effect),
                }
            }
            Ok(Err(status)) => classify_status(status, effect),
            Err(_elapsed) => (CallOutcome::TimedOut, timeout_result(effect)),
        };

        self.record_outcome(node, outcome, started_at.elapsed());
        result
    }

    /// Updates the metrics and the node's health after a call.
    fn record_outcome(&self, node: &UpstreamNode, outcome: CallOutcome, elapsed: Duration) {
        let labels = CallLabels { domain: node.domain().to_string(), outcome };
        self.metrics.node_calls.get_or_create(&labels).inc();
        self.metrics.node_call_seconds.observe(elapsed.as_secs_f64());

        let site = &node.endpoint.site;
        match outcome {
            CallOutcome::Answered | CallOutcome::Refused => {
                if node.health.record_answer(elapsed) {
                    tracing::info!(node = %site.name, "node marked healthy");
                }
            }
            // A short timeout is not the node's fault. Otherwise a client with a timeout of 1 ms could mark all nodes
            // as down.
            CallOutcome::TimedOut if elapsed < self.health_timeout(node) => {}
            CallOutcome::TimedOut | CallOutcome::Lost => {
                if node.health.record_failure() {
                    tracing::warn!(node = %site.name, domain = %site.domain, "node marked unhealthy");
                }
            }
        }
    }

    /// Returns how long a call may go unanswered before it counts against the node's health. A node in another domain
    /// gets extra time for the network latency.
    fn health_timeout(&self, node: &UpstreamNode) -> Duration {
        if *node.domain() == self.local_domain {
            PROBE_TIMEOUT
        } else {
            PROBE_TIMEOUT + allow_travel_time(round_trip_to(node))
        }
    }

    /// Returns the round-trip time to the farthest domain that a request needs. These are its first target and its
    /// user's home, or all domains for shared data, whose Raft leader can be anywhere.
    pub(crate) fn max_round_trip(
        &self,
        view: &ClusterView,
        admitted: &AdmittedRequest,
        home: Option<&DomainId>,
    ) -> Duration {
        let RequestRoute::Forward(targets) = &admitted.route else {
            return Duration::ZERO;
        };
        let first_target = targets.first().map(|target| &target.domain);
        let is_shared = admitted.operation.route_class() == RouteClass::Shared;

        let mut round_trip = Duration::ZERO;
        for node in view.nodes.iter().filter(|node| *node.domain() != self.local_domain) {
            let domain = Some(node.domain());
            let is_needed = is_shared || domain == first_target || domain == home;
            if is_needed && node.health.is_up() {
                round_trip = round_trip.max(round_trip_to(node));
            }
        }
        round_trip
    }

    /// Runs a health check on a node. A node that was marked as down is used again once it answers.
    pub(crate) async fn probe_node(&self, node: &UpstreamNode) {
        let timeout = if *node.domain() == self.local_domain {
            PROBE_TIMEOUT
        } else {
            self.health_timeout(node).max(FOREIGN_PROBE_TIMEOUT_MIN)
        };

        let started_at = Instant::now();
        let outcome = match tokio::time::timeout(timeout, node.client.probe(timeout)).await {
            Ok(Ok(())) => CallOutcome::Answered,
            Ok(Err(status)) => classify_status(status, CallEffect::Read).0,
            Err(_elapsed) => CallOutcome::TimedOut,
        };

        // gRPC rounds the timeout down, so its timer can fire just before the probe would count as a failure.
        let elapsed = if outcome == CallOutcome::TimedOut { timeout } else { started_at.elapsed() };
        self.record_outcome(node, outcome, elapsed);
    }
}

/// Returns a node's typical latency. For a distant node, that is mostly the network's round-trip time.
fn round_trip_to(node: &UpstreamNode) -> Duration {
    Duration::try_from_secs_f64(node.health.latency_s()).unwrap_or_default()
}

/// Returns the timeout of one attempt.
///
/// A read leaves time for a retry. In the first of several domains, it leaves half of the request's timeout, or a
/// quarter if the request needs a distant domain. Any other read gets half of the time left, and the last one all of it.
fn attempt_timeout(
    admitted: &AdmittedRequest,
    rank: AttemptRank,
    is_last: bool,
    time_left: Duration,
) -> Duration {
    // INVARIANT: no second write begins while the first may still be in progress.
    if admitted.operation.effect() == CallEffect::Write {
        return time_left;
    }

    match rank {
        AttemptRank::FirstOfSeveral => {
            let divisor = if admitted.is_far() { 4 } else { 2 };
            time_left.saturating_sub(admitted.request_timeout / divisor)
        }
        AttemptRank::Other if is_last => time_left,
        AttemptRank::Other => time_left / 2,
    }
}

/// Picks up to `count` nodes of one domain, in the order in which to call them.
///
/// The first is a replica of the user's shard if `hint` names one, or else a node that is awake and has capacity. The
/// others are picked by the power of two choices.
pub(crate) fn pick_nodes(
    view: &ClusterView,
    target: &RouteTarget,
    count: usize,
    hint: Option<&HolderHint>,
    effect: CallEffect,
) -> Vec<Arc<UpstreamNode>> {
    let (last_choices, mut candidates): (Vec<_>, Vec<_>) = view
        .nodes
        .iter()
        .filter(|node| *node.domain() == target.domain && node.health.is_up())
        .partition(|node| node.health.is_last_choice());
    let mut picked = Vec::with_capacity(count);

    let preferred = hint
        .and_then(|hint| choose_replica(&candidates, hint, effect))
        .or_else(|| candidates.iter().position(|node| node.health.is_awake_with_room()));
    if let Some(index) = preferred {
        picked.push(Arc::clone(candidates.swap_remove(index)));
    }

    while picked.len() < count && !candidates.is_empty() {
        let index = pick_cheaper_of_two(&candidates);
        picked.push(Arc::clone(candidates.swap_remove(index)));
    }

    picked.extend(last_choices.into_iter().take(count - picked.len()).cloned());
    picked
}

/// Draws two of the nodes at random, and returns the index of the one with the lower cost. `nodes` must not be empty.
#[expect(clippy::indexing_slicing, reason = "both indexes are drawn from the slice's range")]
fn pick_cheaper_of_two(nodes: &[&Arc<UpstreamNode>]) -> usize {
    let mut rng = rand::rng();
    let first = rng.random_range(0..nodes.len());
    let second = rng.random_range(0..nodes.len());

    if nodes[first].health.estimate_cost() <= nodes[second].health.estimate_cost() {
        first
    } else {
        second
    }
}

/// Returns the result of an attempt that timed out. A read can be retried, but a write may have been applied.
fn timeout_result(effect: CallEffect) -> AttemptResult {
    match effect {
        CallEffect::Read => {
            let failure =
                Failure::new(ErrorKind::Unavailable, "no node answered within the deadline")
                    .with_retry_after(UNAVAILABLE_RETRY_DELAY);
            AttemptResult::TryNext(failure.into())
        }
        CallEffect::Write => AttemptResult::Settled(Err(uncertain_failure())),
    }
}

fn uncertain_failure() -> Failure {
    let message = "the outcome is not known; send the same request with the same ids again";
    Failure::new(ErrorKind::Uncertain, message).with_retry_after(UNAVAILABLE_RETRY_DELAY)
}

/// Classifies a failed call. A status with an error kind comes from the node, any other from the transport.
fn classify_status(status: Status, effect: CallEffect) -> (CallOutcome, AttemptResult) {
    if is_from_service(&status) {
        return (CallOutcome::Refused, classify_failure(status.into(), effect));
    }

    // The transport's message may contain addresses, so it is not passed on.
    match status.code() {
        // The node has no such method, so it did nothing. Another one may run a newer release.
        Code::Unimplemented => (CallOutcome::Refused, AttemptResult::TryNext(unknown_method())),
        // No other node's answer would be shorter.
        Code::OutOfRange if effect == CallEffect::Read => {
            let message =
                "the answer is too long for one message; ask for fewer items, or include less";
            let failure = Failure::new(ErrorKind::Invalid, message);
            (CallOutcome::Refused, AttemptResult::Settled(Err(failure)))
        }
        _ if is_provably_unsent(&status) => {
            (CallOutcome::Lost, AttemptResult::TryNext(unreachable_failure().into()))
        }
        // tonic's own timer ends a late call as `Cancelled`.
        Code::DeadlineExceeded | Code::Cancelled => (CallOutcome::TimedOut, timeout_result(effect)),
        _ if effect == CallEffect::Read => {
            (CallOutcome::Lost, AttemptResult::TryNext(unreachable_failure().into()))
        }
        _ => (CallOutcome::Lost, AttemptResult::Settled(Err(uncertain_failure()))),
    }
}

/// Classifies a failure that the node itself returned.
fn classify_failure(failure: Failure, effect: CallEffect) -> AttemptResult {
    match (failure.kind, effect) {
        // The call provably had no effect. Another node of the domain may be able to answer.
        (ErrorKind::Unavailable | ErrorKind::Overloaded, _)
        | (ErrorKind::Broken | ErrorKind::Uncertain, CallEffect::Read) => {
            AttemptResult::TryNext(failure.into())
        }
        _ => AttemptResult::Settled(Err(failure)),
    }
}

fn unknown_method() -> CodedFailure {
    let message =
        "no eligible node supports this request yet; upgrade the nodes. Nothing was stored";
    Failure::new(ErrorKind::Unavailable, message)
        .with_retry_after(UNAVAILABLE_RETRY_DELAY)
        .with_code(FailureCode::UnknownMethod)
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use tokio::io::AsyncWriteExt as _;
    use tokio::net::TcpListener;
    use tonic::transport::Endpoint;

    use super::*;
    use crate::topology::node_client::NodeClient;

    const PING_INTERVAL: Duration = Duration::from_millis(100);
    /// The first frame of an HTTP/2 server: settings without a value.
    const SETTINGS_FRAME: [u8; 9] = [0, 0, 0, 4, 0, 0, 0, 0, 0];

    async fn call(address: SocketAddr, timeout: Duration) -> Status {
        let endpoint = Endpoint::try_from(format!("http://{address}"))
            .unwrap()
            .http2_keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_INTERVAL);
        let erase = PublicCall {
            path: "/bailiwick.v1.Person/Erase".to_owned(),
            caller: Default::default(),
            messages: vec![Bytes::new()],
        };
        let client = NodeClient::new(endpoint.connect_lazy());
        client.call(erase, timeout).await.unwrap_err()
    }

    /// Calls a node that accepts the connection, and then answers neither the call nor pings.
    async fn call_frozen_node(timeout: Duration) -> Status {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.write_all(&SETTINGS_FRAME).await.unwrap();
            tokio::io::copy(&mut stream, &mut tokio::io::sink()).await.unwrap();
            std::future::pending().await
        };
        tokio::select! {
            status = call(listener.local_addr().unwrap(), timeout) => status,
            () = serve => unreachable!(),
        }
    }

    /// Compares the outcome of a failed call, whether another node may be called, and the kind of failure.
    fn check(status: &Status, effect: CallEffect, expected: (CallOutcome, bool, ErrorKind)) {
        let (outcome, result) = classify_status(status.clone(), effect);
        let (is_next, failure) = match result {
            AttemptResult::TryNext(failure) => (true, failure.into()),
            AttemptResult::Settled(result) => (false, result.err().unwrap()),
        };
        assert_eq!((outcome, is_next, failure.kind), expected, "{effect:?} {status:?}");
    }

    #[tokio::test]
    async fn a_write_that_may_have_arrived_is_not_sent_to_another_node() {
        let status = call_frozen_node(Duration::from_secs(10)).await;
        assert_eq!(status.code(), Code::Unavailable, "{status:?}");
        check(&status, CallEffect::Write, (CallOutcome::Lost, false, ErrorKind::Uncertain));
        check(&status, CallEffect::Read, (CallOutcome::Lost, true, ErrorKind::Unavailable));
    }

    #[tokio::test]
    async fn a_write_that_was_never_sent_may_go_to_another_node() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        drop(listener);
        let status = call(address, Duration::from_secs(10)).await;
        check(&status, CallEffect::Write, (CallOutcome::Lost, true, ErrorKind::Unavailable));
    }

    #[test]
    fn an_answer_that_is_too_long_is_no_fault_of_its_node() {
        let status = Status::out_of_range("decoded message length too large");
        check(&status, CallEffect::Read, (CallOutcome::Refused, false, ErrorKind::Invalid));
    }

    #[tokio::test]
    async fn a_late_node_is_late_and_not_lost() {
        let status = call_frozen_node(PING_INTERVAL / 4).await;
        check(&status, CallEffect::Write, (CallOutcome::TimedOut, false, ErrorKind::Uncertain));
        check(&status, CallEffect::Read, (CallOutcome::TimedOut, true, ErrorKind::Unavailable));
    }
}
