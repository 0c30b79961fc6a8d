//! The popular items of each group, in memory. A count is released only if the whole domain has `k_min` users behind it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::ItemId;
use bailiwick_core::limits::LEADING_POPULAR_ITEMS_MAX;
use bailiwick_core::time::DAY_MS;
use bailiwick_learning::count_proven_users;
use bailiwick_proto::store::CounterRecord;
use bytes::Bytes;
use parking_lot::RwLock;

use crate::read::RecordReader;
use crate::records::counters::{HALF_LIFE_DAYS, PlayWeighting, fade_count};
use crate::records::record_cipher::{RecordCipher, decode_record};
use crate::records::schema::UsersRecordKind;

/// The number of records read at once during a reload.
const RECORDS_PER_PAGE: usize = 4096;

/// Returns the leading items that at least `k_min` users of these groups took, heaviest first. Each user is in one
/// group only, so the groups' counts add up.
pub fn release_popular_items<'a>(
    groups: impl Iterator<Item = &'a ItemPopularity>,
    k_min: u32,
) -> Vec<(ItemId, f64)> {
    let groups: Vec<_> = groups.map(|group| group.ranking.read()).collect();
    // Some group has at least its even share of an item's users.
    let share = k_min.div_ceil(u32::try_from(groups.len()).unwrap_or(u32::MAX).max(1));
    let named =
        groups.iter().flat_map(|group| group.top_counters(share, 2 * LEADING_POPULAR_ITEMS_MAX));
    let today = groups.iter().map(|group| group.newest_day).max().unwrap_or_default();
    let add_up = |item: &ItemId| {
        let counters: Vec<_> = groups.iter().filter_map(|group| group.counters.get(item)).collect();
        let counters = counters.into_iter();
        let sum = |count: fn(&ItemCounter) -> u32| {
            counters.clone().map(count).fold(0, u32::saturating_add)
        };
        // An import can prove that the browsers of many days were different people.
        let confirmed = sum(|it| it.confirmed).max(sum(|it| it.former_confirmed));
        let counted = sum(|it| it.counted).max(sum(|it| it.former)).max(confirmed);
        let together = count_proven_users(sum(|it| it.linked), counted, sum(|it| it.joint));
        let users = together.max(sum(|it| it.linked.max(it.counted)));
        let weight = counters.map(|counter| counter.weight * fade_count(today - counter.day)).sum();
        (users >= k_min).then(|| (item.clone(), weight))
    };
    let named: BTreeSet<_> = named.map(|(item, _)| item).collect();
    let mut released: Vec<(ItemId, f64)> = named.into_iter().filter_map(add_up).collect();
    // Of equally popular items, the alphabet prefers none.
    released.sort_by_cached_key(|(item, weight)| (Reverse(weight.to_bits()), item.stable_hash()));
    released.truncate(LEADING_POPULAR_ITEMS_MAX);
    released
}

/// The popular items of one group.
#[derive(Default)]
pub struct ItemPopularity {
    ranking: RwLock<PopularityRanking>,
    weighting: PlayWeighting,
}

impl std::fmt::Debug for ItemPopularity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ItemPopularity")
    }
}

/// Counters, sorted by weight.
#[derive(Default)]
struct PopularityRanking {
    counters: BTreeMap<ItemId, ItemCounter>,
    ranked: BTreeSet<(PopularityRank, ItemId)>,
    /// The number of items, by how many users they have.
    items_by_user_count: BTreeMap<u32, usize>,
    /// The newest day of any counter.
    newest_day: i64,
}

#[derive(Clone, Copy, PartialEq)]
struct ItemCounter {
    /// The largest of the next six numbers.
    user_count: u32,
    linked: u32,
    counted: u32,
    former: u32,
    confirmed: u32,
    former_confirmed: u32,
    joint: u32,
    weight: f64,
    day: i64,
}

/// The rank of a counter. It falls as the weight rises, and does not depend on the day of the comparison.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PopularityRank(i64);

impl ItemCounter {
    fn from_record(row: &CounterRecord, weighting: PlayWeighting) -> Self {
        let linked = row.people;
        let counted = row.day_best;
        let joint = row.joint_people;
        let former = row.former_best;
        let day = row.at_ms.div_euclid(DAY_MS);
        let confirmed = row.confirmed.as_ref().map_or(counted, |part| part.day_best);
        let former_confirmed = row.confirmed.as_ref().map_or(former, |part| part.former_best);
        let user_count =
            linked.max(counted).max(former).max(confirmed).max(former_confirmed).max(joint);
        Self {
            user_count,
            linked,
            counted,
            former,
            confirmed,
            former_confirmed,
            joint,
            weight: weighting.weigh_counter(row),
            day,
        }
    }

    /// Returns `-(log2 w + day / half-life)` in millionths. A weight of a later day ranks higher, because it has
    /// decayed less.
    #[allow(clippy::cast_precision_loss, clippy::cast_possible_truncation)] // saturates, in order
    fn rank(self) -> PopularityRank {
        let score =
            self.weight.max(f64::MIN_POSITIVE).log2() + self.day as f64 / HALF_LIFE_DAYS as f64;
        PopularityRank((score * -1e6) as i64)
    }
}

impl PopularityRanking {
    fn set_counter(&mut self, item: ItemId, counter: Option<ItemCounter>) {
        if let Some(old) = self.counters.remove(&item) {
            self.ranked.remove(&(old.rank(), item.clone()));
            if let Some(size) = self.items_by_user_count.get_mut(&old.user_count) {
                *size = size.saturating_sub(1);
            }
            if self.items_by_user_count.get(&old.user_count) == Some(&0) {
                self.items_by_user_count.remove(&old.user_count);
            }
        }
        if let Some(new) = counter {
            self.newest_day = self.newest_day.max(new.day);
            *self.items_by_user_count.entry(new.user_count).or_default() += 1;
            self.ranked.insert((new.rank(), item.clone()));
            self.counters.insert(item, new);
        }
    }

    /// Returns the first `most` items with at least `k_min` users. The search stops at the last such item.
    fn top_counters(
        &self,
        k_min: u32,
        most: usize,
    ) -> impl Iterator<Item = (&ItemId, &ItemCounter)> {
        // An item without users is never released.
        let k_min = k_min.max(1);
        let enough: usize = self.items_by_user_count.range(k_min..).map(|(_, size)| size).sum();
        let counters = self.ranked.iter().filter_map(move |(_, item)| {
            self.counters.get(item).filter(|c| c.user_count >= k_min).map(|c| (item, c))
        });
        counters.take(most.min(enough))
    }
}

impl ItemPopularity {
    /// Creates the popularity of a group whose counters are yet to be read.
    pub fn new(weighting: PlayWeighting) -> Self {
        Self { ranking: RwLock::default(), weighting }
    }

    /// Returns the number of items with a counter.
    pub fn count_counters(&self) -> usize {
        self.ranking.read().counters.len()
    }

    fn decode_counter(&self, value: &[u8]) -> Option<ItemCounter> {
        decode_record::<CounterRecord>(value)
            .ok()
            .map(|row| ItemCounter::from_record(&row, self.weighting))
    }

    /// Returns the `most` popular items of a domain that has this group alone.
    #[cfg(test)]
    pub(crate) fn top_items(&self, k_min: u32, most: usize) -> Vec<(ItemId, f64)> {
        release_popular_items([self].into_iter(), k_min).into_iter().take(most).collect()
    }

    /// Updates the counters from the records that a batch wrote.
    pub(crate) fn apply_changes(&self, rows: &[(Bytes, Option<Bytes>)], cipher: &RecordCipher) {
        let mut counters: Vec<_> = rows
            .iter()
            .filter_map(|(key, value)| {
                Some((
                    cipher.open_counter_key(key)?,
                    value.as_deref().and_then(|row| self.decode_counter(row)),
                ))
            })
            .collect();
        // A counter that moves to its sealed key is deleted under the plain one.
        counters.sort_by_key(|(_, counter)| counter.is_some());
        let mut ranking = self.ranking.write();
        for (item, counter) in counters {
            ranking.set_counter(item, counter);
        }
    }

    /// Reads the counters from a group's records.
    pub fn from_rows(reader: &RecordReader, cipher: &RecordCipher) -> Self {
        let counters = Self::default();
        counters.reload(reader, cipher);
        counters
    }

    /// Forgets the counters of a group that has left this node.
    pub fn clear(&self) {
        *self.ranking.write() = PopularityRanking::default();
    }

    /// Rebuilds the counters from the stored records.
    pub(crate) fn reload(&self, reader: &RecordReader, cipher: &RecordCipher) {
        let mut ranking = PopularityRanking::default();
        let prefix = UsersRecordKind::Counter.prefix();
        let mut after: Option<Bytes> = None;
        loop {
            let rows = match reader.scan_prefix(&prefix, after.as_deref(), RECORDS_PER_PAGE) {
                Ok(rows) => rows,
                Err(error) => {
                    // No list is better than half a list. If the store fails for good, it ends the process.
                    tracing::error!(%error, "popularity could not be read");
                    ranking = PopularityRanking::default();
                    break;
                }
            };
            let Some(last) = rows.last() else { break };
            after = Some(last.key.clone());
            for row in &rows {
                if let Some(item) = cipher.open_counter_key(&row.key) {
                    ranking.set_counter(item, self.decode_counter(&row.value));
                }
            }
        }
        *self.ranking.write() = ranking;
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;
    use prost::Message as _;

    use super::*;

    impl ItemPopularity {
        fn put_rows(&self, rows: &[(Bytes, Option<Bytes>)]) {
            self.apply_changes(rows, &crate::testing::test_cipher("users-eu-0"));
        }
    }

    fn batch(item: &str, row: &CounterRecord) -> (Bytes, Option<Bytes>) {
        let key = UsersRecordKind::Counter.named_key(item);
        (key.into(), Some(row.encode_to_vec().into()))
    }

    fn row(people: u32, day_best: u32, weight: f64, day: i64) -> CounterRecord {
        CounterRecord {
            format: 1,
            people,
            day_best,
            weight,
            at_ms: day * DAY_MS,
            ..CounterRecord::default()
        }
    }

    fn names(list: &[(ItemId, f64)]) -> Vec<&str> {
        list.iter().map(|(item, _)| item.as_str()).collect()
    }

    #[test]
    fn the_larger_of_two_counts_is_what_is_proved() {
        let popularity = ItemPopularity::default();
        popularity.put_rows(&[batch("a", &row(12, 12, 24.0, 0)), batch("b", &row(3, 20, 1.0, 0))]);
        assert_eq!(names(&popularity.top_items(20, 10)), ["b"], "12 and 12 may be the same people");
        assert_eq!(names(&popularity.top_items(12, 10)), ["a", "b"]);
        assert_eq!(names(&popularity.top_items(12, 1)), ["a"]);
        assert!(popularity.top_items(0, 10).len() == 2 && popularity.top_items(21, 10).is_empty());
    }

    #[test]
    fn groups_add_up() {
        let groups = [ItemPopularity::default(), ItemPopularity::default()];
        groups[0].put_rows(&[batch("a", &row(18, 0, 18.0, 0)), batch("b", &row(10, 0, 10.0, 0))]);
        groups[1].put_rows(&[batch("a", &row(0, 2, 2.0, 10)), batch("b", &row(9, 0, 9.0, 10))]);
        let released = release_popular_items(groups.iter(), 20);
        assert_eq!(
            released,
            [("a".parse().unwrap(), 11.0)],
            "20 buyers are enough, and 19 are not"
        );
    }

    #[test]
    fn older_weight_counts_less() {
        let popularity = ItemPopularity::default();
        popularity.put_rows(&[batch("old", &row(9, 0, 9.0, 0)), batch("new", &row(9, 0, 5.0, 10))]);
        assert_eq!(
            popularity.top_items(5, 9).iter().map(|(_, w)| *w).collect::<Vec<_>>(),
            [5.0, 4.5]
        );
    }

    proptest! {
        /// After any updates, no item below `k_min` is released, none above it is missing, and the order is by
        /// weight.
        #[test]
        fn released_is_exactly_what_has_enough_people(
            updates in prop::collection::vec((0..8_u8, 0..40_u32, 0..40_u32, 0.1..99.0, 0..90_i64), 0..60),
            k_min in 1..40_u32,
        ) {
            let popularity = ItemPopularity::default();
            let mut last = BTreeMap::new();
            for (item, people, day_best, weight, day) in updates {
                let row = row(people, day_best, weight, day);
                popularity.put_rows(&[batch(&item.to_string(), &row)]);
                last.insert(item.to_string(), people.max(day_best));
            }
            let released = popularity.top_items(k_min, usize::MAX);
            let mut found: Vec<_> = names(&released);
            found.sort_unstable();
            let expected: Vec<_> =
                last.iter().filter(|(_, people)| **people >= k_min).map(|(item, _)| item.as_str()).collect();
            prop_assert_eq!(found, expected);
            prop_assert!(released.windows(2).all(|w| w[0].1 >= w[1].1 * (1.0 - 1e-5)));
        }
    }
}
