//! The places of a new domain, by the default packs.

use std::collections::BTreeSet;
use std::path::Path;

use bailiwick_base::clock::system_clock;
use bailiwick_base::secret;
use bailiwick_core::ids::{DomainId, Jurisdiction};
use bailiwick_ledger::{OWNERS_FILE, OwnersFile, default_packs};

use super::{OperationError, read_or_empty};

fn refuse_unknown(flag: &str, place: &Jurisdiction) -> OperationError {
    OperationError::refused(format!(
        "{flag}: no policy pack covers the jurisdiction {place}; write a code that has one, such as DE, UK or US-CA"
    ))
}

/// Returns the domain in which the people of a place live.
pub(crate) fn find_domain(location: &Jurisdiction) -> Result<DomainId, OperationError> {
    let today = system_clock().utc_date().unwrap_or_default();
    let rules = default_packs().resolve_place(location, today);
    rules.domain.ok_or_else(|| refuse_unknown("--location", location))
}

/// Returns the packs that `domain` must host for the people of `places`. Its own places need none.
pub(crate) fn find_hosted_packs(
    domain: &DomainId,
    places: &[Jurisdiction],
) -> Result<BTreeSet<Jurisdiction>, OperationError> {
    let today = system_clock().utc_date().unwrap_or_default();
    let packs = default_packs();
    let mut hosted = BTreeSet::new();
    for place in places {
        let rules = packs.resolve_place(place, today);
        let (Some(found), Some(own)) = (rules.resolution.as_pack(), &rules.domain) else {
            return Err(refuse_unknown("--host-places", place));
        };
        if !rules.reach.contains(domain) {
            return Err(OperationError::refused(format!(
                "--host-places: the policy of {place} allows no transfer to domain {domain}; leave it out, and add a domain {own} for its people"
            )));
        }
        if own != domain {
            hosted.insert(found.pack().clone());
        }
    }
    Ok(hosted)
}

pub(crate) fn read_owners(trust_dir: &Path) -> Result<OwnersFile, OperationError> {
    let file = trust_dir.join(OWNERS_FILE);
    OwnersFile::parse(&read_or_empty(&file)?)
        .map_err(|why| OperationError::refused(format!("{}: {why}", file.display())))
}

/// Puts the packs into `owners.toml`, which the invitation of the domain's first node carries.
pub(crate) fn write_hosted_packs(
    trust_dir: &Path,
    domain: &DomainId,
    packs: &BTreeSet<Jurisdiction>,
) -> Result<(), OperationError> {
    if packs.is_empty() {
        return Ok(());
    }
    let mut owners = read_owners(trust_dir)?;
    owners.domains.entry(domain.clone()).or_default().hosts = packs.iter().cloned().collect();
    write_owners(trust_dir, &owners)
}

pub(crate) fn write_owners(trust_dir: &Path, owners: &OwnersFile) -> Result<(), OperationError> {
    let text = toml::to_string(owners).map_err(OperationError::refused)?;
    Ok(secret::replace_public_file(&trust_dir.join(OWNERS_FILE), text.as_bytes())?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_hosted_under_its_pack_s_name_if_its_law_allows_that() {
        let eu = find_domain(&"de".parse().unwrap()).unwrap();
        let find = |places: &str| {
            let places: Vec<_> = places.split(',').map(|place| place.parse().unwrap()).collect();
            find_hosted_packs(&eu, &places).map_err(|error| error.to_string())
        };
        assert!(find("UK,XX").unwrap_err().contains("no policy pack covers the jurisdiction XX"));
        assert!(find("CN").unwrap_err().contains("allows no transfer to domain eu"));
        let folder = tempfile::tempdir().unwrap();
        write_hosted_packs(folder.path(), &eu, &find("gb,UK,FR,CH").unwrap()).unwrap();
        let text = read_or_empty(&folder.path().join(OWNERS_FILE)).unwrap();
        assert_eq!(text, "[domains.eu]\nhosts = [\"CH\", \"UK\"]\n");
    }
}
