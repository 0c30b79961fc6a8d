//! `bailiwick policy`: commands with which compliance staff check and compare plain pack files.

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
}

impl PolicyCommand {
    /// Runs the command. Writes errors to `err`, and then returns the exit code 1.
    pub fn run(self, out: &mut impl Write, err: &mut impl Write) -> ExitCode {
        match self {
            Self::Offline(command) => command.run(out, err),
        }
    }
}
