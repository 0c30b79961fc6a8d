//! The installation that an operator's folder belongs to.
//!
//! A trial and a copy have the keys of the real cluster, and its addresses too. So no certificate keeps their commands
//! from changing it, and the folder itself must say which node they may call.

use std::path::{Path, PathBuf};

use bailiwick_base::secret::{self, FileError};
use bailiwick_cli_client::ServeFolder;
use bailiwick_node::backup::{find_copy_kind, is_new_copy, is_trial};
use bailiwick_proto::address::HostAddress;

use super::folder::OperatorFolder;
use crate::setup::{OperationError, read_or_empty};

/// The file that makes a copy of `pki/` that of a trial, before the trial has any data.
pub(crate) struct TrialMark(PathBuf);

impl TrialMark {
    pub(crate) fn new(pki_dir: &Path) -> Self {
        Self(pki_dir.join("trial"))
    }

    pub(crate) fn write(&self) -> Result<(), FileError> {
        let text =
            "This folder belongs to a trial, so its commands call no node of the real cluster.\n";
        secret::replace_public_file(&self.0, text.as_bytes())
    }

    pub(crate) fn remove(&self) -> Result<(), FileError> {
        if self.0.exists() {
            std::fs::remove_file(&self.0).map_err(FileError::io("remove", &self.0))?;
        }
        Ok(())
    }
}

/// The nodes that the commands of a folder may call.
pub(super) enum FolderInstallation {
    /// All nodes of the cluster.
    Real,
    /// Only the folder's own node, which is that of a trial or a copy.
    Isolated(HostAddress),
    /// None, because the folder's trial has restored nothing.
    UnfinishedTrial { mark: PathBuf },
}

impl FolderInstallation {
    /// Finds out where a folder belongs. It makes no network call.
    ///
    /// # Errors
    /// [`OperationError`] for a copied folder in which `serve` has not started yet.
    pub(super) fn from_folder(folder: &OperatorFolder) -> Result<Self, OperationError> {
        let TrialMark(mark) = TrialMark::new(&folder.dir);
        let dir = folder.dir.canonicalize().map_err(FileError::io("find", &folder.dir))?;
        let serve = dir.parent().map(ServeFolder::new);
        let Some(serve) = serve.filter(|it| it.pki_dir() == dir && it.node_config().exists())
        else {
            return Ok(if mark.exists() { Self::UnfinishedTrial { mark } } else { Self::Real });
        };

        let data_dir = serve.data_dir();
        serve.check_started_here().map_err(OperationError::refused)?;
        if is_new_copy(&data_dir) {
            return Err(OperationError::refused(ServeFolder::UNSTARTED_COPY));
        }
        // A real folder looks like a copy after a move to another disk, and must still reach the nodes that have joined it.
        let is_lone_copy = find_copy_kind(&data_dir).is_some()
            && folder.read_roster(&folder.domain)?.nodes.len() <= 1;
        if is_trial(&data_dir) || is_lone_copy {
            Ok(Self::Isolated(read_own_address(&serve)?))
        } else if mark.exists() {
            Ok(Self::UnfinishedTrial { mark })
        } else {
            Ok(Self::Real)
        }
    }

    /// Checks that a command may call the node at this address.
    pub(super) fn check_contact(&self, address: &HostAddress) -> Result<(), OperationError> {
        match self {
            Self::Real => Ok(()),
            Self::Isolated(own) if own == address => Ok(()),
            Self::Isolated(own) => Err(OperationError::refused(format!(
                "this folder is a trial or a copy, so its commands call only its own node at {own}, and not {address}"
            ))),
            Self::UnfinishedTrial { mark } => Err(OperationError::refused(format!(
                "this folder's trial has not started: run `bailiwick serve --restore --trial` again. If this is the folder of the real cluster, delete {}",
                mark.display()
            ))),
        }
    }
}

fn read_own_address(serve: &ServeFolder) -> Result<HostAddress, OperationError> {
    let file = serve.node_config();
    let config: toml::Table = read_or_empty(&file)?.parse().map_err(OperationError::refused)?;
    let address =
        config.get("advertise").and_then(|table| table.get("edge")?.as_str()?.parse().ok());
    address.ok_or_else(|| {
        OperationError::refused(format!("{} lacks `advertise.edge`", file.display()))
    })
}
