//! The items that the same users take, whenever they take them.

use crate::InteractionMatrix;
use crate::neighbors::{ItemNeighbors, PairSums, keep_heaviest};

/// Options for building neighbor lists.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct NeighborOptions {
    /// Maximum number of neighbors per item.
    pub length_max: usize,
    /// A user with `n` items adds `n^-person_exponent` to each pair of them.
    pub person_exponent: f32,
    /// A pair's weight is divided by the product of both items' user counts to this power.
    pub item_exponent: f32,
    /// Added to that divisor, because pairs of rare items prove little.
    pub shrink: f32,
    /// Power to which the weight is then raised.
    pub power: f32,
}

impl NeighborOptions {
    /// The options of the linear graph filter `(N'N)^0.8`, where `N = n^-0.6 X d^-0.4`. Its lists are longer and
    /// flatter than the default ones, and reach rarer items.
    pub const FILTER: Self =
        Self { length_max: 400, person_exponent: 1.2, item_exponent: 0.4, shrink: 0.0, power: 0.8 };
}

impl Default for NeighborOptions {
    /// The values that measured best on four public data sets. Weights are cosines of the items' sets of users,
    /// shrunk. Users with many items count less.
    fn default() -> Self {
        Self {
            length_max: 100,
            person_exponent: 0.25,
            item_exponent: 0.5,
            shrink: 20.0,
            power: 1.0,
        }
    }
}

/// Builds the lists of every item by each of the options. They keep the floor of the users' matrix.
#[expect(clippy::indexing_slicing, reason = "the users' matrix holds only items of its catalog")]
pub fn build_neighbors<const N: usize>(
    users: &InteractionMatrix,
    options: [NeighborOptions; N],
) -> [ItemNeighbors; N] {
    let floor = users.support_floor();
    let counts = users.count_item_users();
    let users = users.retain_items(|item| counts[item as usize] >= floor.item_min);
    let mut users_by_item: Vec<Vec<u32>> = vec![Vec::new(); users.item_count()];
    let mut weights = Vec::with_capacity(users.user_count());
    for (user, taken) in users.rows().enumerate() {
        for &item in taken {
            users_by_item[item as usize].push(user as u32);
        }
        let weigh = |by: NeighborOptions| (taken.len() as f32).powf(-by.person_exponent);
        weights.push(options.map(|by| users.user_weight(user) * weigh(by)));
    }
    let norms = options.map(|by| {
        counts.iter().map(|count| (*count as f32).powf(by.item_exponent)).collect::<Vec<_>>()
    });
    let mut sums = PairSums::new(users.item_count());
    let mut all = options.map(|_| ItemNeighbors::default());
    for (item, its_users) in (0..).zip(&users_by_item) {
        for &user in its_users {
            let weights = weights[user as usize];
            for other in users.row(user as usize) {
                sums.add_user(*other, weights);
            }
        }
        let lists = sums.take_lists(item, floor.pair_min).into_iter().zip(&mut all);
        for ((mut list, all), (by, norms)) in lists.zip(options.iter().zip(&norms)) {
            for to in &mut list {
                to.weight /= norms[item as usize] * norms[to.item as usize] + by.shrink;
            }
            keep_heaviest(&mut list, by.length_max);
            for to in &mut list {
                to.weight = to.weight.powf(by.power);
            }
            all.push_list(&list);
        }
    }
    all
}
