//! All that may differ between the worlds.

use bailiwick_proto::routes::Operation as Route;

/// Fields whose values may differ.
pub(super) struct FieldException {
    /// The names of the routes. Empty for all routes.
    pub(super) routes: &'static [&'static str],
    /// The names of the fields, at any depth. A leading `*` stands for any text.
    pub(super) fields: &'static [&'static str],
}

/// The exceptions, each under its reason. Beside them, a list is compared as a set, and without the common item: its
/// count is released, and may move with one person. If only one of two lists has it, the other says that it has no data.
pub(super) const EXCEPTIONS: &[FieldException] = &[
    // Times. The person's requests take some, so the clocks of the worlds differ.
    FieldException { routes: &[], fields: &["at", "*_at", "*_ms", "until", "review_due"] },
    // Random ids, and texts that derive from one or a time.
    FieldException {
        routes: &[],
        fields: &[
            "id",
            "log_id",
            "receipt",
            "signature",
            "token",
            "secret",
            "data_page",
            "marker",
            "probe",
            "digest",
            "file",
            "lists_run",
        ],
    },
    // Revisions and serving nodes. A group's log grows with the writes of all its users.
    FieldException {
        routes: &[],
        fields: &["revision", "applied", "last_index", "served_by", "checked_by", "node"],
    },
    // The moment at which a router hears a far domain again, which lost packets decide, and the seconds since its last call.
    FieldException { routes: &["list_edges", "cluster_status"], fields: &["is_down", "routers"] },
    // Lost packets also decide whether a far leader confirms a read of the catalog in time.
    FieldException { routes: &[], fields: &["is_unconfirmed"] },
    // A new run races with the answer. The next question sees its end.
    FieldException { routes: &["start_learning"], fields: &["run"] },
    // Learned weights, which rest on released counts.
    FieldException { routes: &[], fields: &["score", "main_parameters", "weights"] },
    // The regulator's sums: over many people, a random sample of lists, and the desk's work. Its cells must be the same.
    FieldException {
        routes: &["audit_report", "sign_report"],
        fields: &["count", "values", "histories", "mean", "low", "high", "requests"],
    },
];

/// The routes that list the files of a decision log. Each serving node writes its own, and their sizes depend on times.
/// So all files of one day and retention count as one. The number of records must be the same.
pub(super) const LOG_AUDITS: [Route; 2] = [Route::VerifyLog, Route::ReplayLog];

/// The words before a time in a warning. The worlds' clocks differ, so the rest of the text is not compared.
pub(super) const WAITING_TIME: &str = "the oldest has waited";

/// The random id of a training run. The object that holds it has the same name, and must be equal otherwise.
pub(super) const RUN_ID_FIELD: &str = "run";

/// The fields in which server keys and staff see private attributes. For all other observers they must be equal.
pub(super) const STAFF_FIELDS: [&str; 2] = ["attributes", "private_attributes"];

/// The routes that no observer calls during a cut. Only the side of the catalog's leader answers them, and chance elects it.
pub(super) const CATALOG_READS: [Route; 4] =
    [Route::GetItem, Route::ListItems, Route::GetRow, Route::ListRows];

/// The warning that a lease has ended. During a cut, it tells only the time.
pub(super) const LEASE_WARNING: &str = "does not confirm its law";

/// Words of the findings that are known and not mended yet. A release has none.
pub(super) const EXPECTED_FAILURES: &[&str] = &[];
