//! The progress of plays and the showings of items, in profiles and in popularity.

use bailiwick_proto::validate::UndoTarget;

use super::anonymous_events::aggregate;
use super::retention::{KEEP_ALL, days_ago, expire};
use super::*;

fn play(id: &str, item: &str, progress: f64) -> UserEvent {
    UserEvent { progress: Some(progress), ..test_event(id, item, "play") }
}

fn list_weights(popularity: &ItemPopularity) -> Vec<(String, f64)> {
    let items = popularity.top_items(1, 9).into_iter();
    items.map(|(item, weight)| (item.to_string(), weight)).collect()
}

fn read_progress(replica: &UsersReplica) -> Vec<(f32, Option<f64>)> {
    let entries = replica.read_user("anna").unwrap().profile.behavior.into_iter();
    entries.map(|entry| (entry.weight, entry.progress)).collect()
}

#[test]
fn a_play_counts_by_its_share_and_a_skip_not_at_all_with_and_without_consent() {
    let events = [play("1", "whole", 1.0), play("2", "half", 0.5), play("3", "skip", 0.09)];
    let mut linked = UsersReplica::new();
    linked.record_events("anna", &events);
    let mut unlinked = UsersReplica::new();
    aggregate(&mut unlinked, "anna", &events, NOW).unwrap();
    for replica in [linked, unlinked] {
        let by_share = list_weights(&replica.popularity);
        assert_eq!(by_share, [("whole".into(), 1.0), ("half".into(), 0.5)]);
        let alike = ItemPopularity::new(PlayWeighting::Alike);
        alike.reload(&replica.reader(), &replica.cipher);
        assert_eq!(list_weights(&alike).iter().map(|(_, it)| *it).collect::<Vec<_>>(), [1.0; 2]);
    }
}

#[test]
fn a_hundred_reports_of_one_play_count_once_by_the_furthest() {
    let mut linked = UsersReplica::new();
    let mut unlinked = UsersReplica::new();
    for step in 0..100 {
        let report = [play(&step.to_string(), "jaws", f64::from(step * 7 % 76) / 100.0)];
        linked.record_events("anna", &report);
        aggregate(&mut unlinked, "anna", &report, NOW).unwrap();
    }
    assert_eq!(read_progress(&linked), [(0.5, Some(0.75))]);
    for replica in [linked, unlinked] {
        assert_eq!(list_weights(&replica.popularity), [("jaws".into(), 0.75)]);
        assert_eq!(replica.popularity.top_items(2, 9), [], "she is still one person");
    }
}

#[test]
fn a_like_makes_an_unfinished_play_count_in_full() {
    let mut replica = UsersReplica::new();
    replica.record_events("anna", &[play("1", "jaws", 0.25), test_event("2", "jaws", "like")]);
    assert_eq!(list_weights(&replica.popularity), [("jaws".into(), 1.0)]);
}

#[test]
fn an_undo_takes_the_progress_of_its_play_along() {
    let mut replica = UsersReplica::new();
    replica.record_events("anna", &[play("1", "jaws", 0.25), play("2", "jaws", 1.0)]);
    let target = UndoTarget { kind: EventKind::Play, event: "2".parse().ok() };
    let undo = UserEvent { undo: Some(target), ..test_event("3", "jaws", "undo") };
    replica.record_events("anna", &[undo]);
    assert_eq!(read_progress(&replica), [(0.5, Some(0.25))]);
    assert_eq!(list_weights(&replica.popularity), [("jaws".into(), 0.25)]);
    assert!(replica.read_events("anna").iter().all(|event| event.progress != Some(1.0)));
}

#[test]
fn progress_ends_with_its_event_by_expiry_or_by_a_reset() {
    let events = [
        UserEvent { at: days_ago(9), ..play("1", "jaws", 0.75) },
        UserEvent { at: days_ago(9), ..play("2", "alien", 0.0) },
        play("3", "jaws", 0.0),
    ];
    let mut expired = UsersReplica::new();
    expired.record_events("anna", &events);
    expire(
        &mut expired,
        &["anna"],
        RetentionLimits { events_before_ms: days_ago(5).0, ..KEEP_ALL },
    );
    assert_eq!(read_progress(&expired), [(0.5, None)], "an entry outlives its events");
    let mut reset = UsersReplica::new();
    reset.record_events("anna", &events);
    reset.reset("anna", Some(days_ago(5)), NOW);
    assert_eq!(read_progress(&reset), [(0.0, Some(0.0))]);
    assert_eq!(list_weights(&reset.popularity), []);
}

#[test]
fn a_replica_of_an_earlier_release_counts_every_play_alike() {
    let mut replica = UsersReplica::new();
    replica.group.log_version = LogVersion::COUNT_RELEASE;
    replica.record_events("anna", &[play("1", "jaws", 0.25)]);
    assert_eq!(read_progress(&replica), [(0.5, None)]);
    assert_eq!(list_weights(&replica.popularity), [("jaws".into(), 1.0)]);
}

fn show_daily(item: &str, days: i64) -> Vec<UserEvent> {
    let show = |day| UserEvent {
        at: days_ago(day),
        ..test_event(&format!("{item}{day}"), item, "impression")
    };
    (0..days).map(show).collect()
}

fn count_showings(replica: &UsersReplica) -> Vec<usize> {
    let showings = replica.read_user("anna").unwrap().profile.showings;
    showings.iter().map(|(_, times)| times.len()).collect()
}

#[test]
fn the_last_showings_are_kept_and_end_with_their_events() {
    let mut replica = UsersReplica::new();
    replica.record_events("anna", &show_daily("jaws", 20));
    assert_eq!(count_showings(&replica), [4]);
    expire(
        &mut replica,
        &["anna"],
        RetentionLimits { events_before_ms: days_ago(2).0, ..KEEP_ALL },
    );
    assert_eq!(count_showings(&replica), [3]);
    let target = UndoTarget { kind: EventKind::Impression, event: "jaws0".parse().ok() };
    replica.record_events(
        "anna",
        &[UserEvent { undo: Some(target), ..test_event("u", "jaws", "undo") }],
    );
    assert_eq!(count_showings(&replica), [2]);
    replica.reset("anna", Some(days_ago(2)), NOW);
    assert_eq!(count_showings(&replica), [1]);
    replica.reset("anna", None, NOW);
    assert!(count_showings(&replica).is_empty());
}

#[test]
fn showings_of_many_long_ids_fit_beside_a_full_profile() {
    let mut replica = UsersReplica::new();
    for kind in ["view", "like", "impression"] {
        let event = |n| test_event(&format!("{kind}{n}"), &format!("{kind}{n:0>110}"), kind);
        replica.record_events("anna", &(0..600).map(event).collect::<Vec<_>>());
    }
    assert!((50..100).contains(&count_showings(&replica).len()));
}
