//! The summaries of uploads. Each kind of upload has its own.

use bailiwick_core::limits;
use bailiwick_proto::call_version::CallVersion;
use bailiwick_proto::v1;
use prost::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The most errors that the answer for items lists. Further ones are only counted.
const ERRORS_MAX: usize = 1000;

/// The summary of an upload so far.
pub(crate) trait UploadReport: Default {
    /// The message of one line.
    type Row: Message + Serialize + DeserializeOwned;
    /// The answer for a batch, and for the whole upload.
    type Answer: Message + Serialize + Default;
    const BATCH_ROWS_MAX: usize;

    /// Returns the oldest version of a node that heeds every restriction in a row.
    fn version_needed(_row: &Self::Row) -> CallVersion {
        CallVersion::FIRST
    }

    fn add_error(&mut self, line: u32, error: String);
    /// Adds a node's answer. `find_line` returns the line of a row of its batch.
    fn add_answer(&mut self, answer: Self::Answer, find_line: impl Fn(u32) -> u32);
    fn describe_progress(&self) -> String;
    fn into_answer(self) -> Self::Answer;
}

#[derive(Default)]
pub(crate) struct ItemReport {
    answer: v1::PutItemsResponse,
    unlisted_errors: u64,
}

impl UploadReport for ItemReport {
    type Row = v1::Item;
    type Answer = v1::PutItemsResponse;
    const BATCH_ROWS_MAX: usize = 200;

    fn version_needed(item: &v1::Item) -> CallVersion {
        if item.sensitive.is_empty() { CallVersion::FIRST } else { CallVersion::THIRD }
    }

    fn add_error(&mut self, line: u32, error: String) {
        if self.answer.errors.len() < ERRORS_MAX {
            self.answer.errors.push(v1::LineError { line, error });
        } else {
            self.unlisted_errors += 1;
        }
    }

    fn add_answer(&mut self, answer: Self::Answer, find_line: impl Fn(u32) -> u32) {
        self.answer.upserted += answer.upserted;
        if answer.revision.is_some() {
            self.answer.revision = answer.revision;
        }
        for error in answer.errors {
            self.add_error(find_line(error.line), error.error);
        }
    }

    fn describe_progress(&self) -> String {
        format!("{} items were upserted", self.answer.upserted)
    }

    fn into_answer(mut self) -> Self::Answer {
        self.answer.errors.sort_by_key(|error| error.line);
        if self.unlisted_errors > 0 {
            let error = format!("{} further errors are not listed", self.unlisted_errors);
            self.answer.errors.push(v1::LineError { line: 0, error });
        }
        self.answer
    }
}

impl UploadReport for v1::ImportEventsResponse {
    type Row = v1::ImportedEvent;
    type Answer = Self;
    const BATCH_ROWS_MAX: usize = limits::EVENTS_MAX;

    fn add_error(&mut self, line: u32, error: String) {
        self.leave_out(&error, 1, [line]);
    }

    fn add_answer(&mut self, answer: Self, find_line: impl Fn(u32) -> u32) {
        self.add_part(answer, find_line);
    }

    fn describe_progress(&self) -> String {
        format!("{} earlier rows were stored", self.linked + self.counted)
    }

    fn into_answer(self) -> Self {
        self
    }
}
