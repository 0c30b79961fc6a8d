//! `bailiwick cluster issuer`, `new-epoch` and `trust`.

use std::time::Duration;

use bailiwick_core::ids::NodeName;
use bailiwick_ledger::{OWNERS_FILE, OwnersFile};
use bailiwick_net::pki::TRUST_DIR;
use bailiwick_proto::edge::operation::Action;
use bailiwick_proto::edge::{Credentials, EpochKey};

use super::OperatorSession;
use super::survey::ClusterSurvey;
use crate::setup::{OperationError, print_line, read_or_empty};

const ISSUER_LIFETIME: Duration = Duration::from_secs(8 * 7 * 24 * 60 * 60);

impl OperatorSession {
    pub(super) fn create_issuer(&self) -> Result<Credentials, OperationError> {
        let name = format!("{} {} issuing key", self.folder.bundle.cluster, self.domain());
        Ok(self.folder.load_root()?.create_issuer(&name, ISSUER_LIFETIME)?)
    }

    pub(super) async fn appoint_issuer(&self, name: &NodeName) -> Result<(), OperationError> {
        let survey = self.fetch_report().await?;
        self.apply_at(self.find_node(&survey, name)?, Action::InstallIssuer(self.create_issuer()?))
            .await?;
        eprintln!(
            "{name} has a new issuing key for eight weeks. Nodes and routers renew their certificates within seconds."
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
        let address = survey.report.issuer.as_ref().map(|issuer| &issuer.address);
        if !self
            .own_nodes(survey)
            .any(|node| is_leaving(&node.name) && Some(&node.edge_address) == address)
        {
            return Ok(());
        }
        let heir = survey
            .statuses_in(self.domain())
            .find(|node| node.reachable && !is_leaving(&node.node));
        let heir =
            heir.ok_or_else(|| OperationError::refused("no other node can take the issuing key"))?;
        self.appoint_issuer(&heir.node.parse().map_err(OperationError::refused)?).await?;
        eprintln!(
            "The former issuing key still counts. End it with `bailiwick cluster revoke --former-issuers`."
        );
        Ok(())
    }

    pub(super) async fn spread_epoch(&self) -> Result<(), OperationError> {
        let (survey, folder) = (self.fetch_report().await?, self.folder.key_folder());
        let newest = folder.read_epochs().await?.into_keys().next_back().unwrap_or_default();
        let nodes = || survey.statuses_in(self.domain());
        if let Some(ahead) = nodes().find(|node| node.newest_key_epoch() > newest) {
            let words = format!(
                "{} has a newer epoch than {}: copy its file there first",
                ahead.node,
                folder.dir.display()
            );
            return Err(OperationError::refused(words));
        }
        if let Some(silent) = nodes().find(|node| node.newest_key_epoch.is_none()) {
            return Err(OperationError::refused(format!(
                "{} does not answer: start or remove it first",
                silent.node
            )));
        }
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
        Ok(())
    }

    pub(super) async fn spread_trust(&self) -> Result<(), OperationError> {
        let survey = self.fetch_report().await?;
        for entry in self.folder.bundle.to_entries() {
            self.apply_everywhere(&survey, &Action::TrustDomain(entry)).await?;
        }
        let names = Vec::from_iter(self.folder.bundle.domains.keys().map(|domain| domain.as_str()))
            .join(", ");
        print_line(format_args!("The nodes and routers of {} trust {names}.", self.domain()));
        let owners = read_or_empty(&self.folder.dir.join(TRUST_DIR).join(OWNERS_FILE))?;
        let file = OwnersFile::parse(&owners)
            .map_err(|why| OperationError::refused(format!("{OWNERS_FILE}: {why}")))?;
        if file.domains.contains_key(&self.folder.domain) {
            self.state(Action::StateOwners(owners)).await?;
            print_line(format_args!(
                "Domain {} has policy keys. From now on only `bailiwick policy key` changes them.",
                self.domain()
            ));
        }
        Ok(())
    }
}
