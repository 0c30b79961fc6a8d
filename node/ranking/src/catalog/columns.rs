//! The attributes of all items as columns, which turn a filter into a bitmap of items.
//!
//! The columns stand beside the vector indexes, and not in their frozen files. So one bitmap serves the model's index,
//! the items' index and every list, and a new price rebuilds nothing.

use std::collections::{BTreeMap, VecDeque};

use bailiwick_ann::Bitmap;
use bailiwick_core::ranking::{
    AttributeCondition, AttributeFilter, AttributeRef, CandidateFilter as _, ItemIndex, ItemLookup,
    ItemMetadata,
};
use foldhash::HashMap;
use parking_lot::Mutex;
use roaring::RoaringBitmap;

use super::PassingItems;
use super::number_column::NumberColumn;

/// The most filters whose bitmaps are kept.
const KEPT_FILTERS_MAX: usize = 64;

/// The numbers of items behind one attribute.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AttributeCounts {
    /// The items that have the attribute.
    pub items: usize,
    /// Those of them whose value is a number.
    pub numbers: usize,
}

#[derive(Default)]
struct Column {
    items_by_text: HashMap<Box<str>, RoaringBitmap>,
    numbers: NumberColumn,
    counts: AttributeCounts,
}

impl Column {
    fn add_value(&mut self, index: ItemIndex, value: AttributeRef<'_>) {
        self.counts.items += 1;
        for text in value.texts() {
            match self.items_by_text.get_mut(&*text) {
                Some(indices) => _ = indices.insert(index),
                None => _ = self.items_by_text.insert(text.into(), [index].into()),
            }
        }
        if let Some(number) = value.to_number() {
            self.counts.numbers += 1;
            self.numbers.set_number(index, Some(number));
        }
    }

    fn remove_value(&mut self, index: ItemIndex, value: AttributeRef<'_>) {
        self.counts.items -= 1;
        for text in value.texts() {
            let indices = self.items_by_text.get_mut(&*text);
            if indices.is_some_and(|indices| indices.remove(index) && indices.is_empty()) {
                self.items_by_text.remove(&*text);
            }
        }
        if value.to_number().is_some() {
            self.counts.numbers -= 1;
            self.numbers.set_number(index, None);
        }
    }

    fn find_any(&self, condition: &AttributeCondition, texts: &[String]) -> Bitmap {
        let sets: Vec<_> = if condition.is_exact() {
            texts.iter().filter_map(|text| self.items_by_text.get(text.as_str())).collect()
        } else {
            let matching = self
                .items_by_text
                .iter()
                .filter(|(own, _)| texts.iter().any(|text| condition.is_match(own, text)));
            matching.map(|(_, indices)| indices).collect()
        };
        sets.into_iter().flatten().collect()
    }

    fn retain_passing(&self, condition: &AttributeCondition, indices: &mut Bitmap) {
        if !condition.any.is_empty() {
            indices.intersect(&self.find_any(condition, &condition.any));
        }
        for text in condition.all.chunks(1) {
            indices.intersect(&self.find_any(condition, text));
        }
        indices.subtract(&self.find_any(condition, &condition.not));
        if let Some(range) = condition.range
            && !indices.is_empty()
        {
            indices.intersect(&self.numbers.find_range(range));
        }
    }
}

/// All columns, and the bitmaps of the filters that were used last.
#[derive(Default)]
pub(super) struct ItemColumns {
    columns: BTreeMap<String, Column>,
    available: Bitmap,
    available_count: usize,
    /// The items whose SKUs differ. Their columns have all values, or the lowest number.
    varying: Bitmap,
    kept_filters: Mutex<VecDeque<(AttributeFilter, PassingItems)>>,
}

impl ItemColumns {
    /// Replaces the values of an item. `None` stands for no item.
    pub(super) fn update_item(
        &mut self,
        index: ItemIndex,
        old: Option<&ItemMetadata>,
        new: Option<&ItemMetadata>,
    ) {
        for (name, value) in list_differences(old, new) {
            let Some(column) = self.columns.get_mut(name) else { continue };
            column.remove_value(index, value);
            if column.counts.items == 0 {
                self.columns.remove(name);
            }
        }
        for (name, value) in list_differences(new, old) {
            match self.columns.get_mut(name) {
                Some(column) => column.add_value(index, value),
                None => self.columns.entry(name.to_owned()).or_default().add_value(index, value),
            }
        }
        let available = new.filter(|item| item.available);
        self.available_count += usize::from(available.is_some());
        self.available_count -= usize::from(self.available.contains(index));
        self.available.set(index, available.is_some());
        self.varying.set(index, available.is_some_and(|item| !item.sku_attributes.is_empty()));

        let changed = old.zip(new).and_then(|(old, new)| list_changed_names(old, new));
        for (filter, passing) in self.kept_filters.get_mut() {
            let is_affected = changed.as_ref().is_none_or(|names| {
                filter.conditions.iter().any(|condition| names.contains(&condition.name.as_str()))
            });
            if is_affected {
                passing
                    .set_item(index, available.is_some_and(|item| filter.is_allowed(index, item)));
            }
        }
    }

    pub(super) fn count_available(&self) -> usize {
        self.available_count
    }

    pub(super) fn find_passing(
        &self,
        filter: AttributeFilter,
        items: &dyn ItemLookup,
    ) -> PassingItems {
        if let Some(passing) = self.find_cached_items(&filter) {
            return passing;
        }
        let mut indices =
            self.narrow_items(self.available.clone(), filter.conditions.iter().cloned());
        let mut of_sku = filter.conditions.iter().filter(|condition| condition.is_about_sku());
        if of_sku.clone().count() > 1 || of_sku.any(has_minimum) {
            let doubtful =
                self.narrow_items(self.varying.clone(), filter.conditions.iter().map(drop_minimum));
            indices.subtract(&self.varying);
            indices.extend(doubtful.iter().filter(|index| {
                items.metadata(*index).is_some_and(|item| filter.is_allowed(*index, item))
            }));
        }
        let passing = PassingItems::from(indices);
        let mut kept = self.kept_filters.lock();
        kept.push_front((filter, passing.clone()));
        kept.truncate(KEPT_FILTERS_MAX);
        passing
    }

    /// Returns the items of a filter that was used lately, and marks it as the latest.
    fn find_cached_items(&self, filter: &AttributeFilter) -> Option<PassingItems> {
        let mut kept = self.kept_filters.lock();
        let place = kept.iter().position(|(own, _)| own == filter)?;
        let found = kept.remove(place)?;
        kept.push_front(found);
        kept.front().map(|(_, passing)| passing.clone())
    }

    fn narrow_items(
        &self,
        mut indices: Bitmap,
        conditions: impl Iterator<Item = AttributeCondition>,
    ) -> Bitmap {
        let none = Column::default();
        for condition in conditions {
            self.columns
                .get(&condition.name)
                .unwrap_or(&none)
                .retain_passing(&condition, &mut indices);
        }
        indices
    }

    pub(super) fn count_values(&self, name: &str) -> AttributeCounts {
        self.columns.get(name).map(|column| column.counts).unwrap_or_default()
    }

    /// Returns the number of different texts that items have in an attribute.
    pub(super) fn count_texts(&self, name: &str) -> usize {
        self.columns.get(name).map_or(0, |column| column.items_by_text.len())
    }

    pub(super) fn count_names(&self) -> usize {
        self.columns.len()
    }

    pub(super) fn list_names(&self) -> impl Iterator<Item = &str> {
        self.columns.keys().map(String::as_str)
    }
}

fn has_minimum(condition: &AttributeCondition) -> bool {
    condition.range.is_some_and(|[min, _]| min > f64::MIN)
}

fn drop_minimum(condition: &AttributeCondition) -> AttributeCondition {
    let range = condition.range.map(|[_, max]| [f64::NEG_INFINITY, max]);
    AttributeCondition { range, ..condition.clone() }
}

/// Returns the values of `item` that `other` does not have.
fn list_differences<'a>(
    item: Option<&'a ItemMetadata>,
    other: Option<&'a ItemMetadata>,
) -> impl Iterator<Item = (&'a str, AttributeRef<'a>)> {
    let values = item.into_iter().flat_map(ItemMetadata::list_values);
    values.filter(move |(name, value)| {
        other.and_then(|other| other.find_filtered_value(name)) != Some(*value)
    })
}

/// Returns the names whose values differ, or `None` if the change can affect a filter on any name.
fn list_changed_names<'a>(old: &'a ItemMetadata, new: &'a ItemMetadata) -> Option<Vec<&'a str>> {
    if old.available != new.available || old.sku_attributes != new.sku_attributes {
        return None;
    }
    let differences =
        list_differences(Some(old), Some(new)).chain(list_differences(Some(new), Some(old)));
    Some(differences.map(|(name, _)| name).collect())
}
