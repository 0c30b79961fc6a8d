//! The profiles that are gone without an erasure: by a reset, an undo or their expiry. The next model must not differ
//! from the last by one of them alone.

use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::store::{DeparturesRecord, ProfileSpan, UserRole};
use bailiwick_raft::types::LogVersion;

use super::command_batch::CommandBatch;
use super::head::UserHead;
use super::outcome::ApplyError;
use super::schema::{FORMAT, UsersRecordKind};

/// A further span joins the newest one.
const SPANS_MAX: usize = 256;

/// Notes that the history in a head ends now, if training can have read it.
pub(crate) fn note_departure(
    batch: &mut CommandBatch<'_, '_>,
    head: &UserHead,
    now: UnixMillis,
) -> Result<(), ApplyError> {
    if batch.log_version() < LogVersion::CHOICE_RECORD || !head.can_teach() {
        return Ok(());
    }
    let at = UsersRecordKind::Departures.prefix();
    let mut spans = batch.get_plain::<DeparturesRecord>(&at)?.unwrap_or_default().spans;
    // An account may hold the history of an older guest.
    let mut from_ms = if head.role == UserRole::Account { 0 } else { head.created_ms };
    let mut until_ms = now.0;
    let apart = spans.partition_point(|span| span.until_ms < from_ms).min(SPANS_MAX - 1);
    for joined in spans.drain(apart..) {
        from_ms = from_ms.min(joined.from_ms);
        until_ms = until_ms.max(joined.until_ms);
    }
    spans.push(ProfileSpan { from_ms, until_ms });
    batch.put_plain(at, &DeparturesRecord { format: FORMAT, spans })
}
