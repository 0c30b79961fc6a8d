//! Splits a cell into categories. Each level of a path is one, so that a filter finds it.

use crate::formats::LIST_SEPARATOR;
use crate::values::text::{fold_text, has_word, to_plain_text};

const NO_CATEGORY: &str = "nogenreslisted uncategorized uncategorised unkategorisiert defaultcategory unknown none na \
    simple configurable";

/// Returns the categories of a cell in the column `column`, each once.
///
/// A comma divides only under a plural or a genre, because `Food, Beverages & Tobacco` is one category.
pub(super) fn split_categories(cell: &str, column: &str) -> Vec<String> {
    let name = crate::columns::translate_item_name(column);
    let cell = html_escape::decode_html_entities(cell);
    let is_list = cell.contains([LIST_SEPARATOR, '|']);
    let has_commas = !is_list && (name.ends_with(['s', 'n']) || name == "genre");
    let is_separator = |c: char| match c {
        LIST_SEPARATOR | '|' | '>' | '›' | '»' | ';' => true,
        ',' => has_commas,
        '/' => cell.starts_with("Default Category"),
        ' ' => column.ends_with(":token_seq"),
        _ => false,
    };
    // WooCommerce writes a comma inside a name as `\,`.
    let text =
        unpack_list(&cell).unwrap_or_else(|| cell.replace("\\,", "&#44").replace(" / ", ">"));
    let mut categories = Vec::new();
    for part in text.split(is_separator).map(|part| to_plain_text(&part.replace("&#44", ","))) {
        let is_taxonomy_number = name.starts_with("google") && part.parse::<u32>().is_ok();
        if !(part.is_empty()
            || is_taxonomy_number
            || has_word(NO_CATEGORY, &fold_text(&part))
            || categories.contains(&part))
        {
            categories.push(part);
        }
    }
    categories
}

/// Joins the texts of a list as JSON or Python writes it: `['a', 'b']` or `[{'id': 1, 'name': 'a'}]`.
fn unpack_list(cell: &str) -> Option<String> {
    let mut rest = cell.strip_prefix('[')?.strip_suffix(']')?;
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
            assert_eq!(split_categories(cell, column), expected);
        }
    }
}
