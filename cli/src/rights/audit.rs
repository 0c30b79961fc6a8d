//! `bailiwick audit`: its flags, the checks of the decision log, and the report.

use std::io::{IsTerminal as _, Write, stdout};

use bailiwick_cli_client::{ApiClient, ClientError, RouterArgs};
use bailiwick_demo::dev::TempCluster;
use bailiwick_proto::v1;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::json;

use super::report_file::{VerifyReportArgs, fetch_signed_file};
use super::{RightsError, StaffArgs, residency, write_json};

/// The subcommands of `bailiwick audit`. Those that ask a cluster need a token with the scope `audit:read` for each domain.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum AuditCommand {
    /// Find any record of the decision log that was changed, dropped or moved.
    Verify(PeriodArgs),
    /// Verify the log, and replay each decision under the policies of its time.
    Replay(PeriodArgs),
    /// Run the checks, and print the signed report for a regulator as HTML. --json has only the figures.
    /// The default period is the last 30 days.
    Report {
        /// Only the residents of this jurisdiction.
        #[arg(long)]
        place: Option<String>,
        #[command(flatten)]
        period: PeriodArgs,
    },
    /// Verify the signature of a report, without the cluster.
    VerifyReport(VerifyReportArgs),
    /// Let made-up persons use every edge, and search the other domains for their traces. Needs `cluster:admin`.
    Residency(ResidencyArgs),
}

/// The days that a command covers.
#[derive(Debug, clap::Args)]
pub(crate) struct PeriodArgs {
    /// First day, in UTC.
    #[arg(long, value_name = "DAY")]
    from: Option<String>,
    /// Last day, in UTC.
    #[arg(long, value_name = "DAY")]
    to: Option<String>,
    #[command(flatten)]
    staff: StaffArgs,
}

/// The flags of `audit residency`.
#[derive(Debug, clap::Args)]
pub(crate) struct ResidencyArgs {
    /// Start a cluster of its own, plant a leak of each kind on each node, and fail unless each is found.
    #[arg(long)]
    self_test: bool,
    #[command(flatten)]
    staff: StaffArgs,
}

impl PeriodArgs {
    fn to_path(&self, check: &str, name: &str, value: &Option<String>) -> String {
        let pairs = [("from", &self.from), ("to", &self.to), (name, value)].into_iter();
        let encode = |(name, value): (&str, &Option<String>)| {
            Some(format!("{name}={}", utf8_percent_encode(value.as_ref()?, NON_ALPHANUMERIC)))
        };
        format!("/v1/audit/{check}?{}", pairs.filter_map(encode).collect::<Vec<_>>().join("&"))
    }

    async fn connect_auditors(&self) -> Result<Vec<ApiClient>, ClientError> {
        let empty_day = "/v1/audit/verify?from=2000-01-01&to=2000-01-01";
        self.staff.connect_auditors(async |client| client.get(empty_day).await).await
    }

    /// Joins the pages of one domain.
    async fn audit_domain(
        &self,
        client: &ApiClient,
        check: &str,
    ) -> Result<v1::LogAudit, ClientError> {
        let mut whole: v1::LogAudit = client.get(&self.to_path(check, "after_file", &None)).await?;
        while whole.next.is_some() {
            let page: v1::LogAudit =
                client.get(&self.to_path(check, "after_file", &whole.next)).await?;
            whole.ok = whole.ok && page.ok;
            whole.next = page.next;
            whole.files += page.files;
            whole.records += page.records;
            whole.unsealed_bytes += page.unsealed_bytes;
            whole.lost_bytes += page.lost_bytes;
            whole.losses.extend(page.losses);
            whole.replayed += page.replayed;
            whole.skipped += page.skipped;
            whole.findings.extend(page.findings);
            whole.missing_nodes.extend(page.missing_nodes);
            whole.heads.extend(page.heads);
        }
        whole.missing_nodes.sort();
        whole.missing_nodes.dedup();
        Ok(whole)
    }

    async fn check_logs(&self, check: &str, out: &mut impl Write) -> Result<(), RightsError> {
        let mut domains = Vec::new();
        for client in self.connect_auditors().await? {
            domains.push(self.audit_domain(&client, check).await?);
        }
        let ok = domains.iter().all(|audit| audit.ok);
        if self.staff.json {
            write_json(out, json!({"ok": ok, "domains": domains}))?
        } else {
            domains.iter().try_for_each(|audit| write_log_audit(out, audit, check))?
        }
        ok.ok_or_else(|| RightsError::Failed("the decision log is not proven".into()))
    }

    async fn write_report(
        &self,
        place: &Option<String>,
        out: &mut impl Write,
    ) -> Result<(), RightsError> {
        if !self.staff.json && stdout().is_terminal() {
            return Err(
                ClientError::Usage("the report is HTML: add `> report.html`, or --json").into()
            );
        }
        let mut domains = Vec::<(v1::AuditReport, ApiClient)>::new();
        for client in self.connect_auditors().await? {
            let report = client.get(&self.to_path("report", "place", place)).await?;
            domains.push((report, client));
        }
        if place.is_some() && domains.iter().any(|(report, _)| !report.residents.is_empty()) {
            // Another domain has counted the lists that it served to these residents.
            domains
                .retain(|(report, _)| !report.residents.is_empty() || !report.variants.is_empty());
        }
        if self.staff.json {
            let reports: Vec<_> = domains.iter().map(|(report, _)| report).collect();
            return Ok(write_json(out, json!({"domains": reports}))?);
        }
        let mut file = String::new();
        for (report, client) in &domains {
            file += &fetch_signed_file(client, report).await?;
        }
        Ok(out.write_all(file.as_bytes())?)
    }
}

fn write_log_audit(out: &mut impl Write, audit: &v1::LogAudit, check: &str) -> std::io::Result<()> {
    let v1::LogAudit {
        domain, files, records, replayed, skipped, unsealed_bytes, checked_by, ..
    } = audit;
    let verdict = match (audit.ok, audit.losses.is_empty()) {
        (true, true) => "intact",
        (true, false) => "incomplete",
        (false, _) => "NOT PROVEN",
    };
    writeln!(
        out,
        "{domain}: {verdict}. {checked_by} has checked {records} records in {files} files."
    )?;
    if check == "replay" {
        writeln!(
            out,
            "  {replayed} decisions were made again. {skipped} of earlier releases were not."
        )?;
    }
    if *unsealed_bytes > 0 {
        writeln!(out, "  No head covers the last {unsealed_bytes} bytes yet.")?;
    }
    if audit.lost_bytes > 0 {
        writeln!(
            out,
            "  A restore has lost {} sealed bytes, which the backup lacked.",
            audit.lost_bytes
        )?;
    }
    for v1::LogLoss { node, day } in &audit.losses {
        writeln!(
            out,
            "  The machine of {node} was lost, with records of {day} that no backup has."
        )?;
    }
    audit.missing_nodes.iter().try_for_each(|node| {
        writeln!(out, "  {node} does not answer, so its log is not checked.")
    })?;
    audit.findings.iter().try_for_each(|it| writeln!(out, "  {}: {}", it.file, it.problem))
}

impl AuditCommand {
    pub(crate) async fn run(self, out: &mut impl Write) -> Result<(), RightsError> {
        match self {
            Self::Verify(period) => period.check_logs("verify", out).await,
            Self::VerifyReport(args) => args.verify_file(out),
            Self::Replay(period) => period.check_logs("replay", out).await,
            Self::Report { place, period } => period.write_report(&place, out).await,
            Self::Residency(ResidencyArgs { self_test: false, staff }) => {
                residency::run_audit(&staff, false, out).await
            }
            Self::Residency(ResidencyArgs { self_test: true, staff }) => {
                let own = TempCluster::start_processes().await?;
                let staff = StaffArgs { cluster: RouterArgs::from_layout(own.layout()), ..staff };
                let verdict = residency::run_audit(&staff, true, out).await;
                own.stop().await;
                verdict
            }
        }
    }
}
