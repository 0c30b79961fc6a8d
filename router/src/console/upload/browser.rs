//! Passes tasks from the thread of an import to the browser, one at a time, and their results back.

use std::io;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::{Duration, Instant};

use axum::body::{Body, to_bytes};
use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::{UploadHost, UploadProgress};
use crate::console::ConsoleError;
use crate::console::api::{ANSWER_BYTES_MAX, StaffCaller};
use crate::console::sessions::generate_secret;

/// A browser that is silent for this long has gone.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// The longest wait of either side. Then the browser shows the progress, and the import checks for a stop.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Serialize)]
#[serde(tag = "action", rename_all = "lowercase")]
pub(super) enum BrowserTask {
    Read {
        file: String,
        offset: u64,
        length: usize,
    },
    /// Appends the response's body to a file.
    Append {
        file: String,
    },
    /// Shows the response's body, which is the report.
    Show,
    Wait,
}

struct QueuedTask {
    task: BrowserTask,
    body: Bytes,
    result: SyncSender<Bytes>,
}

struct LinkState {
    /// The caller of the last request, whose token is the newest.
    caller: StaffCaller,
    last_request_at: Instant,
    next_step: u64,
    queued: Option<QueuedTask>,
    /// The way back for the result of the task that the browser has taken.
    awaited: Option<SyncSender<Bytes>>,
    progress: UploadProgress,
}

pub(super) struct BrowserLink {
    pub(super) id: String,
    state: Mutex<LinkState>,
    task_queued: Notify,
    stop: CancellationToken,
}

impl BrowserLink {
    pub(super) fn new(caller: StaffCaller) -> Self {
        let stop = caller.console.router.tasks.cancellation_token().child_token();
        let state = LinkState {
            caller,
            last_request_at: Instant::now(),
            next_step: 0,
            queued: None,
            awaited: None,
            progress: UploadProgress::default(),
        };
        Self { id: generate_secret(), state: Mutex::new(state), task_queued: Notify::new(), stop }
    }

    /// Returns whether the caller has the session that started the upload.
    pub(super) fn is_owned_by(&self, caller: &StaffCaller) -> bool {
        self.state.lock().caller.login.csrf_token == caller.login.csrf_token
    }

    pub(super) fn read_progress(&self) -> UploadProgress {
        self.state.lock().progress
    }

    /// Lets the import fail at its next step. A running call finishes, so that the nodes mark the orders that they count.
    pub(super) fn stop_import(&self) {
        self.stop.cancel();
    }

    /// Returns the next task with its body.
    pub(super) async fn take_next_task(&self) -> (BrowserTask, Bytes) {
        let _ = tokio::time::timeout(POLL_INTERVAL, self.task_queued.notified()).await;
        let mut state = self.state.lock();
        let Some(queued) = state.queued.take() else { return (BrowserTask::Wait, Bytes::new()) };
        state.awaited = Some(queued.result);
        (queued.task, queued.body)
    }

    /// Takes the result of the last task. Refuses a request that the network repeats: its block would be read twice.
    pub(super) fn accept_result(
        &self,
        caller: StaffCaller,
        step: u64,
        result: Bytes,
    ) -> Result<(), ConsoleError> {
        let mut state = self.state.lock();
        if step != state.next_step {
            self.stop_import();
            return Err(ConsoleError::EndedUpload);
        }
        state.next_step += 1;
        state.caller = caller;
        state.last_request_at = Instant::now();
        if let Some(awaited) = state.awaited.take() {
            let _ = awaited.try_send(result);
        }
        Ok(())
    }

    /// Waits until the browser has the report and ends the upload, or has gone.
    pub(super) fn show_report(&self, html: String) {
        let _ = self.run_task(BrowserTask::Show, html.into());
    }

    fn require_browser(&self) -> io::Result<()> {
        if self.state.lock().last_request_at.elapsed() > SILENCE_MAX {
            self.stop_import();
        }
        if self.stop.is_cancelled() {
            Err(io::Error::other("the upload was stopped"))
        } else {
            Ok(())
        }
    }

    fn run_task(&self, task: BrowserTask, body: Bytes) -> io::Result<Bytes> {
        self.require_browser()?;
        let (result, receiver) = sync_channel(1);
        self.state.lock().queued = Some(QueuedTask { task, body, result });
        self.task_queued.notify_one();
        loop {
            match receiver.recv_timeout(POLL_INTERVAL) {
                Ok(bytes) => return Ok(bytes),
                Err(_) => self.require_browser()?,
            }
        }
    }
}

impl UploadHost for BrowserLink {
    fn read_block(&self, file: &str, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let task = BrowserTask::Read { file: file.to_owned(), offset, length };
        self.run_task(task, Bytes::new()).map(Vec::from)
    }

    fn append_block(&self, file: &str, bytes: &[u8]) -> io::Result<()> {
        let task = BrowserTask::Append { file: file.to_owned() };
        self.run_task(task, Bytes::copy_from_slice(bytes)).map(drop)
    }

    fn call_api(
        &self,
        request: http::Request<Bytes>,
    ) -> BoxFuture<'_, io::Result<http::Response<Bytes>>> {
        Box::pin(async move {
            self.require_browser()?;
            let caller = self.state.lock().caller.clone();
            let response = caller.send_request(request.map(Body::from)).await;
            let (head, body) = response.map_err(io::Error::other)?.into_parts();
            let body = to_bytes(body, ANSWER_BYTES_MAX).await.map_err(io::Error::other)?;
            Ok(http::Response::from_parts(head, body))
        })
    }

    fn set_progress(&self, progress: UploadProgress) {
        self.state.lock().progress = progress;
    }
}
