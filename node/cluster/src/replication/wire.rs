//! The messages of a group on the mesh. Messages of pinned groups go only to peers in the group's domain, all others
//! to any peer.

use std::time::Duration;

use bailiwick_core::ids::{GroupId, NodeId};
use bailiwick_core::pinned::{Pinned, clear_for_peer};
use bailiwick_core::placement::check_placement;
use bailiwick_net::link::AnyLink;
use bailiwick_net::{
    AnySender, CallError, FrameReceiver, Mesh, RpcMethod, RpcPayload, RpcTarget, StreamError,
};
use bailiwick_proto::export::GlobalGroupFrame;
use bytes::Bytes;

/// The bytes of one message of a group. The type says which peers may get them.
pub(crate) enum GroupFrame {
    Global(GlobalGroupFrame),
    Pinned(Pinned<Bytes>),
}

impl GroupFrame {
    pub(crate) fn new(group: &GroupId, bytes: Bytes) -> Self {
        match (group.pinned_to(), GlobalGroupFrame::new(group, bytes.clone())) {
            (None, Ok(frame)) => Self::Global(frame),
            (Some(home), _) => Self::Pinned(Pinned::new(home.clone(), bytes)),
            // INVARIANT: `GlobalGroupFrame::new` refuses pinned groups only.
            (None, Err(_)) => unreachable!("a group without a home is wide"),
        }
    }

    pub(crate) fn new_reply(group: &GroupId, bytes: Bytes) -> RpcPayload {
        match Self::new(group, bytes) {
            Self::Global(frame) => RpcPayload::exported(&frame),
            Self::Pinned(bytes) => RpcPayload::Pinned(bytes),
        }
    }

    pub(crate) async fn send(&self, sender: &mut AnySender) -> Result<(), StreamError> {
        match self {
            Self::Global(frame) => sender.send(frame).await,
            Self::Pinned(bytes) => sender.send_pinned(bytes).await,
        }
    }
}

/// Calls a method of `group` at `peer`.
pub(crate) async fn call_peer(
    mesh: &Mesh,
    peer: &NodeId,
    method: RpcMethod,
    group: &GroupId,
    body: Bytes,
    timeout: Duration,
) -> Result<Bytes, CallError> {
    let link = mesh.get_or_dial(peer).await?;
    let target = RpcTarget::with_group(method, group.clone());
    match (&*link, GroupFrame::new(group, body)) {
        (AnyLink::Domestic(link), GroupFrame::Global(frame)) => {
            link.call(target, &frame, timeout).await
        }
        (AnyLink::Foreign(link), GroupFrame::Global(frame)) => {
            link.call(target, &frame, timeout).await
        }
        (AnyLink::Domestic(link), GroupFrame::Pinned(body)) => {
            let cleared = clear_for_peer(&body, &link.peer().to_peer_domain())?;
            link.call_pinned(target, cleared, timeout).await
        }
        (AnyLink::Foreign(link), GroupFrame::Pinned(_)) => {
            Err(placement_error(group, peer, link.peer().domain()))
        }
    }
}

fn placement_error(
    group: &GroupId,
    peer: &NodeId,
    domain: &bailiwick_core::ids::DomainId,
) -> CallError {
    match check_placement(group, peer.name.as_str(), domain) {
        Err(refusal) => refusal.into(),
        // The peer stands in the group's domain, but the link is foreign. So this node stands outside that domain.
        Ok(()) => CallError::Connect(bailiwick_net::ConnectError::Unreachable {
            peer: peer.clone(),
            why: "this node stands outside the group's domain".into(),
        }),
    }
}

/// Opens a long-lived stream. A snapshot gets a bulk stream on a connection of its own.
pub(crate) async fn open_stream(
    mesh: &Mesh,
    peer: &NodeId,
    method: RpcMethod,
    group: &GroupId,
) -> Result<(AnySender, FrameReceiver), CallError> {
    let target = RpcTarget::with_group(method, group.clone());
    match (&*mesh.get_or_dial(peer).await?, method) {
        (AnyLink::Domestic(link), RpcMethod::Snapshot) => {
            link.open_bulk_stream(target).await.map(|(tx, rx)| (AnySender::Domestic(tx), rx))
        }
        (AnyLink::Foreign(link), RpcMethod::Snapshot) => {
            link.open_bulk_stream(target).await.map(|(tx, rx)| (AnySender::Foreign(tx), rx))
        }
        (AnyLink::Domestic(link), _) => {
            link.open_stream(target).await.map(|(tx, rx)| (AnySender::Domestic(tx), rx))
        }
        (AnyLink::Foreign(link), _) => {
            link.open_stream(target).await.map(|(tx, rx)| (AnySender::Foreign(tx), rx))
        }
    }
}
