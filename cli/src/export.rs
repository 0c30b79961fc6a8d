//! `bailiwick export`: writes the catalog, or users' events and privacy choices, as JSON Lines that `import` reads.
//!
//! It holds one page at a time. A file gets its name only when it is whole, so an interrupted export leaves none.

use std::collections::{BTreeSet, HashSet};
use std::io::{self, BufWriter, Write};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bailiwick_cli_client::{ApiClient, ClientError, RetryBackoff, RouterArgs};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::Subject;
use bailiwick_core::limits;
use bailiwick_import::{PeopleFile, ReadError};
use bailiwick_proto::v1;
use bailiwick_proto::validate::{has_attribute_name, mark_present, normalize_text};
use clap::{Args, Subcommand};
use indicatif::{HumanCount, ProgressBar};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use serde_json::Value;
use tokio::runtime::Runtime;
use tokio_util::sync::CancellationToken;

const CALL_TIMEOUT: Duration = Duration::from_secs(120);
/// A call is repeated for this long. An election or a restart takes less.
const RETRY_TIME_MAX: Duration = Duration::from_secs(60);
const TOKEN_HELP: &str =
    "Token or API key with the scope `export`. A development cluster needs none";

/// The subcommands of `bailiwick export`.
#[derive(Debug, Subcommand)]
pub(crate) enum ExportCommand {
    /// Write the whole catalog, with vectors and private attributes.
    Items(OutputArgs),
    /// Write the events and privacy choices of the named users who live in the router's domain.
    Events(EventArgs),
}

#[derive(Debug, Args)]
#[command(mut_arg("token", |arg| arg.help(TOKEN_HELP)))]
pub(crate) struct OutputArgs {
    /// File to write, such as items.jsonl. The default is standard output.
    file: Option<PathBuf>,
    #[command(flatten)]
    cluster: RouterArgs,
}

#[derive(Debug, Args)]
pub(crate) struct EventArgs {
    /// File with your users' ids: one a line, or a table. The cluster stores only keyed hashes of them.
    #[arg(long, value_name = "FILE")]
    users: PathBuf,
    /// Column of that table with the ids, by name or by number from 1.
    #[arg(long)]
    column: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
}

/// The reason why an export did not end.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ExportError {
    #[error("{} {source}", file.display())]
    Users { file: PathBuf, source: ReadError },
    #[error("line {line} of the users can't be read, so nothing was exported: {problem}")]
    UserLine { line: u64, problem: String },
    #[error(
        "an export is JSON Lines, which a spreadsheet would misread: end the file's name with .jsonl"
    )]
    WrongExtension,
    #[error("{} can't be written: {source}", file.display())]
    Output { file: PathBuf, source: io::Error },
    #[error("{0}; `bailiwick key create export --scope export` makes a key for exports")]
    Refused(ClientError),
    #[error("the export is incomplete, so repeat it: {0}")]
    Client(ClientError),
    #[error("the export is incomplete, so repeat it: {0}")]
    Io(#[from] io::Error),
    #[error("the export was interrupted and is incomplete, so repeat it")]
    Interrupted,
}

impl From<ClientError> for ExportError {
    fn from(error: ClientError) -> Self {
        if error.kind() == ErrorKind::Refused { Self::Refused(error) } else { Self::Client(error) }
    }
}

impl ExportCommand {
    pub(crate) fn run(&self) -> Result<(), ExportError> {
        let summary = match self {
            Self::Items(output) => output.write_export(|exporter| exporter.write_items())?,
            Self::Events(args) => {
                let users = args.cached_users()?;
                args.output.write_export(|exporter| exporter.write_events(&users, args))?
            }
        };
        eprintln!("{summary}");
        Ok(())
    }
}

impl EventArgs {
    /// Opens the file of users, and checks each id.
    fn cached_users(&self) -> Result<PeopleFile, ExportError> {
        let users = PeopleFile::open(&self.users, self.column.as_deref())
            .map_err(|source| ExportError::Users { file: self.users.clone(), source })?;
        self.visit_users(&users, |_| Ok(()))?;
        Ok(users)
    }

    fn visit_users(
        &self,
        users: &PeopleFile,
        mut visit: impl FnMut(&str) -> Result<(), ExportError>,
    ) -> Result<(), ExportError> {
        let mut outcome = Ok(());
        let read = users.read_ids(|line, id| {
            let id = id.map_err(str::to_owned);
            outcome = match id.and_then(|id| Subject::new(id).map_err(|error| error.to_string())) {
                Ok(id) => visit(id.as_str()),
                Err(problem) => Err(ExportError::UserLine { line, problem }),
            };
            if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        read.map_err(|source| ExportError::Users { file: self.users.clone(), source })?;
        outcome
    }
}

impl OutputArgs {
    fn write_export(
        &self,
        write: impl FnOnce(&mut Exporter<'_>) -> Result<String, ExportError>,
    ) -> Result<String, ExportError> {
        let Some(path) = self.file.as_deref().filter(|path| *path != Path::new("-")) else {
            return self.write_to(&mut io::stdout().lock(), write);
        };
        let extension = path.extension().unwrap_or_default().to_ascii_lowercase();
        if ["csv", "tsv", "xls", "xlsx", "ods"].iter().any(|table| extension == *table) {
            return Err(ExportError::WrongExtension);
        }

        // Only its owner can read a temporary file, which suits personal data.
        let output_error = |source| ExportError::Output { file: path.to_owned(), source };
        let folder = path.parent().filter(|folder| *folder != Path::new(""));
        let mut file = tempfile::Builder::new()
            .prefix("incomplete-export-")
            .tempfile_in(folder.unwrap_or(Path::new(".")))
            .map_err(output_error)?;
        let summary = self.write_to(&mut file, write)?;
        file.as_file().sync_all().map_err(output_error)?;
        file.persist(path).map_err(|error| output_error(error.error))?;
        Ok(summary)
    }

    fn write_to(
        &self,
        output: &mut dyn Write,
        write: impl FnOnce(&mut Exporter<'_>) -> Result<String, ExportError>,
    ) -> Result<String, ExportError> {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let mut exporter = Exporter {
            client: self.cluster.connect(None)?.with_deadline(CALL_TIMEOUT).without_size_limit(),
            stop: runtime.block_on(async { bailiwick_base::signal::shutdown_token() })?,
            runtime,
            output: BufWriter::new(output),
            progress: ProgressBar::new_spinner(),
            has_answer: false,
        };
        let summary = write(&mut exporter);
        exporter.progress.finish_and_clear();
        exporter.output.flush()?;
        summary
    }
}

struct Exporter<'a> {
    client: ApiClient,
    runtime: Runtime,
    stop: CancellationToken,
    output: BufWriter<&'a mut dyn Write>,
    progress: ProgressBar,
    /// Without any answer so far, silence means a wrong address. Then waiting does not help.
    has_answer: bool,
}

#[derive(Default)]
struct EventCounts {
    named: u64,
    found: u64,
    events: u64,
}

/// Returns an item with the list of its attributes that visitors see. An import keeps the others private.
fn mark_public_attributes(item: &v1::Item, private: &[String]) -> Value {
    let of_skus = item.sku_details.values().flat_map(|sku| sku.attributes.keys());
    let mut names: BTreeSet<_> =
        item.attributes.keys().chain(item.typed_attributes.keys()).chain(of_skus).collect();
    let mut line = serde_json::json!(item);
    if let Value::Object(fields) = &mut line
        && !names.is_empty()
    {
        names.retain(|name| !has_attribute_name(private, &normalize_text((*name).clone())));
        let names = mark_present(names.into_iter().cloned().collect());
        fields.insert("public_attributes".to_owned(), serde_json::json!(names));
    }
    line
}

impl Exporter<'_> {
    fn call_router<A>(
        &mut self,
        call: impl AsyncFn(&ApiClient) -> Result<A, ClientError>,
    ) -> Result<A, ExportError> {
        let repeat = async {
            let mut backoff = RetryBackoff::new(RETRY_TIME_MAX);
            loop {
                match call(&self.client).await {
                    Err(error) if self.has_answer => backoff.wait_for_retry(error).await?,
                    answer => return answer,
                }
            }
        };
        let answer = self.runtime.block_on(self.stop.run_until_cancelled(repeat));
        self.has_answer = true;
        Ok(answer.ok_or(ExportError::Interrupted)??)
    }

    /// Writes a message without the fields that it lacks.
    fn write_line(&mut self, message: &impl Serialize) -> io::Result<()> {
        let mut line = serde_json::to_value(message)?;
        if let Value::Object(fields) = &mut line {
            fields.retain(|name, value| !value.is_null() && (*value != "" || name == "title"));
        }
        serde_json::to_writer(&mut self.output, &line)?;
        self.output.write_all(b"\n")
    }

    fn write_items(&mut self) -> Result<String, ExportError> {
        let mut count = 0;
        let mut private = Vec::new();
        let mut after = Some(String::new());
        while let Some(last) = after {
            let last = utf8_percent_encode(&last, NON_ALPHANUMERIC);
            let path = format!("/v1/items?include=vector&after_item={last}");
            let page: v1::ListItemsResponse =
                self.call_router(async |client| client.get(&path).await)?;
            // The list is read second, so it covers a value that was uploaded right after its name became private.
            let shop: v1::Shop = self.call_router(async |client| client.get("/v1/shop").await)?;
            private = shop.private_attributes;
            for item in &page.items {
                self.write_line(&mark_public_attributes(item, &private))?;
            }
            count += page.items.len() as u64;
            self.progress.set_message(format!("{} items", HumanCount(count)));
            after = page.next;
        }

        Ok(if private.is_empty() {
            format!("Items exported: {count}.")
        } else {
            let private = private.join(", ");
            format!("Items exported: {count}.\nThe file has private attributes: {private}.")
        })
    }

    fn write_events(
        &mut self,
        users: &PeopleFile,
        args: &EventArgs,
    ) -> Result<String, ExportError> {
        let mut counts = EventCounts::default();
        let mut batch = Vec::new();
        // A file of orders names a customer on each of their lines.
        let mut seen = HashSet::new();
        args.visit_users(users, |id| {
            if seen.insert(id.to_owned()) {
                batch.push(id.to_owned());
            }
            if batch.len() == limits::EVENTS_MAX {
                self.write_users(std::mem::take(&mut batch), &mut counts)?;
            }
            Ok(())
        })?;
        self.write_users(batch, &mut counts)?;

        let EventCounts { named, found, events } = counts;
        let mut summary =
            format!("Events exported: {events}. Users with data: {found} of {named}.");
        if found < named {
            summary += "\nThe others are unknown or erased, or live in another domain, which has its own export.";
        }
        Ok(summary)
    }

    fn write_users(
        &mut self,
        users: Vec<String>,
        counts: &mut EventCounts,
    ) -> Result<(), ExportError> {
        counts.named += users.len() as u64;
        let mut request = v1::ExportEventsRequest { users, page: None };
        loop {
            let page: v1::ExportEventsResponse =
                self.call_router(async |client| client.post("/v1/export/events", &request).await)?;
            for line in &page.events {
                self.write_line(line)?;
                if line.kind.is_empty() {
                    counts.found += 1;
                } else {
                    counts.events += 1;
                }
            }
            let EventCounts { found, events, .. } = *counts;
            self.progress.set_message(format!(
                "{} events of {} users",
                HumanCount(events),
                HumanCount(found)
            ));
            request.page = page.next_page;
            if request.page.is_none() {
                return Ok(());
            }
        }
    }
}
