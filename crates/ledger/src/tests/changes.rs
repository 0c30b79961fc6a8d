//! The life of a change.

use super::*;

fn suspension(place: Option<&str>) -> StaffAction {
    let place = place.map(|place| place.parse().unwrap());
    StaffAction::Suspend { place, target: "profiling".into(), reason: "an order".into() }
}

#[test]
fn a_tightening_needs_one_approver_and_starts_at_once() {
    let mut cluster = TestCluster::new();
    let id = cluster.draft_pack(&germany(3, "contextual")).unwrap();
    assert_refused(cluster.take_steps(&id, "ben approve"), "needs `submitted`");
    assert_refused(cluster.take_steps(&id, "ada activate"), "needs `approved`");
    assert_refused(cluster.take_steps(&id, "ben submit"), "only the author");
    assert_refused(cluster.take_steps(&id, "ada submit, ada activate"), "0 of 1");
    assert_refused(cluster.take_steps(&id, "ada approve"), "the author can't approve");
    assert_eq!(cluster.answer_in("DE"), "profile_std@eu");
    cluster.take_steps(&id, "ben approve, ada activate").unwrap();
    assert_eq!([cluster.state_of(&id), cluster.answer_in("DE")], ["spreading", "contextual@eu"]);
    cluster.settle();
    assert_eq!(cluster.state_of(&id), "active");
    assert_refused(cluster.take_steps(&id, "ada discard"), "state is `active`");
}

#[test]
fn a_second_person_reviews_a_tightening_within_72_hours() {
    let mut cluster = TestCluster::new();
    let id = cluster.tighten(&germany(3, "contextual"));
    assert!(cluster.ledger.list_warnings(cluster.now.plus_ms(71 * HOUR_MS)).is_empty());
    cluster.now.0 += 73 * HOUR_MS;
    assert!(cluster.ledger.list_warnings(cluster.now)[0].contains("overdue"));
    assert_refused(cluster.take_steps(&id, "ben approve"), "already");
    cluster.take_steps(&id, "cleo approve").unwrap();
    assert!(cluster.ledger.list_warnings(cluster.now).is_empty());
}

#[test]
fn a_loosening_needs_two_approvers_a_day_and_all_nodes() {
    let mut cluster = TestCluster::new();
    let before = cluster.tighten(&germany(3, "contextual"));
    let id = cluster.draft_pack(&germany(4, "all")).unwrap();
    assert_refused(cluster.take_steps(&id, "ada submit, ben approve, ada activate"), "1 of 2");
    assert_refused(cluster.start_after_hours(48, &id), "needs `scheduled");
    cluster.take_steps(&id, "cleo approve, ben activate").unwrap();
    assert_refused(cluster.start_after_hours(23, &id), "its time");
    cluster.start_after_hours(1, &id).unwrap();
    assert_eq!(cluster.answer_in("DE"), "contextual@eu", "old and new hold together");
    assert_eq!(cluster.state("us", Content::Settle(u64::MAX)), Err(LedgerRefusal::AlreadyStated));
    cluster.settle();
    assert_eq!(
        [cluster.state_of(&before), cluster.answer_in("DE")],
        ["superseded", "profile_std@eu"]
    );
}

#[test]
fn a_withdrawal_is_a_change_like_any_other_and_frees_no_number() {
    let mut cluster = TestCluster::new();
    let tightening = cluster.tighten(&germany(3, "contextual"));
    let change = DraftChange::Withdraw { pack: "EU-DE".parse().unwrap(), version: 3 };
    let bare =
        StaffAction::Draft { change: change.clone(), reason: Some(" ".into()), citation: None };
    assert_refused(cluster.act("ada", bare), "a reason and a citation");
    let id = cluster.draft(change, None).unwrap();
    cluster.loosen(&id);
    assert_eq!(
        [cluster.state_of(&tightening), cluster.answer_in("DE")],
        ["withdrawn", "profile_std@eu"]
    );
    assert_refused(cluster.draft_pack(&germany(3, "popular_k")), "has had version 3");
}

#[test]
fn one_person_suspends_and_three_lift() {
    let mut cluster = TestCluster::new();
    assert_refused(cluster.act("ben", suspension(Some("US-CA"))), "belongs to domain us");
    let in_germany = cluster.act("ben", suspension(Some("de"))).unwrap();
    assert_eq!(
        ["EU-DE", "IT"].map(|place| cluster.answer_in(place)),
        ["contextual@eu", "profile_std@eu"]
    );
    let lift = cluster.draft(DraftChange::Lift { suspension: in_germany }, None).unwrap();
    cluster.loosen(&lift);
    assert_eq!(cluster.answer_in("EU-DE"), "profile_std@eu");
    cluster.act("cleo", suspension(None)).unwrap();
    assert_eq!(
        ["IT", "US"].map(|place| cluster.answer_in(place)),
        ["contextual@eu", "profile_std@us"]
    );
    let last = cluster.ledger.report_log(0).entries.pop().unwrap();
    assert_eq!(
        [last.person(), &last.summary],
        ["cleo", "suspended profiling in domain eu: an order"]
    );
}

#[test]
fn of_two_drafts_for_one_version_only_one_goes_on() {
    let mut cluster = TestCluster::new();
    let [first, second] =
        ["contextual", "popular_k"].map(|cap| cluster.draft_pack(&germany(3, cap)).unwrap());
    cluster.take_steps(&first, "ada submit").unwrap();
    assert_refused(cluster.take_steps(&second, "ada submit"), &first);
    cluster.take_steps(&first, "ben approve, ada activate").unwrap();
    assert_refused(cluster.take_steps(&second, "ada submit"), "has had version 3");
}

#[test]
fn a_scheduled_loosening_does_not_undo_a_later_tightening() {
    let mut cluster = TestCluster::new();
    cluster.tighten(&germany(3, "contextual"));
    let id = cluster.draft_pack(&germany(9, "all")).unwrap();
    cluster.schedule(&id);
    cluster.tighten(&germany(4, "popular_k"));
    cluster.start_after_hours(24, &id).unwrap();
    assert_eq!([cluster.state_of(&id), cluster.answer_in("DE")], ["lapsed", "popular_k@eu"]);
}

#[test]
fn a_revoked_key_signs_nothing_and_loses_its_open_approvals() {
    let mut cluster = TestCluster::new();
    let id = cluster.draft(DraftChange::Claim { place: "MX".parse().unwrap() }, None).unwrap();
    cluster.schedule(&id);
    let revoke = |person| StaffAction::RevokeKey { key: key_of(person).public_key() };
    assert_refused(cluster.act("cleo", revoke("ben")), "role `keys`");
    assert_refused(cluster.act("ada", revoke("ada")), "the last key");
    cluster.act("ada", revoke("ben")).unwrap();
    assert_refused(cluster.act("ben", suspension(None)), "revoked");
    assert_refused(cluster.act("ada", StaffAction::AddKey(grant("ben", &[]))), "added before");
    cluster.start_after_hours(24, &id).unwrap();
    assert_eq!(cluster.state_of(&id), "lapsed");
}

#[test]
fn a_recovery_key_only_replaces_its_own_key_and_ends_with_a_revocation() {
    let mut cluster = TestCluster::new();
    let key = |name| key_of(name).public_key();
    let is_warned = |cluster: &TestCluster| !cluster.ledger.staff[&eu()].has_recoverable_manager();
    cluster.act("ben", StaffAction::SetRecoveryKey { key: key("ben's file") }).unwrap();
    assert!(is_warned(&cluster), "ben can't add keys");
    let taken = StaffAction::SetRecoveryKey { key: key("ben's file") };
    assert_refused(cluster.act("ada", taken), "added before");
    cluster.act("ada", StaffAction::SetRecoveryKey { key: key("ada's file") }).unwrap();
    assert!(!is_warned(&cluster));

    cluster.act("ada's file", suspension(None)).unwrap_err();
    assert_refused(cluster.act("ada", StaffAction::RecoverKey { key: key("new") }), "no recovery");
    assert_refused(
        cluster.act("ada's file", StaffAction::RecoverKey { key: key("ben") }),
        "before",
    );
    for new in ["second", "third"] {
        cluster.act("ada's file", StaffAction::RecoverKey { key: key(new) }).unwrap();
    }
    for former in ["ada", "second"] {
        assert_refused(cluster.act(former, suspension(None)), "revoked");
    }
    let log = cluster.ledger.report_log(0).entries;
    assert!(log.iter().any(|entry| entry.person() == "ada" && entry.summary.contains("lost key")));

    cluster.act("third", StaffAction::RevokeKey { key: key("ben") }).unwrap();
    assert_refused(cluster.act("ben's file", StaffAction::RecoverKey { key: key("x") }), "revoked");
}

#[test]
fn a_second_key_is_not_a_second_person() {
    let mut cluster = TestCluster::new();
    let laptop = |person: &str| {
        StaffAction::AddKey(KeyGrant { person: person.into(), ..grant("laptop", &StaffRole::ALL) })
    };
    assert_refused(cluster.act("ben", laptop("ben")), "role `keys`");
    assert_refused(cluster.act("ada", laptop("\u{430}da")), "a handle has");
    cluster.act("ada", laptop("ada")).unwrap();
    let id = cluster.draft_pack(&germany(3, "contextual")).unwrap();
    assert_refused(
        cluster.take_steps(&id, "laptop submit, laptop approve"),
        "the author can't approve",
    );
}

#[test]
fn a_statement_counts_once_and_only_as_it_was_signed() {
    let mut cluster = TestCluster::new();
    let signed = cluster.sign("ben", suspension(None));
    let altered = signed.statement.replace("profiling", "popular_k");
    assert_refused(
        cluster.send(StaffSignature { signature: String::new(), ..signed.clone() }),
        "not signed",
    );
    assert_refused(
        cluster.send(StaffSignature { statement: altered, ..signed.clone() }),
        "does not fit",
    );
    assert_refused(cluster.act("mallory", suspension(None)), "not one of this domain's");
    assert_refused(
        cluster.state("us", Content::Staff(signed.clone())),
        "another domain or cluster",
    );
    cluster.send(signed.clone()).unwrap();
    assert_refused(cluster.send(signed), "used before");
    let kept = cluster.sign("ben", suspension(None));
    cluster.now.0 += HOUR_MS;
    assert_refused(cluster.send(kept), "within 10 minutes");
    let other_file = DraftChange::Pack { sha256: sha256_hex(germany(3, "contextual").as_bytes()) };
    assert_refused(cluster.draft(other_file, Some(&germany(3, "all"))), "not the signed one");
}

#[test]
fn a_pack_at_fault_is_refused_before_it_is_stored() {
    let mut cluster = TestCluster::new();
    let valid = germany(3, "contextual");
    for (source, message) in [
        (lax_pack("pack = 'EU'\ninherits = 'EU-DE'"), "do not fit together"),
        (lax_pack("pack = 'EU-XX'\ninherits = 'EU'\ncodes = ['DE']"), "do not fit together"),
        (valid.replace("years = 16", "years = 12"), "do not fit together"),
        (valid.replace("2024-02-17", "2020-01-01"), "would never hold"),
        (valid.replace("EU-DE", "\u{415}U-DE"), "source"),
        (format!("{valid}x = {}", "[".repeat(20_000)), "source"),
        (format!("{valid}#{}", "x".repeat(10 << 20)), "larger than"),
        (germany(1, "contextual"), "has had version 2"),
    ] {
        assert_refused(cluster.draft_pack(&source), message);
    }
    cluster.tighten(&format!("\u{feff}{}", valid.replace('\n', "\r\n")));
    assert_eq!(cluster.answer_in("DE"), "contextual@eu");
}

#[test]
fn the_entries_alone_give_the_same_state() {
    let mut cluster = TestCluster::new();
    cluster.tighten(&germany(3, "contextual"));
    let id = cluster.draft_pack(&germany(4, "all")).unwrap();
    cluster.schedule(&id);
    let mut restarted = Ledger::default();
    for chained in &cluster.ledger.entries {
        restarted.record(chained.entry.clone()).unwrap();
    }
    let [before, after] =
        [&cluster.ledger, &restarted].map(|l| (l.head(), l.report_status(&eu(), cluster.now)));
    assert_eq!(before, after);
}

#[test]
fn a_place_that_leaves_a_suspended_parent_is_loosened() {
    let mut cluster = TestCluster::empty();
    let child = "schema = 2\npack = 'NO'\nversion = 1\ntitle = 'Norway'\ninherits = 'EU'\neffective_from = 2026-05-01";
    cluster.join("eu", &[&lax_pack("pack = 'EU'\ndomain = 'eu'"), child]);
    cluster.appoint_staff();
    let id = cluster.draft_pack(&lax_pack("pack = 'NO'\ndomain = 'eu'")).unwrap();
    cluster.take_steps(&id, "ada submit, ben approve").unwrap();
    cluster.act("cleo", suspension(Some("EU"))).unwrap();
    assert_refused(cluster.take_steps(&id, "ada activate"), "the policies have changed");
    assert_eq!(cluster.answer_in("NO"), "contextual@eu");
}

#[test]
fn a_domain_hosts_a_place_while_the_pack_reaches_it() {
    const UK: &str = include_str!("../../../../deploy/policies/UK.toml");
    let mut cluster = TestCluster::empty();
    cluster.join("eu", &[EU, EU_DE, UK]);
    cluster.join("us", &[US]);
    cluster.appoint_staff();
    let host = |place: &str| DraftChange::Host { place: place.parse().unwrap() };
    assert_refused(cluster.draft(host("US"), None), "belongs to domain us");
    assert_refused(cluster.draft(host("DE"), None), "lives in domain eu");
    assert_refused(cluster.draft(host("XX"), None), "no pack");
    let draft = cluster.draft(host("GB"), None).unwrap();
    assert!(cluster.answer_in("GB").ends_with("@uk"));
    cluster.loosen(&draft);
    assert!(cluster.answer_in("GB").ends_with("@eu"));
    let uk = "UK".parse().unwrap();
    let elsewhere = cluster.ledger.law_in_force().with_hosts([(uk, "us".parse().unwrap())].into());
    let rules = elsewhere.resolve_place(&"GB".parse().unwrap(), cluster.now.utc_date().unwrap());
    assert_eq!(rules.domain.unwrap().as_str(), "uk", "a host needs a transfer");
    // The end of the transfer would lead the place out of a suspension of the whole domain.
    let suspend =
        StaffAction::Suspend { place: None, target: "profiling".into(), reason: "a ruling".into() };
    cluster.act("ada", suspend).unwrap();
    let narrower = UK.replace(r#""eu", "#, "").replacen("\nversion = ", "\nversion = 9", 1);
    let draft = cluster.draft_pack(&narrower).unwrap();
    assert_refused(cluster.take_steps(&draft, "ada submit, ben approve, ada activate"), "1 of 2");
    cluster.join("uk", &[]);
    assert!(cluster.answer_in("GB").ends_with("@eu"));
}

#[test]
fn suspensions_and_a_key_s_statements_have_bounds() {
    let mut cluster = TestCluster::new();
    let act = |cluster: &mut TestCluster, action| {
        let signed = cluster.sign("ada", action);
        cluster.ledger.check_bounds(&eu(), &signed, cluster.now).and_then(|()| cluster.send(signed))
    };
    let suspend = |place: Option<String>| StaffAction::Suspend {
        place: place.map(|place| place.parse().unwrap()),
        target: "profiling".into(),
        reason: "a ruling".into(),
    };
    for number in 0..32 {
        act(&mut cluster, suspend(Some(format!("EU-DE-{number}")))).unwrap();
    }
    assert_refused(act(&mut cluster, suspend(Some("de-7".into()))), "holds already");
    assert_refused(act(&mut cluster, suspend(Some("FR".into()))), "suspend the whole domain");
    let add_key = |number| StaffAction::AddKey(grant(&format!("p{number}"), &[StaffRole::Author]));
    for number in 32..200 {
        act(&mut cluster, add_key(number)).unwrap();
    }
    assert_refused(act(&mut cluster, add_key(200)), "in 24 hours");
    act(&mut cluster, suspend(None)).unwrap();
    cluster.now.0 += 25 * HOUR_MS;
    act(&mut cluster, add_key(200)).unwrap();
}

#[test]
fn a_change_of_a_domain_alone_keeps_its_time_when_control_takes_it_late() {
    let mut alone = TestCluster::new();
    let mut others =
        TestCluster { ledger: alone.ledger.clone(), now: alone.now.plus_ms(48 * HOUR_MS), ..alone };
    let cut = alone.ledger.position();
    let before = alone.now;
    let id = alone.draft_pack(&germany(3, "contextual")).unwrap();
    alone.take_steps(&id, "ada submit, ben approve, ada activate").unwrap();
    let activation = alone.ledger.list_statements(cut).last().unwrap().signature.clone();
    alone.state("eu", Content::SettleStatement(activation)).unwrap();

    others.join("in", &[]);
    for statement in alone.ledger.list_statements(cut) {
        others.ledger.record(others.ledger.judge(statement).unwrap()).unwrap();
    }
    assert_eq!([others.state_of(&id), others.answer_in("DE")], ["active", "contextual@eu"]);
    let read_version = |until| {
        let rules = others
            .ledger
            .restore_law(until)
            .resolve_place(&"DE".parse().unwrap(), before.utc_date().unwrap());
        rules.files().next().unwrap().version()
    };
    assert_eq!([before, before.plus_ms(HOUR_MS)].map(read_version), [2, 3]);
}

#[test]
fn a_first_pack_takes_its_code_from_the_union_in_one_tightening() {
    let mut cluster = TestCluster::new();
    cluster.act("ada", suspension(Some("ES"))).unwrap();
    let austria = germany(1, "explicit_only").replace("DE", "AT");
    let id = cluster.draft_pack(&austria).unwrap();
    cluster.take_steps(&id, "ada submit, ben approve").unwrap();
    assert_eq!(cluster.answer_in("AT"), "profile_std@eu");
    cluster.take_steps(&id, "ben activate").unwrap();
    assert_eq!(cluster.answer_in("AT"), "explicit_only@eu");
    cluster.settle();
    assert_eq!(
        ["AT", "IT"].map(|code| cluster.answer_in(code)),
        ["explicit_only@eu", "profile_std@eu"]
    );
    let withdrawal = DraftChange::Withdraw { pack: "EU-AT".parse().unwrap(), version: 1 };
    let id = cluster.draft(withdrawal, None).unwrap();
    cluster.loosen(&id);
    assert_eq!(cluster.answer_in("AT"), "profile_std@eu");
}

#[test]
fn a_first_pack_with_a_lower_age_is_a_loosening() {
    let mut cluster = TestCluster::new();
    let id =
        cluster.draft_pack(&EU_DE.replace("DE", "AT").replace("years = 16", "years = 14")).unwrap();
    assert_refused(cluster.take_steps(&id, "ada submit, ben approve, ada activate"), "1 of 2");
}

#[test]
fn a_statement_of_an_older_log_shares_no_code() {
    let mut cluster = TestCluster { can_share_codes: false, ..TestCluster::empty() };
    cluster.join("eu", &[EU, EU_DE]);
    let austria = EU_DE.replace("DE", "AT");
    assert_refused(cluster.supply("eu", &austria), "finalize-upgrade");
    cluster.appoint_staff();
    assert_refused(cluster.draft_pack(&austria), "finalize-upgrade");
    let union = EU.replace("version = 2", "version = 3").replace("\"AT\"", "\"AT\", \"DE\"");
    assert_refused(cluster.draft_pack(&union), "the code DE");
    cluster.tighten(&germany(3, "contextual"));
}
