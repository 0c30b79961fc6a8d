//! The records in which a domain orders its law and its learning. A command counts only if its sender had seen the last one.

use bailiwick_proto::store::{HomeLearning, OrderedStatement};

use crate::records::command_batch::CommandBatch;
use crate::records::outcome::{ApplyError, CommandOutcome, CommandRefusal};
use crate::records::schema::{UsersRecordKind, statement_key};

pub(super) fn append_statement(
    batch: &mut CommandBatch<'_, '_>,
    row: &OrderedStatement,
) -> Result<CommandOutcome, ApplyError> {
    let is_stored = |number| batch.contains_key(&statement_key(number));
    if is_stored(row.number) || !row.number.checked_sub(1).is_none_or(is_stored) {
        return Err(CommandRefusal::superseded().into());
    }
    batch.put_plain(statement_key(row.number), row).map(|()| CommandOutcome::default())
}

pub(super) fn replace_learning(
    batch: &mut CommandBatch<'_, '_>,
    row: &HomeLearning,
) -> Result<CommandOutcome, ApplyError> {
    let at = UsersRecordKind::Learning.prefix();
    let revision = |row: &HomeLearning| row.learning.as_ref().map(|it| it.home_revision);
    if revision(row) <= batch.get_plain(&at)?.as_ref().and_then(revision) {
        return Err(CommandRefusal::superseded().into());
    }
    batch.put_plain(at, row).map(|()| CommandOutcome::default())
}
