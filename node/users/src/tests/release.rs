//! The people and the events that a released count rests on.

use std::ops::Range;

use bailiwick_core::policy::PrivacyThresholds;
use bailiwick_learning::{DomainLists, ItemNumbering, ItemTrends, Purchase};
use bailiwick_proto::store::Expire;

use super::anonymous_events::order;
use super::baskets::{build_command, read_group};
use super::retention::{KEEP_ALL, expire};
use super::*;
use crate::CountingPolicy::{Confirming, Counted, Unconfirmed};
use crate::training::UserHistory;

const ITEMS: [&str; 2] = ["gas", "tent"];
/// A former id of the gas.
const FORMER_GAS: &str = "fuel";
const GAS: u32 = 0;
const TENT: u32 = 1;

/// A shop whose buyers take gas and a tent. Each is of its own kind.
struct TentShop {
    replica: UsersReplica,
    thresholds: PrivacyThresholds,
    is_gas_sensitive: bool,
    histories: Vec<Vec<u32>>,
    /// The histories whose events came an hour later.
    late_histories: Vec<Vec<u32>>,
    /// The number of histories, from the first, whose user has only skipped the gas.
    skips: usize,
}

impl TentShop {
    fn new() -> Self {
        Self {
            replica: UsersReplica::new(),
            thresholds: PrivacyThresholds::default(),
            is_gas_sensitive: false,
            histories: Vec::new(),
            late_histories: Vec::new(),
            skips: 0,
        }
    }

    fn sell(&mut self, buyers: Range<u32>, counting: CountingPolicy) {
        self.sell_lines(order("1", &ITEMS), buyers, counting);
    }

    fn sell_lines(
        &mut self,
        mut lines: Vec<UserEvent>,
        buyers: Range<u32>,
        counting: CountingPolicy,
    ) {
        for (line, kind) in lines.iter_mut().zip(0..) {
            line.item_kind = Some(kind);
        }
        for buyer in buyers {
            let command = build_command(&self.replica, &buyer.to_string(), &lines, counting);
            CommandOutcome::decode(&self.replica.apply_raw(&command)).unwrap();
        }
    }

    fn release(&self) -> (DomainLists, ItemTrends) {
        let catalog = [GAS, TENT].map(|item| ListedItem {
            id: ITEMS[item as usize].parse().unwrap(),
            date: None,
            kind: Some(item.into()),
            language: (item == GAS).then(|| "mt".to_owned()),
            is_sensitive: item == GAS && self.is_gas_sensitive,
        });
        let mut numbering =
            ItemNumbering::new(catalog.iter().map(|item| item.id.clone()).collect());
        numbering.add_former_id(&FORMER_GAS.parse().unwrap(), &catalog[0].id);
        let late = self.late_histories.iter().map(|items| (items, NOW.plus_ms(3_600_000)));
        let mut users: Vec<_> = self
            .histories
            .iter()
            .map(|items| (items, NOW))
            .chain(late)
            .map(|(items, at)| UserHistory {
                tag: 0,
                return_share: None,
                has_plays: false,
                skipped: Default::default(),
                uncounted: Default::default(),
                home: "DE".parse().unwrap(),
                items: items.clone(),
                times: vec![at; items.len()],
                purchases: items.iter().map(|&item| Purchase { at, item }).collect(),
            })
            .collect();
        for user in &mut users[..self.skips] {
            user.skipped.insert(GAS);
            user.purchases.clear();
        }
        let release = CountRelease::new(
            &catalog,
            &numbering,
            &[read_group(&self.replica)],
            &mut users,
            self.thresholds,
        );
        let histories: Vec<_> = users.iter().map(UserHistory::timed).collect();
        let customers: Vec<_> = users.iter().map(|user| user.purchases.clone()).collect();
        let mut lists = release.build_lists(&histories, &customers).unwrap();
        release.discount_skips(&mut lists, &users);
        (lists, release.build_trends(&histories, NOW))
    }

    /// Names the counts that tell of the gas.
    fn list_traces(&self) -> String {
        let (lists, trends) = self.release();
        let traces = [
            ("count", lists.rough.count_users(GAS) > 0 || lists.popular.find(GAS).is_some()),
            ("trend", trends.find(GAS).is_some()),
            ("sales", lists.sales.best_sellers().contains(&GAS)),
            ("pair", lists.orders.count_pairs() + lists.baskets.count_pairs() > 0),
            ("kind", !lists.rough.complements_of(TENT).is_empty()),
            ("neighbor", lists.adjacent.count_pairs() + lists.taste.count_pairs() > 0),
        ];
        traces
            .into_iter()
            .filter_map(|(name, is_there)| is_there.then_some(name))
            .collect::<Vec<_>>()
            .join(" ")
    }

    fn assert_same_release(&self, other: &Self) {
        let (lists, trends) = self.release();
        let (other_lists, other_trends) = other.release();
        assert_eq!(trends, other_trends);
        assert_eq!(lists.rough.to_parts(), other_lists.rough.to_parts());
        assert_eq!(lists.popular, other_lists.popular);
        assert_eq!(lists.sales.items(), other_lists.sales.items());
        assert_eq!(
            self.replica.popularity.top_items(20, 9),
            other.replica.popularity.top_items(20, 9)
        );
    }
}

#[test]
fn a_skip_lifts_neither_an_item_nor_a_pair_over_its_threshold() {
    let mut shop = TentShop::new();
    shop.sell(0..1, Counted);
    shop.histories = vec![vec![GAS, TENT]; 5];
    assert!(shop.list_traces().starts_with("count"));
    shop.skips = 4;
    assert_eq!(shop.list_traces(), "");

    // Both items have enough users now. Three of the five who have both have skipped one.
    shop.histories.extend(vec![vec![GAS]; 5]);
    shop.skips = 3;
    assert!(!shop.list_traces().contains("neighbor"));
    shop.skips = 2;
    assert!(shop.list_traces().contains("neighbor"));
}

#[test]
fn guests_bring_no_buyer_to_light_below_k_min() {
    let mut shop = TentShop::new();
    shop.sell(0..18, Unconfirmed);
    shop.sell(18..19, Counted);
    assert_eq!(shop.list_traces(), "");
    shop.sell(19..21, Unconfirmed);
    assert_eq!(shop.list_traces(), "count trend sales pair kind");
}

#[test]
fn browsers_move_no_count_below_k_min() {
    let mut shops = [TentShop::new(), TentShop::new()];
    shops[0].sell(5..19, Unconfirmed);
    for shop in &mut shops {
        shop.sell(0..5, Counted);
    }
    shops[0].assert_same_release(&shops[1]);
}

#[test]
fn an_order_from_a_page_and_then_from_the_shop_counts_as_if_only_the_shop_had_sent_it() {
    for buyers in [5, 20] {
        let mut plain = TentShop::new();
        plain.sell(0..buyers, Counted);
        // The shop knows its buyers under other ids, or repeats their very events.
        for (first_id, counting) in [(100, Confirming), (0, Confirming), (0, Counted)] {
            let mut shop = TentShop::new();
            shop.sell(0..buyers, Unconfirmed);
            shop.sell(first_id..first_id + buyers, counting);
            shop.sell(first_id..first_id + 1, counting);
            assert_eq!(shop.list_traces(), "count trend sales pair kind");
            shop.assert_same_release(&plain);
        }
    }
}

#[test]
fn an_erased_user_leaves_the_confirmed_count_too() {
    let mut shop = TentShop::new();
    shop.sell(0..1, Unconfirmed);
    for name in ["a", "b", "c", "d", "e"] {
        shop.replica.record_events(name, &[test_event("1", "gas", "view")]);
    }
    assert_eq!(shop.list_traces(), "count");
    let erasure =
        shop.replica.builder.erase_user(&test_user_key("a"), &UserErasure::default(), NOW);
    shop.replica.apply(erasure.unwrap()).unwrap();
    assert_eq!(shop.list_traces(), "");
}

#[test]
fn one_linked_user_does_not_keep_the_count_of_an_expired_crowd() {
    let mut shop = TentShop::new();
    shop.sell(0..22, Counted);
    shop.replica.record_events("anna", &[test_event("1", "gas", "view")]);
    let limits = Expire { counters_before_ms: NOW.0 + 1, ..Expire::default() };
    let rows = read::list_expired_records(&shop.replica.reader(), &limits).unwrap();
    shop.replica.apply(shop.replica.builder.expire(Expire { rows, ..limits }, NOW)).unwrap();
    assert_eq!(shop.list_traces(), "");
    assert_eq!(shop.replica.popularity.top_items(2, 9), []);
    assert_eq!(shop.replica.popularity.top_items(1, 9).len(), 1, "her own count stays");
}

#[test]
fn an_item_that_turns_sensitive_needs_k_min_people_and_so_do_its_pairs() {
    let mut shop = TentShop::new();
    shop.sell(0..19, Counted);
    shop.histories = vec![vec![GAS, TENT]; 19];
    assert_eq!(shop.list_traces(), "count trend sales pair kind neighbor");
    shop.is_gas_sensitive = true;
    assert_eq!(shop.list_traces(), "");
    shop.histories.push(vec![GAS]);
    assert_eq!(shop.list_traces(), "trend");
    shop.histories.push(vec![GAS, TENT]);
    assert_eq!(shop.list_traces(), "trend neighbor");
}

#[test]
fn under_a_raised_k_min_no_count_has_fewer_people() {
    let mut shop = TentShop::new();
    shop.thresholds.k_min = 22;
    shop.sell(0..21, Counted);
    shop.histories = vec![vec![GAS, TENT]; 21];
    assert_eq!(shop.list_traces(), "");
    shop.sell(21..22, Counted);
    assert_eq!(shop.list_traces(), "count trend sales pair kind");
}

#[test]
fn five_guests_of_one_account_pass_no_floor_even_if_an_earlier_release_merged_them() {
    for version in [LogVersion::PERSONS, LogVersion::NEWEST] {
        let mut shop = TentShop::new();
        shop.replica.group.log_version = version;
        let guests = ["0", "1", "2", "3", "4"];
        for guest in guests {
            shop.replica.record_events(guest, &order("before", &ITEMS));
            shop.replica.link(guest, "anna");
            shop.replica.record_events(guest, &order("after", &ITEMS));
        }
        if version == LogVersion::PERSONS {
            assert_eq!(shop.list_traces(), "count");
            shop.replica.group.log_version = LogVersion::NEWEST;
            expire(&mut shop.replica, &guests, KEEP_ALL);
        }
        shop.sell(0..5, Counted);
        assert_eq!(shop.list_traces(), "");
        assert_eq!(shop.replica.popularity.top_items(1, 9), []);
    }
}

#[test]
fn an_event_of_a_rare_item_does_not_age_the_trends() {
    let mut shop = TentShop::new();
    shop.histories = vec![vec![TENT]; 5];
    let (_, before) = shop.release();
    assert!(before.find(TENT).is_some());
    shop.late_histories = vec![vec![GAS]];
    assert_eq!(shop.release().1, before);
}

#[test]
fn a_language_is_released_for_k_min_readers_of_items_that_are_not_sensitive() {
    let count_readers = |users: usize, is_gas_sensitive, skips| {
        let histories = vec![vec![GAS, TENT]; users];
        let shop = TentShop { histories, is_gas_sensitive, skips, ..TentShop::new() };
        let released = shop.release().0.languages.0;
        released.into_iter().map(|readers| (readers.country, readers.users)).collect::<Vec<_>>()
    };
    assert_eq!(count_readers(20, false, 0), [("EU-DE".to_owned(), 20)]);
    assert_eq!(count_readers(19, false, 0), []);
    assert_eq!(count_readers(20, false, 1), []);
    assert_eq!(count_readers(30, true, 0), []);
}

#[test]
fn only_the_aggregate_events_since_the_upgrade_are_shared() {
    let mut shop = TentShop::new();
    let count_shared = |shop: &TentShop| {
        let (reader, cipher) = (shop.replica.reader(), &shop.replica.cipher);
        let scope = read::CountScope::Shareable;
        let counts = read::GroupCounts::read(&reader, cipher, Default::default(), 1000, scope);
        let counts = counts.unwrap();
        [counts.items.iter().map(|(_, it)| it.users).max().unwrap(), counts.baskets.len() as u32]
    };
    shop.replica.group.log_version = LogVersion::SERIES;
    shop.sell(0..30, Counted);
    assert_eq!(count_shared(&shop), [0, 0]);
    shop.replica.group.log_version = LogVersion::SHARING;
    shop.sell(30..37, Counted);
    assert_eq!(count_shared(&shop), [7, 7]);
    assert_eq!(shop.release().0.popular.find(GAS).unwrap().users, 37);
}

#[test]
fn the_ids_of_an_item_add_their_weights_but_not_their_people() {
    let sell_under_both_ids = |buyers: u32| {
        let mut shop = TentShop::new();
        shop.sell(0..buyers, Counted);
        shop.sell_lines(order("2", &[FORMER_GAS, "tent"]), 0..buyers, Counted);
        shop
    };
    assert_eq!(sell_under_both_ids(2).list_traces(), "");
    assert!(!sell_under_both_ids(4).list_traces().contains("count"));

    let (lists, _) = sell_under_both_ids(25).release();
    let mut once = TentShop::new();
    once.sell(0..25, Counted);
    let gas = lists.popular.find(GAS).unwrap();
    assert_eq!(
        (gas.users, gas.weight),
        (25, 2.0 * once.release().0.popular.find(GAS).unwrap().weight)
    );

    let mut renamed = TentShop::new();
    renamed.sell_lines(order("1", &[FORMER_GAS, "tent"]), 0..25, Counted);
    assert_eq!(renamed.list_traces(), once.list_traces());
    renamed.is_gas_sensitive = true;
    assert!(!renamed.list_traces().contains("pair"));
}
