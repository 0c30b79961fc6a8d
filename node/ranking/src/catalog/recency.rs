//! The order of the row `new`. An item without a date of publication counts from its first upload.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::ranking::{ItemIndex, ItemMetadata};

use super::dated_items::{DatedItem, DatedItems, SortTime, date_item};

/// Uploads that follow each other within this time belong together.
const UPLOAD_GAP_MS: i64 = 10_000;

/// The times of uploads, and the items that have no other date.
#[derive(Default)]
pub(super) struct UploadTimes {
    item_counts: BTreeMap<UnixMillis, usize>,
    undated_items: DatedItems,
}

fn date_by_upload(item: &ItemMetadata, index: ItemIndex) -> DatedItem {
    (Reverse(item.added.unwrap_or_default()), item.id.stable_hash(), index)
}

/// Returns whether an item has no date, since it came with the uploads that first filled the catalog.
pub(crate) fn is_of_unknown_age(item: &ItemMetadata, filled_at: UnixMillis) -> bool {
    item.published.is_none() && item.added.unwrap_or_default() <= filled_at
}

/// Returns a key that sorts as [`UploadTimes::merge_with`] does.
pub(super) fn date_for_recency(
    item: &ItemMetadata,
    index: ItemIndex,
    filled_at: UnixMillis,
) -> (bool, DatedItem) {
    match item.published {
        Some(_) => (false, date_item(item, index)),
        None => (is_of_unknown_age(item, filled_at), date_by_upload(item, index)),
    }
}

impl UploadTimes {
    pub(super) fn add_item(&mut self, index: ItemIndex, item: &ItemMetadata, time: SortTime) {
        *self.item_counts.entry(item.added.unwrap_or_default()).or_default() += 1;
        if item.published.is_none() {
            self.undated_items.add_item(date_by_upload(item, index), time);
        }
    }

    pub(super) fn remove_item(&mut self, index: ItemIndex, item: &ItemMetadata) {
        let added = item.added.unwrap_or_default();
        match self.item_counts.get_mut(&added) {
            Some(count @ 2..) => *count -= 1,
            _ => _ = self.item_counts.remove(&added),
        }
        self.undated_items.remove_item(date_by_upload(item, index));
    }

    pub(super) fn finish_loading(&mut self) {
        self.undated_items.finish_loading();
    }

    /// Returns the end of the uploads that first filled the catalog. Their items are of any age.
    pub(super) fn filled_at(&self) -> UnixMillis {
        let mut times = self.item_counts.keys().copied();
        let first = times.next().unwrap_or_default();
        let extend = |end: UnixMillis, next| {
            if next <= end.plus_ms(UPLOAD_GAP_MS) { Ok(next) } else { Err(end) }
        };
        times.try_fold(first, extend).unwrap_or_else(|end| end)
    }

    /// Returns all items, the latest first. `published` is the order by publication, where undated items have the time 0.
    pub(super) fn merge_with<'a>(
        &'a self,
        published: &'a BTreeSet<DatedItem>,
    ) -> impl Iterator<Item = ItemIndex> + 'a {
        let first_of = |time| (Reverse(time), 0, 0);
        let dated = published
            .range(..first_of(UnixMillis(0)))
            .chain(published.range(first_of(UnixMillis(-1))..));
        let filled = first_of(self.filled_at());
        let mut dated = dated.peekable();
        let mut later = self.undated_items.range(..filled).peekable();
        let merged = std::iter::from_fn(move || {
            later
                .next_if(|own| dated.peek().is_none_or(|other| own < other))
                .or_else(|| dated.next())
        });
        merged.chain(self.undated_items.range(filled..)).map(|(.., index)| *index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_uploads_make_no_item_new() {
        let mut uploads = UploadTimes::default();
        let mut published = BTreeSet::new();
        let times =
            [(None, 1000), (Some(-5), 9000), (None, 18_000), (None, 60_000), (Some(70_000), 9000)];
        for (index, (publication, added)) in (0..).zip(times) {
            let item = ItemMetadata {
                published: publication.map(UnixMillis),
                added: Some(UnixMillis(added)),
                ..ItemMetadata::new("a".parse().unwrap())
            };
            uploads.add_item(index, &item, SortTime::Now);
            published.insert(date_item(&item, index));
        }
        assert_eq!(uploads.filled_at(), UnixMillis(18_000));
        assert_eq!(uploads.merge_with(&published).collect::<Vec<_>>(), [4, 3, 1, 2, 0]);
    }
}
