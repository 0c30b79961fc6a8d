//! The depth of searches in a vector index. The index of a model and that of the items are tuned alike.

use bailiwick_ann::{AnnError, LiveIndex};

/// The number of results that a source usually requests from an index. Indexes are tuned for it.
const TUNED_RESULT_COUNT: usize = 100;
/// The share of these results that a search must find.
const TUNED_RECALL: f64 = 0.97;
/// The seed of the queries that an index is tuned with. It is the same on every node.
const TUNING_SEED: u64 = 1;

/// Tunes how far searches of an index go, so that sources find enough. The index remembers the result. The
/// function computes for a while, so it must run on a thread that may block.
///
/// # Errors
/// None that the index's own vectors could cause.
pub fn tune_index(index: &LiveIndex) -> Result<(), AnnError> {
    if let Some(tuned) = index.tune_ef_on_samples(TUNED_RESULT_COUNT, TUNED_RECALL, TUNING_SEED)? {
        tracing::debug!(ef = tuned.ef, recall = tuned.recall, "tuned an index");
    }
    Ok(())
}

/// Returns the width of a search for `count` results. It grows with the count beyond the tuned one.
pub(crate) fn choose_ef(index: &LiveIndex, count: usize) -> usize {
    count.max(index.ef() * count.max(TUNED_RESULT_COUNT) / TUNED_RESULT_COUNT)
}
