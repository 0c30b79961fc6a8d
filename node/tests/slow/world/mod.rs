//! A test cluster: four nodes of three domains on an in-memory network, with keys, packs and a tap on the messages.

pub mod learning;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

use bailiwick_auth::NewToken;
use bailiwick_base::TaskSupervisor;
use bailiwick_base::clock::Clock;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{AgeBand, Service};
use bailiwick_node::config::NodeConfig;
use bailiwick_node::environment::{Environment, system_clock};
use bailiwick_node::learning::RetrainingSchedule;
use bailiwick_node::service::CatalogGrant;
use bailiwick_node::start::{NodeComponents, NodeCore, NodeServices};
use bailiwick_node_users::crypto::{EntropySource, PersonId, SealError, UserKey};
use bailiwick_proto::caller::write_caller;
use bailiwick_proto::v1::events_server::Events as _;
use bailiwick_proto::v1::items_server::Items as _;
use bailiwick_proto::v1::person_server::Person as _;
use bailiwick_proto::v1::recommendations_server::Recommendations as _;
use bailiwick_proto::{edge, v1};
use bailiwick_testkit::network::{LinkFaults, SimNetwork};
use bailiwick_testnode::{ClusterFiles, NodePlace, NodePlan, peer_address};
use bailiwick_testseed::{SeededBytes, draw_key};
use tonic::Request;

const NODES: [(&str, &str); 4] =
    [("eu-west-1", "eu"), ("eu-west-2", "eu"), ("in-south-1", "in"), ("us-east-1", "us")];
pub const HOMES: [(&str, &str); 3] = [("eu", "EU-DE"), ("in", "IN"), ("us", "US-CA")];
const PACKS: [(&str, &str); 5] = [
    ("EU", include_str!("../../../../deploy/policies/EU.toml")),
    ("EU-DE", include_str!("../../../../deploy/policies/EU-DE.toml")),
    ("US", include_str!("../../../../deploy/policies/US.toml")),
    ("US-CA.2026", include_str!("../../../../deploy/policies/US-CA.2026.toml")),
    ("IN.2011", include_str!("../../../../deploy/policies/IN.2011.toml")),
];
pub const ISSUER: &str = "test";

/// The randomness of one start of a node.
struct SeededEntropy(SeededBytes);

impl EntropySource for SeededEntropy {
    fn fill(&self, out: &mut [u8]) -> Result<(), SealError> {
        self.0.fill_bytes(out);
        Ok(())
    }
}

struct Running {
    body: NodeCore,
    tasks: TaskSupervisor,
}

pub struct TestCluster {
    root: tempfile::TempDir,
    pub net: SimNetwork,
    pub files: ClusterFiles,
    members: &'static [(&'static str, &'static str)],
    nodes: BTreeMap<&'static str, Running>,
    schedule: RetrainingSchedule,
    /// Gives the name in the certificate of each node.
    naming: fn(&str) -> String,
    /// The time by which all clocks are ahead of the system clock.
    ahead_ms: Arc<AtomicI64>,
}

fn place(name: &str) -> u8 {
    u8::try_from(NODES.iter().position(|(node, _)| *node == name).unwrap()).unwrap()
}

impl TestCluster {
    pub async fn start() -> Self {
        Self::with_names(RetrainingSchedule::NEVER, str::to_owned).await
    }

    pub async fn with_names(schedule: RetrainingSchedule, naming: fn(&str) -> String) -> Self {
        Self::with_law(schedule, naming, "").await
    }

    /// Starts a cluster in which the pack `EU` ends with `addition`.
    pub async fn with_law(
        schedule: RetrainingSchedule,
        naming: fn(&str) -> String,
        addition: &str,
    ) -> Self {
        Self::with_members(&NODES, schedule, naming, addition).await
    }

    /// Starts the node of `us` alone. It has no peer that must confirm a jump of its clock.
    pub async fn with_one_node() -> Self {
        Self::with_members(&NODES[3..], RetrainingSchedule::NEVER, str::to_owned, "").await
    }

    async fn with_members(
        members: &'static [(&'static str, &'static str)],
        schedule: RetrainingSchedule,
        naming: fn(&str) -> String,
        addition: &str,
    ) -> Self {
        let root = tempfile::tempdir().unwrap();
        let at = root.path();
        let domains = HOMES.map(|(domain, _)| domain);
        let files = ClusterFiles::create(at, ISSUER, &domains, Service::General, draw_key).unwrap();
        for (pack, text) in PACKS {
            let text = [text, if pack == "EU" { addition } else { "" }].concat();
            std::fs::write(at.join("policies").join(format!("{pack}.toml")), text).unwrap();
        }
        let net = SimNetwork::new(1, LinkFaults::default());
        let nodes = BTreeMap::new();
        let ahead_ms = Arc::default();
        let mut world = Self { root, net, files, members, nodes, schedule, naming, ahead_ms };
        for (name, _) in members {
            world.revive(name).await;
        }
        world.until_ready().await;
        world
    }

    pub async fn until_ready(&self) {
        for name in self.alive() {
            let began = Instant::now();
            while let reasons = self.services(name).cluster.unready_reasons()
                && !reasons.is_empty()
            {
                assert!(began.elapsed() < Duration::from_secs(120), "{name}: {reasons:?}");
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
    }

    pub fn clock(&self) -> Clock {
        let ahead = Arc::clone(&self.ahead_ms);
        Arc::new(move || UnixMillis(system_clock().0 + ahead.load(Ordering::Relaxed)))
    }

    /// Moves all clocks forward.
    pub fn pass(&self, time: Duration) {
        let ms = i64::try_from(time.as_millis()).unwrap();
        self.ahead_ms.fetch_add(ms, Ordering::Relaxed);
    }

    pub fn set_clocks_back(&self, time: Duration) {
        self.ahead_ms.fetch_sub(i64::try_from(time.as_millis()).unwrap(), Ordering::Relaxed);
    }

    pub fn data_dir(&self, name: &str) -> PathBuf {
        self.root.path().join("nodes").join(name)
    }

    pub fn keys_dir(&self, domain: &str) -> PathBuf {
        self.root.path().join("keys").join(domain)
    }

    fn plan_node(&self, name: &str) -> NodePlan {
        let names: Vec<_> = self.members.iter().map(|(name, _)| (self.naming)(name)).collect();
        let regions: Vec<_> =
            self.members.iter().map(|(_, domain)| format!("{domain}-west")).collect();
        let members = self.members.iter().zip(names.iter().zip(&regions));
        let members: Vec<_> = members
            .map(|((key, domain), (name, region))| NodePlace {
                number: place(key),
                name,
                domain,
                region,
            })
            .collect();
        let own = members.iter().find(|member| member.number == place(name)).unwrap();
        let mut plan = self.files.plan_node(*own, &members).unwrap();
        plan.config.data_dir = self.data_dir(name);
        plan.config.learning.schedule = self.schedule;
        plan
    }

    /// Starts a node with the data in its directory.
    pub async fn revive(&mut self, name: &'static str) {
        self.revive_with(name, |_| {}).await;
    }

    pub async fn revive_with(
        &mut self,
        name: &'static str,
        edit: impl FnOnce(&mut NodeConfig),
    ) -> TaskSupervisor {
        let mut plan = self.plan_node(name);
        edit(&mut plan.config);
        let tasks = TaskSupervisor::new();
        let environment = Environment {
            clock: self.clock(),
            entropy: Arc::new(SeededEntropy(SeededBytes::next_stream())),
            ..Environment::from_system()
        };
        let started = plan.start(&self.net, plan.issue_certificate(), environment, &tasks);
        let body = started.await.unwrap();
        self.nodes.insert(name, Running { body, tasks: tasks.clone() });
        tasks
    }

    /// Kills a node. From now on, none of its messages reaches another node.
    pub async fn kill(&mut self, name: &str) {
        self.net.crash(peer_address(place(name)));
        let Running { body, tasks } = self.nodes.remove(name).unwrap();
        body.crash().await;
        tasks.shutdown(Duration::from_millis(1)).await;
        drop(body);
        // A kill of a process would also end the node's work on blocking threads.
        let lock = std::fs::File::open(self.data_dir(name).join("lock")).unwrap();
        until("the data directory is free", || lock.try_lock().is_ok()).await;
    }

    pub async fn stop(mut self) {
        while let Some((_, Running { body, tasks })) = self.nodes.pop_first() {
            body.crash().await;
            tasks.shutdown(Duration::from_millis(1)).await;
        }
    }

    pub fn forget_models(&self, name: &str) {
        std::fs::remove_dir_all(self.data_dir(name).join("models")).unwrap();
    }

    /// The checkpoints on a node's disk.
    pub fn trainings(&self, name: &str) -> PathBuf {
        self.data_dir(name).join("trainings")
    }

    /// The generations of the index on a node's disk.
    pub fn generations(&self, name: &str) -> PathBuf {
        self.data_dir(name).join("generations")
    }

    pub async fn give_up_groups(&self, name: &str) {
        self.nodes[name].body.give_up_groups().await;
    }

    pub fn components(&self, name: &str) -> &Arc<NodeComponents> {
        self.nodes[name].body.components()
    }

    /// A living node that leads a group.
    pub fn leader(&self, group: &str) -> Option<&'static str> {
        let group = group.parse().unwrap();
        let leads =
            |node: &Running| node.body.groups().get(&group).is_some_and(|group| group.is_leader());
        self.nodes.iter().find(|(_, node)| leads(node)).map(|(name, _)| *name)
    }

    pub fn alive(&self) -> impl Iterator<Item = &'static str> {
        self.nodes.keys().copied()
    }

    pub fn of_domain(domain: &str) -> &'static str {
        NODES.iter().find(|(_, found)| *found == domain).unwrap().0
    }

    /// Returns the key under which a node has the rows of a person from `home`.
    pub fn user_key(&self, node: &str, name: &str, home: &str) -> UserKey {
        self.components(node).users.shards().user_key(PersonId {
            issuer: &ISSUER.parse().unwrap(),
            subject: &name.parse().unwrap(),
            home: &home.parse().unwrap(),
        })
    }

    pub fn services(&self, name: &str) -> &NodeServices {
        self.nodes[name].body.services()
    }

    pub fn caller(&self, subject: &str, home: &str, scopes: &str) -> edge::Caller {
        self.caller_of_age(subject, home, AgeBand::Adult, scopes)
    }

    pub fn caller_of_age(
        &self,
        subject: &str,
        home: &str,
        age_band: AgeBand,
        scopes: &str,
    ) -> edge::Caller {
        let token = NewToken {
            subject: subject.parse().unwrap(),
            home: home.parse().unwrap(),
            azp: "demo".into(),
            age_band,
            scopes: scopes.split(' ').map(|scope| scope.parse().unwrap()).collect(),
            child: None,
            lifetime_s: 3600,
        };
        edge::Caller {
            token: Some(self.files.minter.mint(&token, self.clock()()).unwrap()),
            location: home.to_owned(),
            ..edge::Caller::default()
        }
    }

    /// Returns an operator of a node's domain.
    fn operator(&self, node: &str) -> edge::Caller {
        self.caller("operator", &node[..2].to_uppercase(), "items:write cluster:admin")
    }

    /// Uploads items. It retries while the catalog group has no leader, which happens on a busy machine.
    pub async fn put_items(&self, items: Vec<v1::Item>) {
        let any = self.alive().next().unwrap();
        let began = Instant::now();
        loop {
            match self
                .services(any)
                .items
                .put_items(items.clone(), &CatalogGrant::new("a test"))
                .await
            {
                Ok(answer) => return assert_eq!(answer.errors, []),
                Err(status) => {
                    assert!(began.elapsed() < Duration::from_secs(120), "{status:?}");
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            }
        }
    }

    pub async fn delete_item(&self, item: &str) {
        let any = self.alive().next().unwrap();
        let call = request(self.operator(any), v1::DeleteItemRequest { item: item.to_owned() });
        self.services(any).items.delete(call).await.unwrap();
    }

    /// Gives a user's consent, and records likes of items.
    pub async fn put_person(&self, subject: &str, at: (&str, &str), items: &[String]) {
        let (domain, home) = at;
        let services = self.services(Self::of_domain(domain));
        let caller = self.caller(subject, home, "person events");
        let consent = v1::PutConsentRequest {
            consent: Some("granted".into()),
            ..v1::PutConsentRequest::default()
        };

        let like = |item: &String| v1::Event {
            id: format!("{subject}-{item}"),
            item: item.clone(),
            kind: "like".into(),
            ..v1::Event::default()
        };
        let batch =
            v1::RecordEventsRequest { events: items.iter().map(like).collect(), receipt: None };
        let send = || async {
            services.users.put_consent(request(caller.clone(), consent.clone())).await?;
            services.events.record(request(caller.clone(), batch.clone())).await
        };
        // A busy node buffers the events. Each counts once, however often it is sent.
        let began = Instant::now();
        loop {
            match send().await.map(|answer| answer.into_inner().stored) {
                Ok(stored) if !stored.starts_with("buffer@") => {
                    return assert_eq!(stored, format!("linked@{domain}"));
                }
                late => assert!(began.elapsed() < Duration::from_secs(120), "{subject}: {late:?}"),
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    pub async fn recommend(&self, subject: &str, at: (&str, &str)) -> v1::RecommendResponse {
        let (domain, home) = at;
        let caller = self.caller(subject, home, "recommend");
        let message = v1::RecommendRequest { limit: Some(5), ..v1::RecommendRequest::default() };
        let services = self.services(Self::of_domain(domain));
        // At home, a busy node may fail to confirm the user's consent in time.
        let began = Instant::now();
        loop {
            let call = request(caller.clone(), message.clone());
            let answer = services.recommendations.recommend(call).await.unwrap().into_inner();
            let codes = &answer.decision.as_ref().unwrap().reason_codes;
            if !HOMES.contains(&at) || codes.iter().all(|code| code != "HOME_UNREACHABLE") {
                return answer;
            }
            assert!(began.elapsed() < Duration::from_secs(120), "{codes:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

/// A request as a router sends it.
pub fn request<T>(caller: edge::Caller, message: T) -> Request<T> {
    let mut request = Request::new(message);
    write_caller(request.metadata_mut(), caller);
    request
}

pub async fn until(what: &str, mut done: impl FnMut() -> bool) {
    let began = Instant::now();
    while !done() {
        assert!(began.elapsed() < Duration::from_secs(120), "{what}: not within two minutes");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Chi-square of the bytes against an even spread, 255 degrees of freedom: 255 in the mean, deviation 23.
pub fn unevenness(bytes: &[u8]) -> f64 {
    let mut counts = [0_u32; 256];
    for &byte in bytes {
        counts[usize::from(byte)] += 1;
    }
    let even = bytes.len() as f64 / 256.0;
    counts.iter().map(|&count| (f64::from(count) - even).powi(2) / even).sum()
}
