//! Random lives of users against a small model. Consents, refusals, ages, imports, moves and erasures come by all ways
//! and to all domains: late, twice, and with wrong clocks. Nothing may be linked or trained on against the last word.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::pinned::LocalDomain;
use bailiwick_core::policy::{AgeAssurance, AgeBand, GlobalPrivacyControl, Service};
use bailiwick_core::rng::CounterRng;
use bailiwick_node::crypto::UserKey;
use bailiwick_node::event_buffer::BufferedBatch;
use bailiwick_node::learning::may_train_on;
use bailiwick_node::service::UserShard;
use bailiwick_node::users::{EventKind, StoredRequestFacts, UserEvent, read};
use bailiwick_proto::v1::events_server::Events as _;
use bailiwick_proto::v1::imports_client::ImportsClient;
use bailiwick_proto::v1::person_server::Person as _;
use bailiwick_proto::{edge, v1};

use crate::world::{HOMES, ISSUER, TestCluster, request, until};

const LIVES: u64 = 150;
const STEPS: u64 = 24;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Act {
    Choose(&'static str),
    Switch,
    View,
    BufferedView,
    Erase,
    Import(&'static str, AgeBand),
    Move,
}

/// An act with the token and the time that it had at the edge.
#[derive(Debug, Clone, Copy)]
struct Call {
    act: Act,
    home: (&'static str, &'static str),
    age: AgeBand,
    at: UnixMillis,
    is_edge_ahead: bool,
}

/// A user, as far as the cluster has acknowledged their calls.
#[derive(Default)]
struct UserModel {
    /// The consents with their times. An erasure counts as `none`, and an import's is older than all.
    words: Vec<(UnixMillis, &'static str)>,
    /// The number of words that the home can't know before the next move.
    unknown_words: usize,
    /// The former homes that no move has told yet.
    untold: BTreeSet<&'static str>,
    /// The time at which the home last heard that the user is a child.
    child_since: Option<UnixMillis>,
}

impl UserModel {
    fn leave(&mut self, domain: &'static str) {
        self.untold.insert(domain);
        (self.unknown_words, self.child_since) = (self.words.len(), None);
    }

    /// Germany needs a consent. Elsewhere it is enough that the user does not object.
    fn allows_profile(&self, domain: &str) -> bool {
        let known = self.words[self.unknown_words..].iter();
        match known.max_by_key(|(at, word)| (*at, *word != "granted")) {
            Some((_, "granted")) => true,
            Some((_, "none")) => domain != "eu",
            Some(_) => false,
            None => domain != "eu" || !self.untold.is_empty(),
        }
    }

    fn note_age(&mut self, call: &Call) {
        match (call.age, call.act) {
            (_, Act::Import(..)) => {}
            (_, Act::Erase) => self.child_since = None,
            (AgeBand::Adult, _) => self.child_since = self.child_since.filter(|at| *at > call.at),
            (_, Act::View) => self.child_since = self.child_since.max(Some(call.at)),
            _ => {}
        }
    }
}

struct Life<'a> {
    world: &'a TestCluster,
    name: String,
    home: (&'static str, &'static str),
    model: UserModel,
    calls: u32,
    linked_count: u32,
}

impl Life<'_> {
    fn caller(&self, call: &Call) -> edge::Caller {
        let token = (call.home.1, call.age);
        let caller = self.world.caller_of_age(&self.name, token, "person events import");
        edge::Caller {
            asked_ms: call.at.0 + if call.is_edge_ahead { 3_600_000 } else { 0 },
            ..caller
        }
    }

    async fn find_rows(&self, domain: &str) -> (UserKey, UserShard, LocalDomain) {
        let shards = self.world.components(TestCluster::of_domain(domain)).users.shards();
        let key = shards.user_key(&ISSUER.parse().unwrap(), &self.name.parse().unwrap());
        let shard = shards.shard_of(&key);
        shard.group.read_barrier(Duration::from_secs(60)).await.unwrap();
        (key, shard, LocalDomain::from_certificate(domain.parse().unwrap()))
    }

    async fn deliver_from_buffer(&self, call: &Call, item: &str) {
        let ((key, shard, _), node) =
            (self.find_rows(call.home.0).await, TestCluster::of_domain(call.home.0));
        let event = UserEvent {
            id: item.parse().unwrap(),
            item: item.parse().unwrap(),
            kind: EventKind::View,
            value: None,
            at: call.at,
            log_id: None,
            position: None,
            order: None,
            undo: None,
        };
        let request_facts = StoredRequestFacts {
            home: call.home.1.parse().unwrap(),
            location: call.home.1.parse().unwrap(),
            service: Service::General,
            age_band: call.age,
            age_assurance: AgeAssurance::Declared,
            gpc: GlobalPrivacyControl::Absent,
            stated_at: call.at,
        };
        let (received_at, asked_at, events) = (call.at, call.at, vec![event]);
        let batch = BufferedBatch { user_key: key, received_at, asked_at, request_facts, events };
        let buffer = Arc::clone(&self.world.components(node).event_buffer);
        buffer.store_batch(&shard.cipher, &batch).unwrap();
        self.world.services(node).events.flush_buffer().await;
        until("the buffer is empty", || buffer.usage().batches == 0).await;
    }

    /// Returns whether the call was acknowledged.
    async fn send(&self, call: &Call, item: &str) -> bool {
        let (services, caller) =
            (self.world.services(TestCluster::of_domain(call.home.0)), self.caller(call));
        let (id, kind) = (item.to_owned(), "view".to_owned());
        match call.act {
            Act::Choose(_) | Act::Switch => {
                let mut change = v1::PutConsentRequest::default();
                match call.act {
                    Act::Choose(word) => change.consent = Some(word.into()),
                    _ => change.sensitive = Some("no".into()),
                }
                services.users.put_consent(request(caller, change)).await.is_ok()
            }
            Act::View => {
                let at = call.is_edge_ahead.then(|| "2099-01-01T00:00:00Z".to_owned());
                let events =
                    vec![v1::Event { id, item: item.into(), kind, at, ..Default::default() }];
                let batch = v1::RecordEventsRequest { events, receipt: None };
                services
                    .events
                    .record(request(caller, batch))
                    .await
                    .is_ok_and(|own| own.get_ref().past == 0)
            }
            Act::BufferedView => {
                self.deliver_from_buffer(call, item).await;
                true
            }
            Act::Erase => services.users.erase(request(caller, v1::EraseRequest {})).await.is_ok(),
            Act::Import(word, age) => {
                let at = jiff::Timestamp::from_millisecond(call.at.0).ok().map(|at| at.to_string());
                let (person, age_band, consent) =
                    (self.name.clone(), Some(age.to_string()), Some(word.into()));
                let item = item.to_owned();
                let row = v1::ImportedEvent {
                    person,
                    age_band,
                    consent,
                    id,
                    item,
                    kind,
                    at,
                    ..Default::default()
                };
                let mut client = ImportsClient::new(services.build_routes());
                let answer = client.events(request(caller, futures::stream::iter([row]))).await;
                answer.unwrap().get_ref().left_out.is_empty()
            }
            Act::Move => {
                let moved =
                    services.users.move_home(request(caller, v1::MoveRequest::default())).await;
                moved.is_ok_and(|own| {
                    own.get_ref().not_asked.is_empty() && own.get_ref().unreachable.is_empty()
                })
            }
        }
    }

    fn note_acknowledged(&mut self, call: &Call) {
        let model = &mut self.model;
        match call.act {
            Act::Choose(word) => model.words.push((call.at, word)),
            Act::Erase => model.words.push((call.at, "none")),
            Act::Import(word @ "granted", _) => model.words.push((UnixMillis(1), word)),
            Act::Import(word @ "refused", _) if model.untold.is_empty() => {
                model.words.push((UnixMillis(1), word))
            }
            Act::Move => (model.unknown_words, model.untold) = (0, BTreeSet::new()),
            _ => {}
        }
        match call.home == self.home {
            true => model.note_age(call),
            // A call that was held up has reached a former home.
            false => model.leave(call.home.0),
        }
    }

    /// Makes a call, and returns the promise that is broken after it.
    async fn try_call(&mut self, call: &Call) -> Option<&'static str> {
        self.calls += 1;
        let item = format!("{}-{}", self.name, self.calls);
        if self.send(call, &item).await {
            self.note_acknowledged(call);
        }
        let (key, shard, local) = self.find_rows(self.home.0).await;
        let record = shard.read_user(&key).unwrap().into_local(&local).unwrap();
        let is_linked = record.profile.behavior.iter().any(|own| own.item.as_str() == item);
        self.linked_count += u32::from(is_linked);
        let is_child = self.model.child_since.is_some()
            || matches!(call.act, Act::Import(_, AgeBand::Thirteen));
        match call.act {
            Act::Import("refused", _) if is_linked => return Some("a row that refuses is linked"),
            _ if is_linked && !self.model.allows_profile(self.home.0) => {
                return Some("an event is linked without consent");
            }
            _ if is_linked && is_child && self.home.0 == "eu" => {
                return Some("a child's view is linked");
            }
            _ => {}
        }
        for (domain, _) in
            HOMES.into_iter().filter(|(domain, _)| !self.model.untold.contains(domain))
        {
            let (key, shard, local) = self.find_rows(domain).await;
            let found = read::read_training_profile(shard.group.reader(), &shard.cipher, &key);
            let Some(user) = found.unwrap().map(|user| user.into_local(&local).unwrap()) else {
                continue;
            };
            let (policy, place) = (
                &self.world.components(TestCluster::of_domain(domain)).context.policy,
                &user.facts.home,
            );
            let law = policy.resolve(place, place, self.world.clock()());
            match domain == self.home.0 {
                _ if user.profile.behavior.is_empty()
                    || !may_train_on(&law, &user, &local, None) => {}
                false => return Some("a former home trains"),
                true if !self.model.allows_profile(domain) => {
                    return Some("the home trains without consent");
                }
                true if self.model.child_since.is_some() => return Some("a child is trained on"),
                true => {}
            }
        }
        None
    }

    /// Lives one life. Returns the first broken promise, with the calls that led to it.
    async fn run(&mut self, seed: u64) -> Option<(&'static str, String)> {
        use AgeBand::{Adult, Thirteen};
        let (rng, mut held, mut story, mut age) =
            (CounterRng::new(seed), Vec::new(), String::new(), Adult);
        for step in 0..STEPS {
            let draw =
                |purpose: u64, count: usize| rng.draw_u64(step * 8 + purpose) as usize % count;
            self.world.pass(Duration::from_millis(5));
            if draw(0, 8) == 0 {
                age = if age == Adult { Thirteen } else { Adult };
            }
            if draw(1, 6) == 0 && HOMES[draw(2, 3)] != self.home {
                self.model.leave(self.home.0);
                self.home = HOMES[draw(2, 3)];
            }
            let acts = [
                [
                    Act::Choose("granted"),
                    Act::Choose("granted"),
                    Act::Choose("withdrawn"),
                    Act::Switch,
                ],
                [Act::View, Act::View, Act::View, Act::BufferedView],
                [Act::Move, Act::Move, Act::Move, Act::Erase],
                [("granted", Adult), ("refused", Adult), ("none", Adult), ("granted", Thirteen)]
                    .map(|(word, age)| Act::Import(word, age)),
            ];
            let (act, at) = (acts[draw(3, 4)][draw(4, 4)], self.world.clock()());
            let mut call = Call { act, home: self.home, age, at, is_edge_ahead: false };
            let can_wait = !matches!(act, Act::Move | Act::Import(..));
            let mut calls = match draw(5, 8) {
                0 if can_wait => vec![],
                1 => vec![call, call],
                2 if act != Act::Erase => {
                    call.is_edge_ahead = true;
                    vec![call]
                }
                _ => vec![call],
            };
            held.extend(calls.is_empty().then_some(call));
            calls.extend((draw(6, 4) == 0).then(|| held.pop()).flatten());
            for call in calls {
                story += &format!(
                    "\n  {:?} in {}, {}, at {}",
                    call.act,
                    call.home.0,
                    call.age,
                    call.at.0 % 100_000
                );
                if let Some(promise) = self.try_call(&call).await {
                    return Some((promise, story));
                }
            }
        }
        None
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_linked_or_trained_on_against_the_last_word() {
    let world = TestCluster::start().await;
    let (mut broken, mut linked_count) = (BTreeMap::new(), 0);
    for seed in 0..LIVES {
        let (name, home, model) =
            (format!("life-{seed}"), HOMES[seed as usize % 3], UserModel::default());
        let mut life = Life { world: &world, name, home, model, calls: 0, linked_count: 0 };
        if let Some((promise, story)) = life.run(seed).await {
            broken.entry(promise).or_insert_with(Vec::new).push(format!("seed {seed}:{story}"));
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
