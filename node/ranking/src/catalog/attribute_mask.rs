//! Private attributes. For a visitor, the catalog answers as if no item had them.
//!
//! Each read of attributes for a caller passes that caller's [`AttributeMask`]. The index of texts serves all callers, so
//! it is built through a visitor's mask. Only the filters and boosts of named rows read unmasked values.

use std::borrow::Cow;

use bailiwick_core::ranking::{AttributeCondition, ItemMetadata};
use bailiwick_learning::TextIndex;
use bailiwick_proto::store::StoredItem;
use bailiwick_proto::validate::{AttributeAccess, has_attribute_name, normalize_text};

/// The names of the attributes that are hidden from one caller.
#[derive(Clone, Copy)]
pub struct AttributeMask<'a> {
    hidden: &'a [String],
}

impl<'a> AttributeMask<'a> {
    pub(super) fn new(private: &'a [String], access: AttributeAccess) -> Self {
        match access {
            AttributeAccess::Public => Self { hidden: private },
            AttributeAccess::Full => Self { hidden: &[] },
        }
    }

    /// Returns whether an attribute exists for the caller.
    pub fn is_visible(self, name: &str) -> bool {
        // A private `Creator` must not take the filter on the field `creator` away.
        let is_hidden = |name: &str| {
            has_attribute_name(self.hidden, name) && !ItemMetadata::FIELD_NAMES.contains(&name)
        };
        // Early releases stored names without normalizing them.
        if name.is_ascii() {
            !is_hidden(name)
        } else {
            !is_hidden(&normalize_text(name.to_owned()))
        }
    }

    /// Turns a condition on a hidden attribute into one on the empty name, which no attribute has.
    pub(crate) fn mask_condition(self, mut condition: AttributeCondition) -> AttributeCondition {
        if !self.is_visible(&condition.name) {
            condition.name.clear();
        }
        condition
    }

    pub(super) fn mask_row(self, mut row: StoredItem) -> StoredItem {
        row.attributes.retain(|name, _| self.is_visible(name));
        let of_skus = row.skus.iter_mut().map(|sku| &mut sku.attributes);
        for attributes in of_skus.chain([&mut row.typed_attributes]) {
            attributes.retain(|name, _| self.is_visible(name));
        }
        row
    }

    /// Returns the item as the index of texts may read it.
    pub(super) fn mask_texts(self, item: &ItemMetadata) -> Cow<'_, ItemMetadata> {
        let mut item = Cow::Borrowed(item);
        if !TextIndex::ATTRIBUTES.iter().all(|name| self.is_visible(name)) {
            let visible = item.attributes.iter().filter(|(name, _)| self.is_visible(name));
            item.to_mut().attributes = visible.cloned().collect();
        }
        item
    }
}
