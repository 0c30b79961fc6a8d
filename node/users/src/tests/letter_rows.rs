//! The records behind a letter, through each operation on their group: the shop, a card's reason, and an open request.

use bailiwick_proto::store::{CaseChange, CaseRecord, Sealed};
use bailiwick_proto::v1;

use super::division::{divide, erase, find_leaver, group_of};
use super::key_renewal::{apply_renewals, open_after_theft, plan_renewals};
use super::reasons::build_impression;
use super::undo::undo;
use super::*;
use crate::records::schema::FORMAT;

fn build_shop() -> v1::Shop {
    let own = v1::ShopTexts { texts: [("row.ask".into(), "Dürfen wir?".into())].into() };
    v1::Shop { name: "Velo".into(), texts: [("de".into(), own)].into(), ..Default::default() }
}

fn build_request() -> CaseRecord {
    let remarks = Some(Sealed { nonce: vec![1], sealed: vec![2] });
    CaseRecord {
        format: FORMAT,
        kind: "access".into(),
        due_ms: NOW.0 + 1,
        remarks,
        ..Default::default()
    }
}

fn encode_shop(replica: &UsersReplica) -> Bytes {
    unpin_bytes(replica.builder.encode_command(Change::Shop(build_shop()), NOW))
}

fn open_request(replica: &mut UsersReplica, user: &str) {
    let row_key = test_user_key(user).as_bytes().into();
    let change = CaseChange { row_key, id: vec![7; 16], row: Some(build_request()) };
    replica.apply(replica.builder.encode_command(Change::DeskCase(change), NOW)).unwrap();
}

fn store_rows(mut replica: UsersReplica, user: &str) -> UsersReplica {
    replica.apply_raw(&encode_shop(&replica));
    open_request(&mut replica, user);
    replica.record_events(user, &[test_event("view", "tent", "view"), build_impression(0, "tent")]);
    replica
}

fn has_shop(replica: &UsersReplica) -> bool {
    *read::read_shop(&replica.reader(), None).unwrap().shop == build_shop()
}

fn list_requests(replica: &UsersReplica) -> Vec<CaseRecord> {
    read::read_cases(&replica.reader(), None).unwrap().into_iter().map(|case| case.row).collect()
}

/// Returns the item that each stored reason names.
fn list_causes(replica: &UsersReplica, user: &str) -> Vec<Option<String>> {
    let reasons = replica.read_events(user).into_iter().filter_map(|event| event.reason);
    reasons.map(|reason| reason.item.map(|item| item.to_string())).collect()
}

/// Checks the request and the reason, and that an undo still finds the reason's item.
fn check_user_rows(replica: &mut UsersReplica, user: &str) {
    assert_eq!(list_requests(replica), [build_request()]);
    assert_eq!(list_causes(replica, user), [Some("tent".to_owned())]);
    replica.record_events(user, &[undo("view", None)]);
    assert_eq!(list_causes(replica, user), [None]);
}

#[test]
fn the_rows_of_a_snapshot_suffice_for_a_new_replica() {
    let rows = store_rows(UsersReplica::new(), "anna").all_records();
    let mut copy = UsersReplica::new();
    copy.group.last_index = 100;
    copy.group.edit_rows(|view| {
        for row in rows {
            view.put(&row.key, row.value).unwrap();
        }
    });
    assert!(has_shop(&copy));
    check_user_rows(&mut copy, "anna");
}

#[test]
fn a_division_leaves_the_shop_in_the_first_group_and_moves_the_rest_with_the_user() {
    let user = find_leaver();
    let mut groups = divide(store_rows(UsersReplica::new(), &user));
    assert_eq!(groups.iter().map(has_shop).collect::<Vec<_>>(), [true, false, false]);
    assert_eq!(groups.iter().flat_map(list_requests).count(), 1);
    check_user_rows(&mut groups[group_of(&user)], &user);
}

#[test]
fn new_keys_keep_all_three() {
    let mut replica = store_rows(open_after_theft(), "anna");
    let renewals = plan_renewals(&replica);
    assert_eq!(renewals.len(), 1);
    apply_renewals(&mut replica, renewals);
    assert!(has_shop(&replica));
    check_user_rows(&mut replica, "anna");
}

#[test]
fn an_erasure_and_a_restore_to_an_earlier_time_remove_only_the_reason() {
    let mut erased = store_rows(UsersReplica::new(), "anna");
    erase(&mut erased, "anna", 1, NOW.plus_ms(1));
    let mut restored = UsersReplica::new();
    restored.restore_until(NOW.plus_ms(-1));
    for replica in [erased, store_rows(restored, "anna")] {
        assert!(has_shop(&replica));
        assert_eq!(list_requests(&replica), [build_request()], "its deadline still runs");
        assert!(list_causes(&replica, "anna").is_empty());
    }
}

#[test]
fn a_group_stores_them_only_after_its_last_member_of_release_0_4_has_left() {
    let mut replica = UsersReplica::new();
    replica.group.log_version = LogVersion::PERSONS;
    open_request(&mut replica, "anna");
    replica.record_events("anna", &[build_impression(1, "tent")]);
    assert_eq!(list_requests(&replica), [CaseRecord { remarks: None, ..build_request() }]);
    replica.group.log_version = LogVersion::NEWEST;
    check_user_rows(&mut store_rows(replica, "anna"), "anna");
}

#[test]
fn a_shop_in_an_older_log_halts_a_replica_as_it_would_halt_release_0_4() {
    let mut replica = UsersReplica::new();
    replica.group.log_version = LogVersion::PERSONS;
    assert!(replica.try_apply(&encode_shop(&replica)).is_err());
}
