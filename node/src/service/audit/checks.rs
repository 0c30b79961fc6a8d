//! The results of a signed report's checks, and its two checks of the decision log.
//!
//! No result has a number of records. That number minus the report's lists would be the withheld cells.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_proto::failure::Failure;
use bailiwick_proto::{v1, validate};
use futures::FutureExt as _;
use tokio::time::{Instant, timeout_at};

use super::AuditService;
use super::replay::DecisionReplayer;
use crate::service::report::format_day;
use crate::service::user_controls::time_to_rfc3339;

/// The reason why a check has not passed.
#[derive(Debug, Clone)]
pub(super) enum CheckError {
    /// The claim is false.
    Failed(String),
    /// The check could not cover its whole claim.
    Incomplete(String),
    /// There was nothing to check.
    Empty(&'static str),
}

/// The evidence for a claim, in words.
pub(super) type CheckResult = Result<String, CheckError>;

impl From<Failure> for CheckError {
    fn from(failure: Failure) -> Self {
        Self::Incomplete(format!("The check could not run: {}.", failure.message))
    }
}

impl CheckError {
    pub(super) fn from_timeout() -> Self {
        Self::Incomplete("The check ran out of time. Choose a shorter period.".into())
    }

    pub(super) fn from_missing_nodes(nodes: &[String]) -> Self {
        Self::Incomplete(format!("These nodes could not be checked: {}.", nodes.join(", ")))
    }
}

/// Names each lost node with its first and last day of lost records.
fn describe_losses(losses: &[v1::LogLoss]) -> String {
    let mut days_by_node = BTreeMap::<_, BTreeSet<_>>::new();
    for loss in losses {
        days_by_node.entry(&loss.node).or_default().insert(loss.day.as_str());
    }
    let sentences = days_by_node.into_iter().map(|(node, days)| {
        let when = match (days.first(), days.last()) {
            (Some(first), Some(last)) if first != last => format!("{first} to {last}"),
            (only, _) => only.copied().unwrap_or_default().to_owned(),
        };
        format!("The machine of {node} was lost, with records of {when} that no backup has.")
    });
    sentences.collect::<Vec<_>>().join(" ")
}

/// Judges the log. `command` is the subcommand of `audit` that lists the findings.
fn judge_page(page: &v1::LogAudit, command: &str) -> Result<(), CheckError> {
    if !page.findings.is_empty() {
        Err(CheckError::Failed(format!(
            "The log has faults. “bailiwick audit {command}” lists them."
        )))
    } else if !page.missing_nodes.is_empty() {
        Err(CheckError::from_missing_nodes(&page.missing_nodes))
    } else if !page.losses.is_empty() {
        Err(CheckError::Incomplete(describe_losses(&page.losses)))
    } else if page.lost_bytes > 0 {
        Err(CheckError::Incomplete("A restore from a backup has lost some records.".into()))
    } else if page.skipped > 0 {
        Err(CheckError::Incomplete("Decisions of releases 0.1 and 0.2 can't be replayed.".into()))
    } else {
        Ok(())
    }
}

impl AuditService {
    pub(super) fn describe_check(&self, name: &str, result: CheckResult) -> v1::ReportCheck {
        let (result, detail) = match result {
            Ok(evidence) => ("passed", evidence),
            Err(CheckError::Failed(fault)) => ("failed", fault),
            Err(CheckError::Incomplete(obstacle)) => ("incomplete", obstacle),
            Err(CheckError::Empty(reason)) => ("empty", reason.to_owned()),
        };
        let checked_at = time_to_rfc3339(self.context.now()).unwrap_or_default();
        v1::ReportCheck { name: name.to_owned(), result: result.to_owned(), detail, checked_at }
    }

    /// Verifies and replays the log of a report's period.
    pub(super) async fn check_log(
        &self,
        report: &v1::AuditReport,
        deadline: Instant,
    ) -> Vec<v1::ReportCheck> {
        let replayed = self.walk_log(report, true, deadline).boxed().await;
        // A replay verifies too, so only a replay that did not pass leaves that open.
        let verified = match replayed {
            Ok(()) => Ok(()),
            Err(_) => self.walk_log(report, false, deadline).boxed().await,
        };
        let intact = "Each node's files of the period fit their chain of hashes, and the digests that the domain has signed.";
        let lawful = "Each logged decision was made again from its facts, with the same result.";
        vec![
            self.describe_check("log", verified.map(|()| intact.to_owned())),
            self.describe_check("replay", replayed.map(|()| lawful.to_owned())),
        ]
    }

    async fn walk_log(
        &self,
        report: &v1::AuditReport,
        is_replay: bool,
        deadline: Instant,
    ) -> Result<(), CheckError> {
        self.require_operation(report)?;
        let from = Some(report.from.clone());
        // A gap on an early page must not hide a fault on a later one.
        let mut whole = v1::LogAudit::default();
        let mut request =
            v1::LogAuditRequest { from, to: Some(report.to.clone()), after_file: None };
        loop {
            let replayer =
                is_replay.then(|| DecisionReplayer::new(self.context.policy.read_ledger()));
            let Ok(page) = timeout_at(deadline, self.audit_logs(&request, replayer)).await else {
                return Err(CheckError::from_timeout());
            };
            let page = page?;
            whole.findings.extend(page.findings);
            whole.missing_nodes.extend(page.missing_nodes);
            whole.losses.extend(page.losses);
            whole.lost_bytes += page.lost_bytes;
            whole.skipped += page.skipped;
            whole.records += page.records;
            request.after_file = page.next;
            if request.after_file.is_none() || !whole.findings.is_empty() {
                break;
            }
        }
        whole.missing_nodes.sort();
        whole.missing_nodes.dedup();
        judge_page(&whole, if is_replay { "replay" } else { "verify" })?;
        self.require_logged_period(report)?;
        if whole.records > 0 {
            Ok(())
        } else {
            Err(CheckError::Empty("The period has no decision."))
        }
    }

    /// Refuses a period in which the domain did not work.
    pub(super) fn require_operation(&self, report: &v1::AuditReport) -> Result<(), CheckError> {
        if report.first_day.as_ref().is_some_and(|first_day| report.to < *first_day) {
            return Err(CheckError::Empty("The period ends before the first day of operation."));
        }
        if *validate::parse_period(&report.from, &report.to)?.start() > self.count_days(0) {
            return Err(CheckError::Empty("The period has not begun."));
        }
        Ok(())
    }

    /// Refuses a period for which an empty log proves nothing.
    fn require_logged_period(&self, report: &v1::AuditReport) -> Result<(), CheckError> {
        let from = report.from.as_str().max(report.first_day());
        let first = *validate::parse_period(from, &report.to)?.start();
        let today = self.count_days(0);
        let log_days = self.list_residents().iter().map(|place| place.log_days).min();
        let oldest = today.saturating_sub(log_days.unwrap_or_default());
        if first < oldest {
            return Err(CheckError::Incomplete(format!(
                "Decisions before {} may have expired. The remaining ones pass.",
                format_day(oldest)
            )));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_page_with_unchecked_records_proves_no_claim() {
        let clean = v1::LogAudit { ok: true, ..Default::default() };
        judge_page(&clean, "replay").unwrap();
        for page in [
            v1::LogAudit { lost_bytes: 1, ..clean.clone() },
            v1::LogAudit { losses: vec![Default::default()], ..clean.clone() },
            v1::LogAudit { skipped: 1, ..clean.clone() },
            v1::LogAudit { missing_nodes: vec!["eu-west-1".into()], ..clean },
        ] {
            assert_matches!(judge_page(&page, "replay"), Err(CheckError::Incomplete(_)));
        }
    }
}
