//! The summaries of uploads. Items and past events each have their own.

use bailiwick_proto::failure::Failure;
use bailiwick_proto::routes::AnyAnswer;
use bailiwick_proto::v1;

/// The most errors that the answer for items lists. Further ones are only counted. Further warnings are dropped.
const ERRORS_MAX: usize = 1000;

/// The summary of an upload so far.
pub(super) trait UploadReport: Send + Sync {
    fn add_error(&mut self, line: u32, error: String);
    /// Adds a node's answer. `find_line` returns the line of a row of its batch.
    fn add_answer(
        &mut self,
        answer: Box<dyn AnyAnswer>,
        find_line: &dyn Fn(u32) -> u32,
    ) -> Result<(), Failure>;
    fn describe_progress(&self) -> String;
    fn into_answer(self: Box<Self>) -> Box<dyn AnyAnswer>;
}

#[derive(Default)]
pub(super) struct ItemReport {
    answer: v1::PutItemsResponse,
    unlisted_errors: u64,
}

impl UploadReport for ItemReport {
    fn add_error(&mut self, line: u32, error: String) {
        if self.answer.errors.len() < ERRORS_MAX {
            self.answer.errors.push(v1::LineError { line, error });
        } else {
            self.unlisted_errors += 1;
        }
    }

    fn add_answer(
        &mut self,
        answer: Box<dyn AnyAnswer>,
        find_line: &dyn Fn(u32) -> u32,
    ) -> Result<(), Failure> {
        let answer: v1::PutItemsResponse = answer.downcast()?;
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
        Ok(())
    }

    fn describe_progress(&self) -> String {
        format!("{} items were upserted", self.answer.upserted)
    }

    fn into_answer(mut self: Box<Self>) -> Box<dyn AnyAnswer> {
        self.answer.errors.sort_by_key(|error| error.line);
        if self.unlisted_errors > 0 {
            let error = format!("{} further errors are not listed", self.unlisted_errors);
            self.answer.errors.push(v1::LineError { line: 0, error });
        }
        Box::new(self.answer)
    }
}

impl UploadReport for v1::ImportEventsResponse {
    fn add_error(&mut self, line: u32, error: String) {
        self.leave_out(&error, 1, [line]);
    }

    fn add_answer(
        &mut self,
        answer: Box<dyn AnyAnswer>,
        find_line: &dyn Fn(u32) -> u32,
    ) -> Result<(), Failure> {
        self.add_part(answer.downcast()?, find_line);
        Ok(())
    }

    fn describe_progress(&self) -> String {
        format!("{} earlier rows were stored", self.linked + self.counted)
    }

    fn into_answer(self: Box<Self>) -> Box<dyn AnyAnswer> {
        self
    }
}
