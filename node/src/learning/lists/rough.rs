//! Builds the rough counts of a domain: those of its items, and those of its orders by kind.

use std::collections::BTreeMap;

use bailiwick_core::policy::SupportFloor;
use bailiwick_learning::{CountedItem, ItemNumbering, RoughCounts};
use bailiwick_node_users::training::UserHistory;

use super::build::ListedItem;
use super::counts::DomainCounts;

/// Numbers the kinds of a catalog. The result has each number by the kind's hash.
pub(super) fn number_kinds(items: &[ListedItem]) -> BTreeMap<u64, u32> {
    let mut kinds = BTreeMap::from_iter(items.iter().filter_map(|item| Some((item.kind?, 0))));
    kinds.values_mut().zip(0..).for_each(|(own, number)| *own = number);
    kinds
}

pub(super) fn build_rough(
    items: &[ListedItem],
    numbering: &ItemNumbering,
    kinds: &BTreeMap<u64, u32>,
    counts: &DomainCounts,
    users: &[UserHistory],
    floor: SupportFloor,
) -> RoughCounts {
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
    let list_kinds = |user: &UserHistory| {
        let kind_of = |item: u32| counted.get(item as usize)?.kind;
        user.purchases.iter().filter_map(|&(at, item)| Some((at, kind_of(item)?))).collect()
    };
    let orders = counts.kind_orders.with_purchases(users.iter().map(list_kinds));
    RoughCounts::build(&counted, &orders, floor)
}
