//! The button that runs the residency audit, which is that of `bailiwick audit residency`.

use std::time::Duration;

use bailiwick_cli_client::dev::STAFF_SCOPES;
use bailiwick_cli_client::residency::{ResidencyVerdict, audit_residency};
use bailiwick_pages::shop::AuditResult;

use super::wording::name_domain;
use super::{Shop, ShopError};

/// A router gives the nodes a minute for their search.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(90);

pub(super) async fn run_audit(shop: &Shop) -> Result<AuditResult, ShopError> {
    let fail = |summary| AuditResult { summary, ..AuditResult::default() };
    if let Some(domain) = shop.switches.list_cut_domains().first() {
        let name = name_domain(domain);
        return Ok(fail(format!("The audit searches every node, so bring {name} back first.")));
    }

    let mut auditors = Vec::new();
    for edge in &shop.edges {
        let token = shop.tokens.mint_staff_token("auditor", &edge.location, STAFF_SCOPES)?;
        auditors.push(edge.client.with_token(&token)?.with_deadline(SEARCH_TIMEOUT));
    }
    // In a task of its own, the audit erases its travelers even if the visitor closes the page.
    let audit = shop.tasks.spawn("residency audit", audit_residency(auditors, false));
    Ok(match audit.join().await {
        Ok(Ok(verdict)) => verdict_to_result(&verdict),
        Ok(Err(error)) => fail(format!("The audit broke off: {error}. Run it again.")),
        Err(error) => fail(format!("The audit broke off: {error}. Run it again.")),
    })
}

fn verdict_to_result(verdict: &ResidencyVerdict) -> AuditResult {
    let mut summary = format!(
        "A made-up traveler of each region went through every edge, with {} calls in all. {} nodes then searched \
         their files, logs and metrics for the other regions’ travelers.",
        verdict.calls,
        verdict.nodes.len()
    );
    if verdict.ok {
        summary.push_str(" They found no leak, and the travelers are erased.");
    }
    let leaks = verdict.describe_leaks().map(|leak| format!("Leak: {leak}"));
    let gaps = verdict.problems.iter().map(|problem| format!("Not proven: {problem}"));
    AuditResult { is_passed: verdict.ok, summary, findings: leaks.chain(gaps).collect() }
}

#[cfg(test)]
mod tests {
    use bailiwick_proto::v1;

    use super::*;

    #[test]
    fn a_failed_audit_names_each_leak_and_gap() {
        let hit = v1::ResidencyHit {
            node: "us-east-1".into(),
            home: "eu".into(),
            what: "id".into(),
            store: "log".into(),
            ..v1::ResidencyHit::default()
        };
        let result = verdict_to_result(&ResidencyVerdict {
            hits: vec![hit],
            problems: ["in-south-1 was not searched".to_owned()].into(),
            ..ResidencyVerdict::default()
        });
        assert!(!result.is_passed && !result.summary.contains("no leak"));
        let expected = [
            "Leak: us-east-1 has the id of a person of eu in: log",
            "Not proven: in-south-1 was not searched",
        ];
        assert_eq!(result.findings, expected);
    }
}
