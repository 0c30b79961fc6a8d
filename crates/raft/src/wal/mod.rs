//! The write-ahead log, which is the truth of a node: one append-only log in segments, shared by all its Raft groups.
//!
//! One writer takes everything that is queued, writes it, syncs once, and only then acknowledges it (group commit).
//! An acknowledged record survives a power cut. A damaged record in the middle of the log is an error, and is never
//! dropped silently. A torn end that was never acknowledged is cut off.

pub mod disk;
pub mod error;
mod gc;
mod index;
pub(crate) mod record;
mod replay;
mod segment;
pub mod segment_log;
mod shared;
mod writer;

pub use disk::{FileSystem, RealDisk, SyncMode};
pub use error::LogError;
pub use segment_log::{DurabilityCallback, LogEntry, LogOptions, WriteAheadLog, WriterMode};

/// The position of an entry: the term of the leader that proposed it, and its index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct LogPosition {
    pub term: u64,
    pub index: u64,
}
