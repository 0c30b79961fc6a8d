//! No wrong clock stops a refusal or an erasure, and none lets a delayed permission pass one.

use bailiwick_core::time::DAY_MS;

use super::undo::undo;
use super::*;

const A_YEAR_AHEAD: UnixMillis = UnixMillis(NOW.0 + 365 * DAY_MS);

impl UsersReplica {
    /// Applies Anna's answer, which a router dates `requested_at`, while the leader's clock shows `now`.
    fn answer(
        &mut self,
        answer: Consent,
        requested_at: UnixMillis,
        now: UnixMillis,
    ) -> Result<Consent, ErrorKind> {
        let patch = ConsentPatch { requested_at, ..consent(answer) };
        let command = self.builder.put_consent(&self.reader(), &test_user_key("anna"), patch, now);
        self.apply(command.unwrap()).map_err(|refusal| refusal.kind())?;
        Ok(self.read_known("anna").choices.consent)
    }

    /// Records an event of Anna while all clocks are a year ahead.
    fn record_ahead(&mut self, kind: &str) {
        let events = [UserEvent { at: A_YEAR_AHEAD, ..test_event(kind, "tent", kind) }];
        let command = self.builder.record_linked_events(
            &self.reader(),
            &test_user_key("anna"),
            &events,
            None,
            CountingPolicy::Counted,
            A_YEAR_AHEAD,
        );
        self.apply(command.unwrap()).unwrap();
    }
}

#[test]
fn a_withdrawal_and_an_erasure_apply_after_a_clock_was_ahead() {
    for ahead in [NOW.plus_ms(5000), A_YEAR_AHEAD] {
        let mut replica = UsersReplica::new();
        replica.answer(Consent::Granted, ahead, ahead).unwrap();
        assert_eq!(replica.answer(Consent::Withdrawn, NOW, NOW), Ok(Consent::Withdrawn));
        let delayed = replica.answer(Consent::Granted, NOW.plus_ms(-1), NOW.plus_ms(1));
        assert_eq!(delayed, Err(ErrorKind::Stale));
        let later = NOW.plus_ms(6000);
        assert_eq!(replica.answer(Consent::Granted, later, later), Ok(Consent::Granted));

        let mut replica = UsersReplica::new();
        replica.answer(Consent::Granted, ahead, ahead).unwrap();
        replica.erase("anna", UserErasure::default(), NOW);
        assert_eq!(replica.read_user("anna"), None);
    }
}

#[test]
fn an_erasure_from_the_future_stops_no_refusal_and_no_erasure() {
    let mut replica = UsersReplica::new();
    replica.erase("anna", UserErasure::default(), A_YEAR_AHEAD);
    assert_eq!(replica.answer(Consent::Refused, NOW, NOW), Ok(Consent::Refused));
    replica.erase("anna", UserErasure::default(), NOW);
    assert_eq!(replica.read_user("anna"), None);
}

#[test]
fn a_delayed_permission_passes_no_refusal_whichever_clock_is_wrong() {
    // The permission's router is ahead.
    let mut replica = UsersReplica::new();
    replica.answer(Consent::Withdrawn, NOW, NOW).unwrap();
    assert_eq!(replica.answer(Consent::Granted, A_YEAR_AHEAD, NOW), Err(ErrorKind::Unavailable));
    let mut replica = UsersReplica::new();
    replica.erase("anna", UserErasure::default(), NOW);
    assert_eq!(replica.answer(Consent::Granted, A_YEAR_AHEAD, NOW), Err(ErrorKind::Unavailable));

    // The leader is behind.
    let mut replica = UsersReplica::new();
    replica.answer(Consent::Withdrawn, NOW, NOW.plus_ms(-7000)).unwrap();
    let delayed = replica.answer(Consent::Granted, NOW.plus_ms(-1000), NOW.plus_ms(-6000));
    assert_eq!(delayed, Err(ErrorKind::Stale));

    // The refusal is from the future, and the permission has waited for a minute.
    let mut replica = UsersReplica::new();
    replica.answer(Consent::Withdrawn, A_YEAR_AHEAD, A_YEAR_AHEAD).unwrap();
    assert_eq!(replica.answer(Consent::Granted, NOW.plus_ms(-60_000), NOW), Err(ErrorKind::Stale));
    assert_eq!(replica.answer(Consent::Granted, NOW, NOW), Ok(Consent::Granted));
}

#[test]
fn an_unblock_an_undo_and_a_reset_take_what_a_wrong_clock_has_dated() {
    let mut replica = UsersReplica::new();
    replica.record_ahead("block");
    let old = UserEvent { at: NOW.plus_ms(-DAY_MS), ..test_event("old", "tent", "unblock") };
    replica.record_events("anna", &[old]);
    assert_eq!(replica.read_user("anna").unwrap().blocked_items.len(), 1);
    replica.record_events("anna", &[test_event("new", "tent", "unblock")]);
    assert_eq!(replica.read_user("anna").unwrap().blocked_items, []);

    replica.record_ahead("like");
    assert_eq!(replica.record_events("anna", &[undo("like", None)]).undone, 1);

    replica.record_ahead("view");
    replica.reset("anna", Some(NOW), NOW);
    assert_eq!(replica.read_user("anna").unwrap().profile, UserProfile::default());
}

#[test]
fn the_entries_of_release_0_7_replay_by_its_rule() {
    let mut replica = UsersReplica::new();
    replica.group.log_version = LogVersion::RELEASE_0_7;
    replica.answer(Consent::Granted, A_YEAR_AHEAD, A_YEAR_AHEAD).unwrap();
    assert_eq!(replica.answer(Consent::Withdrawn, NOW, NOW), Err(ErrorKind::Stale));
}
