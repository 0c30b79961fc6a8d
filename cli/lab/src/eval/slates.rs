//! The interface to everything that makes slates, and helpers for it.

use std::collections::BTreeMap;

use bailiwick_learning::top_items;

use super::EvalError;

/// A variant that makes slates. Behind it is a model in this process, or a cluster with its public API.
pub trait SlateSource {
    /// The variant's name in the report.
    fn name(&self) -> &'static str;

    /// Returns a slate of at most `limit` items for each user, best first. Users are numbers in the split. Items that
    /// the user took in training are left out.
    ///
    /// # Errors
    /// [`EvalError`] if the whole evaluation is in doubt. A user without a slate gets an empty one.
    fn make_slates(&self, users: &[usize], limit: usize) -> Result<Vec<Vec<u32>>, EvalError>;

    /// Returns the number of slates by the variant that the decisions name. It is empty if there are no decisions.
    fn slates_by_variant(&self) -> BTreeMap<String, usize> {
        BTreeMap::new()
    }
}

/// Calls `work` for each of `parts`, on several threads. The results have the order of the parts.
pub(super) fn map_parallel<P: Sync, R: Send>(
    parts: &[P],
    threads: usize,
    work: impl Fn(&P) -> R + Sync,
) -> Result<Vec<R>, EvalError> {
    let each = parts.len().div_ceil(threads.max(1)).max(1);
    std::thread::scope(|scope| {
        let work = &work;
        let mut running = Vec::with_capacity(threads);
        for part in parts.chunks(each) {
            running.push(scope.spawn(move || part.iter().map(work).collect::<Vec<R>>()));
        }
        let mut all = Vec::with_capacity(parts.len());
        for thread in running {
            all.extend(thread.join().map_err(|_| EvalError::ThreadPanicked)?);
        }
        Ok(all)
    })
}

/// Returns the `limit` items with the highest scores. Leaves out the items `without`, and scores up to `floor`.
pub(super) fn select_top_items(
    mut scores: Vec<f32>,
    without: &[u32],
    floor: f32,
    limit: usize,
) -> Vec<u32> {
    for &item in without {
        if let Some(score) = scores.get_mut(item as usize) {
            *score = f32::NEG_INFINITY;
        }
    }
    let best = top_items(&scores, limit, |_| true).into_iter();
    best.filter(|(_, score)| *score > floor).map(|(item, _)| item).collect()
}
