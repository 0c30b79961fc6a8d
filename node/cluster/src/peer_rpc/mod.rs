//! Raft's messages between nodes, and the entrance for all other calls of peers. Each message passes the gate first.

mod incoming;
mod outgoing;
mod retry_pause;
mod stall;
mod start;

pub use incoming::{OnHello, PeerRpcHandler, PeerServices};
pub use outgoing::PeerNetworkFactory;
