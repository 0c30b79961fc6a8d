//! Events that are counted without a link to the user, day by day.

use bailiwick_core::time::DAY_MS;
use bailiwick_raft::types::LogVersion;

use super::*;
use crate::records::schema::dedup_hash_key;

pub(super) fn aggregate(
    replica: &mut UsersReplica,
    subject: &str,
    events: &[UserEvent],
    now: UnixMillis,
) -> Result<CommandOutcome, CommandRefusal> {
    let reader = replica.reader();
    let command = replica
        .builder
        .record_anonymous_events(
            &reader,
            &test_user_key(subject),
            events,
            CountingPolicy::Counted,
            now,
        )
        .unwrap();
    replica.apply(command)
}

#[test]
fn a_new_day_destroys_yesterdays_salt_and_marks() {
    let mut replica = UsersReplica::new();
    let like = [test_event("1", "318", "like")];
    assert_eq!(aggregate(&mut replica, "alice", &like, NOW).unwrap().accepted, 1);
    assert_eq!(aggregate(&mut replica, "alice", &like, NOW).unwrap().duplicates, 1);
    aggregate(&mut replica, "alice", &[test_event("2", "318", "view")], NOW).unwrap();
    aggregate(&mut replica, "bob", &like, NOW).unwrap();
    assert_eq!(replica.popularity.top_items(2, 9).len(), 1, "two people on one day");
    assert!(replica.popularity.top_items(3, 9).is_empty());
    let salt = replica.reader().get(&UsersRecordKind::Salt.prefix()).unwrap().unwrap();
    let old_hashes: Vec<_> = replica.all_records().into_iter().map(|row| row.key).collect();

    let tomorrow = NOW.plus_ms(DAY_MS);
    assert_eq!(aggregate(&mut replica, "alice", &like, tomorrow).unwrap().accepted, 1);
    let new_salt = replica.reader().get(&UsersRecordKind::Salt.prefix()).unwrap().unwrap();
    assert_ne!(salt, new_salt);
    let left = replica.all_records();
    let is_old = |key: &Bytes| {
        UsersRecordKind::from_key(key) == Some(UsersRecordKind::DedupHash)
            && old_hashes.contains(key)
    };
    assert!(!left.iter().any(|row| is_old(&row.key)));
    let wrapped_old =
        crate::records::record_cipher::decode_record::<bailiwick_proto::store::SaltRecord>(&salt)
            .unwrap();
    let secret = wrapped_old.salt.unwrap().sealed;
    assert!(!left.iter().any(|row| row.value.windows(secret.len()).any(|w| w == secret)));
    assert!(replica.popularity.top_items(3, 9).is_empty(), "days are not added up");

    // No event is counted on a day that is over, because the deduplication hashes of that day are gone.
    let late = aggregate(&mut replica, "carol", &like, NOW).unwrap_err();
    assert_eq!(late.code, UsersRefusal::Salt);
}

/// Returns a replica with the deduplication hashes of a day of 10,000 events.
fn fill_day(log_version: LogVersion) -> UsersReplica {
    let mut replica = UsersReplica::new();
    replica.group.log_version = log_version;
    let keys = (0..20_000_u128).map(|hash| dedup_hash_key(20_000, &hash.to_be_bytes()));
    replica.group.put_rows(keys);
    replica
}

/// Returns the records that an event of the next day visits.
fn count_visits(replica: &mut UsersReplica, number: u32) -> u64 {
    let view = [test_event(&number.to_string(), "318", "view")];
    assert_eq!(aggregate(replica, "alice", &view, NOW.plus_ms(DAY_MS)).unwrap().accepted, 1);
    replica.group.visited_rows
}

#[test]
fn an_event_after_midnight_visits_only_a_few_of_yesterday_s_hashes() {
    let mut replica = fill_day(LogVersion::NEWEST);
    let most = (0..200).map(|number| count_visits(&mut replica, number)).max();
    assert!(most < Some(40), "{most:?}");
}

#[test]
fn under_the_rules_of_release_0_6_no_event_walks_over_the_deleted_hashes_again() {
    let mut replica = fill_day(LogVersion::RELEASE_0_6);
    let visits: Vec<_> = (0..8).map(|number| count_visits(&mut replica, number)).collect();
    // Each command deletes as many as a replica of that release does, and passes those of the one before.
    assert_eq!(visits[0], 4096);
    assert!(visits.iter().all(|count| *count <= 2 * 4096 + 2), "{visits:?}");
    assert_eq!(visits[6..], [2, 2]);
    assert!(
        replica
            .reader()
            .get(&dedup_hash_key(20_000, &19_999_u128.to_be_bytes()))
            .unwrap()
            .is_none()
    );
}

#[test]
fn an_empty_command_ends_the_day_too() {
    let mut replica = UsersReplica::new();
    aggregate(&mut replica, "alice", &[test_event("1", "318", "like")], NOW).unwrap();
    aggregate(&mut replica, "alice", &[], NOW.plus_ms(DAY_MS)).unwrap();
    assert!(!kinds(&replica).contains(&UsersRecordKind::DedupHash));
}

#[test]
fn two_salts_of_one_day_race_and_one_wins() {
    let mut replica = UsersReplica::new();
    let reader = replica.reader();
    let build = |who: &str| {
        let events = [test_event("1", "318", "like")];
        replica
            .builder
            .record_anonymous_events(
                &reader,
                &test_user_key(who),
                &events,
                CountingPolicy::Counted,
                NOW,
            )
            .unwrap()
    };
    let one = build("alice");
    let two = build("bob");
    replica.apply(one).unwrap();
    assert_eq!(replica.apply(two).unwrap_err().code, UsersRefusal::Salt);
    aggregate(&mut replica, "bob", &[test_event("1", "318", "like")], NOW).unwrap();
    assert_eq!(replica.popularity.top_items(2, 9).len(), 1);
}

#[test]
fn an_aggregate_command_is_of_its_own_day() {
    let mut replica = UsersReplica::new();
    let reader = replica.reader();
    let command = replica
        .builder
        .record_anonymous_events(&reader, &test_user_key("a"), &[], CountingPolicy::Counted, NOW)
        .unwrap();
    let mut command = UsersCommand::decode(unpin_bytes(command)).unwrap();
    command.at_ms += DAY_MS;
    let outcome = CommandOutcome::decode(&replica.apply_raw(&command.encode_to_vec()));
    assert_eq!(outcome.unwrap_err().code, UsersRefusal::Malformed);
}

/// Returns the number of tries until an event is counted. Both times are in milliseconds after midnight.
fn tries(proposed_ms: i64, stamped_ms: i64) -> usize {
    let mut replica = UsersReplica::new();
    let midnight = NOW.plus_ms(DAY_MS);
    let mut is_counted = |attempt: usize| {
        let reader = replica.reader();
        let alice = test_user_key("alice");
        let like = [test_event("1", "318", "like")];
        let counting = CountingPolicy::Counted;
        let time = retry_time(midnight.plus_ms(proposed_ms), attempt);
        let command =
            replica.builder.record_anonymous_events(&reader, &alice, &like, counting, time);
        let mut command = UsersCommand::decode(unpin_bytes(command.unwrap())).unwrap();
        command.at_ms = midnight.plus_ms(stamped_ms).0;
        match decode_anonymous_outcome(&replica.apply_raw(&command.encode_to_vec())) {
            Ok(applied) => applied.accepted == 1,
            Err(refusal) => {
                assert_eq!(refusal.kind(), ErrorKind::Stale, "{refusal}");
                false
            }
        }
    };
    (1..=5).find(|attempt| is_counted(attempt - 1)).unwrap()
}

/// The proposer's clock and the leader's stand on both sides of midnight. No event is lost.
#[test]
fn an_event_at_midnight_is_built_anew() {
    assert_eq!(tries(-200, -100), 1);
    assert_eq!(tries(-100, 100), 2);
    assert_eq!(tries(100, -100), 3);
}

/// Returns the purchases of an order. Its id is also the start of the events' ids.
pub(super) fn order(id: &str, items: &[&str]) -> Vec<UserEvent> {
    let buy = |item: &&str| UserEvent {
        order: id.parse().ok(),
        ..test_event(&format!("{id}-{item}"), item, "purchase")
    };
    items.iter().map(buy).collect()
}

fn list_pairs(replica: &UsersReplica) -> Vec<(String, u32)> {
    let pairs = super::baskets::sum_pairs(std::slice::from_ref(replica));
    pairs.into_iter().map(|(name, pair)| (name, pair.users)).collect()
}

#[test]
fn the_lines_of_an_order_make_pairs_even_if_they_come_one_by_one() {
    let mut replica = UsersReplica::new();
    let two_orders = [order("1", &["tent", "gas"]), order("2", &["map"])].concat();
    aggregate(&mut replica, "alice", &two_orders, NOW).unwrap();
    for line in order("1", &["gas", "tent"]) {
        aggregate(&mut replica, "bob", &[line], NOW).unwrap();
    }
    let later = UserEvent { at: NOW.plus_ms(-1), ..test_event("c", "map", "purchase") };
    let at_once = [test_event("a", "gas", "purchase"), test_event("b", "tent", "purchase"), later];
    aggregate(&mut replica, "carol", &at_once, NOW).unwrap();
    assert_eq!(list_pairs(&replica), [("gas+tent".into(), 3)]);
}

#[test]
fn one_buyer_counts_once_for_a_pair_however_often_and_on_whatever_day() {
    let mut replica = UsersReplica::new();
    for number in 0..9 {
        let now = NOW.plus_ms(number / 3 * DAY_MS);
        aggregate(&mut replica, "alice", &order(&number.to_string(), &["tent", "gas"]), now)
            .unwrap();
    }
    assert_eq!(list_pairs(&replica), [("gas+tent".into(), 1)]);
}

#[test]
fn a_huge_order_makes_pairs_of_its_first_lines_and_an_older_log_makes_none() {
    let names: Vec<_> = (0..1000).map(|item| item.to_string()).collect();
    let lines = order("1", &names.iter().map(String::as_str).collect::<Vec<_>>());
    for (version, pairs) in
        [(LogVersion::BASKETS, 1225), (LogVersion::ORDER_PAIRS, 190), (LogVersion::MACHINES, 0)]
    {
        let mut replica = UsersReplica::new();
        replica.group.log_version = version;
        assert_eq!(aggregate(&mut replica, "alice", &lines, NOW).unwrap().accepted, 1000);
        assert_eq!(list_pairs(&replica).len(), pairs);
    }
}

#[test]
fn an_imported_event_is_recent_by_its_own_day() {
    let mut replica = UsersReplica::new();
    for (user, days_ago) in [("alice", 2), ("bob", 1), ("carol", 3)] {
        let view =
            UserEvent { at: NOW.plus_ms(-days_ago * DAY_MS), ..test_event("1", "318", "view") };
        aggregate(&mut replica, user, &[view], NOW).unwrap();
    }
    let (_, count) = read::read_counts(&replica.reader(), &replica.cipher, Default::default())
        .unwrap()
        .items
        .remove(0);
    assert_eq!((count.recent, count.recent_day), (1.75, NOW.plus_ms(-DAY_MS)));
}
