//! Counters of the users of each item, and the decay of their weight.
//!
//! Removing a user restores a counter of one day exactly. Over several days, decay leaves a rounding error in
//! the weight. The number of users stays exact. Users whose pack sets `dp_epsilon_max` are not counted, because
//! counts have no noise.

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::policy::Decision;
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::store::{CounterRecord, EventWitness, Expire};
use bailiwick_raft::types::LogVersion;

use super::command_batch::CommandBatch;
use super::event::UserEvent;
use super::outcome::ApplyError;
use super::record_cipher::decode_record;
use super::schema::{FORMAT, UsersRecordKind};

/// The number of days after which a weight counts half.
pub(crate) const HALF_LIFE_DAYS: i64 = 10;
/// The same for orders, and for all counters before log version 15.
const SLOW_HALF_LIFE_DAYS: i64 = 30;

/// A played share counts in steps of 1/64. Their sums are exact, so a user who is taken out leaves no trace.
const SHARE_STEPS: f64 = 64.0;

/// The way in which popularity counts plays. A counter has both sums, so a change of the setting holds at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum PlayWeighting {
    /// A play counts by its progress. That favors short items.
    #[default]
    ByShare,
    /// Each play that is no skip counts in full.
    Alike,
}

impl PlayWeighting {
    pub(crate) fn weigh_counter(self, row: &CounterRecord) -> f64 {
        match self {
            Self::ByShare => (row.weight - row.unplayed).max(0.0),
            Self::Alike => row.weight,
        }
    }
}

/// Returns the share of one count that a play leaves out.
pub(crate) fn progress_to_unplayed(progress: f64) -> f64 {
    1.0 - (progress * SHARE_STEPS).round() / SHARE_STEPS
}

/// The part of an item's counter that a user with linked events has added.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct LinkedCount {
    pub(crate) day: u32,
    pub(crate) unplayed: f64,
}

/// Returns the number of the day, counted from 1970-01-01 UTC. Returns `None` before that day and in the far
/// future.
pub(crate) fn day_of(at: UnixMillis) -> Option<u32> {
    u32::try_from(at.0.div_euclid(DAY_MS)).ok()
}

/// The choice whether a user is counted for items.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CountingPolicy {
    /// The user is counted. For aggregate events, this is the shop's confirmation.
    Counted,
    /// The user is not counted. The pack limits what sums may reveal, and counters have no noise.
    Uncounted,
    /// The purchases add weight, and no user: their order has no customer. It needs log version 14.
    WeightOnly,
    /// Only a browser has stated the aggregate events. They count where `k_min` people stand behind a count.
    Unconfirmed,
    /// The shop states purchases that were counted as `Unconfirmed`. They now count below `k_min`, and nowhere twice.
    Confirming,
    /// The same for an order without a customer.
    ConfirmingWeight,
}

impl CountingPolicy {
    pub(crate) fn to_witness(self) -> EventWitness {
        match self {
            Self::Counted | Self::Uncounted | Self::WeightOnly => EventWitness::Shop,
            Self::Unconfirmed => EventWitness::Browser,
            Self::Confirming | Self::ConfirmingWeight => EventWitness::ShopAfterBrowser,
        }
    }

    pub(crate) fn has_customer(self) -> bool {
        !matches!(self, Self::WeightOnly | Self::ConfirmingWeight)
    }

    /// Returns the choice that a decision on events allows.
    pub fn from_decision(decision: &Decision) -> Self {
        match decision.epsilon_max() {
            None => Self::Counted,
            Some(_) => Self::Uncounted,
        }
    }

    /// Divides the events of a request into one command for each policy. Events that would count the user for an
    /// unknown item are stored, but not counted. Otherwise anybody could fill the counters with invented items.
    pub fn divide_events(
        self,
        events: &[UserEvent],
        is_known: impl Fn(&ItemId) -> bool,
    ) -> Vec<(Self, Vec<UserEvent>)> {
        let is_countable = |event: &UserEvent| {
            // An undo must not overtake its event.
            let changes_count = event.is_positive() || event.undo.is_some();
            self == Self::Uncounted || !changes_count || is_known(&event.item)
        };
        let (countable, others) = events.iter().cloned().partition(is_countable);
        let commands = [(self, countable), (Self::Uncounted, others)];
        commands
            .into_iter()
            .filter(|(_, events): &(_, Vec<UserEvent>)| !events.is_empty())
            .collect()
    }
}

/// The kind of user that is counted.
pub(crate) enum CountedUser {
    /// A user with linked events, who is counted once, for as long as the profile has the item.
    Linked,
    /// A user with anonymous events, who is counted once a day. From log version 7 on, the event's own day is known.
    Anonymous { day: u32, event_day: Option<u32> },
    /// A merged guest, or the buyer of an order without a customer, who may be any of the others.
    Unknown,
}

/// Returns the plain key of an item's counter.
pub(crate) fn counter_key(item: &str) -> Vec<u8> {
    UsersRecordKind::Counter.named_key(item)
}

/// Returns the key under which an item's counter stands. From log version 14 on, a plain one moves to its sealed key.
pub(crate) fn locate_counter(
    batch: &mut CommandBatch<'_, '_>,
    item: &str,
) -> Result<Vec<u8>, ApplyError> {
    let sealed = batch.cipher.seal_counter_key(item)?;
    if batch.contains_key(&sealed) {
        return Ok(sealed);
    }
    let plain = counter_key(item);
    if batch.log_version() < LogVersion::COUNT_RELEASE {
        return Ok(plain);
    }
    if let Some(row) = batch.get(&plain) {
        batch.put(sealed.clone(), row.into())?;
        batch.delete(plain);
    }
    Ok(sealed)
}

/// One user's part of a counter.
pub(crate) struct CounterChange {
    pub(crate) user: CountedUser,
    pub(crate) witness: EventWitness,
    pub(crate) weight: f64,
    /// The part of the weight that a play leaves out. It is negative if an earlier play has got further.
    pub(crate) unplayed: f64,
    pub(crate) at: UnixMillis,
}

impl CounterChange {
    /// Returns the change by a user who counts below `k_min` too.
    pub(crate) fn confirmed(user: CountedUser, at: UnixMillis) -> Self {
        Self { user, witness: EventWitness::Shop, weight: 1.0, unplayed: 0.0, at }
    }
}

/// Adds a user with linked events to an item's counter.
pub(crate) fn count_linked_user(
    batch: &mut CommandBatch<'_, '_>,
    item: &str,
    LinkedCount { day, unplayed }: LinkedCount,
) -> Result<(), ApplyError> {
    let key = locate_counter(batch, item)?;
    let at = UnixMillis(i64::from(day) * DAY_MS);
    let change = CounterChange { unplayed, ..CounterChange::confirmed(CountedUser::Linked, at) };
    count_user(batch, key, &change)
}

/// Adds one user to the counter of an item or a pair.
pub(crate) fn count_user(
    batch: &mut CommandBatch<'_, '_>,
    key: Vec<u8>,
    change: &CounterChange,
) -> Result<(), ApplyError> {
    let mut row: CounterRecord = batch.get_plain(&key)?.unwrap_or_default();
    row.format = FORMAT;
    let log_version = batch.log_version();
    apply_change(&mut row, change, log_version);
    if log_version >= LogVersion::SHARING && !matches!(change.user, CountedUser::Linked) {
        apply_change(row.shareable.get_or_insert_default(), change, log_version);
    }
    batch.put_plain(key, &row)
}

/// An event adds once to the whole, and once to its confirmed part.
fn apply_change(row: &mut CounterRecord, change: &CounterChange, log_version: LogVersion) {
    switch_half_life(row, log_version);
    if change.witness != EventWitness::Shop && row.confirmed.is_none() {
        row.confirmed =
            Some(Box::new(CounterRecord { joint_people: 0, shareable: None, ..row.clone() }));
    }
    if let Some(confirmed) = &mut row.confirmed
        && change.witness != EventWitness::Browser
    {
        add_user(confirmed, change);
    }
    if change.witness == EventWitness::ShopAfterBrowser {
        // The record expires by the day of the whole.
        add_weight(row, 0.0, change.at);
    } else {
        add_user(row, change);
    }
}

/// Lets a counter fade by [`HALF_LIFE_DAYS`] from its newest day on. The days before keep their half-life, so a user who
/// is taken out takes along just what is left of their count.
fn switch_half_life(row: &mut CounterRecord, log_version: LogVersion) {
    if log_version >= LogVersion::EVENT_DAYS {
        row.slow_until_day.get_or_insert(row.at_ms.div_euclid(DAY_MS));
    }
    if let Some(confirmed) = &mut row.confirmed {
        switch_half_life(confirmed, log_version);
    }
}

/// Returns what is left on the day `to` of a count of the day `from`.
fn fade_between(row: &CounterRecord, from: i64, to: i64) -> f64 {
    let switch_day = row.slow_until_day.unwrap_or(to).max(from).min(to);
    fade_slowly(switch_day - from) * fade_count(to - switch_day)
}

/// INVARIANT: users with linked events and users of different days may be the same people. So their numbers add
/// up only as far as `joint_people` proves it.
fn add_user(row: &mut CounterRecord, change: &CounterChange) {
    match &change.user {
        CountedUser::Linked => row.people = row.people.saturating_add(1),
        CountedUser::Unknown => row.has_unowned_weight = true,
        CountedUser::Anonymous { day, event_day } => {
            if row.day != *day {
                row.day = *day;
                row.day_people = 0;
            }
            row.day_people = row.day_people.saturating_add(1);
            row.day_best = row.day_best.max(row.day_people);
            if let Some(event_day) = event_day {
                add_recent(row, *event_day);
            }
        }
    }
    add_weight(row, change.weight, change.at);
    let left = fade_between(row, change.at.0.div_euclid(DAY_MS), row.at_ms.div_euclid(DAY_MS));
    row.unplayed = (row.unplayed + change.unplayed * left).max(0.0);
}

/// Closes the counts of aggregate events when a group is divided. Their users will count again in the new groups. The
/// counts of a second division are of the same people as those of the first, so they are dropped.
pub(crate) fn set_users_aside(row: &mut CounterRecord, is_first_division: bool) {
    if is_first_division {
        row.former_best = row.day_best;
    }
    row.day_best = 0;
    row.day_people = 0;
    for part in [&mut row.confirmed, &mut row.shareable].into_iter().flatten() {
        set_users_aside(part, is_first_division);
    }
}

/// Returns the linked users' part of a counter whose aggregate events have all expired. Their profiles outlive events,
/// and one of them must not keep the count of a past crowd released.
pub(crate) fn drop_expired_users(
    key: &[u8],
    value: &[u8],
    limits: &Expire,
) -> Option<CounterRecord> {
    if UsersRecordKind::from_key(key) != Some(UsersRecordKind::Counter) {
        return None;
    }
    let row: CounterRecord = decode_record(value).ok()?;
    let CounterRecord { format, people, weight, at_ms, slow_until_day, .. } = row;
    let has_crowd = row.day_best > 0 || row.former_best > 0 || row.confirmed.is_some();
    let weight = weight.min(people.into());
    let unplayed =
        if row.unplayed > 0.0 { weight * (row.unplayed / row.weight).min(1.0) } else { 0.0 };
    let linked = CounterRecord {
        format,
        people,
        weight,
        unplayed,
        at_ms,
        slow_until_day,
        ..CounterRecord::default()
    };
    (has_crowd && at_ms < limits.counters_before_ms).then_some(linked)
}

/// Removes from an item's counter what a user with linked events has added. A counter without users is
/// deleted, so that no trace of the user remains.
pub(crate) fn uncount_user(
    batch: &mut CommandBatch<'_, '_>,
    item: &str,
    count: LinkedCount,
) -> Result<(), ApplyError> {
    let key = locate_counter(batch, item)?;
    let Some(mut row) = batch.get_plain::<CounterRecord>(&key)? else { return Ok(()) };
    remove_user(&mut row, count);
    if let Some(confirmed) = &mut row.confirmed {
        remove_user(confirmed, count);
    } else if row.people == 0
        && row.day_best == 0
        && row.former_best == 0
        && !row.has_unowned_weight
    {
        batch.delete(key);
        return Ok(());
    }
    batch.put_plain(key, &row)
}

fn remove_user(row: &mut CounterRecord, LinkedCount { day, unplayed }: LinkedCount) {
    row.people = row.people.saturating_sub(1);
    let left = fade_between(row, day.into(), row.at_ms.div_euclid(DAY_MS));
    row.weight = (row.weight - left).max(0.0);
    row.unplayed = (row.unplayed - unplayed * left).max(0.0);
}

/// Adds an event to the count that halves each day. Halving is exact on every machine.
fn add_recent(row: &mut CounterRecord, day: u32) {
    let halve = |value: f64, days: u32| (0..days.min(1100)).fold(value, |left, _| left * 0.5);
    let newest = row.recent_day.max(day);
    row.recent = halve(row.recent, newest - row.recent_day) + halve(1.0, newest - day);
    row.recent_day = newest;
}

/// Decays the older of the two weights to the later day, and adds them.
fn add_weight(row: &mut CounterRecord, weight: f64, at: UnixMillis) {
    let day = at.0.div_euclid(DAY_MS);
    let row_day = row.at_ms.div_euclid(DAY_MS);
    if day >= row_day {
        let left = fade_between(row, row_day, day);
        row.weight = row.weight * left + weight;
        row.unplayed *= left;
        row.at_ms = day.saturating_mul(DAY_MS);
    } else {
        row.weight += weight * fade_between(row, day, row_day);
    }
}

/// Returns what is left of a count of 1 after `days` days: `2^(-days / 10)`.
pub(crate) fn fade_count(days: i64) -> f64 {
    fade_slowly(days.saturating_mul(SLOW_HALF_LIFE_DAYS / HALF_LIFE_DAYS))
}

/// Returns `2^(-days / 30)`.
///
/// The result is bit-identical on every machine. It uses only products of stored constants, whose rounding IEEE
/// 754 defines. `exp2` would not do, because each libm rounds it differently.
pub(crate) fn fade_slowly(days: i64) -> f64 {
    // 2^(-1/30), 2^(-2/30), 2^(-4/30), 2^(-8/30), 2^(-16/30), each the nearest f64.
    const POWERS: [f64; 5] = [
        0.977_159_968_434_245_9,
        0.954_841_603_910_416_5,
        0.911_722_488_558_217,
        0.831_237_896_142_787_8,
        0.690_956_439_983_888_2,
    ];
    let halvings = days.max(0) / SLOW_HALF_LIFE_DAYS;
    let rest = days.max(0) % SLOW_HALF_LIFE_DAYS;
    let part = (0..).zip(POWERS).filter(|(bit, _)| rest >> bit & 1 == 1).map(|(_, power)| power);
    // Halving is exact. After 1000 half-lives practically nothing is left.
    let halved = (0..halvings.min(1000)).fold(1.0, |left, _| left * 0.5);
    part.fold(halved, |left, power| left * power)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_weight_halves_in_thirty_days() {
        assert_eq!(fade_slowly(0), 1.0);
        assert_eq!(fade_slowly(30), 0.5);
        assert_eq!(fade_slowly(90), 0.125);
        for days in 0..400_i32 {
            let exact = 2_f64.powf(-f64::from(days) / 30.0);
            let found = fade_slowly(days.into());
            assert!((found / exact - 1.0).abs() < 1e-14, "{days}: {found} {exact}");
        }
        assert!(fade_slowly(i64::MAX) < 1e-300);
    }

    #[test]
    fn a_user_of_an_earlier_release_leaves_nothing_in_a_counter_that_fades_faster() {
        let day = |number: i64| UnixMillis((20_000 + number) * DAY_MS);
        let mut row = CounterRecord::default();
        add_weight(&mut row, 1.0, day(0));
        add_weight(&mut row, 1.0, day(30));
        switch_half_life(&mut row, LogVersion::NEWEST);
        add_weight(&mut row, 1.0, day(40));
        assert_eq!(row.weight, 1.75);
        remove_user(&mut row, LinkedCount { day: 20_000, unplayed: 0.0 });
        remove_user(&mut row, LinkedCount { day: 20_030, unplayed: 0.0 });
        assert_eq!(row.weight, 1.0);
    }

    #[test]
    fn weights_of_one_day_add_up_exactly_in_any_order() {
        let mut row = CounterRecord::default();
        for hour in [13, 2, 23, 0] {
            add_weight(&mut row, 1.0, UnixMillis(20_000 * DAY_MS + hour * 3_600_000));
        }
        assert_eq!((row.weight, row.at_ms), (4.0, 20_000 * DAY_MS));
        add_weight(&mut row, 1.0, UnixMillis(19_970 * DAY_MS));
        assert_eq!((row.weight, row.at_ms), (4.5, 20_000 * DAY_MS));
    }
}
