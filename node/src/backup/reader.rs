//! Reads a backup: what it holds, and whether all of it is there.

use std::time::Duration;

use bailiwick_base::clock::system_clock;
use bailiwick_core::ids::{GroupId, UnixMillis};
use bailiwick_net::{ProcessIdentity, TlsCredentials};
use bailiwick_node_users::crypto::{DomainSecret, KekRing, keys};
use bailiwick_node_users::decision_log::folder::DECISIONS_DIR;
use bailiwick_proto::store::{BackupChain, BackupEntries, BackupManifest};
use bailiwick_raft::types::Entry;
use bailiwick_raft::types::codec::Encode as _;
use prost::Message as _;
use ring::rand::SystemRandom;

use super::chains::{chain_folder, parse_pair};
use super::files::MODELS_DIR;
use super::store::{FETCHED_OBJECTS_MAX, SPARE_DIR};
use super::{BackupError, BackupStore};
use crate::config::NodeConfig;
use crate::join::join_all;

const SHOWN_FAULTS_MAX: usize = 20;

/// Reads the backup of one domain.
#[derive(Debug)]
pub struct BackupReader {
    pub(super) store: BackupStore,
    pub(super) groups: Vec<GroupId>,
    pub(super) newest_epoch: u32,
    /// The time between two rounds of a writer.
    pub(super) interval: Duration,
}

/// Returns the number of the first chain from which the log reaches the end. A restore can't begin before a gap.
pub(super) fn find_unbroken(manifest: &BackupManifest) -> usize {
    manifest.chains.iter().rposition(|chain| !chain.follows).unwrap_or(0)
}

pub(super) fn format_time(at: UnixMillis) -> String {
    jiff::Timestamp::from_second(at.0 / 1000).unwrap_or_default().to_string()
}

/// Opens the backup that a node's configuration names, with that node's keys.
pub(super) async fn open_with_keys(
    config: &NodeConfig,
    identity: Option<ProcessIdentity>,
) -> Result<(BackupReader, ProcessIdentity, KekRing, DomainSecret), BackupError> {
    let settings = config.storage.backup.as_ref().ok_or_else(BackupError::not_configured)?;
    let identity = match identity {
        Some(identity) => identity,
        None => TlsCredentials::load(&config.credentials_dir)
            .map_err(BackupError::other)?
            .identity()
            .clone(),
    };
    let epochs = config.key_folder().read_epochs().await.map_err(BackupError::other)?;
    let keys = keys::open_with_epochs(
        &config.keys_dir,
        &config.data_dir,
        &epochs,
        Box::new(SystemRandom::new()),
    );
    let keys = keys.map_err(BackupError::other)?;
    let store = BackupStore::open(&settings.place, &identity.domain, &keys.domain_secret);
    Ok((
        BackupReader {
            store,
            interval: settings.interval,
            groups: config.list_groups(&identity.domain),
            newest_epoch: keys.kek_ring.newest_epoch(),
        },
        identity,
        keys.kek_ring,
        keys.domain_secret,
    ))
}

impl BackupReader {
    /// Opens the backup that a node's configuration names. The node need not run.
    ///
    /// # Errors
    /// [`BackupError`], here and in the methods below.
    pub async fn open(config: &NodeConfig) -> Result<Self, BackupError> {
        Ok(open_with_keys(config, None).await?.0)
    }

    /// Lists the groups that have a folder. Fails if the place has no backup of this domain.
    pub(super) async fn list_stored_groups(&self) -> Result<Vec<GroupId>, BackupError> {
        let folders = self.store.list("").await?;
        let groups: Vec<_> = folders.iter().filter_map(|name| name.parse().ok()).collect();
        if groups.is_empty() {
            return Err(BackupError::other(
                "the place has no backup of this domain: check `storage.backup`, or run `bailiwick backup now`",
            ));
        }
        Ok(groups)
    }

    /// Checks that the backup has no more groups than the node.
    async fn check_groups(&self) -> Result<(), BackupError> {
        match self.list_stored_groups().await?.iter().find(|group| !self.groups.contains(group)) {
            Some(group) => Err(BackupError::other(format!(
                "the backup has the group {group}: set `users_groups` as it was"
            ))),
            None => Ok(()),
        }
    }

    /// Describes each group's chains.
    pub async fn describe(&self) -> Result<Vec<String>, BackupError> {
        self.check_groups().await?;
        let mut lines = Vec::new();
        for group in &self.groups {
            let manifest = self.store.get_manifest(&group.to_string()).await?;
            lines.push(format!("{group} up to {}", format_time(UnixMillis(manifest.at_ms))));
            lines.extend(manifest.chains.iter().enumerate().map(|(number, chain)| {
                let gap = if number < find_unbroken(&manifest) {
                    "; a gap follows, so no restore begins here"
                } else {
                    ""
                };
                let time = format_time(UnixMillis(chain.began_ms));
                let entries = chain.last_index - chain.snapshot_index;
                format!(
                    "  {time}  a snapshot of {} KiB, and {entries} entries{gap}",
                    chain.snapshot_bytes.div_ceil(1024)
                )
            }));
        }
        Ok(lines)
    }

    /// Reads and opens every object that a manifest names. Returns the result in words.
    ///
    /// # Errors
    /// [`BackupError`] that names the objects that are missing, cut or changed, or a second writer.
    pub async fn verify(&self) -> Result<String, BackupError> {
        self.check_groups().await?;
        if let Some(conflict) = self.store.find_conflict(system_clock(), self.interval).await? {
            return Err(BackupError::Other(conflict));
        }
        let mut faults = Vec::new();
        let mut chains = 0;
        let mut oldest_ms = i64::MAX;
        let mut note = |checked| match checked {
            Err(error @ BackupError::Damaged { .. }) => {
                faults.push(error.to_string());
                Ok(())
            }
            checked => checked,
        };
        for group in &self.groups {
            for folder in [group.to_string(), format!("{group}/{SPARE_DIR}")] {
                note(self.store.get_manifest(&folder).await.map(drop))?;
            }
            let Ok(Some(manifest)) = self.store.find_either_manifest(&group.to_string()).await
            else {
                continue;
            };
            self.check_epoch(&manifest)?;
            oldest_ms = oldest_ms.min(manifest.at_ms);
            chains += manifest.chains.len();
            for chain in &manifest.chains {
                note(self.verify_chain(group, chain).await)?;
            }
        }
        for folder in self.list_file_folders().await? {
            match self.store.get_manifest(&folder).await {
                Ok(manifest) => {
                    for (name, length) in manifest.files {
                        note(self.verify_file(&format!("{folder}/{name}"), length).await)?;
                    }
                }
                Err(error) => note(Err(error))?,
            }
        }
        if !faults.is_empty() {
            faults.truncate(SHOWN_FAULTS_MAX);
            let faults = faults.join("\n");
            return Err(BackupError::other(format!(
                "{faults}\nPut that back, or run `bailiwick backup now --full`. A damaged chain is named until it expires."
            )));
        }
        Ok(format!(
            "The backup is whole up to {}: {chains} chains, the models and the decisions.",
            format_time(UnixMillis(oldest_ms))
        ))
    }

    async fn verify_chain(&self, group: &GroupId, chain: &BackupChain) -> Result<(), BackupError> {
        self.verify_file(&format!("{}/snapshot", chain_folder(group, chain)), chain.snapshot_bytes)
            .await?;
        let (objects, gap) = self.list_log(group, chain).await?;
        for names in objects.chunks(FETCHED_OBJECTS_MAX) {
            self.read_objects(names).await.into_iter().try_for_each(|entries| entries.map(drop))?;
        }
        gap
    }

    async fn verify_file(&self, name: &str, length: u64) -> Result<(), BackupError> {
        self.store.read_file(name, length, |_| Ok(())).await
    }

    /// Checks that the keys at hand open the users of a backup.
    pub(super) fn check_epoch(&self, manifest: &BackupManifest) -> Result<(), BackupError> {
        match manifest.epoch {
            needed if needed > self.newest_epoch => Err(BackupError::other(format!(
                "the backup needs epoch-{needed}.key, and these keys end at epoch {}: use a newer copy of the domain's keys",
                self.newest_epoch
            ))),
            _ => Ok(()),
        }
    }

    /// Lists the folders of models and decisions. Every backup has both.
    pub(super) async fn list_file_folders(&self) -> Result<Vec<String>, BackupError> {
        let logs = self.store.list_decision_logs().await?;
        let missing = logs.is_empty().then(|| DECISIONS_DIR.to_owned());
        Ok([MODELS_DIR.to_owned()].into_iter().chain(logs).chain(missing).collect())
    }

    /// Lists the objects with a chain's entries, in order. The second result is an error if they end too early.
    pub(super) async fn list_log(
        &self,
        group: &GroupId,
        chain: &BackupChain,
    ) -> Result<(Vec<String>, Result<(), BackupError>), BackupError> {
        let folder = format!("{}/log", chain_folder(group, chain));
        let mut ranges: Vec<_> = self
            .store
            .list(&folder)
            .await?
            .iter()
            .filter_map(|name| parse_pair::<u64>(name))
            .collect();
        ranges.sort_unstable();
        // After a change of the leader, objects may overlap.
        let mut reached = chain.snapshot_index;
        let mut objects = Vec::new();
        for (first, last) in ranges {
            if first <= reached + 1 && last > reached {
                objects.push(format!("{folder}/{first}-{last}"));
                reached = last;
            }
        }
        let missing = || BackupError::damaged(&format!("{folder}/{}-*", reached + 1), "is missing");
        Ok((objects, if reached >= chain.last_index { Ok(()) } else { Err(missing()) }))
    }

    /// Reads several objects of a log at once.
    pub(super) async fn read_objects(
        &self,
        names: &[String],
    ) -> Vec<Result<Vec<Entry>, BackupError>> {
        join_all(names.iter().map(|name| self.read_entries(name)).collect::<Vec<_>>()).await
    }

    async fn read_entries(&self, name: &str) -> Result<Vec<Entry>, BackupError> {
        let object =
            BackupEntries::decode(&self.store.get(name).await?[..]).map_err(BackupError::other)?;
        object
            .entries
            .into_iter()
            .map(|entry| Entry::decode(entry.into()).map_err(BackupError::other))
            .collect()
    }
}
