//! The operator's folder. It is that of `bailiwick pki`, with two more files for each domain.
//!
//! ```text
//! <dir>/<domain>/settings.toml   the settings that invitations carry; the operator may edit it
//! <dir>/<domain>/roster.toml     the invitations and revocations, and the addresses of the nodes
//! <dir>/<domain>/jwks.json       the keys of a login without discovery
//! <dir>/<domain>/operator/       a certificate of the role `operator`, if the root key is kept elsewhere
//! ```

use std::path::{Path, PathBuf};

use bailiwick_base::secret;
use bailiwick_cli_client::ServeFolder;
use bailiwick_cli_client::dev::StateLayout;
use bailiwick_core::ids::{DomainId, NodeName, RegionId};
use bailiwick_net::TrustBundle;
use bailiwick_net::certificates::CertificateAuthority;
use bailiwick_net::pki::TRUST_DIR;
use bailiwick_node_users::crypto::KeyFolder;

use super::args::AccessArgs;
use super::roster::MachineRoster;
use crate::setup::settings::find_identity;
use crate::setup::{OperationError, read_or_empty};

pub(super) const SETTINGS_FILE: &str = "settings.toml";
const ROSTER_FILE: &str = "roster.toml";

pub(super) struct OperatorFolder {
    pub(super) dir: PathBuf,
    pub(super) bundle: TrustBundle,
    pub(super) domain: DomainId,
}

fn read_roster(dir: &Path, domain: &DomainId) -> Result<MachineRoster, OperationError> {
    let path = dir.join(domain.as_str()).join(ROSTER_FILE);
    toml::from_str(&read_or_empty(&path)?)
        .map_err(|error| OperationError::refused(format!("{}: {error}", path.display())))
}

/// Returns whether the folder has a domain's files, and has not closed it.
fn is_operated(dir: &Path, domain: &DomainId) -> bool {
    dir.join(domain.as_str()).is_dir() && !read_roster(dir, domain).is_ok_and(|it| it.is_closed)
}

impl AccessArgs {
    /// Returns the operator's folder. That of a development cluster stands in its state.
    fn find_dir(&self) -> PathBuf {
        let default_dev = (self.dir == Path::new("pki"))
            .then(|| StateLayout::new(Path::new(".bailiwick")).pki_dir());
        let mut dirs = [self.dir.clone(), StateLayout::new(&self.dir).pki_dir()]
            .into_iter()
            .chain(default_dev);
        dirs.find(|dir| dir.join(TRUST_DIR).is_dir()).unwrap_or_else(|| self.dir.clone())
    }

    /// Returns the access to the named domain, or else to each domain of the folder.
    pub(super) fn for_each_domain(&self) -> Vec<Self> {
        let dir = self.find_dir();
        let domains = TrustBundle::load(&dir.join(TRUST_DIR))
            .into_iter()
            .flat_map(|own| own.domains.into_keys());
        let own = domains.filter(|domain| self.domain.is_none() && is_operated(&dir, domain));
        let each: Vec<_> =
            own.map(|domain| Self { domain: Some(domain), ..self.clone() }).collect();
        if each.is_empty() { vec![self.clone()] } else { each }
    }

    /// Returns the access to each domain that the folder operates, and whose roster passes `test`.
    fn filter_domains(&self, test: impl Fn(&MachineRoster) -> bool) -> Vec<Self> {
        let dir = self.find_dir();
        let mut domains = self.for_each_domain();
        domains.retain(|access| {
            let roster = access.domain.as_ref().and_then(|domain| read_roster(&dir, domain).ok());
            roster.is_some_and(|roster| test(&roster))
        });
        domains
    }

    /// Returns the access to each domain of which the folder knows a node.
    pub(super) fn list_started_domains(&self) -> Vec<Self> {
        self.filter_domains(|roster| !roster.nodes.is_empty())
    }

    /// Returns the access to the named domain, or else to each one that has nodes.
    pub(super) fn for_each_started_domain(&self) -> Vec<Self> {
        let started = self.list_started_domains();
        if started.is_empty() || self.node.is_some() { vec![self.clone()] } else { started }
    }

    /// Names the only domain whose roster passes `test`, if none is named.
    fn with_only_domain(&self, test: impl Fn(&MachineRoster) -> bool) -> Self {
        match self.filter_domains(test).as_slice() {
            [only] => only.clone(),
            _ => self.clone(),
        }
    }

    /// Names the domain with a node in this region, if none is named.
    pub(super) fn with_domain_of_region(&self, region: &RegionId) -> Self {
        self.with_only_domain(|roster| {
            roster.nodes.values().any(|node| node.region == region.as_str())
        })
    }

    /// Names the domain of this node or router, if none is named.
    pub(super) fn with_domain_of_machine(&self, name: &NodeName) -> Self {
        self.with_only_domain(|roster| {
            roster.nodes.contains_key(name.as_str()) || roster.invited.contains(name.as_str())
        })
    }

    /// Names the domain of `serve`, or the first one of a development cluster, if none is named.
    pub(super) fn with_local_domain(self) -> Self {
        if let Some(node) =
            ServeFolder::find(&self.dir).and_then(|it| find_identity(&it.node_dir()))
        {
            return Self { domain: self.domain.or(Some(node.domain)), ..self };
        }
        if self.find_dir() == self.dir { self } else { self.with_any_domain() }
    }

    /// Names the folder's first domain if none is named. Any domain's nodes report on the whole cluster.
    fn with_any_domain(self) -> Self {
        self.for_each_domain().into_iter().next().unwrap_or(self)
    }
}

impl OperatorFolder {
    pub(super) fn open(access: &AccessArgs) -> Result<Self, OperationError> {
        let dir = access.find_dir();
        let shown = access.dir.display();
        if !dir.join(TRUST_DIR).is_dir() {
            return Err(OperationError::refused(format!(
                "{shown} is no operator's folder: name yours with --dir, or make one with `bailiwick cluster init`"
            )));
        }
        let bundle = TrustBundle::load(&dir.join(TRUST_DIR))?;
        let own: Vec<_> = bundle
            .domains
            .keys()
            .filter(|domain| match access.domain {
                Some(_) => dir.join(domain.as_str()).is_dir(),
                None => is_operated(&dir, domain),
            })
            .collect();
        let domain = match (&access.domain, own.as_slice()) {
            (Some(domain), _) if own.contains(&domain) => domain.clone(),
            (None, [only]) => (*only).clone(),
            _ => {
                let names = own.iter().map(|domain| domain.as_str()).collect::<Vec<_>>().join(", ");
                return Err(OperationError::refused(format!(
                    "--domain must name one of the domains in {shown}: {names}"
                )));
            }
        };
        Ok(Self { dir, bundle, domain })
    }

    pub(super) fn home(&self) -> PathBuf {
        self.dir.join(self.domain.as_str())
    }

    pub(super) fn load_root(&self) -> Result<CertificateAuthority, OperationError> {
        Ok(CertificateAuthority::load_root(&self.home())?)
    }

    pub(super) fn key_folder(&self) -> KeyFolder {
        KeyFolder {
            dir: self.home().join("keys"),
            cluster_key: self.dir.join("cluster.key"),
            vault: None,
        }
    }

    pub(super) fn read_roster(&self, domain: &DomainId) -> Result<MachineRoster, OperationError> {
        read_roster(&self.dir, domain)
    }

    /// Changes the roster of the own domain. It writes only if there is a difference.
    pub(super) fn update_roster(
        &self,
        change: impl FnOnce(&mut MachineRoster),
    ) -> Result<(), OperationError> {
        let before = self.read_roster(&self.domain)?;
        let mut roster = before.clone();
        change(&mut roster);
        if roster != before {
            let text = toml::to_string(&roster).map_err(OperationError::refused)?;
            secret::replace_public_file(&self.home().join(ROSTER_FILE), text.as_bytes())?;
        }
        Ok(())
    }
}
