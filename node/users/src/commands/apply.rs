//! Applies one command of a users group: from its bytes to the rows it writes.

use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::store::person_body::Change as Body;
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::store::{
    ChangeOrigin, ConsentChange, ConsentRow, InterestsRow, LinkedEvents, PersonBody, PersonChange,
    TombstoneRow, UsersCommand, UsersRefusal,
};
use bailiwick_raft::store::machine::{CommandDecodeError, CommandPosition, StateView};
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use super::restored_part::{AppliedPart, keep_wishes};
use super::undo::is_moved_undo;
use super::user_writer::{ProposedKey, UserWriter};
use super::{
    anonymous_events, cases, domain_order, erase, event_rows, expire, key_renewal, links,
    log_heads, orders, outbox, reset, shop, slices, tallies, transfer, user_events,
};
use crate::PurposeSwitches;
use crate::crypto::{DEFAULT_TENANT, UserKey};
use crate::rows::command_batch::{CommandBatch, CommandWrites};
use crate::rows::consent::{ConsentPatch, ConsentState, DeclaredInterests};
use crate::rows::event::UserEvent;
use crate::rows::outcome::{ApplyError, CommandOutcome, CommandRefusal};
use crate::rows::row_cipher::RowCipher;
use crate::rows::schema::{FORMAT, UsersRowKind};
use crate::rows::tombstone::{ErasureRecord, EventArrival, tombstone_key};

/// Decodes a command, and checks that this version knows its format and tenant.
pub(crate) fn decode_command(command: &[u8]) -> Result<UsersCommand, CommandRefusal> {
    let command = UsersCommand::decode(command)
        .map_err(|_| CommandRefusal::malformed("the command could not be read"))?;
    match command.format {
        0 => Err(CommandRefusal::malformed("the command has no format")),
        found if found > FORMAT => Err(CommandRefusal::newer_format(found, FORMAT)),
        _ if command.tenant != DEFAULT_TENANT => {
            Err(CommandRefusal::malformed(format!("tenant {} is not known", command.tenant)))
        }
        _ if command.change.is_none() => Err(CommandRefusal::unknown_change()),
        _ if command.at_ms < 0 => {
            Err(CommandRefusal::malformed("the command's time is before 1970"))
        }
        _ => Ok(command),
    }
}

/// Decodes a part of a shared command. It gets the time of the whole.
pub(crate) fn decode_part(part: &[u8], at_ms: i64) -> Result<UsersCommand, CommandRefusal> {
    let command = decode_command(part)?;
    match command.change {
        Some(Change::Person(_) | Change::Aggregate(_)) => Ok(UsersCommand { at_ms, ..command }),
        _ => Err(CommandRefusal::malformed("this change can't share a command")),
    }
}

/// Computes the writes and the outcome of a command. It reads rows and changes none.
pub(crate) fn apply_command(
    cipher: &RowCipher,
    at: CommandPosition,
    command: &UsersCommand,
    view: &StateView<'_>,
    part: AppliedPart,
) -> Result<(CommandWrites, Result<CommandOutcome, CommandRefusal>), ApplyError> {
    let now = UnixMillis(command.at_ms);
    let mut batch = CommandBatch::new(cipher, view, at);
    let restored_until = match part {
        AppliedPart::WishesAfter(time) if now > time => Some(time),
        _ => None,
    };
    let only_wishes = restored_until.is_some();
    let has_records = at.log_version >= LogVersion::EXPIRY;
    let has_audits = at.log_version >= LogVersion::RIGHTS;
    let has_order = at.log_version >= LogVersion::DOMAIN_ORDER;
    let outcome = match &command.change {
        Some(Change::Aggregate(_) | Change::Census(_) | Change::Orders(_)) if only_wishes => {
            Ok(CommandOutcome::default())
        }
        Some(Change::Expire(change)) if only_wishes && !change.is_reset => {
            // The former keys may be stolen.
            key_renewal::renew_keys(&mut batch, &change.renewals).map(|_| CommandOutcome::default())
        }
        Some(Change::Reset(change)) if at.log_version >= LogVersion::CHOICE_RECORD => {
            reset::apply(&mut batch, change, now)
        }
        Some(Change::Person(change)) => change_user(&mut batch, change, now, restored_until),
        Some(Change::Aggregate(change)) => anonymous_events::apply(&mut batch, change, now),
        Some(Change::Erase(change)) => erase::apply(&mut batch, change, now),
        Some(Change::Erased(change)) => erase::record_slice_erasure(&mut batch, change, now),
        Some(Change::Expire(change)) if has_records => expire::apply(&mut batch, change, now),
        Some(Change::Outbox(change)) if at.log_version >= LogVersion::OUTBOX => {
            outbox::apply(&mut batch, change, now)
        }
        Some(Change::Forwarding(change)) if at.log_version >= LogVersion::CHOICE_RECORD => {
            links::change_forwarding(&mut batch, change)
        }
        Some(Change::DropSlice(change)) if at.log_version >= LogVersion::ROW_OWNERS => {
            slices::drop_slice(&mut batch, change, now)
        }
        Some(Change::DeskCase(change)) if has_audits => cases::record_case(&mut batch, change),
        Some(Change::LogHead(chain_head)) if has_audits => {
            log_heads::extend_head(&mut batch, chain_head)
        }
        Some(Change::Census(change)) if has_audits => {
            tallies::add_to_census(&mut batch, &change.cells)
        }
        Some(Change::Statement(row)) if has_order => {
            domain_order::append_statement(&mut batch, row)
        }
        Some(Change::HomeLearning(row)) if has_order => {
            domain_order::replace_learning(&mut batch, row)
        }
        Some(Change::Shop(new)) if at.log_version >= LogVersion::SHOP => {
            shop::replace_shop(&mut batch, new)
        }
        Some(Change::Orders(change)) if at.log_version >= LogVersion::SALES => {
            orders::apply(&mut batch, change, now)
        }
        Some(
            Change::Expire(_)
            | Change::Reset(_)
            | Change::Orders(_)
            | Change::Outbox(_)
            | Change::Forwarding(_)
            | Change::DropSlice(_)
            | Change::DeskCase(_)
            | Change::LogHead(_)
            | Change::Census(_)
            | Change::Shop(_)
            | Change::Statement(_)
            | Change::HomeLearning(_)
            | Change::Shared(_),
        )
        | None => Err(CommandRefusal::unknown_change().into()),
    };
    let is_newer = matches!(&outcome, Err(ApplyError::Refused(refusal)) if refusal.code == UsersRefusal::Newer);
    if is_newer && at.log_version >= LogVersion::INSTRUCTIONS {
        CommandDecodeError::Newer.halt_if_newer(at, view);
    }
    match (outcome, &command.change) {
        (Err(ApplyError::Refused(refusal)), Some(Change::Person(change)))
            if has_records && refusal.code == UsersRefusal::Erased =>
        {
            note_refused_key(&mut batch, &parse_user_key(&change.row_key)?)?;
            Ok((batch.into_writes(), Err(refusal)))
        }
        (outcome, _) => Ok((batch.into_writes(), Ok(outcome?))),
    }
}

/// A command from before an erasure brings the erased key into the log again. The erasure must outlast that entry too.
pub(super) fn note_refused_key(
    batch: &mut CommandBatch<'_, '_>,
    user: &UserKey,
) -> Result<(), ApplyError> {
    let at = tombstone_key(user);
    let Some(row) = batch.get_plain::<TombstoneRow>(&at)? else { return Ok(()) };
    batch.put_plain(at, &TombstoneRow { refused_index: batch.log_index(), ..row })
}

fn change_user(
    batch: &mut CommandBatch<'_, '_>,
    change: &PersonChange,
    now: UnixMillis,
    restored_until: Option<UnixMillis>,
) -> Result<CommandOutcome, ApplyError> {
    let user = parse_user_key(&change.row_key)?;
    let erasure =
        ErasureRecord::from_row(batch.cipher, &user, batch.get_plain(&tombstone_key(&user))?, now)?;
    erasure.check_epoch(change)?;
    let (proposed_key, body) = unseal_change(batch.cipher, &user, change)?;
    let asked_at = UnixMillis(change.asked_ms);
    let missing = || ApplyError::from(CommandRefusal::unknown_change());
    let mut body = body.change.ok_or_else(missing)?;
    let has_origins = batch.log_version() >= LogVersion::PERSONS;
    let origin = if has_origins { change.origin() } else { ChangeOrigin::Request };
    let is_undone = restored_until
        .is_some_and(|at| !keep_wishes(&mut body, change.origin(), at, batch.log_version()));
    let is_stored = || batch.contains_key(&UsersRowKind::Key.user_row_key(&user));
    if is_undone || origin == ChangeOrigin::Link && !is_stored() {
        return Ok(CommandOutcome::default());
    }
    if let Body::Events(linked) = &body {
        let context = ChangeContext { proposed_key, origin, erasure: &erasure, asked_at };
        return record_events(batch, &user, linked, context, now);
    }
    erasure.check_not_erased_since(asked_at)?;
    let mut writer = UserWriter::open_or_create(batch, &user, proposed_key, origin, None, now)?;
    // An answer of staff is no use by the user.
    if !matches!(&body, Body::Complaint(row) if row.complaint.iter().all(|it| it.text.is_empty())) {
        writer.note_use(now);
    }
    let outcome = match body {
        Body::Consent(change) => put_consent(batch, &mut writer, &change, now),
        Body::Interests(row) => put_interests(batch, &mut writer, row, now),
        Body::Profile(moving) if batch.log_version() >= LogVersion::CHOICE_RECORD => {
            transfer::add_profile(batch, &mut writer, moving, erasure.forgotten_at(), now)
        }
        Body::Slice(note) => {
            links::record_slice(batch, &writer, &note).map(|()| CommandOutcome::default())
        }
        Body::Merged(others) if batch.log_version() >= LogVersion::MERGES => {
            links::record_merge(batch, &mut writer, others, now).map(|()| CommandOutcome::default())
        }
        Body::Complaint(row) if batch.log_version() >= LogVersion::RIGHTS => {
            cases::record_complaint(batch, &writer, row)
        }
        Body::ResidentHome(change) if batch.log_version() >= LogVersion::ROW_OWNERS => {
            slices::correct_home(batch, &mut writer, change)
        }
        Body::Merged(_) | Body::Complaint(_) | Body::Profile(_) | Body::ResidentHome(_) => {
            Err(missing())
        }
        Body::Events(_) => Ok(CommandOutcome::default()),
    }?;
    writer.finish(batch, now).map(|()| outcome)
}

pub(super) fn parse_user_key(bytes: &[u8]) -> Result<UserKey, CommandRefusal> {
    let bytes: Result<[u8; 32], _> = bytes.try_into();
    bytes.map(UserKey::from_bytes).map_err(|_| CommandRefusal::malformed("a row key has 32 bytes"))
}

/// Unwraps the command's data key, and opens the body with it.
fn unseal_change(
    cipher: &RowCipher,
    user: &UserKey,
    change: &PersonChange,
) -> Result<(ProposedKey, PersonBody), ApplyError> {
    let wrapped = change.key.clone().ok_or_else(|| CommandRefusal::malformed("there is no key"))?;
    let sealed =
        change.body.as_ref().ok_or_else(|| CommandRefusal::malformed("there is no body"))?;
    let key = cipher.unwrap_data_key(user, &wrapped)?;
    let plain = key.open_body(&cipher.body_context(user), sealed)?;
    let body = PersonBody::decode(plain.as_slice())
        .map_err(|_| CommandRefusal::malformed("the body could not be read"))?;
    Ok((ProposedKey { wrapped_key: wrapped, key }, body))
}

/// The facts that decide whether a change may create its user, and how.
struct ChangeContext<'a> {
    proposed_key: ProposedKey,
    origin: ChangeOrigin,
    erasure: &'a ErasureRecord,
    asked_at: UnixMillis,
}

/// Records the events, except those from before an erasure.
fn record_events(
    batch: &mut CommandBatch<'_, '_>,
    user: &UserKey,
    events: &LinkedEvents,
    ChangeContext { proposed_key, origin, erasure, asked_at }: ChangeContext<'_>,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    let events_sent = user_events::parse_events(events, batch.log_version(), now)?;
    let sent = events_sent.len();
    let arrival = EventArrival { origin, asked_at, log_version: batch.log_version() };
    let remaining = user_events::without_erased(batch, erasure, events_sent, arrival)?;
    let erased = u32::try_from(sent.saturating_sub(remaining.len())).unwrap_or(u32::MAX);
    // Events or facts from before the erasure must not create the user again.
    let is_late =
        batch.log_version() >= LogVersion::ERASURE_CAUSES && erasure.is_erased_after(asked_at);
    if remaining.is_empty() && (erased > 0 || is_late) {
        return Ok(CommandOutcome { erased, ..CommandOutcome::default() });
    }
    // Nor must an undo create a user of whom nothing is stored.
    let is_stored = batch.contains_key(&UsersRowKind::Key.user_row_key(user));
    let needs_user =
        |event: &UserEvent| event.undo.is_some() && !is_moved_undo(batch, origin, event);
    if !is_stored && !remaining.is_empty() && remaining.iter().all(needs_user) {
        let undos = u32::try_from(remaining.len()).unwrap_or(u32::MAX);
        return Ok(CommandOutcome {
            accepted: undos,
            unmatched: undos,
            erased,
            ..CommandOutcome::default()
        });
    }
    let items = user_events::list_added_items(&remaining);
    let mut writer = UserWriter::open_or_create(batch, user, proposed_key, origin, items, now)?;
    // Facts alone are a use too, or nothing would ever end them.
    if remaining.is_empty() {
        writer.note_use(now);
    }
    let outcome = user_events::apply(batch, &mut writer, &remaining, events, now)?;
    writer.finish(batch, now)?;
    Ok(CommandOutcome { erased, ..outcome })
}

fn put_consent(
    batch: &mut CommandBatch<'_, '_>,
    writer: &mut UserWriter,
    change: &ConsentChange,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    let has_times = batch.log_version() >= LogVersion::ANSWER_TIMES;
    let mut patch = ConsentPatch::from_change(change)?;
    if !has_times {
        patch.merged = None;
    }
    if batch.log_version() < LogVersion::ROW_OWNERS {
        patch.purposes = PurposeSwitches::default();
    }
    let row = writer.read_consent(batch)?;
    let before = row.as_ref().map(ConsentState::from_row).transpose();
    let before = before.map_err(|error| CommandRefusal::malformed(error.to_string()))?;
    let before = before.unwrap_or_default();
    let after = before.apply_patch(&patch, batch.log_index(), batch.log_version(), now)?;
    let to_row = |state: &ConsentState| {
        if has_times {
            state.to_row()
        } else {
            ConsentRow { answered_ms: Vec::new(), ..state.to_row() }
        }
    };
    if to_row(&after) != to_row(&before) {
        writer.put_consent(batch, to_row(&after))?;
    }
    if after.left_at.is_some() && before.left_at.is_none() {
        event_rows::uncount_events(batch, writer, usize::MAX)?;
        if let Some(record) = &mut writer.record {
            record.counted_days.clear();
        }
    }
    let is_back = before.left_at.is_some() && after.left_at.is_none();
    if is_back && batch.log_version() >= LogVersion::PERSONS {
        links::record_return(batch, writer)?;
    }
    Ok(CommandOutcome { consent: Some(after), ..CommandOutcome::default() })
}

fn put_interests(
    batch: &mut CommandBatch<'_, '_>,
    writer: &mut UserWriter,
    row: InterestsRow,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    let row = DeclaredInterests::from(row).to_row()?;
    batch.put_sealed(&writer.key, writer.row_key(UsersRowKind::Interests), &row)?;
    if let Some(record) = &mut writer.record
        && batch.log_version() >= LogVersion::CHOICE_RECORD
    {
        record.interests_ms = Some(now.0);
    }
    Ok(CommandOutcome::default())
}
