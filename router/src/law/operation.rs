//! The table of the law's operations.

use bailiwick_proto::v1;
use http::Method;
use schemars::SchemaGenerator;
use serde_json::Value;

use crate::endpoints::reference_schema;

/// One operation of the service `Law`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum LawOperation {
    /// Reading packs, drafts, suspensions and keys.
    Status,
    /// Reading the history.
    Log,
    /// Beginning a change.
    CreateDraft,
    /// Reading one draft.
    GetDraft,
    /// Finding what a draft would change.
    GetEffect,
    /// Handing a draft to the approvers.
    Submit,
    /// Approving a draft.
    Approve,
    /// Starting or scheduling a draft.
    Activate,
    /// Ending a draft.
    Discard,
    /// Stopping profiling or a variant.
    Suspend,
    /// Adding or revoking a key.
    ChangeKey,
}

impl LawOperation {
    /// The HTTP method, the path pattern, the gRPC path, and the name in spans and metrics.
    pub(crate) const fn endpoint_spec(self) -> (Method, &'static str, &'static str, &'static str) {
        let (path, rpc, name) = match self {
            Self::Status => ("/v1/policies/status", "Law/Status", "law_status"),
            Self::Log => ("/v1/policies/log", "Law/Log", "law_log"),
            Self::CreateDraft => ("/v1/policies/drafts", "Law/CreateDraft", "create_draft"),
            Self::GetDraft => ("/v1/policies/drafts/{id}", "Law/GetDraft", "get_draft"),
            Self::GetEffect => ("/v1/policies/drafts/{id}/effect", "Law/GetEffect", "draft_effect"),
            Self::Submit => ("/v1/policies/drafts/{id}/submit", "Law/Submit", "submit_draft"),
            Self::Approve => ("/v1/policies/drafts/{id}/approve", "Law/Approve", "approve_draft"),
            Self::Activate => {
                ("/v1/policies/drafts/{id}/activate", "Law/Activate", "activate_draft")
            }
            Self::Discard => ("/v1/policies/drafts/{id}/discard", "Law/Discard", "discard_draft"),
            Self::Suspend => ("/v1/policies/suspend", "Law/Suspend", "suspend"),
            Self::ChangeKey => ("/v1/policies/keys", "Law/ChangeKey", "change_key"),
        };
        (if self.is_signed() { Method::POST } else { Method::GET }, path, rpc, name)
    }

    /// Returns true for the operations that take a signed statement. The others only read.
    pub(crate) const fn is_signed(self) -> bool {
        !matches!(self, Self::Status | Self::Log | Self::GetDraft | Self::GetEffect)
    }

    pub(crate) fn response_schema(self, schemas: &mut SchemaGenerator) -> Value {
        match self {
            Self::Status => reference_schema::<v1::LawStatus>(schemas),
            Self::Log => reference_schema::<v1::LawLog>(schemas),
            Self::GetEffect => reference_schema::<v1::DraftEffect>(schemas),
            Self::Suspend => reference_schema::<v1::PolicySuspension>(schemas),
            Self::ChangeKey => reference_schema::<v1::PolicyKey>(schemas),
            _ => reference_schema::<v1::PolicyDraft>(schemas),
        }
    }
}
