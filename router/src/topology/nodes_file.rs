//! The nodes of a router's domain, on disk. Those in its settings may all be gone at its next start.

use std::path::{Path, PathBuf};

use bailiwick_base::secret::{self, FileError};
use bailiwick_core::placement::NodeLocation;

use crate::config::NodeAddress;

/// A file with a line for each node: name, domain, region and address. Each node must still prove its name.
#[derive(Debug, Clone)]
pub struct NodesFile(PathBuf);

impl NodesFile {
    /// The file beside the folder of a router's certificate. A change inside that folder reloads the certificates.
    pub fn from_identity_dir(identity: &Path) -> Self {
        let mut path = identity.components().as_path().as_os_str().to_owned();
        path.push(".nodes");
        Self(path.into())
    }

    /// Returns the nodes. A missing file has none, and a damaged line is skipped.
    pub fn read_nodes(&self) -> Vec<NodeAddress> {
        let bytes = std::fs::read(&self.0).unwrap_or_default();
        String::from_utf8_lossy(&bytes).lines().filter_map(line_to_node).collect()
    }

    /// Replaces the nodes.
    ///
    /// # Errors
    /// [`FileError`] if the file can't be written.
    pub fn write_nodes(&self, nodes: &[NodeAddress]) -> Result<(), FileError> {
        let text: String = nodes.iter().map(node_to_line).collect();
        secret::replace_public_file(&self.0, text.as_bytes())
    }
}

fn node_to_line(NodeAddress { site, address }: &NodeAddress) -> String {
    format!("{} {} {} {address}\n", site.name, site.domain, site.region)
}

fn line_to_node(line: &str) -> Option<NodeAddress> {
    let mut words = line.split_whitespace();
    let site = NodeLocation {
        name: words.next()?.parse().ok()?,
        domain: words.next()?.parse().ok()?,
        region: words.next()?.parse().ok()?,
    };
    Some(NodeAddress { site, address: words.next()?.parse().ok()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_line_costs_only_its_own_node() {
        let folder = tempfile::tempdir().unwrap();
        let file = NodesFile::from_identity_dir(&folder.path().join("identity/"));
        assert_eq!(file.read_nodes(), []);
        let path = folder.path().join("identity.nodes");
        std::fs::write(&path, b"eu-1 eu \xff\neu-2 eu west [::1]:7100\r\neu-3 eu").unwrap();
        file.write_nodes(&file.read_nodes()).unwrap();
        assert_eq!(std::fs::read_to_string(path).unwrap(), "eu-2 eu west [::1]:7100\n");
    }
}
