//! Gives a router that joins again the nodes of today. After a restore, all that it knew may be gone.

use std::path::Path;

use bailiwick_base::secret::{self, FileError};
use bailiwick_core::placement::NodeLocation;
use bailiwick_proto::edge::KnownNode;
use bailiwick_router::{NodeAddress, NodesFile};
use toml::{Table, Value};

use crate::setup::settings::IDENTITY_DIR;
use crate::setup::{OperationError, read_or_empty};

/// Replaces the nodes in a router's settings by those of `fresh`, and the nodes that it remembers by `nodes`.
pub(super) fn replace_router_nodes(
    config: &Path,
    fresh: &Table,
    nodes: &[&KnownNode],
) -> Result<(), OperationError> {
    let Some(tables) = fresh.get("nodes") else { return Ok(()) };
    let text = replace_node_tables(&read_or_empty(config)?, tables)
        .map_err(|error| OperationError::refused(format!("{}: {error}", config.display())))?;
    // The settings may hold the console's secret, so the file keeps its mode.
    let mode = config.metadata().map_err(FileError::io("read", config))?.permissions();
    secret::replace(config, text.as_bytes())?;
    std::fs::set_permissions(config, mode).map_err(FileError::io("write", config))?;
    let nodes: Vec<_> = nodes.iter().copied().filter_map(parse_node_address).collect();
    Ok(NodesFile::from_identity_dir(&config.with_file_name(IDENTITY_DIR)).write_nodes(&nodes)?)
}

fn parse_node_address(node: &KnownNode) -> Option<NodeAddress> {
    let site = NodeLocation {
        name: node.name.parse().ok()?,
        domain: node.domain.parse().ok()?,
        region: node.region.parse().ok()?,
    };
    Some(NodeAddress { site, address: node.edge_address.parse().ok()? })
}

/// Keeps all other settings. It keeps the comments too, if the nodes stand in `[[nodes]]` tables.
fn replace_node_tables(before: &str, nodes: &Value) -> Result<String, toml::de::Error> {
    let fresh = Table::from_iter([("nodes".to_owned(), nodes.clone())]);
    let mut wanted: Table = before.parse()?;
    wanted.extend(fresh.clone());
    let mut unwritten = fresh.to_string() + "\n";
    let mut text = String::new();
    let mut is_in_node = false;
    for line in before.split_inclusive('\n') {
        let content = line.trim_start();
        if content.starts_with('[') {
            is_in_node = content.starts_with("[[nodes]]");
        }
        if is_in_node && !content.starts_with('#') {
            text += &std::mem::take(&mut unwritten);
        } else {
            text += line;
        }
    }
    let is_right = text.parse::<Table>().is_ok_and(|found| found == wanted);
    Ok(if is_right { text } else { wanted.to_string() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nodes_are_replaced_and_the_other_settings_stay() {
        let new = "[[nodes]]\nname = \"new\"\n";
        let fresh: Table = new.parse().unwrap();
        let replace = |before| replace_node_tables(before, &fresh["nodes"]).unwrap();
        assert_eq!(
            replace("a = 1\n[[nodes]]\nname = 'x'\n\n[[nodes]]\nname = 'y'\n# ours\n[tls]\nb = 2"),
            format!("a = 1\n{new}\n# ours\n[tls]\nb = 2")
        );
        assert_eq!(replace("nodes = [{name = 'x'}]\na = 1"), format!("a = 1\n\n{new}"));
    }
}
