//! An undo leaves a user as if the event had never come.

use bailiwick_proto::validate::UndoTarget;

use super::retention::{KEEP_ALL, days_ago, expire};
use super::*;

pub(super) fn undo(kind: &str, event: Option<&str>) -> UserEvent {
    let target =
        UndoTarget { kind: kind.parse().unwrap(), event: event.map(|id| id.parse().unwrap()) };
    UserEvent { undo: Some(target), ..test_event("u", "tent", "undo") }
}

#[test]
fn any_event_can_be_taken_back_and_does_not_return() {
    for kind in ["view", "cart", "like", "dislike", "rate", "purchase", "play", "follow", "block"] {
        for others in [&["impression"][..], &["view", "like"]] {
            let others = others.iter().filter(|other| **other != kind);
            let others: Vec<_> = others.map(|other| test_event(other, "tent", other)).collect();
            let mut with = UsersReplica::new();
            let mut without = UsersReplica::new();
            let event = [test_event("e", "tent", kind)];
            with.record_events("anna", &event);
            with.record_events("anna", &others);
            without.record_events("anna", &others);
            assert_eq!(with.record_events("anna", &[undo(kind, None)]).undone, 1, "{kind}");
            assert_eq!(with.record_events("anna", &event).duplicates, 1, "{kind}");
            assert_eq!(with.read_user("anna"), without.read_user("anna"), "{kind}");
            assert_eq!(
                with.popularity.top_items(1, 9),
                without.popularity.top_items(1, 9),
                "{kind}"
            );
        }
    }
}

#[test]
fn a_refund_of_one_order_leaves_the_other() {
    let mut replica = UsersReplica::new();
    replica
        .record_events("anna", &["first", "second"].map(|id| test_event(id, "tent", "purchase")));
    assert_eq!(replica.record_events("anna", &[undo("purchase", Some("first"))]).undone, 1);
    assert_eq!(replica.read_user("anna").unwrap().profile.behavior.len(), 1);
    assert_eq!(replica.popularity.top_items(1, 9).len(), 1);
}

#[test]
fn an_undo_that_finds_nothing_stores_nothing() {
    let mut replica = UsersReplica::new();
    replica.record_events("anna", &[test_event("e", "tent", "like")]);
    assert_eq!(replica.record_events("anna", &[undo("purchase", None)]).unmatched, 1);
    assert_eq!(replica.read_events("anna").len(), 1);
}

#[test]
fn an_undone_event_does_not_return_once_the_undo_has_expired() {
    let date = |event: UserEvent, days| [UserEvent { at: days_ago(days), ..event }];
    for named in [None, Some("e")] {
        let mut replica = UsersReplica::new();
        let event = date(test_event("e", "tent", "view"), 201);
        replica.record_events("anna", &event);
        assert_eq!(replica.record_events("anna", &date(undo("view", named), 200)).undone, 1);
        let limits = RetentionLimits { events_before_ms: days_ago(180).0, ..KEEP_ALL };
        expire(&mut replica, &["anna"], limits);
        assert_eq!(replica.record_events("anna", &event).duplicates, 1);
        let later = date(test_event("f", "tent", "view"), 199);
        assert_eq!(replica.record_events("anna", &later).accepted, 1);
    }
}
