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
