//! The arguments of `bailiwick serve`.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use bailiwick_core::ids::{ClusterName, Jurisdiction, RegionId};
use bailiwick_core::policy::Service;
use bailiwick_node::backup::BackupPlace;

use crate::cluster::RestoreOptions;
use crate::serve::ProcessArgs;
use crate::setup::settings::parse_edge;

const FIRST_START: &str = "At the first start";

#[derive(Debug, clap::Args)]
#[command(
    after_help = "The folder remembers the flags, so `bailiwick serve` alone starts it again."
)]
pub(crate) struct StandaloneArgs {
    /// The jurisdiction where this machine runs, such as DE or US-CA. Its policy pack names the domain.
    #[arg(long, help_heading = FIRST_START)]
    pub(super) location: Option<Jurisdiction>,
    /// Jurisdictions without a domain of their own, whose users this domain stores too, such as UK,CH.
    #[arg(long, value_delimiter = ',', value_name = "JURISDICTIONS", help_heading = FIRST_START)]
    pub(super) host_places: Vec<Jurisdiction>,
    /// The OpenID provider of your users. Without one, backends use `bailiwick key`.
    #[arg(long, help_heading = FIRST_START)]
    pub(super) issuer: Option<String>,
    /// The kind of service: general, social, vlop or vod. Laws and texts depend on it. API keys have it by default.
    #[arg(long)]
    pub(super) service: Option<Service>,
    /// The cluster's name.
    #[arg(long, default_value = "shop", help_heading = FIRST_START)]
    pub(super) cluster: ClusterName,
    /// The machine's region. The default is the location, as in eu-de.
    #[arg(long, help_heading = FIRST_START)]
    pub(super) region: Option<RegionId>,
    /// The folder for pki/, keys/ and data/.
    #[arg(long, default_value = ".")]
    pub(super) dir: PathBuf,
    /// The router's port, 8080 by default. The console has PORT+1000, and the node +2000 (UDP), +2100 and +2200.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=63_335))]
    pub(super) port: Option<u16>,
    /// The IP address to listen on. Without it, the router's port opens to other machines only with TLS. The console and the metrics stay on localhost.
    #[arg(long)]
    pub(super) bind: Option<IpAddr>,
    /// The name under which further nodes reach this machine. The default is its host name.
    #[arg(long)]
    pub(super) host: Option<String>,
    /// The router's public URL, with a proxy's path if it has one. Links to My data begin with it, and other domains send travelers there.
    #[arg(long, value_name = "URL", value_parser = parse_edge)]
    pub(super) edge: Option<String>,
    /// The PEM file with the router's certificate chain. It is read again when it changes.
    #[arg(long, value_name = "FILE", requires = "tls_key", alias = "tls-cert", value_parser = parse_path)]
    pub(super) tls_certificate: Option<PathBuf>,
    /// The PEM file with its private key.
    #[arg(long, value_name = "FILE", requires = "tls_certificate", value_parser = parse_path)]
    pub(super) tls_key: Option<PathBuf>,
    /// The PEM file with your private root, if no public CA has signed the chain.
    #[arg(long, value_name = "FILE", requires = "tls_certificate", value_parser = parse_path)]
    pub(super) tls_root: Option<PathBuf>,
    /// The address at which staff open the console, behind your proxy with TLS. Their browsers' keys belong to it.
    #[arg(long, value_name = "URL", value_parser = bailiwick_router::config::console::parse_console_url)]
    pub(super) console: Option<String>,
    /// Where to store the backup: a folder, or s3://BUCKET/PREFIX with the AWS_ variables.
    #[arg(long, value_name = "URL_OR_FOLDER", value_parser = parse_place)]
    pub(super) backup: Option<BackupPlace>,
    /// Restore an empty data/ from the backup, and take the backup over. The folder needs your copy of pki/.
    #[arg(long)]
    pub(super) restore: bool,
    /// Only try the restore, as for staging: never write to the backup, and call no node of the real cluster.
    #[arg(long, requires = "restore", help_heading = "With --restore")]
    pub(super) trial: bool,
    /// State that this folder was moved, as to another disk, and that its original will never start again.
    #[arg(long)]
    pub(super) moved: bool,
    /// Only set the folder up, for a service that starts afterwards.
    #[arg(long)]
    pub(super) no_serve: bool,
    #[command(flatten)]
    pub(super) process: ProcessArgs,
    #[command(flatten, next_help_heading = "With --restore")]
    pub(super) restore_options: RestoreOptions,
}

/// Returns an absolute path without `..`. Later links stay, since a renewal of a certificate may turn them.
fn parse_path(text: &str) -> Result<PathBuf, String> {
    let path = std::path::absolute(text).map_err(|error| error.to_string())?;
    let upward = path.ancestors().find(|part| part.ends_with(".."));
    let resolve =
        |upward: &Path| Some(upward.canonicalize().ok()?.join(path.strip_prefix(upward).ok()?));
    Ok(upward.and_then(resolve).unwrap_or(path))
}

fn parse_place(text: &str) -> Result<BackupPlace, String> {
    match text.parse::<BackupPlace>()? {
        BackupPlace::Folder(_) => parse_path(text).map(BackupPlace::Folder),
        bucket => Ok(bucket),
    }
}
