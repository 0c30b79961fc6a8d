//! The facts about a domain's items from which its rough counts are built.

use std::collections::BTreeMap;

use bailiwick_learning::{CountedItem, ItemNumbering};

use super::build::ListedItem;
use super::counts::DomainCounts;

/// Numbers the kinds of a catalog. The result has each number by the kind's hash.
pub(super) fn number_kinds(items: &[ListedItem]) -> BTreeMap<u64, u32> {
    let mut kinds = BTreeMap::from_iter(items.iter().filter_map(|item| Some((item.kind?, 0))));
    kinds.values_mut().zip(0..).for_each(|(own, number)| *own = number);
    kinds
}

/// Returns the facts about each item, by its number. A sensitive item has none.
pub(super) fn count_items(
    items: &[ListedItem],
    numbering: &ItemNumbering,
    kinds: &BTreeMap<u64, u32>,
    counts: &DomainCounts,
) -> Vec<CountedItem> {
    let mut counted = vec![CountedItem::default(); numbering.len()];
    for item in items.iter().filter(|item| !item.is_sensitive) {
        let Some(number) = numbering.number_of(&item.id).map(|it| it as usize) else { continue };
        let Some(own) = counted.get_mut(number) else { continue };
        *own = CountedItem {
            users: counts.orders.item_users.get(number).copied().unwrap_or_default(),
            weight: counts.item_weights.get(number).copied().unwrap_or_default(),
            kind: item.kind.and_then(|hash| kinds.get(&hash).copied()),
        };
    }
    counted
}
