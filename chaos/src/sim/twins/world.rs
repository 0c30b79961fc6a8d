//! One of the two worlds: a cluster of two domains, its faults, and the passing of its days.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use bailiwick_auth::generate_server_key;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::time::DAY_MS;
use bailiwick_node::start::NodeCore;
use bailiwick_proto::edge::CloseOrder;
use bailiwick_proto::edge::operation::Action;
use bailiwick_proto::store::MachineChange;
use bailiwick_proto::store::machine_change::Change;
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::v1::ServerKey;
use bailiwick_testnode::APP;
use prost::Message as _;
use tokio::time::{Instant, advance, sleep, sleep_until};

use super::calls::SHOP_SCOPES;
use crate::sim::SimError;
use crate::sim::cluster::SimCluster;
use crate::sim::faults::cut_off_domain;
use crate::sim::node::{DataLoss, SimNode, read_clock};
use crate::sim::observe::GroupObserver;
use crate::sim::run::wait_until_healthy;
use crate::sim::scenario::Scenario;
use crate::sim::shop::{GERMANY, TEXAS, UserHome};

/// The pack of Texas reaches `eu`. That of Germany does not reach `us`.
pub(super) const HOMES: [UserHome; 2] = [GERMANY, TEXAS];

/// The clocks of the worlds drift apart by seconds, so their steps stay far from midnight.
const MORNING: Duration = Duration::from_secs(6 * 3600);
/// Each jump of the clock falls short of whole days by this much. A deadline is whole days after its request, and would
/// otherwise pass while the observers ask, in one world before the other.
const JUMP_SHORTFALL_MS: i64 = 20 * 60 * 1000;
/// After this time the lists have each event, and no replica or cache is stale.
const LISTS_DELAY: Duration = Duration::from_millis(1500);
/// After this time each node has stored the regulator's counts of its lists, so a stop loses none.
const TALLIES_DELAY: Duration = Duration::from_secs(6);
/// After this time a training run has ended for lack of users, and both domains know that.
const RUN_TIME_MAX: Duration = Duration::from_secs(15);
/// After this time a domain knows that it is alone.
const ALONE_DELAY: Duration = Duration::from_secs(22);
/// This long after a cut, no link crosses it, and the leases on the other domain's policies still hold.
const DEAD_CUT_DELAY: Duration = Duration::from_secs(32);
/// This long after a cut, those leases have ended. Their last renewal, and so chance, sets the exact moment.
const LEASE_END_DELAY: Duration = Duration::from_secs(62);
/// After this time no link leads to the former life of a node. Until then, chance decides which call fails on it.
const DEAD_LINK_DELAY: Duration = Duration::from_secs(4);
/// After this time a closed domain has no member in a shared group.
const HANDOVER_DELAY: Duration = Duration::from_secs(30);
/// After this time each node has renewed its leases.
const RENEWAL_DELAY: Duration = Duration::from_secs(15);
/// After this time each peer has said hello again.
const HELLO_DELAY: Duration = Duration::from_secs(7);
const CLOSING_ATTEMPTS_MAX: usize = 5;
const OUTBOX_ROUNDS: usize = 3;
const LINK_LOOKS_MAX: usize = 150;
const LINK_PAUSE: Duration = Duration::from_millis(100);

/// A running cluster, with a server key in each domain.
pub(super) struct TwinWorld {
    pub(super) cluster: SimCluster,
    /// The observer of Raft, which also collects the violations.
    pub(super) groups: GroupObserver,
    pub(super) server_keys: BTreeMap<UserHome, String>,
    /// The number of the current step.
    pub(super) step: usize,
    /// The start of the current cut between the domains.
    cut_at: Option<Instant>,
    /// Whether the person leaves all released counts as they are.
    pub(super) is_ranked: bool,
    /// The time of the last jump of the clock. It is the same in both worlds.
    pub(super) morning: UnixMillis,
}

impl TwinWorld {
    pub(super) async fn start(
        scenario: Scenario,
        seed: u64,
        root: &Path,
    ) -> Result<Self, SimError> {
        let mut cluster = SimCluster::new(seed, scenario, root)?;
        advance(MORNING).await;
        let morning = read_clock(cluster.began);
        let groups = GroupObserver::new(cluster.trace.clone());
        for name in cluster.nodes.keys().cloned().collect::<Vec<_>>() {
            cluster.start_node(&name, &groups).await?;
        }
        let mut world = Self {
            cluster,
            groups,
            server_keys: BTreeMap::new(),
            step: 0,
            cut_at: None,
            is_ranked: scenario == Scenario::RankedTwins,
            morning,
        };
        world.wait_until_ready().await?;
        for home in HOMES {
            world.create_key(home).await?;
        }
        // From afar, chance would order the domains' first statements, and the ledgers of the worlds would differ.
        world.cluster.draw_distances()?;
        Ok(world)
    }

    async fn create_key(&mut self, home: UserHome) -> Result<(), SimError> {
        let domain = home.domain.parse().map_err(SimError::from_error)?;
        let (secret, hash) =
            generate_server_key(&domain).ok_or_else(|| SimError::from_error("no key"))?;
        let key = ServerKey {
            name: "shop".into(),
            hash,
            scopes: SHOP_SCOPES.split(' ').map(String::from).collect(),
            client: APP.into(),
            quota: 1000,
            ..ServerKey::default()
        };
        self.server_keys.insert(home, secret);
        self.give_order(self.find_leader(home)?, Action::AddServerKey(key)).await
    }

    pub(super) async fn give_order(&self, node: &SimNode, action: Action) -> Result<(), SimError> {
        let core = node.core().ok_or_else(|| SimError::from_error("a node is down"))?;
        core.services().operator.apply_action(action).await.map(drop).map_err(SimError::from_error)
    }

    /// Returns a running node of a domain.
    pub(super) fn find_core(&self, home: UserHome) -> Result<&NodeCore, SimError> {
        let core = self.cluster.nodes_in(home.domain).find_map(|node| node.core());
        core.map(|core| &**core).ok_or_else(|| SimError::from_error("no node runs"))
    }

    /// Closes a domain as its operator does, and stops its nodes.
    pub(super) async fn close_domain(&mut self, home: UserHome) -> Result<(), SimError> {
        self.cluster.routers.remove(home.domain);
        self.empty_outboxes().await;
        let signer = &self.find_core(home)?.components().control_client.signer;
        let content = Content::Machine(MachineChange { change: Some(Change::Close(true)) });
        let statements = vec![signer.sign_statement(content, self.now()).encode_to_vec()];
        let order = CloseOrder { domain: home.domain.to_owned(), statements };
        let leader = self.find_leader(home)?;
        // A far leader may confirm too late. The operator then repeats the command.
        let mut attempts = 1;
        while let Err(error) = self.give_order(leader, Action::CloseDomain(order.clone())).await {
            if attempts == CLOSING_ATTEMPTS_MAX {
                return Err(error);
            }
            attempts += 1;
            sleep(DEAD_LINK_DELAY).await;
        }
        sleep(HANDOVER_DELAY).await;
        let context = &self.find_core(home)?.components().context;
        if !context.policy.is_closed(context.domain()) {
            return Err(SimError::from_error("the domain does not know that it has closed"));
        }
        let closed: Vec<_> =
            self.cluster.nodes_in(home.domain).map(|it| it.name().clone()).collect();
        for name in closed {
            if let Some(mut node) = self.cluster.nodes.remove(&name) {
                node.stop().await;
            }
        }
        Ok(())
    }

    fn find_leader(&self, home: UserHome) -> Result<&SimNode, SimError> {
        let leads_users = |node: &&SimNode| {
            node.core().is_some_and(|core| {
                core.groups().iter().any(|it| it.is_leader() && it.id().pinned_to().is_some())
            })
        };
        let leader = self.cluster.nodes_in(home.domain).find(leads_users);
        leader.ok_or_else(|| SimError::from_error("no node leads the users"))
    }

    pub(super) fn is_cut(&self) -> bool {
        self.cut_at.is_some()
    }

    pub(super) fn now(&self) -> UnixMillis {
        read_clock(self.cluster.began)
    }

    pub(super) fn record_violation(&self, promise: &'static str, message: &str) {
        self.groups.record_violation(promise, format!("step {}: {message}", self.step));
    }

    pub(super) async fn wait_until_ready(&self) -> Result<(), SimError> {
        if self.is_cut() {
            sleep(ALONE_DELAY).await;
            return Ok(());
        }
        wait_until_healthy(&self.cluster).await?;
        // A ready node may still wait to dial the other domain again, and chance sets that time.
        for _ in 0..LINK_LOOKS_MAX {
            if self.has_all_links() {
                break;
            }
            sleep(LINK_PAUSE).await;
        }
        Ok(())
    }

    fn has_all_links(&self) -> bool {
        let cores: Vec<_> = self.cluster.nodes.values().filter_map(|node| node.core()).collect();
        let ids: Vec<_> =
            cores.iter().map(|core| core.components().context.identity.node_id()).collect();
        cores.iter().zip(&ids).all(|(core, own)| {
            ids.iter().all(|id| id == own || core.components().mesh.has_link(id))
        })
    }

    pub(super) async fn wait_for_lists(&self) {
        sleep(LISTS_DELAY).await;
    }

    pub(super) async fn wait_for_tallies(&self) {
        sleep(TALLIES_DELAY).await;
    }

    pub(super) async fn wait_for_hellos(&self) {
        sleep(HELLO_DELAY).await;
    }

    pub(super) async fn wait_for_runs(&self) {
        sleep(RUN_TIME_MAX).await;
    }

    /// Lets each node send its outbox and renew its alerts. Answers tell of the last round, and chance sets its time.
    pub(super) async fn run_upkeep(&self) {
        for core in self.cluster.nodes.values().filter_map(|node| node.core()) {
            core.services().operator.upkeep.flush_outbox().await;
            core.services().operator.upkeep.count_late_erasures().await;
            // A node that is not confirmed keeps its alerts, in both worlds.
            let _ = core.services().audit.raise_alerts().await;
        }
    }

    /// Runs several rounds, since an answer can queue the next row, and a packet can be lost.
    async fn empty_outboxes(&self) {
        for _ in 0..OUTBOX_ROUNDS {
            self.run_upkeep().await;
        }
    }

    /// Lost packets must not decide which rows the cut holds up, or when a lease ends that a restart has left unrenewed.
    pub(super) async fn cut_domains(&mut self, follows_restart: bool) {
        if follows_restart {
            sleep(RENEWAL_DELAY).await;
        }
        self.empty_outboxes().await;
        cut_off_domain(&self.cluster.links, &self.cluster.list_processes(), GERMANY.domain);
        self.cut_at = Some(Instant::now());
    }

    /// Waits until no link crosses a cut. Until then, chance decides which nodes an answer names.
    pub(super) async fn wait_for_dead_links(&self) {
        if let Some(cut_at) = self.cut_at {
            sleep_until(cut_at + DEAD_CUT_DELAY).await;
        }
    }

    /// Waits until a cut has outlasted the leases. Until then, chance decides whether a domain serves travelers.
    pub(super) async fn wait_for_lease_end(&self) {
        if let Some(cut_at) = self.cut_at {
            sleep_until(cut_at + LEASE_END_DELAY).await;
        }
    }

    pub(super) async fn heal_links(&mut self) -> Result<(), SimError> {
        self.cluster.links.heal();
        self.cut_at = None;
        self.wait_until_ready().await
    }

    pub(super) async fn restart_leader(&mut self, home: UserHome) -> Result<(), SimError> {
        let name = self.find_leader(home)?.name().clone();
        if let Some(node) = self.cluster.nodes.get_mut(&name) {
            // In four seeds of five it loses its power.
            if self.cluster.seed % 5 == 2 {
                node.stop().await;
            } else {
                node.cut_power(DataLoss::AppliedState, self.cluster.seed).await?;
            }
        }
        self.cluster.start_node(&name, &self.groups).await?;
        sleep(DEAD_LINK_DELAY).await;
        self.wait_until_ready().await
    }

    /// Starts the nodes after all have stopped.
    pub(super) async fn start_all(&mut self) -> Result<(), SimError> {
        for name in self.cluster.nodes.keys().cloned().collect::<Vec<_>>() {
            self.cluster.start_node(&name, &self.groups).await?;
        }
        sleep(RENEWAL_DELAY).await;
        self.wait_until_ready().await
    }

    /// Lets the clock jump. The nodes then scan and rewrite, as they would have done on each of these days.
    pub(super) async fn pass_days(&mut self, days: u32) -> Result<(), SimError> {
        self.morning = self.morning.plus_ms(i64::from(days) * DAY_MS - JUMP_SHORTFALL_MS);
        advance(Duration::from_millis(self.morning.0.abs_diff(self.now().0))).await;
        self.wait_until_ready().await?;
        // An erasure that is delivered after the rewrite waits for the next one, and then counts as late.
        self.empty_outboxes().await;
        // A group's first scan deletes nothing.
        for action in [Action::Expire(true), Action::Expire(true), Action::Rewrite(true)] {
            for node in self.cluster.nodes.values() {
                self.give_order(node, action.clone()).await?;
            }
        }
        Ok(())
    }
}
