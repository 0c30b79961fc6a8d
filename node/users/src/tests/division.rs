//! A restore divides a group into three. Each user, and each trace of one, is then in exactly one of them.

use bailiwick_proto::store::{
    ChangeOrigin, DecisionFacts, ForwardingAddress, ForwardingChange, JointBuyers, LineageRecord,
    OrdersChange,
};

use super::anonymous_events::aggregate;
use super::outbox::{erase_traveler, list_outbox};
use super::retention::{KEEP_ALL, days_ago, expire};
use super::*;
use crate::read::{count_departures, read_counts, read_erasure, read_lineage};
use crate::records::tombstone::{choices_to_refusals, tombstone_key};
use crate::shard_split::{ShardSplit, SplitPage};
use crate::testing::{test_cipher, test_secret};

const GROUPS: u16 = 3;

pub(super) fn group_of(subject: &str) -> usize {
    usize::from(test_secret().slot_of(&test_user_key(subject)).get() % GROUPS)
}

/// Returns a user who leaves the parent.
pub(super) fn find_leaver() -> String {
    (0..).map(|number| format!("p{number}")).find(|name| group_of(name) != 0).unwrap()
}

pub(super) fn divide(parent: UsersReplica) -> Vec<UsersReplica> {
    divide_with(parent, test_cipher)
}

fn divide_with(
    parent: UsersReplica,
    cipher_of: fn(&str) -> Arc<RecordCipher>,
) -> Vec<UsersReplica> {
    let secret = test_secret();
    let cipher = cipher_of("users-eu-0");
    let lineage = LineageRecord {
        format: 1,
        groups: GROUPS.into(),
        former_groups: vec![1],
        first_index: 1 << 24,
    };
    let mut shard_split = ShardSplit::new(&cipher, &secret, lineage.clone());
    let open_child_shard =
        |number| UsersReplica::with_cipher(cipher_of(&format!("users-eu-{number}")));
    let mut groups: Vec<_> =
        [parent].into_iter().chain(shard_split.list_child_shards().map(open_child_shard)).collect();
    while shard_split.is_unfinished() {
        let mut page = SplitPage::new();
        groups[0].group.edit_rows(|view| page = shard_split.take_page(view));
        for (number, rows) in page {
            let UsersReplica { group, cipher, .. } = &mut groups[usize::from(number)];
            group.edit_rows(|view| shard_split.give_records(rows, cipher, view));
        }
    }
    for replica in &mut groups {
        assert_eq!(read_lineage(&replica.reader()).unwrap().as_ref(), Some(&lineage));
        replica.group.last_index = lineage.first_index;
    }
    groups
}

fn list_popular(groups: &[UsersReplica], k_min: u32) -> Vec<(String, f64)> {
    let counters: Vec<_> =
        groups.iter().map(|it| ItemPopularity::from_rows(&it.reader(), &it.cipher)).collect();
    let released = release_popular_items(counters.iter(), k_min).into_iter();
    released.map(|(item, weight)| (item.to_string(), weight)).collect()
}

pub(super) fn erase(replica: &mut UsersReplica, subject: &str, receipt: u8, at: UnixMillis) {
    let wish = UserErasure { receipt_hash: [receipt; 32], ..UserErasure::default() };
    replica.apply(replica.builder.erase_user(&test_user_key(subject), &wish, at).unwrap()).unwrap();
}

#[test]
fn users_of_both_formats_read_as_before_and_leave_nothing_behind() {
    let mut parent = UsersReplica::new();
    let names: Vec<_> = (0..300).map(|n| format!("p{n}")).collect();
    for (number, name) in names.iter().enumerate() {
        parent.group.log_version =
            if number < 30 { LogVersion::ANSWER_TIMES } else { LogVersion::NEWEST };
        let kinds = ["like", "view", "block"].into_iter().enumerate();
        let event = |(at, kind)| test_event(kind, &format!("i{}", (number + at) % 7), kind);
        parent.record_events(name, &kinds.map(event).collect::<Vec<_>>());
        let reader = parent.reader();
        let key = test_user_key(name);
        let refusal = parent.builder.put_consent(&reader, &key, consent(Consent::Refused), NOW);
        parent.apply(refusal.unwrap()).unwrap();
    }
    let read = |replica: &UsersReplica, name| (replica.read_user(name), replica.read_events(name));
    let before: Vec<_> = names.iter().map(|name| read(&parent, name)).collect();
    let popular = list_popular(std::slice::from_ref(&parent), 80);
    assert_eq!(popular.len(), 7);

    let mut groups = divide(parent);
    assert_eq!(list_popular(&groups, 80), popular);
    for (name, before) in names.iter().zip(before) {
        assert!(read(&groups[group_of(name)], name) == before, "{name}");
    }
    for (number, replica) in groups.iter().enumerate() {
        let find_user =
            |key| UsersRecordKind::from_key(key)?.read_user_part(key).map(|(user, _)| user);
        for user in replica.all_records().iter().filter_map(|row| find_user(&row.key)) {
            assert_eq!(usize::from(test_secret().slot_of(&user).get() % GROUPS), number);
        }
    }
    for (receipt, name) in names.iter().enumerate() {
        let key = test_user_key(name);
        let hash = bailiwick_core::hash::sha256_of(&receipt.to_be_bytes());
        let replica = &mut groups[group_of(name)];
        assert_eq!(replica.record_events(name, &[test_event("like", "i0", "like")]).duplicates, 1);
        let wish = UserErasure { receipt_hash: hash, ..UserErasure::default() };
        replica.apply(replica.builder.erase_user(&key, &wish, NOW).unwrap()).unwrap();
    }
    assert!(groups.iter().all(|it| {
        read_counts(&it.reader(), &it.cipher, Default::default()).unwrap().items.is_empty()
    }));
}

#[test]
fn a_user_s_events_and_counts_expire_in_the_new_group() {
    let mut parent = UsersReplica::new();
    let anna = find_leaver();
    let old = UserEvent { at: days_ago(200), ..test_event("old", "tent", "like") };
    parent.record_events(&anna, &[old, test_event("new", "stove", "like")]);
    let mut groups = divide(parent);
    let home = &mut groups[group_of(&anna)];
    expire(home, &[&anna], RetentionLimits { events_before_ms: days_ago(180).0, ..KEEP_ALL });
    assert_eq!(
        home.read_events(&anna).iter().map(|it| it.item.as_str()).collect::<Vec<_>>(),
        ["stove"]
    );
    let all = RetentionLimits { events_before_ms: i64::MAX, unused_before_ms: i64::MAX };
    expire(home, &[&anna], all);
    assert_eq!(list_popular(&groups, 1), []);
}

#[test]
fn an_erased_user_stays_erased_and_counts_once_for_training() {
    let mut parent = UsersReplica::new();
    let anna = find_leaver();
    let facts = DecisionFacts {
        home: "EU-DE".into(),
        location: "EU-DE".into(),
        service: "general".into(),
        age_band: "18+".into(),
        ..Default::default()
    };
    let facts = StoredRequestFacts::from_proto::<UserReadError>(&facts).unwrap();
    let key = test_user_key(&anna);
    for (receipt, at) in [(1, NOW.plus_ms(10)), (2, NOW.plus_ms(20))] {
        let like = [UserEvent { at, ..test_event(&format!("e{receipt}"), "i1", "like") }];
        let builder = parent.builder.with_origin(ChangeOrigin::Import);
        let reader = parent.reader();
        let command = builder.record_linked_events(
            &reader,
            &key,
            &like,
            Some(&facts),
            CountingPolicy::Counted,
            at,
        );
        parent.apply(command.unwrap()).unwrap();
        erase(&mut parent, &anna, receipt, at);
    }
    let count_erased =
        |replica: &UsersReplica| count_departures(&replica.reader(), NOW).unwrap().maybe_trained_on;
    assert_eq!(count_erased(&parent), 2);

    let mut groups = divide(parent);
    assert_eq!(groups.iter().map(count_erased).sum::<u32>(), 2);
    let count_copies = |receipt| {
        groups.iter().filter_map(|it| read_erasure(&it.reader(), &[receipt; 32]).unwrap()).count()
    };
    assert_eq!([1, 2].map(count_copies), [3, 1]);
    let home = &mut groups[group_of(&anna)];
    assert!(read_erasure(&home.reader(), &[2; 32]).unwrap().is_some());
    let sent_again = UserEvent { at: NOW.plus_ms(99), ..test_event("e2", "i1", "like") };
    let command = home.builder.record_linked_events(
        &home.reader(),
        &key,
        &[sent_again],
        None,
        CountingPolicy::Counted,
        NOW.plus_ms(99),
    );
    assert_eq!(home.apply(command.unwrap()).unwrap().erased, 1, "known by its mark alone");
}

#[test]
fn people_without_a_link_keep_an_item_popular_and_never_count_twice() {
    let mut parent = UsersReplica::new();
    let names: Vec<_> = (0..20).map(|n| format!("p{n}")).collect();
    let buy = |id: &str, item| {
        [UserEvent { order: "o".parse().ok(), ..test_event(id, item, "purchase") }]
    };
    parent.group.log_version = LogVersion::SHARD_SPLIT;
    for name in &names {
        aggregate(&mut parent, name, &buy("tent", "tent"), NOW).unwrap();
    }
    let mut groups = divide(parent);
    for it in &mut groups {
        it.group.log_version = LogVersion::SHARD_SPLIT;
    }
    assert_eq!(list_popular(&groups, 20), [("tent".into(), 20.0)]);
    for name in &names {
        let replica = &mut groups[group_of(name)];
        assert_eq!(aggregate(replica, name, &buy("tent", "tent"), NOW).unwrap().duplicates, 1);
        aggregate(replica, name, &buy("stove", "stove"), NOW).unwrap();
    }
    for name in &names {
        let replica = &mut groups[group_of(name)];
        aggregate(replica, name, &buy("again", "tent"), NOW.plus_ms(86_400_000)).unwrap();
    }
    assert_eq!(list_popular(&groups, 21), []);
    let pairs = groups
        .iter()
        .flat_map(|it| read_counts(&it.reader(), &it.cipher, Default::default()).unwrap().pairs);
    assert_eq!(pairs.map(|(_, count)| count.users).sum::<u32>(), 20, "the open orders went along");
}

#[test]
fn the_buyers_of_baskets_and_of_sealed_pairs_count_once_across_a_division() {
    for version in [LogVersion::SALES, LogVersion::NEWEST] {
        divide_buyers(version);
    }
}

fn divide_buyers(first_version: LogVersion) {
    use super::anonymous_events::order;
    use super::baskets::sum_pairs;

    let mut parent = UsersReplica::new();
    let names: Vec<_> = (0..9).map(|n| format!("p{n}")).collect();
    parent.group.log_version = first_version;
    for name in &names[..8] {
        aggregate(&mut parent, name, &order("1", &["gas", "tent"]), NOW).unwrap();
    }
    super::baskets::upgrade_counters(&mut parent, NOW);
    let mut groups = divide(parent);
    // Only a basket's buyer is known again on the same day.
    let of_first_day = if first_version == LogVersion::NEWEST { 8 } else { 9 };
    for (now, users) in [(NOW, of_first_day), (NOW.plus_ms(86_400_000), 9)] {
        for name in &names {
            aggregate(&mut groups[group_of(name)], name, &order("2", &["gas", "tent"]), now)
                .unwrap();
        }
        assert_eq!(sum_pairs(&groups)["gas+tent"].users, users);
    }
}

#[test]
fn the_buyers_of_an_import_outlast_the_first_group_s_last_user() {
    let mut parent = UsersReplica::new();
    parent.record_events(&find_leaver(), &[test_event("e", "tent", "purchase")]);
    let buyers = vec![JointBuyers { key: UsersRecordKind::Counter.named_key("tent"), people: 22 }];
    let change = Change::Orders(OrdersChange { lines: Vec::new(), buyers });
    parent.apply(parent.builder.encode_command(change, NOW)).unwrap();
    let first = divide(parent).remove(0);
    let (_, count) =
        read_counts(&first.reader(), &first.cipher, Default::default()).unwrap().items.remove(0);
    assert_eq!((count.linked_users, count.joint_users), (0, 22));
}

#[test]
fn a_key_that_is_due_for_renewal_stays_due() {
    let mut parent = UsersReplica::new();
    let anna = find_leaver();
    parent.record_events(&anna, &[test_event("e", "i1", "like")]);
    let groups = divide_with(parent, |group| cipher_with_epochs(group, &[(1, 1), (2, 2)]));
    let at = UsersRecordKind::Key.user_record_key(&test_user_key(&anna));
    let row = groups[group_of(&anna)].reader().get(&at).unwrap().unwrap();
    assert_eq!(RecordCipher::decode_wrapped_key(&row).unwrap().epoch, 1);
}

#[test]
fn a_damaged_head_stays_an_error_and_its_user_can_be_erased() {
    let mut parent = UsersReplica::new();
    let anna = find_leaver();
    parent.record_events(&anna, &[test_event("e", "i1", "like")]);
    let key = test_user_key(&anna);
    parent.group.edit_rows(|view| {
        let at = UsersRecordKind::Key.user_record_key(&key);
        let mut row = view.get(&at).unwrap().to_vec();
        *row.last_mut().unwrap() ^= 1;
        view.put(&at, row).unwrap();
    });
    let home = &mut divide(parent)[group_of(&anna)];
    assert!(read::read_user(&home.reader(), &home.cipher, &key).is_err());
    erase(home, &anna, 1, NOW);
    assert!(!kinds(home).into_iter().any(UsersRecordKind::is_erasable));
}

#[test]
fn the_outbox_follows_an_erased_user() {
    let mut parent = UsersReplica::new();
    let anna = find_leaver();
    erase_traveler(&mut parent, &anna);
    let rows = list_outbox(&parent);
    let groups = divide(parent);
    assert_eq!(list_outbox(&groups[group_of(&anna)]), rows);
    assert_eq!(groups.iter().flat_map(list_outbox).count(), 3);
}

#[test]
fn a_child_shard_has_no_plain_item_id() {
    let mut parent = UsersReplica::new();
    parent.record_events(&find_leaver(), &[test_event("e", "rare-pills", "purchase")]);
    let groups = divide(parent);
    assert_eq!(list_popular(&groups, 1), [("rare-pills".into(), 1.0)]);
    assert!(
        groups
            .iter()
            .flat_map(UsersReplica::all_records)
            .all(|row| !row.key.ends_with(b"rare-pills"))
    );
}

#[test]
fn the_refusal_of_an_erased_user_is_sealed_and_opens_in_the_new_group() {
    let mut parent = UsersReplica::new();
    let anna = find_leaver();
    parent.choose(&anna, ConsentPatch { requested_at: days_ago(9), ..consent(Consent::Withdrawn) });
    erase(&mut parent, &anna, 1, NOW);
    let home = &divide(parent)[group_of(&anna)];
    let choices = home.read_known(&anna).choices;
    assert_eq!(choices.consent, Consent::Withdrawn);
    let plain = choices_to_refusals(&choices).unwrap().encode_to_vec();
    let row = home.reader().get(&tombstone_key(&test_user_key(&anna))).unwrap().unwrap();
    assert!(row.windows(plain.len()).all(|part| part != plain));
}

#[test]
fn a_forwarding_address_outlasts_all_but_an_erasure_and_another_account() {
    let anna = find_leaver();
    let key = test_user_key(&anna);
    for is_erased in [true, false] {
        let mut parent = UsersReplica::new();
        parent.restore_until(days_ago(3));
        let address = Some(ForwardingAddress {
            domain: "us".into(),
            sealed_key: vec![7],
            ..Default::default()
        });
        let change =
            ForwardingChange { row_keys: vec![key.as_bytes().into()], address: address.clone() };
        parent.apply(parent.builder.encode_command(Change::Forwarding(change), NOW)).unwrap();
        parent.expire_tombstones();
        parent.erase(&anna, UserErasure { is_move: true, ..Default::default() }, days_ago(2));
        parent.reset(&anna, None, days_ago(1));
        let home = &mut divide(parent)[group_of(&anna)];
        assert_eq!(read::read_forwarding(&home.reader(), &key).unwrap(), address);
        if is_erased {
            erase(home, &anna, 1, NOW);
        } else {
            home.link(&anna, "bob");
        }
        assert_eq!(read::read_forwarding(&home.reader(), &key).unwrap(), None);
    }
}
