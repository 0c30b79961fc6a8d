//! Tests of the outbox: which command queues a record, and which answer ends it.

use bailiwick_proto::store::{
    ChangeOrigin, ErasureDelivery, OutboxAnswer, OutboxChange, OutboxOutcome, OutboxRecord, Sealed,
};

use super::*;

const RECEIPT: [u8; 32] = [1; 32];

pub(super) fn list_outbox(replica: &UsersReplica) -> Vec<OutboxRecord> {
    let mut rows = read::read_outbox_page(&replica.reader(), None).unwrap().rows;
    rows.sort_by_key(|row| row.domain.clone());
    rows
}

fn answer_row(replica: &mut UsersReplica, row: &OutboxRecord, outcome: OutboxOutcome) {
    let answer = OutboxAnswer {
        key: schema::outbox_row_key(row),
        log_index: row.log_index,
        outcome: outcome.into(),
        linked: Vec::new(),
    };
    let change = Change::Outbox(OutboxChange { queued: Vec::new(), answers: vec![answer] });
    replica.apply(replica.builder.encode_command(change, NOW)).unwrap();
}

/// Erases a user with a slice in `us` and the most guests, who may have lived in `in`.
pub(super) fn erase_traveler(replica: &mut UsersReplica, subject: &str) {
    let user = test_user_key(subject);
    let slice =
        replica.builder.record_slice(&replica.reader(), &user, &"us".parse().unwrap(), None, NOW);
    replica.apply(slice.unwrap()).unwrap();
    let delivery = ErasureDelivery {
        name: Some(Sealed::default()),
        former_homes: vec!["in".into(), "us".into()],
        guests: vec![vec![7; 32]; GUESTS_MAX],
        ..ErasureDelivery::default()
    };
    let erasure = UserErasure {
        receipt_hash: RECEIPT,
        holder_hash: [9; 32],
        delivery,
        ..UserErasure::default()
    };
    replica.apply(replica.builder.erase_user(&user, &erasure, NOW).unwrap()).unwrap();
}

fn read_report(replica: &UsersReplica) -> ErasureProgress {
    read::read_erasure(&replica.reader(), &RECEIPT).unwrap().unwrap()
}

#[test]
fn an_erasure_is_late_until_each_of_its_rows_is_answered() {
    let mut replica = UsersReplica::new();
    erase_traveler(&mut replica, "anna");
    let [guests, former_home, slice] = <[_; 3]>::try_from(list_outbox(&replica)).unwrap();
    let next_year = NOW.plus_ms(365 * bailiwick_core::time::DAY_MS);
    for (row, outcome) in [
        (&guests, OutboxOutcome::Done),
        (&former_home, OutboxOutcome::NotYours),
        (&slice, OutboxOutcome::Erased),
    ] {
        assert!(read_report(&replica).is_undelivered(next_year));
        answer_row(&mut replica, row, outcome);
    }
    let report = read_report(&replica);
    assert!(!report.is_undelivered(NOW) && report.name.is_none());
    assert_eq!(report.slices, [("us".parse().unwrap(), Some(NOW))]);
    assert_eq!(list_outbox(&replica), [OutboxRecord { awaits_files: true, ..slice.clone() }]);
    answer_row(&mut replica, &slice, OutboxOutcome::Done);
    assert_eq!(list_outbox(&replica), []);
}

#[test]
fn the_answer_to_a_word_does_not_cover_a_later_one() {
    let mut replica = UsersReplica::new();
    replica.choose("guest", consent(Consent::Granted));
    assert_eq!(list_outbox(&replica), [], "nobody else must hear of it");
    replica.link("guest", "anna");
    let joined = list_outbox(&replica).remove(0);
    replica.choose("guest", consent(Consent::Withdrawn));
    answer_row(&mut replica, &joined, OutboxOutcome::Done);
    let withdrawn = list_outbox(&replica).remove(0);
    answer_row(&mut replica, &withdrawn, OutboxOutcome::Done);
    replica.record_events("guest", &[test_event("1", "tent", "view")]);
    assert_eq!(list_outbox(&replica), []);
}

#[test]
fn the_log_of_an_earlier_release_has_no_outbox() {
    let mut replica = UsersReplica::new();
    replica.group.log_version = LogVersion::PERSONS;
    replica.link("guest", "anna");
    erase_traveler(&mut replica, "anna");
    assert_eq!(list_outbox(&replica), []);
    assert_eq!(read_report(&replica).slices, [("us".parse().unwrap(), None)]);
}

#[test]
fn an_erasure_deletes_the_waiting_notices_that_name_items() {
    let mut replica = UsersReplica::new();
    let queued = ["in", "us"].map(|domain| OutboxRecord {
        row_key: test_user_key("anna").as_bytes().into(),
        domain: Some(domain.into()),
        has_items: domain == "us",
        ..OutboxRecord::default()
    });
    let change = Change::Outbox(OutboxChange { queued: queued.into(), answers: Vec::new() });
    replica.apply(replica.builder.encode_command(change, NOW)).unwrap();
    replica.erase("anna", UserErasure { is_move: true, ..Default::default() }, NOW);
    assert_eq!(list_outbox(&replica).len(), 2, "a move forgets nothing");
    replica.erase("anna", UserErasure::default(), NOW.plus_ms(1));
    assert_eq!(list_outbox(&replica).iter().map(OutboxRecord::domain).collect::<Vec<_>>(), ["in"]);
}

#[test]
fn the_last_of_some_delayed_blocks_and_unblocks_holds_in_any_order() {
    for ages in [&[3, 2][..], &[2, 3], &[3, 1, 2], &[2, 1, 3], &[1, 2, 3]] {
        let mut replica = UsersReplica::new();
        let builder = replica.builder.with_origin(ChangeOrigin::Outbox);
        for age_ms in ages.iter().copied() {
            let kind = if age_ms == 2_i64 { "unblock" } else { "block" };
            let event = UserEvent {
                at: NOW.plus_ms(-age_ms),
                ..test_event(&age_ms.to_string(), "tent", kind)
            };
            let command = builder.record_instructions(
                &replica.reader(),
                &test_user_key("anna"),
                &[event],
                NOW.into(),
            );
            replica.apply(command.unwrap()).unwrap();
        }
        assert_eq!(
            replica.read_user("anna").unwrap().blocked_items.len(),
            usize::from(ages.contains(&1)),
            "{ages:?}"
        );
    }
}
