//! The summaries of uploads. Each kind of upload has its own.

use std::marker::PhantomData;

use bailiwick_core::limits;
use bailiwick_proto::call_version::CallVersion;
use bailiwick_proto::v1;
use prost::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The most errors that the answer for items lists. Further ones are only counted. Further warnings are dropped.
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

    /// Returns the name that a row shares with its neighbors if they should be in one batch.
    fn group_of(_row: &Self::Row) -> Option<&str> {
        None
    }

    fn add_error(&mut self, line: u32, error: String);
    /// Adds a node's answer. `find_line` returns the line of a row of its batch.
    fn add_answer(&mut self, answer: Self::Answer, find_line: impl Fn(u32) -> u32);
    fn describe_progress(&self) -> String;
    fn into_answer(self) -> Self::Answer;
}

/// A line of an upload to the catalog: an item, or a change of one.
pub(crate) trait CatalogLine: Message + Serialize + DeserializeOwned + Default {
    const BATCH_ROWS_MAX: usize;

    fn version_needed(&self) -> CallVersion;
}

impl CatalogLine for v1::Item {
    const BATCH_ROWS_MAX: usize = limits::BATCH_ITEMS_MAX;

    fn version_needed(&self) -> CallVersion {
        let has_skus = !self.skus.is_empty() || !self.sku_details.is_empty();
        match self.sensitive.is_empty() {
            _ if has_skus
                || !self.typed_attributes.is_empty()
                || !self.description().is_empty() =>
            {
                CallVersion::FIFTH
            }
            true => CallVersion::FIRST,
            false => CallVersion::THIRD,
        }
    }
}

impl CatalogLine for v1::PatchItemRequest {
    const BATCH_ROWS_MAX: usize = limits::BATCH_PATCHES_MAX;

    fn version_needed(&self) -> CallVersion {
        CallVersion::FIFTH
    }
}

#[derive(Default)]
pub(crate) struct ItemReport<L> {
    answer: v1::PutItemsResponse,
    unlisted_errors: u64,
    line: PhantomData<L>,
}

impl<L: CatalogLine> UploadReport for ItemReport<L> {
    type Row = L;
    type Answer = v1::PutItemsResponse;
    const BATCH_ROWS_MAX: usize = L::BATCH_ROWS_MAX;

    fn version_needed(line: &L) -> CallVersion {
        line.version_needed()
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
        let warnings = answer.warnings.into_iter().take(ERRORS_MAX - self.answer.warnings.len());
        self.answer
            .warnings
            .extend(warnings.map(|own| v1::LineError { line: find_line(own.line), ..own }));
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

    /// A refusal or an age in one of a user's rows holds for all of them.
    fn group_of(row: &Self::Row) -> Option<&str> {
        Some(&row.person)
    }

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
