//! A long profile has a record of its own. An event does not rewrite it, and no reader can tell.

use bailiwick_testseed::properties::*;

use super::division::{divide, erase, find_leaver, group_of};
use super::reasons::build_impression;
use super::retention::{KEEP_ALL, days_ago, expire};
use super::undo::undo;
use super::*;
use crate::read::read_counted_items;

fn build_event(id: usize, item: usize, kind: &str, days: i64) -> UserEvent {
    let at = days_ago(days).plus_ms(id as i64);
    UserEvent { at, ..test_event(&format!("e{id}"), &format!("i{item}"), kind) }
}

fn open_with_regular(name: &str, items: usize, log_version: LogVersion) -> UsersReplica {
    let mut replica = UsersReplica::new();
    replica.group.log_version = log_version;
    let views: Vec<_> = (0..items).map(|n| build_event(n, n, "view", 20 - n as i64 % 9)).collect();
    replica.record_events(name, &views);
    replica
}

fn read_long_record(replica: &UsersReplica, name: &str) -> Option<Bytes> {
    replica
        .reader()
        .get(&UsersRecordKind::LongProfile.user_record_key(&test_user_key(name)))
        .unwrap()
}

fn list_counters(replica: &UsersReplica) -> Vec<(Bytes, Bytes)> {
    let rows = replica.reader().scan_prefix(&UsersRecordKind::Counter.prefix(), None, usize::MAX);
    rows.unwrap().into_iter().map(|row| (row.key, row.value)).collect()
}

#[test]
fn few_of_a_regular_s_events_rewrite_the_profile_and_each_is_seen_at_once() {
    let mut replica = open_with_regular("anna", 1000, LogVersion::NEWEST);
    let mut rewrites = 0;
    for number in 1000..1200 {
        let before = read_long_record(&replica, "anna").unwrap();
        // Every second item is an older one, of which only the id was left.
        let item = if number % 2 == 0 { number } else { number - 1000 };
        replica.record_events("anna", &[build_event(number, item, "view", 1)]);
        rewrites += usize::from(read_long_record(&replica, "anna").unwrap() != before);

        let profile = replica.read_user("anna").unwrap().profile;
        assert_eq!(profile.behavior[0].item.as_str(), format!("i{item}"));
        assert!((500..=564).contains(&profile.behavior.len()));
        assert_eq!(profile.list_items().count(), 1000 + (number - 1000) / 2 + 1);
        assert_eq!(list_counters(&replica).len(), profile.behavior.len());
    }
    assert_eq!(rewrites, 3);

    erase(&mut replica, "anna", 1, NOW);
    assert_eq!((read_long_record(&replica, "anna"), list_counters(&replica)), (None, Vec::new()));
}

#[test]
fn an_older_item_expires_in_time_although_another_has_left_the_list() {
    let mut replica = open_with_regular("anna", 700, LogVersion::NEWEST);
    let older = replica.read_user("anna").unwrap().profile.older_items;
    let again = UserEvent { at: NOW, ..test_event("again", older[0].as_str(), "view") };
    replica.record_events("anna", &[again]);
    expire(
        &mut replica,
        &["anna"],
        RetentionLimits { unused_before_ms: days_ago(5).0, ..KEEP_ALL },
    );
    let profile = replica.read_user("anna").unwrap().profile;
    assert_eq!(profile.list_items().collect::<Vec<_>>(), [&older[0]]);
    assert_eq!(read_long_record(&replica, "anna"), None);
}

#[test]
fn a_long_profile_moves_to_another_group() {
    let name = find_leaver();
    let mut parent = open_with_regular(&name, 300, LogVersion::NEWEST);
    parent.record_events(&name, &[build_event(300, 7, "purchase", 1)]);
    let before = parent.read_user(&name);
    let groups = divide(parent);
    assert_eq!(read_long_record(&groups[0], &name), None);
    assert_eq!(groups[group_of(&name)].read_user(&name), before);
    assert_eq!(list_counters(&groups[group_of(&name)]).len(), 300);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn a_long_profile_reads_and_counts_as_one_record_did(
        steps in prop::collection::vec((0..40_u8, 0..160_usize, 1..30_i64), 150),
    ) {
        let mut replicas = [LogVersion::RELEASE_0_6, LogVersion::NEWEST]
            .map(|version| open_with_regular("anna", 100, version));
        for (id, (action, item, days)) in (1000..).zip(steps) {
            let cause = format!("i{item}");
            let event = match action {
                0 => build_event(id, item, "dislike", days),
                1 => build_event(id, item, "follow", days),
                2 => UserEvent { id: format!("u{id}").parse().unwrap(), item: cause.parse().unwrap(), ..undo("view", None) },
                3..10 => build_impression(id, &cause),
                10..15 => build_event(id, item, "purchase", days),
                15..20 => UserEvent { progress: Some(days as f64 / 30.0), ..build_event(id, item, "play", days) },
                _ => build_event(id, item, "view", days),
            };
            let [before, after] = replicas.each_mut().map(|replica| {
                let outcome = replica.record_events("anna", std::slice::from_ref(&event));
                if id % 50 == 0 {
                    expire(replica, &["anna"], RetentionLimits { unused_before_ms: days_ago(days + 10).0, ..KEEP_ALL });
                }
                let counted = read_counted_items(&replica.reader(), &replica.cipher, &test_user_key("anna"));
                let local = bailiwick_core::pinned::LocalDomain::from_certificate(replica.cipher.home().clone());
                (outcome, replica.read_user("anna"), counted.unwrap().into_local(&local).unwrap(), list_counters(replica))
            });
            prop_assert_eq!(before, after);
        }
        prop_assert_eq!(replicas[0].read_events("anna"), replicas[1].read_events("anna"));
        prop_assert!(read_long_record(&replicas[0], "anna").is_none());
    }
}
