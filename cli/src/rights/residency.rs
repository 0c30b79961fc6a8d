//! `bailiwick audit residency`: runs the residency audit, and prints its verdict.

use std::io::Write;

use bailiwick_cli_client::ApiClient;
use bailiwick_cli_client::residency::{ResidencyVerdict, audit_residency};
use serde_json::json;

use super::{RightsError, StaffArgs, write_json};

fn write_verdict(
    out: &mut impl Write,
    verdict: &ResidencyVerdict,
    is_self_test: bool,
) -> std::io::Result<()> {
    let ResidencyVerdict { calls, nodes, hits, .. } = verdict;
    writeln!(
        out,
        "Made-up persons have used {calls} routes, and {} nodes were searched.",
        nodes.len()
    )?;
    if !is_self_test {
        verdict.describe_leaks().try_for_each(|leak| writeln!(out, "LEAK: {leak}"))?;
    }
    verdict.problems.iter().try_for_each(|problem| writeln!(out, "NOT PROVEN: {problem}"))?;
    match (verdict.ok, is_self_test) {
        (true, true) => writeln!(out, "All {} injected leaks were found.", hits.len()),
        (true, false) => writeln!(out, "No domain has a trace of another's person."),
        _ => Ok(()),
    }
}

pub(super) async fn run_audit(
    staff: &StaffArgs,
    is_self_test: bool,
    out: &mut impl Write,
) -> Result<(), RightsError> {
    let knock = async |client: &ApiClient| client.post("/v1/audit/residency", &json!({})).await;
    let auditors = staff.connect_auditors(knock).await?;
    let verdict = audit_residency(auditors, is_self_test).await?;
    if staff.json {
        write_json(out, json!(verdict))?
    } else {
        write_verdict(out, &verdict, is_self_test)?
    }
    verdict.ok.ok_or_else(|| RightsError::Failed("residency is not proven".into()))
}
