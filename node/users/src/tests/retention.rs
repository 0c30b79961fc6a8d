//! Tests of data over time: conversion, expiry, size and damage.

use bailiwick_core::time::DAY_MS;
use bailiwick_proto::store::{Expire, ExpireUser};
use bailiwick_proto::validate::UndoTarget;

use super::erasure::a_whole_life;
use super::*;

pub(super) const KEEP_ALL: RetentionLimits =
    RetentionLimits { events_before_ms: 0, unused_before_ms: 0 };

pub(super) fn days_ago(days: i64) -> UnixMillis {
    NOW.plus_ms(-days * DAY_MS)
}

/// Repeats an expiry until it is finished. Returns the number of commands. A name that begins with `covered` is that of
/// a guest whose account has its refusals.
pub(super) fn expire(
    replica: &mut UsersReplica,
    subjects: &[&str],
    limits: RetentionLimits,
) -> usize {
    let RetentionLimits { events_before_ms, unused_before_ms } = limits;
    let mut users: Vec<_> = subjects
        .iter()
        .map(|subject| ExpireUser {
            row_key: test_user_key(subject).as_bytes().into(),
            events_before_ms,
            unused_before_ms,
            is_covered: subject.starts_with("covered"),
        })
        .collect();
    users.sort_by(|one, other| one.row_key.cmp(&other.row_key));
    let command = replica.builder.expire(Expire { users, ..Expire::default() }, NOW);
    let command = unpin_bytes(command);
    (1..)
        .find(|_| !CommandOutcome::decode(&replica.apply_raw(&command)).unwrap().is_unfinished)
        .unwrap()
}

/// Records views of 30 items. Their ages go round from 0 to 359 days.
fn record_a_year(replica: &mut UsersReplica, subject: &str, count: i64) {
    let view = |n: i64| UserEvent {
        at: days_ago(n % 360),
        ..test_event(&format!("e{n}"), &format!("i{}", n % 30), "view")
    };
    for events in (0..count).map(view).collect::<Vec<_>>().chunks(1000) {
        replica.record_events(subject, events);
    }
}

#[test]
fn a_converted_user_reads_and_counts_as_before() {
    let mut replica = UsersReplica::new();
    let people = ["anna", "bert", "cleo"];
    replica.group.log_version = LogVersion::ANSWER_TIMES;
    a_whole_life(&mut replica, "anna");
    record_a_year(&mut replica, "bert", 2500);
    record_a_year(&mut replica, "cleo", 40);
    let look = |replica: &UsersReplica| {
        let users = people.map(|who| (replica.read_user(who), replica.read_events(who)));
        (users, replica.popularity.top_items(1, 99), replica.popularity.top_items(2, 99))
    };
    let before = look(&replica);
    replica.group.log_version = LogVersion::EXPIRY;
    // A user's own command begins the conversion, and the scan ends it.
    assert_eq!(replica.record_events("bert", &[test_event("e7", "i7", "view")]).duplicates, 1);
    assert!(kinds(&replica).contains(&UsersRecordKind::Bucket));
    assert!(look(&replica) == before);
    expire(&mut replica, &people, KEEP_ALL);
    assert!(look(&replica) == before);
    for former in [
        UsersRecordKind::Event,
        UsersRecordKind::ItemUser,
        UsersRecordKind::Consent,
        UsersRecordKind::Profile,
    ] {
        assert!(!kinds(&replica).contains(&former), "{former:?}");
    }
    expire(
        &mut replica,
        &people,
        RetentionLimits { events_before_ms: i64::MAX, unused_before_ms: i64::MAX },
    );
    assert!(
        replica.popularity.top_items(1, 99).is_empty(),
        "the converted counts can be taken back"
    );
}

/// Expires the older half of a year's events, and checks what is left. Returns the number of commands.
fn expire_half_a_year(count: i64) -> usize {
    let mut replica = UsersReplica::new();
    record_a_year(&mut replica, "anna", count);
    let profile = replica.read_user("anna").unwrap().profile;
    let buckets =
        kinds(&replica).into_iter().filter(|kind| *kind == UsersRecordKind::Bucket).count();
    let limits = RetentionLimits { events_before_ms: days_ago(179).0, ..KEEP_ALL };
    let commands = expire(&mut replica, &["anna"], limits);
    assert_eq!(commands, buckets.div_ceil(64), "{buckets} buckets");
    let kept = replica.read_events("anna");
    assert_eq!((kept.len() as i64, kept[0].at), (count / 2, days_ago(179)));
    assert_eq!(replica.read_user("anna").unwrap().profile, profile);
    assert_eq!(expire(&mut replica, &["anna"], limits), 1);
    commands
}

/// A command reads 64 buckets of at most 2 KiB. These events take over 160 KiB, however the data key spreads them.
#[test]
fn many_events_expire_in_bounded_steps_and_the_profile_outlives_them() {
    assert!(expire_half_a_year(14_400) > 1);
}

/// These events fill 64 buckets or a few more, depending on the data key.
#[test]
fn events_at_the_bound_of_one_step_expire_without_an_empty_step() {
    expire_half_a_year(7200);
}

#[test]
fn an_unused_profile_goes_but_refusals_switches_and_blocks_stay() {
    let mut replica = UsersReplica::new();
    let people = ["grants", "withdraws", "switches", "blocks"];
    let off = ConsentPatch { toggle: Some(PersonalizationToggle::Off), ..ConsentPatch::default() };
    for (who, patch) in
        people.into_iter().zip([consent(Consent::Granted), consent(Consent::Withdrawn), off])
    {
        let command =
            replica.builder.put_consent(&replica.reader(), &test_user_key(who), patch, NOW);
        replica.apply(command.unwrap()).unwrap();
    }
    replica.record_events("blocks", &[test_event("b", "13", "block")]);
    for who in &people {
        record_a_year(&mut replica, who, 5);
    }
    let before = people.map(|who| replica.read_user(who).unwrap());
    expire(&mut replica, &people, RetentionLimits { unused_before_ms: NOW.0 + 1, ..KEEP_ALL });
    assert_eq!(replica.read_user("grants"), None);
    for (who, before) in people.into_iter().zip(before).skip(1) {
        let after = replica.read_user(who).unwrap();
        assert_eq!(
            (after.known.to_consent(), after.blocked_items),
            (before.known.to_consent(), before.blocked_items)
        );
        assert!(after.profile.behavior.is_empty() && replica.read_events(who).is_empty(), "{who}");
    }
    assert!(replica.popularity.top_items(1, 99).is_empty());
}

#[test]
fn twenty_events_with_uuids_take_at_most_120_bytes_each() {
    let mut replica = UsersReplica::new();
    for person in 0..50_u64 {
        let event = |n: u64| {
            let noise = (person * 20 + n).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let id = format!("{:08x}-1234-4abc-8def-{:012x}", noise >> 32, noise << 16 >> 16);
            UserEvent {
                at: NOW.plus_ms(-i64::from(noise as u32)),
                ..test_event(&id, &format!("gid-{:010}", noise % 101), "view")
            }
        };
        replica.record_events(&format!("p{person}"), &(0..20).map(event).collect::<Vec<_>>());
    }
    let bytes: usize =
        replica.all_records().iter().map(|row| row.key.len() + row.value.len()).sum();
    assert!(bytes <= 110 * 1000, "{bytes}; a snapshot adds less than 10 an event");
}

#[test]
fn an_unreadable_user_stops_neither_the_scan_nor_the_expiry_of_others() {
    let mut replica = UsersReplica::new();
    let people = ["anna", "bert", "cleo"];
    for who in &people {
        record_a_year(&mut replica, who, 5);
    }
    replica.group.put_rows([UsersRecordKind::Key.user_record_key(&test_user_key("bert"))]);
    let reader = replica.reader();
    let cipher = Arc::clone(&replica.cipher);
    let mut scan = read::UserScan::new(&reader, &cipher, None);
    let read = std::iter::from_fn(|| scan.read_next(|_| Ok(())).unwrap()).count();
    assert_eq!((read, scan.unreadable), (2, 1));
    expire(&mut replica, &people, RetentionLimits { events_before_ms: NOW.0, ..KEEP_ALL });
    assert_eq!(["anna", "cleo"].map(|who| replica.read_events(who).len()), [1, 1]);
    replica
        .apply(
            replica
                .builder
                .erase_user(&test_user_key("bert"), &UserErasure::default(), NOW)
                .unwrap(),
        )
        .unwrap();
    assert_eq!(replica.read_user("bert"), None);
}

#[test]
fn an_undo_leaves_the_block_and_the_purchase_whose_events_have_expired() {
    let mut replica = UsersReplica::new();
    let old = |item, kind| UserEvent { at: days_ago(200), ..test_event(kind, item, kind) };
    replica.record_events("anna", &[old("x", "block"), old("tent", "purchase")]);
    expire(&mut replica, &["anna"], RetentionLimits { events_before_ms: NOW.0, ..KEEP_ALL });
    for (item, kind) in [("x", "dislike"), ("tent", "view")] {
        let target = UndoTarget { kind: kind.parse().unwrap(), event: None };
        let undo = UserEvent { undo: Some(target), ..test_event(item, item, "undo") };
        assert_eq!(replica.record_events("anna", &[test_event(kind, item, kind), undo]).undone, 1);
    }
    let found = replica.read_user("anna").unwrap();
    assert_eq!(
        (found.blocked_items.len(), found.profile.behavior.len(), found.profile.explicit.len()),
        (1, 1, 0)
    );
}

#[test]
fn items_that_a_full_profile_only_lists_expire_too() {
    let mut replica = UsersReplica::new();
    let view = |n: i64| UserEvent {
        at: days_ago(if n < 50 { 600 } else { 0 }),
        ..test_event(&format!("e{n}"), &format!("i{n}"), "view")
    };
    replica.record_events("anna", &(0..550).map(view).collect::<Vec<_>>());
    assert_eq!(replica.read_user("anna").unwrap().profile.older_items.len(), 50);
    expire(
        &mut replica,
        &["anna"],
        RetentionLimits { unused_before_ms: days_ago(400).0, ..KEEP_ALL },
    );
    let profile = replica.read_user("anna").unwrap().profile;
    assert_eq!((profile.behavior.len(), profile.older_items.len()), (500, 0));
}

#[test]
fn the_times_of_earlier_purchases_expire_with_their_events() {
    let mut replica = UsersReplica::new();
    let purchase =
        |age| UserEvent { at: days_ago(age), ..test_event(&format!("e{age}"), "tea", "purchase") };
    replica.record_events("anna", &[30, 300, 2].map(purchase));
    let times = |replica: &UsersReplica| {
        replica.read_user("anna").unwrap().profile.behavior.remove(0).purchase_times
    };
    assert_eq!(times(&replica), [300, 30, 2].map(days_ago));
    expire(
        &mut replica,
        &["anna"],
        RetentionLimits { events_before_ms: days_ago(180).0, ..KEEP_ALL },
    );
    assert_eq!(times(&replica), [30, 2].map(days_ago));
}
