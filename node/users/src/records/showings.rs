//! The last showings of items, which a profile keeps for the fatigue of feeds. They repeat the stored impressions, so a
//! request needs to read no events.

use bailiwick_proto::store::ItemShowings;
use prost::Message as _;

/// With this many ignored showings, an item has sunk as far as it can.
const ITEM_SHOWINGS_MAX: usize = 4;
/// The room for showings. It holds about 200 items with ids of ten bytes.
const SHOWINGS_BYTES_MAX: usize = 8 << 10;

/// Adds a showing. The same one again changes nothing.
pub(crate) fn add_showing(showings: &mut Vec<ItemShowings>, item: &str, at_ms: i64) {
    let Some(own) = showings.iter_mut().find(|own| own.item == item) else {
        showings.push(ItemShowings { item: item.to_owned(), at_ms: vec![at_ms] });
        return;
    };
    own.at_ms.push(at_ms);
    own.at_ms.sort_unstable_by(|a, b| b.cmp(a));
    own.at_ms.dedup();
    own.at_ms.truncate(ITEM_SHOWINGS_MAX);
}

/// Sorts the items by their last showing, and drops those that find no room.
pub(super) fn keep_latest_showings(showings: &mut Vec<ItemShowings>) {
    showings.sort_by(|a, b| b.at_ms.cmp(&a.at_ms).then_with(|| a.item.cmp(&b.item)));
    let mut bytes = 0;
    showings.retain(|own| {
        bytes += own.encoded_len();
        bytes <= SHOWINGS_BYTES_MAX
    });
}

pub(crate) fn expire_showings(showings: &mut Vec<ItemShowings>, before_ms: i64) {
    showings.retain_mut(|own| {
        own.at_ms.retain(|at_ms| *at_ms >= before_ms);
        !own.at_ms.is_empty()
    });
}
