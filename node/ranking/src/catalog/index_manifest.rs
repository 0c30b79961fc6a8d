//! The manifest of the index generation that nodes may fetch. It names the latest generation that the leader of
//! the catalog group has built and published.

use bailiwick_core::ids::NodeName;
use bailiwick_proto::store::{CatalogNaming, GenerationManifest, NameGeneration};
use bailiwick_raft::store::machine::StateView;
use prost::Message as _;

use super::key::CatalogKey;
use super::machine::read_space;
use super::records::FORMAT;

const HASH_BYTES: usize = 32;
/// The most bytes of a file that nodes are asked to fetch.
const FILE_BYTES_MAX: u64 = 64 << 30;

/// Checks whether a peer may have this node, which leads the group, propose the command. A manifest does not
/// prove what its generation holds. So a leader publishes only generations that it has built itself.
///
/// # Errors
/// The message of the refusal.
pub fn check_catalog_proposal(from: &NodeName, command: &[u8]) -> Result<(), String> {
    match CatalogNaming::decode(command) {
        Ok(CatalogNaming { name_generation: Some(_) }) => Err(format!(
            "{from} does not lead the catalog group and may not publish a generation of its index"
        )),
        // An unreadable command is refused when it is applied.
        _ => Ok(()),
    }
}

/// Publishes a generation, if it is newer than the published one and has the catalog's vector space.
pub(super) fn publish_manifest(
    naming: NameGeneration,
    at: u64,
    view: &mut StateView<'_>,
) -> Result<(), String> {
    let manifest = naming.generation.ok_or("there is no generation")?;
    check_manifest(&manifest, at)?;
    let own = read_space(view).ok_or("the catalog has no vectors yet")?;
    let space = manifest.space.as_ref().ok_or("the generation has no space")?;
    if (&space.model, space.dimensions, &space.metric) != (&own.model, own.dimensions, &own.metric)
    {
        return Err(format!(
            "the generation is of model `{}` with {} dimensions, the catalog of `{}` with {}",
            space.model, space.dimensions, own.model, own.dimensions
        ));
    }
    let published = view.get(&CatalogKey::Generation.to_bytes());
    let published = published.and_then(|row| GenerationManifest::decode(row.as_ref()).ok());
    match published.filter(|published| published.log_index >= manifest.log_index) {
        Some(published) => Err(format!(
            "a generation up to log index {} is published already, this one goes up to {}",
            published.log_index, manifest.log_index
        )),
        None => view
            .put(&CatalogKey::Generation.to_bytes(), manifest.encode_to_vec())
            .map_err(|refusal| refusal.to_string()),
    }
}

fn check_manifest(manifest: &GenerationManifest, at: u64) -> Result<(), String> {
    if manifest.format > FORMAT {
        return Err(format!("format {} is newer than {FORMAT}", manifest.format));
    }
    if manifest.sha256.len() != HASH_BYTES {
        return Err(format!(
            "sha256 has {} bytes, it must have {HASH_BYTES}",
            manifest.sha256.len()
        ));
    }
    if manifest.length == 0 || manifest.length > FILE_BYTES_MAX {
        return Err(format!("length is {}, it must be 1 to {FILE_BYTES_MAX}", manifest.length));
    }
    if manifest.rows == 0 {
        return Err("rows is 0: there is nothing to fetch".into());
    }
    if manifest.log_index >= at {
        return Err(format!("log_index is {}, this command stands at {at}", manifest.log_index));
    }
    NodeName::new(manifest.node.as_str()).map(drop).map_err(|error| format!("node: {error}"))
}
