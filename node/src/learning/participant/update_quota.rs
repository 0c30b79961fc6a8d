//! The quota of noisy updates that a node gives to a run. The coordinator can't raise it.
//!
//! The ledger in `control` pays for every noisy sum before it is requested. A node gives a run no more updates than
//! that. So a coordinator can't request one round again and again to average its noise away.
//!
//! A round that is repeated because a domain was lost has fresh noise, and counts again. Two alternatives are worse:
//!
//! - The bytes of the first answer would reveal nothing more. But they are as large as the model, and would have to
//!   outlive users who withdraw in between.
//! - The same noise on newer data would reveal just what has changed since.
//!
//! The count outlives sessions, but not the process. After a restart a node counts from the sums that `control` says
//! are done. So does a node that represents its domain after another one.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

/// Number of runs whose counts a node remembers. Only one run is in progress at a time.
const RUNS_MAX: usize = 64;

/// Number of noisy updates that this node gave to each run.
#[derive(Debug, Default)]
pub struct UpdateCounter(Mutex<VecDeque<(Vec<u8>, u64)>>);

/// The quota of one run with noise.
#[derive(Debug, Clone)]
pub struct UpdateQuota {
    /// Updates given so far.
    pub counter: Arc<UpdateCounter>,
    /// Id of the run.
    pub run: Vec<u8>,
    /// Number of sums that were done before this node gave any update.
    pub done: u64,
    /// Number of sums that are paid for.
    pub paid: u64,
}

/// The run has not paid for another update.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{given} shares under noise were given, {paid} are paid for")]
pub struct QuotaExceeded {
    /// Number of updates given.
    pub given: u64,
    /// Number of updates paid for.
    pub paid: u64,
}

impl UpdateQuota {
    /// Counts an update that is about to be given.
    ///
    /// # Errors
    /// [`QuotaExceeded`] if the update must not be given. Then nothing is counted.
    pub fn consume(&self) -> Result<(), QuotaExceeded> {
        let mut runs = self.counter.0.lock();
        let position = runs.iter().position(|(run, _)| *run == self.run);
        let given = position.and_then(|at| runs.get(at)).map_or(self.done, |(_, given)| *given);
        if given >= self.paid {
            return Err(QuotaExceeded { given, paid: self.paid });
        }
        if let Some(at) = position {
            runs.remove(at);
        }
        runs.truncate(RUNS_MAX - 1);
        runs.push_front((self.run.clone(), given + 1));
        Ok(())
    }
}
