//! The one way to make a call of the table in [`crate::rpc`].

use std::time::Duration;

use bailiwick_core::ids::NodeId;
use bytes::Bytes;
use futures::future::BoxFuture;
use prost::Message as _;

use super::Mesh;
use crate::error::CallError;
use crate::link::handler::RpcPayload;
use crate::rpc::{PeerCall, RpcMethod, RpcReach, RpcTarget};
use crate::transport::Disconnect;

/// A node of this domain that is down delays a call by this time.
const DOMESTIC_DIAL_TIMEOUT: Duration = Duration::from_millis(300);

impl Mesh {
    /// Calls `peer`, and dials it if there is no link. `timeout` is the time for the peer's work, and begins once the
    /// link stands. A call to another domain also gets [`Mesh::travel_time`].
    pub async fn call<C: PeerCall>(
        &self,
        peer: &NodeId,
        request: &C::Request,
        timeout: Duration,
    ) -> Result<C::Answer, CallError> {
        let request = C::encode_request(request, &self.local_identity().domain);
        let reply = self.dial_and_call(peer, C::METHOD, request, timeout).await;
        let malformed = |source| CallError::MalformedReply { peer: peer.clone(), source };
        let answer = reply.and_then(|reply| C::Answer::decode(reply).map_err(malformed));
        answer.inspect_err(|error| log_failure(C::METHOD, error))
    }

    /// Does the same, but a dial counts towards `timeout`. So a peer that is down delays the caller no longer than a
    /// silent one. The dial goes on by itself.
    pub async fn call_promptly<C: PeerCall>(
        &self,
        peer: &NodeId,
        request: &C::Request,
        timeout: Duration,
    ) -> Result<C::Answer, CallError> {
        let limit = timeout + self.travel_time(peer);
        let answer = tokio::time::timeout(limit, self.call::<C>(peer, request, timeout)).await;
        answer.map_err(|_| CallError::outcome_uncertain(peer, &Disconnect::TimedOut))?
    }

    /// The future is boxed, so that it is compiled once, and not into each caller.
    fn dial_and_call<'a>(
        &'a self,
        peer: &'a NodeId,
        method: RpcMethod,
        request: RpcPayload,
        timeout: Duration,
    ) -> BoxFuture<'a, Result<Bytes, CallError>> {
        Box::pin(async move {
            let dial = self.get_or_dial(peer);
            let link =
                match method.reach() {
                    RpcReach::AnyDomain => dial.await?,
                    RpcReach::OwnDomain => tokio::time::timeout(DOMESTIC_DIAL_TIMEOUT, dial)
                        .await
                        .map_err(|_| CallError::peer_unreachable(peer, &Disconnect::TimedOut))??,
                };
            link.call_encoded(RpcTarget::without_group(method), request, timeout).await
        })
    }
}

fn log_failure(method: RpcMethod, error: &CallError) {
    tracing::debug!(method = method.as_str(), %error, "a call to a peer failed");
}
