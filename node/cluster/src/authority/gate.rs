//! The gate through which every message of a peer passes on its way to Raft.

use std::sync::Arc;

use bailiwick_base::clock::Clock;
use bailiwick_base::injected_bug;
use bailiwick_core::ids::{GroupId, NodeId};
use bailiwick_core::placement::NodeLocation;
use bailiwick_ledger::ProvenBytes;
use bailiwick_net::SharedTrust;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{DomainStatement, ProvenCommand};
use bailiwick_raft::snapshot::Snapshot;
use bailiwick_raft::store::machine::{CommandDecodeError, KeyValue};
use bailiwick_raft::types::{
    Entry, GroupMember, LogVersion, SnapshotMeta, TypeConfig, Vote, raft_id_to_node,
};
use openraft::EntryPayload;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::AppendEntriesRequest;
use prost::Message as _;

use super::domain_keys::{brings_no_false_key, is_domain_key};
use super::log_order::{are_consecutive, can_share_a_log, fits_history, is_within_bound};
use super::sender::{KnownMember, check_sender};
use crate::control::{
    ControlKey, ControlState, SnapshotAudit, check_control_proposal, decode_control_command,
    domain_key_row, list_statements,
};
use crate::proofs::{CatalogRules, DomainKeyRecord, RefusalCounters, RefusalKind};
use crate::replication::{RaftGroup, RaftGroups};

type AuditResult = Result<(), Box<dyn std::error::Error>>;

/// Checks the messages of peers, and counts those that it refuses.
pub struct MessageGate {
    trust: SharedTrust,
    control: Arc<ControlState>,
    refusals: Arc<RefusalCounters>,
    catalog: CatalogRules,
    clock: Clock,
}

impl MessageGate {
    /// Creates a gate that knows the domains of `trust`.
    pub fn new(
        trust: SharedTrust,
        control: Arc<ControlState>,
        refusals: Arc<RefusalCounters>,
        catalog: CatalogRules,
        clock: Clock,
    ) -> Self {
        Self { trust, control, refusals, catalog, clock }
    }

    /// Refuses a peer whose data are those of another cluster with the same certificates. 0 is no cluster yet.
    pub(crate) fn check_cluster(
        &self,
        group: &GroupId,
        from: &NodeId,
        cluster_id: u64,
    ) -> Result<(), Failure> {
        let own = self.control.view().cluster_id;
        if own == 0 || cluster_id == 0 || own == cluster_id {
            return Ok(());
        }
        Err(self.refusals.record(
            RefusalKind::Sender,
            group,
            from,
            &"its data are another cluster's",
        ))
    }

    /// Checks the term of a request or an answer.
    pub(crate) fn check_term(
        &self,
        group: &GroupId,
        from: &NodeId,
        vote: &Vote,
    ) -> Result<(), Failure> {
        let term = vote.leader_id.term;
        if is_within_bound(term, (self.clock)()) {
            return Ok(());
        }
        Err(self.refusals.record(
            RefusalKind::Term,
            group,
            from,
            &format!("term {term} is too high"),
        ))
    }

    /// Checks that the vote in a request is its sender's own.
    pub(crate) fn check_vote(
        &self,
        groups: &RaftGroups,
        group: &RaftGroup,
        from: &NodeId,
        vote: &Vote,
    ) -> Result<(), Failure> {
        self.check_term(group.id(), from, vote)?;
        if injected_bug!(BelieveSender) {
            return Ok(());
        }
        let raft_id = vote.leader_id.voted_for;
        let metrics = group.raft().metrics();
        let registered = self.control.view().ledger.find_holder(raft_id_to_node(raft_id)).cloned();
        // No registration abroad has a say in a group that is pinned here.
        let registered = registered
            .filter(|node| group.id().pinned_to().is_none_or(|home| *home == node.domain));
        let known = {
            let metrics = metrics.borrow_watched();
            let members = metrics.membership_config.membership();
            KnownMember {
                holder: registered.or_else(|| members.get_node(&raft_id).map(GroupMember::node_id)),
                may_lead: metrics.vote == *vote || members.voter_ids().any(|id| id == raft_id),
                is_group_current: group.is_healthy(),
                is_registry_current: metrics.last_applied.is_some()
                    && groups.get(&GroupId::Control).is_some_and(|control| control.is_healthy()),
            }
        };
        check_sender(from, known)
            .map_err(|why| self.refusals.record(RefusalKind::Sender, group.id(), from, &why))
    }

    /// Checks the entries of an append. The storage would refuse some too, but its refusal ends the process.
    pub(crate) fn check_entries(
        &self,
        group: &RaftGroup,
        from: &NodeId,
        request: &AppendEntriesRequest<TypeConfig>,
    ) -> Result<(), Failure> {
        let refuse = |why: &str| self.refusals.record(RefusalKind::Entries, group.id(), from, &why);
        let applied = group.raft().metrics().borrow_watched().last_applied;
        let term = request.vote.leader_id.term;
        let before = request.prev_log_id;
        let ids = request.entries.iter().map(|entry| entry.log_id);
        let is_in_order = are_consecutive(before, ids.clone())
            && can_share_a_log(ids.clone().next_back().or(before), request.leader_commit)
            && ids
                .chain(before)
                .chain(request.leader_commit)
                .all(|id| fits_history(id, term, applied));
        if !request.vote.committed || !is_in_order {
            return Err(refuse("no leader can have these entries"));
        }
        let mut new = request
            .entries
            .iter()
            .filter(|entry| Some(entry.log_id.index) > applied.map(|id| id.index));
        new.try_for_each(|entry| self.check_entry(group, entry)).map_err(|why| refuse(&why))
    }

    fn check_entry(&self, group: &RaftGroup, entry: &Entry) -> Result<(), String> {
        match &entry.payload {
            EntryPayload::Membership(members) => {
                group.state_machine().check_membership(members).map_err(|why| why.to_string())
            }
            EntryPayload::Normal(command) if group.id().pinned_to().is_none() => {
                self.check_command(group.id(), command.as_bytes()).map_err(|why| why.to_string())
            }
            EntryPayload::Normal(_) | EntryPayload::Blank => Ok(()),
        }
    }

    /// Checks that this release can read a command of a global group, and that the command brings no false key.
    pub fn check_command(&self, group: &GroupId, command: &[u8]) -> Result<(), CommandFault> {
        if let Some(proof) = ProvenCommand::decode(command).ok().and_then(|command| command.proof) {
            self.check_key(&proof.domain, &proof.key)?;
            let signed =
                usize::try_from(proof.length).ok().and_then(|length| command.get(..length));
            self.check_content(group, signed.unwrap_or(command))?;
            if *group != GroupId::Control {
                return Ok(());
            }
        }
        self.check_content(group, command)
    }

    fn check_content(&self, group: &GroupId, command: &[u8]) -> Result<(), CommandFault> {
        if *group != GroupId::Control {
            return Ok((self.catalog.check_command)(command)?);
        }
        let (change, _) = decode_control_command(command)?;
        list_statements(&change).iter().try_for_each(|statement| self.check_stated_key(statement))
    }

    fn check_stated_key(&self, statement: &DomainStatement) -> Result<(), CommandFault> {
        let is_true = brings_no_false_key(&self.trust.current(), statement);
        is_true.ok_or_else(|| CommandFault::false_key(&statement.domain))
    }

    fn check_key(&self, domain: &str, key: &[u8]) -> Result<(), CommandFault> {
        let is_trusted = is_domain_key(&self.trust.current(), domain, key);
        is_trusted.ok_or_else(|| CommandFault::false_key(domain))
    }

    /// Checks that a command is the sender's to propose.
    pub(crate) fn check_proposal(
        &self,
        group: &GroupId,
        from: &NodeLocation,
        command: &[u8],
    ) -> Result<(), Failure> {
        let checked = match group {
            GroupId::Control | GroupId::Catalog(_)
                if self.control.view().ledger.is_closed(&from.domain) =>
            {
                Err(format!("domain {} is closed", from.domain))
            }
            GroupId::Control => check_control_proposal(from, command, &self.control.view()),
            GroupId::Catalog(_) => (self.catalog.check_proposal)(&from.name, command),
            GroupId::Users { .. } => return Ok(()),
        };
        let checked = checked.and_then(|()| {
            match ProvenCommand::decode(command).ok().and_then(|c| c.proof) {
                Some(proof) if proof.domain != from.domain.as_str() => {
                    Err("the proof is another domain's".to_owned())
                }
                _ => Ok(()),
            }
        });
        checked.map_err(|why| {
            self.refusals.record(RefusalKind::Proposal, group, &from.node_id(), &why)
        })
    }

    /// Returns the signed part of a snapshot's header. A snapshot sets items and models, so it needs the same proof as
    /// the commands that it stands for.
    pub(crate) fn open_snapshot_header<'a>(
        &self,
        group: &RaftGroup,
        from: &NodeId,
        meta: &SnapshotMeta,
        header: &'a [u8],
    ) -> Result<&'a [u8], Failure> {
        let has_proofs = LogVersion::of_membership(meta.last_membership.membership())
            >= LogVersion::LEDGER
            || has_domain_keys(group, &self.catalog);
        if group.id().pinned_to().is_some() || !has_proofs {
            return Ok(header);
        }
        let refuse = |why: &dyn std::fmt::Display| {
            self.refusals.record(RefusalKind::Snapshot, group.id(), from, why)
        };
        let proven = ProvenBytes::verify(group.id(), header).map_err(|why| refuse(&why))?;
        self.check_key(from.domain.as_str(), &proven.key.to_bytes()).map_err(|why| refuse(&why))?;
        tracing::info!(group = %group.id(), %from, "receives a signed snapshot");
        Ok(proven.command)
    }

    /// Checks a snapshot before it replaces the state. Blocks while it reads the file.
    pub(crate) fn check_snapshot(
        &self,
        group: &RaftGroup,
        from: &NodeId,
        vote: &Vote,
        snapshot: &Snapshot,
    ) -> Result<(), Failure> {
        let checked = self.audit_snapshot(group, vote, snapshot);
        checked.map_err(|why| self.refusals.record(RefusalKind::Snapshot, group.id(), from, &why))
    }

    fn audit_snapshot(&self, group: &RaftGroup, vote: &Vote, snapshot: &Snapshot) -> AuditResult {
        let own_ledger = Arc::clone(&self.control.view().shared_ledger);
        let last = snapshot.meta.last_log_id;
        let applied = group.reader().applied_state().last_applied;
        let fits = |id| fits_history(id, vote.leader_id.term, applied);
        if !vote.committed
            || !last.is_some_and(|id| fits(id) && is_within_bound(id.index, (self.clock)()))
        {
            return Err("no leader can have this snapshot".into());
        }
        group.state_machine().check_membership(snapshot.meta.last_membership.membership())?;
        // Raft drops a snapshot that is not ahead of the state.
        if last <= applied || group.id().pinned_to().is_some() || injected_bug!(BelieveSnapshot) {
            return Ok(());
        }
        let mut audit = (*group.id() == GroupId::Control).then(|| SnapshotAudit::new(&own_ledger));
        group.state_machine().inspect_snapshot(snapshot, |row| -> AuditResult {
            if let Some(domain) = find_key_domain(group.id(), row, &self.catalog) {
                self.check_key(domain, &row.value)?;
            } else if let Some(audit) = &mut audit {
                audit.add_row(row)?.iter().try_for_each(|new| self.check_stated_key(new))?;
            }
            Ok(())
        })?;
        Ok(audit.map_or(Ok(()), SnapshotAudit::finish)?)
    }
}

/// Returns whether a domain has ever proven a command to this replica of a global group.
fn has_domain_keys(group: &RaftGroup, catalog: &CatalogRules) -> bool {
    let key_rows: &[DomainKeyRecord] = match group.id() {
        GroupId::Control => &[domain_key_row],
        GroupId::Catalog(_) => catalog.key_rows,
        GroupId::Users { .. } => &[],
    };
    let is_empty = |prefix: &[u8]| {
        group.reader().scan_prefix(prefix, None, 1).is_ok_and(|keys| keys.is_empty())
    };
    key_rows.iter().any(|key_record| !is_empty(&key_record("")))
}

/// Returns the domain whose key a row of a global group holds.
fn find_key_domain<'a>(
    group: &GroupId,
    row: &'a KeyValue,
    catalog: &CatalogRules,
) -> Option<&'a str> {
    match (group, ControlKey::from_bytes(&row.key)) {
        (GroupId::Catalog(_), _) => (catalog.find_key_domain)(row),
        (GroupId::Control, Some(ControlKey::DomainKey(domain))) => Some(domain),
        _ => None,
    }
}

/// The reason why a command may not enter the log of a global group.
#[derive(Debug, thiserror::Error)]
pub enum CommandFault {
    #[error(transparent)]
    Unreadable(#[from] CommandDecodeError),
    #[error(
        "this node's trust.toml does not have that key for domain {0:?}, nor a root that vouches for it"
    )]
    FalseKey(String),
}

impl CommandFault {
    fn false_key(domain: &str) -> Self {
        Self::FalseKey(domain.chars().take(64).collect())
    }
}
