//! Assigns the users of a public split to domains.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bailiwick_core::places::is_eu_member;

/// The number of domains with which some countries have a fixed domain. These domains are the European Union, the
/// United States and India.
const FIXED_DOMAIN_COUNT: usize = 3;

/// Returns the domain of each user, below `domains`.
///
/// All users of a country are in the same domain. With three domains, some countries have a fixed one as in
/// `bailiwick dev`: the EU countries the first, the United States the second, and India the third. Each other country
/// goes to the domain with the fewest users, the largest country first. Users without a country are assigned to the
/// domains in turn.
pub(super) fn assign_users(countries: &[Option<&str>], domains: usize) -> Vec<usize> {
    let domains = domains.max(1);
    let domain_by_country = assign_countries(countries, domains);
    let of = |(at, country): (usize, &Option<&str>)| {
        country.and_then(|country| domain_by_country.get(country).copied()).unwrap_or(at % domains)
    };
    countries.iter().enumerate().map(of).collect()
}

/// Returns the domain of each country.
fn assign_countries<'a>(countries: &[Option<&'a str>], domains: usize) -> BTreeMap<&'a str, usize> {
    let mut users: BTreeMap<&str, usize> = BTreeMap::new();
    for country in countries.iter().flatten() {
        *users.entry(country).or_default() += 1;
    }
    let mut load = vec![0_usize; domains];
    let mut countries: Vec<(&str, usize)> = users.into_iter().collect();
    // Countries with a fixed domain come first. The others then fill up the smallest domains.
    countries.sort_by_key(|(country, users)| {
        (fixed_domain(country, domains).is_none(), Reverse(*users))
    });
    let mut domain_by_country = BTreeMap::new();
    for (country, users) in countries {
        let least = || (0..domains).min_by_key(|domain| load.get(*domain)).unwrap_or_default();
        let domain = fixed_domain(country, domains).unwrap_or_else(least);
        if let Some(load) = load.get_mut(domain) {
            *load += users;
        }
        domain_by_country.insert(country, domain);
    }
    domain_by_country
}

fn fixed_domain(country: &str, domains: usize) -> Option<usize> {
    match country {
        _ if domains != FIXED_DOMAIN_COUNT => None,
        "US" => Some(1),
        "IN" => Some(2),
        _ => is_eu_member(country).then_some(0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn countries_stay_whole_and_fill_up_the_smallest() {
        let countries = ["US", "US", "US", "DE", "FR", "GB", "GB", "BR", "IN"].map(Some);
        assert_eq!(assign_users(&countries, 3), [1, 1, 1, 0, 0, 2, 2, 0, 2]);
        assert_eq!(assign_users(&countries, 2), [0, 0, 0, 0, 1, 1, 1, 1, 0]);
        assert_eq!(assign_users(&countries, 1), [0; 9]);
    }

    #[test]
    fn who_has_no_country_is_dealt_in_turn() {
        assert_eq!(assign_users(&[None; 5], 3), [0, 1, 2, 0, 1]);
        assert_eq!(assign_users(&[None, Some("US"), None], 3), [0, 1, 2]);
        assert_eq!(assign_users(&[None, None], 0), [0, 0]);
    }
}
