//! The bound on the number of attribute names. Each name is a column of about 3 KB on every node, so a feed that puts
//! values into its names would fill their memory.

use std::collections::HashSet;

use bailiwick_proto::failure::Failure;
use bailiwick_proto::validate::ItemRecord;

use super::ItemCatalog;

/// The most attribute names of a catalog. Large marketplaces have a few thousand.
const NAMES_MAX: usize = 20_000;

/// The attribute names that the lines of one request add to the catalog.
pub struct NewAttributeNames<'a> {
    catalog: &'a ItemCatalog,
    names: HashSet<String>,
}

impl<'a> NewAttributeNames<'a> {
    /// Starts a request.
    pub fn new(catalog: &'a ItemCatalog) -> Self {
        Self { catalog, names: HashSet::new() }
    }

    /// Counts the new names of an item.
    ///
    /// # Errors
    /// A failure if the catalog has no room for them. Names that it has are always accepted.
    pub fn add_item(&mut self, item: &ItemRecord) -> Result<(), Failure> {
        let of_skus = item.skus.iter().flat_map(|(_, details)| &details.attributes);
        let typed = item.typed_attributes.iter().chain(of_skus);
        let with_value =
            typed.filter(|(_, value)| value.borrowed().is_some()).map(|(name, _)| name);
        let view = self.catalog.view();
        let new: HashSet<_> = with_value
            .chain(item.attributes.keys())
            .filter(|name| !view.has_attribute(name) && !self.names.contains(*name))
            .collect();

        if !new.is_empty() && view.count_attributes() + self.names.len() + new.len() > NAMES_MAX {
            let message = format!(
                "attributes has a new name, but a catalog can have at most {NAMES_MAX} names; \
                 put varying parts into the values, as in {{\"size\": \"42\"}} for {{\"size_42\": \"yes\"}}"
            );
            return Err(Failure::invalid_field("attributes", message));
        }
        self.names.extend(new.into_iter().cloned());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_proto::v1;
    use bailiwick_proto::validate::validate_item;

    use super::*;

    fn build_item(names: std::ops::Range<usize>) -> v1::Item {
        let attributes = names.map(|number| (format!("size_{number}"), "yes".to_owned()));
        v1::Item { item: "shoe".into(), attributes: attributes.collect(), ..v1::Item::default() }
    }

    #[test]
    fn a_full_catalog_takes_only_the_names_that_it_has() {
        let catalog = ItemCatalog::standalone(None, vec![build_item(0..100)]);
        let mut names = NewAttributeNames::new(&catalog);
        let taken = (100..).step_by(100).take_while(|first| add(&mut names, *first).is_ok());
        assert_eq!(taken.count(), NAMES_MAX / 100 - 2, "the field `category` is a name too");
        assert!(add(&mut names, 50).is_ok());
        assert!(add(&mut names, NAMES_MAX).unwrap_err().message.contains("at most 20000"));
    }

    fn add(names: &mut NewAttributeNames<'_>, first: usize) -> Result<(), Failure> {
        names.add_item(&validate_item(build_item(first..first + 100)).unwrap())
    }
}
