//! `bailiwick cluster init`: the root key, the secrets and the settings of a new domain, and the others' trust in it.

use std::path::Path;

use bailiwick_auth::OWN_ISSUER;
use bailiwick_base::secret::{self, FileError};
use bailiwick_core::ids::DomainId;
use bailiwick_net::pki::TRUST_DIR;

use super::args::{AccessArgs, InitArgs, InviteArgs, InvitedRole, VALID_MINUTES_DEFAULT};
use super::folder::SETTINGS_FILE;
use super::{OperatorSession, RestoreOptions};
use crate::setup::places::{find_hosted_packs, write_hosted_packs};
use crate::setup::settings::{advertised_addresses, check_settings};
use crate::setup::{JWKS_FILE, OperationError, print_line, print_secret, read_or_empty};

/// Gives the folder's trust bundle to the nodes of all domains. Returns a line for each domain that may lack it.
async fn send_trust_to_all(dir: &Path) -> Vec<String> {
    let all = AccessArgs { dir: dir.to_owned(), domain: None, node: None };
    let mut failures = Vec::new();
    for access in all.list_started_domains() {
        let Some(domain) = &access.domain else { continue };
        let sent = match OperatorSession::open(&access) {
            Ok(session) => session.send_trust().await,
            Err(error) => Err(error),
        };
        match sent {
            Ok(()) => eprintln!("The nodes and routers of {domain} trust the new domain."),
            Err(error) => failures.push(format!(
                "Before the first node joins, `bailiwick cluster trust --domain {domain}` must pass: {error}"
            )),
        }
    }
    failures
}

/// Returns the lines of `[tokens]` that a new domain takes from the folder's first other one. With another kind of service
/// it would apply laxer laws to the same apps, and with other users a refusal would not follow a person who moves. Without
/// the names of claims it would miss a child's age.
fn inherit_token_settings(dir: &Path, issuer: Option<&str>) -> Result<String, OperationError> {
    let all = AccessArgs { dir: dir.to_owned(), domain: None, node: None };
    let Some(domain) = all.for_each_domain().into_iter().find_map(|access| access.domain) else {
        return Ok(String::new());
    };
    let file = dir.join(domain.as_str()).join(SETTINGS_FILE);
    let settings: toml::Table = toml::from_str(&read_or_empty(&file)?)
        .map_err(|error| OperationError::refused(format!("{}: {error}", file.display())))?;
    let find = |name: &str| settings.get("tokens")?.get(name);

    if issuer.is_none()
        && let Some(first) = find("issuer").and_then(toml::Value::as_str)
        && find("users_of").and_then(toml::Value::as_str) != Some(OWN_ISSUER)
    {
        return Err(OperationError::refused(format!(
            "the users of {domain} log in at {first}: add --issuer {first}, because otherwise a refusal would not follow a user who moves"
        )));
    }

    let mut names = vec!["service", "anonymous_service", "clients"];
    if issuer.is_some() && issuer == find("issuer").and_then(toml::Value::as_str) {
        names.extend(["users_of", "claims"]);
    }
    Ok(names.into_iter().filter_map(|name| Some(format!("{name} = {}\n", find(name)?))).collect())
}

impl InitArgs {
    fn format_settings(&self) -> String {
        let edge = self.edge.as_deref().map(|url| format!("edge = {}\n", toml::Value::from(url)));
        let scopes = toml::Value::from(self.scopes.clone());
        let provider = self.issuer.as_deref().map(toml::Value::from);
        let provider = provider.map(|issuer| format!("issuer = {issuer}\nscopes = {scopes}\n"));
        let backup = self.backup.as_deref().map(toml::Value::from);
        let storage = backup.map(|place| format!("[storage]\nbackup = {place}\n\n"));
        format!(
            "# Each invitation carries these settings. A node takes all of them, a router the table [tokens].\n\
             # `bailiwick config node` lists the others. Machines that have joined keep theirs.\n\
             users_groups = {}\n{}\n{}[tokens]\n{}",
            self.groups,
            edge.unwrap_or_default(),
            storage.unwrap_or_default(),
            provider.unwrap_or_default(),
        )
    }

    pub(super) fn write_domain(&self, dir: &Path, domain: &DomainId) -> Result<(), OperationError> {
        let hosted = find_hosted_packs(domain, &self.host_places)?;
        let jwks = self
            .jwks
            .as_deref()
            .map(|file| std::fs::read(file).map_err(FileError::io("read", file)))
            .transpose()?;
        let settings =
            self.format_settings() + &inherit_token_settings(dir, self.issuer.as_deref())?;
        let home = dir.join(domain.as_str());
        check_settings(&settings, jwks.is_some())?;
        crate::pki::create_domain(dir, &self.cluster, domain)?;
        secret::replace_public_file(&home.join(SETTINGS_FILE), settings.as_bytes())?;
        if let Some(jwks) = jwks {
            secret::replace_public_file(&home.join(JWKS_FILE), &jwks)?;
        }
        write_hosted_packs(&dir.join(TRUST_DIR), domain, &hosted)
    }

    pub(super) async fn run(self, access: &AccessArgs) -> Result<(), OperationError> {
        let domain = access
            .domain
            .as_ref()
            .ok_or_else(|| OperationError::refused("name the domain, as in --domain eu"))?;
        if let Some(host) = &self.host {
            advertised_addresses(host, 0)?;
        }
        self.write_domain(&access.dir, domain)?;
        if self.edge.is_none() {
            eprintln!(
                "Without --edge, the users of {domain} can't consent or erase at the routers of other domains."
            );
        }
        let failures = send_trust_to_all(&access.dir).await;
        for failure in &failures {
            eprintln!("{failure}");
        }
        let (Some(region), Some(host), Some(location)) = (self.region, self.host, self.location)
        else {
            print_line(format_args!(
                "Domain {domain} of cluster {} is ready in {}. Back the folder up, and keep it off the nodes.\n\
                 Invite its first node:\n  bailiwick cluster invite --domain {domain} --region REGION --host HOST",
                self.cluster,
                access.dir.display()
            ));
            return Ok(());
        };
        if !failures.is_empty() {
            return Err(OperationError::refused(format!(
                "domain {domain} is made, but not all nodes trust it. Once they do, run:\n  \
                 bailiwick cluster invite --domain {domain} --role both --region {region} --host {host} --location {location}"
            )));
        }
        let machine = InviteArgs {
            region,
            role: InvitedRole::Both,
            name: None,
            host: Some(host),
            port: None,
            location: Some(location),
            valid_minutes: VALID_MINUTES_DEFAULT,
            first: false,
            restore: false,
            restore_options: RestoreOptions::default(),
        };
        // --node would count as a running node of the new domain.
        let access = AccessArgs { node: None, ..access.clone() };
        OperatorSession::open(&access)?.invite(&machine).await.map(print_secret)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_domain_keeps_the_kind_of_service_and_the_users_of_the_first() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let issuer = Some("https://login.example");
        assert_eq!(inherit_token_settings(dir, issuer).unwrap(), "");

        crate::pki::create_domain(dir, &"shop".parse().unwrap(), &"eu".parse().unwrap()).unwrap();
        let settings = "[tokens]\nissuer = 'https://login.example'\nusers_of = 'bailiwick'\n\
            claims = { age_band = 'age' }\nservice = 'social'\nscopes = ['export']\n[tokens.clients]\nforum = 'social'\n";
        std::fs::write(dir.join("eu").join(SETTINGS_FILE), settings).unwrap();
        let apps = "service = \"social\"\nclients = { forum = \"social\" }\n";
        assert_eq!(inherit_token_settings(dir, None).unwrap(), apps);
        let with_users =
            format!("{apps}users_of = \"bailiwick\"\nclaims = {{ age_band = \"age\" }}\n");
        assert_eq!(inherit_token_settings(dir, issuer).unwrap(), with_users);

        let without_users = "[tokens]\nissuer = 'https://login.example'";
        std::fs::write(dir.join("eu").join(SETTINGS_FILE), without_users).unwrap();
        let refusal = inherit_token_settings(dir, None).unwrap_err().to_string();
        assert!(refusal.contains("add --issuer https://login.example"), "{refusal}");
    }
}
