//! Calls to nodes. The router calls one node after the other within the deadline, never two at once. It repeats a
//! write only if the previous attempt provably had no effect.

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
use rand::Rng as _;
use tokio::time::Instant;
use tonic::{Code, Response, Status};

use super::hints::{HintKey, choose_holder};
use crate::admission::admitted_request::AdmittedRequest;
use crate::metrics::{CallLabels, CallOutcome};
use crate::state::{RouterState, UNAVAILABLE_RETRY_DELAY, unreachable_failure};
use crate::topology::node_client::{is_from_service, is_provably_unsent};
use crate::topology::{ClusterView, UpstreamNode};

/// The most nodes that one request calls in one domain.
const NODES_PER_TARGET: usize = 2;

/// The time that a healthy node needs at most to answer a probe.
const PROBE_TIMEOUT: Duration = Duration::from_millis(300);
/// A probe of another domain gets at least this time. The first one has no measured round trip, and must also connect.
const FOREIGN_PROBE_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// One node to call, and its rank in the route.
struct UpstreamAttempt {
    node: Arc<UpstreamNode>,
    home_status: HomeStatus,
    rank: AttemptRank,
    /// `None` without a user, and for a node of another domain.
    hint_key: Option<HintKey>,
}

/// The rank of a node in the route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AttemptRank {
    /// In the first of several domains. It leaves a part of the timeout to the others.
    FirstOfSeveral,
    /// In any other position.
    Other,
}

/// The result of one attempt.
enum AttemptResult {
    /// An answer, or a failure that another node would repeat.
    Settled(Result<Box<dyn AnyAnswer>, Failure>),
    /// Another node may succeed. This attempt had no effect, or was a read.
    TryNext(CodedFailure),
}

impl RouterState {
    /// Calls the request's method on the nodes of its route, one after the other. `messages` are the encoded request,
    /// and only nodes that know `version` take them. The request's timeout begins here: the body has one of its own.
    pub(crate) async fn call_nodes(
        &self,
        admitted: &AdmittedRequest,
        messages: Vec<Bytes>,
        version: CallVersion,
    ) -> Result<Box<dyn AnyAnswer>, CodedFailure> {
        let deadline = Instant::now() + admitted.time_for_nodes();
        let version = version.max(admitted.version_needed());
        let _permit = self.acquire_permit(admitted, deadline).await?;
        let effect = admitted.operation.effect();
        let is_personal = admitted.operation.route_class() != RouteClass::Shared;
        let user = admitted.verified.as_deref().filter(|_| is_personal);
        let hint_key = user.map(|token| self.hints.hash_user(token));
        let attempts = self.plan_attempts(admitted, hint_key, version);
        let mut last = unreachable_failure().into();
        for (at, attempt) in attempts.iter().enumerate() {
            let started_at = Instant::now();
            let left = deadline.saturating_duration_since(started_at);
            let timeout = attempt_timeout(admitted, effect, &attempts, at, left);
            if timeout.is_zero() {
                continue;
            }
            if at > 0 {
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
                AttemptResult::TryNext(failure) => last = failure,
            }
        }
        Err(last)
    }

    /// Chooses up to two nodes of each domain, in the order of the route. A call that older nodes don't take may try all
    /// nodes.
    fn plan_attempts(
        &self,
        admitted: &AdmittedRequest,
        hint_key: Option<HintKey>,
        version: CallVersion,
    ) -> Vec<UpstreamAttempt> {
        let view = self.cluster_view.current();
        let wanted =
            if version == CallVersion::FIRST { NODES_PER_TARGET } else { view.nodes.len() };
        let RequestRoute::Forward(targets) = &admitted.route else { return Vec::new() };
        let mut attempts = Vec::new();
        for (at, target) in targets.iter().enumerate() {
            let rank = if at == 0 && targets.len() > 1 {
                AttemptRank::FirstOfSeveral
            } else {
                AttemptRank::Other
            };
            // INVARIANT: a router keeps no hint about a user of another domain.
            let hint_key = hint_key.filter(|_| target.domain == self.local_domain);
            let hint = hint_key.and_then(|key| self.hints.find_hint(key));
            let effect = admitted.operation.effect();
            let home_status = target.home_status;
            for node in pick_nodes(&view, target, wanted, hint.as_ref(), effect) {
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
        let answer = tokio::time::timeout(timeout, node.client.call(call, timeout)).await;
        drop(in_flight);
        if let Ok(Ok(response)) = &answer
            && let Some(key) = attempt.hint_key
            && let Some(hint) = HolderHint::from_metadata(response.metadata())
        {
            self.hints.store_hint(key, hint);
        }
        let decode = |response: Response<Bytes>| {
            let message = response.into_inner();
            operation.decode_answer(message).map_err(|error| Status::internal(error.to_string()))
        };
        let effect = operation.effect();
        let (outcome, result) = match answer.map(|answer| answer.and_then(decode)) {
            Ok(Ok(response)) => (CallOutcome::Answered, AttemptResult::Settled(Ok(response))),
            Ok(Err(status)) => classify_status(status, effect),
            Err(_) => (CallOutcome::TimedOut, timeout_result(effect)),
        };
        self.record_outcome(node, outcome, started_at.elapsed());
        result
    }

    fn record_outcome(&self, node: &UpstreamNode, outcome: CallOutcome, after: Duration) {
        let labels = CallLabels { domain: node.domain().to_string(), outcome };
        self.metrics.node_calls.get_or_create(&labels).inc();
        self.metrics.node_call_seconds.observe(after.as_secs_f64());
        let site = &node.endpoint.site;
        match outcome {
            CallOutcome::Answered | CallOutcome::Refused => {
                if node.health.record_answer(after) {
                    tracing::info!(node = %site.name, "a node is back");
                }
            }
            // Otherwise a client with a timeout of 1 ms could mark all nodes down.
            CallOutcome::TimedOut if after < self.silence_allowed(node) => {}
            CallOutcome::TimedOut | CallOutcome::Lost => {
                if node.health.record_failure() {
                    tracing::warn!(node = %site.name, domain = %site.domain, "a node is down");
                }
            }
        }
    }

    /// Returns the time after which a call without an answer counts against a node. A far one gets its way too.
    fn silence_allowed(&self, node: &UpstreamNode) -> Duration {
        if *node.domain() == self.local_domain {
            PROBE_TIMEOUT
        } else {
            PROBE_TIMEOUT + allow_travel_time(read_round_trip(node))
        }
    }

    /// Returns the round trip to the farthest domain that a request needs: its first target, and its user's home.
    /// Shared data may have their leader anywhere.
    pub(crate) fn find_round_trip(
        &self,
        view: &ClusterView,
        admitted: &AdmittedRequest,
        home: Option<&DomainId>,
    ) -> Duration {
        let RequestRoute::Forward(targets) = &admitted.route else { return Duration::ZERO };
        let first = targets.first().map(|target| &target.domain);
        let is_shared = admitted.operation.route_class() == RouteClass::Shared;
        let mut round_trip = Duration::ZERO;
        for node in view.nodes.iter().filter(|node| *node.domain() != self.local_domain) {
            let is_needed = is_shared || [first, home].contains(&Some(node.domain()));
            if is_needed && node.health.is_up() {
                round_trip = round_trip.max(read_round_trip(node));
            }
        }
        round_trip
    }

    /// Checks that a node answers, and brings back one that was down.
    pub(crate) async fn probe_node(&self, node: &UpstreamNode) {
        let is_domestic = *node.domain() == self.local_domain;
        let timeout = if is_domestic {
            PROBE_TIMEOUT
        } else {
            self.silence_allowed(node).max(FOREIGN_PROBE_TIMEOUT_MIN)
        };
        let started_at = Instant::now();
        let outcome = match tokio::time::timeout(timeout, node.client.probe(timeout)).await {
            Ok(Ok(())) => CallOutcome::Answered,
            Ok(Err(status)) => classify_status(status, CallEffect::Read).0,
            Err(_) => CallOutcome::TimedOut,
        };
        // gRPC rounds the timeout down, so its timer can end a probe just before the silence would count as a failure.
        let waited = if outcome == CallOutcome::TimedOut { timeout } else { started_at.elapsed() };
        self.record_outcome(node, outcome, waited);
    }
}

/// Returns the usual time of a node's answers. For a far node that is the round trip.
fn read_round_trip(node: &UpstreamNode) -> Duration {
    Duration::try_from_secs_f64(node.health.latency_s()).unwrap_or_default()
}

/// Returns the timeout of one attempt. A read in the first of several domains leaves half of the request's timeout to
/// the others, and a far one a quarter. Each later read gets half of the remaining time, and the last one all of it.
fn attempt_timeout(
    admitted: &AdmittedRequest,
    effect: CallEffect,
    attempts: &[UpstreamAttempt],
    at: usize,
    left: Duration,
) -> Duration {
    let (this, others) = attempts.get(at..).and_then(<[_]>::split_first).unzip();
    match (effect, this.map(|attempt| attempt.rank)) {
        // INVARIANT: no second write begins while the first may still be in progress.
        (CallEffect::Write, _) => left,
        (CallEffect::Read, Some(AttemptRank::FirstOfSeveral)) => {
            left.saturating_sub(admitted.request_timeout / if admitted.is_far() { 4 } else { 2 })
        }
        (CallEffect::Read, _) if others.is_none_or(<[_]>::is_empty) => left,
        (CallEffect::Read, _) => left / 2,
    }
}

/// Chooses nodes of one domain: first a holder or one that is awake, then by the power of two choices.
pub(crate) fn pick_nodes(
    view: &ClusterView,
    target: &RouteTarget,
    wanted: usize,
    hint: Option<&HolderHint>,
    effect: CallEffect,
) -> Vec<Arc<UpstreamNode>> {
    let up =
        view.nodes.iter().filter(|node| *node.domain() == target.domain && node.health.is_up());
    let (last_choices, mut living): (Vec<_>, Vec<_>) =
        up.partition(|node| node.health.is_last_choice());
    let mut picked = Vec::with_capacity(wanted);
    let holder = hint.and_then(|hint| choose_holder(&living, hint, effect));
    let first = holder.or_else(|| living.iter().position(|node| node.health.is_awake_with_room()));
    picked.extend(first.map(|at| Arc::clone(living.swap_remove(at))));
    while picked.len() < wanted && !living.is_empty() {
        let mut rng = rand::rng();
        let one = rng.random_range(0..living.len());
        let other = rng.random_range(0..living.len());
        let cost =
            |at: usize| living.get(at).map_or(f64::INFINITY, |node| node.health.estimate_cost());
        let best = if cost(one) <= cost(other) { one } else { other };
        picked.push(Arc::clone(living.swap_remove(best)));
    }
    picked.extend(last_choices.into_iter().take(wanted - picked.len()).cloned());
    picked
}

/// Returns the result of an attempt that timed out. A read can be repeated, but the outcome of a write is unknown.
fn timeout_result(effect: CallEffect) -> AttemptResult {
    match effect {
        CallEffect::Read => {
            let message = "no node answered within the deadline";
            AttemptResult::TryNext(
                Failure::new(ErrorKind::Unavailable, message)
                    .with_retry_after(UNAVAILABLE_RETRY_DELAY)
                    .into(),
            )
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
        _ => {
            let result = match effect {
                CallEffect::Read => AttemptResult::TryNext(unreachable_failure().into()),
                CallEffect::Write => AttemptResult::Settled(Err(uncertain_failure())),
            };
            (CallOutcome::Lost, result)
        }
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
    let message = "no node that may answer this knows this request yet; upgrade the nodes. Nothing was stored";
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
        let endpoint = Endpoint::try_from(format!("http://{address}")).unwrap();
        let endpoint =
            endpoint.http2_keep_alive_interval(PING_INTERVAL).keep_alive_timeout(PING_INTERVAL);
        let erase = PublicCall {
            path: "/bailiwick.v1.Person/Erase".to_owned(),
            caller: Default::default(),
            messages: vec![Bytes::new()],
        };
        let client = NodeClient::new(endpoint.connect_lazy());
        client.call(erase, timeout).await.unwrap_err()
    }

    /// Calls a node that takes the call, and then answers neither the call nor pings.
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
