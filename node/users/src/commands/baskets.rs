//! Stores each aggregate order as one sealed basket. Readers derive the pairs, so 50 lines cost one record and not 1,225.
//!
//! INVARIANT: a buyer counts once a day for a pair. Only the buyer's record joins that buyer's orders, and it ends with the
//! day's salt. A basket keeps a bit for each pair that must not count its buyer again.

use std::collections::BTreeMap;

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::limits::ORDER_LINES_MAX;
use bailiwick_core::rng::hash_text;
use bailiwick_proto::store::{
    AggregateEvent, BasketChange, BasketKeyRecord, BasketLine, BasketRecord, BuyerOrder,
    BuyerRecord, CounterRecord, EventWitness, FormerCounter, JointBuyers, LineageRecord,
};
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use crate::crypto::DataKey;
use crate::records::command_batch::CommandBatch;
use crate::records::counters::{day_of, locate_counter};
use crate::records::outcome::{ApplyError, skip_damaged};
use crate::records::schema::{FORMAT, RECORD_BYTES_MAX, UsersRecordKind, dedup_hash_key};

/// This many pairs of the longest ids fit a record.
const PAIRS_PER_RECORD: usize = 160;
const _: () =
    assert!(ORDER_LINES_MAX == 50, "another number needs a log version, and a bit for each line");

/// Writes the baskets of one command.
pub(super) struct BasketWriter<'a> {
    pub(super) day: u32,
    pub(super) salt: &'a DataKey,
    pub(super) change: &'a BasketChange,
    pub(super) witness: EventWitness,
}

impl BasketWriter<'_> {
    /// Adds new purchases to their baskets. The lines of an order may come in several commands of one day.
    pub(super) fn add_purchases(
        &self,
        batch: &mut CommandBatch<'_, '_>,
        purchases: &[&AggregateEvent],
    ) -> Result<(), ApplyError> {
        if purchases.is_empty() {
            return Ok(());
        }
        let basket_key = self.store_key(batch)?;
        let empty = BasketRecord {
            format: FORMAT,
            lacks_customer: self.change.lacks_customer,
            divisions: count_divisions(batch)?,
            is_unconfirmed: self.witness == EventWitness::Browser,
            is_shareable: batch.log_version() >= LogVersion::SHARING,
            ..BasketRecord::default()
        };
        let buyer_at = dedup_hash_key(self.day, &self.name_record(&self.change.buyer_mark));
        let mut buyer: BuyerRecord = batch.get_sealed(self.salt, &buyer_at)?.unwrap_or_default();
        let mut orders = BTreeMap::<_, Vec<_>>::new();
        for purchase in purchases {
            orders.entry(&purchase.order_mark).or_default().push(*purchase);
        }
        for (mark, lines) in orders {
            // A full record has 3,000 lines or more. It bounds what one buyer can cost in a day.
            if buyer.encoded_len() >= RECORD_BYTES_MAX {
                break;
            }
            let at = UsersRecordKind::Basket.day_key(self.day, &self.name_record(mark));
            let mut basket = batch.get_sealed(&basket_key, &at)?.unwrap_or_else(|| empty.clone());
            for purchase in lines {
                basket.order_day = basket.order_day.max(purchase.day.min(self.day));
                add_line(&mut basket, &mut buyer, purchase);
            }
            batch.put_sealed(&basket_key, at, &basket)?;
        }
        batch.put_sealed(self.salt, buyer_at, &BuyerRecord { format: FORMAT, ..buyer })
    }

    /// A browser has records of its own. So it can neither add to the shop's basket, nor make a line of it a repeat.
    fn name_record(&self, mark: &[u8]) -> Vec<u8> {
        if self.witness == EventWitness::Browser {
            self.salt.keyed_hash("unconfirmed", &[mark]).into()
        } else {
            mark.into()
        }
    }

    /// Replaces plain counters by sealed ones. Each still expires by the day of its last count. A damaged pair goes.
    pub(super) fn seal_counters(&self, batch: &mut CommandBatch<'_, '_>) -> Result<(), ApplyError> {
        let is_of_orders = |key: &[u8]| {
            matches!(
                UsersRecordKind::from_key(key),
                Some(UsersRecordKind::Pair | UsersRecordKind::KindCounter)
            )
        };
        for key in self.change.counters_to_delete.iter().filter(|key| is_of_orders(key)) {
            batch.delete(key.clone());
        }
        let mut by_day = BTreeMap::<_, Vec<_>>::new();
        for key in &self.change.counters_to_seal {
            if let Some(item) = UsersRecordKind::Counter.read_name(key) {
                locate_counter(batch, item)?;
            } else if is_of_orders(key) {
                if let Some(row) = skip_damaged(batch.get_plain::<CounterRecord>(key))?.flatten() {
                    let day = day_of(UnixMillis(row.at_ms)).unwrap_or_default().min(self.day);
                    by_day
                        .entry(day)
                        .or_default()
                        .push(FormerCounter { key: key.clone(), row: Some(row) });
                }
                batch.delete(key.clone());
            }
        }
        for (day, counters) in by_day {
            let basket_key = self.store_key(batch)?;
            let divisions = count_divisions(batch)?;
            for counters in counters.chunks(PAIRS_PER_RECORD).map(<[FormerCounter]>::to_vec) {
                let row =
                    BasketRecord { format: FORMAT, counters, divisions, ..BasketRecord::default() };
                let hash = self.salt.keyed_hash("counters", &[&row.encode_to_vec()]);
                let name = [&hash[..], &self.day.to_be_bytes()].concat();
                batch.put_sealed(&basket_key, UsersRecordKind::Basket.day_key(day, &name), &row)?;
            }
        }
        Ok(())
    }

    /// Stores the buyers that an import has seen for pairs.
    pub(super) fn add_joint_buyers(
        &self,
        batch: &mut CommandBatch<'_, '_>,
    ) -> Result<(), ApplyError> {
        for joint_buyers in
            self.change.joint_buyers.chunks(PAIRS_PER_RECORD).map(<[JointBuyers]>::to_vec)
        {
            let basket_key = self.store_key(batch)?;
            let row = BasketRecord { format: FORMAT, joint_buyers, ..BasketRecord::default() };
            let name = self.salt.keyed_hash("joint buyers", &[&row.encode_to_vec()]);
            batch.put_sealed(
                &basket_key,
                UsersRecordKind::Basket.day_key(self.day, &name),
                &row,
            )?;
        }
        Ok(())
    }

    /// Returns the key of the day's baskets. The first command's wrapped copy stays for the readers.
    fn store_key(&self, batch: &mut CommandBatch<'_, '_>) -> Result<DataKey, ApplyError> {
        let at = UsersRecordKind::BasketKey.day_key(self.day, &[]);
        if !batch.contains_key(&at) {
            batch
                .put_plain(at, &BasketKeyRecord { format: FORMAT, key: self.change.key.clone() })?;
        }
        Ok(self.salt.derive_basket_key())
    }
}

fn count_divisions(batch: &CommandBatch<'_, '_>) -> Result<u32, ApplyError> {
    let lineage: Option<LineageRecord> = batch.get_plain(&UsersRecordKind::Lineage.prefix())?;
    Ok(lineage.map_or(0, |row| row.former_groups.len() as u32))
}

/// Adds a purchase to both records. If two short hashes collide, a pair passes for a repeat, which is the safe side.
fn add_line(basket: &mut BasketRecord, buyer: &mut BuyerRecord, purchase: &AggregateEvent) {
    if basket.lines.iter().any(|line| line.item == purchase.item) {
        return;
    }
    basket.line_count = basket.line_count.saturating_add(1);
    if basket.lines.len() >= ORDER_LINES_MAX {
        return;
    }
    let item = hash_text(&purchase.item) as u32;
    let kind = purchase.kind.map(|kind| kind as u32);
    let items = basket.lines.iter().map(|line| Some(hash_text(&line.item) as u32));
    let kinds = basket.lines.iter().map(|line| line.kind.map(|kind| kind as u32));
    let item_repeats = find_repeats(item, items, buyer.orders.iter().map(|order| &order.items));
    let kind_repeats = kind
        .map_or(0, |kind| find_repeats(kind, kinds, buyer.orders.iter().map(|order| &order.kinds)));
    basket.lines.push(BasketLine {
        item: purchase.item.clone(),
        kind: purchase.kind,
        item_repeats,
        kind_repeats,
    });

    let mark = purchase.order_mark.first_chunk().copied().map_or(0, u32::from_le_bytes);
    if let Some(order) = buyer.orders.iter_mut().rfind(|order| order.mark == mark) {
        order.items.push(item);
        order.kinds.extend(kind);
    } else {
        buyer.orders.push(BuyerOrder {
            mark,
            items: vec![item],
            kinds: kind.into_iter().collect(),
        });
    }
}

/// Returns a bit for each earlier line that one of the `orders` has beside `new`, and a last bit if one has `new` at all.
fn find_repeats<'a>(
    new: u32,
    earlier_lines: impl ExactSizeIterator<Item = Option<u32>>,
    orders: impl Iterator<Item = &'a Vec<u32>>,
) -> u64 {
    let mut repeats = 0;
    let mut companions = Vec::new();
    for order in orders.filter(|order| order.contains(&new)) {
        repeats = 1 << earlier_lines.len();
        // A second line of the same kind is a companion.
        for part in order.splitn(2, |hash| *hash == new) {
            companions.extend_from_slice(part);
        }
    }
    for (position, hash) in earlier_lines.enumerate() {
        repeats |= u64::from(hash.is_some_and(|hash| companions.contains(&hash))) << position;
        // Two earlier lines of one kind make the same pair.
        companions.extend(hash);
    }
    repeats
}
