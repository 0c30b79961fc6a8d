//! Tests of the rule by which choices merge.

use bailiwick_core::policy::{PersonalizationToggle as Toggle, Service};

use bailiwick_proto::validate::{ChoiceTimes, ConsentChange};

use super::*;

fn choose(known: &UserPrivacyState, consent: &str, at: i64) -> UserPrivacyState {
    let consent = Some(consent.parse().unwrap());
    let patch = ConsentPatch { consent, requested_at: UnixMillis(at), ..ConsentPatch::default() };
    known.merge(UserClaim::App(&patch)).unwrap()
}

fn state_age(age: &str, at: i64) -> StoredRequestFacts {
    StoredRequestFacts {
        home: "EU-DE".parse().unwrap(),
        location: "EU-DE".parse().unwrap(),
        service: Service::General,
        age_band: age.parse().unwrap(),
        age_assurance: AgeAssurance::Declared,
        gpc: GlobalPrivacyControl::Absent,
        stated_at: UnixMillis(at),
    }
}

#[test]
fn only_a_later_answer_of_the_user_replaces_a_refusal() {
    for (old, asked_ms, new, erased_ms, expected) in [
        ("refused", 1, "none", None, "refused"),
        ("withdrawn", 9, "granted", None, "withdrawn"),
        ("refused", 1, "granted", None, "granted"),
        ("granted", 9, "refused", None, "refused"),
        ("none", 9, "refused", None, "refused"),
        ("none", 9, "granted", None, "none"),
        ("granted", 9, "none", None, "granted"),
        ("granted", 1, "none", None, "none"),
        ("granted", 9, "none", Some(10), "none"),
        ("granted", 9, "none", Some(8), "granted"),
        ("refused", 9, "none", Some(10), "refused"),
    ] {
        let former = choose(&UserPrivacyState::default(), old, asked_ms);
        let erased =
            UserPrivacyState { erased_at: erased_ms.map(UnixMillis), ..Default::default() };
        // A move first joins all former homes.
        let former = UserPrivacyState::default().merge(UserClaim::Arrival(&former)).unwrap();
        let merged = choose(&erased, new, 5).merge(UserClaim::Arrival(&former)).unwrap();
        assert_eq!(merged.choices.consent.to_string(), expected, "{old} {new} {erased_ms:?}");
    }
}

#[test]
fn a_user_who_returns_brings_a_later_consent_along() {
    let refused = choose(&UserPrivacyState::default(), "refused", 5);
    let left = refused.merge(UserClaim::Departure(UnixMillis(6))).unwrap();
    for (granted_ms, expected) in [(5, Consent::Refused), (9, Consent::Granted)] {
        let abroad = choose(&UserPrivacyState::default(), "granted", granted_ms);
        assert_eq!(left.merge(UserClaim::Arrival(&abroad)).unwrap().choices.consent, expected);
    }
}

#[test]
fn an_answer_to_another_question_does_not_renew_a_consent() {
    let toggle = Some(Toggle::On);
    let switch = ConsentPatch { toggle, requested_at: UnixMillis(9), ..ConsentPatch::default() };
    let here = choose(&UserPrivacyState::default(), "granted", 2).merge(UserClaim::App(&switch));
    let former = choose(&UserPrivacyState::default(), "withdrawn", 5);
    let merged = here.unwrap().merge(UserClaim::Arrival(&former)).unwrap().choices;
    assert_eq!((merged.consent, merged.toggle), (Consent::Withdrawn, Toggle::On));
}

#[test]
fn only_a_later_token_with_an_age_makes_a_child_an_adult() {
    let child = UserPrivacyState::default().merge(UserClaim::Token(&state_age("13", 5))).unwrap();
    let age_after = |claim| child.merge(claim).unwrap().facts.unwrap().age_band.to_string();
    let [late, silent, later] = [("18+", 4), ("unknown", 6), ("18+", 6)];
    let [late, silent, later] = [late, silent, later].map(|(age, at)| state_age(age, at));
    assert_eq!(age_after(UserClaim::Token(&late)), "13");
    assert_eq!(age_after(UserClaim::Token(&silent)), "13");
    assert_eq!(age_after(UserClaim::ImportedFacts(&later)), "13");
    assert_eq!(age_after(UserClaim::Token(&later)), "18+");
}

#[test]
fn a_guest_obeys_its_account_and_an_account_only_the_later_word_of_its_guest() {
    let nobody = UserPrivacyState::default();
    let refusing = choose(&nobody, "refused", 5);
    let granting = choose(&nobody, "granted", 7);
    let consent_after = |own: &UserPrivacyState, claim| own.merge(claim).unwrap().choices.consent;
    assert_eq!(consent_after(&granting, UserClaim::Account(&refusing)), Consent::Refused);
    assert_eq!(consent_after(&granting, UserClaim::Guest(&refusing)), Consent::Granted);
    let earlier = choose(&nobody, "granted", 3);
    assert_eq!(consent_after(&earlier, UserClaim::Guest(&refusing)), Consent::Refused);
    let joining = UserClaim::NewGuest(&refusing, UnixMillis(9));
    assert_eq!(consent_after(&granting, joining), Consent::Refused);
    assert_eq!(consent_after(&nobody, UserClaim::Account(&granting)), Consent::None);
}

#[test]
fn neither_a_hint_nor_the_token_of_a_guest_raises_an_age() {
    let child = UserPrivacyState::default().merge(UserClaim::Token(&state_age("13", 5))).unwrap();
    let adult = StoredRequestFacts { home: "FR".parse().unwrap(), ..state_age("18+", 6) };
    assert_eq!(child.merge(UserClaim::RestrictOnly(&adult)).unwrap(), child);
    let guest = UserPrivacyState { role: UserRole::Guest, ..UserPrivacyState::default() };
    let guest = guest.merge(UserClaim::Account(&child)).unwrap();
    assert_eq!(guest.merge(UserClaim::Token(&adult)).unwrap().facts, child.facts);
}

#[test]
fn the_latest_reset_holds_but_that_of_a_device_wipes_no_account() {
    let [early, late] = [3, 7].map(|at| UserPrivacyState {
        history_deleted_until: Some(UnixMillis(at)),
        ..UserPrivacyState::default()
    });
    for claim in [UserClaim::Arrival, UserClaim::OtherHome, UserClaim::Account] {
        assert_eq!(early.merge(claim(&late)).unwrap(), late);
        assert_eq!(late.merge(claim(&early)).unwrap(), late);
    }
    assert_eq!(early.merge(UserClaim::Guest(&late)).unwrap(), early);
}

#[test]
fn only_a_permission_ends_a_departure() {
    let left = UserPrivacyState::default().merge(UserClaim::Departure(UnixMillis(5))).unwrap();
    assert_eq!(left.check_access(DataOrigin::from_request(None)).choices.toggle, Toggle::Off);
    assert!(choose(&left, "withdrawn", 6).is_moved_or_erased());
    assert!(!choose(&left, "granted", 6).is_moved_or_erased());
}

#[test]
fn an_imports_refusal_under_an_erased_id_reaches_its_new_name() {
    let erased =
        UserPrivacyState { erased_at: Some(UnixMillis(50)), ..UserPrivacyState::default() };
    let renamed = UserPrivacyState::default().merge(UserClaim::FormerId(&erased)).unwrap();
    let former = import(&erased, state_consent(Consent::Withdrawn));
    let merged = renamed.merge(UserClaim::Guest(&former)).unwrap();
    assert_eq!(merged.choices.consent, Consent::Withdrawn);
    let permitted = choose(&merged, "granted", 60).merge(UserClaim::Guest(&former)).unwrap();
    assert_eq!(permitted.choices.consent, Consent::Granted);
    let in_app = choose(&erased, "refused", 55);
    let taken_back = choose(&renamed, "none", 60).merge(UserClaim::Guest(&in_app)).unwrap();
    assert_eq!(taken_back.choices.consent, Consent::None);
}

#[test]
fn a_false_link_withdraws_what_a_stranger_may_have_answered_until_the_next_answer() {
    let withdraw = |known: &UserPrivacyState| known.merge(UserClaim::FalseLink).unwrap();
    let silent = UserPrivacyState::default();
    assert_eq!(withdraw(&silent), silent);
    let refuser = choose(&silent, "refused", 5);
    assert_eq!(withdraw(&refuser), refuser);
    for answer in ["granted", "none"] {
        let withdrawn = withdraw(&choose(&refuser, answer, 7));
        assert_eq!(withdrawn.choices.consent, Consent::Withdrawn);
        let imported = import(&withdrawn, state_consent(Consent::Granted));
        assert_eq!(imported.choices.consent, Consent::Withdrawn);
        assert_eq!(choose(&withdrawn, "granted", 8).choices.consent, Consent::Granted);
    }
}

fn state_consent(consent: Consent) -> ConsentChange {
    ConsentChange { consent: Some(consent), ..ConsentChange::default() }
}

#[test]
fn an_import_brings_each_refusal_and_lifts_none() {
    let off = Some(PersonalizationToggle::Off);
    let refusals = ConsentChange {
        sensitive: Some(SensitiveConsent::No),
        toggle: off,
        advertising: off,
        notification: off,
        ..state_consent(Consent::Refused)
    };
    let on = Some(PersonalizationToggle::On);
    let permissions = ConsentChange {
        sensitive: Some(SensitiveConsent::Yes),
        toggle: on,
        advertising: on,
        notification: on,
        ..state_consent(Consent::Granted)
    };
    let list_meanings = |user: UserPrivacyState| user.choices.list_meanings().collect::<Vec<_>>();

    let nobody = UserPrivacyState::default();
    assert_eq!(list_meanings(import(&nobody, permissions)), [AnswerMeaning::Permits; 5]);
    for [first, second] in [[refusals, permissions], [permissions, refusals]] {
        let user = import(&import(&nobody, first), second);
        assert_eq!(list_meanings(user), [AnswerMeaning::Refuses; 5]);

        let mut rows = ImportedChoices::from_row(first, ChoiceTimes::default(), None);
        rows.add_row(ImportedChoices::from_row(second, ChoiceTimes::default(), None));
        assert_eq!(rows.to_answers(), refusals);
    }
}

const IMPORTED_AT: UnixMillis = UnixMillis(100);

fn import(user: &UserPrivacyState, row: ConsentChange) -> UserPrivacyState {
    import_rows(user, ImportedChoices::from_row(row, ChoiceTimes::default(), None))
}

fn import_rows(user: &UserPrivacyState, choices: ImportedChoices) -> UserPrivacyState {
    let claim = ImportClaim { choices, now: IMPORTED_AT, is_remembered: true };
    user.merge(UserClaim::ImportedChoices(&claim)).unwrap()
}

/// Returns a stored user who has consented in an app at the time 50.
fn build_consenting_user() -> UserPrivacyState {
    choose(&UserPrivacyState { has_records: true, ..UserPrivacyState::default() }, "granted", 50)
}

#[test]
fn a_file_that_changes_to_a_refusal_ends_a_consent_and_the_same_file_again_does_not() {
    let withdrawn = state_consent(Consent::Withdrawn);
    for earlier in [Consent::Granted, Consent::None] {
        let anna = import(&build_consenting_user(), state_consent(earlier));
        let anna = import(&anna, withdrawn);
        assert_eq!(anna.choices.consent, Consent::Withdrawn);
        assert_eq!(anna.choices.answered_at.consent, IMPORTED_AT);

        // Another file, which says nothing about her consent, is no change.
        let anna = import(&choose(&anna, "granted", 101), state_consent(Consent::None));
        assert_eq!(import(&anna, withdrawn), anna);
    }
}

#[test]
fn a_first_refusal_ends_a_consent_only_if_its_time_or_its_event_is_later() {
    for (answered_ms, event_ms, expected) in [
        (None, None, Consent::Granted),
        (None, Some(40), Consent::Granted),
        (None, Some(60), Consent::Withdrawn),
        (Some(40), Some(60), Consent::Granted),
        (Some(60), None, Consent::Withdrawn),
        (Some(900), None, Consent::Withdrawn),
    ] {
        let times = ChoiceTimes { consent: answered_ms.map(UnixMillis), ..ChoiceTimes::default() };
        let row = state_consent(Consent::Withdrawn);
        let rows = ImportedChoices::from_row(row, times, event_ms.map(UnixMillis));
        let anna = import_rows(&build_consenting_user(), rows);
        assert_eq!(anna.choices.consent, expected, "{answered_ms:?} {event_ms:?}");
        assert_eq!(anna.contradicts(rows), expected == Consent::Granted);

        let anna = choose(&anna, "granted", 101);
        assert_eq!(import_rows(&anna, rows), anna, "the same file overrides no newer consent");
    }
}

#[test]
fn an_imported_consent_fills_its_own_open_question() {
    let nobody = UserPrivacyState::default();
    let at = UnixMillis(5);
    let switch = |advertising, toggle| {
        let purposes = PurposeSwitches::new(advertising, None, at);
        let patch = ConsentPatch { purposes, toggle, requested_at: at, ..ConsentPatch::default() };
        nobody.merge(UserClaim::App(&patch)).unwrap()
    };
    for (user, expected) in [
        (switch(Some(Toggle::On), None), Consent::Granted),
        (switch(Some(Toggle::Off), None), Consent::Granted),
        (switch(None, Some(Toggle::Off)), Consent::None),
        (choose(&nobody, "none", 5), Consent::None),
        (UserPrivacyState { erased_at: Some(at), ..nobody.clone() }, Consent::None),
    ] {
        let imported = import(&user, state_consent(Consent::Granted));
        assert_eq!(imported.choices.consent, expected, "{user:?}");
    }
}

#[test]
fn an_erasure_ends_the_consent_of_an_id_that_is_linked_later() {
    let erased =
        UserPrivacyState { erased_at: Some(UnixMillis(50)), ..UserPrivacyState::default() };
    let granted = state_consent(Consent::Granted);
    let newest_id = Some(UserKey::from_bytes([1; 32]));
    let renamed = UserPrivacyState { newest_id, ..import(&UserPrivacyState::default(), granted) };
    let linked = renamed.merge(UserClaim::Account(&erased)).unwrap();
    assert_eq!(import(&linked, granted).choices.consent, Consent::None);
}

#[test]
fn a_consent_from_the_future_outranks_no_refusal_under_another_id() {
    let now = UnixMillis(100);
    let account = choose(&UserPrivacyState::default(), "granted", 1_000_000);
    let guest = choose(&UserPrivacyState::default(), "withdrawn", 90);
    let merged = account.doubt_future_times(now).merge(UserClaim::Guest(&guest)).unwrap();
    assert_eq!(merged.choices.consent, Consent::Withdrawn);
}
