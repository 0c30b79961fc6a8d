//! The checks before a start. They come before the first change, so the folder never remembers a wrong flag.

use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::net::{TcpListener, UdpSocket};
use std::path::Path;

use bailiwick_base::durable;
use bailiwick_base::secret::FileError;
use bailiwick_cli_client::dev::StateLayout;
use bailiwick_net::resolve::resolve_address;
use bailiwick_node::backup::{BackupPlace, is_trial};
use bailiwick_node::machine::{DiskSpace, Severity};
use bailiwick_router::config::RawTls;

use super::plan::{ProcessSettings, ServePlan, is_own_host};
use super::ports::{ListenAddress, PortKind};
use super::settings_file::SettingsFile;
use crate::setup::OperationError;
use crate::setup::places::read_owners;
use crate::setup::settings::{TRUST_DIR, advertised_addresses, check_settings};

type CheckResult = Result<(), OperationError>;

fn refuse(message: impl ToString) -> CheckResult {
    Err(OperationError::refused(message))
}

fn has_files(dir: &Path) -> bool {
    dir.read_dir().into_iter().flatten().flatten().any(|entry| entry.file_name() != "lost+found")
}

fn check_port(listen: &ListenAddress) -> CheckResult {
    let address = listen.bound.as_str();
    let bound = match listen.kind {
        PortKind::NodePeers => UdpSocket::bind(address).map(drop),
        _ => TcpListener::bind(address).map(drop),
    };
    let Err(error) = bound else { return Ok(()) };
    let remedy = match error.kind() {
        ErrorKind::AddrInUse => "stop the process that has the port, or choose another --port",
        ErrorKind::PermissionDenied => "choose a --port from 1024 on",
        _ => "give --bind an address of this machine",
    };
    refuse(format!("cannot listen on {address}: {error}; {remedy}"))
}

impl ServePlan {
    /// Checks all that can be known ahead. Returns the lock on the folder.
    pub(super) async fn check_start(&self) -> Result<File, OperationError> {
        self.check_dev()?;
        self.check_disk()?;
        let lock = self.lock_folder()?;
        let stored = ProcessSettings::read(&self.folder)?;
        self.check_flags()?;
        self.check_first_flags(&stored)?;
        self.check_folders()?;
        self.check_addresses().await?;
        self.check_backup(&stored).await?;
        Ok(lock)
    }

    pub(super) fn lock_folder(&self) -> Result<File, OperationError> {
        let root = self.folder.root();
        durable::create_dir(root).map_err(FileError::io("create", root))?;
        let folder = File::open(root).map_err(FileError::io("open", root))?;
        // Some file systems have no locks. There the taken ports stop a second process.
        if let Err(TryLockError::WouldBlock) = folder.try_lock() {
            refuse(format!(
                "`bailiwick serve` already runs in {}: stop it first, or name another --dir",
                root.display()
            ))?;
        }
        Ok(folder)
    }

    fn check_dev(&self) -> CheckResult {
        let root = self.folder.root();
        let has_dev = |dir: &Path| StateLayout::new(dir).token_key_file().exists();
        if !self.is_set_up() && (has_dev(root) || has_dev(&root.join(".bailiwick"))) {
            return refuse(format!(
                "{} is a folder of `bailiwick dev`, whose keys are only for trials: name a new folder with --dir, and import your files there",
                root.display()
            ));
        }
        Ok(())
    }

    fn check_disk(&self) -> CheckResult {
        let data = self.folder.data_dir();
        match data.ancestors().find_map(DiskSpace::measure).and_then(DiskSpace::find_problem) {
            Some(problem) if problem.severity == Severity::Blocking => {
                refuse(format!("{}: {}", data.display(), problem.text))
            }
            _ => Ok(()),
        }
    }

    fn check_flags(&self) -> CheckResult {
        let args = &self.args;
        if !args.restore && args.restore_options.needs_restore() {
            return refuse("--until, --whole-cluster and --skip-damaged need --restore");
        }
        if let (Some(certificate), Some(key)) = (args.tls_certificate.clone(), args.tls_key.clone())
            && let Err(error) = (RawTls { certificate, key, root: None }).check_files()
        {
            return refuse(error);
        }
        if args.trial && self.has_data() && !is_trial(&self.folder.data_dir()) {
            return refuse(
                "--trial needs a new folder with only a copy of pki/: name it with --dir",
            );
        }
        let own = [self.folder.data_dir(), self.folder.keys_dir(), self.folder.pki_dir()];
        if let Some(BackupPlace::Folder(place)) = &args.backup
            && own.iter().any(|dir| place.starts_with(dir))
        {
            return refuse(
                "--backup can't be inside data/, keys/ or pki/: name a folder on another disk",
            );
        }
        let mut shared = SettingsFile::default();
        shared.set_value("tokens", toml::Table::new());
        self.edit_domain(&mut shared);
        check_settings(&shared.table.to_string(), false)
    }

    /// Refuses a flag that only a new domain takes, unless it repeats the first start's.
    fn check_first_flags(&self, stored: &ProcessSettings) -> CheckResult {
        if let Some(former) = stored.find_location().filter(|it| it.to_canonical() != self.location)
        {
            return refuse(format!(
                "this folder serves {former}: leave --location out, or name another --dir"
            ));
        }
        let shared = SettingsFile::read(self.operator.settings_file())?;
        let founded = [&stored.node, &shared]
            .into_iter()
            .find_map(|file| file.table.get("users_groups")?.as_integer());
        if let Some((asked, founded)) = self.args.restore_options.groups.zip(founded)
            && !self.args.restore
            && i64::from(asked) != founded
        {
            return refuse(format!(
                "this domain has {founded} groups: leave --groups out, or see `More groups` in docs/guides/backup.md"
            ));
        }
        let (settings, trust) = if self.has_data() && self.folder.node_config().exists() {
            (&stored.node, self.folder.node_dir().join(TRUST_DIR))
        } else if self.args.restore && self.operator.has_domain() {
            (&shared, self.operator.trust_dir())
        } else {
            return Ok(());
        };
        let issuer = self.args.issuer.as_deref();
        if issuer.is_some() && issuer != settings.find_text("tokens.issuer") {
            return refuse(
                "--issuer counts only at the first start: leave it out, and see `A provider, later` in docs/guides/one-machine.md",
            );
        }
        let owners = read_owners(&trust)?.domains.remove(&self.domain).unwrap_or_default();
        match self.hosted.iter().find(|pack| !owners.hosts.contains(pack)) {
            Some(pack) => refuse(format!(
                "--host-places counts only at the first start: leave {pack} out, and see `Host a place` in docs/guides/changing-the-law.md"
            )),
            None => Ok(()),
        }
    }

    /// Keeps a copied node from joining the real cluster, where it would vote and store data under its original's name.
    fn check_copy(&self) -> CheckResult {
        let is_unconfirmed = self.is_new_copy && !self.args.moved;
        if is_unconfirmed && !is_trial(&self.folder.data_dir()) && self.operator.may_have_grown()? {
            return refuse(
                "this folder is a copy of a node that may call the other nodes of the real cluster: \
                 for staging, make a trial as in docs/guides/staging.md; if you have moved the folder, add --moved",
            );
        }
        Ok(())
    }

    /// Keeps a start with one of the three folders missing from founding a second, empty domain.
    fn check_folders(&self) -> CheckResult {
        let Self { folder, domain, operator, .. } = self;
        let root = folder.root().display();
        let has_joined = folder.node_config().exists();
        if self.has_data() && !has_joined {
            return refuse(format!(
                "{root} has data/, but not its keys/: put that back, or move data/ away and add --restore"
            ));
        }
        if !has_joined && has_files(&folder.data_dir()) {
            return refuse(format!(
                "{root}/data holds other files: move them away, or name another --dir"
            ));
        }
        if self.is_set_up() {
            return self.check_copy();
        }
        let has_served = folder.operator_key_file().exists() || operator.is_founded()?;
        if has_served && !self.has_data() && !self.args.restore {
            return refuse(format!(
                "domain {domain} exists, but {root}/data is empty: mount its disk, or add --restore to fill it from the backup"
            ));
        }
        if !operator.has_domain()
            && (self.args.restore || has_joined || has_files(&folder.pki_dir()))
        {
            return refuse(format!(
                "{root}/pki lacks the keys of domain {domain}: put your copy of pki/ there, or correct --location"
            ));
        }
        Ok(())
    }

    async fn check_addresses(&self) -> CheckResult {
        let addresses = self.build_settings()?.list_addresses();
        let mends: Vec<_> = addresses.iter().filter_map(|it| it.find_mend(&self.args)).collect();
        if !mends.is_empty() {
            return refuse(format!(
                "variables would override --bind or --port: unset them, or set {}",
                mends.join(" ")
            ));
        }
        addresses.iter().try_for_each(check_port)?;
        if self.is_new_copy
            && self.args.host.is_none()
            && !self.host.contains(':')
            && !is_own_host(&self.host)
        {
            return refuse(format!(
                "this folder is a copy, and its router would call the node at {}: name this machine with --host",
                self.host
            ));
        }
        let [own, _] = advertised_addresses(&self.host, self.node_port().into())?;
        match resolve_address(&own).await {
            Ok(_) => Ok(()),
            Err(error) => refuse(format!("{error} with --host")),
        }
    }

    /// Tries a new place. One that has worked before must not keep the shop down, and `status` tells of its failure.
    async fn check_backup(&self, stored: &ProcessSettings) -> CheckResult {
        let Some(place) = &self.args.backup else { return Ok(()) };
        let domain = &self.domain;
        let is_known = stored.node.find_text("storage.backup") == Some(place.to_string().as_str());
        if self.has_data() && (is_known || self.args.trial) {
            return Ok(());
        }
        let has_backup = place.has_backup(domain).await?;
        if has_backup && self.args.restore && !self.has_data() {
            if self.args.trial {
                return Ok(());
            }
            place.try_writing(domain).await.or_else(|error| {
                refuse(format!(
                    "{error}. A restore takes the backup over, and with --trial it only reads"
                ))
            })
        } else if self.has_data() || has_backup == self.args.restore {
            Ok(place.try_writing(domain).await?)
        } else if has_backup {
            refuse(format!(
                "{place} already has a backup of domain {domain}: put its pki/ here and add --restore, or name another backup location"
            ))
        } else {
            refuse(format!("{place} has no backup of domain {domain}: correct --backup"))
        }
    }
}
