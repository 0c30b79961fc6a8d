//! Tests of the task supervisor: tasks have names, end when they are cancelled, and never escape it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::TaskSupervisor;
use crate::supervisor::{TaskError, TaskState};

const GRACE: Duration = Duration::from_secs(5);

fn names(tasks: &TaskSupervisor, state: TaskState) -> Vec<String> {
    tasks
        .task_statuses()
        .into_iter()
        .filter(|task| task.state == state)
        .map(|task| task.name)
        .collect()
}

#[tokio::test(start_paused = true)]
async fn a_task_brings_its_result_and_leaves_no_row() {
    let tasks = TaskSupervisor::new();
    assert_eq!(tasks.spawn("sum", async { 1 + 1 }).join().await, Ok(2));
    assert_eq!(tasks.spawn_blocking("thread", || 3).join().await, Ok(3));
    assert!(tasks.task_statuses().is_empty());
}

#[tokio::test(start_paused = true)]
async fn rows_name_what_runs_and_under_whom() {
    let tasks = TaskSupervisor::new();
    let mesh = tasks.child("mesh");
    let _accept = mesh.spawn_cancellable("accept", std::future::pending::<()>());
    let _timer = tasks.spawn_cancellable("timer", std::future::pending::<()>());
    assert_eq!(names(&tasks, TaskState::Running), ["timer", "mesh/accept"]);
    assert_eq!(tasks.shutdown(GRACE).await, Vec::<String>::new());
    assert!(tasks.task_statuses().is_empty());
}

#[tokio::test(start_paused = true)]
async fn work_may_end_by_itself_within_the_grace() {
    let tasks = TaskSupervisor::new();
    let token = tasks.cancellation_token();
    let done = Arc::new(AtomicBool::new(false));
    let flag = done.clone();
    tasks.spawn("flush", async move {
        token.cancelled().await;
        tokio::time::sleep(GRACE / 2).await;
        flag.store(true, Ordering::SeqCst);
    });
    assert!(tasks.shutdown(GRACE).await.is_empty());
    assert!(done.load(Ordering::SeqCst));
}

#[tokio::test(start_paused = true)]
async fn work_that_does_not_end_is_aborted_and_named() {
    let tasks = TaskSupervisor::new();
    let child = tasks.child("store");
    let deaf = child.spawn("deaf", std::future::pending::<()>());
    assert_eq!(tasks.shutdown(GRACE).await, ["store/deaf"]);
    assert_eq!(deaf.join().await, Err(TaskError::Cancelled));
    assert_eq!(names(&tasks, TaskState::Aborted), ["store/deaf"]);
}

#[tokio::test(start_paused = true)]
async fn a_child_stops_alone() {
    let tasks = TaskSupervisor::new();
    let child = tasks.child("mesh");
    let _theirs = child.spawn_cancellable("accept", std::future::pending::<()>());
    let _ours = tasks.spawn_cancellable("timer", std::future::pending::<()>());
    child.shutdown(GRACE).await;
    assert_eq!(names(&tasks, TaskState::Running), ["timer"]);
    assert!(!tasks.cancellation_token().is_cancelled());
}

#[tokio::test(start_paused = true)]
async fn an_ordinary_panic_is_kept_in_sight_and_ends_nothing() {
    let tasks = TaskSupervisor::new();
    let panicked = tasks.spawn("frail", async { panic!("by design") });
    assert_eq!(panicked.join().await, Err(TaskError::Panicked));
    let blocking = tasks.spawn_blocking("frail thread", || panic!("by design"));
    assert_eq!(blocking.join().await, Err(TaskError::Panicked));
    assert_eq!(names(&tasks, TaskState::Panicked), ["frail", "frail thread"]);
    assert!(tokio::time::timeout(GRACE, tasks.wait_fatal_error()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn the_first_escalation_ends_the_process() {
    let tasks = TaskSupervisor::new();
    let child = tasks.child("raft");
    child.report_fatal_error("storage", "disk full");
    child.report_fatal_error("core", "stopped");
    assert_eq!(tasks.wait_fatal_error().await.to_string(), "raft/storage: disk full");
}
