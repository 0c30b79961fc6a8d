//! The tokens of guests, and of links to the page of a user's data.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::routes::AccessRule;
use bailiwick_proto::validate::EventKind;

use super::{TokenVerifier, VerifiedToken};

/// The methods that show or correct a user's data. A merge or a move would outlast the link.
const DATA_PAGE_METHODS: [&str; 12] = [
    "Events/Record",
    "Items/Get",
    "Person/Complain",
    "Person/Erase",
    "Person/Export",
    "Person/ExportLocal",
    "Person/GetConsent",
    "Person/GetErasure",
    "Person/GetInterests",
    "Person/PutConsent",
    "Person/PutInterests",
    "Person/Reset",
];

/// The use for which a token was issued.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenRole {
    /// The token does not say.
    Unmarked,
    /// A user who has not logged in.
    Guest,
    /// A link to the page of a user's data.
    DataPage,
}

fn refuse_link() -> Failure {
    Failure::new(ErrorKind::Refused, "the token of a link to My data opens only that page")
}

impl TokenRole {
    /// Adds the claim that marks the role.
    pub(super) fn mark_claims(self, claims: &mut serde_json::Value) {
        let name = match self {
            Self::Unmarked => return,
            Self::Guest => "guest",
            Self::DataPage => "data_page",
        };
        if let Some(claims) = claims.as_object_mut() {
            claims.insert(name.to_owned(), true.into());
        }
    }

    /// Checks that the role allows a method.
    ///
    /// # Errors
    /// A [`Failure`] of kind [`ErrorKind::Refused`], here and below.
    pub fn check_method(self, method: &str) -> Result<(), Failure> {
        let is_allowed = self != Self::DataPage
            || DATA_PAGE_METHODS.contains(&method)
            || matches!(AccessRule::of_method(method), AccessRule::Public);
        is_allowed.ok_or_else(refuse_link)
    }

    /// Checks that the role allows events of these kinds. The page only hides items, and takes events back.
    pub fn check_events(self, mut kinds: impl Iterator<Item = EventKind>) -> Result<(), Failure> {
        let is_allowed = self != Self::DataPage
            || kinds.all(|kind| kind.is_instruction() || kind == EventKind::Undo);
        is_allowed.ok_or_else(refuse_link)
    }
}

impl TokenVerifier {
    /// Checks that a merge may take the token's user as a guest.
    ///
    /// # Errors
    /// A [`Failure`] of kind [`ErrorKind::Refused`].
    pub fn check_guest(&self, token: &VerifiedToken) -> Result<(), Failure> {
        match token.role {
            TokenRole::DataPage => Err(refuse_link()),
            TokenRole::Unmarked if !self.merges_unmarked_guests => {
                let message = "it lacks the claim `guest`; mint it with `\"guest\": true`";
                Err(Failure::new(ErrorKind::Refused, message))
            }
            TokenRole::Unmarked | TokenRole::Guest => Ok(()),
        }
    }
}
