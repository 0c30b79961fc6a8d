//! The regulator's report as a file: `bailiwick audit report` fetches it, and `verify-report` verifies it.

use std::io::Write;
use std::path::PathBuf;

use bailiwick_cli_client::{ApiClient, ClientError};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_net::certificates::{DocumentSigner, verify_documents};
use bailiwick_pages::console::render_audit_file;
use bailiwick_proto::v1;
use serde_json::json;

use super::{RightsError, write_json};

/// The flags of `audit verify-report`.
#[derive(Debug, clap::Args)]
pub(crate) struct VerifyReportArgs {
    /// The report, as it was downloaded or written.
    file: PathBuf,
    /// The domain's root certificate, such as pki/trust/eu.pem. Give one for each domain in the file.
    #[arg(long, required = true, value_name = "CERTIFICATE")]
    root: Vec<PathBuf>,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

impl VerifyReportArgs {
    pub(super) fn verify_file(&self, out: &mut impl Write) -> Result<(), RightsError> {
        let verdict = match std::fs::read(&self.file) {
            Ok(bytes) => verify_documents(&bytes, &self.root).map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        let mut signers = Vec::new();
        for DocumentSigner { node, signed_at, root } in verdict.iter().flatten() {
            let at = jiff::Timestamp::from_millisecond(signed_at.0).unwrap_or_default();
            let at = format!("{at:.0}");
            let root = root.display().to_string();
            if self.json {
                signers.push(json!({"node": node.to_string(), "signed_at": at, "root": root}));
            } else {
                writeln!(
                    out,
                    "{}: unchanged since {} signed it at {at}. {root} certifies that node.",
                    node.domain, node.name
                )?;
            }
        }
        if self.json {
            write_json(out, json!({"ok": verdict.is_ok(), "signers": signers}))?;
        }
        let file = self.file.display();
        verdict
            .map(drop)
            .map_err(|why| RightsError::Failed(format!("{file} is NOT VERIFIED: {why}")))
    }
}

/// Returns the signed file for the place and period of `unsigned`. Warns of each claim that the file lacks.
pub(super) async fn fetch_signed_file(
    client: &ApiClient,
    unsigned: &v1::AuditReport,
) -> Result<String, ClientError> {
    let v1::AuditReport { domain, place, from, to, .. } = unsigned;
    let request = v1::AuditReportRequest {
        place: place.clone(),
        from: Some(from.clone()),
        to: Some(to.clone()),
    };
    let signed: v1::SignedReport = match client.post("/v1/audit/reports", &request).await {
        // Routers and nodes before release 0.5 lack the route.
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::Unavailable) => {
            eprintln!("warning: the report of {domain} is NOT SIGNED, and has no checks: {error}");
            return Ok(render_audit_file(unsigned));
        }
        answer => answer?,
    };
    let report = signed.report.unwrap_or_default();
    for v1::ReportCheck { name, result, detail, .. } in &report.checks {
        match result.as_str() {
            "passed" => {}
            "empty" => eprintln!("note: {domain} has nothing to check for `{name}`. {detail}"),
            _ => eprintln!("warning: {domain} has not passed the check `{name}`. {detail}"),
        }
    }
    for guarantee in report.guarantees.iter().filter(|guarantee| !guarantee.holds) {
        eprintln!("warning: this guarantee does not hold: {}", guarantee.claim);
    }
    Ok(signed.file)
}
