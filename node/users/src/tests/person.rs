//! Tests of what outlasts a move, a merge, an expiry and a restore.

use bailiwick_core::pinned::LocalDomain;
use bailiwick_core::policy::{AgeAssurance, AgeBand, GlobalPrivacyControl, Service};
use bailiwick_proto::store::{ChangeOrigin, Expire, ListLabel, MergedRecord, TallyChange};

use super::retention::{KEEP_ALL, days_ago, expire};
use super::*;

const ALL_UNUSED: RetentionLimits = RetentionLimits { unused_before_ms: NOW.0 + 9, ..KEEP_ALL };

fn state_age(age_band: AgeBand) -> StoredRequestFacts {
    StoredRequestFacts {
        home: "DE".parse().unwrap(),
        location: "DE".parse().unwrap(),
        service: Service::General,
        age_band,
        age_assurance: AgeAssurance::Declared,
        gpc: GlobalPrivacyControl::Absent,
        stated_at: NOW,
    }
}

impl UsersReplica {
    pub(super) fn choose(&mut self, subject: &str, patch: ConsentPatch) {
        let command = self.builder.put_consent(&self.reader(), &test_user_key(subject), patch, NOW);
        self.apply(command.unwrap()).unwrap();
    }

    pub(super) fn record_at_age(&mut self, subject: &str, age: AgeBand, events: &[UserEvent]) {
        let user = test_user_key(subject);
        let facts = state_age(age);
        let counted = CountingPolicy::Counted;
        let command = self.builder.record_linked_events(
            &self.reader(),
            &user,
            events,
            Some(&facts),
            counted,
            NOW,
        );
        self.apply(command.unwrap()).unwrap();
    }

    pub(super) fn link(&mut self, guest: &str, account: &str) {
        let row = MergedRecord {
            account: Some(test_user_key(account).as_bytes().into()),
            ..Default::default()
        };
        let command =
            self.builder.record_merge(&self.reader(), &test_user_key(guest), row, NOW.into());
        self.apply(command.unwrap()).unwrap();
    }

    pub(super) fn erase(&mut self, subject: &str, erasure: UserErasure, at: UnixMillis) {
        let receipt_hash =
            bailiwick_core::hash::sha256_of(format!("{subject} {}", at.0).as_bytes());
        let erasure = UserErasure { receipt_hash, is_trainable: true, ..erasure };
        self.apply(self.builder.erase_user(&test_user_key(subject), &erasure, at).unwrap())
            .unwrap();
    }

    pub(super) fn read_known(&self, subject: &str) -> UserPrivacyState {
        let known = read::read_known_user(&self.reader(), &self.cipher, &test_user_key(subject));
        known
            .unwrap()
            .into_local(&LocalDomain::from_certificate(self.cipher.home().clone()))
            .unwrap()
    }
}

#[test]
fn a_block_keeps_neither_a_consent_nor_an_age() {
    let mut replica = UsersReplica::new();
    replica.choose("anna", consent(Consent::Granted));
    replica.record_at_age("anna", AgeBand::Adult, &[test_event("b", "13", "block")]);
    replica.link("anna", "somebody");
    // Release 0.3 has kept both, and the first scan after the upgrade ends them.
    replica.group.log_version = LogVersion::RELEASE_0_3;
    expire(&mut replica, &["anna"], ALL_UNUSED);
    assert_eq!(replica.read_known("anna").choices.consent, Consent::Granted);
    replica.group.log_version = LogVersion::NEWEST;
    expire(&mut replica, &["anna"], KEEP_ALL);
    let anna = replica.read_user("anna").unwrap();
    assert_eq!(
        (anna.known.choices.consent, anna.known.facts.unwrap().age_band),
        (Consent::None, AgeBand::Unknown)
    );
    assert_eq!(anna.blocked_items.len(), 1);
    assert!(!kinds(&replica).contains(&UsersRecordKind::Merged));
}

#[test]
fn a_guest_expires_if_its_account_has_its_refusal() {
    let mut replica = UsersReplica::new();
    let guests = ["covered", "alone"];
    for guest in &guests {
        replica.choose(guest, consent(Consent::Refused));
    }
    expire(&mut replica, &guests, ALL_UNUSED);
    assert_eq!(guests.map(|guest| replica.read_user(guest).is_some()), [false, true]);
}

#[test]
fn an_old_item_of_a_profile_takes_no_young_one_along() {
    let mut replica = UsersReplica::new();
    let view = |id: usize, days| UserEvent {
        at: days_ago(days),
        ..test_event(&format!("e{id}"), &format!("i{id}"), "view")
    };
    replica.record_events("anna", &[view(0, 390)]);
    replica.record_events("anna", &(1..=50).map(|id| view(id, 100)).collect::<Vec<_>>());
    replica.record_events("anna", &(51..=550).map(|id| view(id, 1)).collect::<Vec<_>>());
    let count_older =
        |replica: &UsersReplica| replica.read_user("anna").unwrap().profile.older_items.len();
    assert_eq!(count_older(&replica), 51);
    for (days, left) in [(380, 50), (101, 50), (99, 0)] {
        expire(
            &mut replica,
            &["anna"],
            RetentionLimits { unused_before_ms: days_ago(days).0, ..KEEP_ALL },
        );
        assert_eq!(count_older(&replica), left, "{days}");
    }
}

#[test]
fn a_departure_outlasts_new_rows_and_the_time_of_tombstones() {
    let mut replica = UsersReplica::new();
    for who in ["moved", "erased"] {
        replica.erase(
            who,
            UserErasure { is_move: who == "moved", ..Default::default() },
            days_ago(500),
        );
    }
    let limits = Expire { traces_before_ms: days_ago(400).0, ..Expire::default() };
    let rows = read::list_expired_records(&replica.reader(), &limits).unwrap();
    replica.apply(replica.builder.expire(Expire { rows, ..limits }, NOW)).unwrap();
    assert_eq!(
        ["moved", "erased"].map(|who| replica.read_known(who).is_moved_or_erased()),
        [true, false]
    );
    replica.record_events("moved", &[test_event("b", "13", "block")]);
    assert!(replica.read_known("moved").has_left());
    replica.choose("moved", consent(Consent::Granted));
    replica.record_events("moved", &[test_event("u", "13", "unblock")]);
    expire(&mut replica, &["moved"], ALL_UNUSED);
    assert_eq!(
        UserPrivacyState { tombstone: None, ..replica.read_known("moved") },
        UserPrivacyState::default(),
        "a user who is back expires as any other"
    );
}

#[test]
fn no_second_account_gets_a_guest_while_its_merge_has_erased_it() {
    let mut replica = UsersReplica::new();
    let merged_into = Some(test_user_key("first"));
    replica.erase("guest", UserErasure { is_move: true, merged_into, ..Default::default() }, NOW);
    replica.link("guest", "second");
    let links =
        read::read_merged_users(&replica.reader(), &replica.cipher, &test_user_key("guest"));
    assert_eq!(links.unwrap().account, merged_into);
    assert!(!replica.read_known("guest").has_left());
}

#[test]
fn only_a_further_person_of_the_last_model_covers_another() {
    let count_gone = |learned_at: UnixMillis, is_guest: bool, merged_into| {
        let mut replica = UsersReplica::new();
        replica.record_at_age("anna", AgeBand::Adult, &[test_event("v", "13", "view")]);
        if is_guest {
            replica.link("anna", "account");
        }
        replica.erase("anna", UserErasure { merged_into, ..Default::default() }, NOW.plus_ms(9));
        let gone = read::count_departures(&replica.reader(), learned_at).unwrap();
        (gone.trained_on, gone.maybe_trained_on)
    };
    assert_eq!(count_gone(NOW, false, None), (1, 0));
    assert_eq!(count_gone(days_ago(1), false, None), (0, 0), "the rows are younger than the model");
    assert_eq!(count_gone(NOW, true, None), (0, 1), "a guest goes with its account");
    assert_eq!(count_gone(NOW, true, Some(test_user_key("account"))), (0, 0), "a login");
}

#[test]
fn a_restore_to_an_earlier_time_keeps_what_a_later_merge_has_brought() {
    let mut replica = UsersReplica::new();
    replica.restore_until(days_ago(1));
    replica.builder = replica.builder.with_origin(ChangeOrigin::Transfer);
    let earlier = UserEvent { at: days_ago(2), ..test_event("earlier", "1", "purchase") };
    replica.record_events("account", &[earlier.clone(), test_event("later", "2", "purchase")]);
    assert_eq!(replica.read_events("account"), [earlier]);
}

#[test]
fn a_restore_to_an_earlier_time_keeps_only_what_an_import_forbids() {
    let mut replica = UsersReplica::new();
    replica.restore_until(days_ago(1));
    replica.builder = replica.builder.with_origin(ChangeOrigin::Import);
    for (who, choice, age) in
        [("adult", Consent::Granted, AgeBand::Adult), ("child", Consent::Refused, AgeBand::Twelve)]
    {
        replica.choose(who, consent(choice));
        replica.record_at_age(who, age, &[test_event("p", "1", "purchase")]);
    }
    assert_eq!(replica.read_user("adult"), None);
    let child = replica.read_user("child").unwrap();
    assert_eq!(
        (child.known.choices.consent, child.known.facts.unwrap().age_band),
        (Consent::Refused, AgeBand::Twelve)
    );
}

#[test]
fn a_restore_to_an_earlier_time_undoes_a_rename_also_of_release_0_6_and_keeps_a_login() {
    let key = |name| test_user_key(name).as_bytes().to_vec();
    let name = Some(Default::default());
    let rename = MergedRecord {
        account: Some(key("new")),
        is_renamed: true,
        replaces_links: true,
        ..Default::default()
    };
    let list =
        MergedRecord { guests: vec![key("former")], renamed_ms: Some(NOW.0), ..Default::default() };
    let login = MergedRecord { guests: vec![key("guest")], name, ..Default::default() };
    let for_other_id = MergedRecord { name: None, ..login.clone() };
    for (link, origin, is_kept) in [
        (rename.clone(), ChangeOrigin::Import, false),
        (list, ChangeOrigin::Import, false),
        (rename, ChangeOrigin::Request, false),
        (for_other_id, ChangeOrigin::Request, false),
        (login, ChangeOrigin::Request, true),
    ] {
        let mut replica = UsersReplica::new();
        replica.group.log_version = LogVersion::RELEASE_0_6;
        replica.restore_until(days_ago(1));
        let builder = replica.builder.with_origin(origin);
        let command =
            builder.record_merge(&replica.reader(), &test_user_key("anna"), link, NOW.into());
        replica.apply(command.unwrap()).unwrap();
        assert_eq!(replica.read_user("anna").is_some(), is_kept);
    }
}

#[test]
fn a_list_takes_no_more_reactions_than_it_had_items() {
    let mut replica = UsersReplica::new();
    let label = Some(ListLabel { day: 20_000, items: Some(2), ..Default::default() });
    let accepted = [("a", 1), ("a", 1), ("a", 2), ("a", 3), ("b", 3)].map(|(list, item)| {
        let mark = format!("{list}{item}").into();
        let list_mark = list.into();
        let click = TallyChange {
            label: label.clone(),
            counts: vec![0, 0, 1, 0],
            mark,
            list_mark,
            ..TallyChange::default()
        };
        let command = replica.builder.record_tallies(
            &replica.reader(),
            crate::ReportChanges { tallies: &[click], ..Default::default() },
            NOW,
        );
        replica.apply(command.unwrap()).unwrap().accepted
    });
    assert_eq!(accepted, [1, 0, 1, 0, 1]);
}
