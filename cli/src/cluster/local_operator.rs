//! The operator's steps that `bailiwick serve` takes for its own machine: `init`, `invite` and `key create`.

use std::path::{Path, PathBuf};

use bailiwick_auth::TokenScope;
use bailiwick_base::durable;
use bailiwick_base::secret::FileError;
use bailiwick_core::ids::{ClusterName, DomainId, Jurisdiction, NodeName, RegionId};
use bailiwick_net::pki::TRUST_DIR;

use super::args::{AccessArgs, InitArgs, InviteArgs, InvitedRole, NEW_DOMAIN_GROUPS};
use super::folder::{OperatorFolder, SETTINGS_FILE};
use super::{OperatorSession, RestoreOptions};
use crate::setup::OperationError;

pub(super) const OPERATOR_KEY_NAME: &str = "operator";
/// The lines are used at once, and never leave the process.
const VALID_MINUTES: u64 = 10;

/// A process of this machine.
pub(crate) struct LocalInvitee {
    pub(crate) region: RegionId,
    /// Its name, if it has joined before.
    pub(crate) name: Option<NodeName>,
    pub(crate) host: String,
    pub(crate) port: u16,
}

impl LocalInvitee {
    fn into_args(self, role: InvitedRole) -> InviteArgs {
        InviteArgs {
            region: self.region,
            role,
            name: self.name,
            host: Some(self.host),
            port: Some(self.port),
            location: None,
            valid_minutes: VALID_MINUTES,
            first: false,
            restore: false,
            restore_options: RestoreOptions::default(),
        }
    }
}

pub(crate) struct LocalOperator {
    dir: PathBuf,
    domain: DomainId,
}

impl LocalOperator {
    pub(crate) fn new(dir: &Path, domain: &DomainId) -> Self {
        Self { dir: dir.to_owned(), domain: domain.clone() }
    }

    fn to_access(&self) -> AccessArgs {
        AccessArgs { dir: self.dir.clone(), domain: Some(self.domain.clone()), node: None }
    }

    pub(crate) fn settings_file(&self) -> PathBuf {
        self.dir.join(self.domain.as_str()).join(SETTINGS_FILE)
    }

    pub(crate) fn trust_dir(&self) -> PathBuf {
        self.dir.join(TRUST_DIR)
    }

    pub(crate) fn has_domain(&self) -> bool {
        self.settings_file().exists()
    }

    /// Returns whether a node of the domain has ever answered.
    pub(crate) fn is_founded(&self) -> Result<bool, OperationError> {
        Ok(self.has_domain()
            && OperatorFolder::open(&self.to_access())?.read_roster(&self.domain)?.is_founded)
    }

    /// Returns whether the cluster may have further nodes or domains.
    pub(crate) fn may_have_grown(&self) -> Result<bool, OperationError> {
        // The operator of a grown cluster keeps pki/ on another machine.
        if !self.has_domain() {
            return Ok(true);
        }
        let folder = OperatorFolder::open(&self.to_access())?;
        Ok(folder.bundle.domains.len() > 1 || folder.read_roster(&self.domain)?.nodes.len() > 1)
    }

    pub(crate) fn create_domain(
        &self,
        cluster: &ClusterName,
        groups: Option<u16>,
    ) -> Result<(), OperationError> {
        let args = InitArgs {
            cluster: cluster.clone(),
            issuer: None,
            jwks: None,
            scopes: Vec::new(),
            edge: None,
            groups: groups.unwrap_or(NEW_DOMAIN_GROUPS),
            host_places: Vec::new(),
            backup: None,
            region: None,
            host: None,
            location: None,
        };
        // An existing folder may be a mount point. A new one appears whole, or not at all.
        if self.dir.exists() {
            return args.write_domain(&self.dir, &self.domain);
        }
        let unfinished = self.dir.with_extension(durable::PARTIAL_EXTENSION);
        let _ = std::fs::remove_dir_all(&unfinished);
        args.write_domain(&unfinished, &self.domain)?;
        Ok(durable::rename_file(&unfinished, &self.dir)
            .map_err(FileError::io("create", &self.dir))?)
    }

    async fn create_line(&self, args: InviteArgs) -> Result<String, OperationError> {
        Ok(OperatorSession::open(&self.to_access())?.create_invitation(&args).await?.line)
    }

    /// Returns the line that founds the domain, or restores it.
    pub(crate) async fn invite_first_node(
        &self,
        node: LocalInvitee,
        restore: Option<RestoreOptions>,
    ) -> Result<String, OperationError> {
        self.create_line(InviteArgs {
            first: restore.is_none(),
            restore: restore.is_some(),
            restore_options: restore.unwrap_or_default(),
            ..node.into_args(InvitedRole::Node)
        })
        .await
    }

    pub(crate) async fn invite_router(
        &self,
        router: LocalInvitee,
        location: &Jurisdiction,
    ) -> Result<String, OperationError> {
        let location = Some(location.clone());
        self.create_line(InviteArgs { location, ..router.into_args(InvitedRole::Router) }).await
    }

    /// Returns a new server key with the scopes of all commands and of the console. Revokes the former key.
    pub(crate) async fn create_operator_key(&self) -> Result<String, OperationError> {
        let of_staff = TokenScope::ALL.into_iter().filter(|scope| scope.is_for_staff());
        let scopes =
            of_staff.chain([TokenScope::ItemsWrite, TokenScope::Import, TokenScope::Recommend]);
        let scope = scopes.map(TokenScope::as_str).collect::<Vec<_>>().join(" ");
        let name = OPERATOR_KEY_NAME.parse().map_err(OperationError::refused)?;
        OperatorSession::open(&self.to_access())?.replace_server_key(name, scope).await
    }

    /// Lets the operator's commands find a node that has moved. It reads no key.
    pub(crate) fn record_address(&self, name: &NodeName, edge: &str) -> Result<(), OperationError> {
        OperatorFolder::open(&self.to_access())?.update_roster(|roster| {
            if let Some(node) = roster.nodes.get_mut(name.as_str()) {
                edge.clone_into(&mut node.edge);
            }
        })
    }
}
