//! The day on which an event counts for its item.

use bailiwick_core::time::DAY_MS;

use super::anonymous_events::aggregate;
use super::*;

fn purchase(id: &str, item: &str, days_ago: i64) -> UserEvent {
    UserEvent { at: NOW.plus_ms(-days_ago * DAY_MS), ..test_event(id, item, "purchase") }
}

fn list_weights(replica: &UsersReplica) -> Vec<(String, f64)> {
    let items = replica.popularity.top_items(1, 9).into_iter();
    items.map(|(item, weight)| (item.to_string(), weight)).collect()
}

#[test]
fn an_imported_purchase_counts_on_its_own_day_with_and_without_consent() {
    let mut linked = UsersReplica::new();
    let mut unlinked = UsersReplica::new();
    for buyer in 0..10 {
        let events = [if buyer < 6 { purchase("1", "old", 30) } else { purchase("1", "new", 10) }];
        linked.record_events(&buyer.to_string(), &events);
        aggregate(&mut unlinked, &buyer.to_string(), &events, NOW).unwrap();
    }
    for replica in [linked, unlinked] {
        assert_eq!(list_weights(&replica), [("new".into(), 4.0), ("old".into(), 1.5)]);
    }
}

#[test]
fn the_same_import_again_corrects_the_counts_of_an_earlier_release() {
    let mut replica = UsersReplica::new();
    replica.group.log_version = LogVersion::COUNT_RELEASE;
    let events = [purchase("1", "old", 60), purchase("2", "new", 0)];
    replica.record_events("anna", &events);
    assert!(list_weights(&replica).iter().all(|(_, weight)| *weight == 1.0));
    replica.group.log_version = LogVersion::NEWEST;
    assert_eq!(replica.record_events("anna", &events).duplicates, 2);
    assert_eq!(list_weights(&replica), [("new".into(), 1.0), ("old".into(), 1.0 / 64.0)]);
}

#[test]
fn a_linked_buyer_counts_on_her_last_day_and_an_unlinked_one_on_each() {
    let events = [purchase("1", "tea", 20), purchase("2", "tea", 10), purchase("3", "tea", 20)];
    let mut linked = UsersReplica::new();
    linked.record_events("anna", &events);
    assert_eq!(list_weights(&linked), [("tea".into(), 1.0)]);
    let mut unlinked = UsersReplica::new();
    aggregate(&mut unlinked, "anna", &events, NOW).unwrap();
    assert_eq!(list_weights(&unlinked), [("tea".into(), 1.5)]);
    assert_eq!(unlinked.popularity.top_items(2, 9), [], "she is still one person");
}
