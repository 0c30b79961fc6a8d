//! The scopes of a token.

use std::fmt;
use std::str::FromStr;

/// The server key `staff-ada` invites the handle `ada`. Only an operator can make a key of such a name.
pub const STAFF_KEY_PREFIX: &str = "staff-";

/// One right that a token carries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TokenScope {
    /// Getting recommendations.
    Recommend,
    /// Recording events.
    Events,
    /// Using the user's own controls.
    Person,
    /// Using a child's controls, as its guardian.
    Guardian,
    /// Changing the catalog, the rows and the shop.
    ItemsWrite,
    /// Importing past events of the users of one domain.
    Import,
    /// Reading packs.
    PolicyRead,
    /// Drafting packs.
    PolicyWrite,
    /// Approving packs.
    PolicyApprove,
    /// Operating the cluster.
    ClusterAdmin,
    /// Reading the report of lists and experiments.
    ReportsRead,
    /// Finding, exporting and erasing any user of one domain, and answering complaints.
    PrivacyRequests,
    /// Checking the decision log and residency, and reading the regulator's report.
    AuditRead,
    /// Changing only items and vectors. [`Self::ItemsWrite`] includes it.
    CatalogWrite,
    /// Exporting the catalog, and the events and privacy choices of the users of one domain.
    Export,
}

impl TokenScope {
    /// All scopes.
    pub const ALL: [Self; 15] = [
        Self::Recommend,
        Self::Events,
        Self::Person,
        Self::Guardian,
        Self::CatalogWrite,
        Self::ItemsWrite,
        Self::Import,
        Self::PolicyRead,
        Self::PolicyWrite,
        Self::PolicyApprove,
        Self::ClusterAdmin,
        Self::ReportsRead,
        Self::PrivacyRequests,
        Self::AuditRead,
        Self::Export,
    ];

    /// The scopes that users have for themselves. A token that a server key mints has no others.
    pub const OF_USERS: [Self; 3] = [Self::Recommend, Self::Events, Self::Person];

    /// Returns whether the scope is for those who run a domain or write its law.
    #[must_use]
    pub fn is_for_staff(self) -> bool {
        matches!(
            self,
            Self::PolicyRead
                | Self::PolicyWrite
                | Self::PolicyApprove
                | Self::ClusterAdmin
                | Self::ReportsRead
                | Self::PrivacyRequests
                | Self::AuditRead
                | Self::Export
        )
    }

    /// Returns the scope's word in the claim `scope`.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Recommend => "recommend",
            Self::Events => "events",
            Self::Person => "person",
            Self::Guardian => "guardian",
            Self::CatalogWrite => "catalog:write",
            Self::ItemsWrite => "items:write",
            Self::Import => "import",
            Self::PolicyRead => "policy:read",
            Self::PolicyWrite => "policy:write",
            Self::PolicyApprove => "policy:approve",
            Self::ClusterAdmin => "cluster:admin",
            Self::ReportsRead => "reports:read",
            Self::PrivacyRequests => "privacy:requests",
            Self::AuditRead => "audit:read",
            Self::Export => "export",
        }
    }
}

impl fmt::Display for TokenScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A text that is not a scope.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{found}` is not a scope, allowed: {allowed}")]
pub struct UnknownScope {
    /// The text, shortened.
    pub found: String,
    /// Every scope.
    pub allowed: String,
}

impl FromStr for TokenScope {
    type Err = UnknownScope;

    fn from_str(text: &str) -> Result<Self, UnknownScope> {
        Self::ALL.into_iter().find(|scope| scope.as_str() == text).ok_or_else(|| UnknownScope {
            found: text.chars().take(40).collect(),
            allowed: Self::ALL.map(Self::as_str).join(", "),
        })
    }
}
