//! The plural categories of Unicode CLDR, for whole numbers.

const CATEGORIES: [&str; 6] = ["zero", "one", "two", "few", "many", "other"];

/// The way in which a language chooses the form for a count.
#[derive(Clone, Copy)]
pub(crate) enum PluralRule {
    Invariant,
    SingularOne,
    SingularBelowTwo,
    Polish,
    Arabic,
}

impl PluralRule {
    pub(crate) fn select_category(self, count: u64) -> &'static str {
        match (self, count, count % 100) {
            (Self::Invariant, _, _) => "other",
            (_, 1, _) | (Self::SingularBelowTwo, 0, _) => "one",
            (Self::Polish, _, 12..=14) => "many",
            (Self::Polish, _, _) if (2..=4).contains(&(count % 10)) => "few",
            (Self::Polish, _, _) => "many",
            (Self::Arabic, 0, _) => "zero",
            (Self::Arabic, 2, _) => "two",
            (Self::Arabic, _, 3..=10) => "few",
            (Self::Arabic, _, 11..) => "many",
            _ => "other",
        }
    }
}

/// Returns `data.more` for `data.more_few`, and `None` for a key without a plural category.
pub(crate) fn strip_category(key: &str) -> Option<&str> {
    let (stem, category) = key.rsplit_once('_')?;
    CATEGORIES.contains(&category).then_some(stem)
}
