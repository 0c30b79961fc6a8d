//! Rules that a version of the log adds.

use bailiwick_core::ids::UnixMillis;
use bailiwick_raft::types::LogVersion;

use crate::users::testing::{UsersReplica, test_event, test_user_key};

#[test]
fn a_dislike_blocks_its_item_only_once_all_members_would_agree() {
    for (version, blocked) in [(LogVersion::SECOND, 0), (LogVersion::THIRD, 1)] {
        let mut group = UsersReplica::new();
        group.log_version = version;
        group.record_events("max", &[test_event("e", "318", "dislike")]);
        assert_eq!(group.read_user("max").unwrap().blocked_items.len(), blocked, "{version}");
    }
}

#[test]
fn an_instruction_without_consent_makes_no_profile() {
    let mut group = UsersReplica::new();
    let (user, events) = (test_user_key("max"), [test_event("e", "318", "dislike")]);
    let command =
        group.builder.record_instructions(&group.reader(), &user, &events, UnixMillis(9).into());
    group.apply(command.unwrap()).unwrap();
    let record = group.read_user("max").unwrap();
    assert_eq!((record.blocked_items.len(), record.profile.explicit.len()), (1, 0));
}

#[test]
fn a_follow_outlives_a_like_and_a_block_is_no_opinion_once_all_members_would_agree() {
    for (version, expected) in [(LogVersion::THIRD, (0, 2)), (LogVersion::FOURTH, (1, 1))] {
        let mut group = UsersReplica::new();
        group.log_version = version;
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
