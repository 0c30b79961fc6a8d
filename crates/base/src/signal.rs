//! Signals that ask a process to stop.

use std::io;

use tokio::io::AsyncReadExt as _;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::TaskSupervisor;

/// Returns a token that the first SIGINT or SIGTERM cancels.
///
/// # Errors
/// Fails if the system refuses the signal handlers.
pub fn shutdown_token() -> io::Result<CancellationToken> {
    let stop = CancellationToken::new();
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let token = stop.clone();
    TaskSupervisor::new().spawn("signals", async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        token.cancel();
    });
    Ok(stop)
}

/// Cancels `stop` when standard input closes, which means that the parent process has ended.
pub fn cancel_on_parent_exit(stop: &CancellationToken) {
    let token = stop.clone();
    TaskSupervisor::new().spawn("parent", async move {
        let mut input = tokio::io::stdin();
        let mut byte = [0_u8; 64];
        while input.read(&mut byte).await.is_ok_and(|read| read > 0) {}
        token.cancel();
    });
}
