//! Random lives of people against a small model. Consents, refusals, ages, imports, moves, logins, mails and erasures
//! come by all ways and to all domains: late, twice, and with wrong clocks. Days pass in the middle of each life.
//! Nothing may be linked, trained on or advertised against the last choice of any of a person's ids.

mod calls;
mod model;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, Instant};

use bailiwick_core::policy::AgeBand;
use bailiwick_core::rng::CounterRng;
use bailiwick_node::learning::RetrainingSchedule;
use bailiwick_node::upkeep::ScanOrder;
use bailiwick_node_users::training::may_train_on;
use bailiwick_node_users::{UserRecord, read};
use bailiwick_proto::v1::person_server::Person as _;
use bailiwick_proto::{edge, v1};

use self::calls::{ServerKeys, create_keys};
use self::model::{Act, Call, Home, PersonModel};
use crate::retention::pass_days;
use crate::world::{HOMES, TestCluster, request};

const LIVES: u64 = 150;
/// The steps of a life before and after the days pass.
const STEPS: [Range<u64>; 2] = [0..22, 22..30];
/// In `eu`, a profile that is unused for three days expires.
const SHORT_TIMES: &str = "\n[[limits]]\ncite = \"A test\"\nstatus = \"firm\"\nprofile_days = 4\n";

struct Life<'a> {
    world: &'a TestCluster,
    keys: &'a ServerKeys,
    seed: u64,
    name: String,
    home: Home,
    age: AgeBand,
    model: PersonModel,
    /// A token from just before the last erasure.
    old_token: Option<String>,
    /// The calls so far, one a line.
    story: Vec<String>,
    linked_count: u32,
    /// The broken promises, each with the calls that first led to it.
    broken: BTreeMap<&'static str, String>,
}

impl Life<'_> {
    async fn read_record(&self, name: &str, domain: &str) -> UserRecord {
        let (key, shard, local) = self.find_rows(name, domain).await;
        shard.read_user(&key).unwrap().into_local(&local).unwrap()
    }

    async fn is_linked(&self, name: &str, domain: &str, item: &str) -> bool {
        self.read_record(name, domain)
            .await
            .profile
            .behavior
            .iter()
            .any(|own| own.item.as_str() == item)
    }

    async fn is_trained_on(&self, name: &str, domain: &str) -> bool {
        let (key, shard, local) = self.find_rows(name, domain).await;
        let found = read::read_training_profile(shard.group.reader(), &shard.cipher, &key);
        found.unwrap().map(|user| user.into_local(&local).unwrap()).is_some_and(|user| {
            let policy = &self.world.components(TestCluster::of_domain(domain)).context.policy;
            let place = &user.facts.home;
            let law = policy.resolve(place, place, self.world.clock()());
            !user.profile.behavior.is_empty() && may_train_on(&law, &user, &local, None)
        })
    }

    fn forbid(&mut self, is_broken: bool, promise: &'static str) {
        if is_broken {
            let story = || format!("seed {}:\n  {}", self.seed, self.story.join("\n  "));
            self.broken.entry(promise).or_insert_with(story);
        }
    }

    async fn check_links(&mut self, call: &Call, item: &str) {
        let home = self.home.0;
        let is_linked = self.is_linked(&self.name, home, item).await;
        self.linked_count += u32::from(is_linked);
        let is_child = self.model.child_since.is_some()
            || matches!(call.act, Act::Import(_, AgeBand::Thirteen));
        self.forbid(
            is_linked && matches!(call.act, Act::Import("refused", _)),
            "a row that refuses is linked",
        );
        self.forbid(
            is_linked && !self.model.allows_profile(home),
            "an event is linked without consent",
        );
        self.forbid(is_linked && is_child && home == "eu", "a child's view is linked");
        match (call.act, self.model.guests.last()) {
            (Act::OldTokenView, _) => self.forbid(
                is_linked && self.model.is_erased(),
                "a token from before the erasure links",
            ),
            (Act::OldAddressView((domain, _)), _) => {
                self.forbid(self.is_linked(&self.name, domain, item).await, "a former home links");
            }
            (Act::GuestView, Some(guest)) => {
                let is_linked = self.is_linked(guest, home, item).await;
                self.forbid(
                    is_linked && self.model.refuses(),
                    "a guest is linked against its account's refusal",
                );
            }
            _ => {}
        }
    }

    async fn check_training(&mut self) {
        let home = self.home.0;
        let is_child = self.model.child_since.is_some();
        for (domain, _) in HOMES {
            if self.model.untold.contains(domain) || !self.is_trained_on(&self.name, domain).await {
                continue;
            }
            self.forbid(domain != home, "a former home trains");
            self.forbid(
                domain == home && !self.model.allows_profile(home),
                "the home trains without consent",
            );
            self.forbid(domain == home && is_child, "a child is trained on");
        }
        for guest in self.model.guests.clone() {
            let is_trained_on =
                (is_child || self.model.refuses()) && self.is_trained_on(&guest, home).await;
            self.forbid(
                is_trained_on && self.model.refuses(),
                "a guest is trained on against its account's refusal",
            );
            self.forbid(is_trained_on && is_child, "a child's guest is trained on");
        }
        for (domain, guest) in self.model.former_guests.clone() {
            let is_trained_on =
                self.model.told.contains(domain) && self.is_trained_on(&guest, domain).await;
            self.forbid(
                is_trained_on && !self.model.untold.contains(domain),
                "a former home trains on a guest",
            );
        }
    }

    async fn check_mail(&mut self, address: Home) {
        let before = self.read_record(&self.name, address.0).await.known.facts().cloned();
        let mail = self.fetch_mail(address.0, address.1).await;
        let after = self.read_record(&self.name, address.0).await.known.facts().cloned();
        self.forbid(before != after, "a mailing list changes a person");
        let is_profiled = mail.decision.unwrap().variant.starts_with("profile_");
        let is_home = address == self.home;
        let has_left = self.model.told.contains(address.0);
        let is_child = self.model.child_since.is_some() && address.0 == "eu";
        let is_barred = is_home && (!self.model.allows_profile(address.0) || is_child);
        self.forbid(
            is_profiled && (is_barred || has_left),
            "an advertisement uses a profile against the last choice",
        );
        let has_notice = mail.notices.iter().any(|notice| notice.key == "erased_user");
        let is_gone = has_left || is_home && self.model.is_erased();
        self.forbid(is_gone && !has_notice, "a mail goes to a user who is gone");
    }

    async fn try_call(&mut self, call: &Call) {
        let Call { act, home, age, at, is_by_key, .. } = *call;
        let way = if is_by_key { "key" } else { "token" };
        self.story.push(format!("{act:?} in {} by {way}, {age}, at {}", home.0, at.0 % 100_000));
        let item = format!("{}-{}", self.name, self.story.len());
        let mut former_homes = BTreeSet::new();
        for (domain, _) in HOMES.into_iter().filter(|own| act == Act::Move && *own != home) {
            let (key, shard, _) = self.find_rows(&self.name, domain).await;
            former_homes
                .extend(read::has_records(shard.group.reader(), &key).unwrap().then_some(domain));
        }
        if self.send(call, &item).await {
            self.model.note_acknowledged(call, self.home);
            self.model.told.extend(former_homes);
        }
        if let Act::Mail(address) = act {
            self.check_mail(address).await;
        }
        self.check_links(call, &item).await;
        self.check_training().await;
    }

    fn draw_act(draw: impl Fn(u64, usize) -> usize, home: Home) -> Act {
        use AgeBand::{Adult, Thirteen};
        let anywhere = HOMES[draw(8, 3)];
        let imports =
            [("granted", Adult), ("refused", Adult), ("none", Adult), ("granted", Thirteen)];
        let acts = [
            [Act::Choose("granted"), Act::Choose("granted"), Act::Choose("withdrawn"), Act::Switch],
            [Act::View, Act::View, Act::View, Act::BufferedView],
            [Act::Move, Act::Move, Act::Move, Act::Erase],
            imports.map(|(choice, age)| Act::Import(choice, age)),
            [
                Act::LogIn,
                Act::LogIn,
                Act::GuestView,
                Act::GuestChoose(["granted", "withdrawn"][draw(9, 2)]),
            ],
            [
                Act::OldTokenView,
                Act::OldAddressView(anywhere),
                Act::Mail(anywhere),
                Act::Mail(home),
            ],
        ];
        acts[draw(3, acts.len())][draw(4, 4)]
    }

    async fn live(&mut self, steps: Range<u64>) {
        let rng = CounterRng::new(self.seed);
        let mut held = Vec::new();
        for step in steps {
            let draw =
                |purpose: u64, count: usize| rng.draw_u64(step * 16 + purpose) as usize % count;
            if draw(0, 8) == 0 {
                self.age =
                    if self.age == AgeBand::Adult { AgeBand::Thirteen } else { AgeBand::Adult };
            }
            if draw(1, 8) == 0 && HOMES[draw(2, 3)] != self.home {
                self.model.change_home(self.home.0, HOMES[draw(2, 3)].0);
                self.home = HOMES[draw(2, 3)];
                self.old_token = None;
            }
            let act = Self::draw_act(draw, self.home);
            if act == Act::Erase && !self.model.is_erased() {
                self.old_token = self.world.caller(&self.name, self.home.1, "events").token;
            }
            self.world.pass(Duration::from_millis(5));
            let can_wait = matches!(
                act,
                Act::Choose(_) | Act::Switch | Act::View | Act::BufferedView | Act::Erase
            );
            let is_by_key = (can_wait || act == Act::LogIn) && draw(7, 4) == 0;
            let home = self.home;
            let age = self.age;
            let at = self.world.clock()();
            let call = Call { act, home, age, at, is_edge_ahead: false, is_by_key };
            let mut calls = match draw(5, 8) {
                0 if can_wait => vec![],
                1 => vec![call, call],
                2 if !matches!(act, Act::Erase | Act::LogIn) => {
                    vec![Call { is_edge_ahead: true, ..call }]
                }
                _ => vec![call],
            };
            held.extend(calls.is_empty().then_some(call));
            calls.extend((draw(6, 4) == 0).then(|| held.pop()).flatten());
            for call in calls {
                self.try_call(&call).await;
            }
        }
    }
}

/// Lets three days pass, and each domain scan its users.
async fn pass_and_expire(world: &TestCluster) {
    pass_days(world, 3).await;
    for (domain, _) in HOMES {
        let began = Instant::now();
        // Peers confirm the new time with their next greetings.
        loop {
            let leader = world.leader(&format!("users-{domain}-0"));
            let upkeep = leader.map(|leader| &world.services(leader).operator.upkeep);
            match upkeep {
                Some(upkeep) if upkeep.expire(ScanOrder::Now).await.is_ok() => break,
                _ => assert!(began.elapsed() < Duration::from_secs(120), "{domain} did not scan"),
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }
    world.until_ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_linked_trained_on_or_advertised_against_the_last_word() {
    let world = TestCluster::with_law(RetrainingSchedule::NEVER, str::to_owned, SHORT_TIMES).await;
    let keys = create_keys(&world).await;
    let mut lives: Vec<_> = (0..LIVES)
        .map(|seed| Life {
            world: &world,
            keys: &keys,
            seed,
            name: format!("life-{seed}"),
            home: HOMES[seed as usize % 3],
            age: AgeBand::Adult,
            model: PersonModel::default(),
            old_token: None,
            story: Vec::new(),
            linked_count: 0,
            broken: BTreeMap::new(),
        })
        .collect();
    let [before, after] = STEPS;
    for life in &mut lives {
        life.live(before.clone()).await;
    }
    pass_and_expire(&world).await;
    let mut broken = BTreeMap::new();
    let mut linked_count = 0;
    for mut life in lives {
        life.model.expire("eu", life.home);
        life.story.push("three days pass".into());
        life.live(after.clone()).await;
        for (promise, story) in life.broken {
            broken.entry(promise).or_insert_with(Vec::new).push(story);
        }
        linked_count += life.linked_count;
    }
    world.stop().await;
    for (promise, stories) in &broken {
        let shortest = stories.iter().min_by_key(|story| story.len()).unwrap();
        println!("{promise}, in {} lives; {shortest}", stories.len());
    }
    assert!(broken.is_empty());
    assert!(u64::from(linked_count) > LIVES, "only {linked_count} events were linked");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_clock_is_behind_refuses_no_erasure() {
    let world = TestCluster::with_one_node().await;
    let lag = Duration::from_secs(20);
    let users = &world.services(TestCluster::of_domain("us")).users;
    let chosen_ms = world.clock()().0;
    let anna = |asked_ms| edge::Caller { asked_ms, ..world.caller("anna", "US-CA", "person") };
    let erase = |asked_ms| users.erase(request(anna(asked_ms), v1::EraseRequest {}));
    let choice = v1::PutConsentRequest { consent: Some("granted".into()), ..Default::default() };
    users.put_consent(request(anna(chosen_ms), choice)).await.unwrap();
    let superseded = erase(chosen_ms - 1).await.unwrap_err().code();
    assert_ne!(superseded, tonic::Code::Unavailable);

    world.set_clocks_back(lag);
    erase(chosen_ms + 1).await.unwrap();
    world.pass(lag);
    let asking = request(anna(chosen_ms + 2), v1::GetConsentRequest::default());
    assert_eq!(users.get_consent(asking).await.unwrap().into_inner().consent, "none");
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_desk_of_a_node_whose_clock_is_behind_refuses_no_erasure() {
    let world = TestCluster::with_one_node().await;
    let lag = Duration::from_secs(20);
    let users = &*world.services(TestCluster::of_domain("us")).users;
    let chosen_ms = world.clock()().0;
    let anna = edge::Caller { asked_ms: chosen_ms, ..world.caller("anna", "US-CA", "person") };
    let choice = v1::PutConsentRequest { consent: Some("granted".into()), ..Default::default() };
    users.put_consent(request(anna, choice)).await.unwrap();
    let erase = |asked_ms| {
        let staff = edge::Caller { asked_ms, ..world.caller("ada", "US-CA", "privacy:requests") };
        let named =
            v1::DeskRequest { user: "anna".into(), home: "US-CA".into(), ..Default::default() };
        v1::desk_server::Desk::erase(users, request(staff, named))
    };
    assert_eq!(erase(chosen_ms - 1).await.unwrap_err().code(), tonic::Code::FailedPrecondition);

    world.set_clocks_back(lag);
    assert_eq!(erase(chosen_ms + 1).await.unwrap().into_inner().found, Some(true));
    world.pass(lag);
    let asking = request(world.caller("anna", "US-CA", "person"), v1::GetConsentRequest::default());
    assert_eq!(users.get_consent(asking).await.unwrap().into_inner().consent, "none");
    world.stop().await;
}
