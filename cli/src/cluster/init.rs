//! `bailiwick cluster init`: the root key, the secrets and the settings of a new domain.

use std::path::Path;

use bailiwick_base::secret::{self, FileError};
use bailiwick_core::ids::DomainId;
use bailiwick_net::pki::TRUST_DIR;

use super::args::{AccessArgs, InitArgs};
use super::folder::SETTINGS_FILE;
use crate::setup::places::{find_hosted_packs, write_hosted_packs};
use crate::setup::settings::check_settings;
use crate::setup::{JWKS_FILE, OperationError, print_line};

impl InitArgs {
    fn format_settings(&self) -> String {
        let edge = self.edge.as_deref().map(|url| format!("edge = {}\n", toml::Value::from(url)));
        let scopes = toml::Value::from(self.scopes.clone());
        let provider = self.issuer.as_deref().map(toml::Value::from);
        let provider = provider.map(|issuer| format!("issuer = {issuer}\nscopes = {scopes}\n"));
        format!(
            "# Each invitation carries these settings. A node takes all of them, a router the table [tokens].\n\
             # `bailiwick config node` lists the others. Machines that have joined keep theirs.\n\
             users_groups = {}\n{}\n[tokens]\n{}",
            self.groups,
            edge.unwrap_or_default(),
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
        let settings = self.format_settings();
        let home = dir.join(domain.as_str());
        check_settings(&settings, jwks.is_some())?;
        crate::pki::create_domain(dir, &self.cluster, domain)?;
        secret::replace_public_file(&home.join(SETTINGS_FILE), settings.as_bytes())?;
        if let Some(jwks) = jwks {
            secret::replace_public_file(&home.join(JWKS_FILE), &jwks)?;
        }
        write_hosted_packs(&dir.join(TRUST_DIR), domain, &hosted)
    }

    pub(super) fn run(&self, access: &AccessArgs) -> Result<(), OperationError> {
        let domain = access
            .domain
            .as_ref()
            .ok_or_else(|| OperationError::refused("name the domain, as in --domain eu"))?;
        self.write_domain(&access.dir, domain)?;
        if self.edge.is_none() {
            eprintln!(
                "Without --edge, the users of {domain} can't consent or erase at the routers of other domains."
            );
        }
        print_line(format_args!(
            "Domain {domain} of cluster {} is ready in {}. Back the folder up, and keep it off the nodes.\n\
             Invite its first node:\n  bailiwick cluster invite --domain {domain} --region REGION --host HOST",
            self.cluster,
            access.dir.display()
        ));
        Ok(())
    }
}
