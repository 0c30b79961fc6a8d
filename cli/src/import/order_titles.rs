//! Decides which titles of orders may be published. A title that only one customer has may be personal, like that of an
//! engraving.

use std::collections::HashMap;

use bailiwick_import::EventRow;

/// The added items that have no title yet. Each has the titles of its orders, with the first buyer of each.
#[derive(Default)]
pub(super) struct OrderTitles(HashMap<String, HashMap<String, String>>);

impl OrderTitles {
    /// Notes an item that was added with its id as its title.
    pub(super) fn add_item(&mut self, item: &str) {
        self.0.insert(item.to_owned(), HashMap::new());
    }

    /// Returns the row's title, if its item has none yet and another customer has bought it under that title.
    pub(super) fn confirm_title<'a>(&mut self, row: &'a EventRow) -> Option<&'a str> {
        let title = row.title.as_ref()?;
        let buyers = self.0.get_mut(&row.item)?;
        let first = buyers.entry(title.clone()).or_insert_with(|| row.person.clone());
        // An order without a customer may be of the same person.
        if first.is_empty() {
            first.clone_from(&row.person);
        }
        if *first == row.person || row.person.is_empty() {
            return None;
        }
        self.0.remove(&row.item);
        Some(title)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build_order(person: &str, title: &str) -> EventRow {
        EventRow {
            person: person.into(),
            item: "ring".into(),
            kind: "purchase",
            title: Some(title.into()),
            ..EventRow::default()
        }
    }

    #[test]
    fn a_title_is_published_once_two_customers_have_it() {
        let mut titles = OrderTitles::default();
        let engraved = build_order("anna", "Ring for Tom Berger");
        titles.add_item("ring");
        let unowned = build_order("", "Ring for Tom Berger");
        for row in [&unowned, &engraved, &engraved, &unowned, &build_order("bert", "Ring")] {
            assert_eq!(titles.confirm_title(row), None);
        }
        assert_eq!(titles.confirm_title(&build_order("cleo", "Ring")), Some("Ring"));
        assert_eq!(titles.confirm_title(&build_order("dora", "Ring")), None);
    }
}
