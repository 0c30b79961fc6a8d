//! All that may differ between the worlds.

use bailiwick_proto::routes::Operation::{self as Route, *};

/// Fields whose values may differ. A field that only one world has is still a difference.
pub(super) struct FieldException {
    /// The routes in whose answers they may. So a new route, or a new field with such a name, is compared.
    pub(super) routes: &'static [Route],
    /// The names of the fields, at any depth.
    pub(super) fields: &'static [&'static str],
}

const RESULTS: &[Route] = &[Recommend, RecommendBatch];
const EXPORTS: &[Route] = &[Export, ExportLocal, ExportUser, ExportEvents];
const ERASURES: &[Route] = &[Erase, EraseUser, GetErasure, FindUser];
const CASES: &[Route] = &[Complain, ChangeUser, OpenCase, AnswerCase, ListCases, FindUser];
const DRAFTS: &[Route] = &[
    CreateDraft,
    GetDraft,
    SubmitDraft,
    ApproveDraft,
    ActivateDraft,
    DiscardDraft,
    Suspend,
    LawLog,
    LawStatus,
];
const REPORTS: &[Route] = &[AuditReport, SignReport];
const LEARNING: &[Route] = &[LearningStatus, StartLearning, SetSharing];
const CHOICES: &[Route] = &[GetConsent, PutConsent, Merge, MoveHome];

/// The exceptions, each under its reason. Beside them, a result is compared as a set, and without the common item: its
/// count is released, and may move with one person. If only one of two results has it, the other says that it has no
/// data. In `ranked-twins` no released count moves, so order and scores are compared too.
pub(super) const EXCEPTIONS: &[FieldException] = &[
    // Times. The person's requests take some, so the clocks of the worlds differ.
    FieldException { routes: RESULTS, fields: &["expires_at", "took_ms"] },
    FieldException { routes: EXPORTS, fields: &["at", "due_at", "answered_at"] },
    FieldException {
        routes: ERASURES,
        fields: &["at", "asked_at", "due_at", "erased_at", "until"],
    },
    FieldException { routes: CASES, fields: &["at", "due_at", "answered_at", "received_at"] },
    FieldException { routes: DRAFTS, fields: &["at", "starts_at", "review_due"] },
    FieldException { routes: REPORTS, fields: &["at", "made_at", "checked_at"] },
    FieldException {
        routes: LEARNING,
        fields: &["at", "lists_at", "counts_at", "started_at", "changed_at"],
    },
    FieldException { routes: &[ClusterStatus], fields: &["round_trips_ms", "staleness_ms"] },
    FieldException { routes: &[CreateToken], fields: &["expires_at"] },
    FieldException {
        routes: &[CreateServerKey, ListServerKeys, RevokeServerKey],
        fields: &["created_at"],
    },
    // Random ids, and texts that derive from one or a time.
    FieldException { routes: RESULTS, fields: &["log_id", "receipt"] },
    FieldException { routes: EXPORTS, fields: &["id", "log_id", "receipt"] },
    FieldException { routes: ERASURES, fields: &["id", "signature"] },
    FieldException { routes: CASES, fields: &["id"] },
    FieldException { routes: DRAFTS, fields: &["id"] },
    FieldException { routes: CHOICES, fields: &["receipt"] },
    FieldException { routes: REPORTS, fields: &["id", "file", "signature"] },
    FieldException { routes: &LOG_AUDITS, fields: &["digest", "signature"] },
    FieldException { routes: LEARNING, fields: &["lists_run"] },
    FieldException { routes: &[CreateToken], fields: &["token", "data_page"] },
    FieldException { routes: &[ListEdges], fields: &["visit_location"] },
    FieldException { routes: &[CreateProbe], fields: &["token", "marker", "probe"] },
    FieldException { routes: &[CreateServerKey], fields: &["secret"] },
    // Revisions and serving nodes. A group's log grows with the writes of all its users.
    FieldException { routes: RESULTS, fields: &["served_by"] },
    FieldException { routes: EXPORTS, fields: &["revision", "node"] },
    FieldException { routes: ERASURES, fields: &["revision", "node"] },
    FieldException { routes: CHOICES, fields: &["revision"] },
    FieldException {
        routes: &[RecordEvents, RecordEventsBatch, PutInterests, Reset],
        fields: &["revision"],
    },
    FieldException {
        routes: &[PutItems, PatchItems, PatchItem, DeleteItem, ResizeVectors, PutRow, DeleteRow],
        fields: &["revision"],
    },
    FieldException { routes: &[ClusterStatus], fields: &["applied", "last_index", "node"] },
    FieldException {
        routes: &[LawStatus, LearningStatus, StartLearning, SetSharing],
        fields: &["node"],
    },
    FieldException { routes: &LOG_AUDITS, fields: &["checked_by"] },
    // The moment at which a router hears a far domain again, which lost packets decide, and the seconds since its last call.
    FieldException { routes: &[ListEdges, ClusterStatus], fields: &["is_down", "routers"] },
    // They also decide which heartbeat of a silent node was its last.
    FieldException { routes: &[ClusterStatus], fields: &["silent_seconds"] },
    // A new run races with the answer. The next question sees its end.
    FieldException { routes: &[StartLearning], fields: &["run", "waiting_nodes"] },
    // Learned weights, which rest on released counts.
    FieldException { routes: RESULTS, fields: &["score", "main_parameters"] },
    FieldException { routes: LEARNING, fields: &["weights"] },
    // The regulator's sums: over many people, a random sample of lists, and the desk's work. Its cells must be the same.
    FieldException {
        routes: REPORTS,
        fields: &["count", "values", "histories", "mean", "low", "high", "requests"],
    },
];

/// The share by which two scores of `ranked-twins` may differ. Counts fade with time, and the clocks are seconds apart.
pub(super) const SCORE_TOLERANCE: f64 = 1e-3;

/// The routes that list the files of a decision log. Each serving node writes its own, and their sizes depend on times.
/// So all files of one day and retention count as one. The number of records must be the same.
pub(super) const LOG_AUDITS: [Route; 2] = [Route::VerifyLog, Route::ReplayLog];

/// The words before a time in a warning. The worlds' clocks differ, so the rest of the text is not compared.
pub(super) const WAITING_TIME: &str = "the oldest has waited";

/// The random id of a training run. The object that holds it has the same name, and must be equal otherwise.
pub(super) const RUN_ID_FIELD: &str = "run";

/// The fields in which server keys and staff see private attributes. For all other observers they must be equal.
pub(super) const STAFF_FIELDS: [&str; 3] =
    ["attributes", "private_attributes", "public_attributes"];

/// The routes that no observer calls during a cut. Only the side of the catalog's leader answers them, and chance elects it.
pub(super) const CATALOG_READS: [Route; 5] =
    [Route::GetItem, Route::ListItems, Route::ListAttributes, Route::GetRow, Route::ListRows];

/// Returns whether an answer tells of a node that has answered too late, or whose peers' hellos were so late that its clock
/// seems wrong. The observer then asks once more, and the second answer is compared.
pub(super) fn shows_lost_packets(route: Route, body: &[u8]) -> bool {
    let text = String::from_utf8_lossy(body);
    match route {
        // Each node that has answered names a run, if only an empty one.
        LearningStatus => text.matches(r#""node":"#).count() > text.matches("lists_run").count(),
        ClusterStatus => text.contains("ms off its peers'"),
        // The catalog's leader may be far away, and has not confirmed the read in time.
        GetItem | ListItems | ListAttributes | GetRow | ListRows | GetShop => {
            text.contains(r#""is_unconfirmed":"#)
        }
        _ => false,
    }
}

/// Words of the findings that are known and not mended yet. A release has none.
pub(super) const EXPECTED_FAILURES: &[&str] = &[];
