//! The two lists that orders give: the items that are bought with an item, and the model of baskets.
//!
//! A sum of pairs over a cart counts one cause many times, and best sellers win it. The model is EASE (Steck 2019): a
//! ridge regression of each item on all others, which needs only the counts of pairs. Here each item is regressed on its
//! nearest partners alone. So the time grows linearly with the catalog, and each weight belongs to a supported pair.

use std::cmp::Ordering;

use nalgebra::{DMatrix, DVector};

use super::orders::{OrderPair, SupportedPairs};
use crate::neighbors::{ItemNeighbors, Neighbor, keep_heaviest};

const PAIR_LIST_LENGTH_MAX: usize = 100;
const MODEL_LIST_LENGTH_MAX: usize = 40;
/// The most partners in the regression of one item.
const REGRESSORS_MAX: usize = 64;
/// The ridges, in weights of a mean item. The floor sets counts to zero, so the first may leave a matrix indefinite.
const RIDGES: [f32; 4] = [2.0, 8.0, 64.0, 1024.0];
/// Beyond four orders for each buyer, a pair grows only with their root. One buyer can't outweigh many.
const ORDERS_PER_BUYER_MAX: f32 = 4.0;

/// The Gram matrix of the weighted orders.
pub(super) struct PairMatrix {
    /// The partners of each item, by ascending number.
    rows: Vec<Vec<Neighbor>>,
    diagonal: Vec<f32>,
    /// The mean of the diagonal, among the items with partners.
    mean_weight: f32,
}

impl PairMatrix {
    pub(super) fn from_pairs(item_count: usize, supported: &SupportedPairs) -> Self {
        let mut rows = vec![Vec::new(); item_count];
        for &OrderPair { items: [one, other], users, orders, weight, .. } in &supported.pairs {
            let damping = (ORDERS_PER_BUYER_MAX * users as f32 / orders.max(1) as f32).sqrt();
            // One buyer's aggregate orders of a day all have weight, but count as one order.
            let weight = weight.min(orders as f32) * damping.min(1.0);
            for (from, item) in [(one, other), (other, one)] {
                if let Some(row) = rows.get_mut(from as usize)
                    && from != item
                    && weight > 0.0
                {
                    row.push(Neighbor { item, weight, users });
                }
            }
        }
        for row in &mut rows {
            row.sort_unstable_by_key(|partner| partner.item);
        }
        // Counts of earlier releases have no weights of single items.
        let weigh_item = |(row, own): (&Vec<Neighbor>, &f32)| {
            let heaviest = row.iter().map(|partner| partner.weight).reduce(f32::max);
            heaviest.map_or(0.0, |heaviest| heaviest.max(*own))
        };
        let diagonal: Vec<_> = rows.iter().zip(&supported.item_weights).map(weigh_item).collect();
        let paired_count = rows.iter().filter(|row| !row.is_empty()).count().max(1);
        let mean_weight = diagonal.iter().sum::<f32>() / paired_count as f32;
        Self { rows, diagonal, mean_weight }
    }

    fn weight_of(&self, item: u32) -> f32 {
        self.diagonal.get(item as usize).copied().unwrap_or_default()
    }

    #[expect(clippy::indexing_slicing, reason = "a binary search returns a place of its row")]
    fn find_cell(&self, item: u32, other: u32) -> Option<f32> {
        let row = self.rows.get(item as usize)?;
        Some(row[row.binary_search_by_key(&other, |partner| partner.item).ok()?].weight)
    }

    /// Returns for each item the share of its orders that have each partner. The shares of a rare item are shrunk.
    pub(super) fn build_pair_lists(&self) -> ItemNeighbors {
        let mut lists = ItemNeighbors::default();
        for (item, row) in (0..).zip(&self.rows) {
            let mut list = row.clone();
            keep_heaviest(&mut list, PAIR_LIST_LENGTH_MAX);
            for it in &mut list {
                it.weight /= self.weight_of(item) + self.mean_weight;
            }
            lists.push_list(&list);
        }
        lists
    }

    /// Returns for each item its positive weights in the regressions of others. Negative ones add no quality.
    pub(super) fn fit_model(&self) -> ItemNeighbors {
        let mut lists = vec![Vec::new(); self.rows.len()];
        for (item, row) in (0..).zip(&self.rows).filter(|(_, row)| !row.is_empty()) {
            let regressors = self.choose_regressors(row);
            let Some(weights) = self.regress_item(item, &regressors) else { continue };
            for (regressor, &weight) in regressors.iter().zip(weights.as_slice()) {
                if let Some(list) = lists.get_mut(regressor.item as usize)
                    && weight > 0.0
                {
                    list.push(Neighbor { item, weight, users: regressor.users });
                }
            }
        }
        ItemNeighbors::from_lists(lists, MODEL_LIST_LENGTH_MAX)
    }

    /// Returns the partners with the largest cosine.
    fn choose_regressors(&self, row: &[Neighbor]) -> Vec<Neighbor> {
        let mut nearest = row.to_vec();
        for partner in &mut nearest {
            partner.weight /= (self.weight_of(partner.item) + self.mean_weight).sqrt();
        }
        keep_heaviest(&mut nearest, REGRESSORS_MAX);
        nearest
    }

    fn regress_item(&self, item: u32, regressors: &[Neighbor]) -> Option<DVector<f32>> {
        let factors =
            RIDGES.into_iter().find_map(|ridge| self.build_gram(regressors, ridge).cholesky())?;
        let cells =
            regressors.iter().map(|other| self.find_cell(item, other.item).unwrap_or_default());
        Some(factors.solve(&DVector::from_iterator(regressors.len(), cells)))
    }

    /// Returns the lower triangle of the regressors' Gram matrix, with a ridge. The decomposition reads nothing else.
    #[expect(clippy::indexing_slicing, reason = "each row and column has a regressor")]
    fn build_gram(&self, regressors: &[Neighbor], ridge: f32) -> DMatrix<f32> {
        let size = regressors.len();
        DMatrix::from_fn(size, size, |row, column| match row.cmp(&column) {
            Ordering::Less => 0.0,
            Ordering::Equal => self.weight_of(regressors[row].item) + ridge * self.mean_weight,
            Ordering::Greater => {
                self.find_cell(regressors[column].item, regressors[row].item).unwrap_or_default()
            }
        })
    }
}
