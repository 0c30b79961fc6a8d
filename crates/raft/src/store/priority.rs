//! The lower priority of long computations. Only Linux has priorities for a single thread.
//!
//! No lock passes a waiter's priority on to its holder. So a background thread takes no lock that a request needs.

use std::io;

const THREAD_NAME: &str = "background";
/// Gives a seventh of a core that another thread keeps busy. So the work ends under any load.
#[cfg(target_os = "linux")]
const NICENESS: i32 = 8;

fn lower_thread() {
    // A sandbox may refuse. The work then runs as any other.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::nice(NICENESS);
}

/// Stands before a lock that requests need.
///
/// # Panics
/// On a background thread, in the tests' build.
pub fn assert_foreground() {
    debug_assert!(
        std::thread::current().name() != Some(THREAD_NAME),
        "background work takes a lock that requests need"
    );
}

/// Runs work on a thread of its own, since a thread without privileges can't get its priority back.
pub(super) fn run_in_background(work: &mut (dyn FnMut() + Send)) -> io::Result<()> {
    std::thread::scope(|scope| {
        let thread =
            std::thread::Builder::new().name(THREAD_NAME.into()).spawn_scoped(scope, || {
                // In the tests' build, the work would give way to other tests too, and miss its own test's deadlines.
                if !cfg!(debug_assertions) {
                    lower_thread();
                }
                work();
            })?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::blocking::BlockingExecutor;

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn background_work_lowers_no_thread_but_its_own() {
        let read_niceness = || rustix::process::getpriority_process(None).unwrap();
        let pool = BlockingExecutor::Pool;
        let before = read_niceness();
        let lower = move || {
            lower_thread();
            read_niceness()
        };
        assert!(pool.call_in_background(lower).await.unwrap() >= (before + NICENESS).min(19));
        assert_eq!([read_niceness(), pool.call(read_niceness).await.unwrap()], [before; 2]);
    }

    #[tokio::test]
    async fn background_work_that_takes_a_shared_lock_fails_its_test() {
        let pool = BlockingExecutor::Pool;
        pool.call(assert_foreground).await.unwrap();
        let taken = pool.call_in_background(assert_foreground).await;
        assert_eq!(taken.is_err(), cfg!(debug_assertions));
    }
}
