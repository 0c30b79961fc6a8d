//! The metrics by which slates are evaluated, for example recall, diversity and novelty.

use std::collections::HashMap;

use roaring::RoaringBitmap;

use crate::eval::SLATE_LEN;
use crate::split::TrainTestSplit;

/// The users of two items from which their similarity is kept. With fewer, computing it again is as fast.
const KEPT_PAIR_USERS_MIN: f64 = 200.0;

/// Evaluates slates by the test items of a split.
pub(in crate::eval) struct Evaluator<'a> {
    split: &'a TrainTestSplit,
    users: Vec<usize>,
    /// The users who took each item in training.
    users_by_item: Vec<RoaringBitmap>,
}

/// The similarities of pairs of items. In a dense set they are costly, but most slates hold the same few items.
type PairSimilarities = HashMap<(u32, u32), f64>;

/// The metrics of one user's slate.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(in crate::eval) struct UserMetrics {
    pub(in crate::eval) recall: f64,
    pub(in crate::eval) ndcg: f64,
    /// Intra-list diversity.
    pub(in crate::eval) diversity: f64,
    /// The mean of -log2 of the share of users who took an item.
    pub(in crate::eval) novelty: f64,
    /// The popularity of the slate relative to that of the history. 0 means that both are equally popular.
    pub(in crate::eval) popularity_lift: f64,
}

/// The metrics of each user, and those of all slates together.
#[derive(Debug, Clone)]
pub(in crate::eval) struct SlateEvaluation {
    /// The users, each with the metrics of their slate.
    pub(in crate::eval) user_metrics: Vec<(usize, UserMetrics)>,
    /// The share of the catalog that is in at least one slate.
    pub(in crate::eval) coverage: f64,
    /// The Gini coefficient of the items' appearances in slates: 0 if all are equal, 1 if one item has them all.
    pub(in crate::eval) gini: f64,
}

impl<'a> Evaluator<'a> {
    /// Creates an evaluator for every `step`-th user who has test items.
    pub(in crate::eval) fn new(split: &'a TrainTestSplit, step: usize) -> Self {
        let trainable_users = || split.users().filter(|&user| split.may_train_on(user));
        let evaluated = trainable_users().filter(|&user| !split.test_items(user).is_empty());
        let users = evaluated.step_by(step.max(1)).collect();
        let mut users_by_item = vec![RoaringBitmap::new(); split.item_count()];
        for user in trainable_users() {
            for item in split.train_items(user) {
                if let Some(item_users) = users_by_item.get_mut(*item as usize) {
                    item_users.insert(user as u32);
                }
            }
        }
        Self { split, users, users_by_item }
    }

    pub(in crate::eval) fn users(&self) -> &[usize] {
        &self.users
    }

    /// Evaluates one slate for each of [`Evaluator::users`].
    pub(in crate::eval) fn evaluate_slates(&self, slates: &[Vec<u32>]) -> SlateEvaluation {
        let mut known = PairSimilarities::new();
        let metrics = |(&user, slate): (&usize, &Vec<u32>)| {
            (user, self.evaluate_slate(user, slate, &mut known))
        };
        let mut exposure = vec![0_u32; self.split.item_count()];
        for &item in slates.iter().flatten() {
            if let Some(count) = exposure.get_mut(item as usize) {
                *count += 1;
            }
        }
        let shown = exposure.iter().filter(|&&count| count > 0).count();
        SlateEvaluation {
            user_metrics: self.users.iter().zip(slates).map(metrics).collect(),
            coverage: shown as f64 / self.split.item_count().max(1) as f64,
            gini: gini_coefficient(exposure),
        }
    }

    fn evaluate_slate(
        &self,
        user: usize,
        slate: &[u32],
        known: &mut PairSimilarities,
    ) -> UserMetrics {
        let test = self.split.test_items(user);
        let history = self.mean_popularity(self.split.train_items(user));
        let lift = (self.mean_popularity(slate) - history) / history;
        UserMetrics {
            recall: recall(slate, test),
            ndcg: ndcg(slate, test),
            diversity: self.intra_list_diversity(slate, known),
            novelty: self.novelty(slate),
            // Without a history, or without a slate, there is nothing to compare.
            popularity_lift: if history > 0.0 && !slate.is_empty() { lift } else { 0.0 },
        }
    }

    fn count_users(&self, item: u32) -> f64 {
        self.users_by_item.get(item as usize).map_or(0.0, |users| users.len() as f64)
    }

    fn find_similarity(&self, a: u32, b: u32, known: &mut PairSimilarities) -> f64 {
        let users = |item: u32| self.users_by_item.get(item as usize);
        let compute = || users(a).zip(users(b)).map_or(0.0, |(a, b)| cosine_similarity(a, b));
        if self.count_users(a) + self.count_users(b) < KEPT_PAIR_USERS_MIN {
            compute()
        } else {
            *known.entry((a.min(b), a.max(b))).or_insert_with(compute)
        }
    }

    /// Returns the mean distance of two items, `2/(n(n-1)) * sum_{i<j} d(i,j)`. `d` is 1 minus the cosine similarity
    /// of the sets of users who took the items. It depends on no model, so models can be compared. A slate with less
    /// than two items has 1.
    fn intra_list_diversity(&self, slate: &[u32], known: &mut PairSimilarities) -> f64 {
        let pairs = slate
            .iter()
            .enumerate()
            .flat_map(|(at, a)| slate.iter().skip(at + 1).map(move |b| (*a, *b)));
        let near: f64 = pairs.map(|(a, b)| self.find_similarity(a, b, known)).sum();
        let count = slate.len() as f64 * (slate.len() as f64 - 1.0) / 2.0;
        if count > 0.0 { 1.0 - near / count } else { 1.0 }
    }

    fn novelty(&self, slate: &[u32]) -> f64 {
        let users = self.split.users().len().max(1) as f64;
        // An item that no user took counts as if one user had taken it. So no item is infinitely novel.
        let surprise = |&item: &u32| -(self.count_users(item).max(1.0) / users).log2();
        mean(slate.iter().map(surprise))
    }

    fn mean_popularity(&self, items: &[u32]) -> f64 {
        mean(items.iter().map(|&item| self.count_users(item)))
    }
}

/// Returns the mean, or 0 if there are no values.
pub(in crate::eval) fn mean(values: impl Iterator<Item = f64>) -> f64 {
    let (sum, count) = values.fold((0.0, 0_u32), |(sum, count), value| (sum + value, count + 1));
    sum / f64::from(count.max(1))
}

/// Returns the cosine similarity of two sets.
fn cosine_similarity(a: &RoaringBitmap, b: &RoaringBitmap) -> f64 {
    let both = a.intersection_len(b);
    if both == 0 { 0.0 } else { both as f64 / (a.len() as f64 * b.len() as f64).sqrt() }
}

/// Returns the share of the test items that the list contains.
pub(in crate::eval) fn recall(list: &[u32], test: &[u32]) -> f64 {
    list.iter().filter(|item| test.contains(item)).count() as f64 / test.len() as f64
}

/// Returns the normalized discounted cumulative gain (NDCG) of the list.
pub(in crate::eval) fn ndcg(list: &[u32], test: &[u32]) -> f64 {
    ndcg_at(SLATE_LEN, list, test)
}

/// Returns the NDCG of a list that has at most `length` items.
pub(in crate::eval) fn ndcg_at(length: usize, list: &[u32], test: &[u32]) -> f64 {
    let gain = |at: usize| 1.0 / ((at + 2) as f64).log2();
    let hits = list.iter().enumerate().filter(|(_, item)| test.contains(item));
    let ideal: f64 = (0..test.len().min(length)).map(gain).sum();
    hits.map(|(at, _)| gain(at)).sum::<f64>() / ideal
}

/// Returns the Gini coefficient `sum_k (2k - m - 1) x_k / (m sum_k x_k)`, with x ascending over all m items. It is 0
/// if all counts are 0.
fn gini_coefficient(mut counts: Vec<u32>) -> f64 {
    counts.sort_unstable();
    let items = counts.len() as f64;
    let total: f64 = counts.iter().map(|&count| f64::from(count)).sum();
    let weighted =
        (1..).zip(&counts).map(|(k, &x)| (2.0 * f64::from(k) - items - 1.0) * f64::from(x));
    let weighted: f64 = weighted.sum();
    if total > 0.0 { weighted / (items * total) } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recall_and_ndcg_follow_their_definitions() {
        let list: Vec<u32> = (0..20).collect();
        assert_eq!(recall(&list, &[0, 99]), 0.5);
        assert_eq!(ndcg(&list, &[0, 1]), 1.0);
        let ideal = 1.0 + 1.0 / 3.0_f64.log2();
        assert!((ndcg(&list, &[2, 99]) - 0.5 / ideal).abs() < 1e-12);
    }

    #[test]
    fn gini_follows_its_definition() {
        assert!(gini_coefficient(vec![3, 3, 3, 3]).abs() < 1e-12);
        assert!((gini_coefficient(vec![0, 0, 0, 9]) - 0.75).abs() < 1e-12);
        assert!((gini_coefficient(vec![1, 3]) - 0.25).abs() < 1e-12);
        assert_eq!(gini_coefficient(vec![0, 0]), 0.0);
    }

    #[test]
    fn nearness_is_the_cosine_of_sets() {
        assert_eq!(cosine_similarity(&[1, 2, 3, 4].into(), &[4].into()), 0.5);
        assert_eq!(cosine_similarity(&[1, 2].into(), &[3].into()), 0.0);
        assert_eq!(cosine_similarity(&RoaringBitmap::new(), &[3].into()), 0.0);
    }
}
