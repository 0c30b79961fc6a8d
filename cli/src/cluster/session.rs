//! The operator's calls to the nodes of a domain.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::NodeName;
use bailiwick_net::grpc::{ChannelFactory, status_to_failure};
use bailiwick_net::tls::{GraceScope, PeerVerifier, is_expired_certificate};
use bailiwick_net::{ExpectedPeer, ProcessIdentity, ProcessRole, TlsCredentials};
use bailiwick_proto::address::HostAddress;
use bailiwick_proto::edge::operation::Action;
use bailiwick_proto::edge::operations_client::OperationsClient;
use bailiwick_proto::edge::{KnownNode, Operation, ReportRequest};
use bailiwick_proto::failure::Failure;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;

use super::args::AccessArgs;
use super::folder::OperatorFolder;
use super::installation::FolderInstallation;
use super::roster::RosterNode;
use super::survey::{ClusterSurvey, choose_survey};
use crate::setup::{OperationError, print_line};

/// Enough for TCP and TLS with a node that is 350 ms away, and for one lost packet in each.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const CALL_TIMEOUT: Duration = Duration::from_secs(20);
/// The life of the certificate that a command makes for itself.
const SESSION_LIFETIME: Duration = Duration::from_secs(3600);
/// The limit of an order that goes through all data.
const LONG_CALL_TIMEOUT: Duration = Duration::from_secs(6 * 3600);
/// The longest wait for the cluster to follow an order. The order holds beyond it.
const WAIT_MAX: Duration = Duration::from_secs(120);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// A statement is tried this long, which outlasts an election.
pub(super) const STATEMENT_TIME_MAX: Duration = Duration::from_secs(20);

const EXPIRY_REMEDY: &str = "check the clocks, then run `bailiwick cluster revive`";

pub(super) struct OperatorSession {
    pub(super) folder: OperatorFolder,
    pub(super) verifier: Arc<PeerVerifier>,
    channels: ChannelFactory,
    first_contact: Option<HostAddress>,
    installation: FolderInstallation,
}

fn with_timeout<T>(message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.set_timeout(CALL_TIMEOUT);
    request
}

fn node_error(address: &HostAddress) -> impl FnOnce(tonic::Status) -> OperationError {
    move |status| OperationError::Node {
        address: address.to_string(),
        failure: status_to_failure(status),
    }
}

fn survey_error(address: &HostAddress, status: tonic::Status) -> OperationError {
    if !is_expired_certificate(&status) {
        return node_error(address)(status);
    }
    OperationError::ExpiredCertificate {
        address: address.to_string(),
        cause: status_to_failure(status).message,
    }
}

/// Returns the address of a node that says why it can't start, and that reason.
fn read_start_failure(error: &OperationError) -> Option<(String, String)> {
    match error {
        OperationError::Node { address, failure } if failure.kind == ErrorKind::Broken => {
            Some((address.clone(), failure.message.clone()))
        }
        OperationError::ExpiredCertificate { address, .. } => {
            Some((address.clone(), format!("its certificate has ended: {EXPIRY_REMEDY}")))
        }
        _ => None,
    }
}

fn load_credentials(folder: &OperatorFolder) -> Result<TlsCredentials, OperationError> {
    let own = folder.home().join("operator");
    if own.is_dir() {
        return Ok(TlsCredentials::load(&own)?);
    }
    create_credentials(folder)
}

fn create_credentials(folder: &OperatorFolder) -> Result<TlsCredentials, OperationError> {
    let identity = format!(
        "spiffe://{}/domain/{}/region/any/operator/root",
        folder.bundle.cluster, folder.domain
    );
    let identity: ProcessIdentity = identity.parse().map_err(OperationError::refused)?;
    let made = folder.load_root()?.create_credentials(&identity, &[], SESSION_LIFETIME)?;
    TlsCredentials::from_der(made).map_err(OperationError::Refused)
}

impl OperatorSession {
    pub(super) fn open(access: &AccessArgs) -> Result<Self, OperationError> {
        let folder = OperatorFolder::open(access)?;
        let credentials = load_credentials(&folder)?;
        Self::with_credentials(access, folder, credentials)
    }

    /// Opens a session by the root key. The operator's own certificate may have ended with the others.
    pub(super) fn open_with_root(access: &AccessArgs) -> Result<Self, OperationError> {
        let folder = OperatorFolder::open(access)?;
        let credentials = create_credentials(&folder)?;
        Self::with_credentials(access, folder, credentials)
    }

    fn with_credentials(
        access: &AccessArgs,
        folder: OperatorFolder,
        credentials: TlsCredentials,
    ) -> Result<Self, OperationError> {
        let installation = FolderInstallation::from_folder(&folder)?;
        let verifier = PeerVerifier::new(&folder.bundle)?;
        let credentials = Arc::new(credentials);
        verifier.add_revocations(&folder.read_roster(&folder.domain)?.revocations());
        let channels = ChannelFactory::new(Arc::clone(&verifier), credentials, CONNECT_TIMEOUT);
        Ok(Self { folder, verifier, channels, first_contact: access.node.clone(), installation })
    }

    /// Also talks to nodes whose certificates have ended. Such a session must send no secret.
    pub(super) fn accept_ended_certificates(&self) {
        self.verifier.begin_grace(self.folder.domain.clone(), GraceScope::AnyKey);
    }

    pub(super) fn domain(&self) -> &str {
        self.folder.domain.as_str()
    }

    pub(super) fn list_contacts(&self) -> Result<Vec<HostAddress>, OperationError> {
        if let FolderInstallation::Isolated(own) = &self.installation {
            return Ok(vec![self.first_contact.clone().unwrap_or_else(|| own.clone())]);
        }
        let known = self.folder.read_roster(&self.folder.domain)?.nodes.into_values();
        Ok(self
            .first_contact
            .clone()
            .into_iter()
            .chain(known.filter_map(|node| node.edge.parse().ok()))
            .collect())
    }

    pub(super) fn any_node(&self) -> ExpectedPeer {
        ExpectedPeer::RoleInDomain(ProcessRole::Node, self.folder.domain.clone())
    }

    fn connect(
        &self,
        address: &HostAddress,
        peer: ExpectedPeer,
    ) -> Result<OperationsClient<Channel>, OperationError> {
        self.installation.check_contact(address)?;
        Ok(OperationsClient::new(self.channels.create_channel(address.clone(), peer)?))
    }

    pub(super) async fn ask(&self, address: HostAddress) -> Result<ClusterSurvey, OperationError> {
        let answer = self
            .connect(&address, self.any_node())?
            .get_report(with_timeout(ReportRequest {}))
            .await;
        let mut report = answer.map_err(|status| survey_error(&address, status))?.into_inner();
        Ok(ClusterSurvey {
            source: address,
            status: report.status.take().unwrap_or_default(),
            report,
        })
    }

    /// Asks all known nodes.
    pub(super) async fn fetch_report(&self) -> Result<ClusterSurvey, OperationError> {
        self.ask_all(self.list_contacts()?, &mut BTreeMap::new()).await
    }

    /// Asks these nodes. The answer of one that is ready counts, and of those the one that reaches most others.
    ///
    /// A node that can't start is silent to its peers, but may answer its operator. `start_failures` gets its reason
    /// under its address.
    pub(super) async fn ask_all(
        &self,
        contacts: Vec<HostAddress>,
        start_failures: &mut BTreeMap<String, String>,
    ) -> Result<ClusterSurvey, OperationError> {
        if contacts.is_empty() {
            return Err(OperationError::refused(
                "no node is known: name one with --node HOST:7100",
            ));
        }
        // If the folder may call none of these nodes, report that instead of a failed connection.
        if contacts.iter().all(|node| self.installation.check_contact(node).is_err()) {
            contacts.iter().try_for_each(|node| self.installation.check_contact(node))?;
        }
        let asked: FuturesUnordered<_> = contacts.into_iter().map(|node| self.ask(node)).collect();
        let asked = asked.inspect(|answer| {
            start_failures.extend(answer.as_ref().err().and_then(read_start_failure));
        });
        let survey = choose_survey(asked).await.map_err(|last| {
            let remedy = if matches!(last, Some(OperationError::ExpiredCertificate { .. })) {
                EXPIRY_REMEDY
            } else {
                "check that one runs, or name it with --node"
            };
            let last = last.map(|error| error.to_string()).unwrap_or_default();
            OperationError::refused(format!(
                "no node of {} answers ({last}): {remedy}",
                self.domain()
            ))
        })?;
        self.remember(&survey);
        Ok(survey)
    }

    /// Keeps the roster current. A folder that can't be written still serves.
    fn remember(&self, survey: &ClusterSurvey) {
        self.verifier.add_revocations(&survey.report.revocations);
        let nodes = self.own_nodes(survey).cloned().map(|node| {
            let KnownNode { name, region, peer_address: peers, edge_address: edge, .. } = node;
            (name, RosterNode { region, peers, edge })
        });
        let written = self.folder.update_roster(|roster| {
            roster.is_founded = true;
            // After a restore, the ledger has the addresses of the lost nodes for a moment.
            let source = survey.source.to_string();
            let answered =
                roster.nodes.extract_if(.., |_, node| node.edge == source).collect::<Vec<_>>();
            roster.nodes.extend(nodes.chain(answered));
            roster.add_revocations(&survey.report.revocations);
        });
        if let Err(error) = written {
            tracing::warn!(%error, "the addresses and revocations are not remembered");
        }
    }

    pub(super) fn own_nodes<'a>(
        &'a self,
        survey: &'a ClusterSurvey,
    ) -> impl Iterator<Item = &'a KnownNode> {
        survey.report.nodes.iter().filter(|node| node.domain == self.domain())
    }

    pub(super) fn find_node<'a>(
        &'a self,
        survey: &'a ClusterSurvey,
        name: &NodeName,
    ) -> Result<&'a KnownNode, OperationError> {
        self.own_nodes(survey).find(|node| node.name == name.as_str()).ok_or_else(|| {
            let names = self
                .own_nodes(survey)
                .map(|node| node.name.as_str())
                .collect::<Vec<_>>()
                .join(", ");
            OperationError::refused(format!(
                "domain {} has no node {name}, only {names}",
                self.domain()
            ))
        })
    }

    /// Returns a node of the domain that is ready and not drained, other than `except`.
    pub(super) fn find_working_node<'a>(
        &'a self,
        survey: &'a ClusterSurvey,
        except: Option<&NodeName>,
    ) -> Result<&'a KnownNode, OperationError> {
        let is_other = |name: &str| except.is_none_or(|except| except.as_str() != name);
        let working = survey
            .statuses_in(self.domain())
            .find(|node| node.ready && !node.draining && is_other(&node.node));
        let node = working
            .and_then(|working| self.own_nodes(survey).find(|node| node.name == working.node));
        node.ok_or_else(|| {
            OperationError::refused(format!(
                "no node of {} is ready: see `bailiwick status`",
                self.domain()
            ))
        })
    }

    pub(super) async fn send(
        &self,
        address: &HostAddress,
        peer: ExpectedPeer,
        action: Action,
    ) -> Result<Vec<String>, OperationError> {
        use Action::{AdoptDecisions, Backup, CloseDomain, CountDue, Expire, Rewrite};
        let is_long = matches!(
            action,
            CountDue(_) | Expire(_) | Rewrite(_) | AdoptDecisions(_) | Backup(_) | CloseDomain(_)
        );
        let mut request = with_timeout(Operation { action: Some(action) });
        if is_long {
            request.set_timeout(LONG_CALL_TIMEOUT);
        }
        let answer = self.connect(address, peer)?.apply(request).await;
        answer.map(|answer| answer.into_inner().lines).map_err(node_error(address))
    }

    /// Gives one node an order, and prints its answer.
    pub(super) async fn apply_at(
        &self,
        node: &KnownNode,
        action: Action,
    ) -> Result<(), OperationError> {
        self.send_to(node, action).await.map(|lines| {
            for line in lines {
                print_line(line);
            }
        })
    }

    /// Gives one node an order. Orders carry keys, so no other node may answer at its address.
    pub(super) async fn send_to(
        &self,
        node: &KnownNode,
        action: Action,
    ) -> Result<Vec<String>, OperationError> {
        let exactly = ExpectedPeer::Exactly(ProcessIdentity {
            cluster: self.folder.bundle.cluster.clone(),
            domain: self.folder.domain.clone(),
            region: node.region.parse().map_err(OperationError::refused)?,
            role: ProcessRole::Node,
            name: node.name.parse().map_err(OperationError::refused)?,
        });
        self.send(&node.edge_address.parse().map_err(OperationError::refused)?, exactly, action)
            .await
    }

    /// Gives all nodes of the domain an order. One that fails does not keep it from the others.
    pub(super) async fn apply_everywhere(
        &self,
        survey: &ClusterSurvey,
        action: &Action,
    ) -> Result<(), OperationError> {
        let orders = self.own_nodes(survey).map(async |node| {
            let error = self.apply_at(node, action.clone()).await.err()?;
            Some(format!("{} at {error}", node.name))
        });
        let failed: Vec<_> =
            futures::future::join_all(orders).await.into_iter().flatten().collect();
        if failed.is_empty() {
            Ok(())
        } else {
            Err(OperationError::refused(format!(
                "mend these nodes, and run the command again:\n  {}",
                failed.join("\n  ")
            )))
        }
    }

    /// Puts an order into the ledger, through any node.
    pub(super) async fn state(&self, action: Action) -> Result<(), OperationError> {
        let deadline = Instant::now() + STATEMENT_TIME_MAX;
        loop {
            let source = self.fetch_report().await?.source;
            match self.send(&source, self.any_node(), action.clone()).await {
                Ok(_) if matches!(action, Action::RevokeName(_) | Action::RevokeKey(_)) => {
                    // That node knows of the revocation, even if the others don't yet.
                    if let Ok(survey) = &self.ask(source).await {
                        self.remember(survey);
                    }
                    return Ok(());
                }
                Err(OperationError::Node {
                    failure: Failure { kind: ErrorKind::Unavailable | ErrorKind::Uncertain, .. },
                    ..
                }) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
                done => return done.map(drop),
            }
        }
    }

    /// Waits until `find_obstacle` finds none.
    pub(super) async fn wait_until(
        &self,
        find_obstacle: impl Fn(&ClusterSurvey) -> Option<String>,
    ) -> Result<(), OperationError> {
        let deadline = Instant::now() + WAIT_MAX;
        let mut told = String::new();
        while let Some(obstacle) = find_obstacle(&self.fetch_report().await?) {
            if Instant::now() > deadline {
                return Err(OperationError::refused(format!(
                    "{obstacle}: see `bailiwick status`, then run the command again"
                )));
            }
            if obstacle != told {
                eprintln!("waiting: {obstacle}");
                told = obstacle;
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}
