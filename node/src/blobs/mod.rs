//! Files that are named by the hash of their content. They are stored complete or not at all. Nodes send them
//! to peers and fetch them from peers.

mod store;
mod transfer;

pub use store::{BlobId, BlobStore, BlobWriter};
pub use transfer::{BlobTransfer, open_bulk_stream};

#[cfg(test)]
mod tests;
