//! The domains to which a domain may send the counts and models that it has learned. They are personal data of all its
//! people, so every one of its packs must allow the transfer.

use std::collections::{BTreeMap, BTreeSet};

use jiff::civil::Date;

use super::{JurisdictionRules, PackSet};
use crate::ids::{DomainId, Jurisdiction};
use crate::policy::{DomainSet, PackFile};

/// The packs of one domain on one day, as far as they concern sharing.
#[derive(Debug, Clone)]
pub struct SharingLaw {
    day: Date,
    /// The packs whose people the domain stores, hosted and lapsed ones included.
    packs: BTreeMap<Jurisdiction, JurisdictionRules>,
    /// The other domains that all packs reach. A lapsed pack reaches none.
    pub reach: DomainSet,
    /// The same without the lapsed packs, whose review may open that reach again on any day.
    reach_when_reviewed: DomainSet,
    /// The domains that a transfer names in any version of a root pack. No other one has ever got a copy.
    pub reach_of_all_versions: DomainSet,
}

impl SharingLaw {
    /// Returns whether the events of a visitor with this reach may feed the domain's counts.
    pub fn can_count_visitor(&self, reach: &DomainSet) -> bool {
        self.reach_when_reviewed.is_subset(reach)
    }

    /// Lists the packs that bar a transfer.
    pub fn list_barring_packs(&self, to: &DomainId) -> impl Iterator<Item = &Jurisdiction> {
        self.packs.iter().filter(|(_, rules)| !rules.reach.contains(to)).map(|(pack, _)| pack)
    }

    /// Returns the citations of the transfers that name a domain, each after the name of its pack.
    pub fn cite_transfers(&self, to: &DomainId) -> BTreeSet<String> {
        let mut citations = BTreeSet::new();
        for file in self.packs.values().flat_map(JurisdictionRules::files) {
            for transfer in file.transfers().iter().filter(|it| it.to.contains(to)) {
                let end = match transfer.until {
                    Some(last) if last < self.day => continue,
                    Some(last) => format!(" (until {last})"),
                    None => String::new(),
                };
                citations.insert(format!("{}: {}{end}", file.pack(), transfer.source.cite));
            }
        }
        citations
    }
}

impl PackSet {
    /// Returns what the packs of a domain say about sharing on a day.
    pub fn find_sharing_law(&self, domain: &DomainId, day: Date) -> SharingLaw {
        let mut packs = BTreeMap::new();
        for pack in self.packs().map(PackFile::pack) {
            let rules = self.resolve_place(pack, day);
            let is_stored =
                self.find_retention(pack, day).is_some_and(|kept| kept.domains.contains(domain));
            if is_stored || rules.domain.as_ref() == Some(domain) {
                packs.insert(pack.clone(), rules);
            }
        }

        let others = DomainSet::AllExcept([domain.clone()].into());
        let mut reach = if packs.is_empty() { DomainSet::none() } else { others };
        let mut reach_when_reviewed = reach.clone();
        for rules in packs.values() {
            reach = reach.intersection(&rules.reach);
            if !rules.resolution.is_strict() {
                reach_when_reviewed = reach_when_reviewed.intersection(&rules.reach);
            }
        }

        let mut reach_of_all_versions = reach.clone();
        for file in self.packs().filter(|it| it.parent().is_none() && packs.contains_key(it.pack()))
        {
            for transfer in file.transfers() {
                reach_of_all_versions = reach_of_all_versions.union(&transfer.to);
            }
        }
        SharingLaw { day, packs, reach, reach_when_reviewed, reach_of_all_versions }
    }
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;

    const DAY: Date = date(2027, 1, 5);

    macro_rules! compile_packs {
        ($($name:literal),*) => {
            PackSet::compile([$(include_str!(concat!("../../../../../deploy/policies/", $name, ".toml"))),*]
                .map(|text| PackFile::parse(text).unwrap())).unwrap()
        };
    }

    fn find_law(packs: &PackSet, domain: &str, day: Date) -> SharingLaw {
        packs.find_sharing_law(&domain.parse().unwrap(), day)
    }

    #[test]
    fn a_domain_sends_only_where_each_of_its_packs_reaches() {
        let packs = compile_packs!["EU", "US", "CA", "CA-QC", "ZA"];
        assert_eq!(find_law(&packs, "eu", DAY).reach.to_string(), "br ca ch jp kr uk");
        assert!(find_law(&packs, "ca", DAY).reach.is_empty(), "Quebec keeps all at home");
        assert!(find_law(&packs, "jp", DAY).reach.is_empty(), "it has no pack");

        let hosting = packs.with_hosts([("ZA".parse().unwrap(), "eu".parse().unwrap())].into());
        assert_eq!(find_law(&hosting, "eu", DAY).reach.to_string(), "uk");
    }

    #[test]
    fn a_lapsed_pack_stops_the_flow_but_lets_no_further_visitor_count() {
        let text =
            ["review_by = 2027-06-01\n", include_str!("../../../../../deploy/policies/US.toml")];
        let packs = PackSet::compile([PackFile::parse(&text.concat()).unwrap()]).unwrap();
        let lapsed = find_law(&packs, "us", date(2028, 1, 1));
        assert!(lapsed.reach.is_empty() && !lapsed.reach_of_all_versions.is_empty());
        assert!(!lapsed.can_count_visitor(&DomainSet::none()));
    }

    #[test]
    fn a_californian_counts_in_the_eu_and_a_south_african_does_not() {
        let packs = compile_packs!["EU", "US", "ZA"];
        let can_count = |home: &str| {
            let reach = packs.resolve_place(&home.parse().unwrap(), DAY).reach;
            find_law(&packs, "eu", DAY).can_count_visitor(&reach)
        };
        assert!(can_count("US-CA") && !can_count("ZA"));
    }
}
