//! The parts of a shared command are applied as they would be one by one.

use super::division::erase;
use super::*;

fn build_view(replica: &UsersReplica, name: &str, id: &str) -> Bytes {
    let events = [test_event(id, "tent", "view")];
    let user = test_user_key(name);
    let counting = CountingPolicy::Counted;
    let reader = replica.reader();
    unpin_bytes(
        replica.builder.record_linked_events(&reader, &user, &events, None, counting, NOW).unwrap(),
    )
}

/// Joins the parts, and adds the time as a leader does.
fn share_at(parts: &[Bytes], now: UnixMillis) -> Vec<u8> {
    let mut command = share_commands(parts.iter().map(|part| &part[..])).to_vec();
    prost::encoding::int64::encode(2, &now.0, &mut command);
    command
}

#[test]
fn each_part_has_its_own_outcome_and_a_refused_one_stops_no_other() {
    let mut replica = UsersReplica::new();
    let stale = build_view(&replica, "erased", "1");
    erase(&mut replica, "erased", 1, NOW);
    // Each of Anna's parts brings another key, since none has seen her yet.
    let [first, repeat, second] = ["1", "1", "2"].map(|id| build_view(&replica, "anna", id));
    let wish = replica.builder.erase_user(&test_user_key("anna"), &UserErasure::default(), NOW);
    let parts = [first, stale, repeat, unpin_bytes(wish.unwrap()), second];

    let outcomes = CommandOutcome::split_shared(&replica.apply_raw(&share_at(&parts, NOW)));
    let outcomes: Vec<_> = outcomes
        .iter()
        .map(|it| CommandOutcome::decode(it).map(|it| it.accepted).map_err(|it| it.code))
        .collect();
    assert_eq!(
        outcomes,
        [Ok(1), Err(UsersRefusal::Erased), Ok(0), Err(UsersRefusal::Malformed), Ok(1)]
    );
    assert_eq!(replica.read_events("anna").len(), 2);
    assert_eq!(replica.read_user("erased"), None);
}

#[test]
fn a_leader_checks_the_key_of_each_part() {
    let replica = UsersReplica::new();
    let stranger = UsersReplica::with_cipher(cipher_with_epochs("users-eu-0", &[(2, 2)]));
    let [known, unknown] = [&replica, &stranger].map(|it| build_view(it, "anna", "1"));
    assert!(check_command(&replica.cipher, &share_at(std::slice::from_ref(&known), NOW)).is_ok());
    assert!(check_command(&replica.cipher, &share_at(&[known, unknown], NOW)).is_err());
}

#[test]
fn a_restore_to_an_earlier_time_leaves_out_the_events_of_all_parts() {
    let mut replica = UsersReplica::new();
    let [early, late] = ["1", "2"].map(|id| build_view(&replica, "anna", id));
    replica.restore_until(NOW);
    replica.apply_raw(&share_at(&[early], NOW));
    replica.apply_raw(&share_at(&[late], NOW.plus_ms(1)));
    assert_eq!(replica.read_events("anna").len(), 1);
}
