//! A new epoch gives each user a new data key, while reads and writes go on.

use std::assert_matches;

use bailiwick_proto::store::{BucketRecord, Expire, KeyRenewal};
use bailiwick_testseed::SeededBytes;

use super::*;
use crate::crypto::{DataKey, KekRing, SecretKey};
use crate::read::{EventReader, UserScan, read_decision_subjects, read_refused_index};

/// Returns a replica with Anna's records under epoch 1, which has just got epoch 2.
pub(super) fn open_after_theft() -> UsersReplica {
    let epochs = [1, 2].map(|epoch: u8| (u32::from(epoch), SecretKey::new([epoch; 32])));
    let ring =
        Arc::new(KekRing::new(&epochs.into(), Box::new(SeededBytes::next_stream())).unwrap());
    ring.use_epoch(1);
    let cipher =
        RecordCipher::new("users-eu-0".parse().unwrap(), ring.clone(), &test_secret()).unwrap();
    let mut replica = UsersReplica::with_cipher(cipher.into());
    replica.record_events("anna", &list_events());
    let reader = replica.reader();
    let anna = test_user_key("anna");
    let interests = DeclaredInterests { categories: vec!["Drama".into()], ..Default::default() };
    replica.apply(replica.builder.put_interests(&reader, &anna, &interests, NOW).unwrap()).unwrap();
    ring.use_epoch(2);
    replica
}

fn list_events() -> Vec<UserEvent> {
    let kind = |at: usize| if at.is_multiple_of(50) { "block" } else { "like" };
    (0..500).map(|at| test_event(&format!("e{at}"), &format!("i{at}"), kind(at))).collect()
}

pub(super) fn plan_renewals(replica: &UsersReplica) -> Vec<KeyRenewal> {
    let reader = replica.reader();
    let entropy = SeededBytes::next_stream();
    let mut scan = UserScan::new(&reader, &replica.cipher, None);
    let plans = std::iter::from_fn(|| scan.read_next(|user| user.plan_renewal(&entropy)).unwrap());
    plans.filter_map(|(_, plan)| plan).collect()
}

pub(super) fn apply_renewals(replica: &mut UsersReplica, renewals: Vec<KeyRenewal>) {
    let command = replica.builder.expire(Expire { renewals, ..Expire::default() }, NOW);
    assert!(!replica.apply(command).unwrap().is_unfinished);
}

fn read_data_key(replica: &UsersReplica) -> DataKey {
    let anna = test_user_key("anna");
    let row = replica.reader().get(&UsersRecordKind::Key.user_record_key(&anna)).unwrap().unwrap();
    replica.cipher.unwrap_data_key(&anna, &RecordCipher::decode_wrapped_key(&row).unwrap()).unwrap()
}

#[test]
fn the_stolen_keys_open_no_row_and_the_user_notices_nothing() {
    let mut replica = open_after_theft();
    let anna = test_user_key("anna");
    let read_all = |replica: &UsersReplica| {
        let logged = read_decision_subjects(&replica.reader(), &replica.cipher, &anna).unwrap();
        (replica.read_user("anna"), replica.read_events("anna"), logged.current)
    };
    let before = read_all(&replica);
    let stolen = read_data_key(&replica);
    let renewals = plan_renewals(&replica);
    for _ in 0..2 {
        apply_renewals(&mut replica, renewals.clone());
    }
    assert!(read_all(&replica) == before);
    assert_eq!(plan_renewals(&replica), []);
    assert_eq!(replica.record_events("anna", &list_events()).duplicates, 500);

    for row in replica.all_records() {
        let opened = replica.cipher.open_record::<BucketRecord>(&stolen, &row.key, &row.value);
        if UsersRecordKind::from_key(&row.key).unwrap().is_sealed_for_user() {
            assert_matches!(opened, Err(SealError::DecryptionFailed { .. }), "{:?}", row.key);
        }
    }
    let thief = cipher_with_epochs("users-eu-0", &[(1, 1)]);
    assert!(read::read_user(&replica.reader(), &thief, &anna).is_err());
    let without_first = cipher_with_epochs("users-eu-0", &[(2, 2)]);
    assert!(read::read_user(&replica.reader(), &without_first, &anna).is_ok());
}

#[test]
fn a_read_and_a_write_that_began_under_the_former_key_come_to_their_end() {
    let mut replica = open_after_theft();
    let anna = test_user_key("anna");
    let reader = replica.reader();
    let cipher = Arc::clone(&replica.cipher);
    let export = EventReader::open(&reader, &cipher, &anna).unwrap();
    let late = replica.builder.put_consent(&reader, &anna, consent(Consent::Refused), NOW).unwrap();
    let renewals = plan_renewals(&replica);
    apply_renewals(&mut replica, renewals);
    replica.apply(late).unwrap();
    assert_eq!(export.count_signals().unwrap(), 490);
    assert_eq!(replica.read_user("anna").unwrap().known.choices.consent, Consent::Refused);
    assert_eq!(plan_renewals(&replica), [], "the late command brings no key back");
}

#[test]
fn a_renewal_after_an_erasure_brings_nobody_back_and_the_erasure_outlasts_it() {
    let mut replica = open_after_theft();
    let anna = test_user_key("anna");
    let renewals = plan_renewals(&replica);
    replica
        .apply(replica.builder.erase_user(&anna, &UserErasure::default(), NOW).unwrap())
        .unwrap();
    apply_renewals(&mut replica, renewals);
    assert_eq!(replica.read_user("anna"), None);
    assert_eq!(read_refused_index(&replica.reader(), &anna).unwrap(), 4, "the renewal's entry");
}

#[test]
fn a_restore_to_an_earlier_time_keeps_the_new_keys() {
    let mut replica = open_after_theft();
    replica.restore_until(NOW.plus_ms(-1));
    let renewals = plan_renewals(&replica);
    assert_eq!(renewals.len(), 1);
    apply_renewals(&mut replica, renewals);
    assert_eq!(plan_renewals(&replica), []);
    assert_eq!(replica.read_events("anna").len(), 500);
}
