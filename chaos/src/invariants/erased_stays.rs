//! The promise that an erased user does not come back. After an acknowledged erasure, no event from before it is
//! stored.

use std::collections::BTreeSet;

/// Returns the erased events that are stored again.
pub fn check(
    name: &str,
    erased: &BTreeSet<String>,
    stored: impl Iterator<Item = String>,
) -> Option<String> {
    let back: Vec<String> = stored.filter(|id| erased.contains(id)).collect();
    (!back.is_empty()).then(|| format!("{name}: erased, and kept again: {back:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_erased_is_found_when_it_is_kept() {
        let erased: BTreeSet<String> = ["a".to_owned(), "b".to_owned()].into();
        let stored = |ids: &[&str]| ids.iter().map(|id| (*id).to_owned()).collect::<Vec<_>>();
        assert_eq!(check("ella", &erased, stored(&["c"]).into_iter()), None);
        assert!(check("ella", &erased, stored(&["c", "b"]).into_iter()).unwrap().contains("\"b\""));
    }
}
