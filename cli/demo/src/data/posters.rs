//! The made-up poster shop that is part of this program. `deploy/catalog/make.py` writes its tables.

use bailiwick_core::ids::Subject;
use bailiwick_proto::v1;

use super::synthetic_users::SyntheticUserRule;
use super::table::{LineReader, TableReader};
use super::{DataError, Dataset};

const ITEMS: &[u8] = include_bytes!("../../../../deploy/catalog/items.tsv");
const LIKES: &[u8] = include_bytes!("../../../../deploy/catalog/likes.tsv");
const EDITORIAL_LENGTH: usize = 60;
const PRICES: [f64; 7] = [19.0, 35.0, 12.5, 49.0, 24.0, 15.0, 29.0];

pub(super) fn load() -> Result<Dataset, DataError> {
    let mut dataset = Dataset {
        name: "Posters".to_owned(),
        credit: "drawn by a script, free for any use",
        synthetic_notes: vec!["The posters, their prices, the people and their likes are made up."],
        ..Dataset::default()
    };
    read_items(&mut dataset)?;
    read_likes(&mut dataset)?;
    dataset.fill_editorial_by_popularity(EDITORIAL_LENGTH);
    Ok(dataset)
}

fn read_items(dataset: &mut Dataset) -> Result<(), DataError> {
    let table = TableReader::open(LineReader::from_bytes("deploy/catalog/items.tsv", ITEMS)?)?;
    let item = table.require_column("item")?;
    let title = table.require_column("title")?;
    let category = table.require_column("category")?;
    let origin = table.require_column("origin")?;
    table.read_rows(&mut dataset.read_notes, |row| {
        let price = PRICES.iter().cycle().nth(dataset.items.len()).copied();
        dataset.items.push(row.check_item(v1::Item {
            item: row.text(item).to_owned(),
            title: row.text(title).to_owned(),
            category: vec![row.text(category).to_owned()],
            origin: Some(row.text(origin).to_owned()),
            typed_attributes:
                price.map(|price| ("price".to_owned(), price.into())).into_iter().collect(),
            ..v1::Item::default()
        })?);
        Ok(())
    })
}

/// The likes have no time. So they count from the day of loading, and are never too old to keep.
fn read_likes(dataset: &mut Dataset) -> Result<(), DataError> {
    let rule = SyntheticUserRule::read()?;
    let table = TableReader::open(LineReader::from_bytes("deploy/catalog/likes.tsv", LIKES)?)?;
    let person = table.require_column("person")?;
    let items = table.require_column("items")?;
    let Dataset { users, events, read_notes, .. } = dataset;
    table.read_rows(read_notes, |row| {
        let number: u64 = row.parse_value(person, "write the person's number")?;
        let subject = Subject::new(format!("shopper-{number}"))
            .map_err(|error| row.value_error(person, error.to_string()))?;
        let to_like = |item: &str| v1::Event {
            id: format!("like-{item}"),
            item: item.to_owned(),
            kind: "like".to_owned(),
            ..v1::Event::default()
        };
        events.extend(row.text(items).split(' ').map(|item| (users.len(), to_like(item))));
        users.push(rule.generate_user(&number.to_string(), subject, Some(number))?);
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_shop_has_360_titles_in_ten_categories() {
        let mut shop = load().unwrap();
        shop.add_missing_items("poster");
        assert!(shop.read_notes.is_empty(), "{:?}", shop.read_notes);
        let titles: BTreeSet<_> = shop.items.iter().map(|item| &item.title).collect();
        let categories: BTreeSet<_> = shop.items.iter().map(|item| &item.category).collect();
        assert_eq!((titles.len(), categories.len(), shop.users.len()), (360, 10, 600));
    }
}
