//! Tests of erasure: which records are deleted, which traces remain, and which late data is refused.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::Consent;
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::store::MergedRecord;
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::store::{ComplaintRecord, TombstoneRecord, UsersCommand, UsersRefusal};
use bailiwick_raft::store::machine::KeyValue;
use bailiwick_raft::types::LogVersion;
use bailiwick_testseed::properties::*;
use bytes::Bytes;
use prost::Message as _;

use crate::records::schema::UsersRecordKind;
use crate::testing::{NOW, UsersReplica, test_event, test_user_key, unpin_bytes};
use crate::*;

fn wish(receipt: u8) -> UserErasure {
    UserErasure {
        receipt_hash: [receipt; 32],
        holder_hash: [9; 32],
        is_trainable: true,
        earlier_receipt: Some([receipt - 1; 32]),
        ..UserErasure::default()
    }
}

/// Returns the request of p0 to be erased, as of `now`.
fn erasing(replica: &UsersReplica, receipt: u8, now: impl Into<CommandTime>) -> Bytes {
    unpin_bytes(replica.builder.erase_user(&test_user_key("p0"), &wish(receipt), now).unwrap())
}

fn apply(replica: &mut UsersReplica, command: &[u8]) -> Result<CommandOutcome, CommandRefusal> {
    CommandOutcome::decode(&replica.apply_raw(command))
}

fn likes(
    replica: &UsersReplica,
    who: &str,
    events: &[UserEvent],
    when: impl Into<CommandTime>,
) -> Bytes {
    let reader = replica.reader();
    let builder = &replica.builder;
    let who = test_user_key(who);
    unpin_bytes(
        builder
            .record_linked_events(&reader, &who, events, None, CountingPolicy::Counted, when)
            .unwrap(),
    )
}

fn of_kind(replica: &UsersReplica, kind: UsersRecordKind) -> Vec<KeyValue> {
    let rows = replica.all_records();
    rows.into_iter().filter(|row| UsersRecordKind::from_key(&row.key) == Some(kind)).collect()
}

/// Returns all records except the traces of an erasure and the day's salt.
fn but_for_traces(replica: &UsersReplica) -> Vec<KeyValue> {
    let left = [UsersRecordKind::Tombstone, UsersRecordKind::Erasure, UsersRecordKind::Salt];
    let rows = replica.all_records().into_iter();
    rows.filter(|row| UsersRecordKind::from_key(&row.key).is_some_and(|kind| !left.contains(&kind)))
        .collect()
}

#[test]
fn a_later_erasure_asks_the_domains_of_the_earlier_one() {
    let mut replica = UsersReplica::new();
    let user = test_user_key("p0");
    let us = "us".parse().unwrap();
    replica
        .apply(replica.builder.record_slice(&replica.reader(), &user, &us, None, NOW).unwrap())
        .unwrap();
    let erase = |replica: &mut UsersReplica, receipt| {
        let command = erasing(replica, receipt, NOW);
        apply(replica, &command).unwrap();
        read::read_erasure(&replica.reader(), &[receipt; 32]).unwrap().unwrap().slices.len()
    };
    assert_eq!([erase(&mut replica, 1), erase(&mut replica, 2)], [1, 1]);
    replica.apply(replica.builder.record_slice_erasure(&[2; 32], &us, NOW)).unwrap();
    assert_eq!(erase(&mut replica, 3), 1, "the files there may still hold the user");
}

/// Stores every kind of data of a user.
pub(super) fn a_whole_life(replica: &mut UsersReplica, who: &str) {
    let reader = replica.reader();
    let key = test_user_key(who);
    let granted = ConsentPatch { consent: Some(Consent::Granted), ..ConsentPatch::default() };
    let facts = StoredRequestFacts {
        home: "EU-DE".parse().unwrap(),
        location: "EU-DE".parse().unwrap(),
        service: bailiwick_core::policy::Service::General,
        age_band: bailiwick_core::policy::AgeBand::Adult,
        age_assurance: bailiwick_core::policy::AgeAssurance::Declared,
        gpc: bailiwick_core::policy::GlobalPrivacyControl::Absent,
        stated_at: NOW,
    };
    let events = [
        test_event("1", "318", "like"),
        test_event("2", "13", "block"),
        test_event("3", "296", "view"),
    ];
    let interests =
        DeclaredInterests { categories: vec!["Drama".into()], ..DeclaredInterests::default() };
    let builder = &replica.builder;
    let commands = [
        builder.put_consent(&reader, &key, granted, NOW),
        builder.put_interests(&reader, &key, &interests, NOW),
        builder.record_linked_events(
            &reader,
            &key,
            &events,
            Some(&facts),
            CountingPolicy::Counted,
            NOW,
        ),
        builder.record_slice(&reader, &key, &"us".parse().unwrap(), None, NOW),
    ];
    let commands: Vec<Bytes> = commands.into_iter().map(|c| unpin_bytes(c.unwrap())).collect();
    for command in commands {
        apply(replica, &command).unwrap();
    }
}

#[test]
fn every_row_of_a_person_goes() {
    let tried = [LogVersion::ANSWER_TIMES, LogVersion::NEWEST].map(erase_a_whole_life).concat();
    for kind in UsersRecordKind::ALL.into_iter().filter(|kind| kind.is_erasable()) {
        assert!(tried.contains(&kind), "{kind:?} is not tried");
    }
}

/// Returns the kinds of records that the user had.
fn erase_a_whole_life(written_by: LogVersion) -> Vec<UsersRecordKind> {
    let mut replica = UsersReplica::new();
    replica.group.log_version = written_by;
    a_whole_life(&mut replica, "p0");
    let alice = test_user_key("p0");
    let view = |number: u32| test_event(&format!("v{number}"), &number.to_string(), "view");
    replica.record_events("p0", &(0..100).map(view).collect::<Vec<_>>());
    if written_by >= LogVersion::RIGHTS {
        let guests = vec![test_user_key("guest").as_bytes().to_vec()];
        let merged = MergedRecord { guests, ..MergedRecord::default() };
        let command = replica.builder.record_merge(&replica.reader(), &alice, merged, NOW.into());
        apply(&mut replica, &unpin_bytes(command.unwrap())).unwrap();
        let complaint =
            bailiwick_proto::v1::Complaint { text: "Why?".into(), ..Default::default() };
        let row = ComplaintRecord { complaint: Some(complaint), ..Default::default() };
        let command = replica.builder.record_complaint(&replica.reader(), &alice, row, NOW.into());
        apply(&mut replica, &unpin_bytes(command.unwrap())).unwrap();
    }
    let of_alice = |replica: &UsersReplica| -> Vec<UsersRecordKind> {
        let rows = replica.all_records();
        let theirs = rows.iter().filter(|row| row.key.windows(32).any(|w| w == alice.as_bytes()));
        theirs.filter_map(|row| UsersRecordKind::from_key(&row.key)).collect()
    };
    let before = of_alice(&replica);
    replica.group.log_version = LogVersion::NEWEST;
    let command = erasing(&replica, 1, NOW.plus_ms(5));
    apply(&mut replica, &command).unwrap();
    assert_eq!(of_alice(&replica), [UsersRecordKind::Tombstone]);
    assert_eq!(replica.read_user("p0"), None);
    assert!(replica.popularity.top_items(1, 9).is_empty());
    assert_eq!(replica.read_events("p0"), []);
    let receipt = read::read_erasure(&replica.reader(), &[1; 32]).unwrap().unwrap();
    assert_eq!((receipt.requested_at, receipt.erased_at), (NOW.plus_ms(5), NOW.plus_ms(5)));
    assert_eq!(receipt.slices, [("us".parse().unwrap(), None)]);
    before
}

#[test]
fn the_same_wish_again_changes_nothing() {
    let mut replica = UsersReplica::new();
    a_whole_life(&mut replica, "p0");
    let command = erasing(&replica, 1, NOW.plus_ms(5));
    apply(&mut replica, &command).unwrap();
    let back = test_event("9", "318", "like");
    let command_back =
        likes(&replica, "p0", &[UserEvent { at: NOW.plus_ms(9), ..back }], NOW.plus_ms(9));
    apply(&mut replica, &command_back).unwrap();
    let rows = replica.all_records();
    apply(&mut replica, &command).unwrap();
    assert_eq!(replica.all_records(), rows, "a wish that comes twice is one");
    let other = erasing(&replica, 2, NOW.plus_ms(12));
    apply(&mut replica, &other).unwrap();
    assert_eq!(replica.read_user("p0"), None, "another wish is another one");
    assert_eq!(of_kind(&replica, UsersRecordKind::Erasure).len(), 2);
    assert_eq!(of_kind(&replica, UsersRecordKind::Tombstone).len(), 1);
}

#[test]
fn what_was_made_for_a_life_that_is_over_does_not_bring_its_key_back() {
    let mut replica = UsersReplica::new();
    a_whole_life(&mut replica, "p0");
    let key_record = of_kind(&replica, UsersRecordKind::Key).remove(0);
    // The proposer knew the old key. The command is under way while the user is erased.
    let under_way = likes(&replica, "p0", &[test_event("9", "318", "like")], NOW.plus_ms(9));
    let command = erasing(&replica, 1, NOW.plus_ms(5));
    apply(&mut replica, &command).unwrap();
    let refused = apply(&mut replica, &under_way).unwrap_err();
    assert_eq!(refused.code, UsersRefusal::Erased);
    assert!(of_kind(&replica, UsersRecordKind::Key).is_empty());
    // The event happened after the erasure, so it counts if the command is built again. The user is new, with a
    // new key.
    let after = UserEvent { at: NOW.plus_ms(9), ..test_event("9", "318", "like") };
    let rebuilt = likes(&replica, "p0", &[after], NOW.plus_ms(9));
    assert_eq!(apply(&mut replica, &rebuilt).unwrap().accepted, 1);
    assert_ne!(of_kind(&replica, UsersRecordKind::Key), [key_record]);
    let found = replica.read_user("p0").unwrap();
    assert_eq!((found.known.choices.consent, found.profile.explicit.len()), (Consent::None, 1));
    assert!(found.blocked_items.is_empty() && found.slices.is_empty());
}

#[test]
fn what_is_of_before_comes_too_late() {
    let mut replica = UsersReplica::new();
    a_whole_life(&mut replica, "p0");
    let erase = erasing(
        &replica,
        1,
        CommandTime { requested_at: NOW.plus_ms(50), proposed_at: NOW.plus_ms(60) },
    );
    apply(&mut replica, &erase).unwrap();
    let at = |id: &str, ms: i64| UserEvent { at: NOW.plus_ms(ms), ..test_event(id, "318", "like") };
    let past = |replica: &mut UsersReplica, events: &[UserEvent], asked_ms: i64| {
        let when =
            CommandTime { requested_at: NOW.plus_ms(asked_ms), proposed_at: NOW.plus_ms(100) };
        let command = likes(replica, "p0", events, when);
        let applied = apply(replica, &command).unwrap();
        (applied.accepted, applied.erased)
    };
    assert_eq!(past(&mut replica, &[at("new", 60)], 70), (0, 1), "it happened before");
    assert_eq!(past(&mut replica, &[at("1", 80)], 80), (0, 1), "its id was erased");
    assert_eq!(past(&mut replica, &[at("new", 80)], 49), (0, 1), "it was sent before");
    assert!(of_kind(&replica, UsersRecordKind::Key).is_empty(), "nobody began anew by any of it");
    assert_eq!(past(&mut replica, &[at("new", 80)], 80), (0, 1), "it was refused, and is known");
    assert_eq!(past(&mut replica, &[at("1", 80), at("newer", 80), at("old", 59)], 80), (1, 2));

    let reader = replica.reader();
    let key = test_user_key("p0");
    let granted = ConsentPatch { consent: Some(Consent::Granted), ..ConsentPatch::default() };
    let late = ConsentPatch { requested_at: NOW.plus_ms(49), ..granted };
    let timely = ConsentPatch { requested_at: NOW.plus_ms(51), ..granted };
    let when =
        |asked| CommandTime { requested_at: NOW.plus_ms(asked), proposed_at: NOW.plus_ms(100) };
    let builder = &replica.builder;
    let interests =
        DeclaredInterests { categories: vec!["Drama".into()], ..DeclaredInterests::default() };
    let commands = [
        builder.put_consent(&reader, &key, late, NOW.plus_ms(100)),
        builder.put_interests(&reader, &key, &interests, when(49)),
        builder.put_consent(&reader, &key, timely, NOW.plus_ms(100)),
        builder.put_interests(&reader, &key, &interests, when(51)),
    ];
    let commands: Vec<Bytes> = commands.into_iter().map(|c| unpin_bytes(c.unwrap())).collect();
    let outcomes: Vec<_> =
        commands.iter().map(|c| apply(&mut replica, c).map_err(|e| e.code)).collect();
    let late = Some(UsersRefusal::Late);
    assert_eq!(
        outcomes.iter().map(|o| o.clone().err()).collect::<Vec<_>>(),
        [late, late, None, None]
    );
}

/// A user is erased twice, on one day or on two days. Events from before either erasure are recognized if they
/// are sent again. In a log of the first version, the second erasure forgets those from before the first one, as in
/// release 0.1.
#[test]
fn a_second_erasure_does_not_forget_what_the_first_one_took() {
    let both = [(LogVersion::NEWEST, (0, 1)), (LogVersion::FIRST, (1, 0))];
    for ((log_version, first_again), apart) in
        both.into_iter().flat_map(|v| [(v, 100), (v, DAY_MS)])
    {
        let mut replica = UsersReplica::new();
        replica.group.log_version = log_version;
        let at =
            |id: &str, ms: i64| UserEvent { at: NOW.plus_ms(ms), ..test_event(id, "318", "like") };
        let send = |replica: &mut UsersReplica, id: &str, ms: i64| {
            let command = likes(replica, "p0", &[at(id, ms)], NOW.plus_ms(ms));
            let applied = apply(replica, &command).unwrap();
            (applied.accepted, applied.erased)
        };
        assert_eq!(send(&mut replica, "first", 1), (1, 0));
        let erase = erasing(&replica, 1, NOW.plus_ms(10));
        apply(&mut replica, &erase).unwrap();
        assert_eq!(send(&mut replica, "second", apart), (1, 0));
        let erase = erasing(&replica, 2, NOW.plus_ms(apart + 10));
        apply(&mut replica, &erase).unwrap();
        for (id, expected) in [("second", (0, 1)), ("first", first_again)] {
            assert_eq!(send(&mut replica, id, apart + 20), expected, "{id}, {apart} ms apart");
        }
        assert_eq!(send(&mut replica, "third", apart + 20), (1, 0));
    }
}

#[test]
fn a_wish_that_was_held_up_does_not_undo_what_was_chosen_after_it() {
    let mut replica = UsersReplica::new();
    let granted = ConsentPatch {
        consent: Some(Consent::Granted),
        requested_at: NOW.plus_ms(10),
        ..ConsentPatch::default()
    };
    let reader = replica.reader();
    let put = replica
        .builder
        .put_consent(&reader, &test_user_key("p0"), granted, NOW.plus_ms(20))
        .unwrap();
    replica.apply(put).unwrap();
    let wish = |replica: &UsersReplica, receipt, asked| {
        erasing(
            replica,
            receipt,
            CommandTime { requested_at: NOW.plus_ms(asked), proposed_at: NOW.plus_ms(30) },
        )
    };
    let late = wish(&replica, 1, 9);
    assert_eq!(apply(&mut replica, &late).unwrap_err().code, UsersRefusal::Late);
    assert!(replica.read_user("p0").is_some());
    let timely = wish(&replica, 2, 10);
    apply(&mut replica, &timely).unwrap();
    assert_eq!(replica.read_user("p0"), None);
    let late = wish(&replica, 1, 9);
    assert_eq!(apply(&mut replica, &late).unwrap_err().code, UsersRefusal::Late);
}

#[test]
fn uncounted_events_of_before_are_left_out_and_marks_go_with_their_day() {
    let mut replica = UsersReplica::new();
    a_whole_life(&mut replica, "p0");
    let command = erasing(&replica, 1, NOW.plus_ms(5));
    apply(&mut replica, &command).unwrap();
    assert_eq!(of_kind(&replica, UsersRecordKind::DedupHash).len(), 3, "three ids are remembered");
    let count = |replica: &mut UsersReplica, events: &[UserEvent], now: UnixMillis| {
        let reader = replica.reader();
        let key = test_user_key("p0");
        let builder = &replica.builder;
        let command =
            builder.record_anonymous_events(&reader, &key, events, CountingPolicy::Counted, now);
        let applied = replica.apply(command.unwrap()).unwrap();
        applied.accepted + applied.duplicates
    };
    let at = |id: &str, ms: i64| UserEvent { at: NOW.plus_ms(ms), ..test_event(id, "318", "like") };
    let sent = [at("1", 9), at("old", 4), at("new", 9)];
    assert_eq!(count(&mut replica, &sent, NOW.plus_ms(9)), 1);
    assert!(!read::are_dedup_hashes_expired(&replica.reader(), NOW.plus_ms(5)).unwrap());
    count(&mut replica, &[], NOW.plus_ms(DAY_MS));
    assert_eq!(
        of_kind(&replica, UsersRecordKind::DedupHash).len(),
        3,
        "they last until the next day ends"
    );
    count(&mut replica, &[], NOW.plus_ms(2 * DAY_MS));
    assert!(of_kind(&replica, UsersRecordKind::DedupHash).is_empty());
    assert!(read::are_dedup_hashes_expired(&replica.reader(), NOW.plus_ms(5)).unwrap());
}

#[test]
fn a_tombstone_and_a_receipt_tell_nothing_of_the_person() {
    let mut replica = UsersReplica::new();
    a_whole_life(&mut replica, "p0");
    let mut other = UsersReplica::new();
    for replica in [&mut replica, &mut other] {
        let command = erasing(replica, 1, NOW.plus_ms(5));
        apply(replica, &command).unwrap();
    }
    // Both tombstones are equal except for log index and key, though one user did much and the other was
    // unknown.
    let bare = |replica: &UsersReplica| {
        let row = of_kind(replica, UsersRecordKind::Tombstone).remove(0);
        let row = TombstoneRecord::decode(&row.value[..]).unwrap();
        (TombstoneRecord { life: 0, marks: None, ..row.clone() }, row.encoded_len())
    };
    assert_eq!(bare(&replica), bare(&other));
    let alice = test_user_key("p0");
    let receipts = of_kind(&replica, UsersRecordKind::Erasure);
    let names = |bytes: &Bytes| bytes.windows(32).any(|window| window == alice.as_bytes());
    assert!(receipts.iter().all(|row| !names(&row.key) && !names(&row.value)));
}

#[test]
fn what_is_not_a_wish_is_refused() {
    let mut replica = UsersReplica::new();
    a_whole_life(&mut replica, "p0");
    let rows = replica.all_records();
    let good = UsersCommand::decode(erasing(&replica, 1, NOW)).unwrap();
    let mut check = |change: fn(&mut bailiwick_proto::store::ErasePerson), code: UsersRefusal| {
        let mut command = good.clone();
        if let Some(Change::Erase(erase)) = &mut command.change {
            change(erase);
        }
        let bytes = command.encode_to_vec();
        assert_eq!(apply(&mut replica, &bytes).unwrap_err().code, code);
        assert!(check_command(&replica.cipher, &bytes).is_err());
    };
    check(|e| e.row_key.truncate(31), UsersRefusal::Malformed);
    check(|e| e.receipt.clear(), UsersRefusal::Malformed);
    check(|e| e.holder.clear(), UsersRefusal::Malformed);
    check(|e| e.marks = None, UsersRefusal::Malformed);
    check(|e| e.marks.as_mut().unwrap().sealed[0] ^= 1, UsersRefusal::Sealed);
    assert_eq!(replica.all_records(), rows);
}

#[test]
fn a_slice_is_noted_as_erased_once() {
    let mut replica = UsersReplica::new();
    a_whole_life(&mut replica, "p0");
    let command = erasing(&replica, 1, NOW.plus_ms(5));
    apply(&mut replica, &command).unwrap();
    for ms in [7, 8] {
        let us = "us".parse().unwrap();
        let note =
            unpin_bytes(replica.builder.record_slice_erasure(&[1; 32], &us, NOW.plus_ms(ms)));
        apply(&mut replica, &note).unwrap();
    }
    let receipt = read::read_erasure(&replica.reader(), &[1; 32]).unwrap().unwrap();
    assert_eq!(receipt.slices, [("us".parse().unwrap(), Some(NOW.plus_ms(7)))]);
    let note =
        unpin_bytes(replica.builder.record_slice_erasure(&[2; 32], &"us".parse().unwrap(), NOW));
    assert_eq!(apply(&mut replica, &note).unwrap_err().code, UsersRefusal::Malformed);
}

/// Returns random events of a few users on a few items, over some days.
fn some_events(days: i64) -> impl Strategy<Value = Vec<(u8, i64, UserEvent)>> {
    let one = (0..3_u8, 0..4_u8, 0..9_usize, 0..days);
    prop::collection::vec(one, 1..16).prop_map(|list| {
        let events = list.into_iter().enumerate().map(|(n, (who, item, kind, day))| {
            let kind = EventKind::ALL[kind];
            let mut event = test_event(&format!("e{n}"), &format!("i{item}"), kind.as_str());
            event.at = NOW.plus_ms(day * DAY_MS);
            (who, day, event)
        });
        events.collect()
    })
}

/// Builds two replicas of one log. The second never applied the commands of p0.
fn with_and_without(events: &[(u8, i64, UserEvent)]) -> (UsersReplica, UsersReplica) {
    let mut with = UsersReplica::new();
    let mut without = UsersReplica::new();
    for (who, day, event) in events {
        let when = NOW.plus_ms(day * DAY_MS);
        let command = likes(&with, &format!("p{who}"), std::slice::from_ref(event), when);
        with.apply_raw(&command);
        without.apply_raw(if *who == 0 { b"" } else { &command });
    }
    let command = erasing(&with, 1, NOW.plus_ms(30 * DAY_MS));
    with.apply_raw(&command);
    without.apply_raw(b"");
    // Deduplication hashes of erased ids are deleted when the second day after the erasure begins.
    let command = with.builder.record_anonymous_events(
        &with.reader(),
        &test_user_key("p9"),
        &[],
        CountingPolicy::Counted,
        NOW.plus_ms(32 * DAY_MS),
    );
    let command = unpin_bytes(command.unwrap());
    with.apply_raw(&command);
    without.apply_raw(&command);
    (with, without)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, ..ProptestConfig::default() })]

    /// After an erasure, the records are byte-equal to those of a group that never had the user. Only the
    /// tombstone and the receipt remain.
    #[test]
    fn an_erased_person_never_was(events in some_events(1)) {
        let (with, without) = with_and_without(&events);
        prop_assert_eq!(but_for_traces(&with), but_for_traces(&without));
        prop_assert_eq!(with.popularity.top_items(1, 99), without.popularity.top_items(1, 99));
    }

    /// Counters of several days decay, which leaves rounding errors. The same items have the same users, and
    /// weights differ only in the last bits.
    #[test]
    fn over_days_counters_are_as_if_the_person_never_was(events in some_events(25)) {
        let (with, without) = with_and_without(&events);
        let but_counters = |replica: &UsersReplica| -> Vec<KeyValue> {
            let counter = |row: &KeyValue| UsersRecordKind::from_key(&row.key) == Some(UsersRecordKind::Counter);
            but_for_traces(replica).into_iter().filter(|row| !counter(row)).collect()
        };
        prop_assert_eq!(but_counters(&with), but_counters(&without));
        for k in 1..3 {
            let sorted = |replica: &UsersReplica| {
                let mut all = replica.popularity.top_items(k, 99);
                all.sort_by(|a, b| a.0.cmp(&b.0));
                all
            };
            let found = sorted(&with);
            let expected = sorted(&without);
            prop_assert_eq!(found.len(), expected.len());
            // Weights are as of the newest day that was counted on. So only their ratios can be compared.
            let ratio = found.first().zip(expected.first()).map_or(1.0, |(a, b)| a.1 / b.1);
            for (a, b) in found.iter().zip(&expected) {
                prop_assert_eq!(&a.0, &b.0);
                prop_assert!((a.1 / (b.1 * ratio) - 1.0).abs() < 1e-9, "{:?} {:?}", a, b);
            }
        }
    }
}

#[test]
fn a_leader_whose_clock_is_behind_refuses_no_choice_and_no_erasure_for_good() {
    let mut replica = UsersReplica::new();
    replica.group.log_version = LogVersion::RELEASE_0_7;
    let anna = test_user_key("anna");
    let choose = |replica: &UsersReplica, answer, when: CommandTime| {
        let patch = ConsentPatch {
            requested_at: when.requested_at,
            consent: Some(answer),
            ..ConsentPatch::default()
        };
        replica.builder.put_consent(&replica.reader(), &anna, patch, when).unwrap()
    };
    let when = |asked_ms, stamp_ms| CommandTime {
        requested_at: NOW.plus_ms(asked_ms),
        proposed_at: NOW.plus_ms(stamp_ms),
    };
    replica.apply(choose(&replica, Consent::Granted, when(0, 0))).unwrap();
    for (when, kind) in
        [(when(1, -7000), ErrorKind::Unavailable), (when(-1, -7000), ErrorKind::Stale)]
    {
        let erase = replica.builder.erase_user(&anna, &UserErasure::default(), when).unwrap();
        for command in [choose(&replica, Consent::Refused, when), erase] {
            assert_eq!(replica.apply(command).unwrap_err().kind(), kind);
        }
    }
}
