//! Compares two models user by user, and finds the groups for which the new one is worse.

use std::collections::BTreeMap;

/// The fewest users of a group that has figures of its own.
pub const GROUP_USERS_MIN: usize = 20;
const RECALL_CUTOFF: f64 = 20.0;
/// The standard errors by which a loss must exceed chance. Groups need more, because there are many of them.
const ERRORS_FOR_ALL: f64 = 2.0;
const ERRORS_FOR_GROUP: f64 = 3.0;

/// The success of a model in finding hidden items.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct RankingQuality {
    /// NDCG over the whole catalog. With a few hundred users it varies much less by chance than NDCG@20.
    pub ndcg: f64,
    /// Recall@20.
    pub recall: f64,
}

impl RankingQuality {
    /// Measures one user's scores. A hidden item is `None` if the model lacks it. Ties get their middle place.
    pub fn from_scores(scores: &[f32], hidden: &[Option<u32>]) -> Self {
        let place = |item: &Option<u32>| {
            let own = item.and_then(|item| scores.get(item as usize)).unwrap_or(&f32::NEG_INFINITY);
            let better = scores.iter().filter(|score| *score > own).count();
            let as_good = scores.iter().filter(|score| *score >= own).count();
            (better + as_good.saturating_sub(1).max(better)) as f64 / 2.0
        };
        let gain = |place: f64| 1.0 / (place + 2.0).log2();
        let places: Vec<f64> = hidden.iter().map(place).collect();
        let ideal: f64 = (0..hidden.len().max(1)).map(|place| gain(place as f64)).sum();
        let hits = places.iter().filter(|place| **place < RECALL_CUTOFF).count();
        Self {
            ndcg: places.into_iter().map(gain).sum::<f64>() / ideal,
            recall: hits as f64 / hidden.len().max(1) as f64,
        }
    }

    fn from_mean(users: &[Self]) -> Self {
        let mean = |figure: fn(&Self) -> f64| {
            users.iter().map(figure).sum::<f64>() / users.len().max(1) as f64
        };
        Self { ndcg: mean(|user| user.ndcg), recall: mean(|user| user.recall) }
    }
}

/// The results of one user. They are personal data, so there is no `Debug`.
#[derive(Clone)]
pub struct UserComparison {
    /// The names of the user's groups.
    pub groups: Vec<String>,
    /// The result of the new model.
    pub new: RankingQuality,
    /// The result of the old model, if there is one.
    pub old: Option<RankingQuality>,
}

/// The results of one group.
#[derive(Debug, Clone, PartialEq)]
pub struct GroupComparison {
    /// The group's name, or `all`.
    pub group: String,
    /// The number of tested users.
    pub users: usize,
    /// The mean result of the new model.
    pub new: RankingQuality,
    /// The mean result of the old model, if there is one.
    pub old: Option<RankingQuality>,
    /// The share of NDCG that the new model loses. 0 if chance explains the loss.
    pub clear_loss: f64,
}

/// Returns the results of all users, and then of each group. Sets of fewer than `users_min` are left out, and
/// so are groups that lack only so few: the difference to `all` would show them.
pub fn compare_by_group(users: &[UserComparison], users_min: usize) -> Vec<GroupComparison> {
    let mut groups: BTreeMap<&str, Vec<&UserComparison>> = BTreeMap::new();
    for user in users {
        for group in &user.groups {
            groups.entry(group).or_default().push(user);
        }
    }
    groups.retain(|_, members| members.len() + users_min <= users.len());
    let all = compare_group("all", &users.iter().collect::<Vec<_>>(), ERRORS_FOR_ALL);
    let groups =
        groups.iter().map(|(group, members)| compare_group(group, members, ERRORS_FOR_GROUP));
    std::iter::once(all).chain(groups).filter(|group| group.users >= users_min).collect()
}

fn compare_group(group: &str, users: &[&UserComparison], errors_min: f64) -> GroupComparison {
    let new = RankingQuality::from_mean(&users.iter().map(|user| user.new).collect::<Vec<_>>());
    let old: Option<Vec<_>> = users.iter().map(|user| user.old).collect();
    let old = old.as_deref().map(RankingQuality::from_mean);
    let clear_loss = old.map_or(0.0, |old| {
        let loss = old.ndcg - new.ndcg;
        let count = users.len() as f64;
        let squares =
            users.iter().filter_map(|user| Some((user.old?.ndcg - user.new.ndcg - loss).powi(2)));
        let standard_error = (squares.sum::<f64>() / (count * (count - 1.0))).sqrt();
        if loss > errors_min * standard_error { loss / old.ndcg } else { 0.0 }
    });
    GroupComparison { group: group.to_owned(), users: users.len(), new, old, clear_loss }
}
