//! Reads a backup: what it holds, and whether all of it is there.

use std::path::Path;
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
use super::claim::CLAIM_OBJECT;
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

/// A backup with the identity and the keys of the node that reads it.
pub(super) struct UnlockedBackup {
    pub(super) reader: BackupReader,
    pub(super) identity: ProcessIdentity,
    pub(super) ring: KekRing,
    pub(super) secret: DomainSecret,
}

impl UnlockedBackup {
    /// Opens the backup that a node's configuration names. Without an `identity`, it reads the node's certificate.
    pub(super) async fn open(
        config: &NodeConfig,
        identity: Option<ProcessIdentity>,
    ) -> Result<Self, BackupError> {
        let settings = config.storage.backup.as_ref().ok_or_else(BackupError::not_configured)?;
        let identity = match identity {
            Some(identity) => identity,
            None => TlsCredentials::load(&config.credentials_dir)
                .map_err(BackupError::io("load the certificate in", &config.credentials_dir))?
                .identity()
                .clone(),
        };

        let keys_dir = &config.keys_dir;
        let epochs = config
            .key_folder()
            .read_epochs()
            .await
            .map_err(BackupError::io("read the keys in", keys_dir))?;
        let random = Box::new(SystemRandom::new());
        let keys = keys::open_with_epochs(keys_dir, &config.data_dir, &epochs, random)
            .map_err(BackupError::io("open the keys in", keys_dir))?;

        let reader = BackupReader {
            store: BackupStore::open(&settings.place, &identity.domain, &keys.domain_secret),
            interval: settings.interval,
            groups: config.list_groups(&identity.domain),
            newest_epoch: keys.kek_ring.newest_epoch(),
        };
        Ok(Self { reader, identity, ring: keys.kek_ring, secret: keys.domain_secret })
    }
}

/// The objects that hold the entries of one chain.
pub(super) struct ChainLog {
    /// Their names, in the order of the log.
    pub(super) objects: Vec<String>,
    /// The first missing object, if they end before the chain does. A restore can still apply those before it.
    pub(super) gap: Option<BackupError>,
}

/// Adds a damaged object to `faults`, so that a check names all of them. Any other error ends the check.
fn note_damage(faults: &mut Vec<String>, error: BackupError) -> Result<(), BackupError> {
    if !matches!(error, BackupError::Damaged { .. }) {
        return Err(error);
    }
    faults.push(error.to_string());
    Ok(())
}

impl BackupReader {
    /// Opens the backup that a node's configuration names. The node need not run.
    ///
    /// # Errors
    /// [`BackupError`], here and in the methods below.
    pub async fn open(config: &NodeConfig) -> Result<Self, BackupError> {
        Ok(UnlockedBackup::open(config, None).await?.reader)
    }

    /// Lists the groups that have a folder. Fails if the backup location has no backup of this domain.
    pub(super) async fn list_stored_groups(&self) -> Result<Vec<GroupId>, BackupError> {
        let folders = self.store.list("").await?;
        let groups: Vec<_> = folders.iter().filter_map(|name| name.parse().ok()).collect();
        if groups.is_empty() {
            return Err(BackupError::other(
                "the backup location has no backup of this domain: check `storage.backup`, or run `bailiwick backup now`",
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
            let recovery_time = self.store.read_recovery_time(group, &manifest).await?;
            lines.push(format!("{group} up to {}", format_time(recovery_time)));

            let first_usable = find_unbroken(&manifest);
            for (position, chain) in manifest.chains.iter().enumerate() {
                let mut line = format!(
                    "  {}  a snapshot of {} KiB, and {} entries",
                    format_time(UnixMillis(chain.began_ms)),
                    chain.snapshot_bytes.div_ceil(1024),
                    chain.last_index - chain.snapshot_index
                );
                if position < first_usable {
                    line.push_str("; a gap follows, so no restore begins here");
                }
                lines.push(line);
            }
        }

        Ok(lines)
    }

    /// Reads and decrypts every object that a manifest names. Returns a line for the operator.
    ///
    /// # Errors
    /// [`BackupError`] that names the objects that are missing, cut or changed, or a second writer.
    pub async fn verify(&self) -> Result<String, BackupError> {
        self.check_groups().await?;
        let claim = self.store.read_claim(CLAIM_OBJECT).await?;
        if let Some(conflict) =
            self.store.find_conflict(&claim, system_clock(), self.interval).await?
        {
            return Err(BackupError::Other(conflict));
        }

        let mut faults = Vec::new();
        let mut chains = 0;
        let mut whole_until = UnixMillis(i64::MAX);
        for group in &self.groups {
            if let Some(manifest) = self.verify_group(group, &mut faults).await? {
                whole_until =
                    whole_until.min(self.store.read_recovery_time(group, &manifest).await?);
                chains += manifest.chains.len();
            }
        }
        for folder in self.list_file_folders().await? {
            self.verify_folder(&folder, &mut faults).await?;
        }

        if !faults.is_empty() {
            faults.truncate(SHOWN_FAULTS_MAX);
            return Err(BackupError::other(format!(
                "{}\nPut that back, or run `bailiwick backup now --full`. A damaged chain is named until it expires.",
                faults.join("\n")
            )));
        }
        Ok(format!(
            "The backup is whole up to {}: {chains} chains, the models and the decisions.",
            format_time(whole_until)
        ))
    }

    /// Checks both manifests of a group and all its chains. Returns the manifest, if either copy is intact.
    async fn verify_group(
        &self,
        group: &GroupId,
        faults: &mut Vec<String>,
    ) -> Result<Option<BackupManifest>, BackupError> {
        let mut intact = Vec::new();
        for folder in [group.to_string(), format!("{group}/{SPARE_DIR}")] {
            match self.store.get_manifest(&folder).await {
                Ok(manifest) => intact.push(manifest),
                Err(error) => note_damage(faults, error)?,
            }
        }
        let Some(manifest) = intact.into_iter().next() else { return Ok(None) };
        self.check_epoch(&manifest)?;

        for chain in &manifest.chains {
            if let Err(error) = self.verify_chain(group, chain).await {
                note_damage(faults, error)?;
            }
        }
        Ok(Some(manifest))
    }

    async fn verify_chain(&self, group: &GroupId, chain: &BackupChain) -> Result<(), BackupError> {
        let snapshot = format!("{}/snapshot", chain_folder(group, chain));
        self.verify_file(&snapshot, chain.snapshot_bytes).await?;

        let log = self.list_log(group, chain).await?;
        for names in log.objects.chunks(FETCHED_OBJECTS_MAX) {
            for object in self.read_objects(names).await {
                object?;
            }
        }

        match log.gap {
            Some(gap) => Err(gap),
            None => Ok(()),
        }
    }

    async fn verify_folder(
        &self,
        folder: &str,
        faults: &mut Vec<String>,
    ) -> Result<(), BackupError> {
        let manifest = match self.store.get_manifest(folder).await {
            Ok(manifest) => manifest,
            Err(error) => return note_damage(faults, error),
        };

        for (name, length) in manifest.files {
            if let Err(error) = self.verify_file(&format!("{folder}/{name}"), length).await {
                note_damage(faults, error)?;
            }
        }
        Ok(())
    }

    async fn verify_file(&self, name: &str, length: u64) -> Result<(), BackupError> {
        self.store.read_file(name, length, |_| Ok(())).await
    }

    /// Checks that the keys at hand can decrypt the users of a backup.
    pub(super) fn check_epoch(&self, manifest: &BackupManifest) -> Result<(), BackupError> {
        if manifest.epoch > self.newest_epoch {
            return Err(BackupError::other(format!(
                "the backup needs epoch-{}.key, and these keys end at epoch {}: use a newer copy of the domain's keys",
                manifest.epoch, self.newest_epoch
            )));
        }
        Ok(())
    }

    /// Lists the folders of the models and the decision logs.
    pub(super) async fn list_file_folders(&self) -> Result<Vec<String>, BackupError> {
        let mut folders = self.store.list_decision_logs().await?;
        // Every backup has a decision log. Naming the parent folder makes the caller report it as missing.
        if folders.is_empty() {
            folders.push(DECISIONS_DIR.to_owned());
        }

        folders.insert(0, MODELS_DIR.to_owned());
        Ok(folders)
    }

    /// Lists the objects that continue a chain's snapshot without a gap.
    pub(super) async fn list_log(
        &self,
        group: &GroupId,
        chain: &BackupChain,
    ) -> Result<ChainLog, BackupError> {
        let folder = format!("{}/log", chain_folder(group, chain));
        let names = self.store.list(&folder).await?;
        let mut ranges: Vec<_> = names.iter().filter_map(|name| parse_pair::<u64>(name)).collect();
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

        let mut gap = None;
        if reached < chain.last_index {
            gap = Some(BackupError::damaged(&format!("{folder}/{}-*", reached + 1), "is missing"));
        }
        Ok(ChainLog { objects, gap })
    }

    /// Reads several objects of a log at once.
    pub(super) async fn read_objects(
        &self,
        names: &[String],
    ) -> Vec<Result<Vec<Entry>, BackupError>> {
        let reads: Vec<_> = names.iter().map(|name| self.read_entries(name)).collect();
        join_all(reads).await
    }

    async fn read_entries(&self, name: &str) -> Result<Vec<Entry>, BackupError> {
        let bytes = self.store.get(name).await?;
        let object = BackupEntries::decode(&bytes[..])
            .map_err(BackupError::io("decode", Path::new(name)))?;

        object
            .entries
            .into_iter()
            .map(|entry| {
                Entry::decode(entry.into()).map_err(BackupError::io("decode", Path::new(name)))
            })
            .collect()
    }
}
