//! The languages that the users of each country read, which a new visitor from there probably reads too.
//!
//! Each user counts once, for the language of most of their items. All shares are computed from the released counts
//! alone, so no total tells the readers of a language below the privacy threshold.

use std::collections::BTreeMap;

/// The users of one country who read mostly one language.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LanguageReaders {
    pub country: String,
    /// The first part of a language tag, in lower case.
    pub language: String,
    pub users: u32,
}

/// The released counts of readers, by country and language.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CountryLanguages(pub Vec<LanguageReaders>);

impl CountryLanguages {
    /// Counts users by their country and language, and keeps the counts of at least `users_min`.
    pub fn from_users<'a>(users: impl Iterator<Item = (String, &'a str)>, users_min: u32) -> Self {
        let mut counts = BTreeMap::<_, u32>::new();
        for user in users {
            *counts.entry(user).or_default() += 1;
        }

        let mut released = Vec::new();
        for ((country, language), users) in counts {
            if users >= users_min {
                released.push(LanguageReaders { country, language: language.to_owned(), users });
            }
        }
        Self(released)
    }

    /// Returns each language's share in a country, divided by its share in the domain. An item's popularity in the
    /// domain times this lift estimates its popularity in the country. Empty for a country without a count of `users_min`.
    pub fn find_lifts(&self, country: &str, users_min: u32) -> BTreeMap<&str, f32> {
        let mut in_domain = BTreeMap::<&str, f32>::new();
        let mut in_country = BTreeMap::<&str, f32>::new();
        for readers in self.0.iter().filter(|readers| readers.users >= users_min) {
            *in_domain.entry(&readers.language).or_default() += readers.users as f32;
            if readers.country == country {
                in_country.insert(&readers.language, readers.users as f32);
            }
        }
        if in_country.is_empty() {
            return BTreeMap::new();
        }

        let domain_users: f32 = in_domain.values().sum();
        let country_users: f32 = in_country.values().sum();
        let mut lifts = BTreeMap::new();
        for (language, users) in in_domain {
            let expected = country_users * users / domain_users;
            // A missing count is somewhere below the threshold. In a small country, that is no surprise.
            let guessed = expected.min(users_min as f32 / 2.0);
            lifts.insert(language, in_country.get(language).copied().unwrap_or(guessed) / expected);
        }
        lifts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(readers: &[(&str, &'static str, usize)]) -> CountryLanguages {
        let mut users = Vec::new();
        for &(country, language, count) in readers {
            users.extend(std::iter::repeat_n((country.to_owned(), language), count));
        }
        CountryLanguages::from_users(users.into_iter(), 20)
    }

    #[test]
    fn a_language_is_lifted_where_it_is_read_more_than_in_the_domain() {
        let table = count(&[("EU-DE", "de", 800), ("EU-DE", "en", 100), ("EU-IT", "it", 100)]);
        assert_eq!(
            table.find_lifts("EU-IT", 20),
            [("de", 0.125), ("en", 1.0), ("it", 10.0)].into()
        );
        assert!(table.find_lifts("EU-ES", 20).is_empty());
        assert!(table.find_lifts("EU-IT", 101).is_empty(), "a visitor's pack asks for more users");
    }

    #[test]
    fn readers_below_the_threshold_change_nothing() {
        let common = [("EU-DE", "de", 800), ("EU-IT", "it", 100)];
        let rare = [("EU-IT", "de", 19), ("EU-MT", "it", 19), ("EU-DE", "mt", 1)];
        assert_eq!(count(&common), count(&[&common[..], &rare].concat()));
    }
}
