//! The blends of a shop's rows by its counts alone. They hold where too few orders can be held back.

use bailiwick_core::ranking::{Blend, Blends, Occasion};

use crate::catalog::ItemCatalog;
use crate::models::ServedLists;

const SAMPLED_ITEMS_MAX: usize = 500;
/// A partner resembles an item if it is among the five nearest ones by their texts.
const ALIKE_ITEMS: usize = 5;
/// The share of alike partners is shrunk as if 20 more items had none.
const PRIOR_ITEMS: f32 = 20.0;
/// Brands and series explain up to this share of alike partners.
const CHANCE_SHARE: f32 = 0.12;
/// From this share on, the likeness is 1.
const FULL_SHARE: f32 = 0.32;

/// Adds the blends of orders to those of the next item.
pub fn choose_order_priors(
    mut blends: Blends,
    lists: &ServedLists,
    catalog: &ItemCatalog,
) -> Blends {
    let likeness = measure_likeness(lists, catalog);
    for occasion in [Occasion::Together, Occasion::Cart] {
        blends.set(occasion, Blend::for_baskets(occasion, likeness));
    }
    blends.set(Occasion::NextOrder, blends.get(Occasion::Profile).with_repeats());
    blends
}

/// Returns how far an item's best partner in orders resembles it, 0 to 1.
fn measure_likeness(served: &ServedLists, catalog: &ItemCatalog) -> f32 {
    let find_index =
        |item: u32| catalog.view().find_index(served.numbering.item_ids().get(item as usize)?);
    let find_pair = |item| {
        let (partner, _) = served.lists.baskets.neighbors_of(item).first()?;
        find_index(item).zip(find_index(*partner))
    };
    let pairs: Vec<_> = (0..served.numbering.len() as u32).filter_map(find_pair).collect();
    let sample = pairs.iter().step_by(pairs.len() / SAMPLED_ITEMS_MAX + 1);
    let sample_size = sample.len() as f32;
    let alike = sample.filter(|(item, partner)| {
        // Writers wait for a view, so each item has its own.
        let catalog = catalog.view();
        let nearest =
            catalog.texts().score_history([(*item, 1.0)], ALIKE_ITEMS, |index| index != *item);
        nearest.top_items().iter().any(|(index, _)| index == partner)
    });
    let share = alike.count() as f32 / (sample_size + PRIOR_ITEMS);
    ((share - CHANCE_SHARE) / (FULL_SHARE - CHANCE_SHARE)).clamp(0.0, 1.0)
}
