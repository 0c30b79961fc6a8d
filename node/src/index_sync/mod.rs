//! Generations of the item index, which nodes share. The leader of the catalog group builds a generation and
//! publishes it in the group's log. The others fetch its file instead of building their own.

mod counts;
mod plan;
mod task;

use std::sync::Arc;

use bailiwick_net::{AnySender, FrameReceiver};

pub use counts::{GenerationCounters, GenerationEvent};
pub use task::maintain_index;

use bailiwick_node_cluster::replication::RaftGroups;
use bailiwick_node_ranking::catalog::{IndexFolder, ItemCatalog};

use crate::blob_transfer::BlobTransfer;

/// Keeps a node's item index in step with the cluster.
pub struct IndexSync {
    /// Signs the command that publishes a generation.
    pub signer: Arc<bailiwick_ledger::DomainSigner>,
    /// Transfers files between nodes.
    pub blob_transfer: Arc<BlobTransfer>,
    /// The Raft groups that run on this node.
    pub groups: RaftGroups,
    /// The items and their index.
    pub catalog: Arc<ItemCatalog>,
    /// The files of the indexes on this node's disk.
    pub folder: Arc<IndexFolder>,
    /// The counters of generation events.
    pub counters: GenerationCounters,
}

impl IndexSync {
    /// Sends the file that a peer requests.
    pub async fn send(&self, tx: AnySender, rx: FrameReceiver) {
        self.blob_transfer.serve_blob(&self.folder.generations, |_| true, tx, rx).await;
    }
}
