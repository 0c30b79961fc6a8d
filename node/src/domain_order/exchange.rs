//! The calls by which a node renews its lease on each domain's law, and by which it confirms a change.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::{DomainId, NodeId};
use bailiwick_net::rpc;
use bailiwick_node_cluster::authority::brings_no_false_key;
use bailiwick_node_cluster::control::ControlView;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{DomainLawRequest, StatementNotice};
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::store::{DomainLaw, DomainStatement, StatementBody};
use prost::Message;
use tokio::time::{Instant, sleep};

use super::{DomainOrder, is_own_matter};
use crate::join::join_all;

/// A lease is renewed at this age.
const RENEWAL_AGE: Duration = Duration::from_secs(10);
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between two tries of a node that has just started.
const START_INTERVAL: Duration = Duration::from_millis(100);
/// The longest wait of such a node for a domain that answers, and grants no lease.
const START_WAIT_MAX: Duration = Duration::from_secs(15);
/// The same for a domain to which it has no link yet.
const LINK_WAIT_MAX: Duration = Duration::from_secs(3);
/// A longer answer renews no lease. Each statement is judged again whenever the ledger changes.
const STATEMENTS_MAX: usize = 256;
const NOTICE_TIMEOUT: Duration = Duration::from_millis(900);

/// Returns the content of a statement, if it is of this domain.
fn read_content(domain: &DomainId, statement: &DomainStatement) -> Option<Content> {
    let body = (statement.domain == domain.as_str()).then_some(statement.body.as_slice())?;
    StatementBody::decode(body).ok()?.content
}

impl DomainOrder {
    /// Keeps all leases alive. Runs until it is cancelled.
    pub(crate) async fn maintain_leases(self: Arc<Self>) {
        loop {
            self.renew_leases().await;
            let is_starting = self.listed_at.get().is_none() || self.awaits_leases();
            sleep(if is_starting { START_INTERVAL } else { CHECK_INTERVAL }).await;
        }
    }

    /// Renews the leases that are due, as far as their domains answer.
    pub async fn renew_leases(&self) {
        self.leases.admit_domains(&self.control);
        if self.was_view_confirmed() {
            self.listed_at.get_or_init(Instant::now);
        }
        let view = self.control.view();
        // Without `control`, the own order also carries the progress of a run.
        let is_busy = self.leases.is_alone() || view.waiting_learning().is_some();
        let is_due = |domain: &&DomainId| {
            self.leases.left_of(domain) + RENEWAL_AGE <= self.leases.duration
                || is_busy && **domain == self.node.domain
        };
        if self.leases.has_own_order() {
            let due = view.domains.keys().filter(is_due);
            join_all(due.map(|domain| self.fetch_law(domain, None)).collect::<Vec<_>>()).await;
        }
    }

    fn has_started_within(&self, time: Duration) -> bool {
        self.listed_at.get().is_none_or(|at| at.elapsed() < time)
    }

    /// Returns whether this node has just started, and still lacks the lease of a domain that may grant one.
    pub(crate) fn awaits_leases(&self) -> bool {
        let is_awaited = |node: &NodeId| {
            (*node == self.node
                || self.has_started_within(LINK_WAIT_MAX)
                || self.mesh.has_link(node))
                && self.leases.left_of(&node.domain).is_zero()
        };
        self.has_started_within(START_WAIT_MAX) && self.control.view().nodes.keys().any(is_awaited)
    }

    /// Chooses a node of a domain, if possible one with a link. The choice changes each second, so a silent node blocks nothing.
    fn choose_node(&self, domain: &DomainId) -> Option<NodeId> {
        let view = self.control.view();
        let mut nodes: Vec<_> = view.nodes.keys().filter(|node| node.domain == *domain).collect();
        // Later, the hellos dial a missing domain.
        let may_dial = self.listed_at.get().is_some() && self.has_started_within(LINK_WAIT_MAX);
        if !may_dial || nodes.iter().any(|node| self.mesh.has_link(node)) {
            nodes.retain(|node| self.mesh.has_link(node));
        }
        let turn =
            ((self.clock)().0 / 1000).unsigned_abs().wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40;
        nodes.get(usize::try_from(turn).ok()?.checked_rem(nodes.len())?).copied().cloned()
    }

    /// Fetches all that a domain has ordered so far, and renews the lease on its law.
    async fn fetch_law(&self, domain: &DomainId, source: Option<&NodeId>) -> Option<()> {
        if *domain == self.node.domain {
            return self.read_order().await.ok().map(drop);
        }
        let node = source.cloned().or_else(|| self.choose_node(domain))?;
        let began = Instant::now();
        let asked_at = self.leases.now();
        let request = DomainLawRequest { position: self.control.view().shared_ledger.position() };
        let call = self.mesh.call_promptly::<rpc::DomainLaw>(&node, &request, self.timeout);
        let DomainLaw { statements, position_min, cluster_secrets } = call.await.ok()?;
        let bundle = self.machine.trust.current();
        let is_ordered = |statement| {
            read_content(domain, statement).is_some_and(|it| is_own_matter(&it))
                && brings_no_false_key(&bundle, statement)
        };
        if statements.len() > STATEMENTS_MAX || !statements.iter().all(is_ordered) {
            return None;
        }
        let mut adopted = self.asked_at.lock();
        // A late answer must not take back what this node has confirmed since.
        if adopted.get(domain) <= Some(&began) {
            adopted.insert(domain.clone(), began);
            if self.control.adopt_waiting(domain, false, &statements)
                && self.control.view().shared_ledger.position() >= position_min
            {
                self.leases.renew_lease(domain, asked_at);
            }
        }
        drop(adopted);
        self.machine.keys.adopt_secrets(domain, &cluster_secrets);
        Some(())
    }

    /// Answers a peer's call for this domain's law.
    pub(crate) async fn answer_law(
        &self,
        request: &DomainLawRequest,
    ) -> Result<DomainLaw, Failure> {
        self.read_order().await?;
        let view = self.control.view();
        let own = &self.node.domain;
        let cluster_secrets = self.machine.keys.cluster.export_secrets();
        let mut law = DomainLaw { cluster_secrets, ..DomainLaw::default() };
        for (position, statement) in (request.position.saturating_add(1)..=u64::MAX)
            .zip(view.shared_ledger.list_statements(request.position))
        {
            match read_content(own, statement) {
                Some(Content::PackFile(_) | Content::FirstStaff(_)) => law.position_min = position,
                Some(content) if is_own_matter(&content) => law.statements.push(statement.clone()),
                _ => {}
            }
        }
        law.statements.extend_from_slice(view.waiting_of(own));
        Ok(law)
    }

    /// Asks a node to heed a statement of this domain. Returns whether it does.
    pub(crate) async fn send_notice(&self, node: &NodeId, signature: &[u8]) -> bool {
        if *node == self.node {
            return true;
        }
        let notice = StatementNotice { signature: signature.to_vec() };
        let call = self.mesh.call_promptly::<rpc::StatementNotice>(node, &notice, NOTICE_TIMEOUT);
        call.await.is_ok_and(|confirmed| confirmed == notice)
    }

    /// Confirms a statement of a peer's domain. Unless `control` has it, the law is fetched again: only that outdates
    /// the answers which are still under way.
    pub(crate) async fn answer_notice(
        &self,
        from: &NodeId,
        notice: StatementNotice,
    ) -> Result<StatementNotice, Failure> {
        let is_heeded = |view: &ControlView| {
            view.heeds_waiting(&from.domain)
                && view.ledger.find_position(&notice.signature).is_some()
        };
        let is_known = self.control.view().shared_ledger.find_position(&notice.signature).is_some()
            || self.fetch_law(&from.domain, Some(from)).await.is_some()
                && is_heeded(&self.control.view());
        is_known
            .then_some(notice)
            .ok_or_else(|| Failure::unavailable("this node lacks the statement"))
    }
}
