//! Splits a cell into categories. Each level of a path is one, and the paths are kept beside them.

use bailiwick_core::limits::{CATEGORIES_MAX, CATEGORY_BYTES_MAX};
use bailiwick_core::ranking::LEVEL_SEPARATOR;

use crate::formats::LIST_SEPARATOR;
use crate::values::text::{fold_text, has_word, to_plain_text};

const NO_CATEGORY: &str = "nogenreslisted uncategorized uncategorised unkategorisiert defaultcategory unknown none na \
    simple configurable";

/// The categories of one item.
#[derive(Default)]
pub(super) struct ItemCategories {
    /// The levels of all paths, each once.
    pub(super) levels: Vec<String>,
    /// The paths of two or more levels, as far as a filter can name them.
    pub(super) paths: Vec<String>,
}

/// Returns the categories of a cell in the column `column`.
///
/// A comma divides only under a plural or a genre, because `Food, Beverages & Tobacco` is one category.
pub(super) fn split_categories(cell: &str, column: &str) -> ItemCategories {
    let name = crate::columns::translate_item_name(column);
    let cell = html_escape::decode_html_entities(cell);
    let is_list = cell.contains([LIST_SEPARATOR, '|']);
    let has_commas = !is_list && (name.ends_with(['s', 'n']) || name == "genre");
    let divides_paths = |c: char| match c {
        LIST_SEPARATOR | '|' | ';' => true,
        ',' => has_commas,
        ' ' => column.ends_with(":token_seq"),
        _ => false,
    };
    let divides_levels = |c: char| {
        matches!(c, '>' | '›' | '»') || (c == '/' && cell.starts_with("Default Category"))
    };
    let is_category = |level: &String| {
        let is_taxonomy_number = name.starts_with("google") && level.parse::<u32>().is_ok();
        !(level.is_empty() || is_taxonomy_number || has_word(NO_CATEGORY, &fold_text(level)))
    };

    // WooCommerce writes a comma inside a name as `\,`.
    let text =
        unpack_list(&cell).unwrap_or_else(|| cell.replace("\\,", "&#44").replace(" / ", ">"));
    let mut categories = ItemCategories::default();
    for path in text.split(divides_paths) {
        let levels = path.split(divides_levels).map(|it| to_plain_text(&it.replace("&#44", ",")));
        categories.add_path(levels.filter(is_category));
    }
    categories
}

impl ItemCategories {
    fn add_path(&mut self, levels: impl Iterator<Item = String>) {
        let mut path = String::new();
        let mut is_cut = false;
        for level in levels {
            let separator = if path.is_empty() { "" } else { LEVEL_SEPARATOR };
            is_cut |= path.len() + separator.len() + level.len() > CATEGORY_BYTES_MAX;
            if !is_cut {
                path.extend([separator, &level]);
            }
            if !self.levels.contains(&level) {
                self.levels.push(level);
            }
        }
        let is_new = path.contains(LEVEL_SEPARATOR) && !self.paths.contains(&path);
        if is_new && self.paths.len() < CATEGORIES_MAX {
            self.paths.push(path);
        }
    }
}

/// Joins the texts of a list as JSON or Python writes it: `['a', 'b']` or `[{'id': 1, 'name': 'a'}]`.
fn unpack_list(cell: &str) -> Option<String> {
    let mut rest = cell.strip_circumfix('[', ']')?;
    if !rest.contains(['"', '\'']) {
        return Some(rest.replace(',', "|"));
    }
    let mut texts = Vec::new();
    let mut key = "name";
    while let Some(quote) = rest.chars().find(|c| matches!(c, '"' | '\'')) {
        let text;
        (text, rest) = rest.split_once(quote)?.1.split_once(quote)?;
        if rest.starts_with(':') {
            key = text;
        } else if key == "name" {
            texts.push(text.replace(',', "&#44"));
        }
    }
    Some(texts.join("|"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_and_paths_are_split() {
        for (column, cell, expected) in [
            ("Categories", r"A > B, A > C\, D", &["A", "B", "C, D"][..]),
            ("Product Category", "Food, Drinks &gt; Tea", &["Food, Drinks", "Tea"]),
            ("categories", "Default Category/Men,Default Category/Sale", &["Men", "Sale"]),
            (
                "genres",
                r#"[{'id': 1, 'name': "Children's"}, {'id': 2, 'name': 'A, B'}]"#,
                &["Children's", "A, B"],
            ),
            ("class:token_seq", "Action Drama", &["Action", "Drama"]),
            ("genres", "[]", &[]),
        ] {
            assert_eq!(split_categories(cell, column).levels, expected);
        }
    }

    #[test]
    fn a_path_is_kept_as_far_as_a_filter_can_name_it() {
        assert_eq!(split_categories("A>B, C, D > B", "Categories").paths, ["A > B", "D > B"]);
        let levels: Vec<_> = (10..60).map(|level| format!("L{level}")).collect();
        let found = split_categories(&levels.join(">"), "category");
        assert_eq!((found.levels.len(), found.paths), (50, vec![levels[..21].join(" > ")]));
    }
}
