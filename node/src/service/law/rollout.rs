//! The roll-out of a domain's changes: starts those whose time has come, and finds out when all nodes heed them.
//!
//! A node that is cut off answers by the old law until its lease ends. So a change counts as active only when each node
//! has confirmed it, or a whole lease has passed. Every node of the domain does this work; the first statement counts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::clock::steady_ticks;
use bailiwick_base::injected_bug;
use bailiwick_core::ids::NodeId;
use bailiwick_ledger::{Ledger, LedgerRefusal};
use bailiwick_net::{Mesh, rpc};
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_cluster::replication::{ClockMonitor, ControlClient};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::LedgerHead;
use bailiwick_proto::store::DomainStatement;
use bailiwick_proto::store::statement_body::Content;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::domain_order::DomainOrder;
use crate::join::join_all;
use crate::service::ServiceContext;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The time for which a node waits for statements that it was asked about.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(600);
const CALL_TIMEOUT: Duration = Duration::from_millis(900);
/// If `control` has not taken a statement within this time, the nodes get it directly.
const PASS_TIMEOUT: Duration = Duration::from_millis(400);
/// The wait beyond a lease, for clocks that run at different speeds.
const LEASE_MARGIN: Duration = Duration::from_secs(1);

/// Makes the statements of this node's domain about its law.
pub(crate) struct LawRollout {
    pub(crate) context: Arc<ServiceContext>,
    pub(crate) mesh: Arc<Mesh>,
    pub(crate) control: Arc<ControlState>,
    pub(crate) client: Arc<ControlClient>,
    pub(crate) order: Arc<DomainOrder>,
    /// One wrong clock must not shorten the wait of a loosening.
    pub(crate) clock: ClockMonitor,
    /// The time at which this node first saw each spreading change, by its signature.
    pub(crate) first_seen: Mutex<BTreeMap<Vec<u8>, Instant>>,
    /// Held for each statement of staff, so that parallel ones can't all pass a bound.
    pub(crate) staff_turn: tokio::sync::Mutex<()>,
}

impl LawRollout {
    /// Runs until it is cancelled.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut ticks = steady_ticks(CHECK_INTERVAL);
        loop {
            ticks.tick().await;
            if let Err(failure) = self.start_due_drafts().await.and(self.settle_changes().await) {
                tracing::debug!(%failure, "a policy change has to wait");
            }
        }
    }

    pub(super) fn ledger(&self) -> Arc<Ledger> {
        Arc::clone(&self.control.view().ledger)
    }

    /// Signs and commits a statement. One that the ledger refuses never leaves this node, so no leader can keep it for
    /// a time when it would count.
    pub(crate) async fn state(&self, content: Content) -> Result<(), Failure> {
        if !self.order.takes_content(&content) {
            return match self.sign_checked(&self.ledger(), content)? {
                Some(statement) => self.client.commit_statement(statement).await,
                None => Ok(()),
            };
        }
        self.order.append_statement(|ledger| self.sign_checked(ledger, content.clone())).await?;
        let _ = timeout(PASS_TIMEOUT, self.order.pass_statements()).await;
        let view = self.control.view();
        if let Some(last) = view.waiting_of(self.context.domain()).last() {
            let linked = view.nodes.keys().filter(|node| self.mesh.has_link(node));
            join_all(
                linked
                    .map(|node| self.order.send_notice(node, &last.signature))
                    .collect::<Vec<_>>(),
            )
            .await;
        }
        Ok(())
    }

    /// Returns `None` if the ledger says the same already.
    fn sign_checked(
        &self,
        ledger: &Ledger,
        content: Content,
    ) -> Result<Option<DomainStatement>, Failure> {
        let now = self.clock.now()?;
        let bounded = match &content {
            Content::Staff(signed) => ledger.check_bounds(self.context.domain(), signed, now),
            _ => Ok(()),
        };
        let statement = self.client.sign_statement(content, now);
        match ledger.judge(&statement).and(bounded) {
            Ok(()) => Ok(Some(statement)),
            Err(LedgerRefusal::AlreadyStated) => Ok(None),
            Err(refusal) => Err(refusal.into()),
        }
    }

    async fn start_due_drafts(&self) -> Result<(), Failure> {
        let now = self.clock.now()?;
        // The peers' median corrects a clock, but other domains must not move the start ahead either.
        for draft in self.ledger().due_drafts(self.context.domain(), now.min(self.context.now())) {
            if !self.ledger().concerns_others(&draft)
                || self.client.group.read_barrier(CALL_TIMEOUT).await.is_ok()
            {
                self.state(Content::Start(draft)).await?;
            }
        }
        Ok(())
    }

    /// States how far all nodes have come, if that ends the spreading of a change.
    pub(super) async fn settle_changes(&self) -> Result<(), Failure> {
        let ledger = self.ledger();
        let to_signature = |position: u64| {
            Some((
                position,
                ledger.list_statements(position.checked_sub(1)?).next()?.signature.clone(),
            ))
        };
        let spreading: BTreeMap<_, _> =
            ledger.spreading_positions(self.context.domain()).filter_map(to_signature).collect();
        let Some((&newest, signature)) = spreading.last_key_value() else { return Ok(()) };
        let outwaited = self.find_outwaited(&spreading);
        let has_own_order = self.order.leases.has_own_order();
        let positions = if has_own_order {
            let confirm = |node| async move {
                self.order.send_notice(node, signature).await.then_some(newest)
            };
            join_all(ledger.nodes().keys().map(confirm).collect::<Vec<_>>()).await
        } else {
            self.fetch_positions(&ledger, newest)
                .await
                .into_iter()
                .map(|(_, position)| position)
                .collect()
        };
        let confirmed = if injected_bug!(SettleEarly) {
            positions.into_iter().max()
        } else {
            positions.into_iter().min()
        };
        let reached = confirmed.flatten().max(outwaited).map(|reached| reached.min(newest));
        match reached.and_then(to_signature) {
            Some((_, signature)) if has_own_order => {
                self.state(Content::SettleStatement(signature)).await
            }
            Some((position, _)) => self.state(Content::Settle(position)).await,
            None => Ok(()),
        }
    }

    /// Returns the newest position that is older than any lease from before it.
    fn find_outwaited(&self, spreading: &BTreeMap<u64, Vec<u8>>) -> Option<u64> {
        let mut first_seen = self.first_seen.lock();
        first_seen.retain(|seen, _| spreading.values().any(|signature| signature == seen));
        let wait = self.context.time_limits.policy_lease + LEASE_MARGIN;
        let is_old = |(_, signature): &(&u64, &Vec<u8>)| {
            first_seen.entry(signature.to_vec()).or_insert_with(Instant::now).elapsed() > wait
        };
        spreading.iter().filter(is_old).map(|(position, _)| *position).max()
    }

    /// Asks all nodes for their positions. Each waits briefly until it has reached `wanted`.
    pub(super) async fn fetch_positions(
        &self,
        ledger: &Ledger,
        wanted: u64,
    ) -> Vec<(NodeId, Option<u64>)> {
        let nodes: Vec<_> = ledger.nodes().keys().cloned().collect();
        let positions = join_all(
            nodes.iter().map(|node| self.fetch_position(node, wanted)).collect::<Vec<_>>(),
        )
        .await;
        nodes.into_iter().zip(positions).collect()
    }

    async fn fetch_position(&self, node: &NodeId, wanted: u64) -> Option<u64> {
        if *node == self.context.identity.node_id() {
            return Some(self.ledger().position());
        }
        if self.order.leases.is_alone() && !self.mesh.has_link(node) {
            return None;
        }
        let request = LedgerHead { position: wanted, digest: Vec::new() };
        let call = self.mesh.call_promptly::<rpc::LedgerHead>(node, &request, CALL_TIMEOUT);
        let head = call.await.ok()?;
        // A position says nothing if other statements led to it.
        self.wait_for_position(head.position).await;
        self.ledger().extends(&head).then_some(head.position)
    }

    /// Returns the end of this node's ledger, as soon as it has reached `wanted` or after a short time.
    pub(crate) async fn wait_for_position(&self, wanted: u64) -> LedgerHead {
        let mut applied = self.client.group.reader().watch_applied_index();
        let within = CATCH_UP_TIMEOUT + self.client.group.travel_time() / 2;
        let _ = timeout(within, applied.wait_for(|_| self.ledger().position() >= wanted)).await;
        self.ledger().head()
    }
}
