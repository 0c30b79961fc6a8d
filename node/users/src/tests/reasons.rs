//! The reason of an impression names an item only while the history has it.

use bailiwick_proto::validate::{CardReason, ReasonKey};

use super::retention::{KEEP_ALL, days_ago, expire};
use super::undo::undo;
use super::*;

pub(super) fn build_impression(id: usize, cause: &str) -> UserEvent {
    let key = ReasonKey::from_name("you_viewed").unwrap();
    let reason = Some(CardReason { key, item: cause.parse().ok() });
    UserEvent { reason, ..test_event(&format!("{cause}-{id}"), "stove", "impression") }
}

fn count_reasons(replica: &UsersReplica, cause: Option<&str>) -> usize {
    let reasons = replica.read_events("anna").into_iter().filter_map(|event| event.reason);
    reasons.filter(|reason| reason.item == cause.map(|item| item.parse().unwrap())).count()
}

#[test]
fn a_reason_keeps_no_item_that_the_history_lacks() {
    let mut replica = UsersReplica::new();
    let mut events = Vec::from(["tent", "pills", "stove"].map(|cause| build_impression(0, cause)));
    events.push(test_event("view", "tent", "view"));
    replica.record_events("anna", &events);
    replica.record_events("anna", &[test_event("later", "pills", "view")]);
    assert_eq!(count_reasons(&replica, Some("tent")), 1);
    assert_eq!(count_reasons(&replica, None), 2);
}

#[test]
fn an_item_leaves_all_reasons_by_each_way_out_of_the_history() {
    let ways: [fn(&mut UsersReplica); 3] = [
        |replica| _ = replica.record_events("anna", &[undo("view", None)]),
        |replica| replica.reset("anna", Some(days_ago(5)), NOW),
        |replica| {
            let limits = RetentionLimits { unused_before_ms: days_ago(5).0, ..KEEP_ALL };
            expire(replica, &["anna"], limits);
        },
    ];
    for forget_tent in ways {
        let mut replica = UsersReplica::new();
        let mut views: Vec<_> =
            (0..9).map(|n| test_event(&n.to_string(), &n.to_string(), "view")).collect();
        views.push(UserEvent { at: days_ago(9), ..test_event("old", "tent", "view") });
        replica.record_events("anna", &views);
        // They fill several buckets.
        for cause in ["tent", "7"] {
            replica.record_events(
                "anna",
                &(0..200).map(|id| build_impression(id, cause)).collect::<Vec<_>>(),
            );
        }
        assert_eq!(count_reasons(&replica, Some("tent")), 200);
        forget_tent(&mut replica);
        let counts = [Some("tent"), Some("7"), None].map(|cause| count_reasons(&replica, cause));
        assert_eq!(counts, [0, 200, 200]);
    }
}

#[test]
fn a_group_with_a_member_of_release_0_4_stores_no_reason() {
    let mut replica = UsersReplica::new();
    replica.group.log_version = LogVersion::PERSONS;
    replica.record_events("anna", &[build_impression(0, "tent")]);
    assert_eq!(replica.read_events("anna")[0].reason, None);
}
