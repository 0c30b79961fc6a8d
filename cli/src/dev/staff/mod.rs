//! The made-up staff of the development cluster: three people a domain, since a loosening needs three.

mod owners;
mod routes;

use std::path::PathBuf;
use std::str::FromStr;

use bailiwick_base::clock::system_clock;
use bailiwick_core::ids::Jurisdiction;
use bailiwick_ledger::{KeyGrant, PublicKey, SigningKey, StaffAction, StaffRole, StaffStatement};
use bailiwick_proto::v1;
pub(super) use owners::write_owners;
pub(super) use routes::build_routes;
use serde::Deserialize;

use super::{DevError, DevTokenMinter, StateLayout};
use crate::client::ApiClient;
use crate::policy::change::key_file;

/// One made-up person. Each has all roles.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StaffMember {
    handle: &'static str,
    domain: &'static str,
}

/// The part of a development router's settings that tells where it is.
#[derive(Deserialize)]
pub(crate) struct StaffRouter {
    listen: String,
    admin_listen: String,
    location: Jurisdiction,
}

impl StaffRouter {
    pub(crate) fn api_url(&self) -> String {
        format!("http://{}", self.listen)
    }
}

impl StaffMember {
    pub(crate) const ALL: [Self; 9] = [
        Self { handle: "ada", domain: "eu" },
        Self { handle: "ben", domain: "eu" },
        Self { handle: "cleo", domain: "eu" },
        Self { handle: "dan", domain: "us" },
        Self { handle: "erin", domain: "us" },
        Self { handle: "finn", domain: "us" },
        Self { handle: "gita", domain: "in" },
        Self { handle: "hari", domain: "in" },
        Self { handle: "isha", domain: "in" },
    ];

    pub(crate) fn key_file(self, layout: &StateLayout) -> PathBuf {
        layout.staff_dir().join(format!("{}.key", self.handle))
    }

    /// Reads the person's key, or makes it.
    fn open_key(self, layout: &StateLayout) -> Result<SigningKey, DevError> {
        let file = self.key_file(layout);
        let key =
            if file.exists() { key_file::read_key(&file) } else { key_file::create_key(&file) };
        key.map_err(|error| DevError::Config(error.to_string()))
    }

    fn grant_all_roles(self, key: PublicKey) -> KeyGrant {
        KeyGrant { person: self.handle.to_owned(), key, roles: StaffRole::ALL.into() }
    }

    pub(crate) fn find_router(self, layout: &StateLayout) -> Result<StaffRouter, DevError> {
        layout.require_cluster()?;
        let file = layout.router_dir(self.domain).join("router.toml");
        let text = std::fs::read_to_string(&file).map_err(DevError::io_error("read", &file))?;
        toml::from_str(&text).map_err(|error| DevError::Config(error.to_string()))
    }

    pub(crate) fn mint_token(self, layout: &StateLayout) -> Result<String, DevError> {
        let home = self.find_router(layout)?.location;
        DevTokenMinter::open(layout)?.mint_staff_token(
            self.handle,
            &home,
            "policy:read policy:write policy:approve cluster:admin",
        )
    }

    /// Asks the person's router for a link that opens the console once.
    pub(super) async fn fetch_console_link(self, layout: &StateLayout) -> Result<String, DevError> {
        let admin = ApiClient::new(&format!("http://{}", self.find_router(layout)?.admin_listen))?;
        Ok(admin.post("/console/dev/links", &self.mint_token(layout)?).await?)
    }

    /// Signs the key of the person's browser with the person's key file.
    async fn enrol_key(
        self,
        layout: &StateLayout,
        key: PublicKey,
    ) -> Result<v1::PolicyKey, DevError> {
        let client = ApiClient::new(&self.find_router(layout)?.api_url())?;
        let client = client.with_token(&self.mint_token(layout)?)?;
        let status: v1::LawStatus = client.get("/v1/policies/status").await?;
        let action = StaffAction::AddKey(self.grant_all_roles(key));
        let statement = StaffStatement::new(&status.audience, system_clock(), action);
        let signed = statement.sign(&self.open_key(layout)?, None);
        Ok(client.post(&statement.action.http_path(), &signed).await?)
    }
}

impl Default for StaffMember {
    fn default() -> Self {
        Self::ALL[0]
    }
}

impl FromStr for StaffMember {
    type Err = DevError;

    fn from_str(text: &str) -> Result<Self, DevError> {
        Self::ALL.into_iter().find(|person| person.handle.eq_ignore_ascii_case(text)).ok_or_else(
            || {
                let all = Self::ALL.map(|person| format!("{} ({})", person.handle, person.domain));
                DevError::Config(format!("the staff of `dev` are {}", all.join(", ")))
            },
        )
    }
}
