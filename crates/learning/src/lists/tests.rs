//! Tests that lists know what comes next, and tell of nobody.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::time::DAY_MS;
use bailiwick_testseed::properties::prop::collection::{btree_set, vec};
use bailiwick_testseed::properties::*;

use super::*;
use crate::{DailyCount, EventTimeline, count_test_items};

mod orders;

const ITEMS: usize = 24;
const HOUR_MS: i64 = DAY_MS / 24;

struct TestUser(Vec<u32>, Vec<UnixMillis>);

/// Returns `count` users who take these items, a second apart from `start_ms` on.
fn users(count: usize, items: &[u32], start_ms: i64) -> Vec<TestUser> {
    let times = || (0..items.len() as i64).map(|step| UnixMillis(start_ms + 1000 * step)).collect();
    (0..count).map(|_| TestUser(items.to_vec(), times())).collect()
}

fn histories<'a>(groups: impl IntoIterator<Item = &'a Vec<TestUser>>) -> Vec<TimedHistory<'a>> {
    groups
        .into_iter()
        .flatten()
        .map(|user| TimedHistory { items: &user.0, times: &user.1 })
        .collect()
}

fn build<'a>(groups: impl IntoIterator<Item = &'a Vec<TestUser>>) -> DomainLists {
    DomainLists::build(ITEMS, &histories(groups), SupportFloor::default()).unwrap()
}

fn names(lists: &ItemNeighbors, item: u32) -> Vec<u32> {
    lists.neighbors_of(item).iter().map(|(other, _)| *other).collect()
}

fn learned(lists: &DomainLists) -> [&ItemNeighbors; 3] {
    [&lists.taste, &lists.next, &lists.adjacent]
}

#[test]
fn the_next_episode_leads_and_the_one_before_follows() {
    let lists = build([&users(5, &[0, 1, 2, 3, 4, 5], 0)]);
    assert_eq!(names(&lists.adjacent, 2), [3, 1, 4, 0, 5]);
    assert_eq!(names(&lists.next, 2)[0], 3);
}

#[test]
fn items_of_one_moment_have_no_order() {
    let at_once: Vec<_> = (0..5).map(|_| TestUser(vec![0, 1, 2], vec![UnixMillis(7); 3])).collect();
    let lists = build([&at_once]);
    let [(_, before), (_, after)] = lists.adjacent.neighbors_of(1) else { panic!() };
    assert_eq!(before, after);
}

#[test]
fn an_item_needs_five_users_and_a_pair_three() {
    let alone = [users(5, &[0], 0), users(5, &[1], 0)];
    for (together, is_joined) in [(2, false), (3, true)] {
        let lists = build(alone.iter().chain([&users(together, &[0, 1], 0)]));
        assert!(learned(&lists).iter().all(|kind| names(kind, 0).is_empty() != is_joined));
    }
    for (together, is_joined) in [(4, false), (5, true)] {
        let lists = build([&alone[0], &users(together, &[0, 2], 0)]);
        assert!(learned(&lists).iter().all(|kind| names(kind, 2).is_empty() != is_joined));
    }
}

#[test]
fn a_request_under_a_stricter_pack_gets_only_better_supported_pairs() {
    let lists = build([&users(9, &[0, 1], 0), &users(5, &[0, 2], 0)]);
    let found = |item_min, pair_min| {
        let users_min = lists.pair_users_min(SupportFloor { item_min, pair_min });
        lists.adjacent.supported_neighbors(0, users_min).count()
    };
    assert_eq!([found(5, 3), found(5, 6), found(6, 3), found(5, 10)], [2, 1, 1, 0]);
}

#[test]
fn lists_survive_their_bytes_and_torn_ones_are_refused() {
    let next = build([&users(5, &[0, 1, 2, 23], 0)]).next;
    let bytes = next.to_bytes();
    assert_eq!(ItemNeighbors::from_bytes(&bytes), Some(next));
    assert_eq!(ItemNeighbors::from_bytes(&bytes[..bytes.len() - 1]), None);
}

#[test]
fn this_hour_s_item_rises_above_yesterday_s_and_last_week_s_not_at_all() {
    let now = UnixMillis(30 * DAY_MS);
    let taken = [(500, 0, 7 * 24), (60, 1, 24), (25, 2, 1), (19, 3, 0), (4, 4, 0)]
        .map(|(count, item, hours)| users(count, &[item], now.0 - hours * HOUR_MS));
    let timeline = EventTimeline::new(ITEMS, &histories(&taken), Vec::new(), 5);
    let rising = |moment, daily: &[DailyCount]| {
        timeline
            .trends_at(moment, moment, daily)
            .list_rising(|trend| trend.users >= 20)
            .map(|(item, _)| item)
            .collect::<Vec<_>>()
    };
    assert_eq!(rising(now, &[]), [2, 1]);
    assert_eq!(rising(now.plus_ms(-6 * DAY_MS), &[]), [0]);
    assert_eq!(timeline.trends_at(now, now, &[]).find(4), None, "four users leave no trace");
    let unlinked = DailyCount { item: 5, users: 90, day: now, recent: 90.0, total: 90.0 };
    assert_eq!(rising(now, &[unlinked]), [5, 2, 1]);
}

#[test]
fn above_the_floor_each_linked_user_counts_for_a_trend() {
    let taken = [users(5, &[0], 0), users(9, &[1], 0), users(4, &[2], 0)];
    let now = UnixMillis(0);
    let trends =
        EventTimeline::new(ITEMS, &histories(&taken), Vec::new(), 5).trends_at(now, now, &[]);
    assert_eq!(trends.list_rising(|_| true).map(|(item, _)| item).collect::<Vec<_>>(), [1, 0]);
}

#[test]
fn an_item_is_new_by_its_date_unless_enough_users_took_it_before() {
    let now = UnixMillis(90 * DAY_MS);
    let taken = [users(5, &[1], 0), users(4, &[2], 0)];
    let dates = vec![(now.plus_ms(-DAY_MS), 0), (now, 1), (now, 2), (now.plus_ms(DAY_MS), 3)];
    let trends = EventTimeline::new(ITEMS, &histories(&taken), dates, 5).trends_at(now, now, &[]);
    assert_eq!(trends.list_new().collect::<Vec<_>>(), [(2, 1.0), (0, 0.5)]);
}

#[test]
fn the_users_who_were_active_last_give_the_test_items() {
    let long: Vec<u32> = (0..10).collect();
    let all = [users(1, &[0, 1], 0), users(999, &[0, 1], 5), users(1, &long, 5), users(1, &[0], 9)];
    let counts = count_test_items(&histories(&all));
    assert_eq!([counts[0], counts[1], counts[1000], counts[1001]], [0, 1, 2, 0]);
}

proptest! {
    /// Up to four users with items of their own are as if they had never come, however these mix with common items.
    #[test]
    fn events_about_rare_items_change_no_list(
        common in vec(btree_set(0..12_u32, 1..8), 5..30),
        rare in vec(btree_set(12..ITEMS as u32, 1..8), 4),
    ) {
        let to_user = |items: Vec<u32>| users(1, &items, 0).remove(0);
        let without: Vec<_> = common.iter().map(|items| to_user(items.iter().copied().collect())).collect();
        let mixed = common.iter().enumerate().map(|(user, items)| {
            let mut items: Vec<_> = items.iter().copied().collect();
            items.splice(1..1, rare.get(user).into_iter().flatten().copied());
            to_user(items)
        });
        let with = build([&mixed.collect()]);
        let without = build([&without]);
        prop_assert_eq!(learned(&with), learned(&without));
        prop_assert_eq!(with.user_counts, without.user_counts);
    }
}
