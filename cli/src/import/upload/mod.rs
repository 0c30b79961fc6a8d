//! The console's uploads. Each runs as the command with the page's flags, on a file that stays in the browser.

mod browser;
mod output;
#[cfg(test)]
mod tests;

pub(super) use browser::UploadBrowser;

use std::error::Error as _;
use std::sync::Arc;

use bailiwick_import::{FileContent, FilePreview, ReadProgress};
use bailiwick_pages::console::upload::{UploadKind, UploadReport, has_upload_option};
use bailiwick_router::{UploadHost, UploadOption, UploadRequest};
use clap::Parser;
use clap::error::ContextKind;
use indicatif::ProgressBar;

use self::output::PageOutput;
use super::ImportCommand;
use super::error::ImportError;
use super::homes::count_foreign_rows;
use super::retrying_client::ClusterClients;

#[derive(Parser)]
struct UploadCommand {
    #[command(subcommand)]
    command: ImportCommand,
}

/// Checks or stores a browser's file. It runs on a blocking thread of the router's runtime.
pub(crate) fn import_upload(
    kind: UploadKind,
    request: &UploadRequest,
    host: Arc<dyn UploadHost>,
) -> UploadReport {
    let mut command = match parse_command(kind, request) {
        Ok(command) => command,
        Err(problem) => return UploadReport { problem: Some(problem), ..UploadReport::default() },
    };
    let args = match &mut command {
        ImportCommand::Events(args) => &mut args.common,
        ImportCommand::Items(args) => &mut args.common,
    };
    args.browser = Some(UploadBrowser {
        host,
        size_bytes: request.size_bytes,
        size_bytes_max: kind.size_bytes_max(),
        skus_bytes: request.skus_bytes,
        progress: ProgressBar::hidden(),
    });
    let mut report = UploadReport::default();
    report.problem = run_command(&command, &mut report).err().map(|error| describe_error(&error));
    report
}

fn parse_command(kind: UploadKind, request: &UploadRequest) -> Result<ImportCommand, String> {
    let name = if kind == UploadKind::Orders { "events" } else { "items" };
    let mut arguments = vec!["import".to_owned(), name.to_owned()];
    arguments.extend((!request.stores).then(|| "--dry-run".to_owned()));
    for UploadOption { flag, value } in &request.options {
        if !has_upload_option(flag) {
            return Err("An upload has no such option. Reload the page.".to_owned());
        }
        arguments.push(match value {
            Some(value) => format!("--{flag}={value}"),
            None => format!("--{flag}"),
        });
    }
    arguments.extend(["--".to_owned(), request.name.clone()]);
    UploadCommand::try_parse_from(arguments).map(|parsed| parsed.command).map_err(|error| {
        let argument =
            error.get(ContextKind::InvalidArg).map(ToString::to_string).unwrap_or_default();
        let cause = error.source().map_or_else(|| error.kind().to_string(), ToString::to_string);
        format!("{} can't be used: {cause}.", argument.split(' ').next().unwrap_or_default())
    })
}

fn run_command(command: &ImportCommand, report: &mut UploadReport) -> Result<(), ImportError> {
    let args = command.file_args();
    let content = match command {
        ImportCommand::Events(_) => FileContent::Events,
        ImportCommand::Items(_) => FileContent::Items,
    };
    let options = args.prepare_file(ReadProgress::default())?;
    let preview = FilePreview::open(&args.file, content, &options)
        .map_err(ImportError::read_error(&args.file))?;
    let mut output = PageOutput::new(report, preview, &options, content);
    let outcome = command.import_file(&mut output);
    let homes = output.into_homes();
    let clients = ClusterClients::connect(args)?;
    let foreign_rows =
        tokio::runtime::Handle::current().block_on(count_foreign_rows(&clients.first, &homes));
    outcome.and(foreign_rows.map(|rows| report.foreign_rows = rows))
}

/// Returns the message without the advice that only fits a terminal.
fn describe_error(error: &ImportError) -> String {
    match error {
        ImportError::Stopped { source, .. } => format!(
            "{} The stored rows stay. Store the same file again to add the rest.",
            describe_error(source)
        ),
        ImportError::Client(error) => format!("The cluster says: {error}."),
        ImportError::Spool(_) => "The browser can't keep the sorted rows.".to_owned(),
        ImportError::NothingImported(cause) => format!("No row can be stored: {cause}."),
        error => format!("{error}."),
    }
}
