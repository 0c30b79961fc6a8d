//! A batch of buffered events, and its file.

use bailiwick_core::ids::{Jurisdiction, UnixMillis};
use bailiwick_proto::store::{BufferedBody, BufferedEvents, Sealed};
use prost::Message as _;
use ring::rand::SystemRandom;

use super::error::BufferError;
use crate::crypto::{DataKey, SealError, UserKey};
use crate::{RecordCipher, StoredRequestFacts, UserEvent, check_events};

/// The version of the buffer's files.
const FORMAT: u32 = 1;
/// Bytes of the checksum at a file's end.
const CHECKSUM_BYTES: usize = 4;

/// The stored users for whom a sender may speak. A replica without a quorum may not know yet where a user lives.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SenderReach {
    /// True if the user must not be a visitor.
    pub is_for_resident: bool,
    /// The places that the user's home must be within. Empty if any home will do.
    pub homes: Vec<Jurisdiction>,
}

/// Events that wait for their group, with everything that is needed to decide again and to store them.
#[derive(Debug, Clone, PartialEq)]
pub struct BufferedBatch {
    /// The user whose events they are.
    pub user_key: UserKey,
    /// The time at which this node received them.
    pub received_at: UnixMillis,
    /// The time at which they were sent, by the edge's clock. If that is unknown, the time at which they were
    /// received.
    pub requested_at: UnixMillis,
    /// The time by which their token was issued, if it says so.
    pub issued_at_max: Option<UnixMillis>,
    /// True if they came with a server key.
    pub is_from_backend: bool,
    /// The users for whom their sender may speak.
    pub sender_reach: SenderReach,
    /// The user's sealed id, if an event may have to reach another domain.
    pub name: Option<Sealed>,
    /// The facts that the decision was based on.
    pub request_facts: StoredRequestFacts,
    pub events: Vec<UserEvent>,
}

impl BufferedBatch {
    /// Returns the part that is sealed, in a file or in the outbox.
    pub fn to_body(&self) -> BufferedBody {
        let orders = (0..)
            .zip(&self.events)
            .filter_map(|(place, event)| Some((place, event.order.as_ref()?.as_str().to_owned())));
        BufferedBody {
            events: self.events.iter().map(UserEvent::to_record).collect(),
            facts: Some(self.request_facts.to_proto()),
            asked_ms: self.requested_at.0,
            is_from_backend: self.is_from_backend,
            is_for_resident: self.sender_reach.is_for_resident,
            signer_homes: self.sender_reach.homes.iter().map(ToString::to_string).collect(),
            name: self.name.clone(),
            issued_ms: self.issued_at_max.map(|at| at.0),
            orders: orders.collect(),
            hops: 0,
        }
    }

    /// Reads such a part.
    ///
    /// # Errors
    /// [`BufferError`] if it is not valid.
    pub fn from_body(
        user_key: UserKey,
        received_at: UnixMillis,
        body: BufferedBody,
    ) -> Result<Self, BufferError> {
        let mut events = Vec::new();
        for (place, row) in (0..).zip(&body.events) {
            let order = body.orders.get(&place).and_then(|order| order.parse().ok());
            events.push(UserEvent { order, ..UserEvent::from_record(row)? });
        }
        let homes = body.signer_homes.iter().map(|home| home.parse()).collect::<Result<_, _>>()?;
        Ok(Self {
            user_key,
            received_at,
            requested_at: if body.asked_ms == 0 { received_at } else { UnixMillis(body.asked_ms) },
            is_from_backend: body.is_from_backend,
            sender_reach: SenderReach { is_for_resident: body.is_for_resident, homes },
            name: body.name,
            issued_at_max: body.issued_ms.map(UnixMillis),
            request_facts: StoredRequestFacts::from_proto::<BufferError>(
                &body.facts.unwrap_or_default(),
            )?,
            events,
        })
    }
}

/// Encodes the file of a batch, sealed under a new key of its own. The user's stored key would have to be read from
/// the group, which can't be asked now.
pub(super) fn encode_batch(
    cipher: &RecordCipher,
    batch: &BufferedBatch,
) -> Result<Vec<u8>, BufferError> {
    check_events(&batch.events)?;
    let entropy = SystemRandom::new();
    let key = DataKey::generate(&entropy)?;
    let body = batch.to_body();
    let context = cipher.buffer_context(&batch.user_key);
    let file = BufferedEvents {
        format: FORMAT,
        received_ms: batch.received_at.0,
        group: cipher.group().to_string(),
        row_key: batch.user_key.as_bytes().to_vec(),
        key: Some(cipher.wrap_data_key(&batch.user_key, &key)?),
        body: Some(key.seal_body(&entropy, &context, &body.encode_to_vec())?),
    };
    let mut bytes = file.encode_to_vec();
    bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
    Ok(bytes)
}

/// Reads the part of a file that is not encrypted.
pub(crate) fn decode_file(bytes: &[u8]) -> Result<BufferedEvents, BufferError> {
    let at = bytes.len().checked_sub(CHECKSUM_BYTES).ok_or(BufferError::Torn)?;
    let (body, checksum) = bytes.split_at(at);
    if crc32fast::hash(body).to_be_bytes() != checksum {
        return Err(BufferError::Torn);
    }
    let file = BufferedEvents::decode(body).map_err(|_| BufferError::Torn)?;
    match file.format {
        0 => Err(BufferError::Torn),
        found if found > FORMAT => {
            Err(SealError::NewerFormat { what: "a buffered batch", found, known: FORMAT }.into())
        }
        _ => Ok(file),
    }
}

/// Decrypts the content of a file.
pub(super) fn unseal_batch(
    cipher: &RecordCipher,
    file: &BufferedEvents,
) -> Result<BufferedBatch, BufferError> {
    let row_key: [u8; 32] = file.row_key.as_slice().try_into().map_err(|_| BufferError::Torn)?;
    let user_key = UserKey::from_bytes(row_key);
    let wrapped = file.key.as_ref().ok_or(BufferError::Torn)?;
    let sealed = file.body.as_ref().ok_or(BufferError::Torn)?;
    let key = cipher.unwrap_data_key(&user_key, wrapped)?;
    let plain = key.open_body(&cipher.buffer_context(&user_key), sealed)?;
    let body = BufferedBody::decode(plain.as_slice()).map_err(|_| BufferError::Torn)?;
    BufferedBatch::from_body(user_key, UnixMillis(file.received_ms), body)
}
