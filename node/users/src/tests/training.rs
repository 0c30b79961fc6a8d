//! Tests of the users that a domain may train on. Minors, users without consent and unknown users leave no trace.

use std::sync::Arc;

use bailiwick_core::ids::{Jurisdiction, UnixMillis};
use bailiwick_core::pinned::LocalDomain;
use bailiwick_core::policy::{
    AgeAssurance, AgeBand, ApplicablePolicy, Consent, GlobalPrivacyControl, PackFile, PackSet,
    PackSource, PersonalizationToggle, Service, decide_with,
};
use bailiwick_learning::{
    DomainUpdate, InteractionMatrix, ItemNumbering, TrainingOptions, TrainingRound, TrainingRun,
};
use bailiwick_proto::store::{Expire, ExpireUser};

use crate::read::RecordReader;
use crate::testing::{NOW, UsersReplica, test_event, test_user_key, unpin_bytes};
use crate::training::{
    DepartedUsers, DomainHistories, GroupRows, HistorySampler, INTERACTIONS_MAX,
    TrainingPermission, build_matrix, may_train_on,
};
use crate::{
    ConsentPatch, CountingPolicy, RecordCipher, StoredRequestFacts, UserErasure, UserEvent,
};

const PACKS: [&str; 4] = [
    include_str!("../../../../deploy/policies/EU.toml"),
    include_str!("../../../../deploy/policies/EU-DE.toml"),
    include_str!("../../../../deploy/policies/US.toml"),
    include_str!("../../../../deploy/policies/US-CA.2026.toml"),
];

/// An item that the run knows, and that nobody may be trained on.
const SENSITIVE_ITEM: &str = "i19";

fn packs() -> PackSet {
    let read = |text: &str| PackSource::Read(Arc::new(PackFile::parse(text).unwrap()));
    PackSet::compile_lenient(PACKS.map(read)).0
}

fn facts(age_band: AgeBand) -> StoredRequestFacts {
    StoredRequestFacts {
        home: "EU-DE".parse().unwrap(),
        location: "EU-DE".parse().unwrap(),
        service: Service::General,
        age_band,
        age_assurance: AgeAssurance::Declared,
        gpc: GlobalPrivacyControl::Absent,
        stated_at: NOW,
    }
}

/// Records six likes of a user, and the user's choices.
fn add(
    replica: &mut UsersReplica,
    who: &str,
    at: usize,
    facts: Option<&StoredRequestFacts>,
    chose: ConsentPatch,
) {
    let reader = replica.reader();
    let key = test_user_key(who);
    let command = replica.builder.put_consent(&reader, &key, chose, NOW).unwrap();
    replica.apply(command).unwrap();
    let like = |n: usize| {
        test_event(&format!("{who}-{n}"), &format!("i{:02}", (at * 3 + n * n) % 20), "like")
    };
    let earlier = UnixMillis(NOW.0 - 1000);
    let likes: Vec<_> = (0..6).map(|n| UserEvent { at: earlier, ..like(n) }).collect();
    let command = replica
        .builder
        .record_linked_events(&reader, &key, &likes, facts, CountingPolicy::Counted, NOW)
        .unwrap();
    replica.apply(command).unwrap();
}

fn choice(consent: Consent) -> ConsentPatch {
    ConsentPatch { consent: Some(consent), ..ConsentPatch::default() }
}

/// Thirty adults who consented.
fn adults() -> UsersReplica {
    let mut replica = UsersReplica::new();
    for at in 0..30 {
        let who = format!("adult-{at}");
        add(&mut replica, &who, at, Some(&facts(AgeBand::Adult)), choice(Consent::Granted));
    }
    replica
}

pub(super) fn whole_group<'a>(reader: &'a RecordReader, cipher: &'a RecordCipher) -> GroupRows<'a> {
    GroupRows { reader, cipher, group_count: 1, interactions_max: INTERACTIONS_MAX, after: None }
}

fn read(replica: &UsersReplica) -> InteractionMatrix {
    read_by(replica, packs(), None, None)
}

/// Reads the users that these packs allow. All sums together reveal `total_epsilon` about a user, and `departed`
/// users left.
fn read_by(
    replica: &UsersReplica,
    packs: PackSet,
    total_epsilon: Option<f64>,
    departed: Option<DepartedUsers<'_>>,
) -> InteractionMatrix {
    let numbering =
        ItemNumbering::new((0..20).map(|n| format!("i{n:02}").parse().unwrap()).collect());
    let local_domain = LocalDomain::from_certificate("eu".parse().unwrap());
    let day = NOW.utc_date().unwrap().checked_add(jiff::Span::new().years(2)).unwrap();
    let law = |home: &Jurisdiction| -> ApplicablePolicy { packs.resolve_policy(home, home, day) };
    let former_packs = self::packs();
    let permits = |person: &crate::TrainingProfile| {
        let home = &person.facts.home;
        if may_train_on(&law(home), person, &local_domain, total_epsilon) {
            TrainingPermission::Granted
        } else if may_train_on(
            &former_packs.resolve_policy(home, home, day),
            person,
            &local_domain,
            total_epsilon,
        ) {
            TrainingPermission::Ended
        } else {
            TrainingPermission::Denied
        }
    };
    let people = DomainHistories::read_group(
        whole_group(&replica.reader(), &replica.cipher),
        &local_domain,
        &numbering,
        &permits,
        &|_, item| item.as_str() != SENSITIVE_ITEM,
        departed,
    )
    .unwrap();
    let people = people.into_users(departed).into_iter();
    build_matrix(&numbering, people.map(|user| (user.tag, user.items))).unwrap()
}

fn share(people: &InteractionMatrix) -> DomainUpdate {
    let options = TrainingOptions { dimensions: 16, ..TrainingOptions::default() };
    let population = bailiwick_learning::PopulationStats { people: 30, pairs: 180 };
    let training = TrainingRun::start(options, 20, population).unwrap();
    let round: TrainingRound = training.next_round().unwrap();
    round.compute_update(people, training.model(), &round.split_into_groups(people)).unwrap()
}

#[test]
fn who_may_not_be_learned_from_leaves_no_trace() {
    let expected = share(&read(&adults()));
    assert_eq!(expected.counts().people, 30.0, "the adults are there");

    let mut replica = adults();
    let adult = facts(AgeBand::Adult);
    let off = ConsentPatch { toggle: Some(PersonalizationToggle::Off), ..choice(Consent::Granted) };
    let abroad = StoredRequestFacts { home: "US-CA".parse().unwrap(), ..adult.clone() };
    let unknown_place = StoredRequestFacts { home: "XX-YY".parse().unwrap(), ..adult.clone() };
    let teen = facts(AgeBand::SixteenSeventeen);
    let child = facts(AgeBand::UpTo11);
    let unknown = facts(AgeBand::Unknown);
    let others = [
        ("teen", Some(&teen), choice(Consent::Granted)),
        ("child", Some(&child), choice(Consent::Parental)),
        ("of-unknown-age", Some(&unknown), choice(Consent::None)),
        ("never-asked", Some(&adult), choice(Consent::None)),
        ("refused", Some(&adult), choice(Consent::Refused)),
        ("withdrawn", Some(&adult), choice(Consent::Withdrawn)),
        ("switched-off", Some(&adult), off),
        ("visitor", Some(&abroad), choice(Consent::Granted)),
        ("of-no-known-place", Some(&unknown_place), choice(Consent::Granted)),
        ("of-before-facts-were-kept", None, choice(Consent::Granted)),
    ];
    for (at, (who, facts, chose)) in (50..).zip(others) {
        add(&mut replica, who, at, facts, chose);
        assert_eq!(share(&read(&replica)), expected, "{who} left a trace");
    }

    // The comparison finds a trace if there is one. The trace disappears with the consent.
    add(&mut replica, "late", 7, Some(&adult), choice(Consent::Granted));
    assert_ne!(share(&read(&replica)), expected, "a trace is not seen");
    let reader = replica.reader();
    let late = test_user_key("late");
    let gone = replica.builder.put_consent(&reader, &late, choice(Consent::Withdrawn), NOW);
    replica.apply(gone.unwrap()).unwrap();
    assert_eq!(share(&read(&replica)), expected, "withdrawn, and still learned from");
}

/// The served model is younger than the users, and they leave after it.
const LEARNED_AT: UnixMillis = UnixMillis(NOW.0 + 100);
const LEFT_AT: UnixMillis = UnixMillis(NOW.0 + 200);

/// Two models must not differ only by the few users who withdrew between them.
#[test]
fn who_leaves_is_not_the_only_one_missing() {
    let since = Some(LEARNED_AT);
    let count = |replica: &UsersReplica, run: &[u8], since, least| {
        read_by(
            replica,
            packs(),
            None,
            Some(DepartedUsers { model_learned_at: since, run, missing_users_min: least }),
        )
        .user_count()
    };
    let mut replica = adults();
    assert_eq!(count(&replica, b"run", since, 10), 30, "nobody left");
    let reader = replica.reader();
    let one = test_user_key("adult-3");
    let gone = replica.builder.put_consent(&reader, &one, choice(Consent::Withdrawn), LEFT_AT);
    replica.apply(gone.unwrap()).unwrap();
    assert_eq!(count(&replica, b"run", since, 10), 20, "nine others are missing too");
    assert_eq!(count(&replica, b"run", since, 1), 29, "one is enough");
    assert_eq!(count(&replica, b"run", since, 50), 0, "there are not so many");
    assert_eq!(count(&replica, b"run", None, 10), 29, "there is no model before");
    let later = Some(UnixMillis(NOW.0 + 500));
    assert_eq!(count(&replica, b"run", later, 10), 29, "they left before it was learned");
    let rows = |run: &[u8]| {
        let departed = Some(DepartedUsers { model_learned_at: since, run, missing_users_min: 10 });
        let people = read_by(&replica, packs(), None, departed);
        people.tagged_rows().map(|(tag, _)| tag).collect::<Vec<_>>()
    };
    assert_eq!(rows(b"run"), rows(b"run"), "a session that begins anew leaves out the same");
    assert_ne!(rows(b"run"), rows(b"other"), "each run leaves out others");
}

#[test]
fn a_reset_a_child_s_age_and_an_expiry_are_departures_too() {
    let mut replica = adults();
    let check = |replica: &UsersReplica, left_at: UnixMillis, remaining: usize| {
        let counts = [left_at.plus_ms(-1), left_at].map(|at| {
            let departed =
                DepartedUsers { model_learned_at: Some(at), run: b"run", missing_users_min: 10 };
            let people = read_by(replica, packs(), None, Some(departed));
            people.rows().filter(|items| !items.is_empty()).count()
        });
        assert_eq!(counts, [remaining - 10, remaining]);
    };
    let [corrected_at, expired_at, reset_at] = [10, 20, 30].map(|ms| LEFT_AT.plus_ms(ms));
    let child = facts(AgeBand::Twelve);
    let command = replica.builder.record_linked_events(
        &replica.reader(),
        &test_user_key("adult-1"),
        &[],
        Some(&child),
        CountingPolicy::Uncounted,
        corrected_at,
    );
    replica.apply(command.unwrap()).unwrap();
    check(&replica, corrected_at, 29);
    let row_key = test_user_key("adult-2").as_bytes().into();
    let users = vec![ExpireUser { row_key, unused_before_ms: LEFT_AT.0, ..Default::default() }];
    replica
        .apply(replica.builder.expire(Expire { users, ..Expire::default() }, expired_at))
        .unwrap();
    check(&replica, expired_at, 28);
    replica.reset("adult-3", None, reset_at);
    check(&replica, reset_at, 27);
}

fn erase(replica: &mut UsersReplica, who: &str, receipt: u8, learnable: bool, at: UnixMillis) {
    let wish = UserErasure {
        receipt_hash: [receipt; 32],
        holder_hash: [0; 32],
        is_trainable: learnable,
        ..UserErasure::default()
    };
    let command = replica.builder.erase_user(&test_user_key(who), &wish, at).unwrap();
    replica.apply(command).unwrap();
}

/// A domain's update does not reveal that an erased user was ever there.
#[test]
fn who_is_erased_leaves_no_trace() {
    let expected = share(&read(&adults()));
    let mut replica = adults();
    let adult = facts(AgeBand::Adult);
    for (at, who) in [(7, "late"), (3, "later")] {
        add(&mut replica, who, at, Some(&adult), choice(Consent::Granted));
    }
    assert_ne!(share(&read(&replica)), expected, "a trace is not seen");
    erase(&mut replica, "late", 1, true, NOW);
    assert_ne!(share(&read(&replica)), expected, "the other one is still there");
    erase(&mut replica, "later", 2, true, NOW);
    assert_eq!(share(&read(&replica)), expected, "erased, and still learned from");
    // A user who returns counts with new events alone.
    let reader = replica.reader();
    let late = test_user_key("late");
    let after = NOW.plus_ms(1);
    let command = replica.builder.put_consent(&reader, &late, choice(Consent::Granted), after);
    replica.apply(command.unwrap()).unwrap();
    assert_eq!(share(&read(&replica)), expected);
}

/// Two models do not reveal it either. Others are missing together with an erased user, as with one who withdrew.
#[test]
fn who_is_erased_is_not_the_only_one_missing() {
    let since = Some(LEARNED_AT);
    let count = |replica: &UsersReplica, since, least| {
        read_by(
            replica,
            packs(),
            None,
            Some(DepartedUsers { model_learned_at: since, run: b"run", missing_users_min: least }),
        )
        .user_count()
    };
    let mut replica = adults();
    erase(&mut replica, "nobody", 1, false, LEFT_AT);
    assert_eq!(count(&replica, since, 10), 30, "who took nothing was in no model");
    erase(&mut replica, "adult-3", 2, true, LEFT_AT);
    assert_eq!(count(&replica, since, 10), 20, "nine others are missing too");
    assert_eq!(count(&replica, since, 1), 29, "one is enough");
    assert_eq!(count(&replica, None, 10), 29, "there is no model before");
    assert_eq!(count(&replica, Some(LEFT_AT), 10), 29, "it was before the model was learned");
    // Together with one user who withdrew, two are missing.
    let reader = replica.reader();
    let one = test_user_key("adult-4");
    let gone = replica.builder.put_consent(&reader, &one, choice(Consent::Withdrawn), LEFT_AT);
    replica.apply(gone.unwrap()).unwrap();
    assert_eq!(count(&replica, since, 10), 20, "eight others are missing too");
    // A user who withdrew before the erasure may have been in the model. So others must be missing, but this user
    // does not count towards the minimum.
    let mut replica = adults();
    erase(&mut replica, "adult-5", 3, false, LEFT_AT);
    assert_eq!(count(&replica, since, 10), 19, "ten others are missing too");
}

/// If a pack bounds what sums reveal about a user, the user is in no sum that reveals more.
#[test]
fn a_pack_bounds_what_sums_tell() {
    let bounded = PACKS[0].replace("[[limits]]", "[[limits]]\ndp_epsilon_max = 4.0");
    assert_ne!(bounded, PACKS[0], "the pack has a table for it");
    let read_packs = || {
        let texts = [&bounded, PACKS[1], PACKS[2], PACKS[3]];
        let read = |text: &str| PackSource::Read(Arc::new(PackFile::parse(text).unwrap()));
        PackSet::compile_lenient(texts.map(read)).0
    };
    let replica = adults();
    let people = |total_epsilon| read_by(&replica, read_packs(), total_epsilon, None).user_count();
    assert_eq!([people(Some(3.9)), people(Some(4.1)), people(None)], [30, 0, 0]);
}

/// A counter has no noise, so it reveals more about a user than any bound allows.
#[test]
fn a_pack_bounds_what_popularity_tells() {
    let bounded = PACKS[0].replace("[[limits]]", "[[limits]]\ndp_epsilon_max = 4.0");
    let counting = |text: &str| {
        let texts = [text, PACKS[1], PACKS[2], PACKS[3]];
        let read = |text: &str| PackSource::Read(Arc::new(PackFile::parse(text).unwrap()));
        let (packs, _) = PackSet::compile_lenient(texts.map(read));
        let home = "EU-DE".parse().unwrap();
        let law = packs.resolve_policy(&home, &home, NOW.utc_date().unwrap());
        let asking = facts(AgeBand::Adult).to_request_facts(crate::ChoicesInForce::default());
        CountingPolicy::from_decision(&decide_with(&law, &asking))
    };
    assert_eq!(counting(PACKS[0]), CountingPolicy::Counted);
    assert_eq!(counting(&bounded), CountingPolicy::Uncounted);
}

/// Disliked items do not count as taken, and the newest items of a user count.
#[test]
fn a_person_counts_with_what_they_liked_and_within_bounds() {
    let mut replica = UsersReplica::new();
    let adult = facts(AgeBand::Adult);
    add(&mut replica, "anna", 0, Some(&adult), choice(Consent::Granted));
    let dislike = [
        test_event("d", "i04", "dislike"),
        test_event("v", "i09", "view"),
        test_event("s", SENSITIVE_ITEM, "like"),
    ];
    replica.record_events("anna", &dislike);
    let people = read(&replica);
    assert_eq!(people.rows().collect::<Vec<_>>(), [&[0, 1, 5, 9, 16]]);
}

#[test]
#[ignore = "slow"]
fn a_person_with_100_000_events_counts_once_for_each_item() {
    let mut replica = adults();
    let adult = facts(AgeBand::Adult);
    add(&mut replica, "busy", 0, Some(&adult), choice(Consent::Granted));
    for batch in 0..100 {
        let view =
            |n: usize| test_event(&format!("{batch}-{n}"), &format!("i{:02}", n % 19), "view");
        replica.record_events("busy", &(0..1000).map(view).collect::<Vec<_>>());
    }
    let people = read(&replica);
    assert_eq!((people.user_count(), people.rows().map(<[u32]>::len).max()), (31, Some(19)));
    assert_eq!(share(&people).counts().people, 31.0);
}

/// Stored request facts are sealed like all personal data.
#[test]
fn facts_are_kept_sealed_and_once() {
    let mut replica = UsersReplica::new();
    let adult = facts(AgeBand::Adult);
    add(&mut replica, "anna", 0, Some(&adult), choice(Consent::Granted));
    let rows = replica.all_records();
    assert!(rows.iter().all(|row| !row.value.windows(5).any(|part| part == b"EU-DE")));
    let reader = replica.reader();
    let anna = test_user_key("anna");
    let again = [test_event("again", "i01", "like")];
    let command = replica.builder.record_linked_events(
        &reader,
        &anna,
        &again,
        Some(&adult),
        CountingPolicy::Counted,
        NOW,
    );
    let bytes = unpin_bytes(command.unwrap());
    assert!(!bytes.windows(5).any(|part| part == b"EU-DE"));
    replica.apply_raw(&bytes);
    let found = crate::read::read_known_user(&replica.reader(), &replica.cipher, &anna).unwrap();
    let local_domain = LocalDomain::from_certificate("eu".parse().unwrap());
    assert_eq!(found.into_local(&local_domain).unwrap().facts, Some(adult));
}

#[test]
fn a_merged_guest_teaches_nothing() {
    let mut replica = adults();
    replica.link("adult-1", "adult-0");
    assert_eq!(read(&replica).user_count(), 29);
}

#[test]
fn one_pack_raises_the_floors_of_its_whole_domain_even_after_it_has_lapsed() {
    let france = "schema = 2\npack = 'EU-FR'\nversion = 1\ntitle = 'France'\ninherits = 'EU'\n\
        effective_from = 2026-01-01\nreview_by = 2026-12-01\n\
        [[limits]]\nk_min = 100\ncite = 'a test'\nstatus = 'firm'";
    let read = |text: &str| PackSource::Read(Arc::new(PackFile::parse(text).unwrap()));
    let packs = PackSet::compile_lenient([PACKS[0], PACKS[2], france].map(read)).0;
    for (day, has_lapsed) in [("2026-12-01", false), ("2027-04-01", true)] {
        let day = day.parse().unwrap();
        assert_eq!(
            packs.resolve_place(&"EU-FR".parse().unwrap(), day).resolution.is_strict(),
            has_lapsed
        );
        let thresholds =
            ["eu", "us"].map(|domain| packs.find_floors(&domain.parse().unwrap(), day).k_min);
        assert_eq!(thresholds, [100, 20]);
    }
}

#[test]
fn a_user_whom_a_new_law_bars_is_not_the_only_one_missing() {
    let france = "schema = 2\npack = 'EU-FR'\nversion = 1\ntitle = 'France'\ninherits = 'EU'\n\
        effective_from = 2026-01-01\n[[rules]]\nat_most = 'contextual'\ncite = 'a test'\nstatus = 'firm'";
    let read = |text: &str| PackSource::Read(Arc::new(PackFile::parse(text).unwrap()));
    let stricter = PackSet::compile_lenient([PACKS[0], PACKS[1], france].map(read)).0;
    let mut replica = adults();
    let french = StoredRequestFacts { home: "EU-FR".parse().unwrap(), ..facts(AgeBand::Adult) };
    add(&mut replica, "marie", 7, Some(&french), choice(Consent::Granted));
    let departed =
        DepartedUsers { model_learned_at: Some(LEARNED_AT), run: b"run", missing_users_min: 10 };
    let counts =
        [packs(), stricter].map(|law| read_by(&replica, law, None, Some(departed)).user_count());
    assert_eq!(counts, [31, 20]);
}

#[test]
fn a_second_view_of_an_item_is_a_return_and_a_play_after_a_view_is_none() {
    let mut replica = UsersReplica::new();
    let steps =
        [("a", "view"), ("b", "view"), ("a", "view"), ("b", "play"), ("b", "cart"), ("c", "view")];
    let events = steps.into_iter().zip(0..).map(|((item, kind), second)| UserEvent {
        at: NOW.plus_ms(1000 * (second - 9)),
        ..test_event(&second.to_string(), item, kind)
    });
    let command = replica.builder.record_linked_events(
        &replica.reader(),
        &test_user_key("anna"),
        &events.collect::<Vec<_>>(),
        Some(&facts(AgeBand::Adult)),
        CountingPolicy::Counted,
        NOW,
    );
    replica.apply(command.unwrap()).unwrap();
    let users = DomainHistories::read_group(
        whole_group(&replica.reader(), &replica.cipher),
        &LocalDomain::from_certificate("eu".parse().unwrap()),
        &ItemNumbering::default(),
        &|_| TrainingPermission::Granted,
        &|_, _| true,
        None,
    );
    assert_eq!(users.unwrap().into_users(None)[0].return_share, Some(0.25));
}

#[test]
fn a_skip_is_in_a_user_s_pairs_and_in_no_trend() {
    let mut replica = UsersReplica::new();
    let play =
        |item, progress| UserEvent { progress: Some(progress), ..test_event(item, item, "play") };
    let events =
        [play("a", 0.5), play("b", 0.05), play("c", 0.05), test_event("like", "c", "like")];
    let command = replica.builder.record_linked_events(
        &replica.reader(),
        &test_user_key("anna"),
        &events,
        Some(&facts(AgeBand::Adult)),
        CountingPolicy::Counted,
        NOW,
    );
    replica.apply(command.unwrap()).unwrap();
    let users = DomainHistories::read_group(
        whole_group(&replica.reader(), &replica.cipher),
        &LocalDomain::from_certificate("eu".parse().unwrap()),
        &ItemNumbering::new(["a", "b", "c"].map(|id| id.parse().unwrap()).into()),
        &|_| TrainingPermission::Granted,
        &|_, _| true,
        None,
    );
    let anna = users.unwrap().into_users(None).remove(0);
    assert_eq!((anna.items.len(), anna.drop_skips().items.len()), (3, 2));
    assert_eq!(anna.skipped, [1].into());
}

#[test]
fn a_group_above_the_bound_is_read_in_parts_and_its_active_users_are_found() {
    let mut replica = UsersReplica::new();
    for number in 0..100 {
        let (item, idle_days) = if number < 10 { ("new", 0) } else { ("old", 170) };
        let at = NOW.plus_ms(-idle_days * bailiwick_core::time::DAY_MS);
        let like = UserEvent { at, ..test_event("1", item, "like") };
        replica.record_at_age(&number.to_string(), AgeBand::Adult, &[like]);
    }
    let numbering = ItemNumbering::new(["new", "old"].map(|id| id.parse().unwrap()).into());
    let reader = replica.reader();
    let mut sampler = HistorySampler::new(30, NOW);
    let mut after = None;
    for is_last in [false, false, false, true] {
        let part = DomainHistories::read_group(
            GroupRows { interactions_max: 30, after, ..whole_group(&reader, &replica.cipher) },
            &LocalDomain::from_certificate("eu".parse().unwrap()),
            &numbering,
            &|_| TrainingPermission::Granted,
            &|_, _| true,
            None,
        )
        .unwrap();
        after = part.next_after;
        assert_eq!(after.is_none(), is_last);
        sampler.add_part(part);
    }

    let sample = sampler.into_sample(None);
    let new = numbering.number_of(&"new".parse().unwrap()).unwrap();
    let active_count = sample.users.iter().filter(|user| user.items == [new]).count();
    assert_eq!((sample.users.len(), active_count, sample.sampled_percent), (30, 10, Some(30)));
}
