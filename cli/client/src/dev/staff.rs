//! The made-up staff of the development cluster: three people a domain, since a loosening needs three.

use std::path::PathBuf;
use std::str::FromStr;

use super::layout::StateLayout;
use super::router::DevRouter;
use super::tokens::DevTokenMinter;
use crate::error::ClientError;

/// The scopes that open every page of the console.
pub const STAFF_SCOPES: &str = "policy:read policy:write policy:approve cluster:admin privacy:requests audit:read \
                                items:write recommend import export";

/// One made-up person. Each has all roles.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StaffMember {
    /// The person's name, for example `ada`.
    pub handle: &'static str,
    /// The domain that the person works for.
    pub domain: &'static str,
}

impl StaffMember {
    /// The whole staff.
    pub const ALL: [Self; 9] = [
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

    pub(crate) fn find_in_domain(domain: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|person| person.domain == domain)
    }

    /// Returns the file with the person's private key.
    pub fn key_file(self, layout: &StateLayout) -> PathBuf {
        layout.staff_dir().join(format!("{}.key", self.handle))
    }

    /// Returns the router of the person's domain.
    pub fn find_router(self, layout: &StateLayout) -> Result<DevRouter, ClientError> {
        let mut routers = DevRouter::list_all(layout).into_iter();
        routers.find(|router| router.domain == self.domain).ok_or_else(|| layout.no_cluster_error())
    }

    /// Creates the person's token.
    ///
    /// # Errors
    /// [`ClientError::NoCluster`], or the errors of [`DevTokenMinter`].
    pub fn mint_token(self, layout: &StateLayout) -> Result<String, ClientError> {
        let home = self.find_router(layout)?.location;
        DevTokenMinter::open(layout)?.mint_staff_token(self.handle, &home, STAFF_SCOPES)
    }
}

impl Default for StaffMember {
    fn default() -> Self {
        Self::ALL[0]
    }
}

impl FromStr for StaffMember {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::ALL.into_iter().find(|person| person.handle.eq_ignore_ascii_case(text)).ok_or_else(
            || {
                let all = Self::ALL.map(|person| format!("{} ({})", person.handle, person.domain));
                format!("the staff of `dev` are {}", all.join(", "))
            },
        )
    }
}
