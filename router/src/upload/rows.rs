//! The rows of uploads: items, changes of items, and past events.

use bailiwick_core::limits;
use bailiwick_proto::call_version::CallVersion;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::{v1, validate};
use bytes::Bytes;
use prost::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A row on its way to a node.
pub(super) struct EncodedRow {
    pub(super) message: Bytes,
    /// The oldest version of a node that heeds every restriction in the row.
    pub(super) version_needed: CallVersion,
    /// The name that the row shares with its neighbors if they should be in one batch.
    pub(super) group: Option<String>,
}

/// The readers of one kind of row.
pub(super) struct RowFormat {
    pub(super) from_json: fn(&[u8]) -> Result<EncodedRow, Failure>,
    pub(super) from_protobuf: fn(Bytes) -> Result<EncodedRow, Failure>,
    pub(super) batch_rows_max: usize,
}

/// The message of one line.
pub(super) trait UploadRow: Message + Default + Serialize + DeserializeOwned {
    const BATCH_ROWS_MAX: usize;
    const FORMAT: RowFormat = RowFormat {
        from_json: |line| validate::read_json(line).map(Self::into_encoded),
        from_protobuf: |message| {
            Self::decode(message).map(Self::into_encoded).map_err(Failure::broken)
        },
        batch_rows_max: Self::BATCH_ROWS_MAX,
    };

    fn into_encoded(self) -> EncodedRow;
}

impl UploadRow for v1::Item {
    const BATCH_ROWS_MAX: usize = limits::BATCH_ITEMS_MAX;

    fn into_encoded(self) -> EncodedRow {
        let has_skus = !self.skus.is_empty() || !self.sku_details.is_empty();
        let version_needed = if self.hidden() {
            CallVersion::TENTH
        } else if !self.former_ids.is_empty() {
            CallVersion::NINTH
        } else if !self.series().is_empty() || self.episode.is_some() {
            CallVersion::EIGHTH
        } else if has_skus || !self.typed_attributes.is_empty() || !self.description().is_empty() {
            CallVersion::FIFTH
        } else if self.sensitive.is_empty() {
            CallVersion::FIRST
        } else {
            CallVersion::THIRD
        };
        EncodedRow { message: self.encode_to_vec().into(), version_needed, group: None }
    }
}

impl UploadRow for v1::PatchItemRequest {
    const BATCH_ROWS_MAX: usize = limits::BATCH_PATCHES_MAX;

    fn into_encoded(self) -> EncodedRow {
        let has_episode = self.series.is_some() || self.episode.is_some();
        let version_needed = if self.hidden.is_some() {
            CallVersion::TENTH
        } else if !self.former_ids.is_empty() {
            CallVersion::NINTH
        } else if has_episode {
            CallVersion::EIGHTH
        } else {
            CallVersion::FIFTH
        };
        EncodedRow { message: self.encode_to_vec().into(), version_needed, group: None }
    }
}

impl UploadRow for v1::ImportedEvent {
    const BATCH_ROWS_MAX: usize = limits::EVENTS_MAX;

    /// A refusal or an age in one of a user's rows holds for all of them, so they are one group. So is an order
    /// without a customer.
    fn into_encoded(self) -> EncodedRow {
        // An earlier node would skip these restrictions.
        let has_restrictions = self.sensitive.is_some()
            || self.toggle.is_some()
            || self.purposes.is_some()
            || self.age_assurance.is_some()
            || self.gpc.is_some();
        EncodedRow {
            message: self.encode_to_vec().into(),
            version_needed: if has_restrictions {
                CallVersion::NINTH
            } else if self.former.is_some() {
                CallVersion::SEVENTH
            } else {
                CallVersion::FIRST
            },
            group: if self.person.is_empty() { self.order } else { Some(self.person) },
        }
    }
}
