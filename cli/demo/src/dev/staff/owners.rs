//! Writes the staff's key files and `owners.toml`.

use std::fs;

use bailiwick_base::durable;
use bailiwick_cli_client::dev::{StaffMember, StateLayout};
use bailiwick_ledger::{OWNERS_FILE, OwnersFile};

use super::keys::{grant_all_roles, open_key};
use crate::dev::DevError;
use crate::dev::plan::parse_domain_id;

/// The packs whose own domains `dev` lacks, and which reach `eu`.
const HOSTED_BY_EU: [&str; 2] = ["UK", "CH"];

/// Gives a new or an older state its staff. An existing `owners.toml` stays, since the ledger takes it only once.
pub(in crate::dev) fn write_owners(
    layout: &StateLayout,
    wait_seconds: Option<u32>,
) -> Result<(), DevError> {
    let file = layout.trust_dir().join(OWNERS_FILE);
    if let Ok(text) = fs::read_to_string(&file) {
        let mut domains = OwnersFile::parse(&text).unwrap_or_default().domains.into_values();
        if wait_seconds.is_some() && domains.any(|owners| owners.trial_wait_seconds != wait_seconds)
        {
            let message = "--policy-wait: this cluster began with another wait; add --fresh, or choose another --dir";
            return Err(DevError::Config(message.to_owned()));
        }
        return Ok(());
    }
    durable::create_dir(&layout.staff_dir())
        .map_err(DevError::io_error("create", &layout.staff_dir()))?;
    let mut owners = OwnersFile::default();
    for person in StaffMember::ALL {
        let domain = owners.domains.entry(parse_domain_id(person.domain)?).or_default();
        domain.trial_wait_seconds = wait_seconds;
        domain.keys.push(grant_all_roles(person, open_key(person, layout)?.public_key()));
    }
    let hosted = HOSTED_BY_EU.iter().filter_map(|pack| pack.parse().ok());
    owners.domains.entry(parse_domain_id("eu")?).or_default().hosts.extend(hosted);
    let text = toml::to_string(&owners).map_err(|error| DevError::Config(error.to_string()))?;
    Ok(bailiwick_base::secret::replace_public_file(&file, text.as_bytes())?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_staff_and_the_wait_are_set_once() {
        let folder = tempfile::tempdir().unwrap();
        let layout = StateLayout::new(folder.path());
        fs::create_dir_all(layout.trust_dir()).unwrap();
        for (wait, is_taken) in [(Some(5), true), (Some(5), true), (None, true), (Some(6), false)] {
            assert_eq!(write_owners(&layout, wait).is_ok(), is_taken);
        }
        let text = fs::read_to_string(layout.trust_dir().join(OWNERS_FILE)).unwrap();
        let domains = OwnersFile::parse(&text).unwrap().domains.into_values();
        assert_eq!(
            domains.map(|d| (d.keys.len(), d.trial_wait_seconds)).collect::<Vec<_>>(),
            [(3, Some(5)); 3]
        );
    }
}
