//! The arguments of `bailiwick cluster`.

use std::path::PathBuf;

use bailiwick_core::ids::{ClusterName, DomainId, Jurisdiction, NodeName, RegionId};
use bailiwick_proto::address::HostAddress;
use clap::{Args, Subcommand, ValueEnum};

pub(super) const NEW_DOMAIN_GROUPS: u16 = 12;
pub(super) const VALID_MINUTES_DEFAULT: u64 = 60;
const FIRST_MACHINE: &str = "To invite the first machine";

#[derive(Debug, Args)]
pub(crate) struct ClusterArgs {
    #[command(flatten)]
    pub(super) access: AccessArgs,
    #[command(subcommand)]
    pub(super) command: ClusterCommand,
}

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    pub(super) access: AccessArgs,
    /// Print the answer of `GET /v1/cluster` instead of words.
    #[arg(long)]
    pub(super) json: bool,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct AccessArgs {
    /// The operator's folder, with the root keys. Keep it off the cluster's machines. The folder of `dev` or `serve` works too.
    #[arg(long, global = true, default_value = "pki", env = "BAILIWICK_OPERATOR_DIR")]
    pub(super) dir: PathBuf,
    /// The domain. The default is the folder's only one, or the one that has the named region or machine.
    #[arg(long, global = true)]
    pub(super) domain: Option<DomainId>,
    /// A node to ask first, as HOST:7100. The folder remembers the nodes that it has seen.
    #[arg(long, global = true)]
    pub(super) node: Option<HostAddress>,
}

#[derive(Debug, Subcommand)]
pub(super) enum ClusterCommand {
    /// Create a domain, and let the running ones trust it. With --region, also invite its first machine.
    Init(InitArgs),
    /// Print the command with which one machine joins.
    Invite(InviteArgs),
    /// Show the cluster's health. The exit code is 1 if something needs fixing.
    Status {
        /// Print the answer of `GET /v1/cluster` instead of words.
        #[arg(long)]
        json: bool,
    },
    /// Move leadership and requests away from a node, and its Raft votes too if another node can take them over.
    Drain {
        /// The node.
        name: NodeName,
        /// Let the node work again.
        #[arg(long)]
        undo: bool,
    },
    /// Take a node out of the cluster for good, and revoke its certificate. It may be dead.
    Remove {
        /// The node.
        name: NodeName,
        /// It ran under `serve`: also revoke that machine's router and its API key `operator`.
        #[arg(long)]
        first_machine: bool,
    },
    /// Remove a node, and print the invitation for another machine in its region.
    Replace {
        /// The node.
        name: NodeName,
        /// The name of the new node. The default is the same.
        #[arg(long)]
        with: Option<NodeName>,
        /// The name under which others reach the new machine. The default is its own host name.
        #[arg(long)]
        host: Option<String>,
        /// As for `invite`.
        #[arg(long, value_parser = clap::value_parser!(u16).range(1..65_000))]
        port: Option<u16>,
    },
    /// Go on without a quorum that is lost for good. Without --accept-loss it only says what may be lost.
    Recover {
        /// The nodes that never return. One of another domain is written as domain/name.
        #[arg(long, required = true, value_delimiter = ',')]
        lost: Vec<String>,
        /// Do it.
        #[arg(long)]
        accept_loss: bool,
    },
    /// Take the domain out of the cluster for good. Without --accept-loss it only says what would be lost.
    Close {
        /// Another domain of the folder, which takes over ordering the ledger if all nodes of this one are lost.
        #[arg(long)]
        through: Option<DomainId>,
        /// Do it.
        #[arg(long)]
        accept_loss: bool,
    },
    /// Revoke certificates at once, and close their connections.
    Revoke(RevokeArgs),
    /// Give a node a new issuing key for three years. All certificates then renew themselves.
    Issuer {
        /// The node. The default is the one with the present key, or else another one that answers.
        name: Option<NodeName>,
    },
    /// Give new certificates to nodes and routers that were off until theirs ended. Start them first.
    Revive,
    /// Give all nodes the key of a new epoch, or the newest one if some lack it. The next scan renews all data keys.
    NewEpoch,
    /// Replace the domain's receipt key and the cluster's secret, for example after a node was stolen.
    NewKeys,
    /// Let the running nodes of each domain trust all domains in the folder's trust bundle, and the first keys in its owners.toml.
    Trust,
    /// Use the rules of the new release. The former one can't be put back afterwards, and old data expire.
    FinalizeUpgrade {
        /// Only say how much would expire.
        #[arg(long)]
        dry_run: bool,
    },
    /// Let old data expire and rewrite all files now. It ends when no node's files contain data that was erased before.
    Compact {
        /// Confirm the nodes' clock, after more than a week without an expiry.
        #[arg(long)]
        accept_clock: bool,
    },
}

impl ClusterCommand {
    /// Returns the node or router that the command names.
    pub(super) fn find_machine(&self) -> Option<&NodeName> {
        match self {
            Self::Drain { name, .. } | Self::Remove { name, .. } | Self::Replace { name, .. } => {
                Some(name)
            }
            Self::Revoke(RevokeArgs { name, .. }) | Self::Issuer { name } => name.as_ref(),
            _ => None,
        }
    }
}

#[derive(Debug, Args)]
pub(super) struct InitArgs {
    /// The cluster's name.
    #[arg(long)]
    pub(super) cluster: ClusterName,
    /// The address of the OpenID provider whose tokens count. Without one, backends use `bailiwick key`.
    #[arg(long)]
    pub(super) issuer: Option<String>,
    /// A file with the issuer's public keys, if they can't be fetched. Invitations carry it.
    #[arg(long, requires = "issuer")]
    pub(super) jwks: Option<PathBuf>,
    /// The scopes that the issuer may grant. Add those of staff only if the provider gives them to staff alone.
    #[arg(long, value_delimiter = ',', default_value = "recommend,events,person,guardian")]
    pub(super) scopes: Vec<String>,
    /// The public URL of the domain's routers. Other domains send its travelers there.
    #[arg(long)]
    pub(super) edge: Option<String>,
    /// The number of user shards. Each has replicas on three nodes. Use 24 or 48 for more than 12 nodes.
    #[arg(long, default_value_t = NEW_DOMAIN_GROUPS, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub(super) groups: u16,
    /// Jurisdictions without a domain of their own, whose users this domain stores too, such as UK,CH.
    #[arg(long, value_delimiter = ',', value_name = "JURISDICTIONS")]
    pub(super) host_places: Vec<Jurisdiction>,
    /// Where to store the domain's backup: s3://BUCKET/PREFIX, or a folder that its nodes share.
    #[arg(long, value_name = "URL_OR_FOLDER")]
    pub(super) backup: Option<String>,
    /// The region of the first machine, such as us-east. The command prints the line that starts a node and a router there.
    #[arg(long, requires_all = ["host", "location"], help_heading = FIRST_MACHINE)]
    pub(super) region: Option<RegionId>,
    /// The name under which others reach that machine.
    #[arg(long, requires = "region", help_heading = FIRST_MACHINE)]
    pub(super) host: Option<String>,
    /// The jurisdiction where it runs, such as US-CA.
    #[arg(long, requires = "region", help_heading = FIRST_MACHINE)]
    pub(super) location: Option<Jurisdiction>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum InvitedRole {
    Node,
    Router,
    /// A node and a router in one process. --name and --port are the node's, and the router uses PORT+1080.
    Both,
}

#[derive(Debug, Clone, Args)]
pub(super) struct InviteArgs {
    /// The region in which the machine runs, such as eu-west.
    #[arg(long)]
    pub(super) region: RegionId,
    /// The role of the new process.
    #[arg(long, value_enum, default_value = "node")]
    pub(super) role: InvitedRole,
    /// Its name. The default is the region with the next free number.
    #[arg(long)]
    pub(super) name: Option<NodeName>,
    /// The name under which others reach the machine. The default is its own host name. The first node needs it.
    #[arg(long)]
    pub(super) host: Option<String>,
    /// Its first port: PORT, +100 and +200 for a node (7000), PORT and +1000 for a router (8080).
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..64_000))]
    pub(super) port: Option<u16>,
    /// The jurisdiction where a router runs, such as EU-DE.
    #[arg(long, required_if_eq_any([("role", "router"), ("role", "both")]))]
    pub(super) location: Option<Jurisdiction>,
    /// The time in which the line can be used. That of a first node ends after an hour at most.
    #[arg(long, default_value_t = VALID_MINUTES_DEFAULT, value_parser = clap::value_parser!(u64).range(1..=10_080))]
    pub(super) valid_minutes: u64,
    /// Make the line for the domain's first node again, if the earlier one was never used.
    #[arg(long)]
    pub(super) first: bool,
    /// Make the line for the first node of a domain that was lost. It restores the domain from its backup.
    #[arg(long, requires = "host", conflicts_with = "first")]
    pub(super) restore: bool,
    #[command(flatten, next_help_heading = "With --restore")]
    pub(super) restore_options: super::backup::RestoreOptions,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(super) struct RevokeArgs {
    /// A node or router. All certificates that it has so far end.
    pub(super) name: Option<NodeName>,
    /// A file with a certificate, for example an operator's.
    #[arg(long)]
    pub(super) certificate: Option<PathBuf>,
    /// The line of an invitation that should not be used.
    #[arg(long)]
    pub(super) invitation: Option<String>,
    /// All issuing keys but the newest, and what they have signed for others than the machines that have joined.
    /// Without --domain, it acts in the domain of `serve`, or else in each.
    #[arg(long)]
    pub(super) former_issuers: bool,
}
