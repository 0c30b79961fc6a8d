//! `bailiwick cluster issuer`, `new-epoch`, `new-keys` and `trust`.

use std::time::Duration;

use bailiwick_base::clock::system_clock;
use bailiwick_core::ids::NodeName;
use bailiwick_ledger::{OWNERS_FILE, OwnersFile};
use bailiwick_net::pki::TRUST_DIR;
use bailiwick_node::keys::vouch_for_seed;
use bailiwick_node_users::crypto::SecretKey;
use bailiwick_proto::edge::operation::Action;
use bailiwick_proto::edge::{Credentials, EpochKey, KnownNode};

use super::OperatorSession;
use super::survey::ClusterSurvey;
use crate::setup::{OperationError, print_line, read_or_empty};

const ISSUER_LIFETIME: Duration = Duration::from_secs(3 * 365 * 24 * 60 * 60);

impl OperatorSession {
    pub(super) fn create_issuer(&self) -> Result<Credentials, OperationError> {
        let name = format!("{} {} issuing key", self.folder.bundle.cluster, self.domain());
        Ok(self.folder.load_root()?.create_issuer(&name, ISSUER_LIFETIME)?)
    }

    /// Returns the node with the issuing key if it answers, and else another one that does.
    fn choose_issuer<'a>(
        &'a self,
        survey: &'a ClusterSurvey,
    ) -> Result<&'a KnownNode, OperationError> {
        let present = survey.report.issuer.as_ref().map(|issuer| &issuer.address);
        let living = self.own_nodes(survey).filter(|node| {
            survey.statuses_in(self.domain()).any(|it| it.node == node.name && it.reachable)
        });
        living
            .min_by_key(|node| Some(&node.edge_address) != present)
            .ok_or_else(|| OperationError::refused("no node can take the issuing key"))
    }

    pub(super) async fn appoint_issuer(
        &self,
        name: Option<&NodeName>,
    ) -> Result<(), OperationError> {
        let survey = self.fetch_report().await?;
        let node = match name {
            Some(name) => self.find_node(&survey, name)?,
            None => self.choose_issuer(&survey)?,
        };
        self.apply_at(node, Action::InstallIssuer(self.create_issuer()?)).await?;
        let name = &node.name;
        eprintln!(
            "{name} has a new issuing key for three years. Nodes and routers renew their certificates within seconds."
        );
        Ok(())
    }

    /// Gives another node a new issuing key, if one of the `leaving` nodes has the present one.
    pub(super) async fn hand_issuer_on(
        &self,
        survey: &ClusterSurvey,
        leaving: &[NodeName],
    ) -> Result<(), OperationError> {
        let is_leaving = |name: &str| leaving.iter().any(|left| left.as_str() == name);
        let Some(present) = &survey.report.issuer else { return Ok(()) };
        if !self
            .own_nodes(survey)
            .any(|node| is_leaving(&node.name) && node.edge_address == present.address)
        {
            return Ok(());
        }
        let successor = survey
            .statuses_in(self.domain())
            .find(|node| node.reachable && !is_leaving(&node.node));
        let successor = successor
            .ok_or_else(|| OperationError::refused("no other node can take the issuing key"))?;
        let successor: NodeName = successor.node.parse().map_err(OperationError::refused)?;
        self.appoint_issuer(Some(&successor)).await?;
        // The disk that leaves could otherwise make nodes for years.
        self.state(Action::RevokeKey(present.key.clone())).await?;
        eprintln!("The former issuing key is revoked.");
        Ok(())
    }

    /// A node that misses a key can't do its work once the others use it.
    fn require_all_nodes(&self, survey: &ClusterSurvey) -> Result<(), OperationError> {
        match survey.statuses_in(self.domain()).find(|node| node.newest_key_epoch.is_none()) {
            Some(silent) => Err(OperationError::refused(format!(
                "{} does not answer: start or remove it first",
                silent.node
            ))),
            None => Ok(()),
        }
    }

    /// Returns the number of the next receipt key, which the folder then has.
    fn prepare_receipt_key(&self, survey: &ClusterSurvey) -> Result<u32, OperationError> {
        let folder = self.folder.key_folder();
        let in_use = survey.report.receipt_key_number;
        let newest = folder.read_receipt_keys()?.pop().unwrap_or_default();
        if newest.number < in_use {
            return Err(OperationError::refused(format!(
                "the nodes have a newer key than {}: copy receipt-{in_use}.key there first",
                folder.dir.display()
            )));
        }
        // A command that was cut off resumes with its key, unless a node that may have it was revoked since.
        let is_unspoiled = survey.report.revocations.iter().all(|it| it.at_ms < newest.made_ms);
        if newest.number > in_use && is_unspoiled {
            return Ok(newest.number);
        }
        let root = self.folder.load_root()?;
        let number = newest.number + 1;
        let new =
            vouch_for_seed(&root, self.domain(), number, &SecretKey::generate()?, system_clock())?;
        Ok(folder.add_receipt_key(&new).map(|()| number)?)
    }

    pub(super) async fn replace_keys(&self) -> Result<(), OperationError> {
        let survey = self.fetch_report().await?;
        let folder = self.folder.key_folder();
        self.require_all_nodes(&survey)?;
        let number = self.prepare_receipt_key(&survey)?;
        for key in folder.read_receipt_keys()? {
            self.apply_everywhere(&survey, &Action::AddReceiptKey(key)).await?;
        }
        self.state(Action::UseReceiptKey(number)).await?;
        // Each node answers once it has the statement.
        self.apply_everywhere(&survey, &Action::UseReceiptKey(number)).await?;
        print_line(format_args!(
            "All nodes of {} sign with receipt key {number}, and the cluster has a new secret. Back up {} again.",
            self.domain(),
            folder.dir.display()
        ));
        Ok(())
    }

    pub(super) async fn spread_epoch(&self) -> Result<(), OperationError> {
        let survey = self.fetch_report().await?;
        let folder = self.folder.key_folder();
        let newest = folder.read_epochs().await?.into_keys().next_back().unwrap_or_default();
        let nodes = || survey.statuses_in(self.domain());
        if let Some(ahead) = nodes().find(|node| node.newest_key_epoch() > newest) {
            let message = format!(
                "{} has a newer epoch than {}: copy its file there first",
                ahead.node,
                folder.dir.display()
            );
            return Err(OperationError::refused(message));
        }
        self.require_all_nodes(&survey)?;
        let epoch = if nodes().all(|node| node.newest_key_epoch() == newest) {
            folder.create_epoch().await?
        } else {
            newest
        };
        for (epoch, key) in folder.read_epochs().await? {
            let key = key.expose_secret().to_vec();
            self.apply_everywhere(&survey, &Action::AddEpoch(EpochKey { epoch, key })).await?;
        }
        self.wait_until(|survey| {
            let late = survey.statuses_in(self.domain()).find(|node| node.key_epoch() < epoch);
            late.map(|node| format!("{} has not heard that all have epoch {epoch}", node.node))
        })
        .await?;
        print_line(format_args!(
            "All nodes wrap new keys under epoch {epoch}. Back up {} again.",
            folder.dir.display()
        ));
        print_line(
            "The next daily scan gives each user a new data key. `bailiwick cluster compact` does so now.",
        );
        Ok(())
    }

    /// Gives all nodes of the domain the folder's trust bundle.
    pub(super) async fn send_trust(&self) -> Result<(), OperationError> {
        let survey = self.fetch_report().await?;
        for entry in self.folder.bundle.to_entries() {
            self.apply_everywhere(&survey, &Action::TrustDomain(entry)).await?;
        }
        Ok(())
    }

    pub(super) async fn spread_trust(&self) -> Result<(), OperationError> {
        self.send_trust().await?;
        let names = self
            .folder
            .bundle
            .domains
            .keys()
            .map(|domain| domain.as_str())
            .collect::<Vec<_>>()
            .join(", ");
        print_line(format_args!("The nodes and routers of {} trust {names}.", self.domain()));
        let owners = read_or_empty(&self.folder.dir.join(TRUST_DIR).join(OWNERS_FILE))?;
        let file = OwnersFile::parse(&owners)
            .map_err(|why| OperationError::refused(format!("{OWNERS_FILE}: {why}")))?;
        let Some(own) = file.domains.get(&self.folder.domain) else { return Ok(()) };
        self.state(Action::StateOwners(owners)).await?;
        if !own.keys.is_empty() {
            print_line(format_args!(
                "Domain {} has policy keys. From now on only `bailiwick policy key` changes them.",
                self.domain()
            ));
        }
        Ok(())
    }
}
