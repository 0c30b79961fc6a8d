//! The rules of a route: the token that it needs, the domains that may answer, and its limits.

use http::StatusCode;

use crate::token_scope::TokenScope;

/// The token and scopes that a method needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AccessRule {
    /// Neither a token nor a scope is needed.
    Public,
    /// No token is needed. A token that is sent needs the scope.
    Open(TokenScope),
    /// Any token.
    Token,
    /// A token with one of the scopes.
    Scoped(&'static [TokenScope]),
}

impl AccessRule {
    /// Returns the scope to ask for. Any scope of a list suffices, and the first is the usual one.
    #[must_use]
    pub fn usual_scope(self) -> Option<TokenScope> {
        match self {
            Self::Open(scope) => Some(scope),
            Self::Public | Self::Token => None,
            Self::Scoped(scopes) => scopes.first().copied(),
        }
    }
}

/// The kind of request body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BodyKind {
    /// No body.
    Nothing,
    /// One message.
    Message,
    /// One message per line.
    Lines,
}

/// The effect of sending a request twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallEffect {
    /// No effect. The request may be sent again, whatever its outcome.
    Read,
    /// A change. If its outcome is unknown, the client gets an error that says so.
    Write,
}

/// The class of an operation. It determines which domains may answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RouteClass {
    /// Ranked lists.
    List,
    /// Events of a user.
    Events,
    /// The user's own data: consent, interests, export and erasure.
    UserData,
    /// No personal data.
    Shared,
}

/// The part of a row in which routes differ from [`DEFAULTS`].
#[derive(Clone, Copy)]
pub(super) struct RouteRules {
    pub(super) access: AccessRule,
    pub(super) class: RouteClass,
    /// Only the nodes of the router's own domain may answer.
    pub(super) is_local: bool,
    /// The request changes nothing, although its method is not `GET`.
    pub(super) only_reads: bool,
    /// The answer may be 404, although the path has no variable part.
    pub(super) may_find_nothing: bool,
    pub(super) success: &'static [StatusCode],
    /// The default timeout is at least this long, whatever the router's setting says.
    pub(super) timeout_seconds_min: u64,
}

/// A user's own controls. A guardian has the same ones for the child.
pub(super) const USER_CONTROLS: AccessRule =
    AccessRule::Scoped(&[TokenScope::Person, TokenScope::Guardian]);
pub(super) const READ_REPORTS: AccessRule =
    AccessRule::Scoped(&[TokenScope::ReportsRead, TokenScope::ClusterAdmin]);
const CHANGE_CATALOG: AccessRule =
    AccessRule::Scoped(&[TokenScope::CatalogWrite, TokenScope::ItemsWrite]);
pub(super) const LIST_CATALOG: AccessRule =
    AccessRule::Scoped(&[TokenScope::CatalogWrite, TokenScope::ItemsWrite, TokenScope::Export]);
pub(super) const EXPORT_EVENTS: AccessRule = AccessRule::Scoped(&[TokenScope::Export]);
pub(super) const IMPORT_EVENTS: AccessRule = AccessRule::Scoped(&[TokenScope::Import]);
pub(super) const READ_PACKS: AccessRule = AccessRule::Scoped(&[TokenScope::PolicyRead]);
pub(super) const WRITE_DRAFTS: AccessRule = AccessRule::Scoped(&[TokenScope::PolicyWrite]);
pub(super) const APPROVE_DRAFTS: AccessRule = AccessRule::Scoped(&[TokenScope::PolicyApprove]);
const ANY_STAFF: AccessRule =
    AccessRule::Scoped(&[TokenScope::PolicyWrite, TokenScope::PolicyApprove]);
pub(super) const OPERATE_CLUSTER: AccessRule = AccessRule::Scoped(&[TokenScope::ClusterAdmin]);

/// A route without personal data. It is for operators, unless its row names another token.
pub(super) const DEFAULTS: RouteRules = RouteRules {
    access: OPERATE_CLUSTER,
    class: RouteClass::Shared,
    is_local: false,
    only_reads: false,
    may_find_nothing: false,
    success: &[StatusCode::OK],
    timeout_seconds_min: 0,
};

/// A route to the data of a user, which the user's home answers.
pub(super) const USER_DATA: RouteRules =
    RouteRules { access: USER_CONTROLS, class: RouteClass::UserData, ..DEFAULTS };

/// A route to the items.
pub(super) const CATALOG: RouteRules = RouteRules { access: CHANGE_CATALOG, ..DEFAULTS };

/// A route to the rows or the shop, which a product feed must not change.
pub(super) const STOREFRONT: RouteRules =
    RouteRules { access: AccessRule::Scoped(&[TokenScope::ItemsWrite]), ..DEFAULTS };

/// A route of staff. Only its own nodes sign for a domain, and the leader of the control group may be far away.
pub(super) const LAW: RouteRules = RouteRules {
    access: ANY_STAFF,
    is_local: true,
    may_find_nothing: true,
    timeout_seconds_min: 10,
    ..DEFAULTS
};

/// A route to training runs. Only its own nodes know a domain's models, and all of them report the one in use.
pub(super) const LEARNING: RouteRules =
    RouteRules { is_local: true, timeout_seconds_min: 10, ..DEFAULTS };

/// A route to server keys. Only its own nodes sign for a domain.
pub(super) const SERVER_KEYS: RouteRules =
    RouteRules { is_local: true, timeout_seconds_min: 10, ..DEFAULTS };

/// A route of the desk. Staff answer only for the users of their own domain.
pub(super) const DESK: RouteRules = RouteRules {
    access: AccessRule::Scoped(&[TokenScope::PrivacyRequests]),
    is_local: true,
    timeout_seconds_min: 30,
    ..DEFAULTS
};

/// A route that checks the edge's domain.
pub(super) const AUDIT: RouteRules = RouteRules {
    access: AccessRule::Scoped(&[TokenScope::AuditRead]),
    is_local: true,
    only_reads: true,
    timeout_seconds_min: 60,
    ..DEFAULTS
};
