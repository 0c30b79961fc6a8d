//! Tests of what orders teach.

use bailiwick_core::ranking::RelevanceScale;

use super::*;

/// Returns `count` customers who place these orders, one a day from `first_day` on.
fn customers(count: usize, orders: &[&[u32]], first_day: i64) -> Vec<Vec<Purchase>> {
    let lines = (first_day..).zip(orders).flat_map(|(day, items)| {
        items.iter().map(move |item| Purchase { at: UnixMillis(day * DAY_MS), item: *item })
    });
    vec![lines.collect(); count]
}

/// Each ten items are of one kind.
fn build_with(by_item: &OrderCounts, customers: &[Vec<Purchase>]) -> DomainLists {
    let count = by_item.item_users.len();
    let items: Vec<_> = (0..count as u32)
        .map(|item| CountedItem { kind: Some(item / 10), ..CountedItem::default() })
        .collect();
    let by_kind = &OrderCounts { pairs: Vec::new(), item_users: vec![0; count] };
    DomainLists::default().with_orders(&DomainOrders { items: &items, by_item, by_kind, customers })
}

fn build_linked(groups: &[Vec<Vec<Purchase>>]) -> DomainLists {
    build_with(&OrderCounts { pairs: Vec::new(), item_users: vec![0; 1000] }, &groups.concat())
}

#[test]
fn one_buyer_s_many_orders_pass_no_floor() {
    let pair = |items, users, orders| OrderPair {
        items,
        users,
        orders,
        joint_users: 0,
        weight: orders as f32,
    };
    let pairs = vec![pair([0, 1], 3, 3), pair([0, 2], 1, 900), pair([0, 3], 4, 4)];
    let counted = OrderCounts { pairs, item_users: vec![9, 5, 9, 4] };
    let lists = build_with(&counted, &customers(2, &[&[0, 2][..]; 30], 0));
    for kind in [&lists.orders, &lists.baskets] {
        assert_eq!([names(kind, 0), names(kind, 1)], [[1], [0]]);
    }
}

#[test]
fn a_pair_of_small_or_recent_orders_leads() {
    let large: Vec<_> = [0].into_iter().chain(10..30).collect();
    let lists = build_linked(&[
        customers(6, &[&[0, 1]], 100),
        customers(9, &[&[0, 2]], 40),
        customers(9, &[&large], 100),
    ]);
    assert_eq!(names(&lists.orders, 0)[..3], [1, 2, 10]);
}

/// The six parts of a set sometimes come with 10. The item 20 nearly always comes with 21.
#[test]
fn the_model_counts_a_set_as_one_cause() {
    let lists = build_linked(&[
        customers(30, &[&[0, 1, 2, 3, 4, 5]], 0),
        customers(15, &[&[0, 1, 2, 3, 4, 5, 10]], 0),
        customers(30, &[&[20, 21]], 0),
    ]);
    let cart = [0, 1, 2, 3, 4, 5, 20];
    let find_best = |kind| {
        let sums = crate::NeighborScores::sum_lists(kind, cart.map(|item| (item, 1.0)), 3);
        sums.top_items(1, |item| !cart.contains(&item))[0].0
    };
    assert_eq!([find_best(&lists.orders), find_best(&lists.baskets)], [10, 21]);
}

#[test]
fn orders_of_a_thousand_lines_give_short_lists() {
    let lists = build_linked(&[customers(5, &[&(0..1000).collect::<Vec<_>>()], 0)]);
    assert_eq!(names(&lists.orders, 999).len(), 99);
    assert!((0..1000).all(|item| names(&lists.baskets, item).len() <= 40));
}

#[test]
fn beans_are_bought_again_and_grinders_are_not_even_those_that_nobody_has_bought() {
    let lists = build_linked(&[customers(100, &[&[0, 10], &[10]], 0)]);
    let rates = [0, 1, 10, 11].map(|item| lists.sales.items()[item].repeat_rate);
    assert!(
        rates[..2].iter().all(|rate| *rate < 0.05) && rates[2..].iter().all(|rate| *rate > 0.9),
        "{rates:?}"
    );
}

#[test]
fn this_season_s_item_outsells_last_season_s() {
    let sales = build_linked(&[customers(90, &[&[0]], 0), customers(9, &[&[1]], 90)]).sales;
    assert_eq!(sales.best_sellers(), [1, 0]);
    let [past, present] =
        [0, 1].map(|item| sales.scales_of(Some(item)).get(RelevanceScale::Momentum));
    assert!(past < 0.0 && present > 0.0);
}

#[test]
fn purchases_of_a_rare_item_change_no_pair_and_no_sales() {
    let others = customers(6, &[&[0, 1], &[1, 2]], 0);
    let without = build_linked(&[others.clone(), customers(4, &[&[0, 2]], 0)]);
    let with = build_linked(&[others, customers(4, &[&[0, 2, 7], &[7], &[7]], 0)]);
    assert_eq!([&with.orders, &with.baskets], [&without.orders, &without.baskets]);
    assert_eq!(with.sales.items(), without.sales.items());
}
