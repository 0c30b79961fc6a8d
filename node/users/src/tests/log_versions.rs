//! Rules that a version of the log adds.

use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::store::UsersCommand;
use bailiwick_proto::store::users_command::Change;
use bailiwick_raft::store::error::StoreError;
use bailiwick_raft::types::LogVersion;
use bailiwick_testseed::SeededBytes;
use prost::Message as _;

use crate::testing::{NOW, UsersReplica, test_event, test_user_key, unpin_bytes};

/// Builds a command of a newer release. Only its sealed body shows that: it holds a change with the number 15.
fn build_unknown_sealed_change(group: &UsersReplica) -> Vec<u8> {
    let user = test_user_key("max");
    let events = [test_event("e", "318", "dislike")];
    let known = group.builder.record_instructions(&group.reader(), &user, &events, NOW.into());
    let mut command = UsersCommand::decode(unpin_bytes(known.unwrap())).unwrap();
    let Some(Change::Person(change)) = &mut command.change else { panic!("{command:?}") };
    let key = group.cipher.unwrap_data_key(&user, change.key.as_ref().unwrap()).unwrap();
    let context = group.cipher.body_context(&user);
    change.body =
        Some(key.seal_body(&SeededBytes::next_stream(), &context, &[15 << 3 | 2, 0]).unwrap());
    command.encode_to_vec()
}

#[test]
fn an_unknown_sealed_change_halts_a_replica_once_all_members_would_agree() {
    for (version, halts) in [(LogVersion::HALTING, false), (LogVersion::INSTRUCTIONS, true)] {
        let mut group = UsersReplica::new();
        group.group.log_version = version;
        let applied = group.try_apply(&build_unknown_sealed_change(&group));
        assert_eq!(matches!(applied, Err(StoreError::Halted { .. })), halts, "{applied:?}");
        assert!(group.read_user("max").is_none(), "{version}");
    }
}

#[test]
fn a_dislike_blocks_its_item_only_once_all_members_would_agree() {
    for (version, blocked) in [(LogVersion::HALTING, 0), (LogVersion::INSTRUCTIONS, 1)] {
        let mut group = UsersReplica::new();
        group.group.log_version = version;
        group.record_events("max", &[test_event("e", "318", "dislike")]);
        assert_eq!(group.read_user("max").unwrap().blocked_items.len(), blocked, "{version}");
    }
}

#[test]
fn an_instruction_without_consent_makes_no_profile() {
    let mut group = UsersReplica::new();
    let user = test_user_key("max");
    let events = [test_event("e", "318", "dislike")];
    let command =
        group.builder.record_instructions(&group.reader(), &user, &events, UnixMillis(9).into());
    group.apply(command.unwrap()).unwrap();
    let record = group.read_user("max").unwrap();
    assert_eq!((record.blocked_items.len(), record.profile.explicit.len()), (1, 0));
}

#[test]
fn a_follow_outlives_a_like_and_a_block_is_no_opinion_once_all_members_would_agree() {
    for (version, expected) in
        [(LogVersion::INSTRUCTIONS, (0, 2)), (LogVersion::POLICY_MODEL_2, (1, 1))]
    {
        let mut group = UsersReplica::new();
        group.group.log_version = version;
        group.record_events(
            "max",
            &[
                test_event("f", "318", "follow"),
                test_event("l", "318", "like"),
                test_event("b", "7", "block"),
            ],
        );
        let profile = group.read_user("max").unwrap().profile;
        assert_eq!((profile.follows.len(), profile.explicit.len()), expected, "{version}");
    }
}
