//! Uploads of items and of past events. Lines are sent to nodes in batches, memory is bounded, and errors name their
//! line.

mod lines;
mod reports;
mod rows;

use bailiwick_core::limits;
use bailiwick_proto::call_version::CallVersion;
use bailiwick_proto::failure::{CodedFailure, Failure};
use bailiwick_proto::routes::{AnyAnswer, Operation};
use bailiwick_proto::v1;
use bytes::Bytes;

pub(crate) use self::lines::LineSplitter;
use self::lines::UploadLine;
use self::reports::{ItemReport, UploadReport};
use self::rows::{EncodedRow, RowFormat, UploadRow as _};
use crate::admission::admitted_request::AdmittedRequest;
use crate::state::RouterState;

/// The size at which a batch is sent, so that it fits in one message to a node.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// An upload in progress.
pub(crate) struct BatchedUpload<'a> {
    state: &'a RouterState,
    request: &'a AdmittedRequest,
    line_numbers: Vec<u32>,
    batch: Vec<Bytes>,
    batch_bytes: usize,
    /// The group of the last row, and the place of its first row in the batch.
    last_group: Option<String>,
    group_start: usize,
    version_needed: CallVersion,
    format: RowFormat,
    report: Box<dyn UploadReport>,
}

impl<'a> BatchedUpload<'a> {
    pub(crate) fn new(
        state: &'a RouterState,
        request: &'a AdmittedRequest,
    ) -> Result<Self, Failure> {
        let (format, report): (_, Box<dyn UploadReport>) = match request.operation {
            Operation::PutItems => (v1::Item::FORMAT, Box::<ItemReport>::default()),
            Operation::PatchItems => (v1::PatchItemRequest::FORMAT, Box::<ItemReport>::default()),
            Operation::ImportEvents => {
                (v1::ImportedEvent::FORMAT, Box::<v1::ImportEventsResponse>::default())
            }
            _ => return Err(Failure::broken("this route takes no upload")),
        };
        Ok(Self {
            state,
            request,
            line_numbers: Vec::new(),
            batch: Vec::new(),
            batch_bytes: 0,
            last_group: None,
            group_start: 0,
            version_needed: CallVersion::FIRST,
            format,
            report,
        })
    }

    /// Adds the line with this number. Numbers start at 1. After a bad line, the upload continues.
    pub(crate) async fn add_line(&mut self, number: u32, line: UploadLine) -> Result<(), Failure> {
        let error = match line {
            UploadLine::Whole(line) if line.trim_ascii().is_empty() => return Ok(()),
            UploadLine::Whole(line) => match (self.format.from_json)(&line) {
                Ok(row) => return self.add_row(number, row).await,
                Err(failure) => {
                    match failure.field.filter(|field| !failure.message.contains(field)) {
                        Some(field) => format!("{field}: {}", failure.message),
                        None => failure.message,
                    }
                }
            },
            UploadLine::TooLong(bytes) => {
                format!(
                    "the line has {bytes} bytes, at most {} are allowed",
                    limits::ITEM_LINE_BYTES_MAX
                )
            }
        };
        self.report.add_error(number, error);
        Ok(())
    }

    /// Adds a message of a gRPC stream. One that can't be decoded ends the upload.
    pub(crate) async fn add_message(&mut self, number: u32, message: Bytes) -> Result<(), Failure> {
        self.add_row(number, (self.format.from_protobuf)(message)?).await
    }

    /// Adds the row of line `number`. The node checks it, once, while it converts it.
    async fn add_row(&mut self, number: u32, row: EncodedRow) -> Result<(), Failure> {
        let EncodedRow { message, version_needed, group } = row;
        if group.is_none() || group != self.last_group {
            self.last_group = group;
            self.group_start = self.batch.len();
        }
        if self.batch.len() >= self.format.batch_rows_max || self.batch_bytes >= BATCH_BYTES_MAX {
            // The last group waits for the next batch, unless it fills this one.
            self.flush(if self.group_start > 0 { self.group_start } else { self.batch.len() })
                .await?;
        }
        self.version_needed = self.version_needed.max(version_needed);
        self.batch_bytes += message.len();
        self.line_numbers.push(number);
        self.batch.push(message);
        Ok(())
    }

    /// Sends the first `count` rows, with a timeout of their own. After a failure, the client may resume or send
    /// everything again.
    async fn flush(&mut self, count: usize) -> Result<(), Failure> {
        let lines: Vec<_> = self.line_numbers.drain(..count).collect();
        let batch: Vec<_> = self.batch.drain(..count).collect();
        let Some(&first) = lines.first() else { return Ok(()) };
        self.batch_bytes = self.batch.iter().map(Bytes::len).sum();
        self.group_start = 0;
        let answer = self.state.call_nodes(self.request, batch, self.version_needed).await;
        let answer = answer.map_err(|CodedFailure { failure, .. }| {
            let progress = self.report.describe_progress();
            let message = format!("{} ({progress}; send again from line {first})", failure.message);
            Failure { message, ..failure }
        })?;
        // The node numbers the rows of a batch from 1.
        self.report.add_answer(answer, &|row| {
            let at = usize::try_from(row).ok().and_then(|row| row.checked_sub(1));
            at.and_then(|at| lines.get(at)).copied().unwrap_or(first)
        })
    }

    /// Sends the last batch and returns the summary.
    pub(crate) async fn finish(mut self) -> Result<Box<dyn AnyAnswer>, Failure> {
        self.flush(self.batch.len()).await?;
        Ok(self.report.into_answer())
    }
}
