//! The stores that the report of an erasure names. A node writes their names, and the certificate reads them.

/// A store of a node that holds data of users.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErasureStore {
    /// Consent, profile, events and the user's other rows.
    Rows,
    /// The user's data key.
    Keys,
    /// The counts of items.
    Counters,
    /// The hashes that detect repeated events.
    Marks,
    /// The events that wait for a quorum.
    Buffer,
    /// The lists of items that people take together.
    Lists,
    /// The files of Raft.
    LogAndSnapshots,
    /// The domain's backups.
    Backups,
    /// The hashes of the lines of orders.
    Orders,
    /// The time of the erasure, and the refusals.
    Tombstone,
    /// The desk's cases.
    Requests,
    /// The decision log.
    Decisions,
}

impl ErasureStore {
    /// All stores, in the order of a report.
    pub const ALL: [Self; 12] = [
        Self::Rows,
        Self::Keys,
        Self::Counters,
        Self::Marks,
        Self::Buffer,
        Self::Lists,
        Self::LogAndSnapshots,
        Self::Backups,
        Self::Orders,
        Self::Tombstone,
        Self::Requests,
        Self::Decisions,
    ];

    /// Returns the value of `StoreErasure.store`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Rows => "rows",
            Self::Keys => "keys",
            Self::Counters => "counters",
            Self::Marks => "marks",
            Self::Buffer => "buffer",
            Self::Lists => "lists",
            Self::LogAndSnapshots => "log_and_snapshots",
            Self::Backups => "backups",
            Self::Orders => "orders",
            Self::Tombstone => "tombstone",
            Self::Requests => "requests",
            Self::Decisions => "decisions",
        }
    }

    /// Returns the store of this name, or `None` for one of a later release.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|store| store.as_str() == name)
    }
}
