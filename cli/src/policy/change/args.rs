//! The arguments of the commands that change the law.

use std::path::PathBuf;

use bailiwick_cli_client::RouterArgs;
use bailiwick_cli_client::dev::StaffMember;
use bailiwick_core::ids::Jurisdiction;
use bailiwick_ledger::{PublicKey, StaffRole};
use clap::{Args, Subcommand};

pub(super) const EFFECT_DAYS: u32 = 7;
const TOKEN_HELP: &str = "Token with the scope policy:read, and for changes policy:write or policy:approve. It counts only \
    at a router of your domain";

/// The subcommands of `bailiwick policy` for a running cluster.
#[derive(Debug, Subcommand)]
pub enum ChangeCommand {
    /// Make, show, add, revoke and list the signing keys of staff.
    Key {
        #[command(subcommand)]
        command: KeyCommand,
        #[command(flatten)]
        cluster: LawClusterArgs,
    },
    /// Begin a change: a new version of a policy pack, the end of a suspension, or the claim or hosting of a
    /// jurisdiction.
    Draft {
        #[command(flatten)]
        subject: DraftSubject,
        #[command(flatten)]
        grounds: DraftGrounds,
        #[command(flatten)]
        cluster: LawClusterArgs,
    },
    /// Hand your draft to the approvers.
    Submit {
        /// Show the draft on the public page, for comment.
        #[arg(long)]
        public: bool,
        #[command(flatten)]
        target: DraftTarget,
    },
    /// Read another person's draft and its effect, then approve it.
    Approve {
        /// Approve without being asked.
        #[arg(long, short)]
        yes: bool,
        #[command(flatten)]
        target: DraftTarget,
    },
    /// Start an approved tightening, or schedule any other approved change.
    Activate(DraftTarget),
    /// End a draft that has not started.
    Discard(DraftTarget),
    /// Stop all profiling or one variant, at once and without an approval.
    Suspend {
        /// `profiling`, or a variant such as profile_full.
        target: String,
        /// The jurisdiction. Without it, your whole domain.
        #[arg(long)]
        place: Option<Jurisdiction>,
        /// The reason, for the record.
        #[arg(long)]
        reason: String,
        #[command(flatten)]
        cluster: LawClusterArgs,
    },
    /// Draft the withdrawal of a version. The version before it then applies again.
    Withdraw {
        /// The policy pack, for example EU-DE.
        pack: Jurisdiction,
        /// The number of the version.
        #[arg(value_name = "VERSION")]
        number: u32,
        #[command(flatten)]
        grounds: DraftGrounds,
        #[command(flatten)]
        cluster: LawClusterArgs,
    },
    /// Show which worked cases and how many logged decisions a draft would change.
    Effect {
        /// Days of logged decisions to replay.
        #[arg(long, default_value_t = EFFECT_DAYS, value_parser = clap::value_parser!(u32).range(1..=31))]
        days: u32,
        #[command(flatten)]
        target: DraftTarget,
    },
    /// Show the policy packs, drafts, suspensions and nodes of your domain, or one draft.
    Status {
        /// The id of a draft, or its first digits.
        id: Option<String>,
        #[command(flatten)]
        cluster: LawClusterArgs,
    },
    /// Show who changed the policies, and when.
    Log {
        /// Only statements after this position.
        #[arg(long, default_value_t = 0)]
        after: u32,
        #[command(flatten)]
        cluster: LawClusterArgs,
    },
}

#[derive(Debug, Subcommand)]
pub enum KeyCommand {
    /// Make a private key in a new file. Print its public half, and the lines for owners.toml.
    New {
        /// The file. An existing one is never replaced.
        file: PathBuf,
        /// Your domain, for example eu.
        #[arg(long, default_value = "YOUR-DOMAIN", hide_default_value = true)]
        domain: String,
        #[command(flatten)]
        holder: KeyHolder,
    },
    /// Print the public half of a key file.
    Show {
        /// The file.
        file: PathBuf,
    },
    /// Let another key sign. Your own key needs the role `keys`.
    Add {
        /// The new key.
        public_key: PublicKey,
        #[command(flatten)]
        holder: KeyHolder,
    },
    /// Take a key back, with its approvals of drafts that have not started.
    Revoke {
        /// The key, as `key list` prints it.
        public_key: PublicKey,
    },
    /// Name the key that may replace your own if you lose it. Make it with `key new`, and keep its file elsewhere.
    SetRecovery {
        /// The public half of the recovery key.
        public_key: PublicKey,
    },
    /// Replace your lost key by a new one. Give the file of your recovery key as --key.
    Recover {
        /// The new key.
        public_key: PublicKey,
    },
    /// List the keys of your domain.
    List,
}

#[derive(Debug, Args)]
pub struct KeyHolder {
    /// The key owner's handle, of a-z, 0-9 and ._-@. All domains can read it.
    #[arg(long)]
    pub(super) person: String,
    /// The key's rights: author, approver, keys.
    #[arg(long, value_delimiter = ',', default_value = "author,approver")]
    pub(super) roles: Vec<StaffRole>,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub struct DraftSubject {
    /// The file with the new version of a policy pack.
    pub(super) file: Option<PathBuf>,
    /// End the suspension with this id.
    #[arg(long, value_name = "ID")]
    pub(super) lift: Option<String>,
    /// Claim a jurisdiction that no domain owns.
    #[arg(long, value_name = "JURISDICTION")]
    pub(super) claim: Option<Jurisdiction>,
    /// Store the data of a jurisdiction whose own domain the cluster lacks. Its policy pack must allow a transfer to
    /// yours.
    #[arg(long, value_name = "JURISDICTION")]
    pub(super) host: Option<Jurisdiction>,
}

#[derive(Debug, Args)]
pub struct DraftGrounds {
    /// The reason for the change. Only a tightening needs none.
    #[arg(long)]
    pub(super) reason: Option<String>,
    /// The law or decision behind it. Only a tightening needs none.
    #[arg(long, alias = "cite")]
    pub(super) citation: Option<String>,
}

#[derive(Debug, Args)]
pub struct DraftTarget {
    /// The id of the draft, or its first digits.
    pub(super) id: String,
    #[command(flatten)]
    cluster: LawClusterArgs,
}

/// The router, and the person who acts.
#[derive(Debug, Args)]
#[command(
    next_help_heading = "Person and output",
    mut_arg("router", |arg| arg.global(true).env("BAILIWICK_POLICY_ROUTER")),
    mut_arg("token", |arg| arg.global(true).help(TOKEN_HELP)),
    mut_arg("token_file", |arg| arg.global(true).env("BAILIWICK_POLICY_TOKEN_FILE")),
    mut_arg("ca_file", |arg| arg.global(true)),
    mut_arg("dir", |arg| arg.global(true)),
)]
pub struct LawClusterArgs {
    /// File with your private key.
    #[arg(long, global = true, value_name = "FILE", env = "BAILIWICK_POLICY_KEY")]
    pub(super) key: Option<PathBuf>,
    /// Act as one of the development cluster's staff, for example ada, ben or cleo.
    #[arg(long = "as", global = true, value_name = "PERSON")]
    pub(super) dev_person: Option<StaffMember>,
    /// Print JSON.
    #[arg(long, global = true)]
    pub(super) json: bool,
    #[command(flatten)]
    pub(super) router: RouterArgs,
}

impl ChangeCommand {
    pub(super) fn cluster_args(&self) -> &LawClusterArgs {
        match self {
            Self::Key { cluster, .. }
            | Self::Draft { cluster, .. }
            | Self::Suspend { cluster, .. }
            | Self::Withdraw { cluster, .. }
            | Self::Status { cluster, .. }
            | Self::Log { cluster, .. } => cluster,
            Self::Submit { target, .. }
            | Self::Approve { target, .. }
            | Self::Effect { target, .. }
            | Self::Activate(target)
            | Self::Discard(target) => &target.cluster,
        }
    }
}
