//! `bailiwick cluster revive`: new certificates for a domain that was off until its own ended.
//!
//! The command certifies the keys that the nodes have, so it needs no quorum and copies no file. It cannot call a
//! router. So the nodes accept its ended certificate for an hour, and it renews as usual.

use std::collections::BTreeMap;
use std::time::Duration;

use bailiwick_base::clock::system_clock;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use bailiwick_net::certificates::{CertificateAuthority, CertificateDetails};
use bailiwick_net::pki::CA_KEY_FILE;
use bailiwick_net::{ExpectedPeer, ProcessIdentity, ProcessRole};
use bailiwick_proto::address::HostAddress;
use bailiwick_proto::edge::operation::Action;
use bailiwick_proto::edge::{ClusterReport, Credentials};
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::OperatorSession;
use super::args::AccessArgs;
use super::folder::OperatorFolder;
use super::session::POLL_INTERVAL;
use super::survey::ClusterSurvey;
use crate::setup::{OperationError, print_line};

/// The time for revived nodes to dial each other again, and to elect.
const QUORUM_WAIT_MAX: Duration = Duration::from_secs(60);

/// A node that has its new certificate.
struct RevivedNode {
    identity: ProcessIdentity,
    address: HostAddress,
    was_issuer: bool,
}

/// The revival of one domain, between its two steps.
struct DomainRevival {
    access: AccessArgs,
    issuer: Credentials,
    nodes: Vec<RevivedNode>,
    failures: Vec<String>,
}

/// Revives the named domain, or each one whose root key the folder has.
pub(super) async fn revive_domains(access: &AccessArgs) -> Result<(), OperationError> {
    let mut domains = access.for_each_domain();
    let has_root = |access: &AccessArgs| {
        OperatorFolder::open(access).is_ok_and(|folder| folder.home().join(CA_KEY_FILE).exists())
    };
    if domains.iter().any(has_root) {
        domains.retain(has_root);
    }
    // The ledger's quorum spans domains, so all get their certificates first.
    let mut revivals = Vec::new();
    for access in domains {
        revivals.push(DomainRevival::certify_nodes(access).await?);
    }
    let mut failures = Vec::new();
    for revival in revivals {
        let installed = revival.install_issuer().await;
        failures.extend(revival.failures);
        failures.extend(installed.err().map(|error| error.to_string()));
    }
    if !failures.is_empty() {
        let failures = failures.join("\n  ");
        return Err(OperationError::refused(format!(
            "not all is revived. Check that these nodes run, and their clocks; then run the command again:\n  {failures}"
        )));
    }
    print_line("Routers that run within an hour renew by themselves. Now see `bailiwick status`.");
    Ok(())
}

/// Returns whether most of the ledgers that know `name` have admitted this key. One may be old, or a thief's.
fn is_admitted<'a>(
    reports: impl Iterator<Item = &'a ClusterReport>,
    name: &str,
    key: &[u8],
) -> bool {
    let known: Vec<_> = reports.filter_map(|report| report.admitted_keys.get(name)).collect();
    2 * known.iter().filter(|it| it.as_slice() == key).count() > known.len()
}

impl DomainRevival {
    async fn certify_nodes(access: AccessArgs) -> Result<Self, OperationError> {
        let session = OperatorSession::open_with_root(&access)?;
        session.accept_ended_certificates();
        let issuer = session.create_issuer()?;
        let signer = CertificateAuthority::from_issuer(&issuer)?;
        let mut revival = Self { access, issuer, nodes: Vec::new(), failures: Vec::new() };
        let surveys = match session.fetch_report().await {
            Ok(first) => revival.ask_members(&session, first).await,
            Err(error) => {
                revival.failures.push(error.to_string());
                return Ok(revival);
            }
        };
        for survey in &surveys {
            match session.revive_node(&signer, survey, &surveys).await {
                Ok(node) => {
                    print_line(format_args!("{} has a new certificate.", node.identity.name));
                    revival.nodes.push(node);
                }
                Err(error) => revival.failures.push(error.to_string()),
            }
        }
        Ok(revival)
    }

    /// Returns one answer of each node that `first` names.
    async fn ask_members(
        &mut self,
        session: &OperatorSession,
        first: ClusterSurvey,
    ) -> Vec<ClusterSurvey> {
        let addresses = session.own_nodes(&first).filter_map(|node| node.edge_address.parse().ok());
        let answers = join_all(addresses.map(|address| session.ask(address))).await;
        let mut surveys = BTreeMap::new();
        for answer in answers.into_iter().chain([Ok(first)]) {
            match answer {
                Ok(survey) => {
                    session.verifier.add_revocations(&survey.report.revocations);
                    surveys.entry(survey.report.certificate.clone()).or_insert(survey);
                }
                Err(error) => self.failures.push(error.to_string()),
            }
        }
        surveys.into_values().collect()
    }

    async fn install_issuer(&self) -> Result<(), OperationError> {
        let Some(node) = self.nodes.iter().min_by_key(|node| !node.was_issuer) else {
            return Ok(());
        };
        // This session accepts no ended certificate, so only the holder of an admitted key gets the secret.
        let session = OperatorSession::open_with_root(&self.access)?;
        let name = &node.identity.name;
        let deadline = Instant::now() + QUORUM_WAIT_MAX;
        loop {
            let peer = ExpectedPeer::Exactly(node.identity.clone());
            let order = Action::InstallIssuer(self.issuer.clone());
            let Err(error) = session.send(&node.address, peer, order).await else { break };
            let is_final = matches!(&error, OperationError::Node { failure, .. } if failure.kind == ErrorKind::Invalid);
            if is_final || Instant::now() > deadline {
                return Err(OperationError::refused(format!(
                    "the ledger does not name the issuing key of {name} yet ({error}): that needs most voters of `control`"
                )));
            }
            sleep(POLL_INTERVAL).await;
        }
        print_line(format_args!("{name} has a new issuing key for three years."));
        Ok(())
    }
}

impl OperatorSession {
    async fn revive_node(
        &self,
        signer: &CertificateAuthority,
        survey: &ClusterSurvey,
        all: &[ClusterSurvey],
    ) -> Result<RevivedNode, OperationError> {
        let report = &survey.report;
        let address = survey.source.clone();
        let refuse = |message: &str| OperationError::refused(format!("{address}: {message}"));
        let old = CertificateDetails::from_der(&report.certificate)
            .ok_or_else(|| refuse("it runs an earlier release: start it with this one"))?;
        let shown = ProcessIdentity::from_certificate(&report.certificate.as_slice().into())
            .map_err(OperationError::refused)?;
        let domain = self.folder.domain.clone();
        let identity = ProcessIdentity { domain, role: ProcessRole::Node, ..shown };
        if !is_admitted(all.iter().map(|it| &it.report), identity.name.as_str(), &old.key_hash()) {
            return Err(refuse(
                "its key has not joined by the latest invitation for its name: invite it again, or use `bailiwick pki issue`",
            ));
        }
        // An earlier beginning could fall under a revocation of the name.
        let earliest =
            if old.not_before <= system_clock() { old.not_before } else { UnixMillis(0) };
        let lifetime = Duration::from_secs(report.certificate_seconds);
        let new = signer.certify_key(&identity, &old.public_key, earliest, lifetime)?;
        self.send(&address, ExpectedPeer::Exactly(identity.clone()), Action::Revive(new)).await?;
        let was_issuer = report.issuer.as_ref().is_some_and(|it| it.address == address.to_string());
        Ok(RevivedNode { identity, address, was_issuer })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replaced_machine_that_vouches_for_itself_is_outvoted() {
        let ledger_with = |key: u8| ClusterReport {
            admitted_keys: [("a".into(), vec![key])].into(),
            ..ClusterReport::default()
        };
        let reports = [ledger_with(1), ledger_with(2), ledger_with(2), ClusterReport::default()];
        assert!(is_admitted(reports.iter(), "a", &[2]));
        assert!(!is_admitted(reports.iter(), "a", &[1]));
        assert!(!is_admitted(reports.iter().take(2), "a", &[1]));
        assert!(!is_admitted(reports.iter(), "b", &[2]));
    }
}
