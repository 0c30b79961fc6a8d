//! A domain orders its own law, so it needs no other domain to know or to change it.
//!
//! ```text
//! staff ── statement ──> the domain's first users group ── passed on ──> control ──> the shared ledger
//!                          └─ fetched by every node, which renews its lease on this domain's law
//! ```
//! A node decides by the shared ledger, followed by the statements that still wait for `control`.

mod exchange;
mod learning;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bailiwick_base::clock::{Clock, steady_ticks};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, NodeId};
use bailiwick_core::pinned::LocalDomain;
use bailiwick_ledger::Ledger;
use bailiwick_net::Mesh;
use bailiwick_node_cluster::authority::brings_no_false_key;
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_cluster::policy::LawLeases;
use bailiwick_node_cluster::replication::ControlClient;
use bailiwick_node_users::CommandOutcome;
use bailiwick_node_users::read::{read_home_learning, read_statements};
use bailiwick_node_users::schema::FORMAT;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::machine_change::Change as MachineAction;
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::store::{DomainStatement, MachineChange, OrderedStatement, UsersRefusal};
use bailiwick_raft::types::LogVersion;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::machine::LocalMachine;
use crate::shards::{UserShard, UserShards};

const PASS_INTERVAL: Duration = Duration::from_secs(1);
/// A command is built again at most this often. Each time, another node was faster.
const ATTEMPTS_MAX: usize = 10;

/// Orders the statements of this node's domain, and follows those of all domains.
pub struct DomainOrder {
    pub(crate) node: NodeId,
    pub(crate) local_domain: LocalDomain,
    pub(crate) leases: Arc<LawLeases>,
    pub(crate) shards: Arc<UserShards>,
    pub(crate) control: Arc<ControlState>,
    pub(crate) client: Arc<ControlClient>,
    pub(crate) mesh: Arc<Mesh>,
    pub(crate) machine: Arc<LocalMachine>,
    pub(crate) clock: Clock,
    /// The time limit of a read or a write of the domain's order.
    pub(crate) timeout: Duration,
    pub(crate) cursor: tokio::sync::Mutex<OrderCursor>,
    /// The time at which the adopted answer of each other domain was asked for.
    pub(crate) asked_at: Mutex<BTreeMap<DomainId, Instant>>,
    /// The time at which this node first had the list of domains confirmed.
    pub(crate) listed_at: OnceLock<Instant>,
}

/// This node's position in its domain's order.
#[derive(Default)]
pub(crate) struct OrderCursor {
    last: Option<OrderedStatement>,
    /// The statements that `control` lacks.
    waiting: Vec<DomainStatement>,
    /// The cursor has all that was ordered before this time.
    read_at: Option<Instant>,
}

/// Returns whether a domain orders such statements itself. Those about machines change who votes in `control`. A new
/// key has its place among the statements that wait, or it would make those under the former key void.
fn is_own_matter(content: &Content) -> bool {
    matches!(
        content,
        Content::Staff(_)
            | Content::Start(_)
            | Content::SettleStatement(_)
            | Content::Machine(MachineChange {
                change: Some(
                    MachineAction::AddServerKey(_)
                        | MachineAction::RevokeServerKey(_)
                        | MachineAction::ReplaceKey(_)
                        | MachineAction::ShareLearning(_)
                        | MachineAction::RefuseSender(_)
                        | MachineAction::AcceptSender(_)
                )
            })
    )
}

impl DomainOrder {
    /// Returns whether a statement with this content goes through [`DomainOrder::append_statement`].
    pub(crate) fn takes_content(&self, content: &Content) -> bool {
        self.leases.has_own_order() && is_own_matter(content)
    }

    /// Reads all that the domain has ordered so far, and renews the lease on its law. Returns the number of rows.
    pub(crate) async fn read_order(&self) -> Result<u64, Failure> {
        let wanted_at = Instant::now();
        let shard = self.shards.first();
        let read = async {
            let mut cursor = self.cursor.lock().await;
            // Callers that wait at the same time share one read.
            if cursor.read_at <= Some(wanted_at) {
                self.advance_cursor(&mut cursor, &shard).await?;
            }
            Ok::<_, Failure>(cursor.last.as_ref().map_or(0, |last| last.number + 1))
        };
        timeout(self.timeout, read).await.ok().and_then(Result::ok).ok_or_else(|| {
            Failure::unavailable(format!(
                "group {}, which orders this domain's policy changes, has no quorum",
                shard.group.id()
            ))
        })
    }

    async fn advance_cursor(
        &self,
        cursor: &mut OrderCursor,
        shard: &UserShard,
    ) -> Result<(), Failure> {
        let began = Instant::now();
        let asked_at = self.leases.now();
        shard.group.read_barrier(self.timeout).await?;
        let learning = shard.group.read(read_home_learning).await?;
        let first = cursor.last.as_ref().map_or(0, |last| last.number);
        let mut rows = shard.group.read(|rows| read_statements(rows, first)).await?;
        if cursor.last.is_some() && rows.first() != cursor.last.as_ref() {
            // A recovery has taken rows back.
            rows = shard.group.read(|rows| read_statements(rows, 0)).await?;
            *cursor = OrderCursor::default();
        }
        for row in rows.into_iter().skip(cursor.last.iter().len()) {
            if row.is_void {
                cursor.waiting.retain(|it| Some(it) != row.statement.as_ref())
            } else {
                let bundle = self.machine.trust.current();
                cursor
                    .waiting
                    .extend(row.statement.clone().filter(|it| brings_no_false_key(&bundle, it)))
            }
            cursor.last = Some(row);
        }
        let view = self.control.view();
        cursor.waiting.retain(|it| view.shared_ledger.find_position(&it.signature).is_none());
        cursor.read_at = Some(began);
        self.control.adopt_home_learning(learning);
        if self.control.adopt_waiting(&self.node.domain, true, &cursor.waiting) {
            self.leases.renew_lease(&self.node.domain, asked_at);
        }
        Ok(())
    }

    /// Brings this node's view up to date: by `control`, or by the domain's own order while it is alone.
    pub(crate) async fn confirm_view(&self, within: Duration) -> Result<(), Failure> {
        if self.leases.is_alone() {
            self.read_order().await.map(drop)
        } else {
            Ok(self.client.group.read_barrier(within).await?)
        }
    }

    /// Returns false until the view is first confirmed. It may be that of long ago.
    pub(crate) fn was_view_confirmed(&self) -> bool {
        self.client.group.staleness().is_some()
            || self.leases.is_alone() && !self.leases.left_of(&self.node.domain).is_zero()
    }

    /// Commits the change that `build` makes of the latest state and its number of rows, unless it makes none.
    async fn commit_change(
        &self,
        build: impl Fn(u64) -> Result<Option<Change>, Failure>,
    ) -> Result<(), Failure> {
        for _ in 0..ATTEMPTS_MAX {
            let Some(change) = build(self.read_order().await?)? else { return Ok(()) };
            let shard = self.shards.first();
            shard.group.open().await?;
            shard.group.require_log_version(LogVersion::DOMAIN_ORDER)?;
            let command = shard.builder.encode_command(change, (self.clock)());
            let command = command.get_local(&self.local_domain).map_err(Failure::broken)?.clone();
            match CommandOutcome::decode(&shard.group.propose(command, self.timeout).await?.outcome)
            {
                Err(refusal) if refusal.code == UsersRefusal::Late => continue,
                outcome => outcome?,
            };
            // The change is made. A failure of kind `unavailable` would say that it is not.
            let read = self.read_order().await;
            return read
                .map(drop)
                .map_err(|failure| Failure { kind: ErrorKind::Uncertain, ..failure });
        }
        Err(Failure::new(
            ErrorKind::Overloaded,
            "many changes were made at once; send this one again",
        ))
    }

    /// Orders the statement that `sign` makes for the latest ledger, unless it makes none.
    pub(crate) async fn append_statement(
        &self,
        sign: impl Fn(&Ledger) -> Result<Option<DomainStatement>, Failure>,
    ) -> Result<(), Failure> {
        self.commit_change(|number| {
            let view = self.control.view();
            if !view.heeds_waiting(&self.node.domain) {
                return Err(Failure::unavailable("this node's ledger is behind; try again"));
            }
            let to_row = |statement| OrderedStatement {
                format: FORMAT,
                number,
                statement: Some(statement),
                is_void: false,
            };
            Ok(sign(&view.ledger)?.map(to_row).map(Change::Statement))
        })
        .await
    }

    /// Passes on what waits for `control`. Runs until it is cancelled.
    pub(crate) async fn maintain_control(self: Arc<Self>) {
        let mut ticks = steady_ticks(PASS_INTERVAL);
        loop {
            ticks.tick().await;
            if let Err(failure) = self.pass_statements().await.and(self.pass_learning().await) {
                tracing::debug!(%failure, "a change waits for the control group");
            }
        }
    }

    fn find_first_waiting(&self) -> Option<DomainStatement> {
        self.control.view().waiting_of(&self.node.domain).first().cloned()
    }

    /// Passes the waiting statements on to `control`, in their order.
    pub(crate) async fn pass_statements(&self) -> Result<(), Failure> {
        while let Some(statement) = self.find_first_waiting() {
            self.require_control()?;
            let view = self.control.view();
            let passed = self.client.commit_statements(view.waiting_of(&self.node.domain)).await;
            if self.find_first_waiting().as_ref() != Some(&statement) {
                continue;
            }
            // The leader may stand in another domain, so only this node's own refusal counts.
            self.client.group.read_barrier(self.timeout).await?;
            let shared = Arc::clone(&self.control.view().shared_ledger);
            if shared.find_position(&statement.signature).is_some() {
                return passed;
            }
            let Some(refusal) = shared.judge(&statement).err() else {
                return passed;
            };
            tracing::error!(%refusal, "a statement is void, since another domain's came first");
            let to_row = |number| OrderedStatement {
                format: FORMAT,
                number,
                statement: Some(statement.clone()),
                is_void: true,
            };
            self.commit_change(|number| Ok(Some(Change::Statement(to_row(number))))).await?;
        }
        Ok(())
    }

    fn require_control(&self) -> Result<(), Failure> {
        self.client
            .group
            .is_healthy()
            .ok_or_else(|| Failure::unavailable("the control group has no quorum"))
    }
}
