//! The task supervisor. Every background task has a name, is tracked, and can be cancelled. No other file spawns
//! tasks.

use std::any::Any;
use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinHandle};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// The number of panicked and aborted tasks whose status is kept.
const ENDED_ROWS_MAX: usize = 32;

/// The state of a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TaskState {
    /// The task runs.
    Running,
    /// The task panicked.
    Panicked,
    /// The task did not end within the grace period of a shutdown, so it was aborted.
    Aborted,
}

/// A task's row on the status page. A task that ended normally has no row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskStatus {
    /// The task's name, after the names of the supervisors above it: `mesh/accept`.
    pub name: String,
    /// The task's state.
    pub state: TaskState,
    /// The time when the task entered this state.
    pub since: SystemTime,
}

/// An error that must end the process.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{task}: {reason}")]
pub struct FatalError {
    /// The task that reported the error.
    pub task: String,
    /// The error's text.
    pub reason: String,
}

/// A task ended without a result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TaskError {
    /// The task was cancelled or aborted.
    #[error("the task was cancelled")]
    Cancelled,
    /// The task panicked. The panic has been logged.
    #[error("the task panicked")]
    Panicked,
}

/// The handle of a running task. If it is dropped, the task continues under the supervisor.
pub struct TaskHandle<T>(JoinHandle<Result<T, TaskError>>);

impl<T> TaskHandle<T> {
    /// Waits for the result.
    ///
    /// # Errors
    /// [`TaskError`] when the task panicked or was cancelled.
    pub async fn join(self) -> Result<T, TaskError> {
        self.0.await.unwrap_or(Err(TaskError::Cancelled))
    }

    /// Ends the task at its next await point.
    pub fn abort(&self) {
        self.0.abort();
    }
}

struct TrackedTask {
    status: TaskStatus,
    abort: Option<AbortHandle>,
}

#[derive(Default)]
struct TaskTable {
    next_id: u64,
    running: BTreeMap<u64, TrackedTask>,
    ended: VecDeque<TaskStatus>,
    children: Vec<TaskSupervisor>,
}

struct SupervisorInner {
    name: String,
    token: CancellationToken,
    tracker: TaskTracker,
    table: Mutex<TaskTable>,
    fatal: watch::Sender<Option<FatalError>>,
}

/// Starts, tracks and stops background tasks. All clones share one supervisor.
#[derive(Clone)]
pub struct TaskSupervisor(Arc<SupervisorInner>);

impl Default for TaskSupervisor {
    fn default() -> Self {
        Self::new()
    }
}

impl TaskSupervisor {
    /// Creates the process's supervisor.
    pub fn new() -> Self {
        Self::from_parts(String::new(), CancellationToken::new(), watch::Sender::new(None))
    }

    fn from_parts(
        name: String,
        token: CancellationToken,
        fatal: watch::Sender<Option<FatalError>>,
    ) -> Self {
        let tracker = TaskTracker::new();
        let table = Mutex::default();
        Self(Arc::new(SupervisorInner { name, token, tracker, table, fatal }))
    }

    /// Creates a child supervisor. It stops with this one, or earlier. Its fatal errors are reported to this one.
    pub fn child(&self, name: &str) -> Self {
        let child = Self::from_parts(
            self.full_name(name),
            self.0.token.child_token(),
            self.0.fatal.clone(),
        );
        let mut table = self.0.table.lock();
        // A child without tasks that no other code holds is removed from the list.
        table.children.retain(|old| Arc::strong_count(&old.0) > 1 || !old.0.tracker.is_empty());
        table.children.push(child.clone());
        child
    }

    /// Returns the token that is cancelled when the tasks should end.
    pub fn cancellation_token(&self) -> CancellationToken {
        self.0.token.clone()
    }

    /// Starts a task that ends by itself once [`Self::cancellation_token`] is cancelled.
    ///
    /// It is aborted only after the grace period of the shutdown.
    pub fn spawn<F>(&self, name: impl Into<Cow<'static, str>>, future: F) -> TaskHandle<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        self.spawn_tracked(name.into(), Box::pin(future))
    }

    /// Starts a task that may be dropped at any await point. It is dropped when the token is cancelled.
    pub fn spawn_cancellable<F>(
        &self,
        name: impl Into<Cow<'static, str>>,
        future: F,
    ) -> TaskHandle<Option<F::Output>>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        let token = self.cancellation_token();
        self.spawn_tracked(
            name.into(),
            Box::pin(async move { token.run_until_cancelled(future).await }),
        )
    }

    /// Runs blocking work on a thread of its own.
    ///
    /// The work can't be aborted, so it should be short or check the token. A shutdown waits for it only within its
    /// grace period.
    pub fn spawn_blocking<T, F>(&self, name: impl Into<Cow<'static, str>>, work: F) -> TaskHandle<T>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let id = self.register_task(&name.into());
        let guard = TaskGuard { supervisor: self.clone(), id };
        TaskHandle(self.0.tracker.spawn_blocking(move || {
            let ended = std::panic::catch_unwind(AssertUnwindSafe(work));
            guard.finish_task(ended)
        }))
    }

    /// Reports an error that must end the process, for example a storage error.
    pub fn report_fatal_error(&self, task: &str, reason: impl Into<String>) {
        let fatal = FatalError { task: self.full_name(task), reason: reason.into() };
        tracing::error!(task = %fatal.task, reason = %fatal.reason, "fatal");
        // Only the first error is kept, because that is the one to investigate.
        self.0.fatal.send_if_modified(|slot| match slot {
            Some(_) => false,
            None => {
                *slot = Some(fatal);
                true
            }
        });
    }

    /// Waits for the first fatal error. The process must then end.
    pub async fn wait_fatal_error(&self) -> FatalError {
        let mut fatal = self.0.fatal.subscribe();
        let reason = fatal.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone());
        // The sender lives in this supervisor, so the channel never closes first.
        reason.unwrap_or_else(|| FatalError { task: self.0.name.clone(), reason: "lost".into() })
    }

    /// Returns the status of running, panicked and aborted tasks, of this supervisor and its children.
    pub fn task_statuses(&self) -> Vec<TaskStatus> {
        let table = self.0.table.lock();
        let running = table.running.values().map(|task| task.status.clone());
        let mut statuses: Vec<TaskStatus> = running.chain(table.ended.iter().cloned()).collect();
        let children = table.children.clone();
        drop(table);
        statuses.extend(children.iter().flat_map(Self::task_statuses));
        statuses
    }

    /// Stops the tasks of this supervisor and its children.
    ///
    /// It cancels the token and waits up to `grace`. Then it aborts the tasks that still run, and returns their
    /// names.
    pub async fn shutdown(&self, grace: Duration) -> Vec<String> {
        self.0.token.cancel();
        let family = self.self_and_descendants();
        for member in &family {
            member.0.tracker.close();
        }
        let ended = futures::future::join_all(family.iter().map(|s| s.0.tracker.wait()));
        if tokio::time::timeout(grace, ended).await.is_ok() {
            return Vec::new();
        }
        family.iter().flat_map(Self::abort_all).collect()
    }

    fn self_and_descendants(&self) -> Vec<Self> {
        let children = self.0.table.lock().children.clone();
        std::iter::once(self.clone())
            .chain(children.iter().flat_map(Self::self_and_descendants))
            .collect()
    }

    fn abort_all(&self) -> Vec<String> {
        let mut table = self.0.table.lock();
        let mut names = Vec::new();
        for mut task in std::mem::take(&mut table.running).into_values() {
            if let Some(abort) = task.abort.take() {
                abort.abort();
            }
            names.push(task.status.name.clone());
            record_ended_task(&mut table.ended, task.status, TaskState::Aborted);
        }
        names
    }

    /// Takes a boxed future, so that tokio's code for a task is compiled once for each type of result.
    fn spawn_tracked<T: Send + 'static>(
        &self,
        name: Cow<'static, str>,
        future: BoxFuture<'static, T>,
    ) -> TaskHandle<T> {
        let id = self.register_task(&name);
        let guard = TaskGuard { supervisor: self.clone(), id };
        let tracked = self.0.tracker.track_future(async move {
            let ended = AssertUnwindSafe(future).catch_unwind().await;
            guard.finish_task(ended)
        });
        // Only this line may spawn a task. The task has a name, is tracked, and ends in `shutdown`.
        #[allow(clippy::disallowed_methods)]
        let handle = tokio::spawn(tracked);
        if let Some(task) = self.0.table.lock().running.get_mut(&id) {
            task.abort = Some(handle.abort_handle());
        }
        TaskHandle(handle)
    }

    fn register_task(&self, name: &str) -> u64 {
        let status = TaskStatus {
            name: self.full_name(name),
            state: TaskState::Running,
            since: SystemTime::now(),
        };
        let mut table = self.0.table.lock();
        let id = table.next_id;
        table.next_id += 1;
        table.running.insert(id, TrackedTask { status, abort: None });
        id
    }

    fn full_name(&self, name: &str) -> String {
        if self.0.name.is_empty() { name.to_owned() } else { format!("{}/{name}", self.0.name) }
    }
}

fn record_ended_task(ended: &mut VecDeque<TaskStatus>, status: TaskStatus, state: TaskState) {
    ended.push_back(TaskStatus { state, since: SystemTime::now(), ..status });
    if ended.len() > ENDED_ROWS_MAX {
        ended.pop_front();
    }
}

/// Removes a task from the table, however the task ends: normally, by a panic, or dropped.
struct TaskGuard {
    supervisor: TaskSupervisor,
    id: u64,
}

impl TaskGuard {
    fn finish_task<T>(self, ended: Result<T, Box<dyn Any + Send>>) -> Result<T, TaskError> {
        ended.map_err(|panic| {
            self.record_panic(&panic_text(&*panic));
            TaskError::Panicked
        })
    }

    fn record_panic(&self, reason: &str) {
        let mut table = self.supervisor.0.table.lock();
        let Some(TrackedTask { status, .. }) = table.running.remove(&self.id) else { return };
        tracing::error!(task = %status.name, reason, "a task panicked");
        record_ended_task(&mut table.ended, status, TaskState::Panicked);
    }
}

impl Drop for TaskGuard {
    fn drop(&mut self) {
        self.supervisor.0.table.lock().running.remove(&self.id);
    }
}

fn panic_text(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "no message".into())
}

#[cfg(test)]
mod tests;
