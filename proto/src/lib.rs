//! The wire: messages of apps, routers, nodes and stores, and the list of what may cross a border.
//!
//! | module | job |
//! |---|---|
//! | `v1` | the public messages. All `.proto` files are in `proto/proto/bailiwick/` |
//! | `edge`, `peer`, `store` | the messages from routers to nodes, between nodes, and on disk |
//! | `routes` | the table of public routes, one row each, with its scope and limits |
//! | `validate`, `request_check` | the checks of requests, which router and node share |
//! | `failure` | the error that a caller gets, and its gRPC code and HTTP status |
//! | `caller`, `holder_hint` | the metadata of a call to a node, and of its answer |
//! | `call_version`, `envelope` | calls between different releases |
//! | `export` | the only messages that may cross a border |
#![warn(missing_docs)]

pub mod address;
mod attribute_json;
pub mod bytes_codec;
pub mod call_version;
pub mod caller;
pub mod envelope;
pub mod erasure_store;
pub mod export;
pub mod failure;
pub mod holder_hint;
mod import_report;
mod json_field;
mod learning_flow;
mod moving_profile;
pub mod request_check;
pub mod routes;
pub mod token_scope;
mod unary_server;
pub mod validate;

/// The public interface, `bailiwick.v1`.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::restriction)]
pub mod v1 {
    include!("generated/bailiwick.v1.rs");

    /// The public services' descriptors, for server reflection.
    pub const DESCRIPTORS: &[u8] = include_bytes!("generated/public.bin");
}

/// The calls of routers, operators and joining machines at a node's TCP port.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::restriction)]
pub mod edge {
    include!("generated/bailiwick.edge.v1.rs");
}

/// What nodes say to each other outside Raft's own messages.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::restriction)]
pub mod peer {
    include!("generated/bailiwick.peer.v1.rs");
}

/// The messages that are stored in logs, applied state and snapshots.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::restriction)]
pub mod store {
    include!("generated/bailiwick.store.v1.rs");

    // The names of these messages up to release 0.6.
    pub use self::{
        BasketKeyRecord as BasketKeyRow, BasketRecord as BasketRow, BlocksRecord as BlocksRow,
        BucketRecord as BucketRow, BuyerRecord as BuyerRow, CaseRecord as CaseRow,
        CensusRecord as CensusRow, ComplaintRecord as ComplaintRow, ConsentRecord as ConsentRow,
        ControlRecord as ControlRow, CounterRecord as CounterRow,
        DeparturesRecord as DeparturesRow, ErasureRecord as ErasureRow, EventRecord as EventRow,
        FactsRecord as FactsRow, HeadRecord as HeadRow, InterestsRecord as InterestsRow,
        KeyRecord as KeyRow, LineageRecord as LineageRow, LogHeadRecord as LogHeadRow,
        MergedRecord as MergedRow, NamedRowRecord as NamedRowRow, OrderMarkRecord as OrderMarkRow,
        OrderRecord as OrderRow, OrderSpanRecord as OrderSpanRow, OutboxRecord as OutboxRow,
        PrivateAttributesRecord as PrivateAttributesRow, ProfileRecord as ProfileRow,
        RevenueRecord as RevenueRow, SaltRecord as SaltRow, ScanRecord as ScanRow,
        SealedRecord as SealedRow, ShopRecord as ShopRow, SkuOwnerRecord as SkuOwnerRow,
        SlicesRecord as SlicesRow, SpaceRecord as SpaceRow, StoredItem as ItemRow,
        TallyRecord as TallyRow, TombstoneRecord as TombstoneRow, control_record as control_row,
        outbox_record as outbox_row,
    };
}
