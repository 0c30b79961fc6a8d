//! Batches of decisions. A file has each content once, and a record adds its time, its id and its user.

use std::collections::HashMap;
use std::path::Path;

use bailiwick_core::limits;
use bailiwick_proto::store::{DecisionBatch, DecisionRecord};
use prost::Message as _;

use super::chain::{ChainError, ChainPrefix, FRAME_BYTES_MAX, HASH_BYTES};

const LOG_ID_BYTES: usize = 16;
const SUBJECT_BYTES: usize = 8;
/// A batch takes no further record after this many bytes. The longest one lists a whole slate that chance has drawn.
const BATCH_BYTES: usize = 256 << 10;
const _: () = assert!(
    BATCH_BYTES + 2 * limits::SLATE_ITEMS_MAX as usize * (limits::ITEM_ID_BYTES_MAX + 32)
        < FRAME_BYTES_MAX
);

/// Encodes the batches of one file.
#[derive(Debug, Default)]
pub(super) struct BatchEncoder {
    numbers: HashMap<Vec<u8>, u32>,
    last_ms: i64,
}

impl BatchEncoder {
    /// Encodes as many of the next records as fit into a batch.
    pub(super) fn encode(&mut self, records: &mut impl Iterator<Item = DecisionRecord>) -> Vec<u8> {
        let mut batch = DecisionBatch::default();
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some(mut content) = records.next()
        {
            let at_ms = std::mem::take(&mut content.at_ms);
            let mut ids = std::mem::take(&mut content.log_id);
            let subject = std::mem::take(&mut content.row_key);
            ids.resize(LOG_ID_BYTES, 0);
            ids.extend(subject.first_chunk::<SUBJECT_BYTES>().into_iter().flatten());
            let encoded = content.encode_to_vec();
            let next = self.numbers.len() as u32;
            let encoded_len = encoded.len();
            let number = *self.numbers.entry(encoded).or_insert(next);
            if number == next {
                bytes += encoded_len;
                batch.contents.push(content);
            }
            batch.numbers.push(2 * number + u32::from(ids.len() > LOG_ID_BYTES));
            batch.times.push(at_ms.wrapping_sub(std::mem::replace(&mut self.last_ms, at_ms)));
            batch.ids.extend(ids);
            bytes += 2 * (LOG_ID_BYTES + SUBJECT_BYTES);
        }
        batch.encode_to_vec()
    }
}

/// One record, as its file has it.
#[derive(Clone, Copy)]
pub struct LoggedRecord<'a> {
    /// The time of the decision.
    pub at_ms: i64,
    log_id: &'a [u8],
    /// The bytes that stand for the user. They are empty if the record names none.
    pub subject: &'a [u8],
    /// The number of its content in the file. Records of releases 0.1 and 0.2 have none.
    pub content_number: Option<u32>,
    content: &'a DecisionRecord,
}

impl LoggedRecord<'_> {
    /// Returns false for a record that only lists the explored items of a decision.
    pub fn is_decision(self) -> bool {
        self.content.explored.is_empty()
    }

    /// Returns the whole record.
    pub fn to_record(self) -> DecisionRecord {
        DecisionRecord {
            at_ms: self.at_ms,
            log_id: self.log_id.into(),
            row_key: self.subject.into(),
            ..self.content.clone()
        }
    }
}

/// Checks the chain of a file, and shows each record to `visit`. A torn end is left out.
///
/// # Errors
/// [`ChainError`] if the chain is broken.
pub fn visit_records(path: &Path, visit: impl FnMut(LoggedRecord<'_>)) -> Result<(), ChainError> {
    let bytes = std::fs::read(path).map_err(ChainError::io(path))?;
    ChainPrefix::read(path, &bytes)?.map_or(Ok(()), |chain| visit_chain(path, &chain, visit))
}

pub(super) fn visit_chain(
    path: &Path,
    chain: &ChainPrefix<'_>,
    mut visit: impl FnMut(LoggedRecord<'_>),
) -> Result<(), ChainError> {
    let mut contents = Vec::new();
    let mut at_ms = 0_i64;
    let visit_frame = |body: &&[u8]| {
        if chain.hash.len() != HASH_BYTES {
            let content = &DecisionRecord::decode(*body).ok()?;
            visit(LoggedRecord {
                at_ms: content.at_ms,
                log_id: &content.log_id,
                subject: &content.row_key,
                content_number: None,
                content,
            });
            return Some(());
        }
        let batch = DecisionBatch::decode(*body).ok()?;
        contents.extend(batch.contents);
        let mut ids = &batch.ids[..];
        for (number, step) in batch.numbers.iter().zip(&batch.times) {
            at_ms = at_ms.wrapping_add(*step);
            let log_id = ids.split_off(..LOG_ID_BYTES)?;
            let subject = ids.split_off(..if number % 2 == 1 { SUBJECT_BYTES } else { 0 })?;
            visit(LoggedRecord {
                at_ms,
                log_id,
                subject,
                content_number: Some(number / 2),
                content: contents.get(*number as usize / 2)?,
            });
        }
        Some(())
    };
    chain
        .bodies
        .iter()
        .try_for_each(visit_frame)
        .ok_or(ChainError::InvalidHeader { path: path.to_owned() })
}

/// Reads all records of a file.
pub fn read_records(path: &Path) -> Result<Vec<DecisionRecord>, ChainError> {
    let mut records = Vec::new();
    visit_records(path, |record| records.push(record.to_record())).map(|()| records)
}
