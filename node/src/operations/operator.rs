//! The calls of a domain's operators. [`crate::start`] lets only their certificates through.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::NodeId;
use bailiwick_ledger::{LedgerRefusal, OwnersFile};
use bailiwick_net::grpc::PeerInfo;
use bailiwick_net::renewal::ProcessCertificates;
use bailiwick_node_users::crypto::SecretKey;
use bailiwick_proto::edge::operation::Action;
use bailiwick_proto::edge::operations_server::Operations;
use bailiwick_proto::edge::{
    ClusterReport, EpochKey, KnownNode, Operation, OperationAnswer, ReportRequest, TakeOver,
    TrustedDomain,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::MachineChange;
use bailiwick_proto::store::machine_change::Change;
use bailiwick_proto::store::statement_body::Content;
use bailiwick_raft::types::LogVersion;
use tonic::{Request, Response, Status};

use crate::service::grpc_service::grpc_service;
use crate::service::{ClusterService, LawRollout, UserService};
use crate::upkeep::{RewritePace, Upkeep};

/// Commands act on a report, so a busy node must not look dead in it.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);

/// Serves operators, and machines that need a certificate.
pub struct OperatorService {
    pub(crate) cluster: Arc<ClusterService>,
    pub(crate) statements: Arc<LawRollout>,
    /// Expiry and rewrite.
    pub upkeep: Arc<Upkeep>,
    pub(crate) users: Arc<UserService>,
}

/// Operators may read the paths and reasons of their own node.
pub(super) fn to_failure(error: impl Display) -> Failure {
    Failure::invalid(error)
}

pub(super) fn caller_of<T>(request: &Request<T>) -> Result<&PeerInfo, Failure> {
    request
        .extensions()
        .get()
        .ok_or_else(|| Failure::new(ErrorKind::Unauthenticated, "the call has no certificate"))
}

pub(super) fn to_content(change: Change) -> Content {
    Content::Machine(MachineChange { change: Some(change) })
}

impl OperatorService {
    /// Does what an operator asks, and returns the result in words, if there is one. Asking twice does no harm.
    ///
    /// # Errors
    /// A [`Failure`] that says what to do.
    pub async fn apply_action(&self, action: Action) -> Result<Vec<String>, Failure> {
        let done = match action {
            Action::CountDue(_) => return Ok(vec![self.upkeep.count_due().await?]),
            Action::RepairLinks(_) => return self.upkeep.repair_links().await,
            Action::Expire(accepts_clock) => return self.expire(accepts_clock).await,
            Action::Rewrite(_) => self.upkeep.rewrite(RewritePace::Now).await,
            Action::AdoptDecisions(name) => self.adopt_decisions(&name).await,
            Action::TakeBackup(claim_id) => return self.take_backup(claim_id).await,
            Action::Backup(order) => return self.handle_backup(order).await,
            Action::CloseDomain(order) => return self.close_domain(&order).await,
            Action::Drain(name) => self.state_change(Change::Drain(name)).await,
            Action::Resume(name) => self.state_change(Change::Resume(name)).await,
            Action::Remove(name) => self.state_change(Change::Remove(name)).await,
            Action::RevokeName(name) => self.state_change(Change::RevokeName(name)).await,
            Action::RevokeKey(key) => self.state_change(Change::RevokeKey(key)).await,
            Action::AddServerKey(mut key) => {
                let ledger = Arc::clone(&self.cluster.control.view().ledger);
                let existing = ledger.list_server_keys(self.cluster.context.domain());
                let tokens = &self.cluster.machine.config.tokens;
                tokens.complete_server_key(&mut key, existing).map_err(to_failure)?;
                self.state_change(Change::AddServerKey(key)).await
            }
            Action::RevokeServerKey(name) => self.state_change(Change::RevokeServerKey(name)).await,
            Action::Revive(new) => self.revive_node(new.chain),
            Action::InstallIssuer(issuer) => self.install_issuer(&issuer).await,
            Action::AddEpoch(key) => self.add_epoch(&key).await,
            Action::AddReceiptKey(key) => self.add_receipt_key(&key),
            Action::UseReceiptKey(number) => self.use_receipt_key(number).await,
            Action::TrustDomain(domain) => self.trust_domain(domain),
            Action::FinalizeUpgrade(_) => {
                self.cluster.machine.upgrade.finalize().map_err(to_failure)
            }
            Action::TakeOver(order) => self.take_over(&order).await,
            Action::StateOwners(text) => match OwnersFile::parse(&text)?
                .domains
                .get(self.cluster.context.domain())
            {
                Some(own) => self.statements.state(Content::FirstStaff(own.to_statement())).await,
                None => Ok(()),
            },
        };
        done.map(|()| Vec::new())
    }

    pub(super) fn require_certificates(&self) -> Result<&ProcessCertificates, Failure> {
        self.cluster
            .machine
            .certificates
            .as_deref()
            .ok_or_else(|| to_failure("this node has no certificates"))
    }

    /// Returns why the ledger would refuse a change, without stating it.
    pub(super) fn check_change(&self, change: Change) -> Result<(), Failure> {
        let statement = self
            .statements
            .client
            .signer
            .sign_statement(to_content(change), (self.cluster.context.clock)());
        match self.cluster.control.view().ledger.judge(&statement) {
            Ok(_) | Err(LedgerRefusal::AlreadyStated) => Ok(()),
            Err(refusal) => Err(refusal.into()),
        }
    }

    pub(super) async fn state_change(&self, change: Change) -> Result<(), Failure> {
        let group = &self.statements.client.group;
        let content = to_content(change);
        // An old view could call a change stated that a later one has undone.
        if !self.cluster.order.takes_content(&content) {
            group.read_barrier(self.cluster.context.time_limits.write_timeout).await?;
        }
        if group.reader().log_version() < LogVersion::MACHINES {
            return Err(Failure::new(
                ErrorKind::Stale,
                "this works after `bailiwick cluster finalize-upgrade`",
            ));
        }
        self.statements.state(content).await
    }

    async fn add_epoch(&self, new: &EpochKey) -> Result<(), Failure> {
        let machine = &self.cluster.machine;
        let key = SecretKey::from_slice(&new.key).map_err(to_failure)?;
        // The key is on disk before any peer hears that this node has it.
        machine.config.key_folder().add_epoch(new.epoch, &key).await.map_err(to_failure)?;
        machine.key_ring.add_epoch(new.epoch, &key).map_err(to_failure)
    }

    fn trust_domain(&self, domain: TrustedDomain) -> Result<(), Failure> {
        let machine = &self.cluster.machine;
        let known = machine.trust.current();
        let certificates = self.require_certificates()?;
        let wider = known.with_entries(&[domain]).map_err(to_failure)?;
        if wider != *known {
            wider.save(&machine.config.trust_dir).map_err(to_failure)?;
            certificates.reload().map_err(to_failure)?;
        }
        Ok(())
    }

    async fn take_over(&self, order: &TakeOver) -> Result<(), Failure> {
        let group = self.cluster.groups.get(&order.group.parse().map_err(to_failure)?);
        let lost: Result<BTreeSet<NodeId>, _> =
            order.lost.iter().map(|node| node.parse()).collect();
        group
            .ok_or_else(|| to_failure("this node has no such group"))?
            .take_over(&lost.map_err(to_failure)?)
            .await
    }

    pub(super) fn list_nodes(&self) -> Vec<KnownNode> {
        let view = self.cluster.control.view();
        let nodes = view.nodes.values().map(|node| KnownNode {
            name: node.site.name.to_string(),
            domain: node.site.domain.to_string(),
            region: node.site.region.to_string(),
            peer_address: node.peer_address.to_string(),
            edge_address: node.edge_address.to_string(),
        });
        nodes.collect()
    }

    /// Returns the state of the whole cluster, as far as its nodes answer.
    pub async fn report(&self) -> ClusterReport {
        let status = Some(self.cluster.cluster_status(STATUS_TIMEOUT).await);
        let view = self.cluster.control.view();
        let domain = self.cluster.context.domain();
        let former =
            view.ledger.issuers_of(domain).iter().rev().skip(1).map(|issuer| issuer.key.clone());
        let former_issuer_keys =
            former.filter(|key| !view.ledger.is_key_revoked(domain, key)).collect();
        let machine = &self.cluster.machine;
        let mut chain =
            machine.certificates.iter().flat_map(|own| own.credentials.certificate_chain());
        ClusterReport {
            status,
            certificate: chain.next().map(|own| own.to_vec()).unwrap_or_default(),
            certificate_seconds: machine.config.cluster.certificate_lifetime.as_secs(),
            admitted_keys: view.ledger.list_admitted_keys(domain),
            nodes: self.list_nodes(),
            issuer: view.issuer_of(domain),
            former_issuer_keys,
            revocations: view
                .ledger
                .revocations()
                .iter()
                .filter(|it| it.domain == domain.as_str())
                .cloned()
                .collect(),
            server_keys: (view.ledger.list_server_keys(domain))
                .map(|key| self.cluster.context.token_verifier.resolve_key_service(key))
                .collect(),
            has_staff: view.ledger.has_staff(domain),
            receipt_key_number: view.ledger.key_number(domain),
            newest_log_version: LogVersion::NEWEST.number(),
            is_ready: self.cluster.unready_reasons().is_empty(),
        }
    }
}

grpc_service!(
    /// `bailiwick cluster` calls these.
    impl Operations for OperatorService {
        async fn get_report(
            &self,
            _: Request<ReportRequest>,
        ) -> Result<Response<ClusterReport>, Status> {
            Ok(Response::new(self.report().await))
        }

        async fn apply(
            &self,
            request: Request<Operation>,
        ) -> Result<Response<OperationAnswer>, Status> {
            let operator = caller_of(&request)?.identity.name.clone();
            let action = request
                .into_inner()
                .action
                .ok_or_else(|| to_failure("this release lacks the operation"))?;
            tracing::info!(%operator, action = describe_action(&action), "an operator acts");
            Ok(Response::new(OperationAnswer { lines: self.apply_action(action).await? }))
        }
    }
);

/// Names an action for the log. Its `Debug` would show keys.
fn describe_action(action: &Action) -> String {
    match action {
        Action::CloseDomain(order) if order.statements.is_empty() => {
            format!("count what {:?} stores", order.domain)
        }
        Action::CloseDomain(order) => format!("close {:?}", order.domain),
        Action::Drain(name) => format!("drain {name:?}"),
        Action::Resume(name) => format!("resume {name:?}"),
        Action::Remove(name) => format!("remove {name:?}"),
        Action::RevokeName(name) => format!("revoke {name:?}"),
        Action::RevokeKey(_) => "revoke a key".into(),
        Action::AddServerKey(key) => format!("add the API key {:?}", key.name),
        Action::RevokeServerKey(name) => format!("revoke the API key {name:?}"),
        Action::Revive(_) => "revive the certificates".into(),
        Action::InstallIssuer(_) => "install an issuing key".into(),
        Action::AddEpoch(new) => format!("add epoch {}", new.epoch),
        Action::AddReceiptKey(new) => format!("add receipt key {}", new.number),
        Action::UseReceiptKey(number) => format!("use receipt key {number}"),
        Action::TrustDomain(new) => format!("trust {:?}", new.domain),
        Action::FinalizeUpgrade(_) => "finalize the upgrade".into(),
        Action::TakeOver(order) => format!("take over {:?}", order.group),
        Action::StateOwners(_) => "state the first policy keys".into(),
        Action::RepairLinks(_) => "repair the links of release 0.6".into(),
        Action::CountDue(_) => "count what is past its time".into(),
        Action::Expire(accepts_clock) => format!("expire; accepts the clock: {accepts_clock}"),
        Action::Rewrite(_) => "rewrite the files".into(),
        Action::AdoptDecisions(name) => format!("copy the decisions of {name:?}"),
        Action::TakeBackup(_) => "take the backup over".to_owned(),
        Action::Backup(order) => format!("backup order {order}"),
    }
}
