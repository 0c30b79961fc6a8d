//! `bailiwick cluster drain`, `remove`, `replace` and `finalize-upgrade`. Leadership moves first, then members.

use bailiwick_core::ids::NodeName;
use bailiwick_proto::edge::operation::Action;
use bailiwick_proto::v1;
use tokio::time::{Instant, sleep};

use super::OperatorSession;
use super::args::{InviteArgs, InvitedRole};
use super::local_operator::OPERATOR_KEY_NAME;
use super::session::{POLL_INTERVAL, STATEMENT_TIME_MAX};
use super::survey::ClusterSurvey;
use crate::setup::{OperationError, print_line};

/// Routers hear of a drained node with their next lease, and then finish what they have sent to it.
pub(super) const ROUTER_DELAY: std::time::Duration = std::time::Duration::from_millis(2200);

impl OperatorSession {
    fn find_member<'a>(
        &self,
        group: &'a v1::GroupStatus,
        name: &NodeName,
    ) -> Option<&'a v1::MemberStatus> {
        group
            .members
            .iter()
            .find(|member| member.node == name.as_str() && member.domain() == self.domain())
    }

    /// Refuses to take a node out of a group that needs its vote.
    fn check_quorum_without(
        &self,
        survey: &ClusterSurvey,
        name: &NodeName,
    ) -> Result<(), OperationError> {
        survey.require_holders()?;
        for group in &survey.status.groups {
            let Some(leaving) = self.find_member(group, name) else { continue };
            if leaving.role != "voter" {
                continue;
            }
            let voters = || group.members.iter().filter(|member| member.role == "voter");
            let silent: Vec<_> = voters().filter(|member| member.last_index.is_none()).collect();
            let is_alive = leaving.last_index.is_some();
            let Some(other) = silent.iter().find(|member| ***member != *leaving) else {
                continue;
            };
            if (silent.len() + usize::from(is_alive)) * 2 >= voters().count() {
                return Err(OperationError::refused(format!(
                    "group {} has no quorum without {name}, since {} does not answer: start or remove that node first; \
                     if both are lost, see `bailiwick cluster recover`",
                    group.group, other.node
                )));
            }
        }
        Ok(())
    }

    async fn take_leadership(&self, name: &NodeName) -> Result<(), OperationError> {
        self.state(Action::Drain(name.to_string())).await?;
        let routers_know = sleep(ROUTER_DELAY);
        self.wait_until(|survey| {
            let leads = |group: &&v1::GroupStatus| {
                self.find_member(group, name).is_some_and(|member| member.leads)
            };
            survey
                .status
                .groups
                .iter()
                .find(leads)
                .map(|group| format!("{name} leads {}", group.group))
        })
        .await?;
        routers_know.await;
        Ok(())
    }

    /// Checks that the domain can do without a node. If that node has led, the others first need an election.
    async fn check_leave(&self, name: &NodeName) -> Result<(), OperationError> {
        let domain = self.domain();
        let deadline = Instant::now() + STATEMENT_TIME_MAX;
        let is_successor =
            |node: &v1::NodeStatus| node.node != name.as_str() && node.ready && !node.draining;
        loop {
            let survey = self.fetch_report().await?;
            self.find_node(&survey, name)?;
            if self.own_nodes(&survey).count() == 1 {
                return Err(OperationError::refused(format!(
                    "{name} is the last node of {domain}: invite another one, or see `bailiwick cluster close`"
                )));
            }
            if survey.statuses_in(domain).any(is_successor) {
                return self.check_quorum_without(&survey, name);
            }
            if Instant::now() > deadline {
                return Err(OperationError::refused(format!(
                    "no other node of {domain} is ready to take over from {name}"
                )));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(super) async fn drain(&self, name: &NodeName) -> Result<(), OperationError> {
        self.check_leave(name).await?;
        self.take_leadership(name).await?;
        print_line(format_args!(
            "{name} leads nothing and gets no requests. `bailiwick cluster drain {name} --undo` ends that."
        ));
        Ok(())
    }

    pub(super) async fn resume(&self, name: &NodeName) -> Result<(), OperationError> {
        self.state(Action::Resume(name.to_string())).await?;
        print_line(format_args!("{name} works again."));
        Ok(())
    }

    /// Waits until a node has passed on the events that only it has. Blocks and undos are among them.
    async fn empty_buffer(&self, name: &NodeName) -> Result<(), OperationError> {
        self.wait_until(|survey| {
            let node = survey.statuses_in(self.domain()).find(|node| node.node == name.as_str())?;
            node.has_buffered_events.then(|| format!("{name} has buffered events"))
        })
        .await
    }

    async fn hand_decisions_on(&self, name: &NodeName) -> Result<(), OperationError> {
        let survey = self.fetch_report().await?;
        if !survey
            .statuses_in(self.domain())
            .any(|node| node.node == name.as_str() && node.key_epoch.is_some())
        {
            let outcome = if survey.statuses_in(self.domain()).any(|node| node.makes_backup) {
                "another node will read its decision log from the backup"
            } else {
                "its decision log is lost. Exports say so, and a regulator's report is incomplete for its days"
            };
            eprintln!("{name} does not answer, so {outcome}.");
            return Ok(());
        }
        self.apply_at(
            self.find_working_node(&survey, Some(name))?,
            Action::AdoptDecisions(name.to_string()),
        )
        .await
    }

    pub(super) async fn remove(&self, name: &NodeName) -> Result<(), OperationError> {
        let survey = self.fetch_report().await?;
        let roster = self.folder.read_roster(&self.folder.domain)?;
        // A removal that was cut off goes on.
        if self.find_node(&survey, name).is_ok() || !roster.nodes.contains_key(name.as_str()) {
            self.check_leave(name).await?;
            self.take_leadership(name).await?;
            self.empty_buffer(name).await?;
            self.hand_decisions_on(name).await?;
            self.hand_issuer_on(&survey, std::slice::from_ref(name)).await?;
            self.state(Action::Remove(name.to_string())).await?;
        }
        self.wait_until(|survey| {
            let held =
                survey.status.groups.iter().find(|group| self.find_member(group, name).is_some());
            held.map(|group| format!("{name} is a member of {}", group.group))
        })
        .await?;
        // Until here the node may have had to vote for its own leave.
        self.end_name(name).await?;
        self.folder.update_roster(|roster| roster.retire(name.as_str()))?;
        eprintln!(
            "{name} is removed, and its certificate revoked. Wipe its disks: they hold the domain's keys and encrypted data."
        );
        Ok(())
    }

    /// Ends all that the machine of `serve` had: its node, its router, and the key with all scopes of staff.
    pub(super) async fn remove_first_machine(&self, name: &NodeName) -> Result<(), OperationError> {
        let Some(region) = name.as_str().strip_suffix("-1") else {
            return Err(OperationError::refused(format!(
                "{name} is not the node of `serve`, whose name ends in -1: leave --first-machine out"
            )));
        };
        let router = format!("{region}-router-1").parse().map_err(OperationError::refused)?;
        self.remove(name).await?;
        self.revoke_name(&router).await?;
        let keys = self.fetch_report().await?.report.server_keys;
        if keys.iter().any(|key| key.name == OPERATOR_KEY_NAME && !key.is_revoked) {
            self.state_at_all_nodes(Action::RevokeServerKey(OPERATOR_KEY_NAME.into())).await?;
            print_line(format_args!("The key {OPERATOR_KEY_NAME} is revoked."));
        }
        self.back_up_ledger().await;
        Ok(())
    }

    pub(super) async fn replace(
        &self,
        name: NodeName,
        with: Option<NodeName>,
        host: Option<String>,
        port: Option<u16>,
    ) -> Result<String, OperationError> {
        let survey = self.fetch_report().await?;
        // After a removal that was cut off, only the roster knows the node.
        let region = match self.folder.read_roster(&self.folder.domain)?.nodes.remove(name.as_str())
        {
            Some(known) => known.region,
            None => self.find_node(&survey, &name)?.region.clone(),
        };
        let region = region.parse().map_err(OperationError::refused)?;
        // What the invitation needs is checked before the node goes.
        self.folder.load_root()?;
        host.as_deref()
            .map(|host| crate::setup::settings::advertised_addresses(host, 0))
            .transpose()?;
        self.remove(&name).await?;
        let name = Some(with.unwrap_or(name));
        let role = InvitedRole::Node;
        self.invite(&InviteArgs {
            region,
            role,
            name,
            host,
            port,
            location: None,
            valid_minutes: 60,
            first: false,
            restore: false,
            restore_options: Default::default(),
        })
        .await
    }

    pub(super) async fn finalize_upgrade(&self, is_dry_run: bool) -> Result<(), OperationError> {
        let survey = self.fetch_report().await?;
        if let Some(old) = survey.statuses_in(self.domain()).find(|node| node.key_epoch.is_none()) {
            return Err(OperationError::refused(format!(
                "{} does not answer as a node of this release: upgrade or start it first",
                old.node
            )));
        }
        self.apply_at(self.find_working_node(&survey, None)?, Action::CountDue(true)).await?;
        if is_dry_run {
            print_line("They expire once you finalize. A root pack may name longer times.");
            return Ok(());
        }
        self.apply_everywhere(&survey, &Action::FinalizeUpgrade(true)).await?;
        let others = survey.status.domains.iter().filter(|other| other.domain != self.domain());
        let holding = others.filter(|other| {
            other.nodes.iter().any(|node| node.holds_upgrade || node.key_epoch.is_none())
        });
        let holding = holding.map(|other| other.domain.as_str()).collect::<Vec<_>>().join(", ");
        self.wait_until(|survey| {
            let own = format!("users-{}-", self.domain());
            let mut due = survey
                .status
                .groups
                .iter()
                .filter(|group| holding.is_empty() || group.group.starts_with(&own));
            let older = due.find(|group| group.log_version() < survey.report.newest_log_version);
            older.map(|group| format!("{} has the former rules", group.group))
        })
        .await?;
        self.apply_at(self.find_working_node(&survey, None)?, Action::RepairLinks(true)).await?;
        print_line(format_args!(
            "Domain {} uses the new release's rules. Don't put the former one back.",
            self.domain()
        ));
        if !holding.is_empty() {
            print_line(format_args!(
                "The groups that span domains follow once these have finalized too: {holding}."
            ));
        }
        Ok(())
    }
}
