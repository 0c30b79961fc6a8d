//! The heads of the nodes' decision logs. A head can only be extended, so a node can't take back what it has sealed.

use std::collections::BTreeMap;

use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::store::{LogHead, LogHeadRecord};

use crate::decision_log::folder::{LogExpiry, LogFileName};
use crate::decision_log::{count_sealed, extend_digest};
use crate::records::command_batch::CommandBatch;
use crate::records::outcome::{ApplyError, CommandOutcome, CommandRefusal};
use crate::records::schema::{FORMAT, UsersRecordKind, log_head_key};

pub(super) fn extend_head(
    batch: &mut CommandBatch<'_, '_>,
    head: &LogHead,
) -> Result<CommandOutcome, ApplyError> {
    let at = log_head_key(&head.file);
    // No node may shed a head before the time that the file's name promises.
    let expiry = LogExpiry { now: UnixMillis(0), log_days_max: 0 };
    let promised = LogFileName::parse(&head.file).map_or(0, |name| expiry.find_end(name).0);
    let expires_ms = head.expires_ms.max(promised);
    let new = || LogHeadRecord { format: FORMAT, expires_ms, ..Default::default() };
    let mut row = batch.get_plain(&at)?.unwrap_or_else(new);
    if head.file.is_empty() || head.offset != count_sealed(&row) {
        return Err(CommandRefusal::superseded().into());
    }
    row.lengths.push(head.length);
    row.digest = extend_digest(&row.digest, &head.sha256);
    row.signature = head.signature.clone();
    batch.put_plain(at, &row).map(|()| CommandOutcome::default())
}

/// Drops the heads that cover more than the restored files have, and notes the loss. No command of a log does this.
pub(crate) fn reopen_cut_files(
    batch: &mut CommandBatch<'_, '_>,
    lengths: &BTreeMap<String, u64>,
) -> Result<(), ApplyError> {
    for stored in batch.stored_records(&log_head_key("")) {
        let Some(row) = batch.get_plain::<LogHeadRecord>(&stored.key)? else { continue };
        let length =
            UsersRecordKind::LogHead.read_name(&stored.key).and_then(|file| lengths.get(file));
        let lost = count_sealed(&row).saturating_sub(length.copied().unwrap_or_default());
        if lost > 0 {
            let expires_ms = row.expires_ms;
            let lost_bytes = row.lost_bytes + lost;
            let row =
                LogHeadRecord { format: FORMAT, expires_ms, lost_bytes, ..Default::default() };
            batch.put_plain(stored.key.to_vec(), &row)?;
        }
    }
    Ok(())
}

/// Notes the time of a head that expires. So an audit sees if one was deleted before its time.
pub(super) fn note_expired_head(
    batch: &mut CommandBatch<'_, '_>,
    key: &[u8],
) -> Result<(), ApplyError> {
    let read_end = |key: &[u8]| {
        batch.get_plain::<LogHeadRecord>(key).map(|row| row.unwrap_or_default().expires_ms)
    };
    let expires_ms = read_end(key)?.max(read_end(&log_head_key(""))?);
    let row = LogHeadRecord { format: FORMAT, expires_ms, ..Default::default() };
    batch.put_plain(log_head_key(""), &row)
}
