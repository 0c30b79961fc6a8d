//! `bailiwick policy`: commands with which compliance staff check pack files, and change the policies of a cluster.

pub(crate) mod change;
mod offline;

use std::io::Write;
use std::process::ExitCode;

use clap::Subcommand;

pub use offline::OfflineCommand;

/// The subcommands of `bailiwick policy`.
#[derive(Debug, Subcommand)]
pub enum PolicyCommand {
    /// The commands that need no cluster.
    #[command(flatten)]
    Offline(OfflineCommand),
    /// The commands that talk to a cluster.
    #[command(flatten)]
    Change(Box<change::ChangeCommand>),
}

impl PolicyCommand {
    /// Runs the command. Writes errors to `err`, and then returns an exit code above 0.
    pub fn run(self, out: &mut impl Write, err: &mut impl Write) -> ExitCode {
        match self {
            Self::Offline(command) => command.run(out, err),
            Self::Change(command) => command.run(out, err),
        }
    }
}
