//! Divides a domain's time in two: its latest orders, and all that came before them.

use std::collections::BTreeMap;

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::rng::CounterRng;
use bailiwick_learning::{ItemNumbering, Purchase, split_orders};
use bailiwick_node_ranking::recommend::{HeldBackOrder, OrderTrainingData, PastInteraction};
use bailiwick_node_users::EventKind;
use bailiwick_node_users::training::UserHistory;

/// One order in four is held back.
const ORDERS_PER_HELD_BACK: usize = 4;
pub(super) const HELD_BACK_MAX: usize = 1500;
/// The most held-back orders of one customer, so that no reseller sets the weights.
const CUSTOMER_ORDERS_MAX: usize = 2;

/// The two parts.
pub(super) struct OrderSplit {
    /// The users as they were before the first held-back order.
    pub(super) earlier: Vec<UserHistory>,
    pub(super) held_back: Vec<HeldBackOrder>,
}

impl OrderSplit {
    /// Returns `None` if either part would have too few orders.
    pub(super) fn from_users(users: &[UserHistory], numbering: &ItemNumbering) -> Option<Self> {
        let mut times = list_order_times(users);
        let cut = choose_cut(&mut times)?;
        let mut held_back = Vec::new();
        for user in users {
            let room = CUSTOMER_ORDERS_MAX.min(HELD_BACK_MAX - held_back.len());
            held_back.extend(list_later_orders(user, cut, numbering).take(room));
        }
        if held_back.len().min(times.partition_point(|at| *at < cut))
            < OrderTrainingData::ORDERS_MIN
        {
            return None;
        }
        Some(Self { earlier: users.iter().map(|user| rewind_user(user, cut)).collect(), held_back })
    }
}

pub(super) fn list_order_times(users: &[UserHistory]) -> Vec<UnixMillis> {
    let orders = users.iter().flat_map(|user| split_orders(&user.purchases));
    orders.filter_map(|order| order.first()).map(|first| first.at).collect()
}

/// Sorts the times of all orders, and returns that of the first held-back one.
pub(super) fn choose_cut(times: &mut [UnixMillis]) -> Option<UnixMillis> {
    times.sort_unstable();
    times.get(times.len() - (times.len() / ORDERS_PER_HELD_BACK).min(HELD_BACK_MAX)).copied()
}

pub(super) fn shuffle_items(mut items: Vec<u32>, seed: u64) -> Vec<u32> {
    items.sort_unstable_by_key(|item| CounterRng::new(seed).draw_u64((*item).into()));
    items.dedup();
    items
}

pub(super) fn list_later_orders(
    user: &UserHistory,
    cut: UnixMillis,
    numbering: &ItemNumbering,
) -> impl Iterator<Item = HeldBackOrder> {
    split_orders(&user.purchases).filter_map(move |order| {
        let at = order.first().map(|first| first.at).filter(|at| *at >= cut)?;
        let items = shuffle_items(order.iter().map(|line| line.item).collect(), user.tag);
        Some(HeldBackOrder {
            items,
            at,
            history: list_interactions(&rewind_user(user, at), numbering),
        })
    })
}

/// Returns whether most histories of several items end with an order of several lines.
pub(super) fn are_histories_orders(users: &[UserHistory]) -> bool {
    let ends_with_order = |user: &&UserHistory| matches!(split_orders(&user.purchases).next_back(), Some([_, .., last]) if user.times.last() == Some(&last.at));
    let tested = users.iter().filter(|user| user.items.len() > 1);
    2 * tested.clone().filter(ends_with_order).count() > tested.count()
}

/// Returns a user's history before a moment. An item that was taken since stays only if it had been bought before.
pub(super) fn rewind_user(user: &UserHistory, moment: UnixMillis) -> UserHistory {
    let purchases: Vec<_> =
        user.purchases.iter().copied().take_while(|line| line.at < moment).collect();
    let mut bought_at = BTreeMap::new();
    bought_at.extend(purchases.iter().map(|line| (line.item, line.at)));
    let rewind = |(item, at)| Some((if at < moment { at } else { *bought_at.get(&item)? }, item));
    let mut events: Vec<_> = user.timed().events().filter_map(rewind).collect();
    // The present order of one moment's items would tell which were taken again.
    events
        .sort_unstable_by_key(|&(at, item)| (at, CounterRng::new(user.tag).draw_u64(item.into())));
    let (times, items) = events.into_iter().unzip();
    UserHistory {
        home: user.home.clone(),
        skipped: user.skipped.clone(),
        uncounted: user.uncounted.clone(),
        items,
        times,
        purchases,
        ..*user
    }
}

fn list_interactions(user: &UserHistory, numbering: &ItemNumbering) -> Vec<PastInteraction> {
    let mut times_by_item = BTreeMap::<u32, Vec<_>>::new();
    for &Purchase { at, item } in &user.purchases {
        times_by_item.entry(item).or_default().push(at);
    }
    let to_interaction = |(item, at): (u32, UnixMillis)| {
        let id = numbering.item_ids().get(item as usize)?.clone();
        let purchase_times = times_by_item.remove(&item).unwrap_or_default();
        Some(PastInteraction {
            purchase_times,
            ..PastInteraction::new(id, EventKind::View, 1.0, at)
        })
    };
    user.timed().events().filter_map(to_interaction).collect()
}

#[cfg(test)]
mod tests {
    use bailiwick_core::time::DAY_MS;

    use super::*;

    /// Returns customers who buy the item 0 on three days, and with the item 1 on the fourth.
    fn regulars(count: u64) -> Vec<UserHistory> {
        let day = |number| UnixMillis(number * DAY_MS);
        let purchases = [(0, 0), (1, 0), (2, 0), (3, 0), (3, 1)]
            .map(|(at, item)| Purchase { at: day(at), item });
        let to_user = |tag| UserHistory {
            tag,
            return_share: None,
            has_plays: false,
            skipped: Default::default(),
            uncounted: Default::default(),
            home: "US".parse().unwrap(),
            items: vec![0, 1],
            times: vec![day(3); 2],
            purchases: purchases.into(),
        };
        (0..count).map(to_user).collect()
    }

    #[test]
    fn the_earlier_part_has_no_trace_of_a_held_back_order() {
        let numbering = ItemNumbering::new(vec!["a".parse().unwrap(), "b".parse().unwrap()]);
        assert!(OrderSplit::from_users(&regulars(49), &numbering).is_none());
        let OrderSplit { earlier, held_back } =
            OrderSplit::from_users(&regulars(50), &numbering).unwrap();
        assert!(
            earlier.iter().all(|user| user.items == [0] && user.times == [UnixMillis(2 * DAY_MS)])
        );
        assert_eq!(
            [held_back[0].items.len(), held_back[0].history[0].purchase_times.len()],
            [2, 3]
        );
        assert!(are_histories_orders(&regulars(1)) && !are_histories_orders(&earlier));
    }
}
