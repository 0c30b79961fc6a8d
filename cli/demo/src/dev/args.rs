//! The arguments of `bailiwick dev`.

use std::path::PathBuf;

use bailiwick_cli_client::dev::TokenArgs;
use clap::{Args, Subcommand};

use crate::dev::netns::Netns;

/// Run a whole cluster on this machine, with users and items.
#[derive(Debug, Clone, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct DevArgs {
    /// The subcommand. Without one, the cluster runs.
    #[command(subcommand)]
    pub command: Option<DevCommand>,
    /// The options of the cluster.
    #[command(flatten)]
    pub run: RunArgs,
}

/// The subcommands of `bailiwick dev`.
#[derive(Debug, Clone, Subcommand)]
pub enum DevCommand {
    /// Print a token for a user of your choice, alone on the last line.
    Token(TokenArgs),
    /// Print a link that opens the console for staff once.
    Console {
        /// One of the made-up staff.
        #[arg(long = "as", value_name = "PERSON", default_value = "ada")]
        person: bailiwick_cli_client::dev::StaffMember,
        /// Folder of the cluster's state.
        #[arg(long, default_value = ".bailiwick")]
        dir: PathBuf,
    },
}

/// The options of a development cluster.
#[derive(Debug, Clone, Args)]
pub struct RunArgs {
    /// Folder of the cluster's state.
    #[arg(long, default_value = ".bailiwick")]
    pub dir: PathBuf,
    /// Delete the state of an earlier run, once the data set and the ports are checked.
    #[arg(long)]
    pub fresh: bool,
    /// Run each node and router as its own process.
    #[arg(long)]
    pub processes: bool,
    /// The number of nodes in eu. With more than three, each stores a part of the users.
    #[arg(long, default_value_t = 3, env = "BAILIWICK_DEV_NODES", value_parser = clap::value_parser!(u8).range(1..=12))]
    pub nodes: u8,
    /// The number of user shards in each domain. Only --restore changes it later, to a multiple.
    #[arg(long, default_value_t = 2, env = "BAILIWICK_DEV_GROUPS", value_parser = clap::value_parser!(u16).range(1..=48))]
    pub groups: u16,
    /// With --processes: do not restart a process that ended by itself.
    #[arg(long, requires = "processes")]
    pub no_restart: bool,
    /// Run a domain's processes in a network namespace, at an address of their own. Needs root.
    #[arg(long = "place", value_name = "DOMAIN=ADDRESS@FILE", requires = "processes")]
    pub places: Vec<Netns>,
    /// Port of the first router. The others follow. 0 picks free ports.
    #[arg(long, default_value_t = 8080, value_parser = clap::value_parser!(u16).range(..=65533))]
    pub base_port: u16,
    /// Data set: posters, movielens, bookcrossing, events:FILE, or none. A new cluster gets movielens in a checkout,
    /// and posters elsewhere.
    #[arg(long)]
    pub data: Option<String>,
    /// Folder of the data set, as its makers pack it. A checkout has MovieLens latest-small.
    #[arg(long)]
    pub path: Option<PathBuf>,
    /// Load at most this many users, the examples first. Item vectors are trained on all users.
    #[arg(long, default_value_t = 5000)]
    pub people: usize,
    /// Also accept the tokens of this OpenID provider. Without `home` and `scope`, a token is a German user's.
    #[arg(long, value_name = "URL")]
    pub issuer: Option<String>,
    /// The audience of that provider's tokens. The default is bailiwick.
    #[arg(long, requires = "issuer")]
    pub audience: Option<String>,
    /// The scopes that this provider may grant. The default is those of users.
    #[arg(long, value_delimiter = ',', requires = "issuer")]
    pub scopes: Vec<String>,
    /// Seconds that a change to a looser policy waits, instead of 24 hours. It is set once for a cluster.
    #[arg(long, value_name = "SECONDS", env = "BAILIWICK_DEV_POLICY_WAIT")]
    pub policy_wait: Option<u32>,
    /// Back all domains up to this folder. It also gets the cluster's keys, so keep it as secret as the state.
    #[arg(long, value_name = "FOLDER")]
    pub backup: Option<PathBuf>,
    /// Make the cluster from the folder of an earlier --backup.
    #[arg(long, value_name = "FOLDER", conflicts_with_all = ["fresh"])]
    pub restore: Option<PathBuf>,
    /// Further tables for the configuration of each node.
    #[arg(skip)]
    pub node_tables: &'static str,
}
