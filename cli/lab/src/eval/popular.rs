//! The variant that recommends the most popular items. It uses no data of the user.

use super::slates::select_top_items;
use super::{EvalError, SlateSource};
use crate::split::TrainTestSplit;

/// The items by the number of users who took them. Items with fewer than `ITEM_USERS_MIN` users are left out.
pub(super) struct PopularVariant<'a> {
    split: &'a TrainTestSplit,
    counts: Vec<f32>,
}

/// The fewest users of a recommended item. A smaller count could reveal single users.
const ITEM_USERS_MIN: f32 = 20.0;

impl<'a> PopularVariant<'a> {
    pub(super) fn from_split(split: &'a TrainTestSplit) -> Self {
        let mut counts = vec![0.0_f32; split.item_count()];
        for &item in split.users().flat_map(|user| split.train_items(user)) {
            if let Some(count) = counts.get_mut(item as usize) {
                *count += 1.0;
            }
        }
        Self { split, counts }
    }
}

impl SlateSource for PopularVariant<'_> {
    fn name(&self) -> &'static str {
        "popular_k"
    }

    fn make_slates(&self, users: &[usize], limit: usize) -> Result<Vec<Vec<u32>>, EvalError> {
        let slate = |&user: &usize| {
            let without = self.split.train_items(user);
            select_top_items(self.counts.clone(), without, ITEM_USERS_MIN - 0.5, limit)
        };
        Ok(users.iter().map(slate).collect())
    }
}
