//! The handler of the tests. The method of a call decides how it answers.

use std::sync::atomic::{AtomicUsize, Ordering};

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::DomainId;
use bailiwick_core::pinned::Pinned;
use bailiwick_net::{
    AnySender, FrameReceiver, ProcessIdentity, RpcHandler, RpcMethod, RpcPayload, RpcTarget,
    VerifiedPeer,
};
use bailiwick_proto::failure::Failure;
use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::sync::Semaphore;

use crate::world::frame;

pub const ECHO: RpcMethod = RpcMethod::Propose;
pub const PINNED: RpcMethod = RpcMethod::Unknown(251);
pub const FAIL: RpcMethod = RpcMethod::Unknown(252);
pub const GATED: RpcMethod = RpcMethod::Unknown(253);

pub struct Echo {
    domain: DomainId,
    pub seen: AtomicUsize,
    /// Calls and streams with the method `GATED` wait for a permit from here.
    pub gate: Semaphore,
    pub arrived: Semaphore,
}

pub fn failure() -> Failure {
    Failure::invalid_field("field", "not like this")
        .with_retry_after(std::time::Duration::from_millis(5))
}

impl Echo {
    pub fn new(own: &ProcessIdentity) -> Self {
        let gate = Semaphore::new(0);
        let arrived = Semaphore::new(0);
        Self { domain: own.domain.clone(), seen: AtomicUsize::new(0), gate, arrived }
    }

    pub fn seen(&self) -> usize {
        self.seen.load(Ordering::SeqCst)
    }

    async fn note(&self, target: &RpcTarget) {
        self.seen.fetch_add(1, Ordering::SeqCst);
        self.arrived.add_permits(1);
        if target.method == GATED {
            self.gate.acquire().await.unwrap().forget();
        }
    }

    async fn echo(&self, target: RpcTarget, mut tx: AnySender, mut rx: FrameReceiver) {
        self.note(&target).await;
        if target.method == FAIL {
            tx.fail(&failure()).await.unwrap();
            return;
        }
        loop {
            match rx.recv().await {
                Ok(Some(body)) if target.method == PINNED => {
                    let value = Pinned::new(self.domain.clone(), body);
                    if tx.send_pinned(&value).await.is_err() {
                        let refused = Failure::new(ErrorKind::Refused, "pinned");
                        return drop(tx.fail(&refused).await);
                    }
                }
                Ok(Some(body)) => {
                    if tx.send(&frame(body)).await.is_err() {
                        return;
                    }
                }
                Ok(None) => return tx.finish(),
                Err(_) => return,
            }
        }
    }
}

impl RpcHandler for Echo {
    fn handle_call<'a>(
        &'a self,
        _from: &'a VerifiedPeer,
        target: RpcTarget,
        body: Bytes,
    ) -> BoxFuture<'a, Result<RpcPayload, Failure>> {
        Box::pin(async move {
            self.note(&target).await;
            match target.method {
                PINNED => Ok(RpcPayload::Pinned(Pinned::new(self.domain.clone(), body))),
                FAIL => Err(failure()),
                _ => Ok(RpcPayload::exported(&frame(body))),
            }
        })
    }

    fn handle_stream<'a>(
        &'a self,
        _from: &'a VerifiedPeer,
        target: RpcTarget,
        tx: AnySender,
        rx: FrameReceiver,
    ) -> BoxFuture<'a, ()> {
        Box::pin(self.echo(target, tx, rx))
    }

    fn handle_bulk_stream<'a>(
        &'a self,
        _from: &'a VerifiedPeer,
        target: RpcTarget,
        tx: AnySender,
        rx: FrameReceiver,
    ) -> BoxFuture<'a, ()> {
        Box::pin(self.echo(target, tx, rx))
    }
}
