//! Closes a domain: the node's own, or a lost one whose operator has signed its last statement.

use std::collections::BTreeSet;

use bailiwick_core::ids::DomainId;
use bailiwick_node_users::read::{RecordReader, read_cases, read_outbox_page};
use bailiwick_proto::edge::CloseOrder;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::machine_change::Change;
use bailiwick_proto::store::{DomainStatement, StatementBody};
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use super::operator::{OperatorService, to_content, to_failure};

/// Refuses while an erasure or a choice has yet to reach its place. No node would send it afterwards.
fn require_empty_outbox(rows: &RecordReader) -> Result<(), Failure> {
    let mut page = read_outbox_page(rows, None)?;
    loop {
        if let Some(row) = page.rows.iter().find(|row| !row.awaits_files) {
            let receiver = row.domain.as_deref().unwrap_or("this domain");
            return Err(to_failure(format!(
                "the outbox still has erasures or choices for {receiver}: see `bailiwick status`, and try again"
            )));
        }
        let Some(after) = page.next else { return Ok(()) };
        page = read_outbox_page(rows, Some(&after))?;
    }
}

fn find_closing_statement(order: &CloseOrder, key_number: u32) -> Option<DomainStatement> {
    let closing = Some(to_content(Change::Close(true)));
    let mut statements =
        order.statements.iter().filter_map(|it| DomainStatement::decode(it.as_slice()).ok());
    statements.find(|it| {
        it.domain == order.domain
            && it.key_number == key_number
            && StatementBody::decode(it.body.as_slice()).is_ok_and(|body| body.content == closing)
    })
}

impl OperatorService {
    /// Returns what is lost with the domain. It closes only if the order has a statement.
    pub(super) async fn close_domain(&self, order: &CloseOrder) -> Result<Vec<String>, Failure> {
        let context = &self.cluster.context;
        let client = &self.statements.client;
        let domain: DomainId = order.domain.parse().map_err(to_failure)?;
        if context.policy.is_closed(&domain) {
            return Ok(vec![format!("The ledger has the last statement of {domain} already.")]);
        }
        client.group.read_barrier(context.time_limits.write_timeout).await?;
        client.group.require_log_version(LogVersion::CLOSED_DOMAINS)?;
        let view = self.cluster.control.view();
        view.ledger.check_closing(&domain)?;
        let mut nodes = view.nodes.keys().filter(|node| node.domain == domain);
        let loss = if domain == *context.domain() {
            self.describe_own_loss().await?
        } else if let Some(node) = nodes.find(|node| self.cluster.is_reachable(node)) {
            return Err(to_failure(format!("{node} answers, so leave --through out")));
        } else {
            format!(
                "All users of {domain} are lost, and the erasures that it had yet to send. A restore would keep them."
            )
        };
        let homes: BTreeSet<_> =
            context.policy.list_homes(&domain, (context.clock)()).into_iter().collect();
        let homes = homes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        if !order.statements.is_empty() {
            let number = view.shared_ledger.key_number(&domain);
            let message = format!("the folder lacks receipt key {number} of {domain}");
            let statement =
                find_closing_statement(order, number).ok_or_else(|| to_failure(message))?;
            view.shared_ledger.judge(&statement)?;
            client.commit_statement(statement).await?;
        }
        Ok(vec![loss, format!("These jurisdictions lose their home: {homes}.")])
    }

    async fn describe_own_loss(&self) -> Result<String, Failure> {
        let context = &self.cluster.context;
        let shards = self.upkeep.parts.users.shards();
        let mut users = 0;
        let mut open_cases = 0;
        for shard in shards.list_confirmed(context.time_limits.write_timeout).await? {
            shard.group.read(require_empty_outbox).await?;
            users += self.upkeep.estimate_users(&shard).await?;
            let cases = shard.group.read(|rows| read_cases(rows, None)).await?;
            open_cases += cases.iter().filter(|case| case.row.answered_ms.is_none()).count();
        }
        Ok(format!(
            "Lost with {} are about {users} users with their events and refusals, {open_cases} open requests, and its decision log.",
            context.domain()
        ))
    }
}
