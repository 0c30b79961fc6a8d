//! Learning in the test cluster: people of two tastes, runs, and a tap on all borders.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bailiwick_node::learning::RetrainingSchedule;
use bailiwick_proto::peer::LearnTell;
use bailiwick_proto::peer::learn_tell::Tell;
use bailiwick_proto::store::circle_command::Action;
use bailiwick_proto::store::{ClaimRun, LearningRun};
use bailiwick_proto::v1;
use bailiwick_proto::v1::learning_server::Learning as _;
use parking_lot::Mutex;
use prost::Message as _;

use super::{HOMES, TestCluster, request};

pub const ITEMS: usize = 40;
const PEOPLE: usize = 20;
/// An addition to the pack `EU` with which all three domains form one circle.
pub const OPEN_BORDERS: &str =
    "[[transfers]]\nto = [\"in\", \"us\"]\ncite = \"a test\"\nstatus = \"firm\"\n";

pub fn item(number: usize) -> String {
    format!("item-{number:02}")
}

/// Returns the items that a user likes: twelve of the twenty items of one of two tastes. An item has six users in each
/// domain, so two domains lift it well over the floor.
pub fn taken(person: usize) -> Vec<String> {
    (0..12).map(|at| item(person % 2 * 20 + (person * 3 + at) % 20)).collect()
}

/// Starts a cluster with items and people, in which the pack `EU` ends with `addition`.
pub async fn loaded(addition: &str) -> TestCluster {
    let world = TestCluster::with_law(RetrainingSchedule::NEVER, str::to_owned, addition).await;
    put_items(&world, 0..ITEMS).await;
    put_people(&world).await;
    world
}

pub async fn put_items(world: &TestCluster, numbers: Range<usize>) {
    let new = |number| v1::Item { item: item(number), title: item(number), ..v1::Item::default() };
    world.put_items(numbers.map(new).collect()).await;
}

pub async fn put_people(world: &TestCluster) {
    for at in HOMES {
        for person in 0..PEOPLE {
            world.put_person(&format!("{}-{person}", at.0), at, &taken(person)).await;
        }
    }
}

/// Lets the people of `eu` like all items of their taste. Enough items then pass the floor there, whichever are hidden
/// for tests.
pub async fn lift_eu_over_the_floor(world: &TestCluster) {
    for person in 0..PEOPLE {
        let all: Vec<_> = (0..20).map(|at| item(person % 2 * 20 + at)).collect();
        world.put_person(&format!("eu-{person}"), HOMES[0], &all).await;
    }
}

/// A frame that went from one domain to another.
pub struct TappedFrame {
    pub domains: [String; 2],
    pub bytes: Vec<u8>,
}

impl TappedFrame {
    pub fn masked_part(&self) -> Option<Vec<u8>> {
        match LearnTell::decode(self.bytes.as_slice())
            .ok()
            .filter(|message| message.format >= 2)?
            .tell?
        {
            Tell::Masked(part) => Some(part.to_vec()),
            Tell::Ready(_) => None,
        }
    }
}

impl TestCluster {
    pub fn tap_borders(&self) -> Arc<Mutex<Vec<TappedFrame>>> {
        let tapped = Arc::<Mutex<Vec<_>>>::default();
        let seen = Arc::clone(&tapped);
        self.net.set_frame_tap(Box::new(move |from, to, bytes| {
            if from.domain != to.domain {
                let domains = [from.domain.to_string(), to.domain.to_string()];
                seen.lock().push(TappedFrame { domains, bytes: bytes.to_vec() });
            }
        }));
        tapped
    }

    pub fn models(&self, name: &str) -> PathBuf {
        self.data_dir(name).join("models")
    }

    /// The names of the models and cards on a node's disk.
    pub fn model_files(&self, name: &str) -> BTreeSet<String> {
        let files = std::fs::read_dir(self.models(name)).unwrap();
        files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect()
    }

    /// The run of a node's domain, as that node knows it.
    pub fn run(&self, name: &str) -> Option<LearningRun> {
        let learning = &self.components(name).learning;
        learning.control.view().learning_of(learning.domain()).run.clone()
    }

    /// A living node that coordinates a run.
    pub fn coordinator(&self) -> Option<&'static str> {
        let run = self.run(self.alive().next()?)?;
        self.alive().find(|name| run.coordinator.ends_with(name))
    }

    /// Lets a node of another domain claim the run. No node stops.
    pub async fn depose(&self, coordinator: &str) {
        let successor =
            ["in-south-1", "us-east-1"].into_iter().find(|name| *name != coordinator).unwrap();
        // The coordinator's own claim may come in between.
        for _ in 0..20 {
            let LearningRun { run, claims, .. } = self.run(successor).unwrap();
            if self
                .components(successor)
                .learning
                .propose_action(Action::Claim(ClaimRun { run, claims }))
                .await
                .is_ok()
            {
                return;
            }
        }
        panic!("the run can't be claimed: {:?}", self.run(successor));
    }

    pub async fn release(&self, name: &str, model: &v1::LearnedModel) -> Result<(), tonic::Status> {
        let message =
            v1::ReleaseModelRequest { model: model.sha256.clone(), by: "search team".into() };
        self.services(name).training.release(request(self.operator(name), message)).await.map(drop)
    }

    pub async fn start_run(&self, message: v1::StartLearningRequest) {
        self.try_start_run(message).await.unwrap();
    }

    pub async fn start_learning(&self, rounds: u32) {
        self.start_learning_under(rounds, None).await;
    }

    pub async fn start_learning_under(&self, rounds: u32, epsilon: Option<f64>) {
        let request = v1::StartLearningRequest { epsilon, ..asked(rounds) };
        self.start_run(request).await;
    }

    pub async fn try_start_run(
        &self,
        message: v1::StartLearningRequest,
    ) -> Result<(), tonic::Status> {
        let any = self.alive().next().unwrap();
        let call = request(self.operator(any), message);
        self.services(any).training.start(call).await.map(drop)
    }

    pub async fn learning(&self, name: &str) -> v1::LearningStatus {
        let call = request(self.operator(name), v1::LearningStatusRequest {});
        self.services(name).training.status(call).await.unwrap().into_inner()
    }

    pub async fn roll_back(&self, from: &v1::LearnedModel) -> Result<(), tonic::Status> {
        let from = Some(from.sha256.clone());
        let any = self.alive().next().unwrap();
        let call = request(self.operator(any), v1::RollBackModelRequest { from });
        self.services(any).training.roll_back(call).await.map(drop)
    }

    /// Waits until `active` accepts the status, all runs have ended, and every living node serves its active model.
    pub async fn until_served(
        &self,
        what: &str,
        active: impl Fn(&v1::LearningStatus) -> bool,
    ) -> v1::LearningStatus {
        let began = Instant::now();
        loop {
            let alive: Vec<_> = self.alive().collect();
            let status = self.learning(alive[0]).await;
            let run = status.run.clone().unwrap_or_default();
            assert_ne!(run.phase, "failed", "{run:?}");
            let is_settled = |domain: &v1::DomainModels| {
                let hash = domain.active.as_ref().map(|model| &model.sha256);
                let has_ended = domain.run.as_ref().is_some_and(|run| run.phase != "running");
                let mut living =
                    domain.nodes.iter().filter(|node| alive.contains(&node.node.as_str()));
                living.all(|node| has_ended && node.sha256.as_ref() == hash)
            };
            if active(&status) && status.domains.iter().all(is_settled) {
                return status;
            }
            assert!(began.elapsed() < Duration::from_secs(120), "{what}: {status:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

/// Returns a request for a run of `rounds` rounds. The number of rounds is also the seed.
pub fn asked(rounds: u32) -> v1::StartLearningRequest {
    v1::StartLearningRequest {
        rounds: Some(rounds),
        dimensions: Some(16),
        seed: Some(rounds.into()),
        ..v1::StartLearningRequest::default()
    }
}
