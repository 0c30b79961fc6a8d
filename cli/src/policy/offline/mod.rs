//! The policy commands that work on files alone.

mod check;
mod convert;
mod decide;
mod diff;
mod explain;
mod format;
mod layout;
mod packs;
mod report;
mod schema;

use std::io::{self, Write};
use std::process::ExitCode;

use clap::{Args, Subcommand};

use self::report::CommandReport;

/// The subcommands of `bailiwick policy` that need no cluster.
#[derive(Debug, Subcommand)]
pub enum OfflineCommand {
    /// Check every policy pack of a folder, alone and together with the others.
    Check(CommandArgs<check::CheckArgs>),
    /// Decide a table of cases: CSV in, CSV out. A bad row is reported by its number, and the others are decided.
    Decide(CommandArgs<decide::DecideArgs>),
    /// Compare the answers to a table of cases with its expected columns. `*` in a cell tries every value.
    Test(CommandArgs<decide::TestArgs>),
    /// Explain one decision, step by step, with rules and citations.
    Explain(CommandArgs<explain::ExplainArgs>),
    /// Compare two policy packs, or two folders of packs, for every request.
    Diff(CommandArgs<diff::DiffArgs>),
    /// Translate policy packs of schema 1 to schema 2.
    Convert(CommandArgs<convert::ConvertArgs>),
    /// Rewrite policy packs in their canonical form. Comments and hashes stay.
    Fmt(CommandArgs<format::FormatArgs>),
    /// Print the JSON Schema of a policy pack, for editors.
    Schema(CommandArgs<schema::SchemaArgs>),
}

/// The arguments of one command, and those of all.
#[derive(Debug, Args)]
#[command(after_help = "Exit codes: 0 success, 1 errors or failed checks, 2 wrong arguments.")]
pub struct CommandArgs<T: Args> {
    #[command(flatten)]
    own: T,
    /// Print one JSON object, with errors and warnings inside.
    #[arg(long)]
    json: bool,
}

impl<T: Args> CommandArgs<T> {
    /// Runs a command. It returns `None` if it stops early, after it has reported why.
    fn run(&self, command: fn(&T, &mut CommandReport) -> Option<()>) -> CommandReport {
        let mut report = CommandReport::new(self.json);
        command(&self.own, &mut report);
        report
    }
}

impl OfflineCommand {
    pub(super) fn run(self, out: &mut impl Write, err: &mut impl Write) -> ExitCode {
        let report = match self {
            Self::Check(args) => args.run(check::check_packs),
            Self::Decide(args) => args.run(decide::decide_cases),
            Self::Test(args) => args.run(decide::test_cases),
            Self::Explain(args) => args.run(explain::explain_request),
            Self::Diff(args) => args.run(diff::compare_packs),
            Self::Convert(args) => args.run(convert::convert_packs),
            Self::Fmt(args) => args.run(format::format_packs),
            Self::Schema(args) => CommandArgs { json: false, ..args }.run(schema::print_schema),
        };
        report.write(out, err).unwrap_or_else(|error| {
            // The reader of a pipe may close it early.
            if error.kind() != io::ErrorKind::BrokenPipe {
                let _ = writeln!(err, "error: can't write: {error}");
            }
            ExitCode::FAILURE
        })
    }
}

fn today_utc() -> jiff::civil::Date {
    jiff::Timestamp::now().to_zoned_datetime(jiff::tz::TimeZone::UTC).date()
}
