//! The choice of the items with the highest scores.

/// Returns the `most` items with the highest scores, best first. Of two equal ones, the lower number wins.
pub(crate) fn select_best(mut scored: Vec<(u32, f32)>, most: usize) -> Vec<(u32, f32)> {
    if scored.len() > most {
        scored.select_nth_unstable_by(most, compare_scored);
        scored.truncate(most);
    }
    scored.sort_unstable_by(compare_scored);
    scored
}

/// Returns the `most` best items of a whole catalog that may be shown, best first.
pub fn top_items(scores: &[f32], most: usize, shown: impl Fn(u32) -> bool) -> Vec<(u32, f32)> {
    select_shown((0..).zip(scores.iter().copied()), most, shown)
}

/// Returns the `most` best items that may be shown, best first. It asks `shown` about few of them.
pub(crate) fn select_shown(
    scores: impl Iterator<Item = (u32, f32)>,
    most: usize,
    shown: impl Fn(u32) -> bool,
) -> Vec<(u32, f32)> {
    let mut best = Vec::new();
    let mut least = f32::NEG_INFINITY;
    for (item, score) in scores {
        if score > least && shown(item) {
            best.push((item, score));
            // From here on, nearly all items fail the first comparison.
            if best.len() / 2 > most {
                let (_, &mut (_, next), _) = best.select_nth_unstable_by(most, compare_scored);
                best.truncate(most);
                least = next;
            }
        }
    }
    select_best(best, most)
}

fn compare_scored(a: &(u32, f32), b: &(u32, f32)) -> std::cmp::Ordering {
    b.1.total_cmp(&a.1).then(a.0.cmp(&b.0))
}

/// The items with the highest of some positive scores, in order. Most filters find enough among them, so they need not
/// go through all scores.
#[derive(Clone)]
pub struct BestItems {
    /// The inverted bits of each score, followed by its item. Such integers sort faster than pairs.
    keys: Vec<u64>,
    has_all_items: bool,
}

impl BestItems {
    /// Keeps the `most` best items.
    pub(crate) fn new(scores: impl Iterator<Item = (u32, f32)>, most: usize) -> Self {
        let mut keys = Vec::with_capacity(scores.size_hint().1.unwrap_or_default());
        for (item, score) in scores {
            keys.push((u64::from(!score.to_bits()) << 32) | u64::from(item));
        }
        let has_all_items = keys.len() <= most;
        if !has_all_items {
            keys = keys.select_nth_unstable(most).0.to_vec();
        }
        keys.sort_unstable();
        Self { keys, has_all_items }
    }

    /// Returns the bytes on the heap.
    pub fn count_bytes(&self) -> usize {
        self.keys.capacity() * size_of::<u64>()
    }

    /// Returns the `most` best items that `shown` accepts, best first. `None` if that needs items that were not kept.
    pub fn select_shown(
        &self,
        most: usize,
        shown: impl Fn(u32) -> bool,
    ) -> Option<Vec<(u32, f32)>> {
        let scores = self.keys.iter().map(|key| (*key as u32, f32::from_bits(!(key >> 32) as u32)));
        let mut best = Vec::with_capacity(most.min(self.keys.len()));
        best.extend(scores.filter(|(item, _)| shown(*item)).take(most));
        (self.has_all_items || best.len() == most).then_some(best)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_best_items_answer_only_if_no_other_item_is_needed() {
        let scores = [(7, 0.5), (1, 2.0), (3, 0.5), (4, 0.1)];
        let select = |kept, most| {
            BestItems::new(scores.into_iter(), kept).select_shown(most, |item| item != 1)
        };
        assert_eq!(select(3, 2), Some(vec![(3, 0.5), (7, 0.5)]));
        assert_eq!(select(3, 3), None);
        assert_eq!(select(4, 9), Some(vec![(3, 0.5), (7, 0.5), (4, 0.1)]));
    }
}
