//! The items that the same users take, whenever they take them. A weight is close to the cosine of their sets of users.

use crate::InteractionMatrix;
use crate::neighbors::{ItemNeighbors, PairSums, keep_heaviest};

/// The most seeds that lead to one item.
const LENGTH_MAX: usize = 200;
/// A user with `n` items adds `n^-USER_EXPONENT` to each pair of them.
const USER_EXPONENT: f32 = 0.8;
/// A pair's weight is divided by the product of both items' users to this power.
const ITEM_EXPONENT: f32 = 0.45;
/// Added to that divisor, because pairs of rare items prove little.
const SHRINK: f32 = 5.0;
/// The power to which the weight is then raised.
const POWER: f32 = 0.9;

/// Builds the list of every item. The lists keep the floor of the users' matrix. Computes for long.
#[expect(clippy::indexing_slicing, reason = "the users' matrix holds only items of its catalog")]
pub fn build_taste_lists(users: &InteractionMatrix) -> ItemNeighbors {
    let floor = users.support_floor();
    let counts = users.count_item_users();
    let users = users.retain_items(|item| counts[item as usize] >= floor.item_min);
    let mut users_by_item: Vec<Vec<u32>> = vec![Vec::new(); users.item_count()];
    let mut weights = Vec::with_capacity(users.user_count());
    for (user, taken) in users.rows().enumerate() {
        for &item in taken {
            users_by_item[item as usize].push(user as u32);
        }
        weights.push(users.user_weight(user) * (taken.len() as f32).powf(-USER_EXPONENT));
    }
    let norms: Vec<_> = counts.iter().map(|count| (*count as f32).powf(ITEM_EXPONENT)).collect();
    let mut sums = PairSums::new(users.item_count());
    let mut lists = ItemNeighbors::default();
    for (item, its_users) in (0..).zip(&users_by_item) {
        for &user in its_users {
            let weight = weights[user as usize];
            for other in users.row(user as usize) {
                sums.add_user(*other, [weight]);
            }
        }
        let [mut list] = sums.take_lists(item, floor.pair_min);
        for to in &mut list {
            to.weight /= norms[item as usize] * norms[to.item as usize] + SHRINK;
        }
        keep_heaviest(&mut list, LENGTH_MAX);
        for to in &mut list {
            to.weight = to.weight.powf(POWER);
        }
        lists.push_list(&list);
    }
    lists.reversed()
}
