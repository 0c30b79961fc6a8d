//! Tests of a users group: stored data, races between commands, and personal data that must not be readable.

use std::assert_matches;
use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{Consent, PersonalizationToggle};
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::store::{UsersCommand, UsersRefusal};
use bailiwick_raft::types::LogVersion;
use bytes::Bytes;
use prost::Message as _;

use super::records::schema::UsersRecordKind;
use super::testing::{
    NOW, UsersReplica, cipher_with_epochs, test_builder, test_event, test_secret, test_user_key,
    unpin_bytes,
};
use super::*;
use crate::crypto::SealError;

mod anonymous_events;
mod baskets;
mod choices;
mod clocks;
mod division;
mod erasure;
mod key_renewal;
mod letter_rows;
mod log_versions;
mod long_profiles;
mod orders;
mod outbox;
mod person;
mod plays;
mod popularity;
mod properties;
mod reasons;
mod release;
mod renames;
mod retention;
mod shared_commands;
mod shop;
mod training;
mod undo;

fn consent(consent: Consent) -> ConsentPatch {
    ConsentPatch { consent: Some(consent), ..ConsentPatch::default() }
}

fn kinds(replica: &UsersReplica) -> Vec<UsersRecordKind> {
    replica.all_records().iter().filter_map(|row| UsersRecordKind::from_key(&row.key)).collect()
}

#[test]
fn choices_are_kept_and_absent_ones_stay() {
    let mut replica = UsersReplica::new();
    let put = |replica: &mut UsersReplica, patch| {
        let reader = replica.reader();
        let command =
            replica.builder.put_consent(&reader, &test_user_key("alice"), patch, NOW).unwrap();
        replica.apply(command).unwrap().consent.unwrap()
    };
    assert_eq!(put(&mut replica, consent(Consent::Granted)).revision, 1);
    let off = ConsentPatch { toggle: Some(PersonalizationToggle::Off), ..ConsentPatch::default() };
    let after = put(&mut replica, off);
    assert_eq!(
        (after.consent, after.toggle, after.revision),
        (Consent::Granted, PersonalizationToggle::Off, 2)
    );
    assert_eq!(put(&mut replica, off).revision, 2, "what changes nothing is no change");
    assert_eq!(replica.read_user("alice").unwrap().known.choices, after);
    assert_eq!(replica.read_user("bob"), None);
}

#[test]
fn a_choice_that_comes_late_does_not_undo_a_later_one() {
    let mut replica = UsersReplica::new();
    let mut put = |choice, asked_before_ms: i64| {
        let patch = ConsentPatch { requested_at: NOW.plus_ms(-asked_before_ms), ..consent(choice) };
        let reader = replica.reader();
        let command =
            replica.builder.put_consent(&reader, &test_user_key("alice"), patch, NOW).unwrap();
        replica.apply(command).map(|applied| applied.consent.unwrap().consent)
    };
    assert_eq!(put(Consent::Granted, 9_000), Ok(Consent::Granted));
    assert_eq!(put(Consent::Refused, 1_000), Ok(Consent::Refused));
    let late = put(Consent::Granted, 5_000).unwrap_err();
    assert_eq!((late.code, late.kind()), (UsersRefusal::Late, ErrorKind::Stale));
    assert_eq!(put(Consent::Refused, 1_000), Ok(Consent::Refused), "asked again, it is the same");
    // The clock of one edge is an hour ahead. Changes at other edges still count.
    assert_eq!(put(Consent::Withdrawn, -3_600_000), Ok(Consent::Withdrawn));
    assert_eq!(put(Consent::Granted, 0), Ok(Consent::Granted));
    assert_eq!(put(Consent::Granted, -3_600_000), Ok(Consent::Granted));
    assert_eq!(put(Consent::Withdrawn, 0), Ok(Consent::Withdrawn));
}

#[test]
fn events_feed_the_profile_once() {
    let mut replica = UsersReplica::new();
    let events = [
        test_event("1", "318", "rate"),
        test_event("2", "318", "view"),
        test_event("3", "296", "impression"),
        test_event("4", "13", "block"),
        test_event("1", "999", "like"),
    ];
    let applied = replica.record_events("alice", &events);
    assert_eq!((applied.accepted, applied.duplicates), (4, 1));
    let before = replica.read_user("alice").unwrap();
    // A block is an instruction, and feeds no profile.
    assert_eq!((before.profile.explicit.len(), before.profile.behavior.len()), (1, 1));
    assert_eq!(before.blocked_items[0].item.as_str(), "13");
    let applied = replica.record_events("alice", &events);
    assert_eq!((applied.accepted, applied.duplicates), (0, 5));
    assert_eq!(replica.read_user("alice").unwrap(), before);
    assert_eq!(replica.read_events("alice").len(), 4);
}

#[test]
fn a_time_in_the_future_counts_as_now() {
    let mut replica = UsersReplica::new();
    let late = UserEvent { at: UnixMillis(i64::MAX), ..test_event("1", "318", "like") };
    replica.record_events("alice", &[late]);
    assert_eq!(replica.read_user("alice").unwrap().profile.explicit[0].at, NOW);
}

#[test]
fn interests_and_slices_are_kept() {
    let mut replica = UsersReplica::new();
    let interests =
        DeclaredInterests { categories: vec!["Drama".into()], ..DeclaredInterests::default() };
    let reader = replica.reader();
    let alice = test_user_key("alice");
    let put = replica.builder.put_interests(&reader, &alice, &interests, NOW).unwrap();
    replica.apply(put).unwrap();
    for _ in 0..2 {
        let us = "us".parse().unwrap();
        let note = replica.builder.record_slice(&reader, &alice, &us, None, NOW).unwrap();
        replica.apply(note).unwrap();
    }
    let found = replica.read_user("alice").unwrap();
    assert_eq!(found.interests, interests);
    assert_eq!(found.slices, ["us".parse().unwrap()]);
    let home =
        replica.builder.record_slice(&reader, &alice, &"eu".parse().unwrap(), None, NOW).unwrap();
    assert_eq!(replica.apply(home).unwrap_err().code, UsersRefusal::Malformed);
}

#[test]
fn two_first_commands_race_and_both_count() {
    // Each command was sealed under a key of its own, since neither proposer saw the other's key.
    let mut replica = UsersReplica::new();
    let reader = replica.reader();
    let alice = test_user_key("alice");
    let build = |events: &[UserEvent]| {
        replica.builder.record_linked_events(
            &reader,
            &alice,
            events,
            None,
            CountingPolicy::Counted,
            NOW,
        )
    };
    let one = build(&[test_event("1", "318", "like")]).unwrap();
    let two = build(&[test_event("2", "296", "like"), test_event("1", "318", "like")]).unwrap();
    replica.apply(one).unwrap();
    let applied = replica.apply(two).unwrap();
    assert_eq!((applied.accepted, applied.duplicates), (1, 1));
    assert_eq!(replica.read_user("alice").unwrap().profile.explicit.len(), 2);
}

#[test]
fn ten_thousand_blocks_stay_and_the_bound_refuses_rather_than_forgets() {
    let mut replica = UsersReplica::new();
    for round in 0..11 {
        let blocks: Vec<_> = (0..1000)
            .map(|n| {
                test_event(&format!("{round}-{n}"), &format!("{:0>128}", round * 1000 + n), "block")
            })
            .collect();
        let reader = replica.reader();
        let command = replica.builder.record_linked_events(
            &reader,
            &test_user_key("alice"),
            &blocks,
            None,
            CountingPolicy::Counted,
            NOW,
        );
        let outcome = replica.apply(command.unwrap());
        if round < 10 {
            assert_eq!(outcome.unwrap().accepted, 1000);
        } else {
            assert_eq!(outcome.unwrap_err().code, UsersRefusal::Full);
        }
    }
    assert_eq!(replica.read_user("alice").unwrap().blocked_items.len(), 10_000);
    let largest = replica.all_records().iter().map(|row| row.value.len()).max().unwrap();
    assert!(largest <= bailiwick_core::limits::VALUE_BYTES_MAX, "{largest}");
}

#[test]
fn nothing_personal_stands_in_commands_or_rows() {
    let canaries = ["canary-subject", "canary-item", "canary-event", "canary-log", "Canary-Drama"];
    let mut replica = UsersReplica::new();
    let who = test_user_key("canary-subject");
    // A disliked item is counted nowhere. So no counter may name it.
    let mut disliked = test_event("canary-event", "canary-item", "dislike");
    disliked.log_id = Some("canary-log".into());
    let blocked = test_event("canary-event-2", "canary-item-2", "block");
    let interests = DeclaredInterests {
        categories: vec!["Canary-Drama".into()],
        ..DeclaredInterests::default()
    };
    let reader = replica.reader();
    let builder = &replica.builder;
    let commands = [
        builder.record_linked_events(
            &reader,
            &who,
            &[disliked.clone(), blocked],
            None,
            CountingPolicy::Counted,
            NOW,
        ),
        builder.put_interests(&reader, &who, &interests, NOW),
        builder.put_consent(&reader, &who, consent(Consent::Withdrawn), NOW),
        builder.record_anonymous_events(&reader, &who, &[disliked], CountingPolicy::Counted, NOW),
    ];
    let commands: Vec<Bytes> = commands.into_iter().map(|c| unpin_bytes(c.unwrap())).collect();
    for command in &commands {
        CommandOutcome::decode(&replica.apply_raw(command)).unwrap();
    }
    assert!(replica.read_user("canary-subject").is_some());
    let rows = replica.all_records();
    let everything = rows.iter().flat_map(|row| [&row.key, &row.value]).chain(&commands);
    for bytes in everything {
        for canary in canaries.iter().chain(&["withdrawn", "dislike"]) {
            let found = bytes.windows(canary.len()).any(|window| window == canary.as_bytes());
            assert!(!found, "{canary} stands in {bytes:?}");
        }
    }
}

#[test]
fn a_counter_names_an_item_and_no_person() {
    let mut replica = UsersReplica::new();
    replica
        .record_events("alice", &[test_event("1", "318", "like"), test_event("2", "318", "view")]);
    replica.record_events("alice", &[test_event("3", "318", "play")]);
    replica
        .record_events("bob", &[test_event("1", "318", "view"), test_event("2", "296", "dislike")]);
    assert_eq!(replica.popularity.top_items(2, 9).len(), 1, "two people, however often");
    assert!(replica.popularity.top_items(3, 9).is_empty());
    assert_eq!(kinds(&replica).iter().filter(|kind| **kind == UsersRecordKind::Counter).count(), 1);
    let reloaded = ItemPopularity::default();
    reloaded.reload(&replica.reader(), &replica.cipher);
    assert_eq!(reloaded.top_items(1, 9), replica.popularity.top_items(1, 9));
}

#[test]
fn another_persons_row_does_not_open() {
    let mut replica = UsersReplica::new();
    replica.record_events("alice", &[test_event("1", "318", "like")]);
    let rows = replica.all_records();
    let alice = test_user_key("alice");
    let bob = test_user_key("bob");
    // A thief with a disk, or a bug, moves alice's records under bob's key.
    let reader = replica.reader();
    let key = reader.get(&UsersRecordKind::Key.user_record_key(&alice)).unwrap().unwrap();
    let wrapped = RecordCipher::decode_wrapped_key(&key).unwrap();
    assert!(replica.cipher.unwrap_data_key(&alice, &wrapped).is_ok());
    let moved = replica.cipher.unwrap_data_key(&bob, &wrapped).unwrap_err();
    assert_matches!(moved, SealError::DecryptionFailed { .. });
    // Within alice's records, a bucket does not open as another record.
    let data_key = replica.cipher.unwrap_data_key(&alice, &wrapped).unwrap();
    let bucket = records::bucket::bucket_key(&alice, u64::MAX);
    let row = rows.iter().find(|row| *row.key == bucket).unwrap();
    let open = |at: &[u8]| {
        replica
            .cipher
            .open_record::<bailiwick_proto::store::BucketRecord>(&data_key, at, &row.value)
            .is_ok()
    };
    assert!(open(&bucket));
    assert!(!open(&UsersRecordKind::Consent.user_record_key(&alice)));
    assert!(!open(&records::bucket::bucket_key(&bob, u64::MAX)));
}

#[test]
fn a_command_for_another_group_or_person_is_refused() {
    let mut replica = UsersReplica::new();
    let reader = replica.reader();
    let other = test_builder(cipher_with_epochs("users-eu-1", &[(1, 1)]));
    let events = [test_event("1", "318", "like")];
    let astray = other
        .record_linked_events(
            &reader,
            &test_user_key("alice"),
            &events,
            None,
            CountingPolicy::Counted,
            NOW,
        )
        .unwrap();
    assert_eq!(replica.apply(astray).unwrap_err().code, UsersRefusal::Sealed);
    let command = replica
        .builder
        .record_linked_events(
            &reader,
            &test_user_key("alice"),
            &events,
            None,
            CountingPolicy::Counted,
            NOW,
        )
        .unwrap();
    let mut swapped = UsersCommand::decode(unpin_bytes(command)).unwrap();
    if let Some(Change::Person(change)) = &mut swapped.change {
        change.row_key = test_user_key("bob").as_bytes().to_vec();
    }
    let outcome = CommandOutcome::decode(&replica.apply_raw(&swapped.encode_to_vec()));
    assert_eq!(outcome.unwrap_err().code, UsersRefusal::Sealed);
    assert!(replica.all_records().is_empty(), "what is refused leaves nothing");
}

#[test]
fn a_replica_without_the_key_stops_rather_than_differ() {
    let mut replica = UsersReplica::new();
    for (epochs, expected) in [([(2, 2)], "no key for epoch 1"), ([(1, 9)], "wrong key file")] {
        let mut lacking = UsersReplica::with_cipher(cipher_with_epochs("users-eu-0", &epochs));
        let reader = replica.reader();
        let events = [test_event("1", "318", "like")];
        let command = replica.builder.record_linked_events(
            &reader,
            &test_user_key("alice"),
            &events,
            None,
            CountingPolicy::Counted,
            NOW,
        );
        let command = unpin_bytes(command.unwrap());
        let refusal = check_command(&lacking.cipher, &command).unwrap_err().to_string();
        assert!(refusal.contains(expected), "{refusal}");
        let reason = lacking.try_apply(&command).unwrap_err().to_string();
        assert!(reason.contains(expected), "{reason}");
        assert!(lacking.all_records().is_empty());
        assert!(check_command(&replica.cipher, &command).is_ok());
        assert_eq!(replica.apply_raw(&command), UsersReplica::new().apply_raw(&command));
        replica = UsersReplica::new();
    }
}

#[test]
fn what_is_not_a_command_is_refused() {
    let mut replica = UsersReplica::new();
    replica.group.log_version = LogVersion::FIRST;
    let reader = replica.reader();
    let command =
        replica.builder.put_consent(&reader, &test_user_key("a"), consent(Consent::None), NOW);
    let good = UsersCommand::decode(unpin_bytes(command.unwrap())).unwrap();
    let mut check = |change: fn(&mut UsersCommand), code: UsersRefusal| {
        let mut command = good.clone();
        change(&mut command);
        let outcome = CommandOutcome::decode(&replica.apply_raw(&command.encode_to_vec()));
        assert_eq!(outcome.map_err(|refused| refused.code), Err(code), "{command:?}");
    };
    fn person_change(command: &mut UsersCommand) -> &mut bailiwick_proto::store::PersonChange {
        match &mut command.change {
            Some(Change::Person(change)) => change,
            _ => unreachable!("it is a person's"),
        }
    }
    check(|c| c.format = 0, UsersRefusal::Malformed);
    check(|c| c.format = 2, UsersRefusal::Newer);
    check(|c| c.tenant = 1, UsersRefusal::Malformed);
    check(|c| c.at_ms = -1, UsersRefusal::Malformed);
    check(|c| c.change = None, UsersRefusal::Newer);
    check(|c| person_change(c).row_key.truncate(31), UsersRefusal::Malformed);
    check(|c| person_change(c).key = None, UsersRefusal::Malformed);
    check(|c| person_change(c).body = None, UsersRefusal::Malformed);
    check(|c| person_change(c).body.as_mut().unwrap().nonce.clear(), UsersRefusal::Sealed);
    check(|c| person_change(c).body.as_mut().unwrap().sealed.truncate(3), UsersRefusal::Sealed);
    check(|c| person_change(c).key.as_mut().unwrap().sealed[0] ^= 1, UsersRefusal::Sealed);
    assert!(replica.all_records().is_empty());
}

/// Counters have no noise. A user whose pack limits what sums may reveal is not counted, but the events are
/// stored. If the limit is lifted, later events count.
#[test]
fn whose_law_bounds_what_sums_tell_is_not_counted() {
    let mut replica = UsersReplica::new();
    let like = [test_event("1", "318", "like")];
    replica.record_events("alice", &like);
    let linked = |replica: &mut UsersReplica, id: &str, counting| {
        let reader = replica.reader();
        let bob = test_user_key("bob");
        let likes = [test_event(id, "318", "like")];
        let command =
            replica.builder.record_linked_events(&reader, &bob, &likes, None, counting, NOW);
        replica.apply(command.unwrap()).unwrap()
    };
    assert_eq!(linked(&mut replica, "1", CountingPolicy::Uncounted).accepted, 1);
    assert!(replica.popularity.top_items(2, 9).is_empty(), "bob counts");
    let reloaded = ItemPopularity::default();
    reloaded.reload(&replica.reader(), &replica.cipher);
    assert_eq!(reloaded.top_items(1, 9), replica.popularity.top_items(1, 9));
    assert_eq!(replica.read_user("bob").unwrap().profile.explicit.len(), 1);
    assert_eq!(linked(&mut replica, "1", CountingPolicy::Counted).duplicates, 1);
    assert!(replica.popularity.top_items(2, 9).is_empty(), "what was not counted is not sent anew");
    linked(&mut replica, "2", CountingPolicy::Counted);
    assert_eq!(replica.popularity.top_items(2, 9).len(), 1);

    let mut unlinked = UsersReplica::new();
    for who in ["alice", "bob"] {
        let reader = unlinked.reader();
        let who = test_user_key(who);
        let builder = &unlinked.builder;
        let command =
            builder.record_anonymous_events(&reader, &who, &like, CountingPolicy::Uncounted, NOW);
        assert_eq!(unlinked.apply(command.unwrap()).unwrap().accepted, 1);
    }
    assert!(unlinked.popularity.top_items(1, 9).is_empty());
}

/// Release 0.1 refuses a command that it can't read, and goes on. Once all members are newer, no replica may go
/// on without a command that the others apply.
#[test]
fn a_command_of_a_newer_release_stops_the_replica() {
    let commands = [
        UsersCommand { format: 2, ..UsersCommand::default() },
        UsersCommand { format: 1, change: None, ..UsersCommand::default() },
    ];
    for command in commands.map(|command| command.encode_to_vec()) {
        let mut replica = UsersReplica::new();
        let stopped = replica.try_apply(&command).unwrap_err().to_string();
        assert!(stopped.contains("newer release"), "{stopped}");
        replica.group.log_version = LogVersion::FIRST;
        let outcome = CommandOutcome::decode(&replica.apply_raw(&command));
        assert_eq!(outcome.unwrap_err().code, UsersRefusal::Newer);
    }
}

/// Events about items that the catalog lacks are stored for their user, but make no counters.
#[test]
fn an_invented_item_gets_no_counter() {
    let events = [
        test_event("1", "318", "like"),
        test_event("2", "invented", "like"),
        test_event("3", "invented-2", "dislike"),
    ];
    let commands = CountingPolicy::Counted.divide_events(&events, |item| item.as_str() == "318");
    let mut linked = UsersReplica::new();
    let mut anonymous = UsersReplica::new();
    let alice = test_user_key("alice");
    for (counting, events) in commands {
        let reader = linked.reader();
        let builder = &linked.builder;
        let command = builder.record_linked_events(&reader, &alice, &events, None, counting, NOW);
        linked.apply(command.unwrap()).unwrap();
        let reader = anonymous.reader();
        let builder = &anonymous.builder;
        let command = builder.record_anonymous_events(&reader, &alice, &events, counting, NOW);
        anonymous.apply(command.unwrap()).unwrap();
    }
    assert_eq!(linked.read_user("alice").unwrap().profile.explicit.len(), 3);
    for replica in [linked, anonymous] {
        let counters = kinds(&replica).into_iter().filter(|kind| *kind == UsersRecordKind::Counter);
        assert_eq!(counters.count(), 1);
    }
}

/// One in 2^14 events of a user is counted. 64 of these mean about a million events.
#[test]
fn one_person_can_not_fill_the_disk() {
    let mut replica = UsersReplica::new();
    let alice = test_user_key("alice");
    let key = |number: u8| {
        UsersRecordKind::Event.user_part_key(&alice, &[&[0, 3][..], &[number; 14]].concat())
    };
    let record = |replica: &UsersReplica, who: &str| {
        let reader = replica.reader();
        let who = test_user_key(who);
        let like = [test_event("1", "318", "like")];
        let counting = CountingPolicy::Counted;
        let built = replica.builder.record_linked_events(&reader, &who, &like, None, counting, NOW);
        built.map(drop).map_err(|error| error.kind())
    };
    replica.group.put_rows((0..63).map(key));
    assert_eq!(record(&replica, "alice"), Ok(()));
    replica.group.put_rows([key(63)]);
    assert_eq!(record(&replica, "alice"), Err(ErrorKind::Invalid));
    assert_eq!(record(&replica, "bob"), Ok(()));
}

#[test]
fn a_vault_is_for_people() {
    let ring = Arc::new(
        crate::crypto::KekRing::new(
            &[(1, crate::crypto::SecretKey::new([1; 32]))].into(),
            Box::new(bailiwick_testseed::SeededBytes::next_stream()),
        )
        .unwrap(),
    );
    assert!(RecordCipher::new("catalog-0".parse().unwrap(), ring, &test_secret()).is_err());
}
