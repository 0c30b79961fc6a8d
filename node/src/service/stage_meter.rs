//! Estimates the processor time that each stage of a recommendation takes. Reading that clock is a system call, so only
//! a sample is timed.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// One run of a stage in this many is timed.
const SAMPLE_INTERVAL: u32 = 16;

/// A part of the node's work for one list.
#[derive(Debug, Clone, Copy)]
pub(crate) enum RequestStage {
    /// Verifying the caller.
    Token,
    /// Reading consent and profile, and signing the receipt.
    User,
    /// Choosing the items.
    Rank,
    /// Putting the items and their reasons into the answer.
    Explain,
    /// Measuring the public value of the list.
    Measure,
    /// Counting for the reports.
    Count,
    /// Logging the decision.
    Log,
}

impl RequestStage {
    const NAMES: [(Self, &str); 7] = [
        (Self::Token, "token"),
        (Self::User, "user"),
        (Self::Rank, "rank"),
        (Self::Explain, "explain"),
        (Self::Measure, "measure"),
        (Self::Count, "count"),
        (Self::Log, "log"),
    ];
}

#[derive(Default)]
struct StageSums {
    runs: AtomicU64,
    sampled_ns: AtomicU64,
}

impl StageSums {
    fn is_next_sampled(&self) -> bool {
        self.runs.fetch_add(1, Ordering::Relaxed).is_multiple_of(SAMPLE_INTERVAL.into())
    }

    fn time_work<T>(&self, is_sampled: bool, work: impl FnOnce() -> T) -> T {
        let began = is_sampled.then(read_thread_time);
        let result = work();
        if let Some(began) = began {
            let took = read_thread_time().saturating_sub(began);
            self.sampled_ns.fetch_add(took.as_nanos() as u64, Ordering::Relaxed);
        }
        result
    }
}

fn read_thread_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

/// The processor time of all stages since the node's start.
#[derive(Default)]
pub(crate) struct StageMeter([StageSums; RequestStage::NAMES.len()]);

impl StageMeter {
    #[expect(clippy::indexing_slicing, reason = "each stage has its sums")]
    fn sums_of(&self, stage: RequestStage) -> &StageSums {
        &self.0[stage as usize]
    }

    pub(crate) fn run_stage<T>(&self, stage: RequestStage, work: impl FnOnce() -> T) -> T {
        let sums = self.sums_of(stage);
        sums.time_work(sums.is_next_sampled(), work)
    }

    /// Does the same for a stage that may wait. The work of other tasks meanwhile does not count.
    pub(crate) async fn await_stage<T>(
        &self,
        stage: RequestStage,
        work: impl Future<Output = T>,
    ) -> T {
        let sums = self.sums_of(stage);
        let is_sampled = sums.is_next_sampled();
        let mut work = pin!(work);
        poll_fn(|context| sums.time_work(is_sampled, || work.as_mut().poll(context))).await
    }

    /// Returns the name of each stage, with its estimated time.
    pub(crate) fn estimate_times(&self) -> impl Iterator<Item = (&'static str, Duration)> {
        RequestStage::NAMES.into_iter().map(|(stage, name)| {
            let sampled =
                Duration::from_nanos(self.sums_of(stage).sampled_ns.load(Ordering::Relaxed));
            (name, sampled * SAMPLE_INTERVAL)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compute_for(time: Duration) {
        let began = read_thread_time();
        while read_thread_time() < began + time {}
    }

    #[tokio::test]
    async fn a_stage_counts_its_own_work_and_not_that_of_other_tasks() {
        let meter = StageMeter::default();
        let step = Duration::from_millis(1);
        let stage = meter.await_stage(RequestStage::User, async {
            compute_for(step);
            tokio::task::yield_now().await;
        });
        futures::join!(stage, async { compute_for(100 * step) });
        let times: Vec<_> = meter.estimate_times().filter(|(_, time)| !time.is_zero()).collect();
        let [("user", time)] = times[..] else { panic!("{times:?}") };
        assert!((step..100 * step).contains(&(time / SAMPLE_INTERVAL)), "{time:?}");
    }
}
