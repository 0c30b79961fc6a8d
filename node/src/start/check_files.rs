//! The check of a node's files without a start, for `bailiwick doctor`.

use bailiwick_net::ProcessIdentity;
use bailiwick_node_users::crypto::keys;
use bailiwick_raft::store::DataDir;
use ring::rand::SystemRandom;

use super::StartError;
use crate::config::NodeConfig;

/// Checks the keys and the data directory of a node as its start would, without changing them.
///
/// # Errors
/// The [`StartError`] of the first problem.
pub async fn check_files(
    config: &NodeConfig,
    identity: &ProcessIdentity,
) -> Result<(), StartError> {
    let epochs = config.key_folder().read_epochs().await?;
    let entropy = Box::new(SystemRandom::new());
    keys::open_with_epochs(&config.keys_dir, &config.data_dir, &epochs, entropy)?;
    config.key_folder().read_receipt_keys()?;
    keys::open_cluster_secret(&config.cluster_key, &config.data_dir)?;
    crate::machine::read_watermarks(&config.data_dir)?;
    Ok(DataDir::check_owner(&config.data_dir, &identity.cluster, &identity.name)?)
}
