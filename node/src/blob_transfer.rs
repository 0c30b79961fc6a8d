//! The transfer of files between nodes. A file is sent in chunks over a stream of its own, and hashed as it
//! arrives.

use std::fs::File;
use std::io::Read as _;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{NodeId, NodeName};
use bailiwick_net::link::AnyLink;
use bailiwick_net::{AnySender, FrameReceiver, Mesh, RpcMethod, RpcTarget};
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_ranking::blobs::{BlobId, BlobStore, BlobWriter};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{ModelPart, ModelRequest};
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::blocking::BlockingExecutor;
use prost::Message as _;
use tokio::time::timeout;

/// The version of the messages.
const FORMAT: u32 = 1;
/// The most bytes of one chunk. Neither side keeps more of a file in memory.
const CHUNK_BYTES: u64 = 1 << 20;
/// The time after which a silent peer is given up.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(10);
/// The base of a file's timeout. Each `BYTES_PER_SECOND_MIN` bytes of the file add one second.
const FILE_TIMEOUT_BASE: Duration = Duration::from_secs(60);
const BYTES_PER_SECOND_MIN: u64 = 256 << 10;

/// Sends files to peers and fetches files from them.
pub struct BlobTransfer {
    /// This node's name.
    pub own_node: NodeId,
    /// The connections to peers.
    pub mesh: Arc<Mesh>,
    /// The cluster's state, which lists the nodes.
    pub control: Arc<ControlState>,
    /// The executor for blocking work.
    pub offload: BlockingExecutor,
}

/// Opens a stream for bulk data to a peer, in this domain or in another one.
pub async fn open_bulk_stream(
    link: &AnyLink,
    target: RpcTarget,
) -> Result<(AnySender, FrameReceiver), Failure> {
    let opened = match link {
        AnyLink::Domestic(link) => {
            link.open_bulk_stream(target).await.map(|(tx, rx)| (AnySender::Domestic(tx), rx))
        }
        AnyLink::Foreign(link) => {
            link.open_bulk_stream(target).await.map(|(tx, rx)| (AnySender::Foreign(tx), rx))
        }
    };
    opened.map_err(Failure::unavailable)
}

impl BlobTransfer {
    /// Sends the file that a peer requests, if `may_send` accepts its hash. `may_send` may block on the disk.
    pub async fn serve_blob(
        &self,
        store: &BlobStore,
        may_send: impl FnOnce(&[u8]) -> bool + Send + 'static,
        mut tx: AnySender,
        mut rx: FrameReceiver,
    ) {
        match self.try_serve_blob(store, may_send, &mut tx, &mut rx).await {
            Ok(()) => tx.finish(),
            Err(failure) => {
                let _ = tx.fail(&failure).await;
            }
        }
    }

    async fn try_serve_blob(
        &self,
        store: &BlobStore,
        may_send: impl FnOnce(&[u8]) -> bool + Send + 'static,
        tx: &mut AnySender,
        rx: &mut FrameReceiver,
    ) -> Result<(), Failure> {
        let request_bytes = rx.recv().await.map_err(Failure::unavailable)?;
        let request_bytes = request_bytes
            .ok_or_else(|| Failure::new(ErrorKind::Invalid, "no file is requested"))?;
        let request = ModelRequest::decode(request_bytes);
        let request = request.map_err(Failure::invalid)?;
        let content = BlobId::from_parts(&request.sha256, 0);
        let content =
            content.ok_or_else(|| Failure::new(ErrorKind::Invalid, "a hash has 32 bytes"))?;
        let path = store.blob_path(&content.sha256);
        let opened = self
            .offload
            .call(move || {
                let file = File::open(path).ok()?;
                may_send(&content.sha256).then_some(file)
            })
            .await;
        let missing = || {
            Failure::new(ErrorKind::NotFound, "this node has no such file for the caller's domain")
        };
        let mut file = opened.map_err(Failure::broken)?.ok_or_else(missing)?;
        loop {
            let read = self.offload.call(move || read_chunk(file)).await;
            let (bytes, rest) = read.map_err(Failure::broken)?.map_err(Failure::broken)?;
            if bytes.is_empty() {
                return Ok(());
            }
            file = rest;
            tx.send(&ModelPart { bytes }).await.map_err(Failure::unavailable)?;
        }
    }

    /// Fetches a file from the first peer that has all of it. Connected peers are asked first. Among equals,
    /// `first` comes before nodes of this domain, and these before others.
    ///
    /// # Errors
    /// The [`Failure`] of a peer that could not be reached, if there is one, because that peer may have the
    /// file. Otherwise the failure of the last peer that was asked.
    pub async fn fetch_blob(
        &self,
        method: RpcMethod,
        content: BlobId,
        store: &Arc<BlobStore>,
        first: Option<&NodeName>,
    ) -> Result<(), Failure> {
        let view = self.control.view();
        let mut peers: Vec<_> = view.nodes.keys().filter(|node| **node != self.own_node).collect();
        peers.sort_by_key(|peer| {
            let named = first == Some(&peer.name);
            (!self.mesh.is_connected(peer), !named, peer.domain != self.own_node.domain)
        });
        let mut last = Failure::new(ErrorKind::NotFound, "there is no other node");
        for peer in peers {
            match self.fetch_from_node(peer, method, content, store).await {
                Ok(()) => return Ok(()),
                Err(failure) => {
                    tracing::info!(%peer, %failure, "a file was not fetched");
                    if last.kind != ErrorKind::Unavailable {
                        last = failure;
                    }
                }
            }
        }
        Err(last)
    }

    /// Fetches a file from one node.
    ///
    /// # Errors
    /// [`Failure`] if the node does not have the file, is unreachable or slow, or sends something else.
    pub async fn fetch_from_node(
        &self,
        node: &NodeId,
        method: RpcMethod,
        content: BlobId,
        store: &Arc<BlobStore>,
    ) -> Result<(), Failure> {
        let within = FILE_TIMEOUT_BASE + Duration::from_secs(content.length / BYTES_PER_SECOND_MIN);
        let fetched = timeout(within, self.receive_blob(node, method, content, store)).await;
        fetched.unwrap_or_else(|_| Err(Failure::unavailable("the peer is too slow")))
    }

    async fn receive_blob(
        &self,
        node: &NodeId,
        method: RpcMethod,
        content: BlobId,
        store: &Arc<BlobStore>,
    ) -> Result<(), Failure> {
        let link = self.mesh.get_or_dial(node).await.map_err(Failure::unavailable)?;
        let (mut tx, mut rx) = open_bulk_stream(&link, RpcTarget::without_group(method)).await?;
        let request = ModelRequest { format: FORMAT, sha256: content.sha256.to_vec() };
        tx.send(&request).await.map_err(Failure::unavailable)?;
        let into = Arc::clone(store);
        let mut writer =
            self.offload.run(move || into.open_writer(content)).await.map_err(Failure::broken)?;
        loop {
            let part = timeout(CHUNK_TIMEOUT, rx.recv()).await;
            let part = part.map_err(|_| Failure::unavailable("the peer sends nothing"))?;
            let Some(part) = part.map_err(Failure::unavailable)? else { break };
            let part = ModelPart::decode(part).map_err(Failure::broken)?;
            writer = self
                .offload
                .run(move || write_chunk(writer, &part.bytes))
                .await
                .map_err(Failure::broken)?;
        }
        tx.finish();
        self.offload.run(move || writer.finish()).await.map_err(Failure::broken)
    }
}

fn write_chunk(mut writer: BlobWriter, bytes: &[u8]) -> Result<BlobWriter, StoreError> {
    writer.write(bytes).map(|()| writer)
}

/// Returns the next bytes of a file, or no bytes at its end.
fn read_chunk(mut file: File) -> std::io::Result<(Vec<u8>, File)> {
    let mut bytes = Vec::new();
    file.by_ref().take(CHUNK_BYTES).read_to_end(&mut bytes)?;
    Ok((bytes, file))
}
