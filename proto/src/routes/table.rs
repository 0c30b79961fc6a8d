//! The table of the public API, with one row a route.
//!
//! ```text
//! Variant, "name in metrics and OpenAPI", METHOD "/path",
//!     "Service/Method"(Request) -> Answer,
//!     rules;
//! ```
//! `Request: stream` takes one message a line. `Request: shared` is a message that does not tell its method.
//! `(Request, path: id, query: [days])` names the fields that an HTTP request has in its URL.
//!
//! A router serves each row over HTTP and gRPC: it reads the request, checks it, and forwards it to a node.

use http::{Method, StatusCode};
use schemars::SchemaGenerator;
use serde_json::Value;

use super::messages::{AnswerDecoder, RequestReaders, decode_answer, decode_request};
use super::rules::{
    APPROVE_DRAFTS, AUDIT, AccessRule, CATALOG, DEFAULTS, DESK, EXPORT_EVENTS, IMPORT_EVENTS, LAW,
    LEARNING, LIST_CATALOG, OPERATE_CLUSTER, READ_PACKS, READ_REPORTS, RouteClass, RouteRules,
    SERVER_KEYS, STOREFRONT, USER_CONTROLS, USER_DATA, WRITE_DRAFTS,
};
use crate::token_scope::TokenScope;
use crate::v1;

/// The message of a public method.
pub trait PublicRequest {
    /// The method, as [`ACCESS_RULES`] names it.
    const METHOD: &'static str;
}

/// One row of the table.
pub(super) struct Route {
    pub(super) name: &'static str,
    pub(super) method: Method,
    pub(super) path: &'static str,
    pub(super) grpc_method: &'static str,
    pub(super) query: &'static [&'static str],
    /// `None` for a stream, whose messages an upload reads one by one.
    pub(super) request_readers: Option<RequestReaders>,
    pub(super) decode_answer: AnswerDecoder,
    pub(super) request_schema: fn(&mut SchemaGenerator) -> Value,
    pub(super) response_schema: fn(&mut SchemaGenerator) -> Value,
    pub(super) rules: RouteRules,
}

/// No reader of JSON is compiled for a method without a body.
macro_rules! read_body {
    (GET, $input:ident) => {
        Default::default()
    };
    (DELETE, $input:ident) => {
        Default::default()
    };
    ($method:ident, $input:ident) => {
        $input.parse_body()?
    };
}

macro_rules! request_readers {
    ($method:ident, $request:ident: stream, []) => {
        None
    };
    ($method:ident, $request:ident $(: shared)?, [$($url_field:ident)*]) => {
        Some(RequestReaders {
            from_protobuf: decode_request::<v1::$request>,
            #[allow(unused_mut, unused_variables, reason = "a route may have neither body nor parameters")]
            from_http: |input| {
                let mut request: v1::$request = read_body!($method, input);
                $(request.$url_field = input.parse_parameter(stringify!($url_field))?;)*
                Ok(Box::new(request))
            },
        })
    };
}

macro_rules! public_request {
    ($method:literal, $message:ty, shared) => {};
    ($method:literal, $message:ty, stream) => {
        public_request!($method, tonic::Streaming<$message>);
    };
    ($method:literal, $message:ty) => {
        impl PublicRequest for $message {
            const METHOD: &'static str = $method;
        }
    };
}

macro_rules! routes {
    ($(
        $(#[$doc:meta])+
        $operation:ident, $name:literal, $method:ident $path:literal,
        $grpc_method:literal(
            $request:ident $(: $form:ident)? $(, path: $path_field:ident)? $(, query: [$($query_field:ident),+])?
        ) -> $answer:ident,
        $rules:expr;
    )+) => {
        /// One operation of the public API.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum Operation {
            $($(#[$doc])+ $operation,)+
        }

        const ROUTE_COUNT: usize = [$($name),+].len();

        /// The rule of each method of `bailiwick.v1`.
        pub const ACCESS_RULES: [(&str, AccessRule); ROUTE_COUNT] = [$(($grpc_method, $rules.access)),+];

        impl Operation {
            /// Every operation.
            pub const ALL: [Self; ROUTE_COUNT] = [$(Self::$operation),+];

            pub(super) fn route(self) -> &'static Route {
                match self {
                    $(Self::$operation => {
                        static ROUTE: Route = Route {
                            name: $name,
                            method: Method::$method,
                            path: $path,
                            grpc_method: $grpc_method,
                            query: &[$($(stringify!($query_field)),+)?],
                            request_readers: request_readers!(
                                $method, $request $(: $form)?, [$($path_field)? $($($query_field)+)?]
                            ),
                            decode_answer: decode_answer::<v1::$answer>,
                            request_schema: |schemas| schemas.subschema_for::<v1::$request>().into(),
                            response_schema: |schemas| schemas.subschema_for::<v1::$answer>().into(),
                            rules: $rules,
                        };
                        &ROUTE
                    })+
                }
            }
        }

        $(public_request!($grpc_method, v1::$request $(, $form)?);)+
    };
}

routes! {
    /// Returning a ranked list.
    Recommend, "recommend", POST "/v1/recommendations",
        "Recommendations/Recommend"(RecommendRequest) -> RecommendResponse,
        RouteRules {
            access: AccessRule::Open(TokenScope::Recommend),
            class: RouteClass::List,
            only_reads: true,
            ..DEFAULTS
        };

    /// Returning the lists of many users.
    RecommendBatch, "recommend_batch", POST "/v1/recommendations/batch",
        "Recommendations/RecommendBatch"(RecommendBatchRequest) -> RecommendBatchResponse,
        RouteRules {
            access: AccessRule::Scoped(&[TokenScope::Recommend]),
            is_local: true,
            only_reads: true,
            timeout_seconds_min: 30,
            ..DEFAULTS
        };

    /// Minting a user's token with a server key.
    CreateToken, "create_token", POST "/v1/tokens",
        "Tokens/Create"(CreateTokenRequest) -> UserToken,
        RouteRules {
            access: AccessRule::Scoped(&TokenScope::OF_USERS),
            is_local: true,
            only_reads: true,
            ..DEFAULTS
        };

    /// Listing the edges.
    ListEdges, "list_edges", GET "/v1/edges",
        "Edges/List"(ListEdgesRequest) -> ListEdgesResponse,
        RouteRules { access: AccessRule::Public, ..DEFAULTS };

    /// Reading the report of lists and experiments.
    GetReport, "get_report", GET "/v1/report",
        "Reports/Get"(GetReportRequest, query: [days, row, made_up]) -> Report,
        RouteRules {
            access: READ_REPORTS,
            is_local: true,
            timeout_seconds_min: 10,
            ..DEFAULTS
        };

    /// Recording events. The answer is 202 for events that wait for their group's quorum.
    RecordEvents, "record_events", POST "/v1/events",
        "Events/Record"(RecordEventsRequest) -> RecordEventsResponse,
        RouteRules {
            access: AccessRule::Open(TokenScope::Events),
            class: RouteClass::Events,
            success: &[StatusCode::OK, StatusCode::ACCEPTED],
            ..DEFAULTS
        };

    /// Recording the events of many users.
    RecordEventsBatch, "record_events_batch", POST "/v1/events/batch",
        "Events/RecordBatch"(RecordEventsBatchRequest) -> RecordEventsBatchResponse,
        RouteRules {
            access: AccessRule::Scoped(&[TokenScope::Events]),
            is_local: true,
            timeout_seconds_min: 30,
            ..DEFAULTS
        };

    /// Answering the question whether a result was useful.
    RecordFeedback, "record_feedback", POST "/v1/feedback",
        "Events/RecordFeedback"(FeedbackRequest) -> FeedbackResponse,
        RouteRules {
            access: AccessRule::Open(TokenScope::Events),
            class: RouteClass::Events,
            ..DEFAULTS
        };

    /// Importing past events of many users.
    ImportEvents, "import_events", POST "/v1/import/events",
        "Imports/Events"(ImportedEvent: stream) -> ImportEventsResponse,
        RouteRules { access: IMPORT_EVENTS, timeout_seconds_min: 30, ..USER_DATA };

    /// Finding the domains of homes, before an import.
    ResolveHomes, "resolve_homes", POST "/v1/import/homes",
        "Imports/ResolveHomes"(ResolveHomesRequest) -> ResolveHomesResponse,
        RouteRules { access: IMPORT_EVENTS, only_reads: true, ..DEFAULTS };

    /// Exporting the events and privacy choices of many users.
    ExportEvents, "export_events", POST "/v1/export/events",
        "Exports/Events"(ExportEventsRequest) -> ExportEventsResponse,
        RouteRules { access: EXPORT_EVENTS, only_reads: true, ..DESK };

    /// Reading the user's consent and switches.
    GetConsent, "get_consent", GET "/v1/me/consent",
        "Person/GetConsent"(GetConsentRequest, query: [revision]) -> Consent,
        USER_DATA;

    /// Changing the user's consent and switches.
    PutConsent, "put_consent", PUT "/v1/me/consent",
        "Person/PutConsent"(PutConsentRequest) -> Consent,
        USER_DATA;

    /// Reading the interests that the user chose.
    GetInterests, "get_interests", GET "/v1/me/interests",
        "Person/GetInterests"(GetInterestsRequest, query: [revision]) -> Interests,
        USER_DATA;

    /// Replacing the interests that the user chose.
    PutInterests, "put_interests", PUT "/v1/me/interests",
        "Person/PutInterests"(PutInterestsRequest) -> Interests,
        USER_DATA;

    /// Exporting all data of the user.
    Export, "export", GET "/v1/me/export",
        "Person/Export"(ExportRequest, query: [decisions_before]) -> ExportResponse,
        RouteRules { timeout_seconds_min: 30, ..USER_DATA };

    /// Erasing all data of the user. It may delete a lot at once.
    Erase, "erase", DELETE "/v1/me",
        "Person/Erase"(EraseRequest) -> ErasureReceipt,
        RouteRules { success: &[StatusCode::ACCEPTED], timeout_seconds_min: 10, ..USER_DATA };

    /// Reading the progress of an erasure. All members of the group report theirs.
    GetErasure, "get_erasure", GET "/v1/erasures/{id}",
        "Person/GetErasure"(GetErasureRequest, path: id) -> Erasure,
        RouteRules { timeout_seconds_min: 5, ..USER_DATA };

    /// Exporting the user's data in this router's domain.
    ExportLocal, "export_local", GET "/v1/me/export/local",
        "Person/ExportLocal"(ExportRequest: shared, query: [decisions_before]) -> ExportResponse,
        RouteRules {
            access: USER_CONTROLS,
            is_local: true,
            timeout_seconds_min: 30,
            ..DEFAULTS
        };

    /// Bringing the user's data to a new home.
    MoveHome, "move_home", POST "/v1/me/move",
        "Person/MoveHome"(MoveRequest) -> MoveResponse,
        RouteRules { timeout_seconds_min: 60, ..USER_DATA };

    /// Joining a guest's history to the user's.
    Merge, "merge", POST "/v1/me/merge",
        "Person/Merge"(MergeRequest) -> MergeResponse,
        RouteRules { timeout_seconds_min: 30, ..USER_DATA };

    /// Contesting a recommendation.
    Complain, "complain", POST "/v1/me/complaints",
        "Person/Complain"(ComplaintRequest) -> Complaint,
        RouteRules { timeout_seconds_min: 5, ..USER_DATA };

    /// Starting afresh. It may delete a lot at once.
    Reset, "reset", POST "/v1/me/reset",
        "Person/Reset"(ResetRequest) -> ResetResponse,
        RouteRules { timeout_seconds_min: 30, ..USER_DATA };

    /// Telling staff how much is stored about a user.
    FindUser, "find_user", POST "/v1/users/find",
        "Desk/Find"(DeskRequest: shared) -> UserSummary,
        RouteRules { only_reads: true, ..DESK };

    /// Exporting a user's data for staff.
    ExportUser, "export_user", POST "/v1/users/export",
        "Desk/Export"(DeskRequest: shared) -> ExportResponse,
        RouteRules { only_reads: true, ..DESK };

    /// Erasing a user for staff.
    EraseUser, "erase_user", POST "/v1/users/erase",
        "Desk/Erase"(DeskRequest: shared) -> ErasureReceipt,
        DESK;

    /// Recording a user's objection, withdrawal or correction.
    ChangeUser, "change_user", POST "/v1/users/change",
        "Desk/Change"(DeskChangeRequest) -> DeskCase,
        DESK;

    /// Listing requests and complaints.
    ListCases, "list_cases", GET "/v1/requests",
        "Desk/List"(ListCasesRequest) -> DeskCases,
        DESK;

    /// Keeping a request open.
    OpenCase, "open_case", POST "/v1/requests",
        "Desk/Open"(OpenCaseRequest) -> DeskCase,
        DESK;

    /// Reading the law and the titles for a letter.
    GetLetterFacts, "get_letter_facts", POST "/v1/requests/facts",
        "Desk/GetLetterFacts"(LetterFactsRequest) -> LetterFacts,
        RouteRules { only_reads: true, ..DESK };

    /// Answering a complaint, or closing a request.
    AnswerCase, "answer_case", POST "/v1/requests/{id}/answer",
        "Desk/Answer"(AnswerCaseRequest, path: id) -> DeskCase,
        DESK;

    /// Checking the decision log against its heads.
    VerifyLog, "verify_log", GET "/v1/audit/verify",
        "Audit/Verify"(LogAuditRequest: shared, query: [from, to, after_file]) -> LogAudit,
        AUDIT;

    /// Making the logged decisions again.
    ReplayLog, "replay_log", GET "/v1/audit/replay",
        "Audit/Replay"(LogAuditRequest: shared, query: [from, to, after_file]) -> LogAudit,
        AUDIT;

    /// Reading the regulator's report.
    AuditReport, "audit_report", GET "/v1/audit/report",
        "Audit/Report"(AuditReportRequest, query: [place, from, to]) -> AuditReport,
        AUDIT;

    /// Running the checks, and signing the regulator's report. One check stores and erases a made-up person.
    SignReport, "sign_report", POST "/v1/audit/reports",
        "Audit/SignReport"(AuditReportRequest: shared) -> SignedReport,
        RouteRules { only_reads: false, ..AUDIT };

    /// Making up a person for the audit of residency.
    CreateProbe, "create_probe", POST "/v1/audit/probes",
        "Audit/CreateProbe"(CreateProbeRequest) -> ResidencyProbe,
        RouteRules { access: OPERATE_CLUSTER, ..AUDIT };

    /// Looking for the made-up persons of other domains.
    AuditResidency, "audit_residency", POST "/v1/audit/residency",
        "Audit/Residency"(ResidencyRequest) -> ResidencyFindings,
        RouteRules { access: OPERATE_CLUSTER, ..AUDIT };

    /// Changing the length of the items' vectors.
    ResizeVectors, "resize_vectors", PUT "/v1/vectors",
        "Items/ResizeVectors"(ResizeVectorsRequest) -> ResizeVectorsResponse,
        RouteRules { timeout_seconds_min: 30, ..CATALOG };

    /// Uploading items.
    PutItems, "put_items", PUT "/v1/items",
        "Items/Put"(Item: stream) -> PutItemsResponse,
        RouteRules { timeout_seconds_min: 30, ..CATALOG };

    /// Reading one item.
    GetItem, "get_item", GET "/v1/items/{item}",
        "Items/Get"(GetItemRequest, path: item) -> Item,
        RouteRules { access: AccessRule::Token, ..CATALOG };

    /// Listing the catalog.
    ListItems, "list_items", GET "/v1/items",
        "Items/List"(ListItemsRequest, query: [after_item, include]) -> ListItemsResponse,
        RouteRules { access: LIST_CATALOG, timeout_seconds_min: 10, ..CATALOG };

    /// Changing some fields of many items.
    PatchItems, "patch_items", PATCH "/v1/items",
        "Items/PatchMany"(PatchItemRequest: stream) -> PutItemsResponse,
        RouteRules { timeout_seconds_min: 30, ..CATALOG };

    /// Changing some fields of one item.
    PatchItem, "patch_item", PATCH "/v1/items/{item}",
        "Items/Patch"(PatchItemRequest, path: item) -> PatchItemResponse,
        CATALOG;

    /// Deleting one item.
    DeleteItem, "delete_item", DELETE "/v1/items/{item}",
        "Items/Delete"(DeleteItemRequest, path: item) -> DeleteItemResponse,
        CATALOG;

    /// Listing the private and the public attributes.
    ListAttributes, "list_attributes", GET "/v1/attributes",
        "Items/ListAttributes"(ListAttributesRequest) -> AttributeNames,
        RouteRules { access: LIST_CATALOG, ..CATALOG };

    /// Keeping new attributes private, or publishing some.
    ChangeAttributes, "change_attributes", PATCH "/v1/attributes",
        "Items/ChangeAttributes"(ChangeAttributesRequest) -> AttributeNames,
        RouteRules { timeout_seconds_min: 10, ..CATALOG };

    /// Defining a row.
    PutRow, "put_row", PUT "/v1/rows/{name}",
        "Rows/Put"(Row, path: name) -> ChangeRowResponse,
        STOREFRONT;

    /// Reading the definition of a row.
    GetRow, "get_row", GET "/v1/rows/{name}",
        "Rows/Get"(GetRowRequest, path: name) -> Row,
        STOREFRONT;

    /// Listing the defined rows.
    ListRows, "list_rows", GET "/v1/rows",
        "Rows/List"(ListRowsRequest) -> ListRowsResponse,
        STOREFRONT;

    /// Deleting the definition of a row.
    DeleteRow, "delete_row", DELETE "/v1/rows/{name}",
        "Rows/Delete"(DeleteRowRequest, path: name) -> ChangeRowResponse,
        STOREFRONT;

    /// Reading the shop of the edge's domain.
    GetShop, "get_shop", GET "/v1/shop",
        "Shops/Get"(GetShopRequest, query: [language, include]) -> Shop,
        RouteRules { access: AccessRule::Public, is_local: true, ..DEFAULTS };

    /// Replacing that shop.
    PutShop, "put_shop", PUT "/v1/shop",
        "Shops/Put"(Shop) -> Shop,
        RouteRules { is_local: true, timeout_seconds_min: 5, ..STOREFRONT };

    /// Listing the packs.
    ListPolicies, "list_policies", GET "/v1/policies",
        "Policies/List"(ListPoliciesRequest) -> ListPoliciesResponse,
        RouteRules { access: READ_PACKS, ..DEFAULTS };

    /// Reading one pack.
    GetPolicy, "get_policy", GET "/v1/policies/{pack}",
        "Policies/Get"(GetPolicyRequest, path: pack, query: [version]) -> Policy,
        RouteRules { access: READ_PACKS, ..DEFAULTS };

    /// Reading packs, drafts, suspensions and keys.
    LawStatus, "law_status", GET "/v1/policies/status",
        "Law/Status"(LawStatusRequest) -> LawStatus,
        RouteRules { access: READ_PACKS, ..LAW };

    /// Reading the history of the law.
    LawLog, "law_log", GET "/v1/policies/log",
        "Law/Log"(LawLogRequest, query: [after]) -> LawLog,
        RouteRules { access: READ_PACKS, ..LAW };

    /// Beginning a change of the law.
    CreateDraft, "create_draft", POST "/v1/policies/drafts",
        "Law/CreateDraft"(SignedRequest: shared) -> PolicyDraft,
        RouteRules { access: WRITE_DRAFTS, ..LAW };

    /// Reading one draft.
    GetDraft, "get_draft", GET "/v1/policies/drafts/{id}",
        "Law/GetDraft"(GetDraftRequest, path: id) -> PolicyDraft,
        RouteRules { access: READ_PACKS, ..LAW };

    /// Finding what a draft would change.
    DraftEffect, "draft_effect", GET "/v1/policies/drafts/{id}/effect",
        "Law/GetEffect"(DraftEffectRequest, path: id, query: [days]) -> DraftEffect,
        RouteRules { access: READ_PACKS, timeout_seconds_min: 30, ..LAW };

    /// Handing a draft to the approvers.
    SubmitDraft, "submit_draft", POST "/v1/policies/drafts/{id}/submit",
        "Law/Submit"(SignedRequest: shared, path: id) -> PolicyDraft,
        RouteRules { access: WRITE_DRAFTS, ..LAW };

    /// Approving a draft.
    ApproveDraft, "approve_draft", POST "/v1/policies/drafts/{id}/approve",
        "Law/Approve"(SignedRequest: shared, path: id) -> PolicyDraft,
        RouteRules { access: APPROVE_DRAFTS, ..LAW };

    /// Starting or scheduling a draft.
    ActivateDraft, "activate_draft", POST "/v1/policies/drafts/{id}/activate",
        "Law/Activate"(SignedRequest: shared, path: id) -> PolicyDraft,
        LAW;

    /// Ending a draft.
    DiscardDraft, "discard_draft", POST "/v1/policies/drafts/{id}/discard",
        "Law/Discard"(SignedRequest: shared, path: id) -> PolicyDraft,
        LAW;

    /// Stopping profiling or a variant.
    Suspend, "suspend", POST "/v1/policies/suspend",
        "Law/Suspend"(SignedRequest: shared) -> PolicySuspension,
        LAW;

    /// Adding or revoking a key of staff.
    ChangeKey, "change_key", POST "/v1/policies/keys",
        "Law/ChangeKey"(SignedRequest: shared) -> PolicyKey,
        LAW;

    /// Reading the state of the cluster.
    ClusterStatus, "cluster_status", GET "/v1/cluster",
        "Cluster/Status"(ClusterStatusRequest) -> ClusterStatus,
        RouteRules { access: OPERATE_CLUSTER, ..DEFAULTS };

    /// Starting a training run.
    StartLearning, "start_learning", POST "/v1/learning",
        "Learning/Start"(StartLearningRequest) -> LearningStatus,
        LEARNING;

    /// Reading the progress of training, and the model in use.
    LearningStatus, "learning_status", GET "/v1/learning",
        "Learning/Status"(LearningStatusRequest) -> LearningStatus,
        LEARNING;

    /// Returning to the previous model.
    RollBackModel, "roll_back_model", POST "/v1/learning/rollback",
        "Learning/RollBack"(RollBackModelRequest) -> LearningStatus,
        RouteRules { may_find_nothing: true, ..LEARNING };

    /// Serving a model that waits for a person.
    ReleaseModel, "release_model", POST "/v1/learning/release",
        "Learning/Release"(ReleaseModelRequest) -> LearningStatus,
        RouteRules { may_find_nothing: true, ..LEARNING };

    /// Switching the transfer of counts and models between domains.
    SetSharing, "set_sharing", POST "/v1/learning/sharing",
        "Learning/SetSharing"(SetSharingRequest) -> LearningStatus,
        LEARNING;

    /// Listing the server keys.
    ListServerKeys, "list_server_keys", GET "/v1/keys",
        "ServerKeys/List"(ListServerKeysRequest) -> ServerKeyList,
        SERVER_KEYS;

    /// Making a server key.
    CreateServerKey, "create_server_key", POST "/v1/keys",
        "ServerKeys/Create"(CreateServerKeyRequest) -> ServerKeyList,
        SERVER_KEYS;

    /// Revoking a server key.
    RevokeServerKey, "revoke_server_key", DELETE "/v1/keys/{name}",
        "ServerKeys/Revoke"(RevokeServerKeyRequest, path: name) -> ServerKeyList,
        SERVER_KEYS;

    /// Echoing a message. Benchmarks use its latency as their baseline.
    Echo, "echo", POST "/v1/probe",
        "Probe/Echo"(EchoRequest) -> EchoResponse,
        RouteRules { access: OPERATE_CLUSTER, only_reads: true, ..DEFAULTS };
}
