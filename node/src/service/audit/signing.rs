//! The signed report. One node runs the checks, renders the file and signs it, so no caller can supply a result.

use std::time::Duration;

use bailiwick_base::clock::system_clock;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{Jurisdiction, UnixMillis};
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::{v1, validate};
use futures::FutureExt as _;
use tokio::time::{Instant, timeout_at};

use super::AuditService;
use super::checks::CheckError;
use crate::service::caller::VerifiedCaller;
use crate::service::desk::name_staff;

/// The time for all checks. The console waits 45 seconds for an answer.
const CHECK_TIME: Duration = Duration::from_secs(35);

impl AuditService {
    pub(super) async fn build_signed_report(
        &self,
        auditor: &VerifiedCaller,
        request: &v1::AuditReportRequest,
    ) -> Result<v1::SignedReport, Failure> {
        if let Some(kind) = self.context.find_copy_kind() {
            let message = format!(
                "this is a {kind}, which signs no report. Use the real cluster, or see docs/guides/staging.md"
            );
            return Err(Failure::new(ErrorKind::Refused, message));
        }
        let deadline = Instant::now() + CHECK_TIME;
        let mut report = self.build_report(request).boxed().await?;
        report.author = name_staff(auditor);
        let guarantees = timeout_at(deadline, self.check_guarantees(&report)).boxed();
        let log = self.check_log(&report, deadline).boxed();
        let residency = self.check_residency(auditor, &report, deadline).boxed();
        let (checks, residency, guarantees) =
            futures::future::join3(log, residency, guarantees).await;
        report.checks = checks;
        report.checks.push(self.describe_check("residency", residency));
        match guarantees {
            Ok(guarantees) => report.guarantees = guarantees?,
            Err(_) => report
                .checks
                .push(self.describe_check("guarantees", Err(CheckError::from_timeout()))),
        }
        let mut file = (self.render_report)(&report);
        // Only a simulated node lacks certificates. Their dates follow the system's clock.
        if let Some(own) = &self.parts.machine.certificates {
            file = own.credentials.sign_document(&file, system_clock()).map_err(Failure::broken)?;
        }
        Ok(v1::SignedReport { report: Some(report), file })
    }

    async fn check_guarantees(
        &self,
        report: &v1::AuditReport,
    ) -> Result<Vec<v1::GuaranteeCheck>, Failure> {
        let days = validate::parse_period(&report.from, &report.to)?;
        let start = UnixMillis(i64::from(*days.start()) * DAY_MS);
        let end = UnixMillis((i64::from(*days.end()) + 1) * DAY_MS - 1).min(self.context.now());
        if start > end {
            return Ok(Vec::new());
        }
        let place: Option<Jurisdiction> = report.place.as_ref().and_then(|code| code.parse().ok());
        let ledger = self.context.policy.read_ledger();
        let domain = self.context.domain().clone();
        self.scans
            .run_scan(move || ledger.check_guarantees(&domain, place.as_ref(), start..=end))
            .await
    }
}
