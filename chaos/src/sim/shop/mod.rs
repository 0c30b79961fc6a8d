//! A shop that uses every route that writes, so that features meet each other and the faults. It runs on a simulated
//! cluster and on a real one.
//!
//! Its names come from a small pool, so they collide. Each task does one kind of work, round after round. Some note
//! what was acknowledged, and [`Shop::find_lost_writes`] looks for that afterwards.

mod acknowledged;
mod backends;
pub(super) mod calls;
mod catalog;
mod crowd;
mod journeys;
mod staff;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bailiwick_core::ids::UnixMillis;
use bailiwick_ledger::SigningKey;
use bailiwick_proto::routes::Operation as Route;
use futures::future::join_all;
use parking_lot::Mutex;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::timeout;

use self::acknowledged::AcknowledgedWrite;
use super::client::SimResponse;
use super::observe::PromiseViolation;

/// The names of items, SKUs, rows, users and events. They are domains, prefixes of keys, or both together.
pub(super) const NAMES: [&str; 14] =
    ["eu", "us", "in", "k", "keu", "d", "deu", "i", "ieu", "r", "s", "g", "boot", "boot-41"];
/// The pause after a task's first round, in milliseconds. Later pauses are longer, so a long run costs little more.
const ROUND_PAUSE_MS: std::ops::Range<u64> = 500..2_500;
/// Every node judges each statement and follows each run, so staff pause this many times as long.
const STAFF_PAUSE_FACTOR: u64 = 4;

/// A place where users live, and the domain that keeps their data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct UserHome {
    pub(super) place: &'static str,
    pub(super) domain: &'static str,
}

pub(super) const GERMANY: UserHome = UserHome { place: "EU-DE", domain: "eu" };
pub(super) const TEXAS: UserHome = UserHome { place: "US-TX", domain: "us" };
const HOMES: [UserHome; 3] = [GERMANY, TEXAS, UserHome { place: "IN", domain: "in" }];

/// The cluster that a shop runs on.
#[allow(async_fn_in_trait, reason = "a shop runs on one thread")]
pub trait ShopHost {
    /// True if items may have vectors. The index merges them on another thread, which a simulation can't repeat.
    const TAKES_VECTORS: bool;
    /// Sends a request to a domain's router.
    async fn send(&self, edge: &str, request: http::Request<String>) -> SimResponse;
    /// Mints the token of an adult.
    fn mint_token(&self, subject: &str, home: &str, scopes: &str) -> String;
    /// Creates a server key of `eu` with the scopes of users. `None` if the cluster did not confirm it.
    async fn create_key(&self, name: &str) -> Option<String>;
    /// Revokes a server key of `eu`. Returns whether the cluster confirmed that.
    async fn revoke_key(&self, name: &str) -> bool;
    /// Returns the policy keys of three people of `eu`.
    fn staff_keys(&self) -> [SigningKey; 3];
    /// Returns the time by the cluster's clocks.
    fn now(&self) -> UnixMillis;
}

/// One kind of work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ShopTask {
    /// Changes items, SKUs, rows and experiments.
    Catalog,
    /// Lets the users of the pool do anything, in any order.
    Crowd,
    /// Joins a guest to an account.
    Merge,
    /// Moves a user to another domain.
    Move,
    /// Imports events, and takes one back.
    Import,
    /// Creates, uses and revokes a server key.
    Backend,
    /// Sends the events of many users in one request.
    Batch,
    /// Moves a user to another id in another domain, by the keys of both shops.
    KeyMove,
    /// Changes the law and its keys.
    Law,
    /// Trains models, and rolls one back.
    Learning,
}

impl ShopTask {
    /// The tasks of apps and backends.
    pub const OF_APPS: [Self; 8] = [
        Self::Catalog,
        Self::Crowd,
        Self::Merge,
        Self::Move,
        Self::Import,
        Self::Backend,
        Self::Batch,
        Self::KeyMove,
    ];
    /// The tasks of staff. They change `control`.
    pub const OF_STAFF: [Self; 2] = [Self::Law, Self::Learning];
}

/// The record of what a shop has sent, and of the answers.
#[derive(Default)]
struct ShopRecord {
    /// The statuses of the final answers, by the name of their route.
    statuses: BTreeMap<String, BTreeSet<u16>>,
    writes: BTreeMap<String, AcknowledgedWrite>,
    /// The users who may have data, by name and home.
    users: BTreeSet<(String, UserHome)>,
    violations: Vec<PromiseViolation>,
    /// The last round of each task. A later run goes on from there, so its journeys have new users.
    rounds: BTreeMap<ShopTask, u64>,
    /// The API key that a domain's backend keeps.
    keys: BTreeMap<UserHome, String>,
    /// The round whose user is released for a move, and has not arrived yet.
    released_round: Option<u64>,
}

/// A shop on one cluster.
pub struct Shop<H> {
    /// The cluster. A story replaces it by the restored one.
    pub host: H,
    seed: u64,
    record: Mutex<ShopRecord>,
    is_closing: watch::Sender<bool>,
}

fn pick_name(dice: &mut ChaCha8Rng) -> &'static str {
    NAMES.choose(dice).copied().unwrap_or_default()
}

fn pick_home(dice: &mut ChaCha8Rng) -> UserHome {
    HOMES.choose(dice).copied().unwrap_or(GERMANY)
}

impl<H: ShopHost> Shop<H> {
    /// Creates a shop whose choices follow from `seed`.
    pub fn new(host: H, seed: u64) -> Self {
        Self { host, seed, record: Mutex::default(), is_closing: watch::Sender::default() }
    }

    /// Runs tasks side by side. Each does at least `rounds_min` rounds, and goes on until [`Shop::close`].
    pub async fn run(&self, tasks: &[ShopTask], rounds_min: u64) {
        join_all(tasks.iter().map(|task| self.repeat_task(*task, rounds_min))).await;
    }

    /// Lets each task finish its round.
    pub fn close(&self) {
        self.is_closing.send_replace(true);
    }

    async fn repeat_task(&self, task: ShopTask, rounds_min: u64) {
        let mut dice = ChaCha8Rng::seed_from_u64(self.seed ^ 0x7368_6f70);
        dice.set_stream(task as u64);
        let factor = if ShopTask::OF_STAFF.contains(&task) { STAFF_PAUSE_FACTOR } else { 1 };
        let earlier = self.record.lock().rounds.get(&task).copied().unwrap_or(0);
        for count in 1..u64::MAX {
            let round = earlier + count;
            self.record.lock().rounds.insert(task, round);
            // A round that gets no answer ends early.
            let _ = match task {
                ShopTask::Catalog => self.change_catalog(round, &mut dice).await,
                ShopTask::Crowd => self.stir_crowd(&mut dice).await,
                ShopTask::Merge => self.merge_guest(round, &mut dice).await,
                ShopTask::Move => self.move_user(round, &mut dice).await,
                ShopTask::Import => self.import_events(round, &mut dice).await,
                ShopTask::Backend => self.use_server_key(round, &mut dice).await,
                ShopTask::Batch => self.send_batch(round, &mut dice).await,
                ShopTask::KeyMove => self.move_by_keys(round, &mut dice).await,
                ShopTask::Law => self.change_law(round).await,
                ShopTask::Learning => self.train_models(round).await,
            };
            // A report reads the disks of all other domains, so a run signs only one.
            if task == ShopTask::Law && round == 1 {
                self.offer(&self.staff(GERMANY), Route::SignReport, "", json!({})).await;
            }
            let pause = Duration::from_millis(factor * count * dice.random_range(ROUND_PAUSE_MS));
            let mut closing = self.is_closing.subscribe();
            let is_closing =
                timeout(pause, closing.wait_for(|is_closing| *is_closing)).await.is_ok();
            if is_closing && count >= rounds_min {
                return;
            }
        }
    }

    /// Returns the statuses of the final answers, by the name of their route.
    pub fn list_statuses(&self) -> BTreeMap<String, BTreeSet<u16>> {
        self.record.lock().statuses.clone()
    }

    /// Returns the refusals that no request should have got.
    pub fn list_wrong_refusals(&self) -> Vec<PromiseViolation> {
        self.record.lock().violations.clone()
    }
}
