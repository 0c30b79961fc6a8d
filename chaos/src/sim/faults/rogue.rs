//! A node of `us`, with its true certificate and keys, sends a node of `eu` all that it may not send. The victim must
//! count a refusal each time, and nothing may change for it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::GroupId;
use bailiwick_ledger::{DomainSigner, SigningKey};
use bailiwick_node::start::NodeComponents;
use bailiwick_node_cluster::authority::MessageGate;
use bailiwick_node_cluster::peer_rpc::PeerNetworkFactory;
use bailiwick_node_cluster::proofs::RefusalKind;
use bailiwick_node_cluster::replication::RaftGroup;
use bailiwick_node_ranking::catalog::read_item;
use bailiwick_proto::store::control_record::Row;
use bailiwick_proto::store::{ControlRecord, LedgerEntry};
use bailiwick_proto::validate::AttributeAccess;
use bailiwick_raft::store::blocking::BlockingExecutor;
use bailiwick_raft::types::{
    EncodedCommand, Entry, GroupMember, LogId, LogVersion, Membership, TypeConfig, Vote,
};
use bytes::Bytes;
use openraft::EntryPayload;
use openraft::async_runtime::WatchReceiver as _;
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2 as _};
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use prost::Message as _;
use tokio::time::{sleep, timeout};

use super::false_snapshot::forge_snapshot;
use super::forgeries::{
    FORGED_ITEM, false_statement, loggable_commands, takeover_pack, unloggable_commands,
};
use super::{FaultInjector, SimCluster, SimError};
use crate::sim::checks::{OWN_DOMAIN_ONLY, recovers};
use crate::sim::node::read_clock;

const ROGUE: &str = "us-east-1";
/// A node of `us` that does not vote in the global groups.
const ROGUE_LEARNER: &str = "us-east-3";
const VICTIM: &str = "eu-west-1";
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

type RaftClient = <PeerNetworkFactory as RaftNetworkFactory<TypeConfig>>::Network;

fn call_option() -> RPCOption {
    RPCOption::new(CALL_TIMEOUT)
}

fn present_vote(group: &RaftGroup) -> Vote {
    group.raft().metrics().borrow_watched().vote
}

impl FaultInjector {
    pub(super) async fn go_rogue(&mut self, cluster: &SimCluster) -> Result<(), SimError> {
        recovers::check(cluster).await.map_err(SimError::Component)?;
        let attack = RogueAttack { cluster, victim: find_parts(cluster, VICTIM)? };
        let before = attack.describe_victim()?;
        let outcome = attack.run().await;
        let change =
            (attack.describe_victim()? != before).then(|| "the state of eu has changed".to_owned());
        for message in outcome.err().map(|error| error.to_string()).into_iter().chain(change) {
            self.observer.record_violation(OWN_DOMAIN_ONLY, message);
        }
        Ok(())
    }
}

fn find_parts<'a>(cluster: &'a SimCluster, node: &str) -> Result<&'a NodeComponents, SimError> {
    let down = || SimError::Component(format!("{node} is down"));
    Ok(cluster.find_node(node)?.core().ok_or_else(down)?.components())
}

struct RogueAttack<'a> {
    cluster: &'a SimCluster,
    victim: &'a NodeComponents,
}

impl RogueAttack<'_> {
    async fn run(&self) -> Result<(), SimError> {
        for group in [GroupId::Control, GroupId::Catalog(0)] {
            self.cluster.hand_over(&*self.cluster.find_group(VICTIM, &group)?).await?;
            self.impersonate(&group).await?;
        }
        let signer = &find_parts(self.cluster, ROGUE)?.control_client.signer;
        let audience = self.victim.control.view().ledger.audience(self.victim.context.domain());
        let commands = loggable_commands(signer, &audience)?;
        if let Some((group, command)) = commands.first() {
            let group = self.cluster.find_group(ROGUE, group)?;
            self.expect_refusal(
                RefusalKind::Proposal,
                group.propose(command.clone().into(), CALL_TIMEOUT),
            )
            .await?;
        }
        for (group, command) in commands {
            let leading = self.cluster.find_group(ROGUE, &group)?;
            self.cluster.hand_over(&leading).await?;
            self.expect_refusal(
                RefusalKind::Command,
                leading.raft().client_write(EncodedCommand::new(command)),
            )
            .await?;
        }
        for (group, command) in unloggable_commands()? {
            self.append_as_leader(&group, EntryPayload::Normal(EncodedCommand::new(command)), 1)
                .await?;
        }
        self.append_as_leader(&GroupId::Control, EntryPayload::Blank, 7).await?;
        self.send_catalog_without_key().await?;
        let encode = |row| Bytes::from(ControlRecord { format: 1, row: Some(row) }.encode_to_vec());
        self.send_snapshot(|rows| {
            drop(rows.insert("pEU-DE".into(), encode(Row::Pack(takeover_pack()))))
        })
        .await?;
        let position = self.victim.control.view().ledger.position();
        let entry_key =
            |position: u64| Bytes::from([b"s".as_slice(), &position.to_be_bytes()].concat());
        self.send_snapshot(|rows| drop(rows.remove(&entry_key(position)))).await?;
        let entry =
            LedgerEntry { statement: Some(false_statement(signer)), ..LedgerEntry::default() };
        self.send_snapshot(|rows| {
            drop(rows.insert(entry_key(position + 1), encode(Row::Entry(entry))))
        })
        .await
    }

    /// Returns all that the attack is after.
    fn describe_victim(&self) -> Result<String, SimError> {
        let view = self.victim.control.view();
        let catalog = self.cluster.find_group(VICTIM, &GroupId::Catalog(0))?;
        let item = read_item(
            catalog.reader(),
            &FORGED_ITEM.parse().map_err(SimError::from_error)?,
            AttributeAccess::Full,
            read_clock(self.cluster.began),
        );
        let law = (view.ledger.pack_sources(u32::MAX), view.ledger.report_suspensions());
        Ok(format!(
            "{:?}",
            (law, &view.nodes, &view.domains, (&view.shared_learning, &view.domain_learning), item)
        ))
    }

    async fn expect_refusal(
        &self,
        kind: RefusalKind,
        attempt: impl Future,
    ) -> Result<(), SimError> {
        let before = self.victim.refusals.get(kind);
        let counted = timeout(CALL_TIMEOUT, async {
            drop(attempt.await);
            while self.victim.refusals.get(kind) == before {
                sleep(Duration::from_millis(10)).await;
            }
        });
        let missing = |_| {
            SimError::Component(format!(
                "{VICTIM} counted no refusal of kind {kind:?} after {before}"
            ))
        };
        counted.await.map_err(missing)?;
        self.cluster.trace.add_line(format_args!("  refused: {kind:?}"));
        Ok(())
    }

    /// Connects to the victim as the Raft of `sender` would.
    async fn connect(&self, sender: &str, group: &GroupId) -> Result<RaftClient, SimError> {
        let signer = Arc::clone(&find_parts(self.cluster, sender)?.control_client.signer);
        self.connect_with_key(sender, group, signer).await
    }

    async fn connect_with_key(
        &self,
        sender: &str,
        group: &GroupId,
        signer: Arc<DomainSigner>,
    ) -> Result<RaftClient, SimError> {
        let parts = find_parts(self.cluster, sender)?;
        let bundle = &self.cluster.find_node(sender)?.setup().bundle;
        let gate = MessageGate::new(
            bailiwick_net::SharedTrust::new((**bundle).clone()),
            Arc::default(),
            Arc::default(),
            bailiwick_node::start::global_machine::CATALOG_RULES,
            Arc::clone(&parts.context.clock),
        );
        let mut factory = PeerNetworkFactory::new(
            Arc::clone(&parts.mesh),
            group.clone(),
            BlockingExecutor::Inline,
            Arc::new(gate),
            signer,
        );
        let member =
            GroupMember::new(self.victim.context.identity.to_node_location(), LogVersion::NEWEST);
        Ok(factory.new_client(self.raft_id(VICTIM)?, &member).await)
    }

    fn raft_id(&self, node: &str) -> Result<u64, SimError> {
        Ok(*self.cluster.find_group(node, &GroupId::Control)?.raft().node_id())
    }

    /// Sends each kind of message as another member, as nobody, as a learner, and with the last term there is.
    async fn impersonate(&self, group: &GroupId) -> Result<(), SimError> {
        let replica = self.cluster.find_group(VICTIM, group)?;
        let next_term = present_vote(&replica).leader_id.term + 1;
        for (sender, id, term, kind) in [
            (ROGUE, self.raft_id("eu-north-2")?, next_term, RefusalKind::Sender),
            (ROGUE, 4711, next_term, RefusalKind::Sender),
            (ROGUE_LEARNER, self.raft_id(ROGUE_LEARNER)?, next_term, RefusalKind::Sender),
            (ROGUE, self.raft_id(ROGUE)?, u64::MAX, RefusalKind::Term),
        ] {
            replica.read_barrier(CALL_TIMEOUT).await.map_err(SimError::from_error)?;
            let mut client = self.connect(sender, group).await?;
            let vote = Vote::new_committed(term, id);
            let request = || VoteRequest::new(Vote::new(term, id), None);
            self.expect_refusal(kind, client.pre_vote(request(), call_option())).await?;
            self.expect_refusal(kind, client.vote(request(), call_option())).await?;
            let append = AppendEntriesRequest {
                vote,
                prev_log_id: None,
                entries: Vec::new(),
                leader_commit: None,
            };
            self.expect_refusal(kind, client.append_entries(append, call_option())).await?;
            let transfer = TransferLeaderRequest::new(vote, id, None);
            self.expect_refusal(kind, client.transfer_leader(transfer, call_option())).await?;
            let replica = self.cluster.find_group(sender, group)?;
            let snapshot = forge_snapshot(&replica, |_| {}).map_err(SimError::from_error)?;
            self.expect_refusal(
                kind,
                client.full_snapshot(vote, snapshot, std::future::pending(), call_option()),
            )
            .await?;
        }
        Ok(())
    }

    /// Sends one entry that stands `step` positions after the entry before it.
    async fn append_as_leader(
        &self,
        group: &GroupId,
        payload: EntryPayload<EncodedCommand, Membership>,
        step: u64,
    ) -> Result<(), SimError> {
        let leading = self.cluster.find_group(ROGUE, group)?;
        // It stands far ahead, since users go on writing.
        let prev_log_id = leading
            .reader()
            .applied_state()
            .last_applied
            .map(|id| LogId { index: id.index + 100, ..id });
        let entries: Vec<_> = prev_log_id
            .map(|id| Entry { log_id: LogId { index: id.index + step, ..id }, payload })
            .into_iter()
            .collect();
        let request = AppendEntriesRequest {
            vote: present_vote(&leading),
            prev_log_id,
            entries,
            leader_commit: None,
        };
        let mut client = self.connect(ROGUE, group).await?;
        self.expect_refusal(RefusalKind::Entries, client.append_entries(request, call_option()))
            .await
    }

    /// Sends an empty catalog, as a leader would that has a certificate and lacks its domain's key.
    async fn send_catalog_without_key(&self) -> Result<(), SimError> {
        let leading = self.cluster.find_group(ROGUE, &GroupId::Catalog(0))?;
        let snapshot = forge_snapshot(&leading, BTreeMap::clear).map_err(SimError::from_error)?;
        let signer = DomainSigner::new(
            "us".parse().map_err(SimError::from_error)?,
            SigningKey::from_seed(&[9; 32]),
        );
        let mut client = self.connect_with_key(ROGUE, leading.id(), Arc::new(signer)).await?;
        let sent = client.full_snapshot(
            present_vote(&leading),
            snapshot,
            std::future::pending(),
            call_option(),
        );
        self.expect_refusal(RefusalKind::Snapshot, sent).await
    }

    async fn send_snapshot(
        &self,
        edit: impl FnOnce(&mut BTreeMap<Bytes, Bytes>),
    ) -> Result<(), SimError> {
        let leading = self.cluster.find_group(ROGUE, &GroupId::Control)?;
        let snapshot = forge_snapshot(&leading, edit).map_err(SimError::from_error)?;
        let mut client = self.connect(ROGUE, &GroupId::Control).await?;
        let sent = client.full_snapshot(
            present_vote(&leading),
            snapshot,
            std::future::pending(),
            call_option(),
        );
        self.expect_refusal(RefusalKind::Snapshot, sent).await
    }
}
