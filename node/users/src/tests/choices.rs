//! A refusal holds, what is forgotten stays forgotten, and a profile that moves loses nothing.

use bailiwick_core::pinned::LocalDomain;
use bailiwick_core::policy::SensitiveConsent;
use bailiwick_proto::store::{ChangeOrigin, Expire, MovingProfile};

use super::retention::{KEEP_ALL, days_ago, expire};
use super::undo::undo;
use super::*;

fn past_event(item: &str, kind: &str, days: i64) -> UserEvent {
    UserEvent { at: days_ago(days), ..test_event(&format!("{item}-{kind}-{days}"), item, kind) }
}

impl UsersReplica {
    pub(super) fn reset(&mut self, subject: &str, until: Option<UnixMillis>, now: UnixMillis) {
        let change = self.builder.plan_reset(&test_user_key(subject), until, None).unwrap();
        while self.apply(self.builder.encode_command(change.clone(), now)).unwrap().is_unfinished {}
    }

    fn read_moving(&self, subject: &str) -> MovingProfile {
        let profile =
            read::read_moving_profile(&self.reader(), &self.cipher, &test_user_key(subject));
        profile
            .unwrap()
            .into_local(&LocalDomain::from_certificate(self.cipher.home().clone()))
            .unwrap()
    }

    fn add_profile(&mut self, subject: &str, profile: MovingProfile) -> Result<(), CommandRefusal> {
        let command =
            self.builder.add_profile(&self.reader(), &test_user_key(subject), profile, NOW.into());
        self.apply(command.unwrap()).map(drop)
    }

    fn read_profile(&self, subject: &str) -> UserProfile {
        self.read_user(subject).unwrap().profile
    }

    pub(super) fn expire_tombstones(&mut self) {
        let limits = Expire { traces_before_ms: i64::MAX, ..Expire::default() };
        let rows = read::list_expired_records(&self.reader(), &limits).unwrap();
        self.apply(self.builder.expire(Expire { rows, ..limits }, NOW)).unwrap();
    }
}

#[test]
fn a_refusal_outlives_erasures_and_new_rows_until_its_user_lifts_it() {
    let mut replica = UsersReplica::new();
    let toggle = Some(PersonalizationToggle::On);
    let sensitive = Some(SensitiveConsent::No);
    replica.choose(
        "anna",
        ConsentPatch {
            toggle,
            sensitive,
            requested_at: days_ago(9),
            ..consent(Consent::Withdrawn)
        },
    );
    let describe = |replica: &UsersReplica| {
        let PrivacyChoices { consent, sensitive, toggle, .. } = replica.read_known("anna").choices;
        format!("{consent} {sensitive} {toggle}")
    };
    for days in [8, 7] {
        replica.erase("anna", UserErasure::default(), days_ago(days));
        replica.expire_tombstones();
        assert_eq!(describe(&replica), "withdrawn no unset");
        assert_eq!(replica.read_user("anna"), None);
    }
    replica.record_events("anna", &[test_event("b", "13", "block")]);
    assert_eq!(describe(&replica), "withdrawn no unset");
    replica.choose(
        "anna",
        ConsentPatch { sensitive: Some(SensitiveConsent::Yes), ..consent(Consent::Granted) },
    );
    replica.erase("anna", UserErasure::default(), NOW);
    replica.expire_tombstones();
    assert_eq!(replica.read_known("anna"), UserPrivacyState::default());
}

/// Imports a line about a user who has left. Returns the number of refusals that go to the new home.
fn import_consent(replica: &mut UsersReplica, consent: Consent, now: UnixMillis) -> usize {
    let row =
        bailiwick_proto::validate::ConsentChange { consent: Some(consent), ..Default::default() };
    let choices = ImportedChoices::from_row(row, Default::default(), None);
    let known = replica.read_known("anna");
    let claim = ImportClaim { choices, now, is_remembered: true };
    let merged = known.merge(UserClaim::ImportedChoices(&claim)).unwrap();
    if let Some(patch) = known.plan_change(&merged).patch {
        let when = CommandTime { requested_at: now, proposed_at: now };
        let command =
            replica.builder.put_consent(&replica.reader(), &test_user_key("anna"), patch, when);
        replica.apply(command.unwrap()).unwrap();
    }
    known.list_new_refusals(choices, now).len()
}

#[test]
fn a_former_home_passes_a_file_s_refusal_on_whenever_it_is_new_and_only_then() {
    let mut replica = UsersReplica::new();
    replica.choose("anna", ConsentPatch { requested_at: days_ago(9), ..consent(Consent::Granted) });
    replica.erase("anna", UserErasure { is_move: true, ..Default::default() }, days_ago(8));
    let files = [Consent::Withdrawn, Consent::Withdrawn, Consent::Granted, Consent::Withdrawn];
    let counts: Vec<_> = (files.into_iter().zip([7, 6, 5, 4]))
        .map(|(file, days)| import_consent(&mut replica, file, days_ago(days)))
        .collect();
    assert_eq!(counts, [1, 0, 0, 1]);

    replica.expire_tombstones();
    assert_eq!(import_consent(&mut replica, Consent::Withdrawn, days_ago(3)), 0);
    replica.erase("anna", UserErasure::default(), days_ago(2));
    replica.expire_tombstones();
    import_consent(&mut replica, Consent::Granted, days_ago(1));
    assert_eq!(replica.read_known("anna").choices.consent, Consent::Withdrawn);
    assert_eq!(replica.read_user("anna"), None);
}

#[test]
fn nothing_from_before_a_reset_returns_by_its_time_by_its_id_or_without_a_time() {
    let mut replica = UsersReplica::new();
    let anna = test_user_key("anna");
    let rated = past_event("tent", "rate", 1);
    replica.record_events("anna", std::slice::from_ref(&rated));
    replica.reset("anna", None, NOW.plus_ms(-5));
    let resent = UserEvent { at: NOW, ..rated };
    assert_eq!(replica.record_events("anna", &[resent, past_event("tea", "view", 9)]).erased, 2);
    let undated = CommandTime { requested_at: BEFORE_ANY_CHOICE, proposed_at: NOW };
    let rows = [test_event("row", "tea", "like")];
    let import = replica.builder.record_linked_events(
        &replica.reader(),
        &anna,
        &rows,
        None,
        CountingPolicy::Counted,
        undated,
    );
    assert_eq!(replica.apply(import.unwrap()).unwrap().erased, 1);
    assert_eq!(replica.read_profile("anna"), UserProfile::default());
    let allowed = [test_event("new", "tea", "view"), past_event("x", "block", 9)];
    assert_eq!(replica.record_events("anna", &allowed).accepted, 2);
    assert_eq!(read::read_last_erasure(&replica.reader(), &anna).unwrap(), None);
    replica.erase("anna", UserErasure { is_move: true, ..Default::default() }, NOW);
    assert_eq!(replica.read_known("anna").history_deleted_until, Some(NOW.plus_ms(-5)));
}

#[test]
fn a_reset_that_arrives_late_spares_what_came_after_it() {
    let mut replica = UsersReplica::new();
    let later = [past_event("tea", "purchase", 2), past_event("tent", "view", 1)];
    let earlier = [
        past_event("tea", "purchase", 9),
        past_event("tent", "cart", 9),
        past_event("band", "follow", 9),
    ];
    replica.record_events("anna", &earlier);
    let interests = DeclaredInterests { categories: vec!["Drama".into()], ..Default::default() };
    for who in ["anna", "twin"] {
        replica.record_events(who, &later);
        let command =
            replica.builder.put_interests(&replica.reader(), &test_user_key(who), &interests, NOW);
        replica.apply(command.unwrap()).unwrap();
    }
    replica.reset("anna", Some(days_ago(5)), NOW);
    let mut anna = replica.read_user("anna").unwrap();
    assert_eq!(anna.known.history_deleted_until.take(), Some(days_ago(5)));
    anna.known.tombstone = None;
    assert_eq!(Some(anna), replica.read_user("twin"));
    assert_eq!(replica.read_events("anna"), later);
}

#[test]
fn a_profile_that_moves_is_what_its_events_would_have_made() {
    let mut replica = UsersReplica::new();
    let mut events: Vec<_> = (0..510).map(|n| past_event(&format!("i{n}"), "view", 300)).collect();
    events.extend([90, 30].map(|days| past_event("tea", "purchase", days)));
    events.extend([past_event("tea", "view", 3), past_event("band", "follow", 200)]);
    let own = [past_event("tea", "purchase", 60)];
    replica.record_events("guest", &events);
    replica.record_events("account", &own);
    replica.record_events("twin", &[&events[..], &own].concat());
    for _ in 0..2 {
        let moving =
            MovingProfile { counted_items: vec!["band".into()], ..replica.read_moving("guest") };
        replica.add_profile("account", moving).unwrap();
        assert_eq!(replica.read_moving("account"), replica.read_moving("twin"));
    }
    assert_eq!(
        replica.read_profile("account").behavior[0].purchase_times,
        [90, 60, 30].map(days_ago)
    );
    assert_eq!(replica.popularity.top_items(3, 9).len(), 2, "tea and the band");
}

#[test]
fn a_profile_that_moves_brings_no_purchase_that_was_erased_reset_or_undone() {
    let mut replica = UsersReplica::new();
    let purchases = [90, 30, 2].map(|days| past_event("tent", "purchase", days));
    replica.record_events("former", &purchases);
    let people = ["erased", "reset", "undone"];
    for who in people {
        replica.record_events(who, &purchases[..1]);
    }
    replica.erase("erased", UserErasure::default(), days_ago(50));
    replica.reset("reset", None, days_ago(50));
    replica.record_events("undone", &[undo("purchase", Some("tent-purchase-90"))]);
    for who in people {
        replica.add_profile(who, replica.read_moving("former")).unwrap();
        assert_eq!(
            replica.read_profile(who).behavior[0].purchase_times,
            [30, 2].map(days_ago),
            "{who}"
        );
    }
    let mut damaged = replica.read_moving("former");
    damaged.entries[0].item.clear();
    assert_eq!(replica.add_profile("reset", damaged).unwrap_err().code, UsersRefusal::Malformed);
}

#[test]
fn an_undo_takes_an_entry_whose_event_has_expired_and_no_other_id_brings_it_back() {
    let mut replica = UsersReplica::new();
    replica.record_events("anna", &[past_event("tent", "like", 200)]);
    let moving = replica.read_moving("anna");
    expire(&mut replica, &["anna"], RetentionLimits { events_before_ms: NOW.0, ..KEEP_ALL });
    assert_eq!(replica.record_events("anna", &[undo("like", None)]).undone, 1);
    assert_eq!(replica.record_events("anna", &[past_event("tent", "like", 9)]).duplicates, 1);
    replica.add_profile("anna", moving).unwrap();
    assert_eq!(replica.read_profile("anna"), UserProfile::default());
    assert_eq!(replica.record_events("anna", &[test_event("new", "tent", "like")]).accepted, 1);
}

#[test]
fn a_restore_keeps_the_refusals_of_an_imported_line_and_drops_its_permissions() {
    let mut replica = UsersReplica::new();
    replica.restore_until(days_ago(1));
    let switches = [PersonalizationToggle::Off, PersonalizationToggle::On];
    let [advertising, notification] = switches.map(Some);
    let purposes = PurposeSwitches::new(advertising, notification, BEFORE_ANY_CHOICE);
    let line = ConsentPatch { purposes, ..consent(Consent::Granted) };
    let import = replica.builder.with_origin(ChangeOrigin::Import);
    let command = import.put_consent(&replica.reader(), &test_user_key("anna"), line, NOW);
    replica.apply(command.unwrap()).unwrap();

    let anna = replica.read_known("anna");
    assert!(!anna.has_permission());
    assert_eq!(anna.choices.purposes.name_off(), ["advertising"]);
}
