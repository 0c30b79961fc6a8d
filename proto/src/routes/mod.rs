//! The operations of the public API: their HTTP routes, gRPC methods, tokens, limits and schemas.
//!
//! All of it follows from one row of `table.rs`. Routers and nodes read the same rows.

mod encoded_list;
mod http_input;
mod messages;
mod rules;
mod sparse_json;
mod table;

use std::time::Duration;

use http::{Method, StatusCode};
use schemars::SchemaGenerator;
use serde_json::Value;

pub use encoded_list::EncodedList;
pub use http_input::HttpInput;
pub use messages::{AnyAnswer, AnyRequest};
pub use rules::{AccessRule, BodyKind, CallEffect, RouteClass};
pub use table::{ACCESS_RULES, Operation, PublicRequest};

const GRPC_PACKAGE: &str = "/bailiwick.v1.";

impl AccessRule {
    /// Returns the rule of a method such as `Person/Export`. A method that is not in the table is for operators.
    #[must_use]
    pub fn of_method(method: &str) -> Self {
        let row = ACCESS_RULES.iter().find(|(name, _)| *name == method);
        row.map_or(rules::OPERATE_CLUSTER, |(_, rule)| *rule)
    }
}

impl Operation {
    /// Returns the operation of a gRPC path such as `/bailiwick.v1.Events/Record`.
    #[must_use]
    pub fn from_grpc_path(path: &str) -> Option<Self> {
        let method = path.strip_prefix(GRPC_PACKAGE)?;
        Self::ALL.into_iter().find(|operation| operation.route().grpc_method == method)
    }

    /// The name in spans and metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.route().name
    }

    /// The HTTP method.
    #[must_use]
    pub fn method(self) -> Method {
        self.route().method.clone()
    }

    /// The path, with `{names}` as placeholders for variable parts.
    #[must_use]
    pub fn path(self) -> &'static str {
        self.route().path
    }

    /// The path of the gRPC method, such as `/bailiwick.v1.Events/Record`.
    #[must_use]
    pub fn grpc_path(self) -> String {
        format!("{GRPC_PACKAGE}{}", self.route().grpc_method)
    }

    /// The name of the gRPC service, such as `bailiwick.v1.Events`.
    #[must_use]
    pub fn grpc_service(self) -> String {
        let path = self.grpc_path();
        let service = path.rsplit_once('/').map_or("", |(service, _)| service);
        service.trim_start_matches('/').to_owned()
    }

    /// The token that the operation needs.
    #[must_use]
    pub fn access_rule(self) -> AccessRule {
        self.route().rules.access
    }

    /// The class, which determines the domains that may answer.
    #[must_use]
    pub fn route_class(self) -> RouteClass {
        self.route().rules.class
    }

    /// Returns true if only the nodes of the router's own domain may answer.
    #[must_use]
    pub fn is_local(self) -> bool {
        self.route().rules.is_local
    }

    /// Returns true if the answer may be a redirect to the user's home domain.
    #[must_use]
    pub fn may_redirect(self) -> bool {
        matches!(self.route_class(), RouteClass::Events | RouteClass::UserData)
    }

    /// The effect of sending the request twice.
    #[must_use]
    pub fn effect(self) -> CallEffect {
        let route = self.route();
        if route.method == Method::GET || route.rules.only_reads {
            CallEffect::Read
        } else {
            CallEffect::Write
        }
    }

    /// The kind of the request's body.
    #[must_use]
    pub fn body_kind(self) -> BodyKind {
        let route = self.route();
        if route.request_readers.is_none() {
            BodyKind::Lines
        } else if route.method == Method::GET || route.method == Method::DELETE {
            BodyKind::Nothing
        } else {
            BodyKind::Message
        }
    }

    /// The query parameters that the operation accepts.
    #[must_use]
    pub fn query_parameters(self) -> &'static [&'static str] {
        self.route().query
    }

    /// The timeout if the client sets none. `default` is the router's configured timeout.
    #[must_use]
    pub fn default_timeout(self, default: Duration) -> Duration {
        default.max(Duration::from_secs(self.route().rules.timeout_seconds_min))
    }

    /// The status codes of a successful answer.
    #[must_use]
    pub fn success_statuses(self) -> &'static [StatusCode] {
        self.route().rules.success
    }

    /// The status codes of a failure.
    #[must_use]
    pub fn failure_statuses(self) -> Vec<u16> {
        let mut statuses = vec![400, 401, 403, 409, 415, 429, 500, 503];
        if self.path().contains('{') || self.route().rules.may_find_nothing {
            statuses.push(404);
        }
        if self.body_kind() != BodyKind::Nothing {
            statuses.extend([408, 413]);
        }
        if self.effect() == CallEffect::Write {
            statuses.push(504);
        }
        statuses
    }

    /// The JSON schema of the request's body, or of one of its lines.
    pub fn request_schema(self, schemas: &mut SchemaGenerator) -> Value {
        (self.route().request_schema)(schemas)
    }

    /// The JSON schema of the answer.
    pub fn response_schema(self, schemas: &mut SchemaGenerator) -> Value {
        (self.route().response_schema)(schemas)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_table_of_scopes_has_each_operation() {
        let listed: BTreeSet<_> = ACCESS_RULES.iter().map(|(method, _)| *method).collect();
        let texts = include_str!("../generated/bailiwick.v1.rs").split('"');
        let offered = texts.filter_map(|text| text.strip_prefix(GRPC_PACKAGE));
        assert_eq!(listed, offered.collect());
        assert_eq!(listed.len(), Operation::ALL.len());
    }
}
