//! Applies one command of a user shard: decodes it, and computes the records to write.

use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::store::person_body::Change as Body;
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::store::{
    ChangeOrigin, ConsentChange, ConsentRecord, InterestsRecord, LinkedEvents, PersonBody,
    PersonChange, TombstoneRecord, UsersCommand, UsersRefusal,
};
use bailiwick_raft::store::machine::{CommandDecodeError, CommandPosition, StateView};
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use super::restored_part::{AppliedPart, keep_wishes};
use super::undo::is_moved_undo;
use super::user_writer::{ProposedKey, UserWriter};
use super::{
    anonymous_events, cases, domain_order, erase, event_records, expire, key_renewal, links,
    log_heads, orders, outbox, reset, shop, slices, tallies, transfer, user_events,
};
use crate::PurposeSwitches;
use crate::crypto::{DEFAULT_TENANT, UserKey};
use crate::records::command_batch::{CommandBatch, CommandWrites};
use crate::records::consent::{ConsentPatch, DeclaredInterests, PatchContext, PrivacyChoices};
use crate::records::outcome::{ApplyError, CommandOutcome, CommandRefusal};
use crate::records::record_cipher::RecordCipher;
use crate::records::schema::{FORMAT, UsersRecordKind};
use crate::records::tombstone::{EventArrival, OpenTombstone, tombstone_key};

/// Decodes a command, and checks that this version supports its format and tenant.
pub(crate) fn decode_command(bytes: &[u8]) -> Result<UsersCommand, CommandRefusal> {
    let command = UsersCommand::decode(bytes)
        .map_err(|_| CommandRefusal::malformed("the command could not be read"))?;

    if command.format == 0 {
        return Err(CommandRefusal::malformed("the command has no format"));
    }
    if command.format > FORMAT {
        return Err(CommandRefusal::newer_format(command.format, FORMAT));
    }
    if command.tenant != DEFAULT_TENANT {
        return Err(CommandRefusal::malformed(format!("tenant {} is not known", command.tenant)));
    }
    if command.change.is_none() {
        return Err(CommandRefusal::unknown_change());
    }
    if command.at_ms < 0 {
        return Err(CommandRefusal::malformed("the command's time is before 1970"));
    }
    Ok(command)
}

/// Decodes one part of a shared command. `at_ms` is the time of the shared command, which replaces the part's own.
pub(crate) fn decode_part(part: &[u8], at_ms: i64) -> Result<UsersCommand, CommandRefusal> {
    let command = decode_command(part)?;
    match command.change {
        Some(Change::Person(_) | Change::Aggregate(_)) => Ok(UsersCommand { at_ms, ..command }),
        _ => Err(CommandRefusal::malformed("this change can't share a command")),
    }
}

/// Computes the writes and the outcome of a command. It only reads the state, and leaves the writing to the caller.
pub(crate) fn apply_command(
    cipher: &RecordCipher,
    at: CommandPosition,
    command: &UsersCommand,
    view: &StateView<'_>,
    part: AppliedPart,
) -> Result<(CommandWrites, Result<CommandOutcome, CommandRefusal>), ApplyError> {
    let now = UnixMillis(command.at_ms);
    let restored_until = match part {
        AppliedPart::WishesAfter(time) if now > time => Some(time),
        _ => None,
    };

    let mut batch = CommandBatch::new(cipher, view, at);
    if command.doubts_future_times {
        batch.doubt_times_after(now);
    }
    let refusal = match apply_change(&mut batch, command, now, restored_until) {
        Ok(outcome) => return Ok((batch.into_writes(), Ok(outcome))),
        Err(ApplyError::Refused(refusal)) => refusal,
        Err(error) => return Err(error),
    };

    if refusal.code == UsersRefusal::Newer && at.log_version >= LogVersion::INSTRUCTIONS {
        CommandDecodeError::Newer.halt_if_newer(at, view);
    }

    // This is the only refusal that writes anything.
    if let Some(Change::Person(change)) = &command.change
        && refusal.code == UsersRefusal::Erased
        && at.log_version >= LogVersion::EXPIRY
    {
        note_refused_key(&mut batch, &parse_user_key(&change.row_key)?)?;
        return Ok((batch.into_writes(), Err(refusal)));
    }
    Err(ApplyError::Refused(refusal))
}

/// Dispatches a command by the kind of its change. A change that is newer than the log's version is refused.
///
/// `restored_until` is the time of a point-in-time restore, if the command is later than that. Only the user's privacy
/// requests and key renewals are then applied.
fn apply_change(
    batch: &mut CommandBatch<'_, '_>,
    command: &UsersCommand,
    now: UnixMillis,
    restored_until: Option<UnixMillis>,
) -> Result<CommandOutcome, ApplyError> {
    let Some(change) = &command.change else {
        return Err(CommandRefusal::unknown_change().into());
    };
    let version = batch.log_version();
    let is_rolled_back = restored_until.is_some();

    match change {
        Change::Aggregate(_) | Change::Census(_) | Change::Orders(_) if is_rolled_back => {
            Ok(CommandOutcome::default())
        }
        Change::Expire(change) if is_rolled_back && !change.is_reset => {
            // A restore must not bring back old keys, because they may have been stolen.
            key_renewal::renew_keys(batch, &change.renewals)?;
            Ok(CommandOutcome::default())
        }
        Change::Reset(change) if version >= LogVersion::CHOICE_RECORD => {
            reset::apply(batch, change, now)
        }
        Change::Person(change) => change_user(batch, change, now, restored_until),
        Change::Aggregate(change) => anonymous_events::apply(batch, change, now),
        Change::Erase(change) => erase::apply(batch, change, now),
        Change::Erased(change) => erase::record_slice_erasure(batch, change, now),
        Change::Expire(change) if version >= LogVersion::EXPIRY => {
            expire::apply(batch, change, now)
        }
        Change::Outbox(change) if version >= LogVersion::OUTBOX => {
            outbox::apply(batch, change, now)
        }
        Change::Forwarding(change) if version >= LogVersion::CHOICE_RECORD => {
            links::change_forwarding(batch, change)
        }
        Change::DropSlice(change) if version >= LogVersion::RECORD_OWNERS => {
            slices::drop_slice(batch, change, now)
        }
        Change::DeskCase(change) if version >= LogVersion::RIGHTS => {
            cases::record_case(batch, change)
        }
        Change::LogHead(chain_head) if version >= LogVersion::RIGHTS => {
            log_heads::extend_head(batch, chain_head)
        }
        Change::Census(change) if version >= LogVersion::RIGHTS => {
            tallies::add_to_census(batch, &change.cells)
        }
        Change::Statement(statement) if version >= LogVersion::DOMAIN_ORDER => {
            domain_order::append_statement(batch, statement)
        }
        Change::HomeLearning(learning) if version >= LogVersion::DOMAIN_ORDER => {
            domain_order::replace_learning(batch, learning)
        }
        Change::Shop(change) if version >= LogVersion::SHOP => shop::replace_shop(batch, change),
        Change::Orders(change) if version >= LogVersion::SALES => orders::apply(batch, change, now),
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
        | Change::Shared(_) => Err(CommandRefusal::unknown_change().into()),
    }
}

/// Notes in the tombstone that a refused command has put the user's erased key into the Raft log again. The erasure is
/// only complete once that log entry is gone too.
pub(super) fn note_refused_key(
    batch: &mut CommandBatch<'_, '_>,
    user: &UserKey,
) -> Result<(), ApplyError> {
    let key = tombstone_key(user);
    let Some(tombstone) = batch.get_plain::<TombstoneRecord>(&key)? else {
        return Ok(());
    };
    batch.put_plain(key, &TombstoneRecord { refused_index: batch.log_index(), ..tombstone })
}

/// Decrypts and applies a change of one user's data.
fn change_user(
    batch: &mut CommandBatch<'_, '_>,
    change: &PersonChange,
    now: UnixMillis,
    restored_until: Option<UnixMillis>,
) -> Result<CommandOutcome, ApplyError> {
    let user = parse_user_key(&change.row_key)?;
    let tombstone = batch.get_plain(&tombstone_key(&user))?;
    let erasure = OpenTombstone::from_record(batch.cipher, &user, tombstone, now)?;
    erasure.check_epoch(change)?;

    let (proposed_key, decrypted) = decrypt_change(batch.cipher, &user, change)?;
    let mut body = decrypted.change.ok_or_else(CommandRefusal::unknown_change)?;
    let version = batch.log_version();
    if let Some(until) = restored_until {
        let has_remainder = keep_wishes(&mut body, change.origin(), until, version);
        if !has_remainder {
            return Ok(CommandOutcome::default());
        }
    }

    // A change that is passed on from a linked id never creates a user.
    let origin =
        if version >= LogVersion::PERSONS { change.origin() } else { ChangeOrigin::Request };
    if origin == ChangeOrigin::Link && !is_user_stored(batch, &user) {
        return Ok(CommandOutcome::default());
    }

    let requested_at = UnixMillis(change.asked_ms);
    if let Body::Events(events) = &body {
        let context = ChangeContext { proposed_key, origin, erasure: &erasure, requested_at };
        return record_events(batch, &user, events, context, now);
    }

    if !(is_refusal(&body) && erasure.is_in_future(batch)) {
        erasure.check_not_erased_since(requested_at)?;
    }
    let mut writer = UserWriter::open_or_create(batch, &user, proposed_key, origin, None, now)?;
    if !is_staff_reply(&body) {
        writer.note_use(now);
    }

    let outcome = match body {
        Body::Consent(change) => put_consent(batch, &mut writer, &change, &erasure, now)?,
        Body::Interests(interests) => put_interests(batch, &mut writer, interests, now)?,
        Body::Profile(profile) if version >= LogVersion::CHOICE_RECORD => transfer::add_profile(
            batch,
            &mut writer,
            profile,
            erasure.history_deleted_until(),
            now,
        )?,
        Body::Slice(note) => {
            links::record_slice(batch, &writer, &note)?;
            CommandOutcome::default()
        }
        Body::Merged(others) if version >= LogVersion::MERGES => {
            links::record_merge(batch, &mut writer, others, now)?;
            CommandOutcome::default()
        }
        Body::Complaint(complaint) if version >= LogVersion::RIGHTS => {
            cases::record_complaint(batch, &writer, complaint)?
        }
        Body::ResidentHome(change) if version >= LogVersion::RECORD_OWNERS => {
            slices::correct_home(batch, &mut writer, change)?
        }
        Body::Merged(_) | Body::Complaint(_) | Body::Profile(_) | Body::ResidentHome(_) => {
            return Err(CommandRefusal::unknown_change().into());
        }
        // Handled above.
        Body::Events(_) => CommandOutcome::default(),
    };

    writer.finish(batch, now)?;
    Ok(outcome)
}

fn is_user_stored(batch: &CommandBatch<'_, '_>, user: &UserKey) -> bool {
    batch.contains_key(&UsersRecordKind::Key.user_record_key(user))
}

fn is_refusal(body: &Body) -> bool {
    let Body::Consent(change) = body else { return false };
    ConsentPatch::from_change(change).is_ok_and(|patch| patch.only_refuses())
}

/// Returns whether a change is only staff's reply to a complaint, which doesn't count as activity of the user.
fn is_staff_reply(body: &Body) -> bool {
    match body {
        Body::Complaint(change) => {
            change.complaint.iter().all(|complaint| complaint.text.is_empty())
        }
        _ => false,
    }
}

pub(super) fn parse_user_key(bytes: &[u8]) -> Result<UserKey, CommandRefusal> {
    bytes
        .try_into()
        .map(UserKey::from_bytes)
        .map_err(|_| CommandRefusal::malformed("a user key has 32 bytes"))
}

/// Unwraps the command's data key, and decrypts the body with it.
fn decrypt_change(
    cipher: &RecordCipher,
    user: &UserKey,
    change: &PersonChange,
) -> Result<(ProposedKey, PersonBody), ApplyError> {
    let wrapped_key =
        change.key.clone().ok_or_else(|| CommandRefusal::malformed("there is no key"))?;
    let ciphertext =
        change.body.as_ref().ok_or_else(|| CommandRefusal::malformed("there is no body"))?;

    let key = cipher.unwrap_data_key(user, &wrapped_key)?;
    let plaintext = key.open_body(&cipher.body_context(user), ciphertext)?;
    let body = PersonBody::decode(plaintext.as_slice())
        .map_err(|_| CommandRefusal::malformed("the body could not be read"))?;
    Ok((ProposedKey { wrapped_key, key }, body))
}

/// The facts that decide whether a change may create its user, and how.
struct ChangeContext<'a> {
    proposed_key: ProposedKey,
    origin: ChangeOrigin,
    erasure: &'a OpenTombstone,
    requested_at: UnixMillis,
}

/// Records the events, except those from before an erasure.
fn record_events(
    batch: &mut CommandBatch<'_, '_>,
    user: &UserKey,
    command: &LinkedEvents,
    context: ChangeContext<'_>,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    let ChangeContext { proposed_key, origin, erasure, requested_at } = context;
    let log_version = batch.log_version();

    let parsed = user_events::parse_events(command, log_version, now)?;
    let parsed_count = parsed.len();
    let arrival = EventArrival { origin, requested_at, log_version };
    let events = user_events::without_erased(batch, erasure, parsed, arrival)?;
    let erased = u32::try_from(parsed_count.saturating_sub(events.len())).unwrap_or(u32::MAX);

    // Events or facts from before the erasure must not create the user again.
    let is_late =
        log_version >= LogVersion::ERASURE_CAUSES && erasure.is_erased_after(requested_at);
    if events.is_empty() && (erased > 0 || is_late) {
        return Ok(CommandOutcome { erased, ..CommandOutcome::default() });
    }

    // Undos alone must not create a user either, since there is nothing to take back.
    let has_only_undos = !events.is_empty()
        && events.iter().all(|event| event.undo.is_some() && !is_moved_undo(batch, origin, event));
    if has_only_undos && !is_user_stored(batch, user) {
        let undos = u32::try_from(events.len()).unwrap_or(u32::MAX);
        return Ok(CommandOutcome {
            accepted: undos,
            unmatched: undos,
            erased,
            ..CommandOutcome::default()
        });
    }

    let items = user_events::list_added_items(&events);
    let mut writer = UserWriter::open_or_create(batch, user, proposed_key, origin, items, now)?;
    // Facts without events count as activity too. Otherwise their retention period would never start.
    if events.is_empty() {
        writer.note_use(now);
    }
    let outcome = user_events::apply(batch, &mut writer, &events, command, now)?;
    writer.finish(batch, now)?;
    Ok(CommandOutcome { erased, ..outcome })
}

fn put_consent(
    batch: &mut CommandBatch<'_, '_>,
    writer: &mut UserWriter,
    change: &ConsentChange,
    erasure: &OpenTombstone,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    let version = batch.log_version();
    let mut patch = ConsentPatch::from_change(change)?;
    if version < LogVersion::ANSWER_TIMES {
        patch.carried_times = None;
    }
    if version < LogVersion::RECORD_OWNERS {
        patch.purposes = PurposeSwitches::default();
    }
    if version < LogVersion::IMPORTED_ANSWERS {
        patch.imported = None;
    }

    let before = match writer.read_consent(batch)? {
        Some(stored) => PrivacyChoices::from_record(&stored)
            .map_err(|error| CommandRefusal::malformed(error.to_string()))?,
        None => PrivacyChoices::default(),
    };
    let context = PatchContext {
        revision: batch.log_index(),
        version,
        changed_at: now,
        doubts_future_times: batch.doubts_future_times(),
        is_erased: erasure.row().is_some_and(|row| row.wished_ms() > 0),
    };
    let after = before.apply_patch(&patch, context)?;
    let encoded = encode_consent(&after, version);
    if encoded != encode_consent(&before, version) {
        writer.put_consent(batch, encoded)?;
    }

    // A user who has moved to another domain no longer counts in this one.
    if before.left_at.is_none() && after.left_at.is_some() {
        event_records::uncount_events(batch, writer, usize::MAX)?;
        if let Some(head) = &mut writer.head {
            head.counted_days.clear();
        }
    }
    let has_returned = before.left_at.is_some() && after.left_at.is_none();
    if has_returned && version >= LogVersion::PERSONS {
        links::record_return(batch, writer)?;
    }

    Ok(CommandOutcome { consent: Some(after), ..CommandOutcome::default() })
}

/// Encodes the user's choices, without the fields that are newer than the log's version.
fn encode_consent(state: &PrivacyChoices, version: LogVersion) -> ConsentRecord {
    let mut encoded = state.to_record();
    if version < LogVersion::ANSWER_TIMES {
        encoded.answered_ms.clear();
    }
    encoded
}

fn put_interests(
    batch: &mut CommandBatch<'_, '_>,
    writer: &mut UserWriter,
    interests: InterestsRecord,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    let validated = DeclaredInterests::from(interests).to_record()?;
    batch.put_sealed(&writer.key, writer.record_key(UsersRecordKind::Interests), &validated)?;
    if let Some(head) = &mut writer.head
        && batch.log_version() >= LogVersion::CHOICE_RECORD
    {
        head.interests_ms = Some(now.0);
    }
    Ok(CommandOutcome::default())
}
