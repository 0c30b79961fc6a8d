//! `bailiwick cluster recover`: the groups that have lost their quorum go on with their survivors.

use std::collections::BTreeSet;

use bailiwick_core::ids::{GroupId, NodeId, NodeName};
use bailiwick_node_cluster::replication::{GroupRecovery, plan_recovery};
use bailiwick_proto::edge::TakeOver;
use bailiwick_proto::edge::operation::Action;

use super::OperatorSession;
use super::survey::ClusterSurvey;
use crate::setup::{OperationError, print_line};

fn describe_loss(recovery: &GroupRecovery) -> String {
    let content = match recovery.group.parse() {
        Ok(GroupId::Control) => "policy changes, suspensions and revocations",
        Ok(GroupId::Catalog(_)) => "changes of items",
        _ => "events, withdrawals of consent, blocks and erasures",
    };
    let since = recovery.staleness_ms.map_or_else(
        || "before the quorum was lost".to_owned(),
        |ms| format!("in the last {} s", ms.div_ceil(1000)),
    );
    let GroupRecovery { group, successor, last_index, .. } = recovery;
    format!(
        "{group} goes on with {successor}, from entry {last_index}. It may lose {content} that were acknowledged {since}."
    )
}

impl OperatorSession {
    fn parse_lost(
        &self,
        survey: &ClusterSurvey,
        names: &[String],
    ) -> Result<BTreeSet<NodeId>, OperationError> {
        let parse = |name: &String| {
            let full =
                if name.contains('/') { name.clone() } else { format!("{}/{name}", self.domain()) };
            let is_known = survey
                .report
                .nodes
                .iter()
                .any(|node| format!("{}/{}", node.domain, node.name) == full)
                || survey
                    .status
                    .groups
                    .iter()
                    .flat_map(|group| &group.members)
                    .any(|it| format!("{}/{}", it.domain(), it.node) == full);
            let node = if is_known { full.parse().ok() } else { None };
            node.ok_or_else(|| {
                OperationError::refused(format!("--lost: the cluster has no node {full}"))
            })
        };
        names.iter().map(parse).collect()
    }

    pub(super) async fn recover(
        &self,
        names: &[String],
        accepts_loss: bool,
    ) -> Result<(), OperationError> {
        let survey = self.fetch_report().await?;
        survey.require_holders()?;
        let lost = self.parse_lost(&survey, names)?;
        let mut plans = Vec::new();
        for group in &survey.status.groups {
            let id: Option<GroupId> = group.group.parse().ok();
            if id.is_some_and(|id| id.pinned_to().is_none_or(|home| *home == self.folder.domain)) {
                plans.extend(plan_recovery(group, &lost)?);
            }
        }
        if plans.is_empty() {
            return Err(OperationError::refused(
                "every group has a quorum without these nodes: use `bailiwick cluster remove`",
            ));
        }
        for line in plans.iter().map(describe_loss) {
            print_line(line);
        }
        // The groups that span domains come first, since the lost nodes are removed by a statement.
        let (global, pinned): (Vec<_>, Vec<_>) =
            plans.iter().partition(|plan| !plan.group.starts_with("users-"));
        if let Some(abroad) = global.iter().find(|plan| plan.successor.domain != self.folder.domain)
        {
            let message = format!(
                "only the operator of {} can recover {}: ask for that first",
                abroad.successor.domain, abroad.group
            );
            self.take_over_own(&survey, &global, &lost, accepts_loss).await?;
            return Err(OperationError::refused(message));
        }
        if !accepts_loss {
            return Err(OperationError::refused(
                "nothing was changed: make sure that the lost nodes never start again, then add --accept-loss",
            ));
        }
        self.take_over_own(&survey, &global, &lost, true).await?;
        let own: Vec<_> = lost
            .iter()
            .filter(|node| node.domain == self.folder.domain)
            .map(|node| node.name.clone())
            .collect();
        // Revoked nodes can't reach routers, even if they start again with a quorum of their own.
        for name in &own {
            self.end_name(name).await?;
        }
        self.take_over_own(&survey, &pinned, &lost, true).await?;
        self.retire(&survey, &own).await?;
        print_line(
            "The groups have leaders again. Invite new nodes, and send recent withdrawals and erasures again.",
        );
        Ok(())
    }

    async fn take_over_own(
        &self,
        survey: &ClusterSurvey,
        plans: &[&GroupRecovery],
        lost: &BTreeSet<NodeId>,
        accepts_loss: bool,
    ) -> Result<(), OperationError> {
        for plan in
            plans.iter().filter(|plan| accepts_loss && plan.successor.domain == self.folder.domain)
        {
            let order = TakeOver {
                group: plan.group.clone(),
                lost: lost.iter().map(ToString::to_string).collect(),
            };
            self.apply_at(self.find_node(survey, &plan.successor.name)?, Action::TakeOver(order))
                .await?;
        }
        Ok(())
    }

    async fn retire(
        &self,
        survey: &ClusterSurvey,
        names: &[NodeName],
    ) -> Result<(), OperationError> {
        self.hand_issuer_on(survey, names).await?;
        for name in names {
            self.state(Action::Remove(name.to_string())).await?;
            self.folder.update_roster(|roster| roster.retire(name.as_str()))?;
        }
        Ok(())
    }
}
