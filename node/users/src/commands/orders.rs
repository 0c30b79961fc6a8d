//! The records about orders, which name no user: the deduplication hashes by which each line counts once, and the number
//! of different buyers in one import.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::limits::ORDER_LINES_MAX;
use bailiwick_core::policy::SupportFloor;
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::store::{
    AggregateEvent, CounterRecord, JointBuyers, LineOutcome, LineState, OrderMarkRecord,
    OrderSpanRecord, OrdersChange,
};
use bailiwick_raft::types::LogVersion;

use super::anonymous_events::insert_dedup_hash;
use crate::records::command_batch::CommandBatch;
use crate::records::counters::{counter_key, day_of, locate_counter};
use crate::records::event::UserEvent;
use crate::records::outcome::{ApplyError, CommandOutcome, CommandRefusal};
use crate::records::schema::{FORMAT, UsersRecordKind, kind_key, pair_key};

pub(super) fn apply(
    batch: &mut CommandBatch<'_, '_>,
    change: &OrdersChange,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    let marked_day = day_of(now).unwrap_or_default();
    for line in &change.lines {
        let key = UsersRecordKind::OrderHash.named_key(&line.hash);
        let new = OrderMarkRecord {
            format: FORMAT,
            day: line.day,
            state: line.state,
            marked_day,
            is_renumbered: line.is_renumbered
                && batch.log_version() >= LogVersion::RENUMBERED_ORDERS,
        };
        let row = match batch.get_plain::<OrderMarkRecord>(&key)? {
            Some(_) if new.state() == LineState::Claimed => continue,
            Some(row) if row.state() != LineState::Claimed => {
                OrderMarkRecord { state: row.state.max(line.state), ..row }
            }
            _ => new,
        };
        batch.put_plain(key, &row)?;
    }
    for JointBuyers { key, people } in &change.buyers {
        let counters =
            [UsersRecordKind::Counter, UsersRecordKind::Pair, UsersRecordKind::KindCounter];
        if UsersRecordKind::from_key(key).is_none_or(|kind| !counters.contains(&kind)) {
            return Err(CommandRefusal::malformed("buyers belong to a counter").into());
        }
        let at_ms = i64::from(marked_day) * DAY_MS;
        let new = CounterRecord { format: FORMAT, at_ms, ..CounterRecord::default() };
        let key = match UsersRecordKind::Counter.read_name(key) {
            Some(item) => locate_counter(batch, item)?,
            None => key.clone(),
        };
        let row = batch.get_plain(&key)?.unwrap_or(new);
        let joint_people = row.joint_people.max(*people);
        batch.put_plain(key, &CounterRecord { joint_people, ..row })?;
    }
    Ok(CommandOutcome::default())
}

/// Tells `outcome` of the line of an aggregate purchase.
pub(super) fn note_counted_line(
    batch: &mut CommandBatch<'_, '_>,
    day: u32,
    event: &AggregateEvent,
    is_new: bool,
    outcome: &mut CommandOutcome,
) -> Result<(), ApplyError> {
    if let Some(line) = event.order_line
        && batch.log_version() >= LogVersion::ORDER_CLAIMS
    {
        let effect = match &event.claim_mark {
            _ if !is_new => LineOutcome::Repeated,
            Some(mark) if insert_dedup_hash(batch, day, mark)? => LineOutcome::First,
            _ => LineOutcome::New,
        };
        outcome.lines.entry(line).or_insert(effect);
    }
    Ok(())
}

/// Marks a sale in the revenue of a day, or the answer to a result. Returns whether it is new.
pub(super) fn mark_sale(
    batch: &mut CommandBatch<'_, '_>,
    mark: &[u8],
    day: u32,
) -> Result<bool, ApplyError> {
    let key = UsersRecordKind::OrderHash.named_key(mark);
    if batch.contains_key(&key) {
        return Ok(false);
    }
    let state = LineState::Claimed.into();
    batch.put_plain(
        key,
        &OrderMarkRecord { format: FORMAT, day, state, marked_day: day, is_renumbered: false },
    )?;
    Ok(true)
}

/// Widens the span of expired deduplication hashes by one that is about to go. An order of these days counts as seen.
pub(super) fn note_expired_hash(
    batch: &mut CommandBatch<'_, '_>,
    key: &[u8],
) -> Result<(), ApplyError> {
    // A browser's claim says nothing about the shop's other orders of that day.
    let stated =
        batch.get_plain::<OrderMarkRecord>(key)?.filter(|row| row.state() != LineState::Claimed);
    let Some(OrderMarkRecord { day, .. }) = stated else { return Ok(()) };
    let at = UsersRecordKind::OrderSpan.prefix();
    let first = OrderSpanRecord { format: FORMAT, first_day: day, last_day: day };
    let span = batch.get_plain(&at)?.unwrap_or(first);
    let first_day = span.first_day.min(day);
    let last_day = span.last_day.max(day);
    batch.put_plain(at, &OrderSpanRecord { first_day, last_day, ..span })
}

/// Counts the different buyers of each item, pair and pair of kinds among the users of one import.
#[derive(Default)]
pub struct BuyerCensus(Vec<UserPurchases>);

struct UserPurchases {
    linked: Vec<UserEvent>,
    counted: Vec<UserEvent>,
}

#[derive(Default)]
struct CountedBuyers {
    people: u32,
    linked_people: u32,
}

impl BuyerCensus {
    /// Adds the purchases of one more user, of which the `linked` ones are stored with that user.
    pub fn add_user(&mut self, linked: &[UserEvent], counted: &[UserEvent]) {
        self.0.push(UserPurchases { linked: linked.into(), counted: counted.into() });
    }

    /// Returns the counts that no other record proves: those of both sorts of buyers. None is below the least floor.
    pub fn into_joint_buyers(self) -> Vec<JointBuyers> {
        // Most imports have one sort of buyers, and need not list their pairs.
        if self.0.iter().all(|user| user.linked.is_empty())
            || self.0.iter().all(|user| user.counted.is_empty())
        {
            return Vec::new();
        }
        let mut counts = BTreeMap::<_, CountedBuyers>::new();
        for user in &self.0 {
            let linked = list_counters(&user.linked);
            for key in linked.union(&list_counters(&user.counted)) {
                let buyers = counts.entry(key.clone()).or_default();
                buyers.people += 1;
                buyers.linked_people += u32::from(linked.contains(key));
            }
        }
        let is_telling = |buyers: &CountedBuyers| {
            buyers.people >= SupportFloor::default().pair_min
                && (1..buyers.people).contains(&buyers.linked_people)
        };
        let telling = counts.into_iter().filter(|(_, buyers)| is_telling(buyers));
        telling.map(|(key, buyers)| JointBuyers { key, people: buyers.people }).collect()
    }
}

/// Returns the keys of the counters to which one user's purchases add.
fn list_counters(purchases: &[UserEvent]) -> BTreeSet<Vec<u8>> {
    let mut keys = BTreeSet::new();
    let mut orders = BTreeMap::<_, Vec<&UserEvent>>::new();
    for purchase in purchases {
        keys.insert(counter_key(purchase.item.as_str()));
        let lines = orders.entry(purchase.order.as_ref().ok_or(purchase.at)).or_default();
        if purchase.is_sensitive
            || lines.len() >= ORDER_LINES_MAX
            || lines.iter().any(|line| line.item == purchase.item)
        {
            continue;
        }
        for line in &*lines {
            keys.insert(pair_key(line.item.as_str(), purchase.item.as_str()));
            let kinds = line.item_kind.zip(purchase.item_kind);
            keys.extend(kinds.map(|(one, other)| kind_key(&[one, other])));
        }
        lines.push(purchase);
    }
    keys
}
