//! The titles, creators, categories and languages of a split's items.

use std::collections::HashMap;
use std::path::Path;

use bailiwick_core::ranking::ItemMetadata;
use bailiwick_demo::data::DataError;
use bailiwick_demo::data::table::{LineReader, TableReader};
use bailiwick_demo::data::title::replace_control_chars;

/// The tables of a published data set that describe its items, each with the column of its ids.
const PUBLISHED_TABLES: [(&str, &str); 2] =
    [("items.tsv.gz", "isbn"), ("movies.tsv.gz", "movieId")];

fn open_table(path: &Path) -> Result<TableReader, DataError> {
    TableReader::open(LineReader::from_file(path)?)
}

/// Returns the items of the split in `directory`, by number. They are described by its `items.tsv.gz`, or through its
/// `item_map.tsv.gz` by a table of the folder above. Without either they have only their ids.
pub(super) fn read_items(directory: &Path, count: usize) -> Result<Vec<ItemMetadata>, DataError> {
    let ids = (0..count).filter_map(|number| format!("{number:08}").parse().ok());
    let mut items: Vec<ItemMetadata> = ids.map(ItemMetadata::new).collect();
    let own = directory.join("items.tsv.gz");
    let map = directory.join("item_map.tsv.gz");
    if own.exists() {
        describe_items(&own, "item", |number| number.parse().ok(), &mut items)?;
    } else if map.exists() {
        for (name, key) in PUBLISHED_TABLES {
            let published = directory.join("..").join(name);
            if published.exists()
                && let Some(numbers) = read_numbers(&map, key)?
            {
                describe_items(&published, key, |id| numbers.get(id).copied(), &mut items)?;
            }
        }
    }
    Ok(items)
}

/// Reads the number of each published id. `None` if the file has no column `key`.
fn read_numbers(
    path: &Path,
    key: &'static str,
) -> Result<Option<HashMap<String, usize>>, DataError> {
    let mut table = open_table(path)?;
    let Some(id) = table.find_column(key) else { return Ok(None) };
    let item = table.require_column("item")?;
    let mut numbers = HashMap::new();
    while let Some(row) = table.next_row()? {
        numbers.insert(row.text(id).to_owned(), row.parse_value(item, "number items from 0")?);
    }
    Ok(Some(numbers))
}

fn describe_items(
    path: &Path,
    key: &'static str,
    find_number: impl Fn(&str) -> Option<usize>,
    items: &mut [ItemMetadata],
) -> Result<(), DataError> {
    let mut table = open_table(path)?;
    let key = table.require_column(key)?;
    let names: [&[&'static str]; 4] =
        [&["title"], &["creator", "author"], &["category", "genres"], &["language", "lang"]];
    let columns = names.map(|names| table.require_one_of(names).ok());
    while let Some(row) = table.next_row()? {
        let Some(item) = find_number(row.text(key)).and_then(|at| items.get_mut(at)) else {
            continue;
        };
        let [title, creator, categories, language] =
            columns.map(|column| row.non_empty_text(column?).map(replace_control_chars));
        let categories = categories.iter().flat_map(|text| text.split('|'));
        item.category = categories.filter(|name| !name.is_empty()).map(str::to_owned).collect();
        item.title = title.unwrap_or_default().into();
        item.creator = creator.map(Into::into);
        item.language = language.map(Into::into);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_are_described_by_the_split_or_by_the_published_table_above_it() {
        let folder = tempfile::tempdir().unwrap();
        let split = folder.path().join("split");
        std::fs::create_dir(&split).unwrap();
        let write = |name: &str, text: &str| std::fs::write(split.join(name), text).unwrap();
        write("item_map.tsv.gz", "item\tmovieId\n0\t7\n1\t3\n");
        assert!(read_items(&split, 2).unwrap()[1].title.is_empty());

        write("../movies.tsv.gz", "movieId\ttitle\tgenres\n3\tHeat\tCrime|Drama\n9\tUp\t\n");
        let heat = read_items(&split, 2).unwrap().remove(1);
        assert_eq!((&*heat.title, heat.category.join("+").as_str()), ("Heat", "Crime+Drama"));

        write("items.tsv.gz", "item\tauthor\n1\tAnn Lee\n");
        assert_eq!(read_items(&split, 2).unwrap()[1].creator.as_deref(), Some("Ann Lee"));
    }
}
