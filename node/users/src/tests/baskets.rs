//! The baskets of aggregate orders, and the pairs that are read from them.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::time::DAY_MS;
use bailiwick_learning::{ItemNumbering, OrderPair};
use bailiwick_proto::store::{Expire, JointBuyers};
use bailiwick_testseed::properties::*;

use super::anonymous_events::{aggregate, order};
use super::*;
use crate::release::pair_sums::WitnessedOrders;

pub(super) fn read_group(replica: &UsersReplica) -> read::GroupCounts {
    read::read_counts(&replica.reader(), &replica.cipher, Default::default()).unwrap()
}

/// Returns the pairs of different items, by names such as `gas+tent`.
pub(super) fn sum_pairs(replicas: &[UsersReplica]) -> BTreeMap<String, OrderPair> {
    let groups: Vec<_> = replicas.iter().map(read_group).collect();
    let items: BTreeSet<_> =
        groups.iter().flat_map(|it| &it.items).map(|it| it.0.clone()).collect();
    let numbering = ItemNumbering::new(items.iter().cloned().collect());
    let names: BTreeMap<_, _> =
        items.iter().map(|it| (numbering.number_of(it).unwrap(), it)).collect();
    let pairs = WitnessedOrders::from_shop(&groups).sum_item_pairs(&numbering).into_iter();
    let pairs = pairs.filter(|pair| pair.items[0] != pair.items[1]);
    pairs.map(|pair| (pair.items.map(|item| names[&item].as_str()).join("+"), pair)).collect()
}

pub(super) fn build_command(
    replica: &UsersReplica,
    subject: &str,
    events: &[UserEvent],
    counting: CountingPolicy,
) -> Bytes {
    let user = test_user_key(subject);
    unpin_bytes(
        replica
            .builder
            .record_anonymous_events(&replica.reader(), &user, events, counting, NOW)
            .unwrap(),
    )
}

#[test]
fn replicas_agree_and_no_command_or_row_shows_an_item() {
    let mut replica = UsersReplica::new();
    let mut lines = order("1", &["stove", "tent", "pills"]);
    lines[2].is_sensitive = true;
    let bought = build_command(&replica, "ann", &lines, CountingPolicy::Counted);
    replica.apply_raw(&bought);
    let buyers =
        [4, 3].map(|people| JointBuyers { key: schema::pair_key("stove", "tent"), people });
    let joint =
        unpin_bytes(replica.builder.record_joint_buyers(&replica.reader(), &buyers, NOW).unwrap());
    replica.apply_raw(&joint);

    let mut follower = UsersReplica::new();
    follower.apply_raw(&bought);
    follower.apply_raw(&joint);
    let [rows, copies] = [&replica, &follower].map(|it| {
        it.all_records().into_iter().map(|row| [row.key, row.value].concat()).collect::<Vec<_>>()
    });
    assert_eq!(rows, copies);
    let all = [rows.concat(), bought.into(), joint.into()].concat();
    assert!(!all.windows(5).any(|text| text == b"stove"));
    let pairs = sum_pairs(&[replica]);
    assert_eq!((pairs.len(), pairs["stove+tent"].joint_users), (1, 4));
}

/// Finalizes the upgrade, and seals the counters. Pills are sensitive.
pub(super) fn upgrade_counters(replica: &mut UsersReplica, now: UnixMillis) {
    replica.group.log_version = LogVersion::NEWEST;
    let mut after = Vec::new();
    loop {
        let keys = read::list_plain_counters(&replica.reader(), &after).unwrap();
        let Some(last) = keys.last() else { return };
        after = last.clone();
        let command = replica.builder.seal_counters(
            &replica.reader(),
            keys,
            |it| it.as_str() == "pills",
            now,
        );
        let command = unpin_bytes(command.unwrap());
        // A new leader may send it again.
        for _ in 0..2 {
            CommandOutcome::decode(&replica.apply_raw(&command)).unwrap();
        }
    }
}

#[test]
fn an_upgrade_seals_all_counters_and_they_keep_their_counts_and_their_end() {
    let mut replica = UsersReplica::new();
    replica.group.log_version = LogVersion::SALES;
    let mut lines = order("1", &["stove", "tent", "pills"]);
    for line in &mut lines {
        line.item_kind = Some(7);
    }
    for name in ["ann", "bob"] {
        aggregate(&mut replica, name, &lines, NOW).unwrap();
    }
    let read_all = |replica: &UsersReplica| {
        let pair = sum_pairs(std::slice::from_ref(replica))["stove+tent"];
        (pair, read_group(replica).kinds, replica.popularity.top_items(2, 9))
    };
    let before = read_all(&replica);
    upgrade_counters(&mut replica, NOW.plus_ms(100 * DAY_MS));
    assert_eq!(read_all(&replica), before);
    assert_eq!(read_group(&replica).pairs.len(), 1, "those with pills are gone");
    for row in replica.all_records() {
        assert!(
            ![row.key, row.value].concat().windows(5).any(|it| it == b"stove" || it == b"pills")
        );
    }
    assert!(!kinds(&replica).contains(&UsersRecordKind::KindCounter));
    let limits = Expire { counters_before_ms: NOW.0 + 1, ..Expire::default() };
    let rows = read::list_expired_records(&replica.reader(), &limits).unwrap();
    replica
        .apply(replica.builder.expire(Expire { rows, ..limits }, NOW.plus_ms(181 * DAY_MS)))
        .unwrap();
    assert!(read_group(&replica) == read::GroupCounts::default());
}

#[test]
fn an_order_weighs_by_its_size_and_its_own_day() {
    let mut replica = UsersReplica::new();
    let mut old = order("1", &["gas", "tent"]);
    for line in &mut old {
        line.at = NOW.plus_ms(-30 * DAY_MS);
    }
    let lines = [old, order("2", &["gas", "tent", "map", "hat"]), order("3", &["gas"])].concat();
    aggregate(&mut replica, "ann", &lines, NOW).unwrap();
    let numbering = ItemNumbering::new(vec!["gas".parse().unwrap(), "tent".parse().unwrap()]);
    let pairs = WitnessedOrders::from_shop(&[read_group(&replica)]).sum_item_pairs(&numbering);
    let found = pairs.iter().map(|it| format!("{:?} {} {:.2}", it.items, it.users, it.weight));
    assert_eq!(found.collect::<Vec<_>>(), ["[0, 0] 1 2.09", "[0, 1] 1 1.09", "[1, 1] 1 1.09"]);
}

#[test]
fn a_buyer_of_both_log_versions_counts_once_and_weighs_twice() {
    let mut replica = UsersReplica::new();
    for (id, version) in [("1", LogVersion::SALES), ("2", LogVersion::BASKETS)] {
        assert!(!kinds(&replica).contains(&UsersRecordKind::Basket));
        replica.group.log_version = version;
        aggregate(&mut replica, "ann", &order(id, &["gas", "tent"]), NOW).unwrap();
    }
    let pair = sum_pairs(&[replica])["gas+tent"];
    assert_eq!((pair.users, pair.weight), (1, 2.0));
}

#[test]
fn a_basket_outlives_its_salt_and_its_epoch_and_expires_with_the_counters() {
    let mut replica = UsersReplica::new();
    aggregate(&mut replica, "ann", &order("1", &["gas", "tent"]), NOW).unwrap();
    replica.cipher = cipher_with_epochs("users-eu-0", &[(1, 1), (2, 2)]);
    for (days, pairs) in [(1, 1), (181, 0)] {
        let now = NOW.plus_ms(days * DAY_MS);
        let limits = Expire {
            counters_before_ms: now.0 - 180 * DAY_MS,
            ends_scan: true,
            ..Expire::default()
        };
        let rows = read::list_expired_records(&replica.reader(), &limits).unwrap();
        replica.apply(replica.builder.expire(Expire { rows, ..limits }, now)).unwrap();
        assert!(!kinds(&replica).contains(&UsersRecordKind::DedupHash));
        assert_eq!(sum_pairs(std::slice::from_ref(&replica)).len(), pairs);
    }
    assert_eq!(kinds(&replica), [UsersRecordKind::Scan]);
}

#[test]
#[ignore = "slow"]
fn a_buyer_with_endless_orders_is_never_refused_and_fills_a_bounded_number_of_baskets() {
    let mut replica = UsersReplica::new();
    let names: Vec<_> = (0..50).map(|item| format!("{item:0>100}")).collect();
    let names: Vec<_> = names.iter().map(String::as_str).collect();
    for number in 0..160 {
        let mut lines = order(&number.to_string(), &names);
        for line in &mut lines {
            line.item_kind = Some(7);
        }
        assert_eq!(aggregate(&mut replica, "ann", &lines, NOW).unwrap().accepted, 50);
    }
    assert_eq!(
        kinds(&replica).iter().filter(|kind| **kind == UsersRecordKind::Basket).count(),
        149
    );
    assert!(sum_pairs(&[replica]).values().all(|pair| pair.users == 1));
}

#[test]
fn orders_without_a_customer_add_weight_and_no_person() {
    let mut replica = UsersReplica::new();
    for id in ["1", "2", "3"] {
        let command =
            build_command(&replica, id, &order(id, &["gas", "tent"]), CountingPolicy::WeightOnly);
        replica.apply_raw(&command);
    }
    replica.record_events("ann", &order("4", &["gas"]));
    let erasure = replica.builder.erase_user(&test_user_key("ann"), &UserErasure::default(), NOW);
    replica.apply(erasure.unwrap()).unwrap();
    let items = read_group(&replica).items;
    assert_eq!(
        items.iter().map(|(_, it)| (it.users, it.weight)).collect::<Vec<_>>(),
        [(0, 3.0); 2]
    );
    assert!(replica.popularity.top_items(1, 9).is_empty());
    let pair = sum_pairs(&[replica])["gas+tent"];
    assert_eq!((pair.users, pair.weight), (0, 3.0));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, ..ProptestConfig::default() })]

    #[test]
    fn baskets_count_the_users_and_orders_that_counters_did(
        lines in prop::collection::vec((0..4_usize, 0..3_u32, 0..6_u64), 40..90),
    ) {
        let [counters, baskets] = [LogVersion::SALES, LogVersion::BASKETS].map(|version| {
            let mut groups = [UsersReplica::new(), UsersReplica::new()];
            for (position, (user, id, item)) in (0..).zip(&lines) {
                let mut line = order(&id.to_string(), &[&item.to_string()]);
                line[0].item_kind = (*item > 0).then_some(item % 3);
                let replica = &mut groups[user % 2];
                replica.group.log_version = version;
                let now = NOW.plus_ms(position / 50 * 30 * DAY_MS);
                aggregate(replica, &user.to_string(), &line, now).unwrap();
            }
            let numbers = [(0, 0), (1, 1), (2, 2)].into();
            let kinds = WitnessedOrders::from_shop(&groups.each_ref().map(read_group)).sum_kind_orders(&numbers);
            let pairs = sum_pairs(&groups).into_values().chain(kinds.pairs);
            (pairs.map(|it| (it.items, it.users, it.orders)).collect::<Vec<_>>(), kinds.item_users)
        });
        prop_assert_eq!(counters, baskets);
    }
}

#[test]
fn above_the_bound_the_newest_orders_count_and_browsers_displace_none_of_the_shop() {
    let mut replica = UsersReplica::new();
    let mut buy = |day: i64, buyer: u32, counting| {
        let lines = order(&format!("{day}-{buyer}"), &["gas", "tent"]);
        let user = test_user_key(&buyer.to_string());
        let now = NOW.plus_ms(day * DAY_MS);
        let command = replica.builder.record_anonymous_events(
            &replica.reader(),
            &user,
            &lines,
            counting,
            now,
        );
        replica.apply(command.unwrap()).unwrap();
    };
    for day in 0..20 {
        buy(day, 0, CountingPolicy::Counted);
    }
    for buyer in 1..=30 {
        buy(19, buyer, CountingPolicy::Unconfirmed);
    }

    for (lines_max, first_day, browser_count) in [(60, 0, 30), (40, 0, 20), (15, 13, 7), (2, 19, 1)]
    {
        let counts = read::GroupCounts::read(
            &replica.reader(),
            &replica.cipher,
            Default::default(),
            lines_max,
            read::CountScope::All,
        );
        let (of_browsers, of_shop): (Vec<_>, Vec<_>) =
            counts.unwrap().baskets.into_iter().partition(|basket| basket.is_unconfirmed);
        let days: Vec<_> = of_shop.iter().map(|basket| basket.counted_day - 20_000).collect();
        assert_eq!((days, of_browsers.len()), ((first_day..20).collect(), browser_count));
    }
}

#[test]
fn a_day_of_several_pages_is_read_whole() {
    let mut replica = UsersReplica::new();
    for buyer in 0..11 {
        let orders = (0..100).flat_map(|number| order(&format!("{buyer}-{number}"), &["gas"]));
        aggregate(&mut replica, &buyer.to_string(), &orders.collect::<Vec<_>>(), NOW).unwrap();
    }
    assert_eq!(read_group(&replica).baskets.len(), 1100);
}
