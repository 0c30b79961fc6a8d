//! Categories that are paths, such as `Men > Shoes`. An item is found by its path, by each start of it, and by each level.

/// The attribute in which an import keeps an item's paths, while the item's categories are their levels.
pub const CATEGORY_PATHS: &str = "category_paths";
/// The text between the levels of a path in its usual spelling.
pub const LEVEL_SEPARATOR: &str = " > ";

fn split_levels(path: &str) -> impl Iterator<Item = &str> {
    path.split(['>', '›', '»']).map(str::trim).filter(|level| !level.is_empty())
}

/// Returns the usual spelling of a category: `Men>Shoes` becomes `Men > Shoes`.
pub fn spell_category(name: String) -> String {
    let levels: Vec<_> = split_levels(&name).collect();
    if levels.len() > 1 { levels.join(LEVEL_SEPARATOR) } else { name }
}

/// Returns all names that find an item, or nothing if these are just its categories.
///
/// One of `imported_paths` counts only while all its levels are categories, since those may have changed after the import.
pub fn expand_categories(categories: &[String], imported_paths: &[String]) -> Vec<String> {
    let is_current =
        |path: &&String| split_levels(path).all(|level| categories.iter().any(|own| own == level));
    let mut names = Vec::new();
    for path in categories.iter().chain(imported_paths.iter().filter(is_current)) {
        let levels: Vec<_> = split_levels(path).collect();
        if levels.len() > 1 {
            names.extend(levels.iter().map(|level| (*level).to_owned()));
            names.extend((2..=levels.len()).map(|n| levels.split_at(n).0.join(LEVEL_SEPARATOR)));
        }
    }
    if !names.is_empty() {
        names.extend_from_slice(categories);
        names.sort_unstable();
        names.dedup();
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_gives_its_starts_and_its_levels() {
        let expand = |categories: &[&str], paths: &[&str]| {
            let to_owned = |list: &[&str]| list.iter().map(|it| it.to_string()).collect::<Vec<_>>();
            expand_categories(&to_owned(categories), &to_owned(paths)).join("|")
        };
        assert_eq!(expand(&["A>B>C"], &[]), "A|A > B|A > B > C|A>B>C|B|C");
        assert_eq!(expand(&["A", "B"], &["A > B", "A > C"]), "A|A > B|B");
        assert_eq!(expand(&["A", ">18"], &[]), "");
    }
}
