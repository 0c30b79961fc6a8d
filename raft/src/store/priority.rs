//! The priorities of work that gives way to requests. Only Linux has them for a single thread.

use std::io;

use tokio::runtime::Handle;

use super::blocking::AnyResult;

/// The share of the processor that long work gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackgroundPriority {
    /// A tenth of a busy core. So the work ends under any load, but a request may wait some milliseconds for it.
    Low,
    /// Only the time that no other thread wants. A request takes the core at once.
    Idle,
}

#[cfg(target_os = "linux")]
impl BackgroundPriority {
    #[expect(unsafe_code, reason = "rustix can't set a thread's policy")]
    fn lower_thread(self) {
        // A sandbox may refuse. The work then runs as any other.
        let _ = rustix::process::nice(10);
        if self == Self::Idle {
            // SAFETY: the parameters are integers, for which zeros are valid, and the call only reads them.
            unsafe { libc::sched_setscheduler(0, libc::SCHED_IDLE, &std::mem::zeroed()) };
        }
    }
}

#[cfg(not(target_os = "linux"))]
impl BackgroundPriority {
    fn lower_thread(self) {}
}

/// Runs work on a thread of its own, since a thread without privileges can't get its priority back.
pub(super) fn run_with_priority(
    priority: BackgroundPriority,
    work: Box<dyn FnOnce() -> AnyResult + Send>,
) -> io::Result<AnyResult> {
    let runtime = Handle::current();
    let thread = std::thread::Builder::new().name("background".into()).spawn(move || {
        let _runtime = runtime.enter();
        // In the tests' build, the work would give way to other tests too, and miss its own test's deadlines.
        if !cfg!(debug_assertions) {
            priority.lower_thread();
        }
        work()
    })?;
    Ok(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;
    use crate::store::blocking::BlockingExecutor;

    /// Returns the thread's niceness and policy.
    fn read_priority() -> [i32; 2] {
        let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
        let fields = Vec::from_iter(stat.rsplit_once(") ").unwrap().1.split(' '));
        [16, 38].map(|place| fields[place].parse().unwrap())
    }

    #[tokio::test]
    async fn background_work_lowers_no_thread_but_its_own() {
        let pool = BlockingExecutor::Pool;
        let before = read_priority();
        let low = BackgroundPriority::Low;
        let idle = BackgroundPriority::Idle;
        for (priority, policy) in [(low, before[1]), (idle, libc::SCHED_IDLE)] {
            let lower = move || {
                priority.lower_thread();
                read_priority()
            };
            let [niceness, found] = pool.call_in_background(priority, lower).await.unwrap();
            assert!(niceness >= (before[0] + 10).min(19) && found == policy, "{niceness} {found}");
        }
        assert_eq!([read_priority(), pool.call(read_priority).await.unwrap()], [before; 2]);
        assert!(pool.call_in_background(low, || panic!("planted")).await.is_err());
    }
}
