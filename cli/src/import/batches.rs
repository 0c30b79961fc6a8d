//! Reads rows and sends them in turns, one batch at a time. After a failure, it names the place to go on.

use std::ops::ControlFlow;

use tokio::runtime::{Handle, Runtime};
use tokio_util::sync::CancellationToken;

use super::args::FileArgs;
use super::error::{ImportError, ResumePoint};

/// The receiver of batches. Each row comes with its line.
pub(super) trait BatchSink {
    type Row;
    const BATCH_ROWS: usize;

    async fn send_batch(&mut self, rows: Vec<(u64, Self::Row)>) -> Result<(), ImportError>;

    /// Sends the rows that were held back, after the last batch.
    async fn send_rest(&mut self) -> Result<(), ImportError> {
        Ok(())
    }

    /// Returns the place to go on after a failure in the batch that begins at `line`.
    fn find_resume_point(&self, line: u64) -> ResumePoint {
        ResumePoint::Line(line)
    }
}

pub(super) struct BatchSender<S: BatchSink> {
    runtime: Handle,
    stop: CancellationToken,
    sink: S,
    first_line: u64,
    rows: Vec<(u64, S::Row)>,
    /// The command's own runtime. An upload uses the router's.
    _own_runtime: Option<Runtime>,
}

impl<S: BatchSink> BatchSender<S> {
    /// Connects the sink. Rows before `--from-line` will be skipped.
    pub(super) fn start(
        connect: impl Future<Output = Result<S, ImportError>>,
        args: &FileArgs,
    ) -> Result<Self, ImportError> {
        let build_runtime =
            || tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let own_runtime = args.browser.is_none().then(build_runtime).transpose()?;
        let runtime = own_runtime.as_ref().map_or_else(Handle::current, |own| own.handle().clone());
        let sink = runtime.block_on(connect)?;
        let stop = match &own_runtime {
            Some(own) => own.block_on(async { bailiwick_base::signal::shutdown_token() })?,
            None => CancellationToken::new(),
        };
        Ok(Self {
            runtime,
            stop,
            sink,
            first_line: args.from_line,
            rows: Vec::new(),
            _own_runtime: own_runtime,
        })
    }

    pub(super) fn add_row(&mut self, line: u64, row: S::Row) -> Result<(), ImportError> {
        self.rows.extend((line >= self.first_line).then_some((line, row)));
        if self.rows.len() >= S::BATCH_ROWS || self.stop.is_cancelled() {
            self.send_rows()
        } else {
            Ok(())
        }
    }

    pub(super) fn finish(self) -> Result<S, ImportError> {
        self.finish_with(async |sink| sink.send_rest().await)
    }

    /// Sends the last rows, and then runs `last_step`.
    pub(super) fn finish_with(
        mut self,
        last_step: impl AsyncFnOnce(&mut S) -> Result<(), ImportError>,
    ) -> Result<S, ImportError> {
        if !self.rows.is_empty() {
            self.send_rows()?;
        }
        self.run_step(self.first_line, last_step)?;
        Ok(self.sink)
    }

    fn send_rows(&mut self) -> Result<(), ImportError> {
        let line = self.rows.first().map_or(self.first_line, |(line, _)| *line);
        let rows = std::mem::take(&mut self.rows);
        self.run_step(line, async |sink| sink.send_batch(rows).await)
    }

    fn run_step(
        &mut self,
        line: u64,
        step: impl AsyncFnOnce(&mut S) -> Result<(), ImportError>,
    ) -> Result<(), ImportError> {
        let result = self.runtime.block_on(self.stop.run_until_cancelled(step(&mut self.sink)));
        result.unwrap_or(Err(ImportError::Interrupted)).map_err(|error| ImportError::Stopped {
            resume_at: self.sink.find_resume_point(line),
            source: Box::new(error),
        })
    }
}

/// Keeps an error in `outcome`, and tells the reader of the file to stop then.
pub(super) fn break_on_error(
    result: Result<(), ImportError>,
    outcome: &mut Result<(), ImportError>,
) -> ControlFlow<()> {
    *outcome = result;
    if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
}

/// Returns the line in the file for a line of a call.
pub(super) fn find_file_line<T>(rows: &[(u64, T)], call_line: u32) -> Option<u64> {
    rows.get((call_line as usize).checked_sub(1)?).map(|(line, _)| *line)
}
