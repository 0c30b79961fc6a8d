//! Events without a link to their user. They leave counters of items, baskets, and deduplication hashes that lose
//! their meaning with the day's salt.

use bailiwick_core::ids::{EventId, ItemId, UnixMillis};
use bailiwick_core::limits::RIGHT_CLOCK_SKEW_MS_MAX;
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::store::{
    AggregateBody, AggregateEvent, AggregateEvents, BasketChange, CensusRecord, EventWitness,
    ExposureChange, OrderLine, OrderRecord, RevenueChange, SaltRecord, TallyChange,
    TestStateRecord, UsersRefusal,
};
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use super::baskets::BasketWriter;
use super::exposure::add_exposure;
use super::orders::{mark_sale, note_counted_line};
use super::tallies::{add_revenue, add_tally, add_to_census};
use super::test_states::merge_test_state;
use crate::crypto::{DataKey, UserKey};
use crate::records::command_batch::CommandBatch;
use crate::records::counters::{
    CountedUser, CounterChange, CountingPolicy, count_user, day_of, locate_counter,
    progress_to_unplayed,
};
use crate::records::event::{EventKind, UserEvent, check_event_count};
use crate::records::outcome::{ApplyError, CommandOutcome, CommandRefusal};
use crate::records::schema::{FORMAT, UsersRecordKind, dedup_hash_key, kind_key, pair_key};

/// The number of bytes of a deduplication hash.
const DEDUP_HASH_BYTES: usize = 16;
/// The most expired deduplication hashes that one command deletes. Their salt is deleted at once, so the deduplication
/// hashes mean nothing any more.
pub(super) const EXPIRED_HASHES_MAX: usize = 4096;
/// The same for a command that a request waits for. An event leaves two or three hashes, so a day's traffic deletes
/// those of the day before without getting slower. The daily scan takes the rest.
const EXPIRED_HASHES_PER_REQUEST: usize = 8;
/// The value of a deduplication hash that the shop has not brought yet.
const UNCONFIRMED_HASH: &[u8] = &[1];
/// The most items of an order that make pairs, up to log version 13.
const PLAIN_PAIR_LINES_MAX: usize = 20;

/// Counts events. An event that was already seen that day counts as a duplicate and changes nothing.
pub(crate) fn apply(
    batch: &mut CommandBatch<'_, '_>,
    change: &AggregateEvents,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    let day = change.day;
    if day_of(now) != Some(day) {
        return Err(
            CommandRefusal::malformed(format!("day {day} is not the day of the command")).into()
        );
    }
    let salt = salt_for_day(batch, change)?;
    let OpenBody { events, tallies, revenue, census, exposures, test_states, baskets, witness } =
        open_body(batch, change, &salt)?;
    let is_small = batch.log_version() >= LogVersion::SMALL_DELETIONS;
    delete_expired_hashes(
        batch,
        day,
        if is_small { EXPIRED_HASHES_PER_REQUEST } else { EXPIRED_HASHES_MAX },
    );
    let mut outcome = CommandOutcome::default();
    let mut purchases = Vec::new();
    for (event, item) in &events {
        let news = witness_hash(batch, dedup_hash_key(day, &event.event_mark), witness)?;
        note_counted_line(batch, day, event, news.is_some(), &mut outcome)?;
        if news == Some(witness) {
            outcome.accepted += 1;
        } else {
            outcome.duplicates += 1;
        }
        let Some(witness) = news else { continue };
        let has_orders = batch.log_version() >= LogVersion::ORDER_PAIRS;
        if event.weight > 0.0 {
            let has_customer = !baskets.as_ref().is_some_and(|change| change.lacks_customer);
            EventCounter { day, salt: &salt, witness, has_customer }
                .count_event(batch, event, item)?;
        }
        if event.weight > 0.0 && has_orders && event.order_mark.len() == DEDUP_HASH_BYTES {
            purchases.push(event);
        }
    }
    if let Some(change) = &baskets {
        let writer = BasketWriter { day, salt: &salt, change, witness };
        writer.add_purchases(batch, &purchases)?;
        writer.add_joint_buyers(batch)?;
        writer.seal_counters(batch)?;
    } else {
        purchases.iter().try_for_each(|event| count_pairs(batch, day, now, &salt, event))?;
    }
    for tally in &tallies {
        if admit_tally(batch, day, tally)? {
            outcome.accepted += 1;
            add_tally(batch, &salt, tally)?;
        } else {
            outcome.duplicates += 1;
        }
    }
    for change in &revenue {
        if insert_dedup_hash(batch, day, &change.mark)? {
            add_revenue(batch, change)?;
        }
    }
    add_to_census(batch, &census)?;
    for change in &exposures {
        add_exposure(batch, change)?;
    }
    for change in &test_states {
        merge_test_state(batch, change)?;
    }
    Ok(outcome)
}

/// Counts the events of one command for their items.
struct EventCounter<'a> {
    /// The day of the command.
    day: u32,
    salt: &'a DataKey,
    witness: EventWitness,
    has_customer: bool,
}

impl EventCounter<'_> {
    /// Counts a person once a day. The shop's events of earlier days add weight once for each day, as they would have live.
    fn count_event(
        &self,
        batch: &mut CommandBatch<'_, '_>,
        event: &AggregateEvent,
        item: &ItemId,
    ) -> Result<(), ApplyError> {
        let day = self.day;
        let event_day = event.day.min(day);
        let counted_day =
            if batch.log_version() >= LogVersion::EVENT_DAYS { event_day } else { day };
        let day_hash = self.salt.keyed_hash("day", &[&event.person_mark, &event_day.to_be_bytes()]);
        let is_new_day = counted_day < day
            && self.witness == EventWitness::Shop
            && insert_dedup_hash(batch, day, &day_hash)?;
        let news = witness_hash(batch, dedup_hash_key(day, &event.person_mark), self.witness)?;
        let user = match news {
            Some(_) if self.has_customer => {
                let has_days = batch.log_version() >= LogVersion::ORDER_PAIRS;
                CountedUser::Anonymous { day, event_day: has_days.then_some(event_day) }
            }
            _ => CountedUser::Unknown,
        };
        let is_repeat = news.is_none() && !is_new_day;
        let unplayed = self.note_unplayed(batch, event, &day_hash, is_repeat)?;
        if is_repeat && unplayed == 0.0 {
            return Ok(());
        }
        let weight = if is_repeat { 0.0 } else { event.weight };
        let witness = news.unwrap_or(self.witness);
        let at = UnixMillis(i64::from(counted_day) * DAY_MS);
        let key = locate_counter(batch, item.as_str())?;
        count_user(batch, key, &CounterChange { user, witness, weight, unplayed, at })
    }

    /// Keeps for the day how much of an item a person has left unplayed, so that a later report can lower it. Returns the
    /// change of the counter.
    fn note_unplayed(
        &self,
        batch: &mut CommandBatch<'_, '_>,
        event: &AggregateEvent,
        day_hash: &[u8],
        is_repeat: bool,
    ) -> Result<f64, ApplyError> {
        if batch.log_version() < LogVersion::PLAY_PROGRESS || !is_repeat && event.unplayed == 0.0 {
            return Ok(0.0);
        }
        let key = dedup_hash_key(self.day, &self.salt.keyed_hash("unplayed", &[day_hash]));
        let mut before = 0.0;
        if is_repeat {
            let stored = batch.get(&key).and_then(|row| row.first_chunk().copied());
            before = stored.map_or(0.0, f64::from_le_bytes);
            if event.unplayed >= before {
                return Ok(0.0);
            }
        }
        batch.put(key, event.unplayed.to_le_bytes().into())?;
        Ok(event.unplayed - before)
    }
}

/// Marks a reaction or an answer. Returns false for a repeated one, and once the list has as many reactions of its kind
/// as it had items.
fn admit_tally(
    batch: &mut CommandBatch<'_, '_>,
    day: u32,
    tally: &TallyChange,
) -> Result<bool, ApplyError> {
    if let Some(mark) = &tally.answer_mark
        && batch.log_version() >= LogVersion::FEEDBACK
    {
        return mark_sale(batch, mark, day);
    }
    if tally.mark.is_empty() {
        return Ok(true);
    }
    let is_bounded = batch.log_version() >= LogVersion::SALES && !tally.list_mark.is_empty();
    let items = match tally.label.as_ref().and_then(|label| label.items) {
        Some(items) if is_bounded => items,
        _ => return insert_dedup_hash(batch, day, &tally.mark),
    };
    let key = dedup_hash_key(day, &tally.list_mark);
    let taken =
        batch.get(&key).and_then(|row| row.first_chunk().copied()).map_or(0, u32::from_le_bytes);
    if taken >= items || !insert_dedup_hash(batch, day, &tally.mark)? {
        return Ok(false);
    }
    batch.put(key, (taken + 1).to_le_bytes().into()).map(|()| true)
}

/// Adds a purchase to its order, and counts its kind, and its pairs with each earlier line. The order is kept for the
/// day, so its lines may come in several requests. A user counts once a day for each. Baskets replace this from log
/// version 14 on.
fn count_pairs(
    batch: &mut CommandBatch<'_, '_>,
    day: u32,
    now: UnixMillis,
    salt: &DataKey,
    event: &AggregateEvent,
) -> Result<(), ApplyError> {
    let key = dedup_hash_key(day, &event.order_mark);
    let mut lines = batch.get_sealed::<OrderRecord>(salt, &key)?.unwrap_or_default().lines;
    if lines.len() >= PLAIN_PAIR_LINES_MAX || lines.iter().any(|line| line.item == event.item) {
        return Ok(());
    }
    let kind = if batch.log_version() >= LogVersion::SALES { event.kind } else { None };
    let kind_mark = kind.map(|_| event.kind_mark.clone()).unwrap_or_default();
    let mut count_once = |dedup_hash: &[u8], key| {
        if insert_dedup_hash(batch, day, dedup_hash)? {
            let user = CountedUser::Anonymous { day, event_day: None };
            count_user(batch, key, &CounterChange::confirmed(user, now))?;
        }
        Ok::<_, ApplyError>(())
    };
    let join_dedup_hashes =
        |one: &[u8], other: &[u8]| salt.keyed_hash("pair", &[one.min(other), one.max(other)]);
    if let Some(kind) = kind {
        count_once(&kind_mark, kind_key(&[kind]))?;
    }
    for line in &lines {
        let dedup_hash = join_dedup_hashes(&line.person_mark, &event.person_mark);
        count_once(&dedup_hash, pair_key(&line.item, &event.item))?;
        if let Some((one, other)) = line.kind.zip(kind) {
            count_once(&join_dedup_hashes(&line.kind_mark, &kind_mark), kind_key(&[one, other]))?;
        }
    }
    let item = event.item.clone();
    let person_mark = event.person_mark.clone();
    lines.push(OrderLine { item, person_mark, kind, kind_mark });
    batch.put_sealed(salt, key, &OrderRecord { format: FORMAT, lines })
}

/// Decodes the outcome of a command that [`crate::CommandBuilder::record_anonymous_events`] built. The builder
/// has checked the events. So if a group calls the command malformed, only its day is wrong: midnight has passed. The
/// command must then be built again.
///
/// # Errors
/// [`CommandRefusal`] if the command changed nothing.
pub fn decode_anonymous_outcome(outcome: &[u8]) -> Result<CommandOutcome, CommandRefusal> {
    CommandOutcome::decode(outcome).map_err(|refusal| match refusal.code {
        UsersRefusal::Malformed => CommandRefusal::wrong_salt(refusal.reason),
        _ => refusal,
    })
}

/// Returns the time for which to build a command on its `attempt`th try, from 0. Around midnight, the leader's clock
/// may be on another day than this node's. The second and the third try cover both neighboring days.
pub fn retry_time(now: UnixMillis, attempt: usize) -> UnixMillis {
    match attempt % 3 {
        0 => now,
        1 => now.plus_ms(RIGHT_CLOCK_SKEW_MS_MAX),
        _ => now.plus_ms(-RIGHT_CLOCK_SKEW_MS_MAX),
    }
}

/// Returns the day's salt. On a new day, the command's salt becomes the day's salt. Later commands must bring
/// that one.
fn salt_for_day(
    batch: &mut CommandBatch<'_, '_>,
    change: &AggregateEvents,
) -> Result<DataKey, ApplyError> {
    let wrapped =
        change.salt.as_ref().ok_or_else(|| CommandRefusal::malformed("there is no salt"))?;
    let key = UsersRecordKind::Salt.prefix();
    let stored: Option<SaltRecord> = batch.get_plain(&key)?;
    match &stored {
        Some(row) if row.day > change.day => {
            return Err(CommandRefusal::wrong_salt(format!("day {} is over", change.day)).into());
        }
        Some(row) if row.day == change.day && row.salt.as_ref() != Some(wrapped) => {
            return Err(
                CommandRefusal::wrong_salt(format!("day {} has another salt", change.day)).into()
            );
        }
        _ => (),
    }
    let salt = batch.cipher.unwrap_salt(change.day, wrapped)?;
    if stored.is_none_or(|row| row.day < change.day) {
        let row = SaltRecord { format: FORMAT, day: change.day, salt: Some(wrapped.clone()) };
        batch.put_plain(key, &row)?;
    }
    Ok(salt)
}

/// The content of a command.
struct OpenBody {
    events: Vec<(AggregateEvent, ItemId)>,
    tallies: Vec<TallyChange>,
    revenue: Vec<RevenueChange>,
    census: Vec<CensusRecord>,
    exposures: Vec<ExposureChange>,
    test_states: Vec<TestStateRecord>,
    baskets: Option<BasketChange>,
    witness: EventWitness,
}

fn open_body(
    batch: &CommandBatch<'_, '_>,
    change: &AggregateEvents,
    salt: &DataKey,
) -> Result<OpenBody, ApplyError> {
    let sealed =
        change.body.as_ref().ok_or_else(|| CommandRefusal::malformed("there is no body"))?;
    let plain = salt.open_body(&batch.cipher.day_context(change.day), sealed)?;
    let body = AggregateBody::decode(plain.as_slice())
        .map_err(|_| CommandRefusal::malformed("the events could not be read"))?;
    check_event_count(body.events.len())?;
    let has_witness = batch.log_version() >= LogVersion::COUNT_RELEASE;
    let witness = if has_witness { body.witness() } else { EventWitness::Shop };
    // A replica of an earlier release would skip the field.
    let tallies = if batch.log_version() >= LogVersion::REPORT { body.tallies } else { Vec::new() };
    let revenue = if batch.log_version() >= LogVersion::SALES { body.revenue } else { Vec::new() };
    let census =
        if batch.log_version() >= LogVersion::REPORT_CELLS { body.census } else { Vec::new() };
    check_event_count(tallies.len().max(revenue.len()).max(census.len()))?;
    let has_feedback = batch.log_version() >= LogVersion::FEEDBACK;
    let exposures = if has_feedback { body.exposures } else { Vec::new() };
    let test_states = if has_feedback { body.test_states } else { Vec::new() };
    check_event_count(exposures.len().max(test_states.len()))?;
    let baskets = body.baskets.filter(|_| batch.log_version() >= LogVersion::BASKETS);
    let checked =
        body.events.into_iter().map(|event| check_event(&event).map(|item| (event, item)));
    Ok(OpenBody {
        events: checked.collect::<Result<_, CommandRefusal>>()?,
        tallies,
        revenue,
        census,
        exposures,
        test_states,
        baskets,
        witness,
    })
}

fn check_event(event: &AggregateEvent) -> Result<ItemId, CommandRefusal> {
    if event.person_mark.len() != DEDUP_HASH_BYTES || event.event_mark.len() != DEDUP_HASH_BYTES {
        return Err(CommandRefusal::malformed(format!("a mark has {DEDUP_HASH_BYTES} bytes")));
    }
    if ![event.weight, event.unplayed].iter().all(|share| (0.0..=1.0).contains(share)) {
        return Err(CommandRefusal::malformed("a weight is not within 0 and 1"));
    }
    ItemId::new(event.item.as_str()).map_err(|error| CommandRefusal::malformed(error.to_string()))
}

/// Sets a deduplication hash. Returns whether it is new.
pub(super) fn insert_dedup_hash(
    batch: &mut CommandBatch<'_, '_>,
    day: u32,
    dedup_hash: &[u8],
) -> Result<bool, ApplyError> {
    let key = dedup_hash_key(day, dedup_hash);
    if batch.contains_key(&key) {
        return Ok(false);
    }
    batch.put(key, Vec::new()).map(|()| true)
}

/// Sets a deduplication hash for a witness. Returns the way in which its statement counts, or `None` if it says nothing new.
fn witness_hash(
    batch: &mut CommandBatch<'_, '_>,
    key: Vec<u8>,
    witness: EventWitness,
) -> Result<Option<EventWitness>, ApplyError> {
    let is_browser = witness == EventWitness::Browser;
    let news = match batch.get(&key) {
        None => witness,
        Some(value) if value == UNCONFIRMED_HASH && !is_browser => EventWitness::ShopAfterBrowser,
        Some(_) => return Ok(None),
    };
    batch.put(key, if is_browser { UNCONFIRMED_HASH.into() } else { Vec::new() })?;
    Ok(Some(news))
}

/// Deletes some deduplication hashes of the days before `day`. Returns whether more may be left.
pub(super) fn delete_expired_hashes(
    batch: &mut CommandBatch<'_, '_>,
    day: u32,
    limit: usize,
) -> bool {
    let old = batch.stored_keys(&dedup_hash_key(0, &[]), &dedup_hash_key(day, &[]), limit);
    for key in &old {
        batch.delete(key.to_vec());
    }
    old.len() == limit
}

/// Returns the deduplication hash of an event that is no line of an order.
pub(crate) fn hash_counted_event(salt: &DataKey, user: &UserKey, id: &EventId) -> [u8; 16] {
    salt.keyed_hash("event", &[user.as_bytes(), id.as_str().as_bytes()])
}

/// Replaces an event's user by deduplication hashes under a day's salt. Without the order's id, the time stands for it.
pub(super) fn anonymize_event(
    salt: &DataKey,
    user: &UserKey,
    event: &UserEvent,
    counting: CountingPolicy,
) -> AggregateEvent {
    let dedup_hash = |what, part: &[u8]| salt.keyed_hash(what, &[user.as_bytes(), part]).to_vec();
    let order_line = event.order_line.filter(|_| event.undo.is_none());
    AggregateEvent {
        item: event.item.to_string(),
        weight: if event.is_positive() && counting != CountingPolicy::Uncounted {
            1.0
        } else {
            0.0
        },
        unplayed: event.progress.map_or(0.0, progress_to_unplayed),
        person_mark: dedup_hash("person", event.item.as_str().as_bytes()),
        event_mark: match order_line {
            Some(line) => dedup_hash("line", &line.to_be_bytes()),
            None => hash_counted_event(salt, user, &event.id).to_vec(),
        },
        order_line,
        claim_mark: (order_line.is_some() && counting == CountingPolicy::Unconfirmed)
            .then(|| dedup_hash("claim", event.item.as_str().as_bytes())),
        day: day_of(event.at).unwrap_or_default(),
        order_mark: match (event.kind, &event.order) {
            _ if event.is_sensitive => Vec::new(),
            (EventKind::Purchase, Some(order)) => dedup_hash("order", order.as_str().as_bytes()),
            (EventKind::Purchase, None) => dedup_hash("moment", &event.at.0.to_be_bytes()),
            _ => Vec::new(),
        },
        kind: event.item_kind,
        kind_mark: event
            .item_kind
            .map(|kind| dedup_hash("kind", &kind.to_be_bytes()))
            .unwrap_or_default(),
    }
}
