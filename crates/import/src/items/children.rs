//! The variants that a product lists in its own row, as Magento writes them.

use std::collections::BTreeMap;

use super::options::{name_option, split_settings};
use super::variants::Offer;
use crate::formats::LIST_SEPARATOR;
use crate::values::id::unwrap_id;
use crate::values::text::has_word;

/// The settings of a listed variant that are no options.
const OTHER_SETTINGS: &str = "sku price qty image display default";

/// The listed variants by their SKU or id. Of two products that list one, the first has it.
#[derive(Default)]
pub(super) struct ChildIndex(BTreeMap<String, ListedChild>);

struct ListedChild {
    parent: String,
    options: Vec<(String, String)>,
}

impl ChildIndex {
    /// Adds `sku=A-S,size=S|sku=A-M,size=M`, or a plain list such as `A-S, A-M`.
    pub(super) fn add_list(&mut self, parent: &str, list: &str) {
        for entry in list.split([LIST_SEPARATOR, '|']) {
            let Some((_, sku)) = split_settings(entry).find(|(name, _)| *name == "sku") else {
                for child in entry.split([',', ';']) {
                    self.add_child(parent, child, Vec::new());
                }
                continue;
            };
            let options = split_settings(entry).filter(|(name, _)| !has_word(OTHER_SETTINGS, name));
            let options = options.map(|(name, value)| (name_option(name), value.to_owned()));
            self.add_child(parent, sku, options.collect());
        }
    }

    fn add_child(&mut self, parent: &str, child: &str, options: Vec<(String, String)>) {
        if let Some(child) = unwrap_id(child.trim()).filter(|child| *child != parent) {
            let listed = ListedChild { parent: parent.to_owned(), options };
            self.0.entry(child.to_owned()).or_insert(listed);
        }
    }

    pub(super) fn find_parent(&self, child: &str) -> Option<&str> {
        self.0.get(child).map(|listed| listed.parent.as_str())
    }

    /// Returns each variant's product, and what the list says of the variant.
    pub(super) fn list_offers(&self) -> impl Iterator<Item = (&str, Offer)> {
        self.0.iter().map(|(sku, ListedChild { parent, options })| {
            (
                parent.as_str(),
                Offer { sku: Some(sku.clone()), options: options.clone(), ..Offer::default() },
            )
        })
    }
}
